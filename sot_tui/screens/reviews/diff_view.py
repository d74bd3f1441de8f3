"""A task's page and the diffs of all its files in one scrolling view, with each review comment under its line.

Long lines wrap, and only visible rows are painted. Syntax highlighting is computed afterwards in a thread. It uses the
whole file, because a diff hunk may start in the middle of a string.
"""

from bisect import bisect_left
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import chain, groupby, islice, repeat
from typing import ClassVar
lazy import re

from rich.cells import chop_cells
from textual import work
lazy from rich.style import Style
lazy from textual.strip import Strip

from sot_tui.base.errors import SotError
from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
from sot_tui.git import diff, summary
from sot_tui.git.reviews.comments import find_diff_line_for_comment
from sot_tui.screens import show
from sot_tui.screens.reviews.code_text import REVEALED_CHARACTER, TOKEN_STYLES, highlight_syntax, sanitize_and_truncate
from sot_tui.screens.reviews.threads import run_in_daemon_thread
from sot_tui.screens.widgets.lines import LineList, LineNumberKeys, StyledTextSpan
lazy from sot_tui.git.checks.results import Hunk
lazy from sot_tui.git.reviews.values import ReviewComment
lazy from sot_tui.git.status import ChangedFile
lazy from sot_tui.screens.results.page import PageRow

_HIGHLIGHT_BATCH = 600
"""The number of lines that are highlighted at a time."""
_BACKGROUNDS = {diff.ADDED: "plus", diff.REMOVED: "minus"}
_BAR_CELLS = 1
"""The column at the left edge, in which a bar marks the cursor."""
_SIGN_CELLS = len("+ ")
_MIN_CODE_CELLS = 8
_TAB_EXTRA_CELLS = 3
"""A tab is one character, but is shown as four spaces."""
HEADER_ROW = -1
"""Stands for a row's number in the row with the file's name, which comes before the file's diff."""
_SUMMARY_ROW = -2
"""Above the first file: a reviewer's summary, and its findings on files that are not in the diff."""
_PAGE = -1
"""Stands for a file's number in the rows of the page, which come before all files."""


class DiffScreenRow(Record):
    """Records which file and diff line one row on the screen shows."""

    file: int
    row: int
    """Index into the file's diff rows: `HEADER_ROW` for the file name, one past the last for the gap below."""
    start: int = 0
    """Character offset within a wrapped line. For a comment, the index of the row within the comment."""
    end: int | None = None
    """The offset at which this part of a wrapped line ends. None if the line was not split."""
    comment: str = ""
    """The id of the comment that the row shows, if any."""

    @property
    def diff_position(self) -> tuple[int, int]:
        """The file and the row of its diff. The screen rows are sorted by this pair."""
        return self.file, self.row


class _CodeRun(Record):
    """Neighbouring characters of a line of code that look alike."""

    text: str
    style: str
    is_changed_word: bool


class _SourceLine(Record):
    """Where a line of a diff is in the whole file, which is highlighted in batches of lines."""

    blob: str
    batch: int
    index_in_batch: int


def _locate_source_line(file: ChangedFile, row: diff.DiffLine) -> _SourceLine:
    """Find a removed line in the old version of its file, and any other line in the new version."""
    old_blob, new_blob = file.blobs
    blob = new_blob if row.new else old_blob
    line_number = row.new or row.old
    batch, index_in_batch = divmod(line_number - 1, _HIGHLIGHT_BATCH)
    return _SourceLine(blob, batch, index_in_batch)


def _set_style_of_matches(styles: list[str], matches: Iterator[re.Match[str]], style: str) -> None:
    for match in matches:
        start, end = match.span()
        styles[start:end] = [style] * (end - start)


def _list_page_rows(page: Sequence[PageRow]) -> list[DiffScreenRow]:
    return [DiffScreenRow(_PAGE, row) for row in range(len(page))]


def _is_in_hunk(row: diff.DiffLine, hunk: Hunk) -> bool:
    if hunk.only_removes:
        return row.sign == diff.REMOVED and row.old in hunk.line_numbers
    return row.sign == diff.ADDED and row.new in hunk.line_numbers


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
            "italic",
            "underlined",
            "struck",
            *TOKEN_STYLES.values(),
        )
    }

    def __init__(
        self,
        load_lines: Callable[[str, int, int], Awaitable[Sequence[str]]],
        wrap_comment: Callable[[str, int], list[str]],
    ) -> None:
        super().__init__(self._paint_row, id="diff")
        self._load_lines = load_lines
        self._wrap_comment = wrap_comment
        self.page: Sequence[PageRow] = ()
        self.files: tuple[ChangedFile, ...] = ()
        self.rows: dict[str, list[diff.DiffLine]] = {}
        """The lines of each file's diff, by path."""
        self.screen_rows: list[DiffScreenRow] = []
        """Everything that the user can scroll through: the page, and then the wrapped code with its comments."""
        self.collapsed: set[str] = set()
        """Paths of the files that are collapsed to their header row."""
        self.labels: dict[str, str] = {}
        """Words to show after a file's name, such as `viewed`, by path."""
        self.untested: Sequence[Hunk] = ()
        self._search_pattern: re.Pattern[str] | None = None
        self.range_from: DiffScreenRow | None = None
        """Where the selected range starts. It ends at the cursor."""
        self.keeps_top_in_view = False
        """Set from the opening of a page until the cursor is first moved. Meanwhile, if the cursor is below the
        visible rows, it is moved to the first row, so that the view does not scroll away from the page."""
        self._code_rows: list[DiffScreenRow] = []
        """The screen rows of the files, without the page and the comments."""
        self._anchors: dict[str, tuple[int, int]] = {}
        """The file and the row under which each comment is shown, by the comment's id."""
        self.painted_comment_rows: set[tuple[str, int]] = set()
        """The (comment id, row within the comment) of every comment row that has been on the screen."""
        self._line_number_digits = 0
        self._layout_width = 0
        self._partners: dict[str, dict[int, int]] = {}
        """By path, the pairs of a removed and an added row that are compared to find the changed words."""
        self._syntax_cache: dict[tuple[str, int], list[list[str]]] = {}
        """The results of `highlight_syntax`, by the id of a git blob and the number of a batch of its lines."""
        self._is_highlighting = False
        self._runs_cache: dict[DiffScreenRow, list[_CodeRun]] = {}

    @property
    def cursor_screen_row_index(self) -> int:
        """The index of the screen row under the cursor."""
        # The keys of the rows count from 1.
        return int(self.selected_key or 1) - 1

    @property
    def screen_row_at_cursor(self) -> DiffScreenRow | None:
        """The row of the diff under the cursor. None while the cursor is on the page."""
        index = self.cursor_screen_row_index
        return self.screen_rows[index] if len(self.page) <= index < len(self.screen_rows) else None

    @property
    def gutter_width(self) -> int:
        """The width of the gutter (line numbers and sign), in cells."""
        line_numbers = 2 * (self._line_number_digits + 1)  # the old and the new one, each with a space after it
        return _BAR_CELLS + line_numbers + _SIGN_CELLS

    @property
    def code_width(self) -> int:
        return max(_MIN_CODE_CELLS, self._layout_width - self.gutter_width - 1)

    def get_diff_line_for_screen_row(self, spot: DiffScreenRow | None) -> diff.DiffLine | None:
        """Return the diff line shown on a screen row, or None if the row is a file header or a gap."""
        if spot is None or spot.file == _PAGE:
            return None
        rows = self.rows[self.files[spot.file].path]
        return rows[spot.row] if 0 <= spot.row < len(rows) else None

    def selected_code_rows(self) -> list[diff.DiffLine]:
        """Return the code rows in the selected range, or the one under the cursor."""
        cursor = self.screen_row_at_cursor
        if cursor is None:
            return []
        other_end = self.range_from or cursor
        if other_end.file != cursor.file:
            return []
        first, last = sorted((cursor.row, other_end.row))
        # The rows above a file's code have negative numbers, which a slice would count from the end.
        start = max(0, first)
        stop = max(0, last + 1)
        rows = self.rows[self.files[cursor.file].path]
        return [row for row in rows[start:stop] if row.sign in diff.CODE_SIGNS]

    def find_rows_of_hunk(self, hunk: Hunk) -> list[int]:
        return [at for at, row in enumerate(self.rows.get(hunk.path, ())) if _is_in_hunk(row, hunk)]

    def find_screen_row_of_diff_line(self, file: int, row: int) -> int:
        """Return the index of the first screen row that shows line `row` of a file's diff."""
        return bisect_left(self.screen_rows, (file, row), key=lambda spot: spot.diff_position)

    def move_cursor(self, at: int, above: int | None = None) -> None:
        """Move the cursor to a screen row. With `above`, scroll so that this many rows are visible above the cursor."""
        if above is not None:
            self.scroll_to(y=max(0, at - above), animate=False, immediate=True, force=True)
        self.select_key(self._get_key_of_screen_row(at))

    def _get_key_of_screen_row(self, index: int) -> str:
        """Return the key by which `LineList` knows a screen row, or the last row's key if there is no such row."""
        return str(min(index + 1, len(self.screen_rows)))

    def select_key(self, key: str) -> None:
        self.keeps_top_in_view = False
        super().select_key(key)

    def follow_moved_row(self, at: int, above: int | None = None) -> None:
        """Keep the cursor on its line, which a new layout has moved to this screen row."""
        if self.keeps_top_in_view and not self.scroll_offset.y:
            self._set_selection(self._get_key_of_screen_row(at))
            self._scroll_to_selection()
            self.repaint()
        else:
            self.move_cursor(at, above)

    def _scroll_to_selection(self) -> None:
        stays_at_top = self.keeps_top_in_view and not self.scroll_offset.y and not self.range_from
        if stays_at_top and self._is_cursor_below_first_screenful():
            self._set_selection(self.line_keys[0])
        super()._scroll_to_selection()

    def _is_cursor_below_first_screenful(self) -> bool:
        height = self.size.height  # 0 until the view is laid out
        return 0 < height <= self.cursor_screen_row_index

    def find_screen_rows_of_comment(self, comment: str) -> list[int]:
        """Return the indices of the screen rows that show a comment."""
        if comment not in self._anchors:
            return []
        file, row = self._anchors[comment]
        start = self.find_screen_row_of_diff_line(file, row)
        end = self.find_screen_row_of_diff_line(file, row + 1)
        return [index for index in range(start, end) if self.screen_rows[index].comment == comment]

    def get_path_and_line_at_cursor(self) -> tuple[str, int]:
        """Return the path and line number under the cursor. A removed line maps to the nearest remaining line."""
        spot = self.screen_row_at_cursor or DiffScreenRow(0, HEADER_ROW)
        path = self.files[spot.file].path
        at = max(0, spot.row)
        below_then_above = chain(self.rows[path][at:], reversed(self.rows[path][:at]))
        return path, next((row.new for row in below_then_above if row.new), 1)

    def jump_to_change(self, direction: int) -> bool:
        """Move to the start of the next change (`direction` 1) or previous one (-1). Return False if there is none."""

        def is_changed_line(at: int) -> bool:
            row = self.get_diff_line_for_screen_row(self.screen_rows[at])
            return row is not None and row.sign not in {diff.SAME, diff.FOLD}

        end = len(self.screen_rows) if direction > 0 else 0
        for at in range(self.cursor_screen_row_index + direction, end, direction):
            if is_changed_line(at) and not is_changed_line(at - 1):
                self.move_cursor(at, self.size.height // 3)
                return True
        return False

    def action_page_down(self) -> None:
        self._turn_page(1)

    def action_page_up(self) -> None:
        self._turn_page(-1)

    def _turn_page(self, direction: int) -> None:
        """Scroll by a page, wherever the cursor stands on the screen."""
        lines = direction * max(1, self.size.height - 1)
        self.scroll_to(y=self.scroll_offset.y + lines, animate=False, immediate=True, force=True)
        self.move_by_lines(lines)

    def highlight_matches(self, pattern: re.Pattern[str] | None) -> None:
        """Highlight the code that matches a search, or nothing for None."""
        self._search_pattern = pattern
        self._runs_cache = {}
        self.repaint()

    # -- layout --------------------------------------------------------------------------------------------------------

    def clear(self) -> None:
        """Forget the page and the diff, before another task is shown. Cancel this widget's workers first."""
        self.page = ()
        self.files = ()
        self.rows = {}
        self.screen_rows = []
        self.untested = ()
        self.range_from = None
        self.painted_comment_rows.clear()
        self._code_rows = []
        self._anchors = {}
        self._syntax_cache = {}
        self._is_highlighting = False
        self.set_line_keys(LineNumberKeys(0))
        self.scroll_to(y=0, animate=False, immediate=True, force=True)

    def show_page(self, page: Sequence[PageRow]) -> None:
        """Put these rows above the diff. A diff that is being read stays where it is on the screen."""
        growth = len(page) - len(self.page)
        cursor = self.cursor_screen_row_index
        above = cursor - self.scroll_offset.y
        is_in_diff = self.screen_row_at_cursor is not None
        self.screen_rows[: len(self.page)] = _list_page_rows(page)
        self.page = page
        self.set_line_keys(LineNumberKeys(len(self.screen_rows)))
        if is_in_diff and growth:
            is_scrolled = self.scroll_offset.y != 0
            self.follow_moved_row(cursor + growth, above if is_scrolled else None)

    def wrap_code(self, width: int) -> None:
        """Wrap the code into screen rows for a width. Call `insert_comments_under_lines` afterwards."""
        # Line numbers only grow, so the last rows of each file have the widest.
        last_rows = (row for rows in self.rows.values() for row in rows[-2:])
        highest_number = max((max(row.old, row.new) for row in last_rows), default=0)
        self._line_number_digits = len(str(highest_number))
        if width != self._layout_width:
            # Comments wrap differently now, so the record of their painted rows no longer applies.
            self.painted_comment_rows.clear()
        self._layout_width = width
        self._partners = {}
        self._runs_cache = {}
        self._code_rows = list(self._iter_screen_rows(self.code_width))

    def _iter_screen_rows(self, width: int) -> Iterator[DiffScreenRow]:
        for number, file in enumerate(self.files):
            yield DiffScreenRow(number, HEADER_ROW)
            for at, row in enumerate(self._get_unfolded_rows(file.path)):
                # Most lines are ASCII and plainly fit, so they skip the slow measuring of cells.
                fits = row.text.isascii() and len(row.text) + _TAB_EXTRA_CELLS * row.text.count("\t") <= width
                if fits or row.sign not in diff.CODE_SIGNS:
                    yield DiffScreenRow(number, at)
                    continue
                parts = chop_cells(sanitize_and_truncate(row.text), width) or [""]
                start = 0
                for part in parts:
                    end = start + len(part)
                    yield DiffScreenRow(number, at, start, end)
                    start = end
            yield DiffScreenRow(number, len(self.rows[file.path]))  # the gap below the file

    def _get_unfolded_rows(self, path: str) -> list[diff.DiffLine]:
        return [] if path in self.collapsed else self.rows[path]

    def insert_comments_under_lines(self, comments: list[ReviewComment]) -> None:
        """Insert each comment under its line, or under the file header if that line is no longer in the diff."""
        old_spot = self.screen_row_at_cursor
        self._anchors = {}
        self.screen_rows = _list_page_rows(self.page) + self._code_rows[:-1]  # the last file needs no gap below it
        file_numbers = {file.path: number for number, file in enumerate(self.files)}
        for comment in comments:
            anchor = self._find_anchor(comment, file_numbers)
            if anchor is None:
                continue
            self._anchors[comment.id] = anchor
            file, row = anchor
            at = self.find_screen_row_of_diff_line(file, row + 1)
            count = len(self._wrap_comment(comment.id, self.code_width))
            self.screen_rows[at:at] = [DiffScreenRow(file, row, part, comment=comment.id) for part in range(count)]
        self.set_line_keys(LineNumberKeys(len(self.screen_rows)))
        if old_spot and old_spot != self.screen_row_at_cursor:
            if old_spot in self.screen_rows:
                new_index = self.screen_rows.index(old_spot)
            else:
                new_index = self.find_screen_row_of_diff_line(old_spot.file, old_spot.row)
            self.follow_moved_row(new_index)

    def _find_anchor(self, comment: ReviewComment, file_numbers: Mapping[str, int]) -> tuple[int, int] | None:
        """Return the file and the row under which a comment belongs, or None if it is not shown."""
        if comment.path in file_numbers:
            row = find_diff_line_for_comment(comment, self._get_unfolded_rows(comment.path))
            return file_numbers[comment.path], HEADER_ROW if row is None else row
        is_unsent_finding = bool(comment.author) and not comment.sent
        if is_unsent_finding and file_numbers:
            return 0, _SUMMARY_ROW
        return None

    # -- painting ------------------------------------------------------------------------------------------------------

    def render_line(self, y: int) -> Strip:
        at = y + self.scroll_offset.y
        spot = self.screen_rows[at] if at < len(self.screen_rows) else None
        if spot and spot.comment:
            self.painted_comment_rows.add((spot.comment, spot.start))
        return super().render_line(y)

    def _paint_row(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        """Return the spans of a row of the page, a comment, a file's header, a gap, a fold or a line of code."""
        spot = self.screen_rows[int(key) - 1]
        has_cursor = selected and self.has_focus
        bar = StyledTextSpan("▌" if has_cursor else " ", "bar")
        if spot.file == _PAGE:
            return bar, *self.page[spot.row]
        if spot.comment:
            return bar, *self._paint_comment_row(spot, width)
        if spot.row == HEADER_ROW:
            return bar, *self._paint_file_header(self.files[spot.file])
        row = self.get_diff_line_for_screen_row(spot)
        if row is None:
            return (bar,)
        if row.sign not in diff.CODE_SIGNS:
            return bar, self._paint_fold_or_note(row)

        # A selected range and the cursor replace a changed line's background. A bar marks the range and untested lines.
        background = _BACKGROUNDS.get(row.sign, "")
        if self._is_in_selected_range(spot):
            bar = StyledTextSpan("▌", "bar")
            background = "range"
        elif has_cursor:
            background = ""
        elif any(_is_in_hunk(row, hunk) for hunk in self._list_untested_hunks(self.files[spot.file])):
            bar = StyledTextSpan("┃", "second")
        return bar, *self._paint_code(spot, row, background), StyledTextSpan(" " * width, background)

    def _paint_comment_row(self, spot: DiffScreenRow, width: int) -> tuple[StyledTextSpan, ...]:
        comment_rows = self._wrap_comment(spot.comment, self.code_width)
        text = comment_rows[spot.start] if spot.start < len(comment_rows) else ""
        style = "remark second" if spot.start == 0 else "remark"
        edge = StyledTextSpan("▌ ".rjust(self._gutter_width_after_bar), "remark bar")
        return edge, StyledTextSpan(show.fit_to_width(text, width), style)

    def _paint_file_header(self, file: ChangedFile) -> tuple[StyledTextSpan, ...]:
        name = show.sanitize(diff.reveal_hidden_characters(file.path))
        if file.path in self.collapsed:
            name = f"▸ {name}"
        untested_label = "untested" if self._list_untested_hunks(file) else ""
        labels = (summary.describe_file_change(file), self.labels.get(file.path), untested_label)
        details = show.sanitize(diff.reveal_hidden_characters(", ".join(filter(None, labels))))
        return StyledTextSpan(name, "strong"), StyledTextSpan(f"  {details}", "dim")

    def _paint_fold_or_note(self, row: diff.DiffLine) -> StyledTextSpan:
        text = show.sanitize(diff.reveal_hidden_characters(row.text.strip()))
        if row.sign == diff.FOLD:
            folded = pluralize(row.hidden_count, "unchanged line") if row.hidden_count else "to the end of the file"
            text = f"▸ {folded} · {text}" if text else f"▸ {folded}"
        return StyledTextSpan(" " * self._gutter_width_after_bar + text, "dim")

    def _paint_code(self, spot: DiffScreenRow, row: diff.DiffLine, background: str) -> list[StyledTextSpan]:
        """Return the spans of the line numbers, the sign and the code."""
        line_numbers = (0, 0) if spot.start else (row.old, row.new)  # a wrapped line is numbered on its first row
        numbers = "".join(f"{number or '':>{self._line_number_digits}} " for number in line_numbers)
        sign_style = "added" if row.sign == diff.ADDED else "removed"
        spans = [
            StyledTextSpan(numbers, f"{background} dim"),
            StyledTextSpan(f"{row.sign} ", f"{background} {sign_style}"),
        ]
        # Changed words keep their own background, even under the cursor or in the selected range.
        word_background = f"{_BACKGROUNDS.get(row.sign, '')}-word"
        if spot not in self._runs_cache:
            self._start_highlighting_if_needed(self.files[spot.file], row)
            self._runs_cache[spot] = self._split_into_runs(spot, row)
        for run in self._runs_cache[spot]:
            run_background = word_background if run.is_changed_word else background
            spans.append(StyledTextSpan(run.text, f"{run_background} {run.style}"))
        return spans

    @property
    def _gutter_width_after_bar(self) -> int:
        return self.gutter_width - _BAR_CELLS

    def _list_untested_hunks(self, file: ChangedFile) -> list[Hunk]:
        return [hunk for hunk in self.untested if hunk.path == file.path]

    def _is_in_selected_range(self, spot: DiffScreenRow) -> bool:
        if self.range_from is None:
            return False
        other_end = self.screen_row_at_cursor or self.range_from
        first, last = sorted((self.range_from.diff_position, other_end.diff_position))
        return first <= spot.diff_position <= last

    # -- the styles of code --------------------------------------------------------------------------------------------

    def _split_into_runs(self, spot: DiffScreenRow, row: diff.DiffLine) -> list[_CodeRun]:
        """Split the part of a line of code that a screen row shows into runs of characters that look alike."""
        file = self.files[spot.file]
        text = sanitize_and_truncate(row.text)
        changed_flags = self._mark_changed_words(file, spot.row, text)
        styles = self._list_character_styles(file, row, text)
        looks = list(zip(styles, chain(changed_flags, repeat(False)), strict=False))
        runs = []
        start = spot.start
        for (style, is_changed_word), group in groupby(looks[spot.start : spot.end]):
            end = start + len(list(group))
            runs.append(_CodeRun(text[start:end], style, is_changed_word))
            start = end
        return runs

    def _mark_changed_words(self, file: ChangedFile, row_number: int, text: str) -> Sequence[bool]:
        """Return for each character whether its word differs from the line's partner. Empty if there is no partner."""
        rows = self.rows[file.path]
        if file.path not in self._partners:
            self._partners[file.path] = diff.pair_changed_lines(rows)
        partner = self._partners[file.path].get(row_number)
        if partner is None:
            return []
        return diff.mark_changed_words(text, sanitize_and_truncate(rows[partner].text))

    def _list_character_styles(self, file: ChangedFile, row: diff.DiffLine, text: str) -> list[str]:
        """Return a style for each character of `text`. Revealed characters and search matches override the syntax."""
        source = _locate_source_line(file, row)
        batch_styles = self._syntax_cache.get((source.blob, source.batch), [])
        syntax = batch_styles[source.index_in_batch] if source.index_in_batch < len(batch_styles) else []
        styles = list(islice(chain(syntax, repeat("")), len(text)))
        if not row.text.isascii():  # in an ASCII line, `<FF>` is ordinary text
            _set_style_of_matches(styles, REVEALED_CHARACTER.finditer(text), "hidden")
        if self._search_pattern:
            _set_style_of_matches(styles, self._search_pattern.finditer(text), "match")
        return styles

    def _start_highlighting_if_needed(self, file: ChangedFile, row: diff.DiffLine) -> None:
        """Start highlighting the batch of lines that holds `row`, unless that is done or another batch is running.

        When a batch ends, the view is repainted. That calls this method again, and so starts the next batch.
        """
        source = _locate_source_line(file, row)
        if (source.blob, source.batch) not in self._syntax_cache and not self._is_highlighting:
            self._is_highlighting = True
            self.call_after_refresh(self._highlight_syntax_batch, file.path, source.blob, source.batch)

    @work(exit_on_error=False)
    async def _highlight_syntax_batch(self, path: str, blob: str, batch: int) -> None:
        styles = []
        with suppress(SotError):  # a submodule has no content
            lines = await self._load_lines(blob, batch * _HIGHLIGHT_BATCH, _HIGHLIGHT_BATCH)
            styles = await run_in_daemon_thread(highlight_syntax, path, lines)
        self._syntax_cache[blob, batch] = styles
        self._is_highlighting = False
        self._runs_cache = {}
        self.repaint()

    def watch_has_focus(self, _has_focus: bool) -> None:
        """Skip Textual's restyling on focus change: this widget has many styles, and none depends on focus."""

    def _combine_line_and_span_styles(self, base: str, part: str) -> Style:
        # With reversed terminal colours, a span's own colour would become its background, so drop it.
        if base and self.get_component_styles(base).text_style.reverse:
            return super()._combine_line_and_span_styles(base, "")
        line_classes = [base] if base else []
        span_classes = [f"lines--{name}" for name in part.split()]
        return self.get_visual_style(*line_classes, *span_classes).rich_style
