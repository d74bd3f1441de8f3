"""Reads a changed file as hunks without context."""

import os
import re
from collections.abc import Sequence
from typing import NamedTuple

from sot_tui.base.errors import RefusedError
from sot_tui.git import runner
from sot_tui.git.checks.results import Hunk
lazy from sot_tui.git.merges.inspection import ChangedPath

_HEADER = re.compile(r"(?m)^@@ -(\d+)(?:,(\d+))? \+(\d+)(?:,(\d+))? @@")
"""The header of a diff hunk, such as `@@ -10,2 +10,3 @@`."""
_IMPORT = re.compile(r"\s*(?:import\b|from \S+ import\b|(?:pub )?use |using |(?:const|let|var) .*= require\(|\} from )")
"""An import in one of the common languages, such as `from os import path` or `use std::fs;`."""


class FileEdit(NamedTuple):
    """Both versions of a file, as lines with their ends. A link or a submodule has none."""

    old: list[str]
    new: list[str]
    hunks: list[Hunk]


def read_edit(top: str, change: ChangedPath) -> FileEdit:
    """Read both versions of a changed file, and the hunks between them. Raises RefusedError."""

    def read_lines(mode: str, blob: str) -> list[str]:
        if not mode.startswith("100"):  # the mode of a regular file
            return []
        result = runner.run_git(top, "cat-file", "blob", blob)
        if not result.ok:
            raise RefusedError(result.error)
        return re.findall(r"[^\n]*\n|[^\n]+", os.fsdecode(result.out))

    old = read_lines(change.old_mode, change.old_id)
    new = read_lines(change.mode, change.id)
    if not (old and new):
        whole_file = [Hunk(change.name, 0, len(old), 0, len(new))] if old or new else []
        return FileEdit(old, new, whole_file)
    options = ("-U0", "--inter-hunk-context=0", "--text", "--no-ext-diff", "--no-textconv", "--no-color")
    headers = _HEADER.findall(runner.read_git(top, "diff", *options, change.old_id, change.id))
    return FileEdit(old, new, [Hunk(change.name, *_to_slice(*line[:2]), *_to_slice(*line[2:])) for line in headers])


def _to_slice(start: str, length: str) -> tuple[int, int]:
    """Convert a hunk header's 1-based start and optional length into the start and end of a slice."""
    count = int(length or 1)
    first = int(start) - 1 if count else int(start)  # an empty range is named after the line before it
    return first, first + count


def is_import(line: str) -> bool:
    return bool(_IMPORT.match(line))


def only_adds(removed: Sequence[str], added: Sequence[str]) -> bool:
    """Return whether each removed line is still there, give or take a comma, or is an import that has only grown."""
    kept = {line.strip().rstrip(",") for line in added} | {""}
    words = set(re.findall(r"\w+", "".join(added)))
    return all(
        line.strip().rstrip(",") in kept or (is_import(line) and words.issuperset(re.findall(r"\w+", line)))
        for line in removed
    )
