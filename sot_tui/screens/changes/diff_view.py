"""The diffs of all files in one scrolling view, with each review comment under its line.

Long lines wrap, and only visible rows are painted. Syntax highlighting is computed afterwards in a thread. It uses the
whole file, because a diff hunk may start in the middle of a string.
"""

from __future__ import annotations

import os
from bisect import bisect_left
from contextlib import suppress
from functools import lru_cache
from itertools import chain, groupby, repeat
from typing import TYPE_CHECKING, ClassVar, NamedTuple

from rich.cells import chop_cells
from textual import work

from sot_tui.base.errors import SotError
from sot_tui.screens import show
from sot_tui.screens.changes.git_watch import off_loop
from sot_tui.screens.widgets.lines import Lines, Numbered, Piece
from sot_tui.work import diff, review, summary

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from rich.style import Style

    from sot_tui.work.changes import File
    from sot_tui.work.review import Comment

_BLOCK, _LONGEST, _LONGEST_COLOURED = 600, 4000, 400
"""Lines highlighted per batch; maximum characters shown per line; longest line that is highlighted."""
_TOKENS = {
    "Keyword": "keyword",
    "Operator.Word": "keyword",
    "Comment": "dim",
    "Literal.String": "literal",
    "Literal.Number": "literal",
    **dict.fromkeys(("Name.Function", "Name.Class", "Name.Tag", "Name.Decorator", "Generic.Heading"), "name"),
}
_GROUNDS = {diff.ADDED: "plus", diff.REMOVED: "minus"}
HEAD = -1


class Spot(NamedTuple):
    """Maps one screen row to its position in the diff."""

    file: int
    row: int
    """Index into the file's diff rows: `HEADER_ROW` for the file name, one past the last for the gap below."""
    start: int = 0
    """Character offset within a wrapped line. For a comment, the index of the row within the comment."""
    end: int | None = None
    comment: str = ""


def _shown(text: str) -> str:
    excess = len(text) - _LONGEST
    return show.paragraph(text if excess <= 0 else f"{text[:_LONGEST]}… ({excess:,} more characters)")


@lru_cache(256)
def _part(token: object) -> str:
    return next((part for name, part in _TOKENS.items() if str(token).startswith(f"Token.{name}")), "")


def colours(path: str, lines: list[str]) -> list[list[str]]:
    """Return the syntax style of each character in each line, or no styles if the language is unknown."""
    from pygments.lexers import find_lexer_class_for_filename  # noqa: PLC0415  (slow to import, and not needed until a diff is shown)

    lexer = find_lexer_class_for_filename(os.path.basename(path))
    text = "\n".join(_shown(line.removesuffix("\r")) if len(line) <= _LONGEST_COLOURED else "" for line in lines)
    styles: list[list[str]] = [[]]
    for token, value in lexer(stripnl=False).get_tokens(text) if lexer else ():
        first, *others = ([_part(token)] * len(piece) for piece in value.split("\n"))
        styles[-1] += first
        styles += others
    return styles


class DiffView(Lines):
    """The diff widget. `read_blob` (blocking) returns a blob's lines; `wrap_comment` wraps a comment to a width."""

    COMPONENT_CLASSES: ClassVar[set[str]] = {
        f"lines--{name}" for name in ("plus", "minus", "plus-word", "minus-word", "remark", "range", *_TOKENS.values())
    }

    def __init__(self, read_blob: Callable[[str], list[str]], wrap_comment: Callable[[str, int], list[str]]) -> None:
        super().__init__(self._pieces, id="diff")
        self._content, self._written = read_blob, wrap_comment
        self.files: tuple[File, ...] = ()
        self.rows: dict[str, list[diff.Row]] = {}
        self.spots: list[Spot] = []
        self.closed: set[str] = set()
        """Paths of the files that are collapsed to their header row."""
        self.range_from: Spot | None = None
        self._code: list[Spot] = []
        self._anchors: dict[str, tuple[int, int]] = {}
        self._digits = self._laid_for = 0
        self._partners: dict[str, dict[int, int]] = {}
        self._colours: dict[tuple[str, int], list[list[str]]] = {}
        self._colouring = False
        self._drawn: dict[Spot, list[tuple[str, str, bool]]] = {}

    @property
    def at(self) -> int:
        """The index of the screen row under the cursor."""
        return int(self.selected or 1) - 1

    @property
    def spot(self) -> Spot | None:
        return self.spots[self.at] if self.at < len(self.spots) else None

    @property
    def margin(self) -> int:
        """The width of the gutter (line numbers and sign), in cells."""
        return 2 * self._digits + 5

    @property
    def room(self) -> int:
        return max(8, self._laid_for - self.margin - 1)

    def row(self, spot: Spot | None) -> diff.Row | None:
        """Return the diff row shown on a screen row, or None for a file header or a gap."""
        rows = self.rows[self.files[spot.file].path] if spot else []
        return rows[spot.row] if spot and 0 <= spot.row < len(rows) else None

    def chosen(self) -> list[diff.Row]:
        """Return the code rows in the selected range, or the one under the cursor."""
        spot = self.spot
        if spot is None or (self.range_from or spot).file != spot.file:
            return []
        first, last = sorted((spot.row, (self.range_from or spot).row))
        return [row for row in self.rows[self.files[spot.file].path][max(0, first) : last + 1] if row.sign in diff.CODE]

    def find(self, file: int, row: int) -> int:
        """Return the index of the first screen row that shows a given diff row."""
        return bisect_left(self.spots, (file, row), key=lambda spot: spot[:2])

    def go(self, at: int, above: int | None = None) -> None:
        """Move the cursor to a screen row. If `above` is given, scroll to leave that many rows above it."""
        if above is not None:
            self.scroll_to(y=max(0, at - above), animate=False, immediate=True, force=True)
        self.select(str(min(at + 1, len(self.spots))))

    def rows_of(self, comment: str) -> list[int]:
        """Return the indices of the screen rows that show a comment."""
        if comment not in self._anchors:
            return []
        file, row = self._anchors[comment]
        return [at for at in range(self.find(file, row), self.find(file, row + 1)) if self.spots[at].comment == comment]

    def place_in_file(self) -> tuple[str, int]:
        """Return the path and line number under the cursor. A removed line maps to the nearest remaining line."""
        spot = self.spots[self.at]
        path, at = self.files[spot.file].path, max(0, spot.row)
        rows = chain(self.rows[path][at:], reversed(self.rows[path][:at]))
        return path, next((row.new for row in rows if row.new), 1)

    def to_change(self, direction: int) -> bool:
        """Move to the start of the next change (`direction` 1) or previous one (-1). Return False if there is none."""

        def is_changed(at: int) -> bool:
            return (row := self.row(self.spots[at])) is not None and row.sign not in {diff.SAME, diff.FOLD}

        for at in range(self.at + direction, len(self.spots) if direction > 0 else 0, direction):
            if is_changed(at) and not is_changed(at - 1):
                self.go(at, self.size.height // 3)
                return True
        return False

    # -- layout --------------------------------------------------------------------------------------------------------

    def lay_out(self, width: int) -> None:
        """Wrap the code into screen rows for a width. Call `place_comments` afterwards."""
        self._digits = len(str(max((max(r.old, r.new) for rows in self.rows.values() for r in rows[-2:]), default=0)))
        self._laid_for, self._partners, self._drawn = width, {}, {}
        self._code = list(self._spots(self.room))

    def _spots(self, width: int) -> Iterator[Spot]:
        for number, file in enumerate(self.files):
            yield Spot(number, HEAD)
            for at, row in enumerate(() if file.path in self.closed else self.rows[file.path]):
                if row.sign not in diff.CODE or (
                    row.text.isascii() and len(row.text) + 3 * row.text.count("\t") <= width
                ):
                    yield Spot(number, at)
                    continue
                start = 0
                for part in chop_cells(_shown(row.text), width) or [""]:
                    yield Spot(number, at, start, start := start + len(part))
            yield Spot(number, len(self.rows[file.path]))

    def place(self, comments: list[Comment]) -> None:
        """Insert each comment under its line, or under the file header if that line is no longer in the diff."""
        old_spot, self._anchors = self.spot, {}
        self.spots, numbers = self._code[:-1], {comment.path: number for number, comment in enumerate(self.files)}
        for comment in (comment for comment in comments if comment.path in numbers):
            row = None if comment.path in self.closed else review.anchor(comment, self.rows[comment.path])
            file, row = self._anchors[comment.id] = numbers[comment.path], HEAD if row is None else row
            at, count = self.find(file, row + 1), len(self._written(comment.id, self.room))
            self.spots[at:at] = [Spot(file, row, part, None, comment.id) for part in range(count)]
        self.show(Numbered(len(self.spots)))
        if old_spot and old_spot != self.spot:
            self.go(self.spots.index(old_spot) if old_spot in self.spots else self.find(*old_spot[:2]))

    # -- painting ------------------------------------------------------------------------------------------------------

    def _pieces(self, key: str, width: int, selected: bool) -> tuple[Piece, ...]:
        spot = self.spots[int(key) - 1]
        file, row, bar = (
            self.files[spot.file],
            self.row(spot),
            Piece("▌" if selected and self.has_focus else " ", "bar"),
        )
        if spot.comment:
            text = "".join(self._written(spot.comment, self.room)[spot.start : spot.start + 1])
            edge = Piece("▌ ".rjust(self.margin - 1), "remark bar")
            return bar, edge, Piece(show.fit(text, width), "remark" if spot.start else "remark second")
        if spot.row == HEAD:
            name = "▸ " * (file.path in self.closed) + show.plain(file.path)
            return bar, Piece(name, "strong"), Piece(f"  {show.plain(summary.about(file))}", "dim")
        if row is None:
            return (bar,)
        if row.sign not in diff.CODE:
            fold = f"▸ {show.counted(row.hides, 'unchanged line')}" if row.hides else "▸ to the end of the file"
            return bar, Piece(" " * (self.margin - 1) + (show.plain(row.text.strip()) or fold), "dim")
        background = _GROUNDS.get(row.sign, "")
        word = f"{background}-word"
        ends = sorted(end[:2] for end in (self.range_from, self.spot) if end)
        if self.range_from and ends[0] <= spot[:2] <= ends[-1]:
            bar, background = Piece("▌", "bar"), "range"
        elif selected and self.has_focus:
            background = ""
        numbers = "".join(f"{'' if spot.start else number or '':>{self._digits}} " for number in (row.old, row.new))
        return (
            bar,
            Piece(numbers, f"{background} dim"),
            Piece(f"{row.sign} ", f"{background} {'added' if row.sign == diff.ADDED else 'removed'}"),
            *(Piece(text, f"{word if marked else background} {part}") for text, part, marked in self._words(spot, row)),
            Piece(" " * width, background),
        )

    def _words(self, spot: Spot, row: diff.Row) -> list[tuple[str, str, bool]]:
        """Split a row's code into runs of (text, syntax style, whether the run is a changed word)."""
        if spot not in self._drawn:
            file, text = self.files[spot.file], _shown(row.text)
            if file.path not in self._partners:
                self._partners[file.path] = diff.partners(self.rows[file.path])
            other = self._partners[file.path].get(spot.row)
            marks = [] if other is None else diff.changed_words(text, _shown(self.rows[file.path][other].text))
            blob, (block, line) = file.blobs[bool(row.new)], divmod((row.new or row.old) - 1, _BLOCK)
            if (blob, block) not in self._colours and not self._colouring:
                self._colouring = True
                self.call_after_refresh(self._colour, file.path, blob, block)
            parts = chain(*self._colours.get((blob, block), [])[line : line + 1], repeat(""))
            chars = list(zip(text, parts, chain(marks, repeat(False)), strict=False))[spot.start : spot.end]
            runs = groupby(chars, key=lambda char: char[1:])
            self._drawn[spot] = [("".join(char[0] for char in run), *style) for style, run in runs]
        return self._drawn[spot]

    @work(exit_on_error=False)
    async def _colour(self, path: str, blob: str, block: int) -> None:
        styles = []
        with suppress(SotError):  # a submodule has no content
            styles = await off_loop(lambda: colours(path, self._content(blob)[block * _BLOCK :][:_BLOCK]))
        self._colours[blob, block], self._colouring, self._drawn = styles, False, {}
        self.repaint()

    def watch_has_focus(self, _has_focus: bool) -> None:
        """Skip Textual's restyling on focus change: this widget has many styles, and none depends on focus."""

    def _style_of(self, base: str, part: str) -> Style:
        names = part.split()
        if base and self.get_component_styles(base).text_style.reverse:
            return super()._style_of(base, "")
        return self.get_visual_style(*filter(None, [base]), *(f"lines--{name}" for name in names)).rich_style
