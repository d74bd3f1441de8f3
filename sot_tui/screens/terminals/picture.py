"""The read-only display of an agent's terminal: its screen and its scrollback. It sends no input.

Only changed rows are repainted. They are found by identity, since snapshots of the terminal share their unchanged row
objects. `viewport.py` decides what a widget shows that is smaller than its terminal.
"""

import asyncio
from typing import ClassVar

from rich.style import Style
from textual.message import Message
from textual.widget import Widget
lazy from textual.binding import BindingType
lazy from textual.strip import Strip

from sot_tui.base.errors import SotError
from sot_tui.screens import actions
from sot_tui.screens.internals.widgets import refresh_changed_lines
from sot_tui.screens.terminals import cells
from sot_tui.screens.terminals.search_matches import SearchResults
from sot_tui.screens.terminals.spacing_marks import spread_row
from sot_tui.screens.terminals.viewport import (
    BEYOND_ROW,
    CellPosition,
    CellRow,
    ShownLine,
    TerminalRow,
    Viewport,
    get_screen_row,
    is_row_blank,
    list_history_rows,
    view_screen,
)
from sot_tui.screens.terminals.window_colours import get_window_palette
from sot_tui.screens.terminals.wrapped_lines import LinkPart, find_wrapped_links
from sot_tui.screens.widgets.step_keys import ScrollKeysMixin
lazy from sot_tui.engine.client import TerminalSnapshot, TerminalViewer
lazy from sot_tui.wake.terminal import ScreenSnapshot

TYPED_SECS = 1 / 60
FOCUSED_SECS = 1 / 20
PREVIEW_SECS = 1 / 10
"""Minimum intervals between snapshots: just after a key press, while the view has focus, and for a preview."""
BUSY_SECS = 0.5
BUSY_AFTER = 20
"""A preview is busy once it has changed more than `BUSY_AFTER` times without a pause of `BUSY_SECS`. It is then
fetched only every `BUSY_SECS`, which is enough for a spinner."""
ANSWER_SECS = 0.5
"""Output within this time after a key press counts as the response to it."""
SCROLLBACK_SECS = 0.25
"""The interval between scrollback fetches while the user is scrolled up and output continues."""
HISTORY_BATCH_ROWS = 500
"""Scrollback rows fetched per request."""
HISTORY_CACHE_ROWS = 4000
"""The maximum number of cached scrollback rows."""
_PLAIN_HIGHLIGHT_STYLES = {
    "selected": Style(reverse=True),
    "hit": Style(underline=True),
    "here": Style(reverse=True, bold=True),
}
"""Highlight styles for themes that use the terminal's own colours."""
_UNDERLINE_CURSOR_SHAPES = frozenset({3, 4})
"""The blinking and the steady underline, as the DECSCUSR sequence numbers them."""
BEYOND_HISTORY = 1 << 52
"""More rows than any scrollback has."""
_Highlight = tuple[int, int, str]
"""A start column, an end column and what is drawn there: "selected", "cursor", "hit" (a search match) or "here" (the
current match). It is a plain tuple because each repaint makes and compares them for every line."""
_LineState = tuple[CellRow | None, tuple[_Highlight, ...], tuple[LinkPart, ...], int]
"""All that decides how a line looks: its cells, its highlights, its wrapped links and the widget's width."""


class TerminalDisplay(ScrollKeysMixin, Widget, can_focus=True):
    """Draws a terminal.

    `attach_viewer` shows a live one, and `show_static_screen` the last screen of one that has ended.

    Rows are numbered in three ways. A "line" is a line of this widget, and a "screen row" is a row of the terminal's
    screen. A "row index" counts from the start of the scrollback, and continues into the screen at `_screen_start`.
    Scrollback rows are fetched only when they come into view, and cached by their row index.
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
        self._polling_task: asyncio.Task[None] | None = None
        self._has_update = asyncio.Event()
        self._ends_pause = asyncio.Event()
        """Cuts short the pause between two fetches."""
        self._screen: ScreenSnapshot | None = None
        self._deferred_screen: ScreenSnapshot | None = None
        """A screen that arrived while the user was selecting text. It is shown when they finish."""
        self._typed_at = 0.0
        self._updates_without_pause = 0
        """How many updates have arrived without a pause of `BUSY_SECS`."""
        self._scroll_top: int | None = None
        """The index of the first visible row while the user is scrolled up, else None."""
        self._panned_columns = 0
        """How far the user has moved a terminal that is too wide to the left."""
        self._history_cache: dict[int, TerminalRow] = {}
        self._history_start = 0
        """The index of the oldest row that the scrollback still has."""
        self._screen_start = 0
        """The index after the scrollback's last row, which is that of the screen's first row."""
        self._queued_scroll_lines = 0
        """Lines of scrolling that have been requested but not applied yet."""
        self._is_scroll_outdated = False
        """Whether the rows were numbered anew, for another width, while the user was scrolled up."""
        self._is_applying_scroll = False
        self._search_results = SearchResults()
        self._selected_range: tuple[CellPosition, CellPosition] | None = None
        self._is_selecting = False
        self._painted: list[tuple[object, ...]] = []
        """The `_LineState` of each line as it was last painted, or () if it has not been painted."""
        self._first_hidden_row: int | None = None
        """This screen row and those below it are hidden. None if all rows are shown."""
        self._end_view = Viewport()
        """What is shown while the user is not scrolled up."""
        self._arranged_screen: ScreenSnapshot | None = None
        self._arranged_limits: tuple[int, int | None, bool] | None = None
        self._viewport = Viewport()
        self._wrapped_links: dict[int, tuple[LinkPart, ...]] = {}
        self._arranged_size = (0, 0)
        self._drawn_cursor: CellPosition | None = None

    # -- content -------------------------------------------------------------------------------------------------------

    def attach_viewer(self, viewer: TerminalViewer) -> None:
        """Show a live terminal."""
        self.detach_viewer()
        self._viewer = viewer
        viewer.on_changed(self._has_update.set)
        viewer.on_closed(self._has_update.set)
        self._has_update.set()
        self._polling_task = asyncio.create_task(self._poll_snapshots(viewer), name="terminal")

    def detach_viewer(self) -> None:
        """Disconnect from the live terminal, which keeps running."""
        viewer = self._viewer
        self._viewer = None
        if self._polling_task is not None:
            self._polling_task.cancel()
            self._polling_task = None
        if viewer is not None:
            self._close_viewer_connection(viewer)
        self.snapshot = None

    def _close_viewer_connection(self, viewer: TerminalViewer) -> None:
        self.app.run_worker(viewer.close(), exit_on_error=False)

    def show_static_screen(self, screen: ScreenSnapshot | None) -> None:
        """Disconnect, and show a fixed screen or nothing."""
        self.detach_viewer()
        self._scroll_top = None
        self._panned_columns = 0
        self._selected_range = None
        self._is_selecting = False
        self._deferred_screen = None
        self._history_cache.clear()
        self._history_start = 0
        self._screen_start = 0
        self._search_results = SearchResults()
        self._screen = screen
        self.repaint()

    @property
    def is_live(self) -> bool:
        """Whether a running terminal is attached."""
        return self._viewer is not None

    @property
    def is_typing(self) -> bool:
        """Whether the user's key presses are sent to the agent."""
        return False

    @property
    def current_snapshot(self) -> ScreenSnapshot | None:
        """The terminal's current screen, even while the user is scrolled up."""
        return self._screen

    @property
    def rows_scrolled_up(self) -> int:
        """How many rows the user has scrolled up. 0 at the bottom."""
        return 0 if self._scroll_top is None else max(0, self._top_row_when_unscrolled - self._scroll_top)

    async def _poll_snapshots(self, viewer: TerminalViewer) -> None:
        """Fetch and show the terminal's screen whenever it changes, until it closes. Fetches are rate-limited."""
        loop = asyncio.get_running_loop()
        clock = loop.time
        self._updates_without_pause = 0
        try:
            while not viewer.close_reason:
                waiting_since = clock()
                await self._has_update.wait()
                self._has_update.clear()
                requested_at = clock()
                has_paused = requested_at - waiting_since >= BUSY_SECS
                self._updates_without_pause = 0 if has_paused else self._updates_without_pause + 1
                snapshot = await viewer.fetch_screen_snapshot()
                self._show_screen_snapshot(snapshot)
                if self._scroll_top is not None:
                    await self._fetch_history(viewer)
                    self.repaint()
                self._ends_pause.clear()
                timer = loop.call_later(self._next_poll_delay(clock() - requested_at), self._ends_pause.set)
                await self._ends_pause.wait()
                timer.cancel()
        except SotError:
            pass  # a failed connection is reported in the same way as a closed one
        self.post_message(self.Closed(viewer))

    def _next_poll_delay(self, spent: float) -> float:
        """Return the pause before the next fetch. `spent` is the time that the last fetch took."""
        if self._scroll_top is not None:
            return SCROLLBACK_SECS - spent
        if asyncio.get_running_loop().time() - self._typed_at < ANSWER_SECS:
            return TYPED_SECS - spent
        if self.has_focus:
            return FOCUSED_SECS - spent
        if self._updates_without_pause > BUSY_AFTER:
            return BUSY_SECS - spent
        return PREVIEW_SECS - spent

    def _show_screen_snapshot(self, snapshot: TerminalSnapshot) -> None:
        self.snapshot = snapshot
        if self._is_selecting:
            self._deferred_screen = snapshot.screen
        else:
            self._set_screen_snapshot(snapshot.screen)
        self.post_message(self.Changed())

    def _set_screen_snapshot(self, screen: ScreenSnapshot) -> None:
        previous = self._screen
        self._screen = screen
        if previous is None or (previous.columns, previous.lines) != (screen.columns, screen.lines):
            self._history_cache.clear()  # a resize rewraps the scrollback, or takes rows back from it
        if previous is None or previous.columns != screen.columns:
            self._is_scroll_outdated = self._scroll_top is not None
            self._search_results = SearchResults()
        # The selection is stored by widget line. Unless the user has scrolled up, new output changes the text under it.
        have_rows_changed = previous is not None and previous.rows is not screen.rows
        if have_rows_changed and self._scroll_top is None:
            self._selected_range = None
        self.repaint()

    # -- painting ----------------------------------------------------------------------------------------------------

    @property
    def _top_row_when_unscrolled(self) -> int:
        """The index of the first whole row in view when the user is not scrolled up."""
        return self._screen_start + self._end_view.top

    @property
    def _top_row(self) -> int:
        """The index of the first visible row."""
        return self._top_row_when_unscrolled if self._scroll_top is None else self._scroll_top

    @property
    def hides_rows(self) -> bool:
        """Whether the widget is too low for the text on the terminal's screen."""
        screen = self._screen
        shown = self._end_view.whole_rows
        if screen is None or not shown:
            return False
        hidden = screen.rows[: shown.start] + screen.rows[shown.stop : self._first_hidden_row]
        return not all(map(is_row_blank, hidden))

    @property
    def hides_columns(self) -> bool:
        """Whether the widget is too narrow for the text of the rows that it shows."""
        width = self.outer_size.width
        if self._screen is None or not 0 < width < self._screen.columns:
            return False
        return bool(self._viewport.left) or not all(is_row_blank(line.cells[width:]) for line in self._viewport.lines)

    def _arrange_lines(self) -> None:
        """Decide what each line shows."""
        width, height = self.outer_size  # the widget has no border, and `size` is slow
        self._arranged_size = (width, height)
        screen = self._screen
        end_row = self._first_hidden_row
        limits = (height, end_row, self.is_typing)
        if screen is not self._arranged_screen or limits != self._arranged_limits:
            self._arranged_screen = screen
            self._arranged_limits = limits
            if screen is None:
                self._end_view = Viewport()
            else:
                self._end_view = view_screen(screen, height, end_row, follows_cursor=self.is_typing)
        previous_viewport = self._viewport
        self._viewport = self._end_view if self._scroll_top is None else self._view_rows_from(self._scroll_top)
        if screen is not None and 0 < width < screen.columns:
            self._viewport = self._viewport.pan_to_column(self._find_column_to_show(screen), width)
        if self._viewport is not previous_viewport:
            self._wrapped_links = find_wrapped_links(self._get_row, [line.row for line in self._viewport.lines])
        shows_cursor = self.has_focus and screen is not None and screen.cursor_visible
        is_ours_to_draw = shows_cursor and not self._is_cursor_drawn_by_outer_terminal
        self._drawn_cursor = self._find_cursor_cell() if is_ours_to_draw else None

    def _view_rows_from(self, row_index: int) -> Viewport:
        top = row_index - self._screen_start
        end = len(self._screen.rows[: self._first_hidden_row]) if self._screen else top
        rows = range(top, min(end, top + self.outer_size.height))
        return Viewport([ShownLine(self._get_row(row).cells, row) for row in rows], top)

    def _find_column_to_show(self, screen: ScreenSnapshot) -> int:
        """Return the column that cropping must not hide: that of the current match, or where the user is."""
        results = self._search_results
        if results.matches:
            return results.matches[results.current].end - 1
        column = screen.cursor_x if self.is_typing else self._panned_columns + self.outer_size.width - 1
        return min(column, screen.columns - 1)

    def pan(self, direction: int) -> bool:
        """Show more of a cropped terminal to the right (1) or to the left (-1). Return whether there was any."""
        width = self.outer_size.width
        hidden = max(0, self._screen.columns - width) if self._screen else 0
        before = min(self._panned_columns, hidden)
        self._panned_columns = max(0, min(hidden, before + direction * (width // 2)))
        self._selected_range = None
        self.repaint()
        self.post_message(self.Changed())
        return self._panned_columns != before

    def _get_row(self, screen_row: int) -> TerminalRow:
        if screen_row < 0 or self._screen is None:
            if self._scroll_top is None:  # the cache and `_screen_start` are up to date only while scrolled up
                return TerminalRow(())
            return self._history_cache.get(self._screen_start + screen_row, TerminalRow(()))
        return get_screen_row(self._screen, screen_row)

    def hide_rows_starting_at(self, row: int | None) -> None:
        """Hide the terminal's row `row` and all rows below it. None shows all rows again."""
        if row != self._first_hidden_row:
            self._first_hidden_row = row
            self.repaint()

    def locate_screen_rows(self, rows: range, columns: int) -> dict[int, int]:
        """Map each row of the dashboard's window that shows one of these screen rows to that row.

        The result is empty unless the first `columns` cells of all of them are in view.
        """
        self._arrange_lines()
        whole_rows = self._viewport.whole_rows
        if rows.start < whole_rows.start or rows.stop > whole_rows.stop:
            return {}
        if self._viewport.left or columns > self.outer_size.width:
            return {}
        lines = enumerate(self._viewport.lines, self.region.y)
        return {window_row: line.row for window_row, line in lines if line.row in rows}

    def _find_cursor_cell(self) -> CellPosition | None:
        """Return the cursor's cell in the widget, even if it is hidden. None if it is out of view."""
        screen = self._screen
        is_live_and_unscrolled = self._viewer is not None and self._scroll_top is None
        if screen is None or not is_live_and_unscrolled:
            return None
        return self._viewport.locate_cell(screen.cursor_y, screen.cursor_x)

    def _cursor_position(self) -> CellPosition | None:
        """Return where the cursor's cell is drawn, which is further right after a spacing mark without a column."""
        cursor = self._find_cursor_cell()
        shown = self._viewport.get_line(cursor.line) if cursor else None
        if cursor is None or shown is None:
            return cursor
        row = spread_row(shown.cells, self.outer_size.width)
        return cursor._replace(column=row.locate(cursor.column))

    def _list_highlights(self, line: int, shown: ShownLine | None) -> tuple[_Highlight, ...]:
        """Return the search matches, the selection and the cursor on a line."""
        highlights: list[_Highlight] = []
        results = self._search_results
        if results.matches and shown is not None:
            left = self._viewport.left
            for index in results.list_indices_on_row(self._screen_start + shown.row):
                match = results.matches[index]
                kind = "here" if index == results.current else "hit"
                highlights.append((match.start - left, match.end - left, kind))
        if self._selected_range:
            first, last = sorted(self._selected_range)
            if first.line <= line <= last.line:
                start = first.column if line == first.line else 0
                end = last.column + 1 if line == last.line else BEYOND_ROW
                highlights.append((start, end, "selected"))
        cursor = self._drawn_cursor
        if cursor is not None and cursor.line == line:
            highlights.append((cursor.column, cursor.column + 1, "cursor"))
        return tuple(highlights)

    def _get_line_state(self, line: int) -> _LineState:
        shown = self._viewport.get_line(line)
        has_highlights = self._search_results.matches or self._selected_range or self._drawn_cursor
        highlights = self._list_highlights(line, shown) if has_highlights else ()
        links = self._wrapped_links.get(shown.row, ()) if shown else ()
        return (shown.cells if shown else None, highlights, links, self._arranged_size[0])

    def repaint(self) -> None:
        """Repaint only the lines that have changed."""
        self._arrange_lines()
        _, height = self._arranged_size
        if len(self._painted) != height:
            self._painted = [()] * height
        states = map(self._get_line_state, range(height))
        changed = {line: state for line, state in enumerate(states) if state != self._painted[line]}
        if changed:
            moved_lines = refresh_changed_lines(self, self._painted, changed)
            # A line that has only moved is reused without a call of `render_line`, which would record its state.
            for line in moved_lines:
                self._painted[line] = changed[line]

    def render_line(self, y: int) -> Strip:
        if self.outer_size != self._arranged_size:  # a new size is painted before `on_resize` is called
            self._arrange_lines()
        state = self._get_line_state(y)
        row, highlights, links, width = state
        if y < len(self._painted):
            self._painted[y] = state
        overlays = [
            cells.StyledColumnRange(start, end, self._get_highlight_style(kind)) for start, end, kind in highlights
        ]
        left = self._viewport.left
        overlays += [cells.StyledColumnRange(start - left, end - left, Style(link=link)) for start, end, link in links]
        palette = get_window_palette(self.app)
        return cells.render_row(row or (), width, palette, overlays)

    def _get_highlight_style(self, kind: str) -> Style:
        if kind == "cursor":
            is_underline = self._screen is not None and self._screen.cursor_shape in _UNDERLINE_CURSOR_SHAPES
            return Style(underline=True, bold=True) if is_underline else Style(reverse=True)
        if self.app.native_ansi_color:
            return _PLAIN_HIGHLIGHT_STYLES[kind]
        return self.get_component_rich_style(f"terminal--{kind}", partial=True)

    def watch_has_focus(self, _has_focus: bool) -> None:
        """Show or hide the cursor. Skip Textual's slow restyling, since no rule depends on this widget's focus."""
        self.repaint()

    def notify_style_update(self) -> None:
        """Repaint everything after a theme change."""
        super().notify_style_update()
        self._painted = []

    @property
    def _is_cursor_drawn_by_outer_terminal(self) -> bool:
        """Whether the user's real terminal draws the cursor, instead of this widget."""
        return False

    def on_resize(self) -> None:
        self._selected_range = None
        self.repaint()
        self.post_message(self.Resized())

    def on_unmount(self) -> None:
        self.detach_viewer()

    @property
    def visible_text(self) -> str:
        """The visible text, line by line as it is drawn."""
        rows = [line.cells[: self.outer_size.width] for line in self._viewport.lines]
        return "\n".join("".join(cell.data for cell in row).rstrip() for row in rows).rstrip("\n")

    # -- scrollback ----------------------------------------------------------------------------------------------------

    def action_first(self) -> None:
        """Scroll to the start of the scrollback."""
        self.move_by_lines(-BEYOND_HISTORY)

    def action_last(self) -> None:
        """Scroll to the bottom left."""
        self._panned_columns = 0
        self._reset_scroll()
        self.repaint()
        self.post_message(self.Changed())

    def _reset_scroll(self) -> None:
        self._queued_scroll_lines = 0
        if self._scroll_top is not None:
            self._scroll_top = None
            self._selected_range = None

    def move_by_lines(self, lines: int) -> None:
        """Scroll down by `lines`, or up for a negative number."""
        is_past_bottom = self._scroll_top is None and lines > 0
        if self._screen is None or is_past_bottom:
            return
        # Scrolling may have to fetch rows. Requests that arrive meanwhile are added up, and applied as one.
        self._queued_scroll_lines += lines
        if not self._is_applying_scroll:
            self._is_applying_scroll = True
            self.run_worker(self._apply_queued_scrolling(), exit_on_error=False)

    async def _apply_queued_scrolling(self) -> None:
        try:
            while self._queued_scroll_lines:
                lines = self._queued_scroll_lines
                self._queued_scroll_lines = 0
                await self._scroll_by_lines(lines)
        except SotError:
            self._reset_scroll()  # the terminal is gone, which is reported elsewhere
        finally:
            self._is_applying_scroll = False

    async def _scroll_by_lines(self, lines: int) -> None:
        if self._scroll_top is None and self._viewer is not None:
            await self._fetch_history(self._viewer)  # its size is not kept up to date while the view is at the bottom
        await self._scroll_to_row(self._top_row + lines)

    async def _scroll_to_row(self, row_index: int) -> None:
        """Scroll so that row `row_index` is at the top, limited to the range from the oldest row to the bottom."""
        viewer = self._viewer
        self._selected_range = None
        if row_index >= self._top_row_when_unscrolled:
            self._reset_scroll()
        else:
            self._scroll_top = max(row_index, self._history_start)
            if viewer is not None:
                await self._fetch_history(viewer)
        self.repaint()
        self.post_message(self.Changed())

    async def _fetch_history(self, viewer: TerminalViewer) -> None:
        """Update the scrollback's size, and fetch the uncached rows that are in view."""
        if self._is_scroll_outdated:
            await self._follow_reflow(viewer)
        top = self._scroll_top
        visible = range(0) if top is None else range(top, top + self.size.height)
        # If no row is missing, a request beyond the end fetches only the scrollback's size.
        missing = (row_index for row_index in visible if row_index not in self._history_cache)
        first_missing = next(missing, BEYOND_HISTORY)
        history = await viewer.read_scrollback(first_missing, self.size.height)
        self._history_start = history.first
        self._screen_start = history.total
        if len(self._history_cache) > HISTORY_CACHE_ROWS:
            self._history_cache.clear()
        self._history_cache |= dict(enumerate(list_history_rows(history), history.start))
        if self._scroll_top is not None:
            self._scroll_top = max(self._scroll_top, self._history_start)

    async def _follow_reflow(self, viewer: TerminalViewer) -> None:
        """Stay at the same share of the scrollback, which now has another number of rows."""
        self._is_scroll_outdated = False
        history = await viewer.read_scrollback(BEYOND_HISTORY, 0)
        if self._scroll_top is not None:
            share = (self._scroll_top - self._history_start) / max(1, self._screen_start - self._history_start)
            self._scroll_top = history.first + int(min(1, share) * (history.total - history.first))
