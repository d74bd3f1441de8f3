"""The default commit messages for a merge, a squash and an agent's uncommitted files."""

from __future__ import annotations

import os
import re

from sot_tui.base.git.commit_body import add_task
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.task_text import make_subject_from_report
from sot_tui.base.text import sanitize_line
from sot_tui.work import git, worktrees
from sot_tui.work.branches.landed import SQUASH_TRAILER

if TYPE_CHECKING:
    from sot_tui.work.merges.commits import OwnCommit
    from sot_tui.work.merges.plan import MergeOptions, MergePlan

_CONVENTIONAL_TYPE = re.compile(r"(?P<type>\w+)(?:\([^)]*\))?(?P<breaks>!)?: ")
"""The prefix of a Conventional Commits subject, as in `feat(api)!: drop v1`."""
_TYPE_RANKS = {"feat": 3, "fix": 2, "perf": 2, **dict.fromkeys(("test", "docs", "style", "chore", "ci", "build"), 0)}
_SIDE_WORK = re.compile(r"(?i)\b(?:tests?|changelog|wip)\b")
"""A word that marks a commit as secondary, as in `Add tests` or `WIP`."""


def suggest_commit_subject(plan: MergePlan, subject: str) -> str:
    """Return a subject for the agent's uncommitted files, given that of its task.

    If that is unknown, or a recent commit has used it, the subject names the files: `Update a.py, b.py`.
    """
    if subject and not _is_recent_subject(plan, subject, plan.source.head):
        return subject
    names = [sanitize_line(os.path.basename(name.rstrip("/"))) for name in plan.uncommitted_files]
    return f"{plan.uncommitted_verb} {worktrees.join_names_with_limit(names, 3)}"


def suggest_subject_from_report(plan: MergePlan, report: str) -> str:
    """Return a subject from the agent's report line, or "" if it gives none or a recent commit has used it.

    These are words of a conversation. Commit them only if the user has seen the whole subject.
    """
    subject = make_subject_from_report(report)
    return subject if subject and not _is_recent_subject(plan, subject, plan.source.head) else ""


def _is_recent_subject(plan: MergePlan, subject: str, commit: str) -> bool:
    log = ("log", "-20", "--first-parent", "--no-show-signature", "--format=%s", commit, "--")
    return subject in git.read_output(plan.source.path, *log).split("\n")


def _list_authored_commits(plan: MergePlan) -> list[OwnCommit]:
    snapshots = dict(plan.commits.snapshots)
    return [commit for commit in plan.commits.own if not commit.is_merge and commit.id not in snapshots]


def _rank_subject(subject: str) -> int:
    """Return how well a commit's subject can stand for its whole branch. Release tools read the subject's type."""
    typed = _CONVENTIONAL_TYPE.match(subject)
    if typed and typed["breaks"]:
        return max(_TYPE_RANKS.values()) + 1
    if typed and typed["type"].lower() in _TYPE_RANKS:
        return _TYPE_RANKS[typed["type"].lower()]
    return 0 if _SIDE_WORK.search(subject) else 1


def _choose_subject(plan: MergePlan, options: MergeOptions) -> str:
    """Return the subject of a task's entry in the target's history: its title, or that of its main commit."""
    commits = _list_authored_commits(plan)
    if len(commits) == 1:
        return commits[0].subject
    # The agent's subjects have passed the project's commit-msg hook, and the task's words may not.
    is_usable = options.subject and not (commits and "commit-msg" in plan.hooks_to_run(options))
    if is_usable and not _is_recent_subject(plan, options.subject, plan.commits.start):
        return options.subject
    if commits:
        return max((commit.subject for commit in commits), key=_rank_subject)
    return f"Merge branch '{plan.source.branch}'"


def default_merge_message(plan: MergePlan, options: MergeOptions) -> str:
    """Return a merge commit's message: the task's subject and text, and git's usual `Merge branch` line."""
    merge = f"Merge branch '{plan.source.branch}'"
    subject = _choose_subject(plan, options)
    if subject == merge:
        return add_task(merge, options.task)
    if "commit-msg" in plan.hooks_to_run(options):  # such hooks know a merge by git's words
        return add_task(f"{merge}: {subject}", options.task)
    # The task's only commit has this subject too, and release tools would list it twice.
    if len(_list_authored_commits(plan)) == 1:
        subject = f'Merge "{subject}"'
    return f"{add_task(subject, options.task)}\n\n{merge}"


def default_squash_message(plan: MergePlan, options: MergeOptions) -> str:
    """Join the messages of the branch's commits, the main one first, with all trailers in one block at the end."""
    own = (commit.id for commit in plan.commits.own if commit.id not in dict(plan.commits.snapshots))
    log = ("log", "-z", "--no-show-signature", "--no-merges", "--no-walk=unsorted", "--format=%B%x00%(trailers)")
    commits = "\n".join(own).encode()
    fields = git.read_output(plan.source.path, *log, "--stdin", stdin_data=commits).split("\0") if commits else []
    bodies: list[str] = []
    trailers: dict[str, None] = {}
    for message, block in zip(fields[::2], fields[1::2], strict=False):
        bodies.append(_remove_last(message, block).strip())
        for trailer in _split_trailers(block):
            trailers[trailer] = None
    subject = _choose_subject(plan, options)
    # The commit that gives the subject leads with its whole message.
    leading = next((body for body in bodies if " ".join(body.partition("\n\n")[0].split()) == subject), subject)
    if leading in bodies:
        bodies.remove(leading)
    bodies.insert(0, leading)
    text = add_task("\n\n* ".join(filter(None, bodies)) or plan.source.branch, options.task)
    return "\n\n".join(
        filter(None, (text, "\n".join(line for line in trailers if not line.startswith(SQUASH_TRAILER))))
    )


def _remove_last(text: str, part: str) -> str:
    if not part:
        return text
    before, _, after = text.rpartition(part)
    return before + after


def add_squash_trailer(plan: MergePlan, message: str) -> str:
    """Append a trailer that names the squashed commit, in the same block as the message's existing trailers."""
    parse = ("interpret-trailers", "--parse", "--no-divider")
    has_trailers = git.read_output(plan.source.path, *parse, stdin_data=os.fsencode(f"{message}\n"))
    separator = "\n" if has_trailers else "\n\n"
    return f"{message.rstrip()}{separator}{SQUASH_TRAILER}{plan.source.head}"


def _split_trailers(block: str) -> list[str]:
    """Split a block into its trailers. An indented line continues the trailer above it."""
    trailers: list[str] = []
    for line in filter(None, block.split("\n")):
        if line[0] in " \t" and trailers:
            trailers[-1] += f"\n{line}"
        else:
            trailers.append(line)
    return trailers
