"""The read-only display of an agent's terminal: its screen, scrollback and search. It sends no input.

Only changed rows are repainted: an unchanged row is the same object in the next snapshot. A view that is smaller than
the terminal shows its lower left corner, where agents write.
"""

from __future__ import annotations

import asyncio
from itertools import groupby
from typing import TYPE_CHECKING, ClassVar

from rich.style import Style
from textual.geometry import Region
from textual.message import Message
from textual.widget import Widget

from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import NamedTuple
from sot_tui.screens import actions, themes
from sot_tui.screens.terminal import cells
from sot_tui.screens.widgets.step_keys import StepKeys

if TYPE_CHECKING:
    from collections.abc import Sequence

    from textual.binding import BindingType
    from textual.strip import Strip

    from sot_tui.engine.client import Cell, Snapshot, Viewer
    from sot_tui.wake.terminal import Screen

TYPED_SECS, LOOKED_SECS, PREVIEW_SECS = 1 / 60, 1 / 20, 1 / 10
"""Minimum intervals between snapshots: just after a key press, while the view has focus, and for a preview."""
BUSY_SECS, BUSY_AFTER = 0.5, 20
"""The interval for a preview that has changed `BUSY_AFTER` times without such a pause. A spinner needs no more."""
ANSWER_SECS = 0.5
"""Output within this time after a key press counts as the response to it."""
BACK_SECS = 0.25
"""The interval between scrollback fetches while the user is scrolled up and output continues."""
HISTORY_AT_ONCE = 500
"""Scrollback rows fetched per request."""
HISTORY_KEPT = 4000
"""The maximum number of cached scrollback rows."""
_PLAIN = {"selected": Style(reverse=True), "hit": Style(underline=True), "here": Style(reverse=True, bold=True)}
"""Overlay styles for themes that use the terminal's own colours."""
_BEHIND_EVERY_HISTORY = 1 << 52
Row = tuple["Cell", ...]


class Spot(NamedTuple):
    """A cell position: the line in the widget, and the column in the row."""

    line: int
    column: int


class Hit(NamedTuple):
    """A search match: its row index, counted from the start of the scrollback, and its columns."""

    place: int
    start: int
    end: int


class TerminalPicture(StepKeys, Widget, can_focus=True):
    """Draws a terminal. `attach` shows a live one, and `show_static_screen` the last screen of one that has ended."""

    ALLOW_SELECT = False
    BINDINGS: ClassVar[list[BindingType]] = [*actions.bindings(actions.Where.LINES)]
    COMPONENT_CLASSES: ClassVar[set[str]] = {"terminal--selected", "terminal--hit", "terminal--here"}
    DEFAULT_CSS = """
    TerminalPicture { height: 1fr; width: 1fr; }
    TerminalPicture > .terminal--selected { background: #3b5b85; color: #f5f7fa; }
    TerminalPicture > .terminal--hit { background: #0d6a76; color: #f5f7fa; }
    TerminalPicture > .terminal--here { background: #9fe2e8; color: #101014; }
    """

    class Changed(Message):
        """Posted when the displayed content changes."""

        def can_replace(self, message: Message) -> bool:
            """Merge with a pending message of the same type."""
            return isinstance(message, TerminalPicture.Changed)

    class Closed(Message):
        """Posted when the connection to the attached terminal closes."""

        def __init__(self, viewer: Viewer) -> None:
            super().__init__()
            self.viewer = viewer

    class Resized(Message):
        """Posted when the widget's size changes."""

        def can_replace(self, message: Message) -> bool:
            """Merge with a pending message of the same type."""
            return isinstance(message, TerminalPicture.Resized)

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002  (Textual's parameter name)
        super().__init__(id=id)
        self.snapshot: Snapshot | None = None
        """The latest snapshot. None unless the terminal is live."""
        self._viewer: Viewer | None = None
        self._following: asyncio.Task[None] | None = None
        self._news = asyncio.Event()
        self._screen: Screen | None = None
        self._newest: Screen | None = None
        """A screen that arrived while the user was selecting text. It is shown when they finish."""
        self._typed_at = 0.0
        self._streak = 0
        self._back: int | None = None
        """The index of the first visible row while the user is scrolled up, else None."""
        self._kept: dict[int, Row] = {}
        self._wrapped: dict[int, int] = {}
        """For each cached row, how many cells wrap into the next row, as in `Screen.wrapped`."""
        self._first = self._total = 0
        self._steps = 0
        self._is_stepping = False
        self._hits: tuple[Hit, ...] = ()
        self._hits_at: dict[int, list[int]] = {}
        self._hit = -1
        self._marks: tuple[Spot, Spot] | None = None
        self._marking = False
        self._painted: list[tuple[object, ...]] = []
        self._end: int | None = None
        self._above_for: tuple[object, object, int] = (None, None, 0)

    # -- content -------------------------------------------------------------------------------------------------------

    def attach(self, viewer: Viewer) -> None:
        """Show a live terminal."""
        self.detach()
        self._viewer = viewer
        viewer.on_changed(self._news.set)
        viewer.on_closed(self._news.set)
        self._news.set()
        self._following = asyncio.create_task(self._follow(viewer), name="terminal")

    def detach(self) -> None:
        """Disconnect from the live terminal, which keeps running."""
        viewer, self._viewer = self._viewer, None
        if self._following is not None:
            self._following.cancel()
            self._following = None
        if viewer is not None:
            self._let_go(viewer)
        self.snapshot = None

    def _let_go(self, viewer: Viewer) -> None:
        self.app.run_worker(viewer.close(), exit_on_error=False)

    def show(self, screen: Screen | None) -> None:
        """Disconnect, and show a fixed screen or nothing."""
        self.detach()
        self._back, self._marks, self._marking, self._newest = None, None, False, None
        self._forget_kept()
        self._first = self._total = 0
        self._find(())
        self._screen = screen
        self.repaint()

    def _forget_kept(self) -> None:
        self._kept.clear()
        self._wrapped.clear()

    @property
    def is_live(self) -> bool:
        """Whether a running terminal is attached."""
        return self._viewer is not None

    @property
    def screen_shown(self) -> Screen | None:
        """The terminal's current screen, even while the user is scrolled up."""
        return self._screen

    @property
    def looks_back(self) -> int:
        """How many rows the user has scrolled up. 0 at the bottom."""
        return 0 if self._back is None else max(0, self._bottom - self._back)

    @property
    def found(self) -> tuple[int, int]:
        """The number of the current search match, counted from 1, and the total number of matches."""
        return self._hit + 1, len(self._hits)

    async def _follow(self, viewer: Viewer) -> None:
        """Fetch a snapshot whenever the terminal changes, rate-limited by how closely the user is watching."""
        clock = asyncio.get_running_loop().time
        self._streak = 0
        try:
            while not viewer.why_closed:
                ready = clock()
                await self._news.wait()
                self._news.clear()
                requested_at = clock()
                self._streak = self._streak + 1 if requested_at - ready < BUSY_SECS else 0
                self._take(await viewer.snapshot())
                if self._back is not None:
                    await self._learn(viewer)
                    self.repaint()
                await asyncio.sleep(self._pause(clock() - requested_at))
        except SotError:
            pass
        self.post_message(self.Closed(viewer))

    def _pause(self, spent: float) -> float:
        if self._back is not None:
            return BACK_SECS - spent
        if asyncio.get_running_loop().time() - self._typed_at < ANSWER_SECS:
            return TYPED_SECS - spent
        return (LOOKED_SECS if self.has_focus else BUSY_SECS if self._streak > BUSY_AFTER else PREVIEW_SECS) - spent

    def _take(self, snapshot: Snapshot) -> None:
        self.snapshot = snapshot
        if self._marking:
            self._newest = snapshot.screen
        else:
            self._put(snapshot.screen)
        self.post_message(self.Changed())

    def _put(self, screen: Screen) -> None:
        previous, self._screen = self._screen, screen
        if previous is None or previous.columns != screen.columns:
            self._forget_kept()  # scrollback rows depend on the screen's width
        if self._marks and self._back is None and previous is not None and previous.rows is not screen.rows:
            self._marks = None
        self.repaint()

    # -- painting ----------------------------------------------------------------------------------------------------

    @property
    def _bottom(self) -> int:
        """The index of the first visible row when the view is not scrolled up."""
        return self._total + self._above

    @property
    def _above(self) -> int:
        """How many rows are cut off at the top of the screen: as few as keep the last drawn row visible."""
        screen, height = self._screen, self.outer_size.height  # it has no border, and `size` is slow
        if screen is None or screen.lines <= height:
            return 0
        if self._above_for[0] is not screen or self._above_for[1] != (height, self._end):
            drawn = (
                at
                for at in reversed(range(screen.lines))
                if any(cell.data.strip() or cell.bg != "default" for cell, _ in groupby(screen.rows[at]))
            )
            end = max(next(drawn, 0), screen.cursor_y * screen.cursor_visible) + 1 if self._end is None else self._end
            self._above_for = (screen, (height, self._end), max(0, end - height))
        return self._above_for[2]

    def end_at(self, row: int | None) -> None:
        """Hide the screen's rows from `row` on. None shows all rows."""
        if row != self._end:
            self._end = row
            self.repaint()

    def lines_of(self, rows: range, columns: int) -> range:
        """Map rows of the terminal's screen to window rows. Return an empty range unless all are fully visible."""
        top = self._above if self._back is None else self._back - self._total
        if columns > self.size.width or rows.start < top or rows.stop > top + self.size.height:
            return range(0)
        return range(self.region.y + rows.start - top, self.region.y + rows.stop - top)

    def _row(self, line: int) -> Row | None:
        """Return the terminal row shown on a line of the widget, or None if there is none."""
        screen = self._screen
        if screen is None:
            return None
        at = line + self._above if self._back is None else self._back + line - self._total
        if at >= 0:
            return screen.rows[at] if at < min(screen.lines, screen.lines if self._end is None else self._end) else None
        return self._kept.get(at + self._total)

    def _goes_on(self, line: int) -> int:
        """Return how many cells of a widget line hold text that continues on the next line; 0 if it does not wrap."""
        screen = self._screen
        if screen is None:
            return 0
        at = line + self._above if self._back is None else self._back + line - self._total
        if at >= 0:
            return screen.wrapped[at] if at < len(screen.wrapped) else 0
        return self._wrapped.get(at + self._total, 0)

    def _cursor(self) -> Spot | None:
        """Return the cursor's position in the widget, even if it is hidden. None if it is out of view."""
        screen = self._screen
        if screen is None or self._back is not None or self._viewer is None:
            return None
        spot = Spot(screen.cursor_y - self._above, screen.cursor_x)
        return spot if 0 <= spot.line < self.outer_size.height else None

    def _spans(self, line: int, row: Row | None) -> tuple[tuple[int, int, str], ...]:
        spans: list[tuple[int, int, str]] = []
        if self._hits and row is not None:
            row_index = line + (self._bottom if self._back is None else self._back)
            hits = ((at, self._hits[at]) for at in self._hits_at.get(row_index, ()))
            spans += [(hit.start, hit.end, "here" if at == self._hit else "hit") for at, hit in hits]
        if self._marks:
            begin, end = sorted(self._marks)
            if begin.line <= line <= end.line:
                start = begin.column if line == begin.line else 0
                spans.append((start, end.column + 1 if line == end.line else 1 << 16, "selected"))
        cursor = self._cursor() if self.has_focus and self._screen and self._screen.cursor_visible else None
        if cursor is not None and cursor.line == line and not self._has_own_cursor:
            spans.append((cursor.column, cursor.column + 1, "cursor"))
        return tuple(spans)

    def _wanted(self, line: int) -> tuple[Row | None, tuple[tuple[int, int, str], ...], int]:
        row = self._row(line)
        return (row, self._spans(line, row), self.outer_size.width)

    def repaint(self) -> None:
        """Repaint only the lines that have changed."""
        width, height = self.size
        if len(self._painted) != height:
            self._painted = [()] * height
        if changed := [line for line in range(height) if self._wanted(line) != self._painted[line]]:
            self.refresh(*([Region(0, line, width, 1) for line in changed] if len(changed) < height - 1 else []))

    def render_line(self, y: int) -> Strip:
        row, spans, width = state = self._wanted(y)
        if y < len(self._painted):
            self._painted[y] = state
        overlays = [cells.Span(start, end, self._style_of(name)) for start, end, name in spans]
        palette = None if self.app.native_ansi_color else themes.palette_of(self.app.current_theme)
        return cells.strip_of(row or (), width, palette, overlays)

    def _style_of(self, part: str) -> Style:
        if self.app.native_ansi_color and part in _PLAIN:
            return _PLAIN[part]
        if part != "cursor":
            return self.get_component_rich_style(f"terminal--{part}", partial=True)
        shape = self._screen.cursor_shape if self._screen else 0
        return Style(underline=True, bold=True) if shape in {3, 4} else Style(reverse=True)

    def notify_style_update(self) -> None:
        """Repaint everything after a theme change."""
        super().notify_style_update()
        self._painted = []

    @property
    def _has_own_cursor(self) -> bool:
        """Whether the user's real terminal draws the cursor, instead of this widget."""
        return False

    def on_resize(self) -> None:
        self._painted = []
        self._marks = None
        self.repaint()
        self.post_message(self.Resized())

    def on_unmount(self) -> None:
        self.detach()

    @property
    def text(self) -> str:
        """The visible text, one line per row."""
        rows = [self._row(line) or () for line in range(self.size.height)]
        return "\n".join("".join(cell.data for cell in row).rstrip() for row in rows).rstrip("\n")

    # -- scrollback ----------------------------------------------------------------------------------------------------

    def action_first(self) -> None:
        """Scroll to the start of the scrollback."""
        self.step(-_BEHIND_EVERY_HISTORY)

    def action_last(self) -> None:
        """Scroll to the bottom."""
        self._to_end()
        self.repaint()
        self.post_message(self.Changed())

    def _to_end(self) -> None:
        self._steps = 0
        if self._back is not None:
            self._back = self._marks = None

    def step(self, lines: int) -> None:
        """Scroll down by `lines`, or up for a negative number."""
        if self._screen is None or (self._back is None and lines > 0):
            return
        self._steps += lines
        if not self._is_stepping:
            self._is_stepping = True
            self.run_worker(self._walk(), exit_on_error=False)

    async def _walk(self) -> None:
        try:
            while self._steps:
                steps, self._steps = self._steps, 0
                await self._look_at((self._bottom if self._back is None else self._back) + steps, by_step=True)
        except SotError:
            self._to_end()  # the terminal is gone, which is reported elsewhere
        finally:
            self._is_stepping = False

    async def _look_at(self, row_index: int, *, by_step: bool = False) -> None:
        """Scroll so that row `row_index` is at the top, limited to the range from the oldest row to the bottom."""
        viewer = self._viewer
        if self._back is None and viewer is not None:
            before = self._bottom
            await self._learn(viewer)
            row_index += self._bottom - before if by_step else 0
        self._marks = None
        if row_index >= self._bottom:
            self._to_end()
        else:
            self._back = max(row_index, self._first)
            if viewer is not None:
                await self._learn(viewer)
        self.repaint()
        self.post_message(self.Changed())

    async def _learn(self, viewer: Viewer) -> None:
        """Update the scrollback's size, and fetch the visible rows that are not cached yet."""
        visible = range(0) if self._back is None else range(self._back, self._back + self.size.height)
        missing = next((row_index for row_index in visible if row_index not in self._kept), _BEHIND_EVERY_HISTORY)
        history = await viewer.history(missing, self.size.height)
        self._first, self._total = history.first, history.total
        if len(self._kept) > HISTORY_KEPT:
            self._forget_kept()
        self._kept |= dict(enumerate(history.rows, history.start))
        self._wrapped |= dict(enumerate(history.wrapped, history.start))
        if self._back is not None:
            self._back = max(self._back, self._first)

    # -- searching ---------------------------------------------------------------------------------------------------

    async def search(self, query: str) -> None:
        """Search the scrollback and the screen, and scroll to the last match."""
        self._find(())
        lowered = query.lower()
        if lowered and self._screen is not None:
            rows = await self._all_rows()
            self._find([Hit(row_index, *hit) for row_index, row in rows for hit in cells.matches(row, lowered)])
        if self._hits:
            await self._show_hit(len(self._hits) - 1)
        else:
            self.repaint()
            self.post_message(self.Changed())

    async def next_hit(self, offset: int) -> None:
        """Move `offset` matches forward or back, wrapping around at the ends."""
        if self._hits:
            await self._show_hit((self._hit + offset) % len(self._hits))

    def end_search(self) -> None:
        """Remove the search highlights."""
        self._find(())
        self.repaint()

    def _find(self, hits: Sequence[Hit]) -> None:
        self._hits, self._hit = tuple(hits), -1
        self._hits_at = {}
        for at, hit in enumerate(self._hits):
            self._hits_at.setdefault(hit.place, []).append(at)

    async def _all_rows(self) -> list[tuple[int, Row]]:
        viewer = self._viewer
        rows: list[tuple[int, Row]] = []
        if viewer is not None:
            at, total = 0, 1
            while at < total:
                history = await viewer.history(at, HISTORY_AT_ONCE)
                self._first, self._total = history.first, history.total
                total = history.total
                rows += enumerate(history.rows, history.start)
                at = history.start + len(history.rows)
                if not history.rows:
                    break
        screen = self._screen
        return [*rows, *(enumerate(screen.rows, self._total) if screen else ())]

    async def _show_hit(self, index: int) -> None:
        self._hit = index
        row_index = self._hits[index].place
        top = self._bottom if self._back is None else self._back
        if not top <= row_index < top + self.size.height:
            await self._look_at(row_index - self.size.height // 2)
        else:
            if self._back is not None and self._viewer is not None:
                await self._learn(self._viewer)  # the previous search may have been cancelled before its rows arrived
            self.repaint()
            self.post_message(self.Changed())
