"""The checkout that a folder lies in: its top folder, its branch and its base (decision 0049).

The base is the branch that `worktree-new` noted. Without a note, a linked worktree has the branch of the main one, as
in `worktree-status`, and the main one has the repository's default branch. A base that does not exist is no base.
Nothing here depends on the number of files.
"""

from __future__ import annotations

import os

from sot_tui.base.errors import Refused, Unreadable
from sot_tui.base.light_typing import NamedTuple
from sot_tui.work import worktrees
from sot_tui.work.timed_process import Look

NO_REPOSITORY, NO_FOLDER, NO_BASE = "no repository", "folder is gone", "no base"
_HEADS, _ORIGIN = "refs/heads/", "refs/remotes/origin/"


class Checkout(NamedTuple):
    """One work tree of a repository."""

    top: str
    git_folder: str
    common: str
    """The git folder that all worktrees of the repository share."""
    branch: str
    """Empty for a detached head."""
    head: str
    """Empty before the first commit."""
    base: str
    """A local branch; empty when there is none to compare with."""
    notes: tuple[str, ...]
    """What is unusual about it, each in a word or two."""


def of(folder: str, look: Look | None = None) -> Checkout:
    """Return the checkout around a folder; raises Refused where there is none, Unreadable where git does not say."""
    if not os.path.isabs(folder) or not os.path.isdir(folder):
        raise Refused(NO_FOLDER)
    asked = ("--show-toplevel", "--absolute-git-dir", "--git-common-dir")
    look = look or Look(folder)
    try:
        paths = look.line("rev-parse", *asked).split("\n")
    except Unreadable as fault:
        if "not a git repository" in fault.sentence or "in a work tree" in fault.sentence:
            raise Refused(NO_REPOSITORY) from None
        raise
    top, own, common = paths if len(paths) == len(asked) else (look.line("rev-parse", one) for one in asked)
    common = os.path.realpath(os.path.join(folder, common))
    try:
        names = os.listdir(own)
        mark = None
        if worktrees.MARK in names:
            with open(f"{own}/{worktrees.MARK}", encoding="utf-8", errors="replace") as file:
                mark = worktrees.mark_in(file.read())
    except OSError as error:
        raise Unreadable(f"{own}: {error.strerror}") from error
    branch, head = _branch(look, own), look.line("rev-parse", "-q", "--verify", "HEAD")
    base = _base(look, (mark.base if mark else "") or (_branch(look, common) if own != common else ""))
    base, busy = "" if base == branch else base, worktrees.busy_with(names)
    nested = own == common and look.line("rev-parse", "--show-superproject-working-tree")
    notes = {
        f"{busy.removeprefix('a ')} under way": busy,
        "detached": not branch and not busy,
        "no commits": not head,
        "submodule": nested,
        "shallow": os.path.exists(f"{common}/shallow"),
        NO_BASE: not base,
    }
    return Checkout(top, own, common, branch, head, base, tuple(word for word, holds in notes.items() if holds))


def _branch(look: Look, git_folder: str) -> str:
    return look.line(f"--git-dir={git_folder}", "symbolic-ref", "-q", "HEAD").removeprefix(_HEADS)


def _base(look: Look, noted: str) -> str:
    """Return the noted branch, else origin's default branch, else `main` or `master` if only one of them exists."""
    noted = noted or look.line("symbolic-ref", "-q", f"{_ORIGIN}HEAD").removeprefix(_ORIGIN)
    wanted = [_HEADS + name for name in ((noted,) if noted else ("main", "master"))]
    found = [ref for ref in look.line("for-each-ref", "--format=%(refname)", *wanted).split("\n") if ref in wanted]
    return found[0].removeprefix(_HEADS) if len(found) == 1 else ""
