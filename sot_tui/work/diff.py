"""Builds the lines of a diff between two git trees, folds unchanged runs, and finds changed words within a line.

Each part of git's patch is matched to its file by blob ids, so quoted paths never have to be parsed.
"""

from __future__ import annotations

import io
import re

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from sot_tui.work.changes import ChangedFile
    from sot_tui.work.timed_process import GitReader

ADDED, REMOVED, SAME, FOLD, NOTE = "+", "-", " ", "fold", "\\"
CODE_SIGNS = (ADDED, REMOVED, SAME)
MAX_LINES, _MAX_PATHSPECS = 200_000, 1000
"""If a diff has more than `MAX_LINES` lines, only its smallest files are shown."""
_CONTEXT_LINES, _MAX_WORDS = 3, 200


class DiffLine(NamedTuple):
    """One line of a diff, or a placeholder (fold) for hidden unchanged lines, numbered like the first of them."""

    sign: str
    text: str = ""
    old: int = 0
    new: int = 0
    hidden_count: int = 0
    """How many lines a fold hides. 0 means the rest of the file."""


def read_diff(reader: GitReader, old: str, new: str, files: tuple[ChangedFile, ...]) -> dict[str, list[DiffLine]]:
    """Return the diff lines of each file between the trees `old` and `new`, by path."""
    lines_left, fitting = MAX_LINES, []
    for lines, file in sorted(((file.added or 0) + (file.removed or 0), file) for file in files):
        lines_left -= lines
        if lines and lines_left >= 0:
            fitting.append(file)
    pathspecs = [
        f":(literal){path}" for file in fitting[:_MAX_PATHSPECS] for path in (file.path, file.old_path) if path
    ]
    args = ("diff-tree", "-r", "-M", f"-U{_CONTEXT_LINES}", "--full-index", "--ignore-submodules=none", old, new, "--")
    patch = reader.output_bytes(*args, *pathspecs * (lines_left < 0)).decode("utf-8", "replace") if fitting else ""
    hunks = {}
    for part in patch.removesuffix("\n").split("\ndiff --git "):
        head, start, body = part.partition("\n@@ ")
        if start and (ids := re.search(r"\nindex (\w+)\.\.(\w+)", head)):
            hunks[ids[1], ids[2]] = f"--- a\n+++ b{start}{body}\n"
    by_path = {}
    for file in files:
        (before, after), null_id = file.blobs, "0" * len(file.blobs[0])
        pairs = [file.blobs] if file.blobs in hunks else [(before, null_id), (null_id, after)]  # a file became a link
        rows = [row for pair in pairs if pair in hunks for row in _parse_patch(hunks[pair])]
        by_path[file.path] = (
            (rows or [DiffLine(NOTE, "Too many lines to show here")]) if file.added or file.removed else []
        )
    return by_path


def _parse_patch(patch: str) -> list[DiffLine]:
    from unidiff.patch import PatchSet  # noqa: PLC0415  (only the changes screen needs it)

    if not re.search(r"(?m)^[-+ ].*(?<!\r)\n(?!\\)", patch.split("\n", 2)[2]):
        patch = patch.replace("\r\n", "\n")  # line endings are shown only where they differ
    rows, old, new = [], 1, 1
    hunks = PatchSet(io.StringIO(patch), metadata_only=True)[0]  # an object per line would double the time
    for hunk, body in zip(hunks, patch[:-1].split("\n@@ ")[1:], strict=True):
        if hunk.target_start > new:
            rows.append(DiffLine(FOLD, "", old, new, hunk.target_start - new))
        old, new = hunk.source_start, hunk.target_start
        for line in body.split("\n")[1:]:
            in_old, in_new = line[0] in " -", line[0] in " +"
            rows.append(DiffLine(line[0], line[1:], old * in_old, new * in_new, 0))  # omitting a default is slow
            old, new = old + in_old, new + in_new
    return [*rows, DiffLine(FOLD, "", old, new)] if all(row.sign == SAME for row in rows[-_CONTEXT_LINES:]) else rows


def expand_fold(fold: DiffLine, lines: list[str]) -> list[DiffLine]:
    """Return the unchanged lines hidden behind a collapsed part of a diff, given the lines of the new file."""
    hidden = lines[fold.new - 1 :][: fold.hidden_count or None]
    return [
        DiffLine(SAME, text.removesuffix("\r"), fold.old + index, fold.new + index) for index, text in enumerate(hidden)
    ]


def pair_changed_lines(rows: list[DiffLine]) -> dict[int, int]:
    """Pair each removed line with the added line that replaces it. The result maps indexes in both directions."""
    pairs: dict[int, int] = {}
    for change in re.finditer(r"(-+)\\?(\+*)", "".join([row.sign[0] for row in rows])):
        for removed, added in zip(range(*change.span(1)), range(*change.span(2)), strict=False):
            pairs[removed], pairs[added] = added, removed
    return pairs


def mark_changed_words(text: str, other: str) -> list[bool]:
    """Return, for each character of `text`, whether its word is missing from `other`.

    Empty if the lines are dissimilar.
    """
    from difflib import SequenceMatcher  # noqa: PLC0415  (only the changes screen needs it)

    ours, theirs = (re.findall(r"\w+|\s+|.", line) for line in (text, other))
    if max(len(ours), len(theirs)) > _MAX_WORDS:
        return []
    opcodes = SequenceMatcher(None, ours, theirs, autojunk=False).get_opcodes()
    runs = [("".join(ours[start:end]), tag != "equal", start) for tag, start, end, _, _ in opcodes]
    marks = [differs or (run == " " and start > 0) for run, differs, start in runs for _ in run]
    unchanged = sum(not mark and char != " " for mark, char in zip(marks, text, strict=True))
    return marks if unchanged * 2 >= min(len(line.replace(" ", "")) for line in (text, other)) > 0 else []
