"""Builds a git tree from another one with a few files replaced.

Only the parent folders of those files are read and written, so the cost does not grow with the repository.
"""

from __future__ import annotations

import os
from itertools import groupby

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work.git import join_with_nul

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.work.timed_process import GitReader

_TREE = "040000 tree "
_MAX_PATHSPECS = 200
"""With more folders than this, the whole tree is listed instead of naming each one."""


def replace_files_in_tree(reader: GitReader, tree: str, files: Mapping[str, str]) -> str:
    """Return the id of a copy of `tree` with `files` replaced. Raises UnreadableError if git fails.

    Each path maps to `MODE TYPE ID`, or to "" to remove the file.
    """
    folders: dict[str, dict[str, str]] = {"": {}}
    for path in files:
        parent = path
        while (parent := os.path.dirname(parent)) not in folders:
            folders[parent] = {}
    args = ["-r", tree] if len(folders) > _MAX_PATHSPECS else [tree, *(f"./{folder}/" for folder in folders)]
    listed = (line.partition("\t") for line in reader.read_output_text("ls-tree", "-z", "-t", *args).split("\0")[:-1])
    for path, entry in ({path: entry for entry, _, path in listed} | dict(files)).items():
        folder, _, name = path.rpartition("/")
        if entry and folder in folders and not (path in folders and entry.startswith(_TREE)):
            folders[folder][name] = entry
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
