"""Reads a screen as lines of text."""

import re
from collections.abc import Sequence

from sot_tui.wake.cells import Cell, join_cell_text
lazy from sot_tui.wake.terminal import ScreenSnapshot

_RULE = "─"
_LABEL = re.compile(r"─+ (?P<label>\S(?:.*\S)?) ─+")
"""A horizontal rule with a label, such as `── fix login ──`."""


class _LineTextCache:
    """The rows last read, with their text. One check needs them five times, and the next screen shares most rows."""

    def __init__(self) -> None:
        self.last: tuple[Sequence[Sequence[Cell]], tuple[str, ...]] = ((), ())


_line_cache = _LineTextCache()


def read_screen_lines(screen: ScreenSnapshot) -> tuple[str, ...]:
    """Return the text of each screen row, stripped of trailing spaces but not of no-break spaces."""
    rows, texts = _line_cache.last
    if screen.rows is not rows:
        # Rows are looked up by identity, because hashing their cells would cost as much as joining them.
        by_id = dict(zip(map(id, rows), texts, strict=True))
        by_id |= {id(row): join_cell_text(row).rstrip(" ") for row in screen.rows if id(row) not in by_id}
        texts = tuple(by_id[id(row)] for row in screen.rows)
        _line_cache.last = (screen.rows, texts)
    return texts


def is_horizontal_rule(line: str, columns: int) -> bool:
    """Return whether a line is a full-width horizontal rule, either plain or with one space-padded label."""
    if len(line) != columns or not line.startswith(_RULE) or not line.endswith(_RULE):
        return False
    return not line.strip(_RULE) or _LABEL.fullmatch(line) is not None
