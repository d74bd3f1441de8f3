"""The hands of a person at a row's terminal: keys, pastes, the mouse, the cursor, and the size that typing gives it.

All goes to the agent as values and in order; nothing is drawn here before the agent has drawn it.
"""

from __future__ import annotations

import asyncio
from collections import deque
from typing import TYPE_CHECKING

from textual.geometry import Offset, Region
from textual.message import Message

from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import NamedTuple
from sot_tui.engine.client import Key, Mouse
from sot_tui.screens.terminal.live import LiveTerminal
from sot_tui.screens.terminal.picture import HISTORY_AT_ONCE, Spot
from sot_tui.screens.terminal_driver import TerminalDriver

if TYPE_CHECKING:
    from textual import events

    from sot_tui.engine.client import Client, Viewer
    from sot_tui.wake.terminal import Screen

_MOUSE_MODES = frozenset({9, 1000, 1001, 1002, 1003})
_BUTTONS = {1: "left", 2: "middle", 3: "right"}
_SHOW, _HIDE = "\x1b[?25h", "\x1b[?25l\x1b[0 q"
WHEEL_LINES = 3


class _Size(NamedTuple):
    columns: int
    lines: int
    who: str


_Pending = deque[Key | Mouse | str | _Size]


class TerminalView(LiveTerminal):
    """The terminal that can be typed into."""

    class Clicked(Message):
        """The user has clicked into it, and marked nothing."""

        def __init__(self, screen_row: int, *, on_text: bool) -> None:
            super().__init__()
            self.screen_row, self.on_text = screen_row, on_text

    class Refused(Message):
        """Something that the person did was not taken."""

        def __init__(self, why: str) -> None:
            super().__init__()
            self.why = why

    class Marked(Message):
        """The person has marked a text."""

        def __init__(self, text: str) -> None:
            super().__init__()
            self.text = text

    class NoScrollback(Message):
        """The user scrolled up, but the program draws on the alternate screen, which keeps no history."""

        def __init__(self, lines: int) -> None:
            super().__init__()
            self.lines = lines

    def __init__(self, client: Client, *, id: str) -> None:  # noqa: A002  (Textual's own name)
        super().__init__(client, id=id)
        self.has_conversation = False
        """Whether there is a conversation to scroll in where the terminal has no history."""
        self._is_typing = False
        self._pending: _Pending = deque()
        self._sending_to: Viewer | None = None
        self._from = Spot(0, 0)
        """Where the mark begins."""
        self._held = ""
        """The button that the agent was told is held."""
        self._cursor_told: tuple[Offset, str] | None = None
        self._claimed: _Size | None = None

    def attach(self, viewer: Viewer) -> None:
        """Show a live terminal, and give it what was typed while it was opened."""
        super().attach(viewer)
        self._send_pending()

    def show(self, screen: Screen | None) -> None:
        """Show a screen of which no more comes; what was meant for the last one goes to that one alone."""
        self._pending = deque()
        self._held, self._claimed = "", None
        super().show(screen)

    def repaint(self) -> None:
        """Paint what has changed, and place the cursor."""
        super().repaint()
        self._place_cursor()

    def step(self, lines: int) -> None:
        """Scroll down, or up for a negative number."""
        if lines < 0 and self.has_conversation and self._back is None and self._screen and self._screen.alternate:
            self.post_message(self.NoScrollback(lines))
        else:
            super().step(lines)

    @property
    def typing(self) -> bool:
        """Tell whether keys go to the agent."""
        return self._is_typing

    @typing.setter
    def typing(self, typing: bool) -> None:
        self._is_typing, self._claimed = typing, None
        if typing:
            self._to_end()
        self._tell_driver()
        self.repaint()

    # -- the cursor --------------------------------------------------------------------------------------------------

    @property
    def _has_own_cursor(self) -> bool:
        """Tell whether the terminal's own cursor stands for the agent's: in its shape, and for an input method."""
        return self._is_typing and not self.app.is_headless

    def _place_cursor(self) -> None:
        """Put the terminal's own cursor where the agent's is, also a hidden one: an input method composes there."""
        cursor = self._cursor() if self._has_own_cursor and self.app.screen is self.screen else None
        column = -1 if cursor is None else cursor.column
        told = None
        if cursor is not None and self._screen is not None and 0 <= column < self.size.width:
            look = f"{_SHOW}\x1b[{self._screen.cursor_shape} q" if self._screen.cursor_visible else _HIDE
            told = (self.content_region.offset + Offset(column, cursor.line), look)
        if told == self._cursor_told:
            return
        before, self._cursor_told = self._cursor_told, told
        if told is None:
            self._to_terminal(_HIDE)
            return
        self.app.cursor_position = told[0]
        if before is None or before[1] != told[1]:
            self._to_terminal(told[1])
        # It is put there with whatever is painted next, so something has to be.
        self.refresh(Region(0, cursor.line if cursor else 0, self.size.width, 1))

    def _to_terminal(self, sequence: str) -> None:
        driver = self.app._driver  # noqa: SLF001  (there is no other way to the terminal)
        if driver is not None and not self.app.is_headless:
            driver.write(sequence)

    def _tell_driver(self) -> None:
        driver = self.app._driver  # noqa: SLF001  (as above)
        if isinstance(driver, TerminalDriver):
            driver.exact = self._is_typing

    # -- what happens to it ------------------------------------------------------------------------------------------

    def on_unmount(self) -> None:
        """Give the terminal its cursor back."""
        self._is_typing = False
        self._tell_driver()
        if self._cursor_told is not None:
            self._cursor_told = None
            self._to_terminal(_HIDE)

    def claim(self, size: tuple[int, int], who: str) -> None:
        """Give the terminal the size of who types, before their next key."""
        if self._claimed != (wanted := _Size(*size, who)):
            self._claimed = wanted
            self._pending.append(wanted)
            self._send_pending()

    def type(self, what: Key | Mouse | str) -> None:
        """Give a key, the mouse or a paste to the agent, behind whatever it has not got yet."""
        if not self._is_typing:
            return
        if not isinstance(what, Mouse):
            self._to_end()
            screen, claimed = self._screen, self._claimed
            if screen and claimed and (screen.columns, screen.lines) != claimed[:2] and not self._pending:
                self._pending.append(claimed)  # somebody has typed in another window since
        self._typed_at = asyncio.get_running_loop().time()
        self._pending.append(what)
        self._send_pending()

    @property
    def is_sending(self) -> bool:
        """Tell whether something that was typed is still on its way."""
        return self._sending_to is not None

    def _send_pending(self) -> None:
        if self._pending and self._viewer is not None and not self.is_sending:
            self._sending_to = self._viewer
            self.run_worker(self._send(self._viewer, self._pending), exit_on_error=False)

    def _let_go(self, viewer: Viewer) -> None:
        if viewer is not self._sending_to:  # else it first gets all that was typed for it
            super()._let_go(viewer)

    async def _send(self, viewer: Viewer, pending: _Pending) -> None:
        try:
            while pending:
                if refused := await self._sent(viewer, pending):
                    self.post_message(self.Refused(refused))
        except SotError as gone:
            pending.clear()
            self.post_message(self.Refused(gone.sentence))
        finally:
            self._sending_to = None
            if viewer is not self._viewer:
                await viewer.close()
        self._send_pending()

    async def _sent(self, viewer: Viewer, pending: _Pending) -> str:
        what = pending.popleft()
        if isinstance(what, _Size):
            return await viewer.resize(*what)
        if isinstance(what, Mouse):
            return await viewer.mouse(what)
        if isinstance(what, str):
            return await viewer.paste(what)
        pressed = [what]
        while pending and isinstance(pending[0], Key) and len(pressed) < HISTORY_AT_ONCE:
            key = pending.popleft()
            if isinstance(key, Key):
                pressed.append(key)
        return await viewer.keys(pressed)

    # -- the mouse ---------------------------------------------------------------------------------------------------

    def _asks_for_mouse(self) -> bool:
        """Tell whether the agent takes the mouse: only while a person types, for who looks changes nothing."""
        screen = self._screen
        return (self._is_typing and self._viewer is not None and self._back is None and screen is not None) and bool(
            screen.modes & _MOUSE_MODES
        )

    def _told(self, what: str, event: events.MouseEvent, button: str) -> bool:
        """Tell the agent what the mouse did, if it asked and it was on its screen."""
        screen = self._screen
        column, line = event.x, event.y + self._above
        if screen is None or not (0 <= column < screen.columns and 0 <= line < screen.lines):
            return False
        self.type(Mouse(what, column, line, button, event.ctrl, event.meta, event.shift))
        return True

    def on_mouse_down(self, event: events.MouseDown) -> None:
        """Give a press to the agent, or begin to mark."""
        button = _BUTTONS.get(event.button, "")
        if not button:
            return
        if self._asks_for_mouse():
            if self._told("press", event, button):
                self._held = button
                self.capture_mouse()
        elif button == "left":
            self._marking = True
            self._marks = None
            spot = self._spot(event)
            self._from = spot
            self.capture_mouse()
            self.repaint()

    def on_mouse_move(self, event: events.MouseMove) -> None:
        """Give a move to the agent, or mark on."""
        if self._marking:
            spot = self._spot(event)
            if self._marks is not None or spot != self._from:
                self._marks = (self._from, spot)
                self.repaint()
            return
        screen = self._screen
        if screen is not None and self._asks_for_mouse():
            wanted = 1003 in screen.modes or (1002 in screen.modes and self._held)
            last = self._pending[-1] if self._pending else None
            if isinstance(last, Mouse) and last.what == "move":
                self._pending.pop()  # where it is now is all that counts
            if wanted:
                self._told("move", event, self._held or "none")

    def on_mouse_up(self, event: events.MouseUp) -> None:
        """Give a release to the agent, or copy what was marked."""
        self.release_mouse()
        if self._marking:
            self._marking = False
            if self._newest is not None:
                newest, self._newest = self._newest, None
                text = self.marked
                if self._back is not None or self._marks is None:
                    self._put(newest)
                else:
                    self._screen, marks = newest, self._marks
                    self._marks = marks if text == self.marked else None
                    self.repaint()
            else:
                text = self.marked
            on_text = any(cell.data.strip() for cell in (self._row(event.y) or ())[max(0, event.x) :])
            self.post_message(self.Marked(text) if text else self.Clicked(event.screen_y, on_text=on_text))
        elif self._held:
            self._told("release", event, self._held)
            self._held = ""

    def on_mouse_scroll_up(self, event: events.MouseScrollUp) -> None:
        """Look further up, or let the agent."""
        self._wheel(event, "up", -1)

    def on_mouse_scroll_down(self, event: events.MouseScrollDown) -> None:
        """Look further down, or let the agent."""
        self._wheel(event, "down", 1)

    def _wheel(self, event: events.MouseEvent, button: str, way: int) -> None:
        event.stop()
        screen = self._screen
        if self._back is None and self._is_typing and screen and (screen.alternate or self._asks_for_mouse()):
            self._told("press", event, button)
        else:
            self.step(way * WHEEL_LINES)

    def _spot(self, event: events.MouseEvent) -> Spot:
        """Return the cell under the mouse, or the nearest one."""
        line = max(0, min(event.y, self.size.height - 1))
        return Spot(line, max(0, min(event.x, self.size.width - 1)))

    @property
    def marked(self) -> str:
        """Return the text that is marked."""
        if self._marks is None:
            return ""
        begin, end = sorted(self._marks)
        return self._written(begin, end)

    @property
    def written(self) -> str:
        """Return the text of what is shown, as its program wrote it."""
        return self._written(Spot(0, 0), Spot(max(0, self.size.height - 1), 1 << 16)).rstrip("\n")

    def _written(self, begin: Spot, end: Spot) -> str:
        """Return the text from one cell to another: a line that the terminal wrapped is one line, blanks and all."""
        found = []
        for line in range(begin.line, end.line + 1):
            row = self._row(line) or ()
            start = begin.column if line == begin.line else 0
            stop = end.column + 1 if line == end.line else len(row)
            goes_on = self._goes_on(line) if line < end.line else 0
            whole = "".join(cell.data for cell in row[start:goes_on])
            found.append(whole + "".join(cell.data for cell in row[max(start, goes_on) : stop]).rstrip())
            if not goes_on:
                found[-1] = found[-1].rstrip()
                found.append("\n")
        return "".join(found).removesuffix("\n")
