"""Merges two git trees in memory with `git merge-tree`, which needs git 2.38.

Only objects are written, so with `changes.redirect_git_object_writes` the repository stays untouched.
"""

from __future__ import annotations

from sot_tui.base.errors import UnreadableError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work.timed_process import GitUsageError

if TYPE_CHECKING:
    from sot_tui.work.timed_process import GitReader

NEEDS_NEWER_GIT = "git 2.38 or newer is needed"
_FIXED_IDENTITY = {
    f"GIT_{role}_{field}": value
    for role in ("AUTHOR", "COMMITTER")
    for field, value in (("NAME", "sot-tui"), ("EMAIL", "sot-tui@localhost"), ("DATE", "@1000000000 +0000"))
}
"""With a fixed date, merging the same trees again writes no new objects."""


class TreeMergeResult(NamedTuple):
    """The result of merging two git trees. Conflicting files contain conflict markers."""

    tree: str
    conflicts: tuple[str, ...]
    marker_labels: tuple[str, str]
    """The words that git has put after the opening and the closing conflict markers."""


def merge_trees(reader: GitReader, base_commit: str, ours: str, theirs: str) -> TreeMergeResult:
    """Merge two trees or commits that both started from `base_commit`. Raises UnreadableError if git fails."""
    reader.environ |= _FIXED_IDENTITY
    # Before git 2.40, merge-tree takes only commits and finds their merge base itself.
    first, second = (
        reader.read_output_text("commit-tree", "--no-gpg-sign", "-m", side, "-p", base_commit, f"{tree}^{{tree}}")
        for side, tree in (("ours", ours), ("theirs", theirs))
    )
    try:
        output = reader.read_output_text(
            "merge-tree", "--write-tree", "--name-only", "--no-messages", "-z", first, second
        )
    except UnreadableError as error:
        if isinstance(error, GitUsageError) or "--write-tree" in error.message:  # git's own words
            raise GitUsageError(NEEDS_NEWER_GIT) from error
        raise
    tree, *conflicts = output.removesuffix("\0").split("\0")
    if not tree:
        raise UnreadableError("git merge-tree gave no result")
    # A file that is in the way of a folder is reported as PATH~LABEL.
    paths = (path.removesuffix(f"~{first}").removesuffix(f"~{second}") for path in conflicts if path)
    return TreeMergeResult(tree, tuple(dict.fromkeys(paths)), (first, second))
