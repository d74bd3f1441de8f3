"""Builds unified diffs for edit requests, in bounded time for any input. No I/O."""

import json
from collections.abc import Iterator, Sequence
from difflib import SequenceMatcher

NO_FILE = "/dev/null"
_CONTEXT = 3
_MAX_COMPARED_LINES = 5000
"""Matching is quadratic at worst, so a longer changed region is shown as entirely removed and added."""


def format_diff_header(old_path: str, new_path: str) -> tuple[str, str]:
    """Return a diff's `---` and `+++` lines. Unprintable paths are quoted, so that they cannot inject lines."""
    old, new = (path if path.isprintable() else json.dumps(path) for path in (old_path, new_path))
    return f"--- {old}", f"+++ {new}"


def build_unified_diff(old_path: str, old: str, new_path: str, new: str) -> list[str]:
    """Return a unified diff as a list of lines without line endings."""
    return [
        *format_diff_header(old_path, new_path),
        *_format_hunks(_split_keeping_newlines(old), _split_keeping_newlines(new)),
    ]


def _split_keeping_newlines(text: str) -> list[str]:
    """Split on line feeds only and keep them, so that a changed final newline shows in the diff."""
    *lines, rest = text.split("\n")
    kept = [f"{line}\n" for line in lines]
    if rest:
        kept.append(rest)
    return kept


def _format_hunks(old: list[str], new: list[str]) -> Iterator[str]:
    """Yield the lines of a unified diff from `old` to `new`, without the file headers."""
    if old == new:
        return
    # Equal lines at both ends are left out of the comparison, which is the slow part.
    head = _common_prefix_length(old, new)
    tail = _common_prefix_length(old[head:][::-1], new[head:][::-1])
    # If the part that differs is too long to compare, show all of it as replaced.
    if max(len(old), len(new)) - head - tail > _MAX_COMPARED_LINES:
        yield f"@@ -{_format_hunk_range(head, len(old) - tail)} +{_format_hunk_range(head, len(new) - tail)} @@"
        yield from _prefix_diff_lines("-", old[head : len(old) - tail])
        yield from _prefix_diff_lines("+", new[head : len(new) - tail])
        return
    # Keep enough of the equal lines for the context. `start` is added back to the line numbers.
    start = max(0, head - _CONTEXT)
    skipped = max(0, tail - _CONTEXT)
    old = old[start : len(old) - skipped]
    new = new[start : len(new) - skipped]
    for group in SequenceMatcher(None, old, new).get_grouped_opcodes(_CONTEXT):
        _, old_start, _, new_start, _ = group[0]
        _, _, old_stop, _, new_stop = group[-1]
        old_range = _format_hunk_range(start + old_start, start + old_stop)
        new_range = _format_hunk_range(start + new_start, start + new_stop)
        yield f"@@ -{old_range} +{new_range} @@"
        for tag, old_from, old_to, new_from, new_to in group:
            yield from _prefix_diff_lines(" " if tag == "equal" else "-", old[old_from:old_to])
            if tag != "equal":
                yield from _prefix_diff_lines("+", new[new_from:new_to])


def _common_prefix_length(old: Sequence[str], new: Sequence[str]) -> int:
    differing = (index for index, (left, right) in enumerate(zip(old, new, strict=False)) if left != right)
    return next(differing, min(len(old), len(new)))


def _format_hunk_range(start: int, stop: int) -> str:
    length = stop - start
    if length == 1:
        return str(stop)
    # Lines count from 1, but an empty range names the line before it.
    first_line = start + 1 if length > 0 else start
    return f"{first_line},{length}"


def _prefix_diff_lines(prefix: str, lines: Sequence[str]) -> Iterator[str]:
    for line in lines:
        yield prefix + line.removesuffix("\n")
        if not line.endswith("\n"):
            yield "\\ No newline at end of file"
