"""A git tree with a few files replaced.

Only the folders on the way to those files are read and written, so the cost does not grow with the repository.
"""

from __future__ import annotations

import os
from itertools import groupby

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work.git import joined

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.work.timed_process import Look

_TREE = "040000 tree "
_MOST_NAMED = 200
"""With more folders than this, git lists them all."""


def graft(look: Look, tree: str, files: Mapping[str, str]) -> str:
    """Return the new tree. Each file is given as `MODE TYPE ID`, or as nothing to remove it; raises Unreadable."""
    folders: dict[str, dict[str, str]] = {"": {}}
    for path in files:
        above = path
        while (above := os.path.dirname(above)) not in folders:
            folders[above] = {}
    which = ["-r", tree] if len(folders) > _MOST_NAMED else [tree, *(f"./{folder}/" for folder in folders)]
    listed = (line.partition("\t") for line in look.line("ls-tree", "-z", "-t", *which).split("\0")[:-1])
    for path, entry in ({path: entry for entry, _, path in listed} | dict(files)).items():
        folder, _, name = path.rpartition("/")
        if entry and folder in folders and not (path in folders and entry.startswith(_TREE)):
            folders[folder][name] = entry
    for _, level in groupby(sorted(filter(None, folders), key=_depth, reverse=True), _depth):
        filled = [path for path in level if folders[path]]
        made = look.ask("mktree", "-z", "--missing", "--batch", feed=b"\0".join(_text(folders[one]) for one in filled))
        for path, new in zip(filled, made.decode().split(), strict=True):
            folders[os.path.dirname(path)][os.path.basename(path)] = _TREE + new
    return look.ask("mktree", "-z", "--missing", feed=_text(folders[""])).decode().strip()


def _depth(folder: str) -> int:
    return folder.count("/")


def _text(entries: Mapping[str, str]) -> bytes:
    return joined(f"{entry}\t{name}" for name, entry in entries.items())
