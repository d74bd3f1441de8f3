"""Builds the lines of a diff between two git trees, collapses unchanged lines, and finds the changed words in a line.

Each part of git's patch is matched to its file by blob ids, so quoted paths never have to be parsed.
"""

import io
import os
import re
from collections.abc import Sequence
lazy from difflib import SequenceMatcher

lazy from unidiff.errors import UnidiffParseError
lazy from unidiff.patch import PatchSet

from sot_tui.base.errors import UnreadableError
from sot_tui.base.records import Record
lazy from sot_tui.git.runner import GitReader
lazy from sot_tui.git.status import ChangedFile

ADDED = "+"
REMOVED = "-"
SAME = " "
FOLD = "fold"
NOTE = "\\"
CODE_SIGNS = (ADDED, REMOVED, SAME)
MAX_LINES = 200_000
"""If a diff has more lines than this, only its smallest files are shown."""
_MAX_PATHSPECS = 1000
MAX_PATCH_CHARS = 16_000_000
"""Like `MAX_LINES`, for the length of a diff, which may have to reach another machine."""
_CONTEXT_LINES = 3
_MAX_WORDS = 200
_SCRIPT_FUNCTIONS = (
    r"!^[ \t]*(if|for|while|switch|catch|return|else)[ (]",
    r"^[ \t]*((export +)?(default +)?(async +)?(function|class|interface|enum)[ *].*)$",
    r"^((export +)?(const|let|type) +.*[{(>])$",
    r"^[ \t]*((describe|it|test)[.(].*)$",
    r"^[ \t]*(([a-z]+ +)*[A-Za-z_$#][A-Za-z0-9_$]*(<.*>)?\([^'\"]*\)(:.*)? *\{)$",
)
"""Git has no rule for JavaScript. The first pattern excludes lines, and the last finds methods."""
_FUNCTION_OPTIONS = (
    "-c",
    f"core.attributesFile={os.path.dirname(__file__)}/function_names.gitattributes",
    "-c",
    "diff.javascript.xfuncname=" + "\n".join(_SCRIPT_FUNCTIONS).replace(r"\t", "\t"),
)
"""Without these, git names only lines that are not indented. A project's own `.gitattributes` still goes first."""


class DiffLine(Record):
    """One line of a diff, or a placeholder (fold) for hidden unchanged lines.

    A placeholder has the line number of the first hidden line. Its text begins the function in which it ends.
    """

    sign: str
    text: str = ""
    old: int = 0
    new: int = 0
    hidden_count: int = 0
    """How many lines a fold hides. 0 means the rest of the file."""


def read_patches(reader: GitReader, old: str, new: str, files: tuple[ChangedFile, ...]) -> dict[str, tuple[str, ...]]:
    """Return the patch text for each file that differs between the trees `old` and `new`, by path.

    A file that became a symlink has two patches, a deletion and an addition. A file over the size limits has none.
    """
    lines_left = MAX_LINES
    fitting = []
    for lines, _, file in sorted(((file.added or 0) + (file.removed or 0), file.path, file) for file in files):
        lines_left -= lines
        if lines and lines_left >= 0:
            fitting.append(file)
    pathspecs = []
    if lines_left < 0:
        named = fitting[:_MAX_PATHSPECS]
        pathspecs = [f":(literal){path}" for file in named for path in (file.path, file.old_path) if path]
    args = ("diff-tree", "-r", "-M", f"-U{_CONTEXT_LINES}", "--full-index", "--ignore-submodules=none", old, new, "--")
    patch = decode_file_content(reader.read_output_bytes(*_FUNCTION_OPTIONS, *args, *pathspecs)) if fitting else ""
    hunks = {}
    chars_left = MAX_PATCH_CHARS
    for part in sorted(patch.removesuffix("\n").split("\ndiff --git "), key=len):
        head, start, body = part.partition("\n@@ ")
        chars_left -= len(body)
        ids = re.search(r"\nindex (\w+)\.\.(\w+)", head) if start and chars_left >= 0 else None
        if ids:
            hunks[ids[1], ids[2]] = f"@@ {body}\n"
    by_path = {}
    for file in files:
        before, after = file.blobs
        null_id = "0" * len(file.blobs[0])
        pairs = [file.blobs] if file.blobs in hunks else [(before, null_id), (null_id, after)]  # a file became a link
        by_path[file.path] = tuple(hunks[pair] for pair in pairs if pair in hunks)
    return by_path


def decode_file_content(data: bytes) -> str:
    """Decode a file's content as UTF-8. Invalid bytes are kept, for `reveal_hidden_characters` to show."""
    return data.decode("utf-8", "surrogateescape")


def reveal_hidden_characters(text: str) -> str:
    """Spell out invalid bytes as `<FC>`, and invisible or unassigned characters as `<U+200B>`, as `less` does.

    A terminal shows such characters alike or not at all, so a change to one would otherwise be invisible in a diff.
    """
    return text if text.isascii() else "".join(map(_escape_unprintable_character, text))


def _escape_unprintable_character(char: str) -> str:
    if "\udc80" <= char <= "\udcff":
        return f"<{ord(char) - 0xDC00:02X}>"
    return char if char.isascii() or char.isprintable() else f"<U+{ord(char):04X}>"


def parse_patches(file: ChangedFile, patches: tuple[str, ...]) -> list[DiffLine]:
    """Return the diff lines of one file. Raises UnreadableError if a patch is malformed."""
    if not (file.added or file.removed):
        return []
    try:
        rows = [row for patch in patches for row in _parse_patch(f"--- a\n+++ b\n{patch}")]
    except (UnidiffParseError, IndexError, ValueError) as error:
        raise UnreadableError(f"the diff of {file.path} is malformed") from error
    return rows or [DiffLine(NOTE, "Too many lines to show here")]


def _parse_patch(patch: str) -> list[DiffLine]:
    if not re.search(r"(?m)^[-+ ].*(?<!\r)\n(?!\\)", patch.split("\n", 2)[2]):
        patch = patch.replace("\r\n", "\n")  # line endings are shown only where they differ
    rows = []
    old = 1
    new = 1
    hunks = PatchSet(io.StringIO(patch), metadata_only=True)[0]  # an object per line would double the time
    for hunk, body in zip(hunks, patch[:-1].split("\n@@ ")[1:], strict=True):
        if hunk.target_start > new:
            rows.append(DiffLine(FOLD, hunk.section_header.strip(), old, new, hunk.target_start - new))
        old = hunk.source_start
        new = hunk.target_start
        for line in body.split("\n")[1:]:
            in_old = line[0] in " -"
            in_new = line[0] in " +"
            # All fields are given, because omitting a default is slow.
            rows.append(DiffLine(line[0], line[1:], old if in_old else 0, new if in_new else 0, 0))
            if in_old:
                old += 1
            if in_new:
                new += 1
    # With full context after the last change, the file may go on.
    return [*rows, DiffLine(FOLD, "", old, new)] if all(row.sign == SAME for row in rows[-_CONTEXT_LINES:]) else rows


def expand_collapsed_lines(fold: DiffLine, hidden: Sequence[str]) -> list[DiffLine]:
    """Return the diff lines for a collapsed part of a diff, given the unchanged text that it hides."""
    return [
        DiffLine(SAME, text.removesuffix("\r"), fold.old + index, fold.new + index) for index, text in enumerate(hidden)
    ]


def pair_changed_lines(rows: list[DiffLine]) -> dict[int, int]:
    """Pair each removed diff line with the added line that replaces it.

    The result maps the index of each paired line in `rows` to the index of its partner.
    """
    pairs: dict[int, int] = {}
    for change in re.finditer(r"(-+)\\?(\+*)", "".join([row.sign[0] for row in rows])):
        for removed, added in zip(range(*change.span(1)), range(*change.span(2)), strict=False):
            pairs[removed] = added
            pairs[added] = removed
    return pairs


def mark_changed_words(text: str, other: str) -> list[bool]:
    """Return one flag per character of the line `text`: True if it is in a word that differs from the line `other`.

    Returns an empty list if the lines are too different, or too long, to compare by word.
    """
    ours, theirs = (re.findall(r"\w+|\s+|.", line) for line in (text, other))
    if max(len(ours), len(theirs)) > _MAX_WORDS:
        return []
    opcodes = SequenceMatcher(None, ours, theirs, autojunk=False).get_opcodes()
    runs = [("".join(ours[start:end]), tag != "equal", start) for tag, start, end, _, _ in opcodes]
    marks = [differs or (run == " " and start > 0) for run, differs, start in runs for _ in run]
    unchanged = sum(not mark and char != " " for mark, char in zip(marks, text, strict=True))
    return marks if unchanged * 2 >= min(len(line.replace(" ", "")) for line in (text, other)) > 0 else []
