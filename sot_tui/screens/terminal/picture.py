"""The picture of a row's terminal: what it shows, and what was scrolled off it. It tells the agent nothing.

Only rows that changed are painted again: an unchanged one is the same object in the next snapshot. A view that is
smaller than the terminal shows its lower left, where agents write.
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
"""Between two screens that are asked for, at least: of what answers a key, of what a person looks at, of a preview."""
BUSY_SECS, BUSY_AFTER = 0.5, 20
"""The same for a preview that has changed so many times without a pause of that length: a spinner is not worth more."""
ANSWER_SECS = 0.5
"""How long after a key what comes is taken for its answer."""
BACK_SECS = 0.25
"""Between two looks at what was scrolled off, while a person looks back and more comes."""
HISTORY_AT_ONCE = 500
"""Rows of history in one answer."""
HISTORY_KEPT = 4000
"""Rows of history that are held here at most."""
_PLAIN = {"selected": Style(reverse=True), "hit": Style(underline=True), "here": Style(reverse=True, bold=True)}
"""How what lies over the cells is drawn where there are no colours of ours."""
_BEHIND_EVERY_HISTORY = 1 << 52
Row = tuple["Cell", ...]


class Spot(NamedTuple):
    """A cell of what is shown: its line in the widget, and its column in the row."""

    line: int
    column: int


class Hit(NamedTuple):
    """Where what was searched for stands."""

    place: int
    start: int
    end: int


class TerminalPicture(StepKeys, Widget, can_focus=True):
    """The terminal. `attach` shows a live one, `show` what one showed last."""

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
        """It shows something else; what was not handled yet is the same news."""

        def can_replace(self, message: Message) -> bool:
            """A newer notice says the same as an older one that was not handled yet."""
            return isinstance(message, TerminalPicture.Changed)

    class Closed(Message):
        """Nothing more comes from the terminal that was attached."""

        def __init__(self, viewer: Viewer) -> None:
            super().__init__()
            self.viewer = viewer

    class Resized(Message):
        """It has another size."""

        def can_replace(self, message: Message) -> bool:
            """The last size is the one that counts."""
            return isinstance(message, TerminalPicture.Resized)

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002  (Textual's own name)
        super().__init__(id=id)
        self.snapshot: Snapshot | None = None
        """The last one that came; of a live terminal alone."""
        self._viewer: Viewer | None = None
        self._following: asyncio.Task[None] | None = None
        self._news = asyncio.Event()
        self._screen: Screen | None = None
        self._newest: Screen | None = None
        """What came while a person marks something, and is shown when they have."""
        self._typed_at = 0.0
        self._streak = 0
        self._back: int | None = None
        """The place of the first row that is shown, while the person looks back."""
        self._kept: dict[int, Row] = {}
        self._wrapped: dict[int, int] = {}
        """How far those that are kept go on in the row behind them, as `Screen.wrapped` says it."""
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

    # -- what it shows -----------------------------------------------------------------------------------------------

    def attach(self, viewer: Viewer) -> None:
        """Show a live terminal."""
        self.detach()
        self._viewer = viewer
        viewer.on_changed(self._news.set)
        viewer.on_closed(self._news.set)
        self._news.set()
        self._following = asyncio.create_task(self._follow(viewer), name="terminal")

    def detach(self) -> None:
        """Look no longer at what was attached; it is left as it is."""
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
        """Show a screen, or nothing, of which no more comes."""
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
        """Tell whether a running terminal is attached."""
        return self._viewer is not None

    @property
    def screen_shown(self) -> Screen | None:
        """Return the screen that is shown, or was before the person looked back."""
        return self._screen

    @property
    def looks_back(self) -> int:
        """Return how many rows further up than the screen the person looks; 0 for the screen itself."""
        return 0 if self._back is None else max(0, self._bottom - self._back)

    @property
    def found(self) -> tuple[int, int]:
        """Return which of the places that were found is shown, from 1, and how many there are."""
        return self._hit + 1, len(self._hits)

    async def _follow(self, viewer: Viewer) -> None:
        """Ask for the newest screen whenever there is one, never faster than it is looked at."""
        clock = asyncio.get_running_loop().time
        self._streak = 0
        try:
            while not viewer.why_closed:
                ready = clock()
                await self._news.wait()
                self._news.clear()
                asked = clock()
                self._streak = self._streak + 1 if asked - ready < BUSY_SECS else 0
                self._take(await viewer.snapshot())
                if self._back is not None:
                    await self._learn(viewer)
                    self.repaint()
                await asyncio.sleep(self._pause(clock() - asked))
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
        before, self._screen = self._screen, screen
        if before is None or before.columns != screen.columns:
            self._forget_kept()  # what was scrolled off comes in the width of the screen
        if self._marks and self._back is None and before is not None and before.rows is not screen.rows:
            self._marks = None
        self.repaint()

    # -- painting ----------------------------------------------------------------------------------------------------

    @property
    def _bottom(self) -> int:
        """The place of the first row that is shown when nobody looks back."""
        return self._total + self._above

    @property
    def _above(self) -> int:
        """Rows at the top of the screen for which there is no room: as few as leave what is drawn last in sight."""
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
        """Show nothing from a row of the screen on; None shows all."""
        if row != self._end:
            self._end = row
            self.repaint()

    def lines_of(self, rows: range, columns: int) -> range:
        """Return the rows of the window on which rows of the screen stand; none unless all of them are in sight."""
        top = self._above if self._back is None else self._back - self._total
        if columns > self.size.width or rows.start < top or rows.stop > top + self.size.height:
            return range(0)
        return range(self.region.y + rows.start - top, self.region.y + rows.stop - top)

    def _row(self, line: int) -> Row | None:
        """Return the row of a line of the widget, None where there is none."""
        screen = self._screen
        if screen is None:
            return None
        at = line + self._above if self._back is None else self._back + line - self._total
        if at >= 0:
            return screen.rows[at] if at < min(screen.lines, screen.lines if self._end is None else self._end) else None
        return self._kept.get(at + self._total)

    def _goes_on(self, line: int) -> int:
        """Return how many cells of a line of the widget are of one that the terminal wrapped there; 0 for no such."""
        screen = self._screen
        if screen is None:
            return 0
        at = line + self._above if self._back is None else self._back + line - self._total
        if at >= 0:
            return screen.wrapped[at] if at < len(screen.wrapped) else 0
        return self._wrapped.get(at + self._total, 0)

    def _cursor(self) -> Spot | None:
        """Return where the cursor is, in the widget; hidden or not; None where it is outside."""
        screen = self._screen
        if screen is None or self._back is not None or self._viewer is None:
            return None
        spot = Spot(screen.cursor_y - self._above, screen.cursor_x)
        return spot if 0 <= spot.line < self.outer_size.height else None

    def _spans(self, line: int, row: Row | None) -> tuple[tuple[int, int, str], ...]:
        found: list[tuple[int, int, str]] = []
        if self._hits and row is not None:
            place = line + (self._bottom if self._back is None else self._back)
            hits = ((at, self._hits[at]) for at in self._hits_at.get(place, ()))
            found += [(hit.start, hit.end, "here" if at == self._hit else "hit") for at, hit in hits]
        if self._marks:
            begin, end = sorted(self._marks)
            if begin.line <= line <= end.line:
                start = begin.column if line == begin.line else 0
                found.append((start, end.column + 1 if line == end.line else 1 << 16, "selected"))
        cursor = self._cursor() if self.has_focus and self._screen and self._screen.cursor_visible else None
        if cursor is not None and cursor.line == line and not self._has_own_cursor:
            found.append((cursor.column, cursor.column + 1, "cursor"))
        return tuple(found)

    def _wanted(self, line: int) -> tuple[Row | None, tuple[tuple[int, int, str], ...], int]:
        row = self._row(line)
        return (row, self._spans(line, row), self.outer_size.width)

    def repaint(self) -> None:
        """Paint the lines that show something else than they did."""
        width, height = self.size
        if len(self._painted) != height:
            self._painted = [()] * height
        if changed := [line for line in range(height) if self._wanted(line) != self._painted[line]]:
            self.refresh(*([Region(0, line, width, 1) for line in changed] if len(changed) < height - 1 else []))

    def render_line(self, y: int) -> Strip:
        """Return one line, each cell in its own column."""
        row, spans, width = wanted = self._wanted(y)
        if y < len(self._painted):
            self._painted[y] = wanted
        over = [cells.Span(start, end, self._style_of(name)) for start, end, name in spans]
        palette = None if self.app.native_ansi_color else themes.palette_of(self.app.current_theme)
        return cells.strip_of(row or (), width, palette, over)

    def _style_of(self, part: str) -> Style:
        if self.app.native_ansi_color and part in _PLAIN:
            return _PLAIN[part]
        if part != "cursor":
            return self.get_component_rich_style(f"terminal--{part}", partial=True)
        shape = self._screen.cursor_shape if self._screen else 0
        return Style(underline=True, bold=True) if shape in {3, 4} else Style(reverse=True)

    def notify_style_update(self) -> None:
        """Paint everything in the colours of another theme."""
        super().notify_style_update()
        self._painted = []

    @property
    def _has_own_cursor(self) -> bool:
        """Tell whether the person's terminal draws the cursor."""
        return False

    def on_resize(self) -> None:
        """Paint for another size, and say that it is another one."""
        self._painted = []
        self._marks = None
        self.repaint()
        self.post_message(self.Resized())

    def on_unmount(self) -> None:
        """Let go of the row."""
        self.detach()

    @property
    def text(self) -> str:
        """Return the text of what is shown, row by row."""
        rows = [self._row(line) or () for line in range(self.size.height)]
        return "\n".join("".join(cell.data for cell in row).rstrip() for row in rows).rstrip("\n")

    # -- looking back ------------------------------------------------------------------------------------------------

    def action_first(self) -> None:
        """Look at the first line that is kept."""
        self.step(-_BEHIND_EVERY_HISTORY)

    def action_last(self) -> None:
        """Look at the screen."""
        self._to_end()
        self.repaint()
        self.post_message(self.Changed())

    def _to_end(self) -> None:
        self._steps = 0
        if self._back is not None:
            self._back = self._marks = None

    def step(self, lines: int) -> None:
        """Look so many lines further down, or up."""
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
            self._to_end()  # it is gone; what that means is told elsewhere
        finally:
            self._is_stepping = False

    async def _look_at(self, place: int, *, by_step: bool = False) -> None:
        """Look at what begins with a place, as far as it is kept; at the screen when that is what it comes to."""
        viewer = self._viewer
        if self._back is None and viewer is not None:
            before = self._bottom
            await self._learn(viewer)
            place += self._bottom - before if by_step else 0
        self._marks = None
        if place >= self._bottom:
            self._to_end()
        else:
            self._back = max(place, self._first)
            if viewer is not None:
                await self._learn(viewer)
        self.repaint()
        self.post_message(self.Changed())

    async def _learn(self, viewer: Viewer) -> None:
        """Learn how much was scrolled off, and bring the rows of it that are to be seen and not here yet."""
        seen = range(0) if self._back is None else range(self._back, self._back + self.size.height)
        missing = next((place for place in seen if place not in self._kept), _BEHIND_EVERY_HISTORY)
        said = await viewer.history(missing, self.size.height)
        self._first, self._total = said.first, said.total
        if len(self._kept) > HISTORY_KEPT:
            self._forget_kept()
        self._kept |= dict(enumerate(said.rows, said.start))
        self._wrapped |= dict(enumerate(said.wrapped, said.start))
        if self._back is not None:
            self._back = max(self._back, self._first)

    # -- searching ---------------------------------------------------------------------------------------------------

    async def search(self, words: str) -> None:
        """Find words in all that is kept, and look at the last place they stand at."""
        self._find(())
        wanted = words.lower()
        if wanted and self._screen is not None:
            rows = await self._all_rows()
            self._find([Hit(place, *hit) for place, row in rows for hit in cells.matches(row, wanted)])
        if self._hits:
            await self._show_hit(len(self._hits) - 1)
        else:
            self.repaint()
            self.post_message(self.Changed())

    async def next_hit(self, by: int) -> None:
        """Look at another of the places that were found; behind the last one comes the first."""
        if self._hits:
            await self._show_hit((self._hit + by) % len(self._hits))

    def end_search(self) -> None:
        """Mark what was found no longer."""
        self._find(())
        self.repaint()

    def _find(self, hits: Sequence[Hit]) -> None:
        self._hits, self._hit = tuple(hits), -1
        self._hits_at = {}
        for at, hit in enumerate(self._hits):
            self._hits_at.setdefault(hit.place, []).append(at)

    async def _all_rows(self) -> list[tuple[int, Row]]:
        viewer = self._viewer
        found: list[tuple[int, Row]] = []
        if viewer is not None:
            at, total = 0, 1
            while at < total:
                said = await viewer.history(at, HISTORY_AT_ONCE)
                self._first, self._total = said.first, said.total
                total = said.total
                found += enumerate(said.rows, said.start)
                at = said.start + len(said.rows)
                if not said.rows:
                    break
        screen = self._screen
        return [*found, *(enumerate(screen.rows, self._total) if screen else ())]

    async def _show_hit(self, at: int) -> None:
        self._hit = at
        place = self._hits[at].place
        top = self._bottom if self._back is None else self._back
        if not top <= place < top + self.size.height:
            await self._look_at(place - self.size.height // 2)
        else:
            if self._back is not None and self._viewer is not None:
                await self._learn(self._viewer)  # the search before may have been cancelled before its rows came
            self.repaint()
            self.post_message(self.Changed())
