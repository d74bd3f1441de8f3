"""The read-only display of an agent's terminal: its screen, scrollback and search. It sends no input.

Only changed rows are repainted. They are found by identity, since snapshots of the terminal share their unchanged row
objects. If the widget is smaller than the terminal, it shows the terminal's lower left corner, where agents write.
"""

from __future__ import annotations

import asyncio
from itertools import groupby
from typing import TYPE_CHECKING, ClassVar

from rich.style import Style
from textual.message import Message
from textual.widget import Widget

from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import NamedTuple
from sot_tui.screens import actions, themes
from sot_tui.screens.internals.widgets import refresh_changed_lines
from sot_tui.screens.terminal import cells
from sot_tui.screens.widgets.step_keys import ScrollKeysMixin

if TYPE_CHECKING:
    from collections.abc import Sequence

    from textual.binding import BindingType
    from textual.strip import Strip

    from sot_tui.engine.client import Cell, TerminalSnapshot, TerminalViewer
    from sot_tui.wake.terminal import ScreenSnapshot

TYPED_SECS, FOCUSED_SECS, PREVIEW_SECS = 1 / 60, 1 / 20, 1 / 10
"""Minimum intervals between snapshots: just after a key press, while the view has focus, and for a preview."""
BUSY_SECS, BUSY_AFTER = 0.5, 20
"""The interval for a preview that has changed `BUSY_AFTER` times without such a pause. A spinner needs no more."""
ANSWER_SECS = 0.5
"""Output within this time after a key press counts as the response to it."""
SCROLLBACK_SECS = 0.25
"""The interval between scrollback fetches while the user is scrolled up and output continues."""
HISTORY_BATCH_ROWS = 500
"""Scrollback rows fetched per request."""
HISTORY_CACHE_ROWS = 4000
"""The maximum number of cached scrollback rows."""
_PLAIN = {"selected": Style(reverse=True), "hit": Style(underline=True), "here": Style(reverse=True, bold=True)}
"""Overlay styles for themes that use the terminal's own colours."""
_BEYOND_HISTORY = 1 << 52
CellRow = tuple["Cell", ...]


class CellPosition(NamedTuple):
    """The position of a character cell in the terminal widget: its line and column."""

    line: int
    column: int


class TerminalSearchMatch(NamedTuple):
    """A search match: its row index, counted from the start of the scrollback, and its columns."""

    row_index: int
    start: int
    end: int


class TerminalDisplay(ScrollKeysMixin, Widget, can_focus=True):
    """Draws a terminal.

    `attach_viewer` shows a live one, and `show_static_screen` the last screen of one that has ended.
    """

    ALLOW_SELECT = False
    BINDINGS: ClassVar[list[BindingType]] = [*actions.make_key_bindings_for_context(actions.KeyContext.LISTS)]
    COMPONENT_CLASSES: ClassVar[set[str]] = {"terminal--selected", "terminal--hit", "terminal--here"}
    DEFAULT_CSS = """
    TerminalDisplay { height: 1fr; width: 1fr; }
    TerminalDisplay > .terminal--selected { background: #3b5b85; color: #f5f7fa; }
    TerminalDisplay > .terminal--hit { background: #0d6a76; color: #f5f7fa; }
    TerminalDisplay > .terminal--here { background: #9fe2e8; color: #101014; }
    """

    class Changed(Message):
        """Posted when the displayed content changes."""

        def can_replace(self, message: Message) -> bool:
            """Return True for another `Changed` message, so that Textual delivers only one of a burst."""
            return isinstance(message, TerminalDisplay.Changed)

    class Closed(Message):
        """Posted when the connection to the attached terminal closes."""

        def __init__(self, viewer: TerminalViewer) -> None:
            super().__init__()
            self.viewer = viewer

    class Resized(Message):
        """Posted when the widget's size changes."""

        def can_replace(self, message: Message) -> bool:
            """Return True for another `Resized` message, so that Textual delivers only one of a burst."""
            return isinstance(message, TerminalDisplay.Resized)

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002  (Textual's parameter name)
        super().__init__(id=id)
        self.snapshot: TerminalSnapshot | None = None
        """The latest snapshot. None unless the terminal is live."""
        self._viewer: TerminalViewer | None = None
        self._following: asyncio.Task[None] | None = None
        self._has_update = asyncio.Event()
        self._screen: ScreenSnapshot | None = None
        self._deferred_screen: ScreenSnapshot | None = None
        """A screen that arrived while the user was selecting text. It is shown when they finish."""
        self._typed_at = 0.0
        self._streak = 0
        self._scroll_top: int | None = None
        """The index of the first visible row while the user is scrolled up, else None."""
        self._history_cache: dict[int, CellRow] = {}
        self._wrapped: dict[int, int] = {}
        """For each cached row, how many cells wrap into the next row, as in `ScreenSnapshot.wrapped`."""
        self._first = self._total = 0
        self._steps = 0
        self._is_stepping = False
        self._hits: tuple[TerminalSearchMatch, ...] = ()
        self._hits_at: dict[int, list[int]] = {}
        self._hit = -1
        self._selected_range: tuple[CellPosition, CellPosition] | None = None
        self._is_selecting = False
        self._painted: list[tuple[object, ...]] = []
        self._end: int | None = None
        self._rows_cut_off_cache: tuple[object, object, int] = (None, None, 0)

    # -- content -------------------------------------------------------------------------------------------------------

    def attach_viewer(self, viewer: TerminalViewer) -> None:
        """Show a live terminal."""
        self.detach_viewer()
        self._viewer = viewer
        viewer.on_changed(self._has_update.set)
        viewer.on_closed(self._has_update.set)
        self._has_update.set()
        self._following = asyncio.create_task(self._poll_snapshots(viewer), name="terminal")

    def detach_viewer(self) -> None:
        """Disconnect from the live terminal, which keeps running."""
        viewer, self._viewer = self._viewer, None
        if self._following is not None:
            self._following.cancel()
            self._following = None
        if viewer is not None:
            self._close_viewer_connection(viewer)
        self.snapshot = None

    def _close_viewer_connection(self, viewer: TerminalViewer) -> None:
        self.app.run_worker(viewer.close(), exit_on_error=False)

    def show_static_screen(self, screen: ScreenSnapshot | None) -> None:
        """Disconnect, and show a fixed screen or nothing."""
        self.detach_viewer()
        self._scroll_top, self._selected_range, self._is_selecting, self._deferred_screen = None, None, False, None
        self._clear_history_cache()
        self._first = self._total = 0
        self._set_search_matches(())
        self._screen = screen
        self.repaint()

    def _clear_history_cache(self) -> None:
        self._history_cache.clear()
        self._wrapped.clear()

    @property
    def is_live(self) -> bool:
        """Whether a running terminal is attached."""
        return self._viewer is not None

    @property
    def current_snapshot(self) -> ScreenSnapshot | None:
        """The terminal's current screen, even while the user is scrolled up."""
        return self._screen

    @property
    def rows_scrolled_up(self) -> int:
        """How many rows the user has scrolled up. 0 at the bottom."""
        return 0 if self._scroll_top is None else max(0, self._top_row_when_unscrolled - self._scroll_top)

    @property
    def match_number_and_total(self) -> tuple[int, int]:
        """The number of the current search match, counted from 1, and the total number of matches."""
        return self._hit + 1, len(self._hits)

    async def _poll_snapshots(self, viewer: TerminalViewer) -> None:
        """Fetch and show the terminal's screen whenever it changes, until it closes. Fetches are rate-limited."""
        clock = asyncio.get_running_loop().time
        self._streak = 0
        try:
            while not viewer.close_reason:
                ready = clock()
                await self._has_update.wait()
                self._has_update.clear()
                requested_at = clock()
                self._streak = self._streak + 1 if requested_at - ready < BUSY_SECS else 0
                self._show_screen_snapshot(await viewer.fetch_screen_snapshot())
                if self._scroll_top is not None:
                    await self._fetch_history(viewer)
                    self.repaint()
                await asyncio.sleep(self._next_poll_delay(clock() - requested_at))
        except SotError:
            pass
        self.post_message(self.Closed(viewer))

    def _next_poll_delay(self, spent: float) -> float:
        if self._scroll_top is not None:
            return SCROLLBACK_SECS - spent
        if asyncio.get_running_loop().time() - self._typed_at < ANSWER_SECS:
            return TYPED_SECS - spent
        return (FOCUSED_SECS if self.has_focus else BUSY_SECS if self._streak > BUSY_AFTER else PREVIEW_SECS) - spent

    def _show_screen_snapshot(self, snapshot: TerminalSnapshot) -> None:
        self.snapshot = snapshot
        if self._is_selecting:
            self._deferred_screen = snapshot.screen
        else:
            self._set_screen_snapshot(snapshot.screen)
        self.post_message(self.Changed())

    def _set_screen_snapshot(self, screen: ScreenSnapshot) -> None:
        previous, self._screen = self._screen, screen
        if previous is None or previous.columns != screen.columns:
            self._clear_history_cache()  # scrollback rows depend on the screen's width
        if (
            self._selected_range
            and self._scroll_top is None
            and previous is not None
            and previous.rows is not screen.rows
        ):
            self._selected_range = None
        self.repaint()

    # -- painting ----------------------------------------------------------------------------------------------------

    @property
    def _top_row_when_unscrolled(self) -> int:
        """The index of the first visible row when the view is not scrolled up."""
        return self._total + self._hidden_top_row_count

    @property
    def _hidden_top_row_count(self) -> int:
        """How many top rows of a terminal taller than the widget are cut off, so that its last output shows."""
        screen, height = self._screen, self.outer_size.height  # it has no border, and `size` is slow
        if screen is None or screen.lines <= height:
            return 0
        if self._rows_cut_off_cache[0] is not screen or self._rows_cut_off_cache[1] != (height, self._end):
            drawn = (
                at
                for at in reversed(range(screen.lines))
                if any(cell.data.strip() or cell.bg != "default" for cell, _ in groupby(screen.rows[at]))
            )
            end = max(next(drawn, 0), screen.cursor_y * screen.cursor_visible) + 1 if self._end is None else self._end
            self._rows_cut_off_cache = (screen, (height, self._end), max(0, end - height))
        return self._rows_cut_off_cache[2]

    def hide_rows_starting_at(self, row: int | None) -> None:
        """Hide the terminal's row `row` and all rows below it. None shows all rows again."""
        if row != self._end:
            self._end = row
            self.repaint()

    def map_terminal_rows_to_dashboard_rows(self, rows: range, columns: int) -> range:
        """Convert a range of the agent terminal's rows to rows of the dashboard window.

        The result is empty unless all of those rows are fully visible.
        """
        top = self._hidden_top_row_count if self._scroll_top is None else self._scroll_top - self._total
        if columns > self.size.width or rows.start < top or rows.stop > top + self.size.height:
            return range(0)
        return range(self.region.y + rows.start - top, self.region.y + rows.stop - top)

    def _terminal_row_at_widget_line(self, line: int) -> CellRow | None:
        """Return the terminal row shown on a line of the widget, or None if there is none."""
        screen = self._screen
        if screen is None:
            return None
        at = line + self._hidden_top_row_count if self._scroll_top is None else self._scroll_top + line - self._total
        if at >= 0:
            return screen.rows[at] if at < min(screen.lines, screen.lines if self._end is None else self._end) else None
        return self._history_cache.get(at + self._total)

    def _count_cells_on_soft_wrapped_line(self, line: int) -> int:
        """Return how many cells of a widget line hold text that continues on the next line; 0 if it does not wrap."""
        screen = self._screen
        if screen is None:
            return 0
        at = line + self._hidden_top_row_count if self._scroll_top is None else self._scroll_top + line - self._total
        if at >= 0:
            return screen.wrapped[at] if at < len(screen.wrapped) else 0
        return self._wrapped.get(at + self._total, 0)

    def _cursor_position(self) -> CellPosition | None:
        """Return the cursor's position in the widget, even if it is hidden. None if it is out of view."""
        screen = self._screen
        if screen is None or self._scroll_top is not None or self._viewer is None:
            return None
        spot = CellPosition(screen.cursor_y - self._hidden_top_row_count, screen.cursor_x)
        return spot if 0 <= spot.line < self.outer_size.height else None

    def _list_highlight_and_cursor_spans(self, line: int, row: CellRow | None) -> tuple[tuple[int, int, str], ...]:
        spans: list[tuple[int, int, str]] = []
        if self._hits and row is not None:
            row_index = line + (self._top_row_when_unscrolled if self._scroll_top is None else self._scroll_top)
            hits = ((at, self._hits[at]) for at in self._hits_at.get(row_index, ()))
            spans += [(hit.start, hit.end, "here" if at == self._hit else "hit") for at, hit in hits]
        if self._selected_range:
            begin, end = sorted(self._selected_range)
            if begin.line <= line <= end.line:
                start = begin.column if line == begin.line else 0
                spans.append((start, end.column + 1 if line == end.line else 1 << 16, "selected"))
        cursor = self._cursor_position() if self.has_focus and self._screen and self._screen.cursor_visible else None
        if cursor is not None and cursor.line == line and not self._is_cursor_drawn_by_outer_terminal:
            spans.append((cursor.column, cursor.column + 1, "cursor"))
        return tuple(spans)

    def _get_line_state_for_change_check(
        self, line: int
    ) -> tuple[CellRow | None, tuple[tuple[int, int, str], ...], int]:
        row = self._terminal_row_at_widget_line(line)
        return (row, self._list_highlight_and_cursor_spans(line, row), self.outer_size.width)

    def repaint(self) -> None:
        """Repaint only the lines that have changed."""
        height = self.size.height
        if len(self._painted) != height:
            self._painted = [()] * height
        keys = map(self._get_line_state_for_change_check, range(height))
        if changed := {line: key for line, key in enumerate(keys) if key != self._painted[line]}:
            for line in refresh_changed_lines(self, self._painted, changed):
                self._painted[line] = changed[line]

    def render_line(self, y: int) -> Strip:
        row, spans, width = state = self._get_line_state_for_change_check(y)
        if y < len(self._painted):
            self._painted[y] = state
        overlays = [
            cells.StyledColumnRange(start, end, self._get_style_for_cursor_selection_or_search_match(name))
            for start, end, name in spans
        ]
        palette = None if self.app.native_ansi_color else themes.get_terminal_palette_for_theme(self.app.current_theme)
        return cells.render_row(row or (), width, palette, overlays)

    def _get_style_for_cursor_selection_or_search_match(self, part: str) -> Style:
        if self.app.native_ansi_color and part in _PLAIN:
            return _PLAIN[part]
        if part != "cursor":
            return self.get_component_rich_style(f"terminal--{part}", partial=True)
        shape = self._screen.cursor_shape if self._screen else 0
        return Style(underline=True, bold=True) if shape in {3, 4} else Style(reverse=True)

    def watch_has_focus(self, _has_focus: bool) -> None:
        """Skip Textual's slow restyling. No style rule depends on this widget's focus, and it is repainted anyway."""

    def notify_style_update(self) -> None:
        """Repaint everything after a theme change."""
        super().notify_style_update()
        self._painted = []

    @property
    def _is_cursor_drawn_by_outer_terminal(self) -> bool:
        """Whether the user's real terminal draws the cursor, instead of this widget."""
        return False

    def on_resize(self) -> None:
        self._painted = []
        self._selected_range = None
        self.repaint()
        self.post_message(self.Resized())

    def on_unmount(self) -> None:
        self.detach_viewer()

    @property
    def visible_text(self) -> str:
        """The visible text, one line per row."""
        rows = [self._terminal_row_at_widget_line(line) or () for line in range(self.size.height)]
        return "\n".join("".join(cell.data for cell in row).rstrip() for row in rows).rstrip("\n")

    # -- scrollback ----------------------------------------------------------------------------------------------------

    def action_first(self) -> None:
        """Scroll to the start of the scrollback."""
        self.move_by_lines(-_BEYOND_HISTORY)

    def action_last(self) -> None:
        """Scroll to the bottom."""
        self._reset_scroll()
        self.repaint()
        self.post_message(self.Changed())

    def _reset_scroll(self) -> None:
        self._steps = 0
        if self._scroll_top is not None:
            self._scroll_top = self._selected_range = None

    def move_by_lines(self, lines: int) -> None:
        """Scroll down by `lines`, or up for a negative number."""
        if self._screen is None or (self._scroll_top is None and lines > 0):
            return
        self._steps += lines
        if not self._is_stepping:
            self._is_stepping = True
            self.run_worker(self._apply_queued_scrolling(), exit_on_error=False)

    async def _apply_queued_scrolling(self) -> None:
        try:
            while self._steps:
                steps, self._steps = self._steps, 0
                await self._scroll_to_row(
                    (self._top_row_when_unscrolled if self._scroll_top is None else self._scroll_top) + steps,
                    by_step=True,
                )
        except SotError:
            self._reset_scroll()  # the terminal is gone, which is reported elsewhere
        finally:
            self._is_stepping = False

    async def _scroll_to_row(self, row_index: int, *, by_step: bool = False) -> None:
        """Scroll so that row `row_index` is at the top, limited to the range from the oldest row to the bottom."""
        viewer = self._viewer
        if self._scroll_top is None and viewer is not None:
            before = self._top_row_when_unscrolled
            await self._fetch_history(viewer)
            row_index += self._top_row_when_unscrolled - before if by_step else 0
        self._selected_range = None
        if row_index >= self._top_row_when_unscrolled:
            self._reset_scroll()
        else:
            self._scroll_top = max(row_index, self._first)
            if viewer is not None:
                await self._fetch_history(viewer)
        self.repaint()
        self.post_message(self.Changed())

    async def _fetch_history(self, viewer: TerminalViewer) -> None:
        """Update the scrollback's size, and fetch the visible rows that are not cached yet."""
        visible = range(0) if self._scroll_top is None else range(self._scroll_top, self._scroll_top + self.size.height)
        missing = next((row_index for row_index in visible if row_index not in self._history_cache), _BEYOND_HISTORY)
        history = await viewer.read_scrollback(missing, self.size.height)
        self._first, self._total = history.first, history.total
        if len(self._history_cache) > HISTORY_CACHE_ROWS:
            self._clear_history_cache()
        self._history_cache |= dict(enumerate(history.rows, history.start))
        self._wrapped |= dict(enumerate(history.wrapped, history.start))
        if self._scroll_top is not None:
            self._scroll_top = max(self._scroll_top, self._first)

    # -- searching ---------------------------------------------------------------------------------------------------

    async def search(self, query: str) -> None:
        """Search the scrollback and the screen, and scroll to the last match."""
        self._set_search_matches(())
        lowered = query.lower()
        if lowered and self._screen is not None:
            rows = await self._fetch_all_rows()
            self._set_search_matches(
                [
                    TerminalSearchMatch(row_index, *hit)
                    for row_index, row in rows
                    for hit in cells.find_search_matches_in_row(row, lowered)
                ]
            )
        if self._hits:
            await self._show_match(len(self._hits) - 1)
        else:
            self.repaint()
            self.post_message(self.Changed())

    async def go_to_next_match(self, offset: int) -> None:
        """Move `offset` matches forward or back, wrapping around at the ends."""
        if self._hits:
            await self._show_match((self._hit + offset) % len(self._hits))

    def end_search(self) -> None:
        """Remove the search highlights."""
        self._set_search_matches(())
        self.repaint()

    def _set_search_matches(self, hits: Sequence[TerminalSearchMatch]) -> None:
        self._hits, self._hit = tuple(hits), -1
        self._hits_at = {}
        for at, hit in enumerate(self._hits):
            self._hits_at.setdefault(hit.row_index, []).append(at)

    async def _fetch_all_rows(self) -> list[tuple[int, CellRow]]:
        viewer = self._viewer
        rows: list[tuple[int, CellRow]] = []
        if viewer is not None:
            at, total = 0, 1
            while at < total:
                history = await viewer.read_scrollback(at, HISTORY_BATCH_ROWS)
                self._first, self._total = history.first, history.total
                total = history.total
                rows += enumerate(history.rows, history.start)
                at = history.start + len(history.rows)
                if not history.rows:
                    break
        screen = self._screen
        return [*rows, *(enumerate(screen.rows, self._total) if screen else ())]

    async def _show_match(self, index: int) -> None:
        self._hit = index
        row_index = self._hits[index].row_index
        top = self._top_row_when_unscrolled if self._scroll_top is None else self._scroll_top
        if not top <= row_index < top + self.size.height:
            await self._scroll_to_row(row_index - self.size.height // 2)
        else:
            if self._scroll_top is not None and self._viewer is not None:
                await self._fetch_history(
                    self._viewer
                )  # the previous search may have been cancelled before its rows arrived
            self.repaint()
            self.post_message(self.Changed())
