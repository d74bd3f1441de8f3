"""The default commit messages for a merge, a squash and an agent's uncommitted files."""

from __future__ import annotations

import os
import textwrap

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.task_text import ATTACHMENT_TAG
from sot_tui.base.text import sanitize_line
from sot_tui.work import git, worktrees
from sot_tui.work.branches.landed import SQUASH_TRAILER

if TYPE_CHECKING:
    from sot_tui.work.merge.plan import MergeOptions, MergePlan

_BODY_COLUMNS = 72


def suggest_commit_subject(plan: MergePlan, subject: str) -> str:
    """Return a subject for the agent's uncommitted files, given that of its task.

    If that is unknown, or a recent commit has used it, the subject names the files: `Update a.py, b.py`.
    """
    if subject and not _is_recent_subject(plan, subject, plan.source.head):
        return subject
    names = [sanitize_line(os.path.basename(name.rstrip("/"))) for name in plan.uncommitted_files]
    return f"{plan.uncommitted_verb} {worktrees.join_names_with_limit(names, 3)}"


def _is_recent_subject(plan: MergePlan, subject: str, commit: str) -> bool:
    log = ("log", "-20", "--first-parent", "--no-show-signature", "--format=%s", commit, "--")
    return subject in git.read_output(plan.source.path, *log).split("\n")


def add_task(message: str, task: str) -> str:
    """Append the task to a message, without repeating the subject or a task that the message already has."""
    task = ATTACHMENT_TAG.sub(r"[\1 \2]", task)
    lines = [sanitize_line(line, len(line) + 1).rstrip() for line in task.expandtabs(4).strip().splitlines()]
    if not message or _simplify(" ".join(lines)) in _simplify(message):
        return message
    if _simplify(lines[0]) == _simplify(message.partition("\n")[0]):
        lines = "\n".join(lines[1:]).lstrip("\n").splitlines()
        if _simplify(" ".join(lines)) in _simplify(message):
            return message
    wrapper = textwrap.TextWrapper(_BODY_COLUMNS, break_long_words=False, break_on_hyphens=False)
    return "\n".join((message, "", *map(wrapper.fill, lines)))


def _simplify(text: str) -> str:
    return " ".join(text.split()).rstrip(".!?").lower()


def _choose_subject(plan: MergePlan, options: MergeOptions) -> str:
    """Return the subject of a task's entry in the target's history: that of its only commit, or else its own."""
    snapshots = dict(plan.commits.snapshots)
    subjects = [commit.subject for commit in plan.commits.own if not commit.is_merge and commit.id not in snapshots]
    # The agent's subjects have passed the project's commit-msg hook, and the task's words may not.
    is_usable = options.subject and not (subjects and "commit-msg" in plan.hooks_to_run(options))
    if len(subjects) != 1 and is_usable and not _is_recent_subject(plan, options.subject, plan.commits.start):
        return options.subject
    return subjects[0] if subjects else f"Merge branch '{plan.source.branch}'"


def default_merge_message(plan: MergePlan, options: MergeOptions) -> str:
    subject, merge = _choose_subject(plan, options), f"Merge branch '{plan.source.branch}'"
    if "commit-msg" in plan.hooks_to_run(options) and subject != merge:  # such hooks know a merge by git's words
        return add_task(f"{merge}: {subject}", options.task)
    return add_task(subject, options.task) + f"\n\n{merge}" * (subject != merge)


def default_squash_message(plan: MergePlan, options: MergeOptions) -> str:
    """Join the messages of the branch's commits, oldest first, with all their trailers in one block at the end."""
    own = (commit.id for commit in plan.commits.own if commit.id not in dict(plan.commits.snapshots))
    log = ("log", "-z", "--no-show-signature", "--no-merges", "--no-walk=unsorted", "--format=%B%x00%(trailers)")
    commits = "\n".join(own).encode()
    fields = git.read_output(plan.source.path, *log, "--stdin", stdin_data=commits).split("\0") if commits else []
    bodies: list[str] = []
    trailers: dict[str, None] = {}
    for message, block in zip(fields[::2], fields[1::2], strict=False):
        before, found, after = message.rpartition(block) if block else (message, "", "")
        bodies.append((before + after if found or not block else message).strip())
        for trailer in _split_trailers(block):
            trailers[trailer] = None
    subject = _choose_subject(plan, options)
    if not (bodies and " ".join(bodies[0].split()).startswith(subject)):
        bodies.insert(0, subject)
    text = add_task("\n\n* ".join(filter(None, bodies)) or plan.source.branch, options.task)
    return "\n\n".join(
        filter(None, (text, "\n".join(line for line in trailers if not line.startswith(SQUASH_TRAILER))))
    )


def add_squash_trailer(plan: MergePlan, message: str) -> str:
    """Append a trailer that names the squashed commit, in the same block as the message's existing trailers."""
    parse = ("interpret-trailers", "--parse", "--no-divider")
    has_trailers = git.read_output(plan.source.path, *parse, stdin_data=os.fsencode(f"{message}\n"))
    separator = "\n" if has_trailers else "\n\n"
    return f"{message.rstrip()}{separator}{SQUASH_TRAILER}{plan.source.head}"


def _split_trailers(block: str) -> list[str]:
    trailers: list[str] = []
    for line in filter(None, block.split("\n")):
        if line[0] in " \t" and trailers:
            trailers[-1] += f"\n{line}"
        else:
            trailers.append(line)
    return trailers
