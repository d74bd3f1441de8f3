"""The lines of a diff between two trees, with unchanged stretches folded, and the words that differ within a line.

A part of git's patch is matched with its file by the ids of the content, so no quoted path is ever parsed.
"""

from __future__ import annotations

import io
import re

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from sot_tui.work.changes import File
    from sot_tui.work.timed_process import Look

ADDED, REMOVED, SAME, FOLD, NOTE = "+", "-", " ", "fold", "\\"
CODE = (ADDED, REMOVED, SAME)
MOST_LINES, _MOST_NAMED = 200_000, 1000
"""Of a longer diff, the smallest files are shown."""
_CONTEXT, _MOST_WORDS = 3, 200


class Row(NamedTuple):
    """One line. A fold has the numbers of its first line."""

    sign: str
    text: str = ""
    old: int = 0
    new: int = 0
    hides: int = 0
    """How many lines a fold stands for; 0 for the rest of the file."""


def read(look: Look, old: str, new: str, files: tuple[File, ...]) -> dict[str, list[Row]]:
    """Return the lines of each file, by its path."""
    room, fitting = MOST_LINES, []
    for lines, one in sorted(((one.added or 0) + (one.removed or 0), one) for one in files):
        room -= lines
        if lines and room >= 0:
            fitting.append(one)
    named = [f":(literal){path}" for one in fitting[:_MOST_NAMED] for path in (one.path, one.old_path) if path]
    words = ("diff-tree", "-r", "-M", f"-U{_CONTEXT}", "--full-index", "--ignore-submodules=none", old, new, "--")
    patch = look.ask(*words, *named * (room < 0)).decode("utf-8", "replace") if fitting else ""
    hunks = {}
    for part in patch.removesuffix("\n").split("\ndiff --git "):
        head, start, body = part.partition("\n@@ ")
        if start and (ids := re.search(r"\nindex (\w+)\.\.(\w+)", head)):
            hunks[ids[1], ids[2]] = f"--- a\n+++ b{start}{body}\n"
    found = {}
    for one in files:
        (before, after), none = one.blobs, "0" * len(one.blobs[0])
        pairs = [one.blobs] if one.blobs in hunks else [(before, none), (none, after)]  # a file that became a link
        rows = [row for pair in pairs if pair in hunks for row in _rows(hunks[pair])]
        found[one.path] = (rows or [Row(NOTE, "Too many lines to show here")]) if one.added or one.removed else []
    return found


def _rows(patch: str) -> list[Row]:
    from unidiff.patch import PatchSet  # noqa: PLC0415  (only the view of changes needs it)

    if not re.search(r"(?m)^[-+ ].*(?<!\r)\n(?!\\)", patch.split("\n", 2)[2]):
        patch = patch.replace("\r\n", "\n")  # line ends are shown only where they differ
    rows, old, new = [], 1, 1
    hunks = PatchSet(io.StringIO(patch), metadata_only=True)[0]  # its object for each line would double the time
    for hunk, body in zip(hunks, patch[:-1].split("\n@@ ")[1:], strict=True):
        if hunk.target_start > new:
            rows.append(Row(FOLD, "", old, new, hunk.target_start - new))
        old, new = hunk.source_start, hunk.target_start
        for line in body.split("\n")[1:]:
            was, stays = line[0] in " -", line[0] in " +"
            rows.append(Row(line[0], line[1:], old * was, new * stays, 0))  # a default is slow to fill in
            old, new = old + was, new + stays
    return [*rows, Row(FOLD, "", old, new)] if all(row.sign == SAME for row in rows[-_CONTEXT:]) else rows


def unfolded(fold: Row, lines: list[str]) -> list[Row]:
    """Return what a fold hides, given the lines of the new file."""
    hidden = lines[fold.new - 1 :][: fold.hides or None]
    return [Row(SAME, text.removesuffix("\r"), fold.old + at, fold.new + at) for at, text in enumerate(hidden)]


def partners(rows: list[Row]) -> dict[int, int]:
    """Pair the removed lines of each change with the added ones, in order and both ways."""
    found: dict[int, int] = {}
    for change in re.finditer(r"(-+)\\?(\+*)", "".join([row.sign[0] for row in rows])):
        for removed, added in zip(range(*change.span(1)), range(*change.span(2)), strict=False):
            found[removed], found[added] = added, removed
    return found


def changed_words(text: str, other: str) -> list[bool]:
    """Tell for each character of a line whether the other line lacks its word; nothing where they are not alike."""
    from difflib import SequenceMatcher  # noqa: PLC0415  (as above)

    ours, theirs = (re.findall(r"\w+|\s+|.", line) for line in (text, other))
    if max(len(ours), len(theirs)) > _MOST_WORDS:
        return []
    steps = SequenceMatcher(None, ours, theirs, autojunk=False).get_opcodes()
    runs = [("".join(ours[start:end]), what != "equal", start) for what, start, end, _, _ in steps]
    marks = [differs or (run == " " and start > 0) for run, differs, start in runs for _ in run]
    kept = sum(not mark and char != " " for mark, char in zip(marks, text, strict=True))
    return marks if kept * 2 >= min(len(line.replace(" ", "")) for line in (text, other)) > 0 else []
