"""Builds git trees in memory: replaces a few files, or merges two trees with `git merge-tree`, which needs git 2.38.

Only the parent folders of those files are read and written, so the cost does not grow with the repository.

Only objects are written, so with `changes.redirect_git_object_writes` the repository stays untouched.
"""

import os
from collections.abc import Mapping
from itertools import groupby
from typing import NamedTuple

from sot_tui.base.errors import UnreadableError
from sot_tui.git.runner import GitReader, GitUsageError, join_with_nul

_TREE = "040000 tree "
_MAX_PATHSPECS = 200
"""With more folders than this, the whole tree is listed instead of naming each one."""
NEEDS_NEWER_GIT = "git 2.38 or newer is needed"
_FIXED_IDENTITY = {
    f"GIT_{role}_{field}": value
    for role in ("AUTHOR", "COMMITTER")
    for field, value in (("NAME", "sot-tui"), ("EMAIL", "sot-tui@localhost"), ("DATE", "@1000000000 +0000"))
}
"""With a fixed date, merging the same trees again writes no new objects."""


def replace_files_in_tree(reader: GitReader, tree: str, files: Mapping[str, str]) -> str:
    """Return the id of a copy of `tree` with `files` replaced. Raises UnreadableError if git fails.

    Each path maps to `MODE TYPE ID`, or to "" to remove the file.
    """
    folders: dict[str, dict[str, str]] = {"": {}}
    for path in files:
        parent = os.path.dirname(path)
        while parent not in folders:
            folders[parent] = {}
            parent = os.path.dirname(parent)
    args = ["-r", tree] if len(folders) > _MAX_PATHSPECS else [tree, *(f"./{folder}/" for folder in folders)]
    listed = (line.partition("\t") for line in reader.read_output_text("ls-tree", "-z", "-t", *args).split("\0")[:-1])
    for path, entry in ({path: entry for entry, _, path in listed} | dict(files)).items():
        folder, _, name = path.rpartition("/")
        if entry and folder in folders and not (path in folders and entry.startswith(_TREE)):
            folders[folder][name] = entry
    # The deepest folders are written first, because a parent needs the new ids of its subfolders.
    for _, level in groupby(sorted(filter(None, folders), key=_folder_depth, reverse=True), _folder_depth):
        filled = [path for path in level if folders[path]]
        tree_ids = reader.read_output_bytes(
            "mktree",
            "-z",
            "--missing",
            "--batch",
            stdin=b"\0".join(_encode_mktree_input(folders[subfolder]) for subfolder in filled),
        )
        for path, new in zip(filled, tree_ids.decode().split(), strict=True):
            folders[os.path.dirname(path)][os.path.basename(path)] = _TREE + new
    return (
        reader.read_output_bytes("mktree", "-z", "--missing", stdin=_encode_mktree_input(folders[""])).decode().strip()
    )


def _folder_depth(folder: str) -> int:
    return folder.count("/")


def _encode_mktree_input(entries: Mapping[str, str]) -> bytes:
    return join_with_nul(f"{entry}\t{name}" for name, entry in entries.items())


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
