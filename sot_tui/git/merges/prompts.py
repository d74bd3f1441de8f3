"""The prompts that ask an agent to fix what stopped its merge. No I/O.

`base/task_text.py` and `screens/results/exchanges.py` tell these prompts from the user's own by their first words.
"""

import shlex
from collections.abc import Sequence

from sot_tui.base.text import sanitize_line
from sot_tui.git.conflicts.changelog import is_changelog
from sot_tui.git.merges.plan import REBASE, MergePlan
from sot_tui.git.worktrees import join_names_with_limit
lazy from sot_tui.git.merges.commits import OwnCommit
lazy from sot_tui.git.merges.inspection import MergeResultDefects
lazy from sot_tui.git.merges.vetting.private_files import PrivateFile

RETURN_TO_BRANCH = (
    "Your work is on a detached head, so it cannot be merged. Please put it on your branch, without changing any file."
)
_MAX_LISTED_FILES = 50
_FIX_CAUSE = "fix the cause in your folder, without weakening the tests or the check."
_CHANGELOG_REQUEST = " Keep all entries of the changelog, and put none of yours under a released version."


def build_resolve_conflicts_prompt(plan: MergePlan, files: Sequence[str], method: str) -> str:
    files = list(dict.fromkeys((*files, *plan.result.changelogs))) if files else files  # git stops at those too
    listing = f":\n{_format_file_list(files)}\n\n" if files else ". "
    # A merge of the target would keep the dropped commits in the agent's files, and add their conflicts to its own.
    if plan.commits.boundary and (plan.commits.dropped or plan.conflicts_with_dropped_work):
        return build_leave_dropped_work_prompt(plan.source.branch, plan.target, plan.commits.boundary, files)
    request = _build_catch_up_request(plan.target, method, has_uncommitted=bool(plan.uncommitted_files))
    if plan.upstream.is_newer:  # the target catches up only if another task lands
        command = shlex.join(("git", REBASE if method == REBASE else "merge", plan.upstream.name))
        request += f" {plan.target} may be behind {plan.upstream.name}, so do the same with `{command}`."
    if any(map(is_changelog, (*files, *plan.result.changelogs))):
        request += _CHANGELOG_REQUEST
    return f"Your branch {plan.source.branch} conflicts with {plan.target}{listing}{request}"


def build_leave_dropped_work_prompt(branch: str, target: str, boundary: str, files: Sequence[str] = ()) -> str:
    """Return the prompt that puts only a branch's own commits on its target. `files` are those that will conflict."""
    listing = f"Expect conflicts in:\n{_format_file_list(files)}\n\n" if files else ""
    return (
        f"{_describe_dropped_work(branch, target)} {listing}"
        f"Please commit any uncommitted work, run `{format_rebase_command(target, boundary)}`, resolve any conflicts, "
        f"and finish the rebase. {_describe_boundary(boundary)} Your side of a conflict may have lines that were taken "
        f"out of {target} on purpose; `git diff {boundary} {shlex.quote(target)}` shows them. Do not bring those back."
    )


def build_take_out_commits_prompt(branch: str, target: str, commits: Sequence[OwnCommit]) -> str:
    """Return the prompt for a branch that has dropped commits between its own, which no plain rebase leaves out."""
    listing = _format_file_list([f"{commit.id[:12]} {commit.subject}" for commit in commits])
    return (
        f"{_describe_dropped_work(branch, target)} "
        f"These commits of your branch are that old work, or rebased copies of it:\n{listing}\n\n"
        "Please commit any uncommitted work, and take these commits out, so that only your own commits remain on top "
        f"of {target}. A plain `git rebase {shlex.quote(target)}` would keep them. Do not change {target} itself."
    )


def _describe_dropped_work(branch: str, target: str) -> str:
    return f"Your branch {branch} builds on work that has changed or was dropped since you got it from {target}."


def format_rebase_command(onto: str, boundary: str) -> str:
    return f"git rebase --onto {shlex.quote(onto)} {boundary}"


def build_follow_prompt(branch: str, method: str, problem: str, *, has_changelog: bool) -> str:
    """Return the prompt that puts a task on top of the one that lands before it. `problem` asks for a further fix."""
    request = _build_catch_up_request(branch, method, has_uncommitted=True)
    if has_changelog:
        request += _CHANGELOG_REQUEST
    if problem:
        request += f"\n\nThen there is this: {problem}"
    reason = (
        f"Your branch is to land after {branch}, which has the newer commits of the target and changes the same files."
    )
    return f"{reason}\n\n{request}"


def _build_catch_up_request(branch: str, method: str, *, has_uncommitted: bool) -> str:
    command, finish = ("rebase", "finish the rebase") if method == REBASE else ("merge", "commit")
    first = "commit your work, " if has_uncommitted else ""
    return (
        f"Please {first}run `git {command} {shlex.quote(branch)}` in your folder, "
        f"resolve the conflicts so that both changes keep working, and {finish}. Do not change {branch} itself."
    )


def build_move_prompt(branch: str, onto: str, boundary: str, files: Sequence[str]) -> str:
    """Return the prompt for a follower of rejected work. Its own commits are those that `boundary` lacks."""
    return (
        f"Your branch {branch} builds on work that I have rejected. Without that work, your own change does not "
        f"apply to:\n{_format_file_list(files)}\n\n"
        f"Please commit your work, run `{format_rebase_command(onto, boundary)}`, resolve the conflicts, and finish "
        f"the rebase. {_describe_boundary(boundary)} {onto} is your new base, without the rejected work. "
        "Keep your own change working, and do not bring the rejected work back. "
        "If your task makes no sense without it, say so instead."
    )


def build_rebase_prompt(branch: str, base: str, onto: str, boundary: str, files: Sequence[str]) -> str:
    """Return the prompt for a task that is to follow `base`, whose work is `onto`, and conflicts with that."""
    request = (
        f"It is to land on top of that work. Please commit your work, run `{format_rebase_command(onto, boundary)}`, "
        f"resolve the conflicts so that both changes keep working, and finish the rebase. "
        f"{_describe_boundary(boundary)} {onto} holds the work of {base}; before you begin, "
        f"`git diff HEAD...{onto}` shows what that changed. Do not change {base} itself."
    )
    if any(map(is_changelog, files)):
        request += _CHANGELOG_REQUEST
    return f"Your branch {branch} conflicts with {base}:\n{_format_file_list(files)}\n\n{request}"


def _describe_boundary(boundary: str) -> str:
    return f"That moves only your own commits, which `git log {boundary}..HEAD` lists."


def build_go_on_prompt(titles: Sequence[str], first_step: str | None) -> str:
    """Tell an agent that its task now follows others. `first_step` is the prompt for a conflict with them."""
    opening = f"Your task now goes on from the work of:\n{_format_file_list(titles)}"
    state = first_step or "That work is in your folder now, with your own changes on top of it."
    request = (
        "Then read that work. Finish whatever you left for lack of it, and use it in place of anything that you wrote "
        "as a stand-in. If nothing is left to do, change nothing. Report on your whole task."
    )
    return f"{opening}\n\n{state}\n\n{request}"


def build_finish_operation_prompt(operation: str) -> str:
    return (
        f"Your work cannot be merged while {operation} is under way in your folder. Please read `git status`, "
        "resolve any conflicts so that both changes keep working, and finish it."
    )


def build_commit_work_prompt(plan: MergePlan) -> str:
    return f"Please commit your work on {plan.source.branch}, so that it can be merged into {plan.target}."


def build_restore_reverted_work_prompt(plan: MergePlan) -> str:
    return (
        f"Earlier commits of your branch {plan.source.branch} were merged into {plan.target} and then reverted there, "
        f"so another merge would leave them out. Please run `git merge {shlex.quote(plan.target)}` in your folder, "
        "read why they were reverted, restore what is still needed by reverting that revert, and commit. "
        f"Do not change {plan.target} itself."
    )


def build_take_out_private_files_prompt(branch: str, files: Sequence[PrivateFile], fork: str = "") -> str:
    """With `fork`, the branch is pushed as it is, so its commits since that one must be made again."""
    listing = _format_file_list([f"{file.name}, {file.cause.replace('your', 'my', 1)}" for file in files])
    first = f"No commit may keep them, so first run `git reset --soft {fork}`. " if fork else ""
    return (
        f"Your branch {branch} has files that must stay on this machine:\n{listing}\n\n{first}"
        "Please take them out with `git rm --cached --ignore-unmatch`, make git ignore them, and commit. "
        "A pattern that ends in a slash does not match a link. "
        "If the project needs such a file, write one that has no secret and no outside path."
    )


def build_replace_refused_commits_prompt(branch: str, fork: str) -> str:
    return (
        f"Your branch {branch} has a commit that my git hook refuses, and a push would publish it. "
        f"Please run `git reset --soft {fork}` and commit your work again as it is now. Do not push."
    )


def build_fix_defects_prompt(plan: MergePlan, defects: MergeResultDefects) -> str:
    """Return a prompt that asks the agent to remove private files or conflict markers, or to push a submodule."""
    if defects.private_files:
        return build_take_out_private_files_prompt(plan.source.branch, defects.private_files)
    if defects.files_with_markers:
        return (
            f"Your branch {plan.source.branch} adds conflict markers "
            f"to:\n{_format_file_list(defects.files_with_markers)}"
            "\n\nPlease finish resolving those conflicts so that both changes keep working, and commit."
        )
    return (
        f"Your branch {plan.source.branch} points at submodule commits that nobody else can fetch:\n"
        f"{_format_file_list(defects.unreachable_submodules)}\n\n"
        "Please point each at a commit that its remote has, or tell me what has to be pushed there first. "
        "If one is a nested repository that was added by mistake, remove it from the branch."
    )


def build_failed_command_prompt(plan: MergePlan, command: str, output: Sequence[str]) -> str:
    """Return a prompt that asks the agent to fix a command that failed on the merged result.

    `command` is the text by which the prompt refers to that command.
    """
    branch = plan.source.branch
    target = plan.target
    if plan.is_in_place:
        request = f"{command} fails on a clean checkout of {branch} with your changes. Please fix that."
    elif target == branch or not plan.commits_behind_target:
        request = f"{command} fails on a clean checkout of {branch}. Please fix that and commit."
    else:
        request = (
            f"{command} fails on {branch} merged with {target}, which has newer commits. Please run "
            f"`git merge {shlex.quote(target)}` in your folder, fix the failure and commit. "
            f"Do not change {target} itself."
        )
    if plan.uncommitted_files and not plan.is_in_place:
        names = join_names_with_limit([sanitize_line(name) for name in plan.uncommitted_files])
        request += f" It ran without your uncommitted changes to {names}."
    return _append_command_output(request, output)


def build_failed_check_prompt(plan: MergePlan, message: str, command: str, output: Sequence[str]) -> str:
    """Return the prompt for a check at a turn's end. It asks for no commit, which a sandbox may forbid."""
    merged = f", merged with the newer commits of {plan.target}" if plan.commits_behind_target else ""
    return _append_command_output(
        f"{sanitize_line(message)}. `{command}` ran on a clean copy of your work, uncommitted files included{merged}. "
        f"Please {_FIX_CAUSE}",
        output,
    )


def add_unlanded_work_exception(prompt: str, senders: Sequence[str]) -> str:
    """Put the case in which nothing is to be fixed before a failed check's request. Any other prompt stays as it is."""
    exception = (
        f"You have had mail from {sanitize_line(' and '.join(senders))}, whose changes are neither in your folder nor "
        "in this check. If it fails only for lack of them, change nothing and say so: I can merge the work together."
    )
    return prompt.replace(f"Please {_FIX_CAUSE}", f"{exception} Otherwise, please {_FIX_CAUSE}", 1)


def build_failed_hook_prompt(plan: MergePlan, hook: str, output: Sequence[str]) -> str:
    if plan.is_in_place:
        request = (
            f"The repository's {hook} hook refuses to commit your changes. "
            "Please fix what it reports, without changing or skipping the hook."
        )
        return _append_command_output(request, output)
    return _append_command_output(
        f"The repository's {hook} hook refuses your work on {plan.source.branch}, so it cannot be merged into "
        f"{plan.target}. Please fix what it reports and commit, without changing or skipping the hook.",
        output,
    )


def _append_command_output(request: str, output: Sequence[str]) -> str:
    return "\n> ".join((f"{request} From its output:\n", *map(sanitize_line, output))) if output else request


def _format_file_list(names: Sequence[str]) -> str:
    return join_names_with_limit([f"- {sanitize_line(name)}" for name in names], _MAX_LISTED_FILES, "\n")
