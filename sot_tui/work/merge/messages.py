"""The default commit messages for a squash and for an agent's uncommitted files."""

from __future__ import annotations

import os

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.task_text import make_commit_subject
from sot_tui.base.text import sanitize_line
from sot_tui.work import git, worktrees
from sot_tui.work.branches.landed import SQUASH_TRAILER

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.work.merge.plan import MergePlan


def suggest_commit_message(plan: MergePlan, topics: Sequence[str]) -> str:
    """Return a message for the agent's uncommitted files, from `topics`: its task and its title.

    If neither is known, or a recent commit has used them, the message names the files: `Update a.py, b.py`.
    """
    subjects = sorted(filter(None, map(make_commit_subject, topics)), key=lambda subject: subject.endswith("…"))
    log = ("log", "-20", "--no-show-signature", "--format=%s", plan.source.head, "--")
    if subjects and subjects[0] not in git.read_output(plan.source.path, *log).split("\n"):
        return subjects[0]
    names = [sanitize_line(os.path.basename(name.rstrip("/"))) for name in plan.uncommitted_files]
    return f"{plan.uncommitted_verb} {worktrees.join_names_with_limit(names, 3)}"


def default_squash_message(plan: MergePlan) -> str:
    """Join the messages of the branch's commits, oldest first, with all their trailers in one block at the end."""
    commits = (plan.source.head, "--not", plan.commits.start, *plan.commits.earlier_tips, "--")
    options = ("-z", "--no-show-signature", "--no-merges", "--reverse", "--format=%B%x00%(trailers)")
    fields = git.read_output(plan.source.path, "log", *options, *commits).split("\0")
    bodies: list[str] = []
    trailers: dict[str, None] = {}
    for message, block in zip(fields[::2], fields[1::2], strict=False):
        before, found, after = message.rpartition(block) if block else (message, "", "")
        bodies.append((before + after if found or not block else message).strip())
        for trailer in _split_trailers(block):
            trailers[trailer] = None
    text = "\n\n* ".join(filter(None, bodies)) or plan.source.branch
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
