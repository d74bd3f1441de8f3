"""Executes a merge plan: the check command, then the merge or squash, then the clean-up.

Only the commit that the user was shown is merged, and only what they were shown is removed. The result is complete
before the target branch moves. Nothing is forced, reset or pushed.
"""

from __future__ import annotations

import os
from functools import partial

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work import git, project, remove_worktree
from sot_tui.work.merge import dry_run, fast_forward, plan as plans, wording
from sot_tui.work.merge.plan import MERGE, SQUASH

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from sot_tui.agents.occupant import FolderOccupant
    from sot_tui.comm.home import CommHome
    from sot_tui.work.merge.plan import MergeOptions, MergePlan

_TAIL_BYTES, _TAIL_LINES = 8000, 40
_EXIT_POLLS, _EXIT_POLL_SECS = 50, 0.1
"""How long to wait for an ended agent's processes to leave its folder."""


class MergeContext(NamedTuple):
    """The messaging folder and callbacks that the dashboard or the CLI supplies to a merge. Each may raise SotError."""

    home: CommHome
    list_occupants: Callable[[], Sequence[FolderOccupant]]
    end_row: Callable[[str], None]
    """Stops an agent's row and removes it, given its id."""
    on_output: Callable[[bytes], None]
    """Receives the check command's output, as in `project.run_shell_command`."""
    before_merge: Callable[[], None] = lambda: None
    """Called after the check. This is the last chance to cancel the merge, by raising."""


class MergeResult(NamedTuple):
    """The result of a merge, with a message for the user."""

    ok: bool
    message: str
    fix_prompt: str = ""
    """A prompt that asks the agent to fix the failure, or ""."""


def execute_plan(context: MergeContext, shown: MergePlan, options: MergeOptions) -> MergeResult:
    """Execute the merge plan that the user was shown, after checking that it is still accurate."""
    try:
        if failure := _refuse_if_merge_blocked(shown, options) or _run_check_command(context, shown, options):
            return failure
        context.before_merge()
        plan = plans.plan_merge(context.home, shown.source.path, context.list_occupants(), shown.target)
        if plan.interrupted and not plan.target_blocker:
            fast_forward.undo_interrupted_fast_forward(plan.target_folder)
            plan = plans.plan_merge(context.home, shown.source.path, context.list_occupants(), shown.target)
        if plan.source != shown.source or len(plan.subjects) > len(shown.subjects):
            return MergeResult(ok=False, message=f"{shown.source.branch} has changed since you looked. Look again")
        if failure := _refuse_if_merge_blocked(plan, options):
            return failure
        summary = _merge_into_target(plan, options) if plan.subjects else wording.format_title(plan, options)
    except (SotError, OSError) as error:
        return MergeResult(ok=False, message=describe_error(error))
    try:
        if plan.was_squashed or (options.method == SQUASH and plan.subjects):
            remove_worktree.save_commit_ref(
                plan.source.path, remove_worktree.SQUASHED_REFS, plan.source.branch, plan.source.head
            )
        return MergeResult(
            ok=True, message=f"{summary}. {_clean_up_worktree(context, shown, plan)}" if options.clean else summary
        )
    except (SotError, OSError) as error:
        return MergeResult(ok=True, message=f"{summary}. Its folder stays: {describe_error(error)}")


def _refuse_if_merge_blocked(plan: MergePlan, options: MergeOptions) -> MergeResult | None:
    obstacle = wording.merge_blocked_reason(plan, options)
    return (
        MergeResult(ok=False, message=obstacle, fix_prompt=wording.prompt_to_unblock_merge(plan)) if obstacle else None
    )


class OutputTail:
    """A bounded buffer for the end of a command's output."""

    def __init__(self) -> None:
        self._data = b""

    def add(self, data: bytes) -> None:
        self._data = (self._data + data)[-_TAIL_BYTES:]

    def lines(self) -> list[str]:
        """Return the last lines of output, without colour codes. They are untrusted."""
        return project.output_lines(self._data)[-_TAIL_LINES:]


def _run_check_command(context: MergeContext, plan: MergePlan, options: MergeOptions) -> MergeResult | None:
    tail = OutputTail()

    def on_output(data: bytes) -> None:
        tail.add(data)
        context.on_output(data)

    command = plan.settings.check if options.check and plan.subjects else ""
    if code := command and project.run_shell_command(plan.source.path, command, on_output):
        return MergeResult(
            ok=False,
            message=f"The check failed (exit {code})",
            fix_prompt=wording.prompt_to_fix_check(plan, tail.lines()),
        )
    return None


def _merge_into_target(plan: MergePlan, options: MergeOptions) -> str:
    branch = plan.source.branch
    if options.method == SQUASH and not plan.shortstat:
        return f"{plan.target} already has the changes of {branch}"
    new = _create_merge_commit(plan, options)
    if plan.target_folder:
        fast_forward.advance_branch(plan.target_folder, plan.target, plan.onto, new, branch)
    else:
        git.output(plan.source.path, "update-ref", "-m", f"merge {branch}", f"refs/heads/{plan.target}", new, plan.onto)
    return f"{'Squashed' if options.method == SQUASH else 'Merged'} {branch} into {plan.target}"


def _create_merge_commit(plan: MergePlan, options: MergeOptions) -> str:
    """Return the commit to move the target to, creating it if needed. Honours `merge.ff` and `commit.gpgSign`."""
    top, branch, tip = plan.target_folder or plan.source.path, plan.source.branch, plan.source.head
    args = ["-p", plan.onto]
    if options.method == MERGE:
        if (
            not plan.behind
            and not options.message
            and git.output_or_empty(top, "config", "--bool", "merge.ff") != "false"
        ):
            return tip
        if git.output_or_empty(top, "config", "merge.ff") == "only":
            raise RefusedError(f"The git setting merge.ff allows no merge commit. Squash, or have {branch} rebased")
        args, message = [*args, "-p", tip], options.message or f"Merge branch '{branch}' into {plan.target}"
    else:
        message = f"{_commit_message(plan, options)}\n\n{dry_run.TRAILER}{tip}"
    if not git.run(top, "var", "GIT_COMMITTER_IDENT").ok:
        raise RefusedError("Git does not know who you are. Set user.name and user.email with git config")
    args += ["-S"] if git.output_or_empty(top, "config", "--bool", "commit.gpgSign") == "true" else []
    return git.output(top, "commit-tree", *args, plan.result.tree, stdin_data=os.fsencode(f"{message}\n"))


def _commit_message(plan: MergePlan, options: MergeOptions) -> str:
    """Return the user's commit message, or else the messages of all merged commits, oldest first."""
    top, tip = plan.source.path, plan.source.head
    commits = (tip, "--not", plan.onto, *dry_run.find_squashed_tips(partial(git.output, top), plan.onto, tip), "--")
    messages = git.output_entries(
        top, "log", "-z", "--no-show-signature", "--no-merges", "--reverse", "--format=%B", *commits
    )
    return options.message or "\n\n* ".join(map(str.strip, messages)) or plan.source.branch


def _clean_up_worktree(context: MergeContext, shown: MergePlan, plan: MergePlan) -> str:
    source = plan.source
    if reason := plan.keep_reason or shown.keep_reason:
        raise RefusedError(reason)
    present, confirmed_rows = (
        plans.agents_and_shells_in(source.path, context.list_occupants()),
        {occupant.row for occupant in shown.rows},
    )
    if busy := [
        occupant.name
        for occupant in present
        if occupant.in_turn or (occupant.row and not (occupant.at_rest and occupant.row in confirmed_rows))
    ]:
        raise RefusedError(f"{busy[0]} has started working there")
    for row in sorted(confirmed_rows):
        try:
            context.end_row(row)
        except RefusedError:
            if any(occupant.row == row for occupant in context.list_occupants()):  # a side shell ends with its agent
                raise
    for _ in range(_EXIT_POLLS if confirmed_rows else 0):
        if not git.find_process_in_folder(source.path):
            break
        context.home.clock.sleep(_EXIT_POLL_SECS)
    repo = git.find_repository(source.path)
    if source not in repo.linked:
        raise RefusedError(f"{source.branch} has changed since")
    if reason := plans.reason_to_keep_worktree(context.home, repo, source, plan.target):
        raise RefusedError(reason)
    reason = remove_worktree.remove_worktree_and_branch(repo, source)
    return f"Removed its worktree; the branch stays: {reason}" if reason else "Removed its worktree and branch"
