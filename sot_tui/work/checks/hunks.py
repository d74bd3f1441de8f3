"""Reads a changed file as hunks without context."""

from __future__ import annotations

import os
import re

from sot_tui.base.errors import RefusedError
from sot_tui.base.git.check import Hunk
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work import git

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.work.merge.inspection import ChangedPath

_HEADER = re.compile(r"(?m)^@@ -(\d+)(?:,(\d+))? \+(\d+)(?:,(\d+))? @@")
_IMPORT = re.compile(r"\s*(?:import\b|from \S+ import\b|(?:pub )?use |using |(?:const|let|var) .*= require\(|\} from )")


class FileEdit(NamedTuple):
    """Both versions of a file, as lines with their ends. A link or a submodule has none."""

    old: list[str]
    new: list[str]
    hunks: list[Hunk]


def read_edit(top: str, change: ChangedPath) -> FileEdit:
    """Raises RefusedError."""

    def read_lines(mode: str, blob: str) -> list[str]:
        if not mode.startswith("100"):
            return []
        if not (result := git.run(top, "cat-file", "blob", blob)).ok:
            raise RefusedError(result.error)
        return re.findall(r"[^\n]*\n|[^\n]+", os.fsdecode(result.out))

    old, new = read_lines(change.old_mode, change.old_id), read_lines(change.mode, change.id)
    if not (old and new):
        return FileEdit(old, new, [Hunk(change.name, 0, len(old), 0, len(new))] * bool(old or new))
    options = ("-U0", "--inter-hunk-context=0", "--text", "--no-ext-diff", "--no-textconv", "--no-color")
    headers = _HEADER.findall(git.read_output(top, "diff", *options, change.old_id, change.id))
    return FileEdit(old, new, [Hunk(change.name, *_to_slice(*line[:2]), *_to_slice(*line[2:])) for line in headers])


def _to_slice(start: str, length: str) -> tuple[int, int]:
    count = int(length or 1)
    first = int(start) - bool(count)  # an empty range is named after the line before it
    return first, first + count


def is_import(line: str) -> bool:
    return bool(_IMPORT.match(line))


def only_adds(removed: Sequence[str], added: Sequence[str]) -> bool:
    """Return whether each removed line is still there, give or take a comma, or is an import that has only grown."""
    kept, words = {line.strip().rstrip(",") for line in added} | {""}, set(re.findall(r"\w+", "".join(added)))
    return all(
        line.strip().rstrip(",") in kept or (is_import(line) and words.issuperset(re.findall(r"\w+", line)))
        for line in removed
    )
