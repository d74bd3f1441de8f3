"""User input to an agent's terminal: keys, pastes, the mouse, the cursor, and resizing while typing.

Input is sent to the agent in order, as structured values. There is no local echo.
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
    """A live terminal that the user can type into and select text in."""

    class Clicked(Message):
        """Posted when the user clicks the terminal without selecting text."""

        def __init__(self, screen_row: int, *, on_text: bool) -> None:
            super().__init__()
            self.screen_row, self.on_text = screen_row, on_text

    class Refused(Message):
        """Posted when input could not be sent to the agent."""

        def __init__(self, why: str) -> None:
            super().__init__()
            self.why = why

    class Marked(Message):
        """Posted when the user has selected text."""

        def __init__(self, text: str) -> None:
            super().__init__()
            self.text = text

    class NoScrollback(Message):
        """The user scrolled up, but the program draws on the alternate screen, which keeps no history."""

        def __init__(self, lines: int) -> None:
            super().__init__()
            self.lines = lines

    def __init__(self, client: Client, *, id: str) -> None:  # noqa: A002  (Textual's parameter name)
        super().__init__(client, id=id)
        self.has_conversation = False
        """Whether there is a conversation to scroll in where the terminal has no history."""
        self._is_typing = False
        self._pending: _Pending = deque()
        self._sending_to: Viewer | None = None
        self._from = Spot(0, 0)
        """Where the text selection starts."""
        self._held = ""
        """The mouse button that was reported to the agent as held down."""
        self._cursor_told: tuple[Offset, str] | None = None
        self._claimed: _Size | None = None

    def attach(self, viewer: Viewer) -> None:
        """Show a live terminal, and send the input that was typed while it was connecting."""
        super().attach(viewer)
        self._send_pending()

    def show(self, screen: Screen | None) -> None:
        """Show a fixed screen. Input queued for the previous terminal goes only to that terminal."""
        self._pending = deque()
        self._held, self._claimed = "", None
        super().show(screen)

    def repaint(self) -> None:
        """Repaint the changed lines, and position the cursor."""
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
        """Whether keys go to the agent."""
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
        """Whether the real terminal cursor shows the agent's cursor, for its shape and for input methods."""
        return self._is_typing and not self.app.is_headless

    def _place_cursor(self) -> None:
        """Move the real cursor to the agent's, even if that is hidden: an input method composes text there."""
        cursor = self._cursor() if self._has_own_cursor and self.app.screen is self.screen else None
        column = -1 if cursor is None else cursor.column
        state = None
        if cursor is not None and self._screen is not None and 0 <= column < self.size.width:
            sequence = f"{_SHOW}\x1b[{self._screen.cursor_shape} q" if self._screen.cursor_visible else _HIDE
            state = (self.content_region.offset + Offset(column, cursor.line), sequence)
        if state == self._cursor_told:
            return
        previous, self._cursor_told = self._cursor_told, state
        if state is None:
            self._to_terminal(_HIDE)
            return
        self.app.cursor_position = state[0]
        if previous is None or previous[1] != state[1]:
            self._to_terminal(state[1])
        # The cursor only moves with the next paint, so force one.
        self.refresh(Region(0, cursor.line if cursor else 0, self.size.width, 1))

    def _to_terminal(self, sequence: str) -> None:
        driver = self.app._driver  # noqa: SLF001  (there is no other way to the terminal)
        if driver is not None and not self.app.is_headless:
            driver.write(sequence)

    def _tell_driver(self) -> None:
        driver = self.app._driver  # noqa: SLF001  (as above)
        if isinstance(driver, TerminalDriver):
            driver.exact = self._is_typing

    # -- sending input -------------------------------------------------------------------------------------------------

    def on_unmount(self) -> None:
        """Leave typing mode, and reset the real cursor."""
        self._is_typing = False
        self._tell_driver()
        if self._cursor_told is not None:
            self._cursor_told = None
            self._to_terminal(_HIDE)

    def claim(self, size: tuple[int, int], owner: str) -> None:
        """Resize the agent's terminal to this window's size before the next key is sent."""
        if self._claimed != (request := _Size(*size, owner)):
            self._claimed = request
            self._pending.append(request)
            self._send_pending()

    def type(self, item: Key | Mouse | str) -> None:
        """Queue a key, mouse event or paste for the agent. Ignored unless the user is typing here."""
        if not self._is_typing:
            return
        if not isinstance(item, Mouse):
            self._to_end()
            screen, claimed = self._screen, self._claimed
            if screen and claimed and (screen.columns, screen.lines) != claimed[:2] and not self._pending:
                self._pending.append(claimed)  # another window has resized it since
        self._typed_at = asyncio.get_running_loop().time()
        self._pending.append(item)
        self._send_pending()

    @property
    def is_sending(self) -> bool:
        """Whether typed input is still being sent."""
        return self._sending_to is not None

    def _send_pending(self) -> None:
        if self._pending and self._viewer is not None and not self.is_sending:
            self._sending_to = self._viewer
            self.run_worker(self._send(self._viewer, self._pending), exit_on_error=False)

    def _let_go(self, viewer: Viewer) -> None:
        if viewer is not self._sending_to:  # otherwise `_send_queued_input` closes it after the remaining input
            super()._let_go(viewer)

    async def _send(self, viewer: Viewer, pending: _Pending) -> None:
        try:
            while pending:
                if refused := await self._sent(viewer, pending):
                    self.post_message(self.Refused(refused))
        except SotError as error:
            pending.clear()
            self.post_message(self.Refused(error.sentence))
        finally:
            self._sending_to = None
            if viewer is not self._viewer:
                await viewer.close()
        self._send_pending()

    async def _sent(self, viewer: Viewer, pending: _Pending) -> str:
        item = pending.popleft()
        if isinstance(item, _Size):
            return await viewer.resize(*item)
        if isinstance(item, Mouse):
            return await viewer.mouse(item)
        if isinstance(item, str):
            return await viewer.paste(item)
        pressed = [item]
        while pending and isinstance(pending[0], Key) and len(pressed) < HISTORY_AT_ONCE:
            key = pending.popleft()
            if isinstance(key, Key):
                pressed.append(key)
        return await viewer.keys(pressed)

    # -- the mouse ---------------------------------------------------------------------------------------------------

    def _asks_for_mouse(self) -> bool:
        """Return whether mouse events go to the agent. Only while typing, since watching must have no effect."""
        screen = self._screen
        return (self._is_typing and self._viewer is not None and self._back is None and screen is not None) and bool(
            screen.modes & _MOUSE_MODES
        )

    def _told(self, kind: str, event: events.MouseEvent, button: str) -> bool:
        """Send a mouse event to the agent if it lies within the agent's screen, and return whether it did."""
        screen = self._screen
        column, line = event.x, event.y + self._above
        if screen is None or not (0 <= column < screen.columns and 0 <= line < screen.lines):
            return False
        self.type(Mouse(kind, column, line, button, event.ctrl, event.meta, event.shift))
        return True

    def on_mouse_down(self, event: events.MouseDown) -> None:
        """Send the press to the agent, or start selecting text."""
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
        """Send the move to the agent, or extend the selection."""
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
                self._pending.pop()  # only the latest position matters
            if wanted:
                self._told("move", event, self._held or "none")

    def on_mouse_up(self, event: events.MouseUp) -> None:
        """Send the release to the agent, or copy the selected text."""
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
        self._wheel(event, "up", -1)

    def on_mouse_scroll_down(self, event: events.MouseScrollDown) -> None:
        self._wheel(event, "down", 1)

    def _wheel(self, event: events.MouseEvent, button: str, direction: int) -> None:
        event.stop()
        screen = self._screen
        if self._back is None and self._is_typing and screen and (screen.alternate or self._asks_for_mouse()):
            self._told("press", event, button)
        else:
            self.step(direction * WHEEL_LINES)

    def _spot(self, event: events.MouseEvent) -> Spot:
        """Return the cell under the mouse, or the nearest one."""
        line = max(0, min(event.y, self.size.height - 1))
        return Spot(line, max(0, min(event.x, self.size.width - 1)))

    @property
    def marked(self) -> str:
        if self._marks is None:
            return ""
        begin, end = sorted(self._marks)
        return self._written(begin, end)

    @property
    def written(self) -> str:
        """The visible text, with wrapped lines joined as the program wrote them."""
        return self._written(Spot(0, 0), Spot(max(0, self.size.height - 1), 1 << 16)).rstrip("\n")

    def _written(self, begin: Spot, end: Spot) -> str:
        """Return the text between two cells. A line that the terminal wrapped is joined, keeping its spaces."""
        parts = []
        for line in range(begin.line, end.line + 1):
            row = self._row(line) or ()
            start = begin.column if line == begin.line else 0
            stop = end.column + 1 if line == end.line else len(row)
            wrapped_cells = self._goes_on(line) if line < end.line else 0
            wrapped_text = "".join(cell.data for cell in row[start:wrapped_cells])
            parts.append(wrapped_text + "".join(cell.data for cell in row[max(start, wrapped_cells) : stop]).rstrip())
            if not wrapped_cells:
                parts[-1] = parts[-1].rstrip()
                parts.append("\n")
        return "".join(parts).removesuffix("\n")
