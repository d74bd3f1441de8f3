"""Finds the git checkout that contains a folder: its top folder, branch and base branch (decision 0049).

The base is the branch that `worktree-new` recorded. Otherwise a linked worktree uses the main worktree's branch, as in
`worktree-status`, and the main worktree uses the repository's default branch. A base that does not exist is ignored.
The cost does not depend on the number of files.
"""

from __future__ import annotations

import os

from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.base.light_typing import NamedTuple
from sot_tui.work import worktrees
from sot_tui.work.timed_process import GitReader

NO_REPOSITORY, NO_FOLDER, NO_BASE = "no repository", "folder is gone", "no base"
_HEADS, _ORIGIN = "refs/heads/", "refs/remotes/origin/"


class Checkout(NamedTuple):
    """One working tree of a git repository, with its branch and base branch."""

    top: str
    git_folder: str
    common: str
    """The git folder that all worktrees of the repository share."""
    branch: str
    """Empty for a detached head."""
    head: str
    """Empty before the first commit."""
    base: str
    """The local branch to compare with. Empty if there is none."""
    notes: tuple[str, ...]
    """Short labels for anything unusual, such as `detached` or `shallow`."""


def find_checkout(folder: str, reader: GitReader | None = None) -> Checkout:
    """Return the git checkout that contains `folder`.

    Raises RefusedError if there is none, and UnreadableError if git fails.
    """
    if not os.path.isabs(folder) or not os.path.isdir(folder):
        raise RefusedError(NO_FOLDER)
    options = ("--show-toplevel", "--absolute-git-dir", "--git-common-dir")
    reader = reader or GitReader(folder)
    try:
        paths = reader.output_text("rev-parse", *options).split("\n")
    except UnreadableError as failure:
        if "not a git repository" in failure.message or "in a work tree" in failure.message:
            raise RefusedError(NO_REPOSITORY) from None
        raise
    top, git_folder, common = (
        paths if len(paths) == len(options) else (reader.output_text("rev-parse", option) for option in options)
    )
    common = os.path.realpath(os.path.join(folder, common))
    try:
        names = os.listdir(git_folder)
        origin = None
        if worktrees.ORIGIN_FILE in names:
            with open(f"{git_folder}/{worktrees.ORIGIN_FILE}", encoding="utf-8", errors="replace") as file:
                origin = worktrees.parse_worktree_origin(file.read())
    except OSError as error:
        raise UnreadableError(f"{git_folder}: {error.strerror}") from error
    branch, head = _current_branch(reader, git_folder), reader.output_text("rev-parse", "-q", "--verify", "HEAD")
    base = _find_base_branch(
        reader, (origin.base if origin else "") or (_current_branch(reader, common) if git_folder != common else "")
    )
    base, operation = "" if base == branch else base, worktrees.operation_in_progress(names)
    superproject = git_folder == common and reader.output_text("rev-parse", "--show-superproject-working-tree")
    notes = {
        f"{operation.removeprefix('a ')} under way": operation,
        "detached": not branch and not operation,
        "no commits": not head,
        "submodule": superproject,
        "shallow": os.path.exists(f"{common}/shallow"),
        NO_BASE: not base,
    }
    return Checkout(
        top, git_folder, common, branch, head, base, tuple(label for label, applies in notes.items() if applies)
    )


def _current_branch(reader: GitReader, git_folder: str) -> str:
    return reader.output_text(f"--git-dir={git_folder}", "symbolic-ref", "-q", "HEAD").removeprefix(_HEADS)


def _find_base_branch(reader: GitReader, recorded: str) -> str:
    """Return the recorded base branch, else origin's default, else `main` or `master` if exactly one of them exists."""
    recorded = recorded or reader.output_text("symbolic-ref", "-q", f"{_ORIGIN}HEAD").removeprefix(_ORIGIN)
    candidates = [_HEADS + name for name in ((recorded,) if recorded else ("main", "master"))]
    existing = [
        ref
        for ref in reader.output_text("for-each-ref", "--format=%(refname)", *candidates).split("\n")
        if ref in candidates
    ]
    return existing[0].removeprefix(_HEADS) if len(existing) == 1 else ""
