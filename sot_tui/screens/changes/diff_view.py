"""The diffs of all files in one scrolling view, with each review comment under its line.

Long lines wrap, and only visible rows are painted. Syntax highlighting is computed afterwards in a thread. It uses the
whole file, because a diff hunk may start in the middle of a string.
"""

from __future__ import annotations

import os
import re
from bisect import bisect_left
from contextlib import suppress
from functools import lru_cache
from itertools import chain, groupby, islice, repeat
from typing import TYPE_CHECKING, ClassVar, NamedTuple

from rich.cells import chop_cells
from textual import work

from sot_tui.base.errors import SotError
from sot_tui.screens import show
from sot_tui.screens.changes.loading import run_in_daemon_thread
from sot_tui.screens.widgets.lines import LineList, LineNumberKeys, StyledTextSpan
from sot_tui.work import diff, summary
from sot_tui.work.review.comments import find_diff_line_for_comment

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterator, Sequence

    from rich.style import Style
    from textual.strip import Strip

    from sot_tui.base.git.check import Hunk
    from sot_tui.base.git.status import ChangedFile
    from sot_tui.work.review.values import ReviewComment

_HIGHLIGHT_BATCH, _MAX_LINE_CHARS, _MAX_HIGHLIGHT_CHARS = 600, 4000, 400
"""Lines highlighted per batch; maximum characters shown per line; longest line that is highlighted."""
_TOKEN_STYLES = {
    "Keyword": "keyword",
    "Operator.Word": "keyword",
    "Comment": "dim",
    "Literal.String": "literal",
    "Literal.Number": "literal",
    **dict.fromkeys(("Name.Function", "Name.Class", "Name.Tag", "Name.Decorator", "Generic.Heading"), "name"),
}
_BACKGROUNDS = {diff.ADDED: "plus", diff.REMOVED: "minus"}
_REVEALED_CHARACTER = re.compile(r"<[0-9A-F]{2}>|<U\+[0-9A-F]{4,6}>")
HEADER_ROW = -1
_SUMMARY_ROW = -2
"""Above the first file: a reviewer's summary, and its findings on files that are not in the diff."""


class DiffScreenRow(NamedTuple):
    """Records which file and diff line one row on the screen shows."""

    file: int
    row: int
    """Index into the file's diff rows: `HEADER_ROW` for the file name, one past the last for the gap below."""
    start: int = 0
    """Character offset within a wrapped line. For a comment, the index of the row within the comment."""
    end: int | None = None
    comment: str = ""


def _sanitize_and_truncate(text: str) -> str:
    excess = len(text) - _MAX_LINE_CHARS
    shown = text if excess <= 0 else f"{text[:_MAX_LINE_CHARS]}… ({excess:,} more characters)"
    return show.sanitize_long_line(diff.reveal_hidden_characters(shown))


def _is_in_hunk(row: diff.DiffLine, hunk: Hunk) -> bool:
    sign, number = (diff.REMOVED, row.old) if hunk.only_removes else (diff.ADDED, row.new)
    return row.sign == sign and number in hunk.line_numbers


@lru_cache(256)
def _style_for_token(token: object) -> str:
    return next((part for name, part in _TOKEN_STYLES.items() if str(token).startswith(f"Token.{name}")), "")


def highlight_syntax(path: str, lines: Sequence[str]) -> list[list[str]]:
    """Return the syntax style of each character in each line, or no styles if the language is unknown."""
    from pygments.lexers import find_lexer_class_for_filename  # noqa: PLC0415  (slow to import, and not needed until a diff is shown)

    lexer = find_lexer_class_for_filename(os.path.basename(path))
    text = "\n".join(
        _sanitize_and_truncate(line.removesuffix("\r")) if len(line) <= _MAX_HIGHLIGHT_CHARS else "" for line in lines
    )
    styles: list[list[str]] = [[]]
    for token, value in lexer(stripnl=False).get_tokens(text) if lexer else ():
        first, *others = ([_style_for_token(token)] * len(piece) for piece in value.split("\n"))
        styles[-1] += first
        styles += others
    return styles


class DiffView(LineList):
    """The widget that shows the diffs of all changed files, with review comments under their lines.

    `load_lines(blob, start, count)` fetches lines of a file. `wrap_comment(id, width)` returns a comment's wrapped
    rows.
    """

    COMPONENT_CLASSES: ClassVar[set[str]] = {
        f"lines--{name}"
        for name in (
            "plus",
            "minus",
            "plus-word",
            "minus-word",
            "remark",
            "range",
            "hidden",
            "match",
            *_TOKEN_STYLES.values(),
        )
    }

    def __init__(
        self,
        load_lines: Callable[[str, int, int], Awaitable[Sequence[str]]],
        wrap_comment: Callable[[str, int], list[str]],
    ) -> None:
        super().__init__(self._paint_row, id="diff")
        self._load_lines, self._wrap_comment = load_lines, wrap_comment
        self.files: tuple[ChangedFile, ...] = ()
        self.rows: dict[str, list[diff.DiffLine]] = {}
        self.screen_rows: list[DiffScreenRow] = []
        self.collapsed: set[str] = set()
        """Paths of the files that are collapsed to their header row."""
        self.labels: dict[str, str] = {}
        """Words to show after a file's name, such as `viewed`, by path."""
        self.untested: Sequence[Hunk] = ()
        self._search_pattern: re.Pattern[str] | None = None
        self.range_from: DiffScreenRow | None = None
        self._code_rows: list[DiffScreenRow] = []
        self._anchors: dict[str, tuple[int, int]] = {}
        self.painted_comment_rows: set[tuple[str, int]] = set()
        """The id of a comment and the index of its row, for each that has been on the screen."""
        self._digits = self._layout_width = 0
        self._partners: dict[str, dict[int, int]] = {}
        self._syntax_cache: dict[tuple[str, int], list[list[str]]] = {}
        self._is_highlighting = False
        self._runs_cache: dict[DiffScreenRow, list[tuple[str, str, bool]]] = {}

    @property
    def cursor_screen_row_index(self) -> int:
        """The index of the screen row under the cursor."""
        return int(self.selected_key or 1) - 1

    @property
    def screen_row_at_cursor(self) -> DiffScreenRow | None:
        return (
            self.screen_rows[self.cursor_screen_row_index]
            if self.cursor_screen_row_index < len(self.screen_rows)
            else None
        )

    @property
    def gutter_width(self) -> int:
        """The width of the gutter (line numbers and sign), in cells."""
        return 2 * self._digits + 5

    @property
    def code_width(self) -> int:
        return max(8, self._layout_width - self.gutter_width - 1)

    def get_diff_line_for_screen_row(self, spot: DiffScreenRow | None) -> diff.DiffLine | None:
        """Return the diff line shown on a screen row, or None if the row is a file header or a gap."""
        rows = self.rows[self.files[spot.file].path] if spot else []
        return rows[spot.row] if spot and 0 <= spot.row < len(rows) else None

    def selected_code_rows(self) -> list[diff.DiffLine]:
        """Return the code rows in the selected range, or the one under the cursor."""
        spot = self.screen_row_at_cursor
        if spot is None or (self.range_from or spot).file != spot.file:
            return []
        first, last = sorted((spot.row, (self.range_from or spot).row))
        return [
            row
            for row in self.rows[self.files[spot.file].path][max(0, first) : max(0, last + 1)]
            if row.sign in diff.CODE_SIGNS
        ]

    def find_rows_of_hunk(self, hunk: Hunk) -> list[int]:
        return [at for at, row in enumerate(self.rows.get(hunk.path, ())) if _is_in_hunk(row, hunk)]

    def find_screen_row_of_diff_line(self, file: int, row: int) -> int:
        """Return the index of the first screen row that shows line `row` of a file's diff."""
        return bisect_left(self.screen_rows, (file, row), key=lambda spot: spot[:2])

    def move_cursor(self, at: int, above: int | None = None) -> None:
        """Move the cursor to a screen row. With `above`, scroll so that this many rows are visible above the cursor."""
        if above is not None:
            self.scroll_to(y=max(0, at - above), animate=False, immediate=True, force=True)
        self.select_key(str(min(at + 1, len(self.screen_rows))))

    def find_screen_rows_of_comment(self, comment: str) -> list[int]:
        """Return the indices of the screen rows that show a comment."""
        if comment not in self._anchors:
            return []
        file, row = self._anchors[comment]
        return [
            at
            for at in range(
                self.find_screen_row_of_diff_line(file, row), self.find_screen_row_of_diff_line(file, row + 1)
            )
            if self.screen_rows[at].comment == comment
        ]

    def get_path_and_line_at_cursor(self) -> tuple[str, int]:
        """Return the path and line number under the cursor. A removed line maps to the nearest remaining line."""
        spot = self.screen_rows[self.cursor_screen_row_index]
        path, at = self.files[spot.file].path, max(0, spot.row)
        rows = chain(self.rows[path][at:], reversed(self.rows[path][:at]))
        return path, next((row.new for row in rows if row.new), 1)

    def jump_to_change(self, direction: int) -> bool:
        """Move to the start of the next change (`direction` 1) or previous one (-1). Return False if there is none."""

        def is_changed_line(at: int) -> bool:
            return (row := self.get_diff_line_for_screen_row(self.screen_rows[at])) is not None and row.sign not in {
                diff.SAME,
                diff.FOLD,
            }

        for at in range(
            self.cursor_screen_row_index + direction, len(self.screen_rows) if direction > 0 else 0, direction
        ):
            if is_changed_line(at) and not is_changed_line(at - 1):
                self.move_cursor(at, self.size.height // 3)
                return True
        return False

    def highlight_matches(self, pattern: re.Pattern[str] | None) -> None:
        """Highlight the code that matches a search, or nothing for None."""
        self._search_pattern, self._runs_cache = pattern, {}
        self.repaint()

    # -- layout --------------------------------------------------------------------------------------------------------

    def wrap_code(self, width: int) -> None:
        """Wrap the code into screen rows for a width. Call `insert_comments_under_lines` afterwards."""
        self._digits = len(str(max((max(r.old, r.new) for rows in self.rows.values() for r in rows[-2:]), default=0)))
        if width != self._layout_width:
            self.painted_comment_rows.clear()
        self._layout_width, self._partners, self._runs_cache = width, {}, {}
        self._code_rows = list(self._iter_screen_rows(self.code_width))

    def _iter_screen_rows(self, width: int) -> Iterator[DiffScreenRow]:
        for number, file in enumerate(self.files):
            yield DiffScreenRow(number, HEADER_ROW)
            for at, row in enumerate(() if file.path in self.collapsed else self.rows[file.path]):
                if row.sign not in diff.CODE_SIGNS or (
                    row.text.isascii() and len(row.text) + 3 * row.text.count("\t") <= width
                ):
                    yield DiffScreenRow(number, at)
                    continue
                start = 0
                for part in chop_cells(_sanitize_and_truncate(row.text), width) or [""]:
                    yield DiffScreenRow(number, at, start, start := start + len(part))
            yield DiffScreenRow(number, len(self.rows[file.path]))

    def insert_comments_under_lines(self, comments: list[ReviewComment]) -> None:
        """Insert each comment under its line, or under the file header if that line is no longer in the diff."""
        old_spot, self._anchors = self.screen_row_at_cursor, {}
        self.screen_rows = self._code_rows[:-1]
        numbers = {comment.path: number for number, comment in enumerate(self.files)}
        for comment in comments:
            if comment.path in numbers:
                line = find_diff_line_for_comment(
                    comment, [] if comment.path in self.collapsed else self.rows[comment.path]
                )
                file, row = numbers[comment.path], HEADER_ROW if line is None else line
            elif comment.author and numbers and not comment.sent:
                file, row = 0, _SUMMARY_ROW
            else:
                continue
            self._anchors[comment.id] = file, row
            at = self.find_screen_row_of_diff_line(file, row + 1)
            count = len(self._wrap_comment(comment.id, self.code_width))
            self.screen_rows[at:at] = [DiffScreenRow(file, row, part, None, comment.id) for part in range(count)]
        self.set_line_keys(LineNumberKeys(len(self.screen_rows)))
        if old_spot and old_spot != self.screen_row_at_cursor:
            self.move_cursor(
                self.screen_rows.index(old_spot)
                if old_spot in self.screen_rows
                else self.find_screen_row_of_diff_line(*old_spot[:2])
            )

    # -- painting ------------------------------------------------------------------------------------------------------

    def render_line(self, y: int) -> Strip:
        at = y + self.scroll_offset.y
        if at < len(self.screen_rows) and (spot := self.screen_rows[at]).comment:
            self.painted_comment_rows.add((spot.comment, spot.start))
        return super().render_line(y)

    def _paint_row(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        spot = self.screen_rows[int(key) - 1]
        file = self.files[spot.file]
        row = self.get_diff_line_for_screen_row(spot)
        bar = StyledTextSpan("▌" if selected and self.has_focus else " ", "bar")
        if spot.comment:
            text = "".join(self._wrap_comment(spot.comment, self.code_width)[spot.start : spot.start + 1])
            edge = StyledTextSpan("▌ ".rjust(self.gutter_width - 1), "remark bar")
            return (
                bar,
                edge,
                StyledTextSpan(show.fit_to_width(text, width), "remark" if spot.start else "remark second"),
            )
        untested = [hunk for hunk in self.untested if hunk.path == file.path]
        if spot.row == HEADER_ROW:
            name = "▸ " * (file.path in self.collapsed) + show.sanitize(diff.reveal_hidden_characters(file.path))
            labels = (summary.describe_file_change(file), self.labels.get(file.path), "untested" * bool(untested))
            about = ", ".join(filter(None, labels))
            return (
                bar,
                StyledTextSpan(name, "strong"),
                StyledTextSpan(f"  {show.sanitize(diff.reveal_hidden_characters(about))}", "dim"),
            )
        if row is None:
            return (bar,)
        if row.sign not in diff.CODE_SIGNS:
            fold = (
                f"▸ {show.pluralize(row.hidden_count, 'unchanged line')}"
                if row.hidden_count
                else "▸ to the end of the file"
            )
            return bar, StyledTextSpan(" " * (self.gutter_width - 1) + (show.sanitize(row.text.strip()) or fold), "dim")
        background = _BACKGROUNDS.get(row.sign, "")
        word = f"{background}-word"
        ends = sorted(end[:2] for end in (self.range_from, self.screen_row_at_cursor) if end)
        if self.range_from and ends[0] <= spot[:2] <= ends[-1]:
            bar, background = StyledTextSpan("▌", "bar"), "range"
        elif selected and self.has_focus:
            background = ""
        elif any(_is_in_hunk(row, hunk) for hunk in untested):
            bar = StyledTextSpan("┃", "second")
        numbers = "".join(f"{'' if spot.start else number or '':>{self._digits}} " for number in (row.old, row.new))
        return (
            bar,
            StyledTextSpan(numbers, f"{background} dim"),
            StyledTextSpan(f"{row.sign} ", f"{background} {'added' if row.sign == diff.ADDED else 'removed'}"),
            *(
                StyledTextSpan(text, f"{word if marked else background} {part}")
                for text, part, marked in self._split_into_styled_runs(spot, row)
            ),
            StyledTextSpan(" " * width, background),
        )

    def _split_into_styled_runs(self, spot: DiffScreenRow, row: diff.DiffLine) -> list[tuple[str, str, bool]]:
        """Split a row's code into runs of (text, syntax style, whether the run is a changed word)."""
        if spot not in self._runs_cache:
            file, text = self.files[spot.file], _sanitize_and_truncate(row.text)
            if file.path not in self._partners:
                self._partners[file.path] = diff.pair_changed_lines(self.rows[file.path])
            other = self._partners[file.path].get(spot.row)
            marks = (
                []
                if other is None
                else diff.mark_changed_words(text, _sanitize_and_truncate(self.rows[file.path][other].text))
            )
            blob, (block, line) = file.blobs[bool(row.new)], divmod((row.new or row.old) - 1, _HIGHLIGHT_BATCH)
            if (blob, block) not in self._syntax_cache and not self._is_highlighting:
                self._is_highlighting = True
                self.call_after_refresh(self._highlight_syntax_batch, file.path, blob, block)
            syntax = chain(*self._syntax_cache.get((blob, block), [])[line : line + 1], repeat(""))
            parts = list(islice(syntax, len(text)))
            hidden = None if row.text.isascii() else _REVEALED_CHARACTER
            for style, pattern in (("hidden", hidden), ("match", self._search_pattern)):
                for match in pattern.finditer(text) if pattern else ():
                    parts[match.start() : match.end()] = [style] * len(match[0])
            chars = list(zip(text, parts, chain(marks, repeat(False)), strict=False))[spot.start : spot.end]
            runs = groupby(chars, key=lambda char: char[1:])
            self._runs_cache[spot] = [("".join(char[0] for char in run), *style) for style, run in runs]
        return self._runs_cache[spot]

    @work(exit_on_error=False)
    async def _highlight_syntax_batch(self, path: str, blob: str, block: int) -> None:
        styles = []
        with suppress(SotError):  # a submodule has no content
            lines = await self._load_lines(blob, block * _HIGHLIGHT_BATCH, _HIGHLIGHT_BATCH)
            styles = await run_in_daemon_thread(highlight_syntax, path, lines)
        self._syntax_cache[blob, block], self._is_highlighting, self._runs_cache = styles, False, {}
        self.repaint()

    def watch_has_focus(self, _has_focus: bool) -> None:
        """Skip Textual's restyling on focus change: this widget has many styles, and none depends on focus."""

    def _combine_line_and_span_styles(self, base: str, part: str) -> Style:
        names = part.split()
        if base and self.get_component_styles(base).text_style.reverse:
            return super()._combine_line_and_span_styles(base, "")
        return self.get_visual_style(*filter(None, [base]), *(f"lines--{name}" for name in names)).rich_style
