"""User input to an agent's terminal: keys, pastes, the mouse, the cursor, and requests to resize it.

Input is sent to the agent in order, as structured values. There is no local echo.
"""

import asyncio
import math
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple, Protocol

from textual import events, work
from textual.geometry import Offset, Region
from textual.message import Message

from sot_tui.base.errors import SotError
from sot_tui.engine.client import EngineClient, KeyPress, MouseInput, TerminalSnapshot, TerminalViewer
from sot_tui.screens.internals.app import get_terminal_driver, write_to_terminal
from sot_tui.screens.internals.widgets import is_paint_pending, paint_now
from sot_tui.screens.terminals.picture import HISTORY_BATCH_ROWS
from sot_tui.screens.terminals.selecting import SelectableTerminalView
from sot_tui.screens.terminals.viewport import CellPosition
from sot_tui.screens.terminals.wrapped_lines import TerminalPosition
lazy from sot_tui.wake.terminal import ScreenSnapshot

_MOUSE_MODES = frozenset({9, 1000, 1001, 1002, 1003})
_BUTTONS = {1: "left", 2: "middle", 3: "right"}
_SHOW = "\x1b[?25h"
_HIDE = "\x1b[?25l\x1b[0 q"
_WORD_CLICKS = 2
WHEEL_LINES = 3
_SENDING: set[asyncio.Task[None]] = set()
"""Keeps the tasks that send input alive, since the event loop refers to them only weakly."""


class _ResizeRequest(NamedTuple):
    columns: int
    lines: int
    owner: str


class SlowInput(Protocol):
    """Input that takes time to send, such as an image that is uploaded first. Later input waits behind it."""

    async def send(self, viewer: TerminalViewer) -> str:
        """Return why the terminal refused it, or "". Raise SotError to drop the input that waits."""


_TerminalId = tuple[EngineClient, str]
_Pending = deque[KeyPress | MouseInput | str | _ResizeRequest | SlowInput]


class TerminalView(SelectableTerminalView):
    """A live terminal that the user can type into and select text in."""

    class Clicked(Message):
        """Posted when the user clicks the terminal without selecting text."""

        def __init__(self, screen_row: int, *, on_text: bool) -> None:
            super().__init__()
            self.screen_row = screen_row
            self.on_text = on_text

    class Refused(Message):
        """Posted when input could not be sent to the agent."""

        def __init__(self, why: str) -> None:
            super().__init__()
            self.why = why

    class NoScrollback(Message):
        """The user scrolled up, but the program draws on the alternate screen, which keeps no history."""

        def __init__(self, lines: int) -> None:
            super().__init__()
            self.lines = lines

    def __init__(self, client: EngineClient, *, id: str | None = None) -> None:  # noqa: A002  (Textual's parameter name)
        super().__init__(client, id=id)
        self.has_conversation = False
        """Whether there is a conversation to scroll in where the terminal has no history."""
        self._is_typing = False
        self._first_click: tuple[TerminalPosition, str] | None = None
        """The place of the last single click, and the text of its row."""
        self._own_click_at = -math.inf
        """When the last click ended that did not go to the agent."""
        self.is_input_held: Callable[[], bool] = lambda: False
        """Whether input must not reach the agent although the user types here."""
        self._pending: _Pending = deque()
        self._senders: dict[_TerminalId, TerminalViewer] = {}
        """The connections that are sending input. An upload to one terminal must not hold up the keys for the next."""
        self._slow_senders = 0
        self._selection_start = CellPosition(0, 0)
        """Where the text selection starts."""
        self._held_button = ""
        """The mouse button that was reported to the agent as held down."""
        self._cursor_state: tuple[Offset, str] | None = None
        self._claimed: _ResizeRequest | None = None

    def attach_viewer(self, viewer: TerminalViewer) -> None:
        """Show a live terminal, and send the input that was typed while it was connecting."""
        super().attach_viewer(viewer)
        if self._is_typing:
            self._report_focus()
        self._start_sending_input()

    def show_static_screen(self, screen: ScreenSnapshot | None) -> None:
        """Show a fixed screen instead of the live terminal.

        Input that is still queued is sent only to the terminal that it was typed into.
        """
        self._pending = deque()
        self._held_button = ""
        self._claimed = None
        super().show_static_screen(screen)

    def _show_screen_snapshot(self, snapshot: TerminalSnapshot) -> None:
        super()._show_screen_snapshot(snapshot)
        if self._is_typing:
            paint_now(self)

    def repaint(self) -> None:
        """Repaint the changed lines, and position the cursor."""
        super().repaint()
        self._place_cursor()

    def move_by_lines(self, lines: int) -> None:
        """Scroll down, or up for a negative number."""
        lacks_scrollback = self._scroll_top is None and self._screen and self._screen.alternate
        if lines < 0 and self.has_conversation and lacks_scrollback:
            self.post_message(self.NoScrollback(lines))
        else:
            super().move_by_lines(lines)

    @property
    def is_typing(self) -> bool:
        """Whether the user's key presses are sent to the agent."""
        return self._is_typing

    @is_typing.setter
    def is_typing(self, typing: bool) -> None:
        self._is_typing = typing
        self._claimed = None
        if typing:
            self._reset_scroll()
            self._ends_pause.set()
        self._sync_driver_key_parsing_mode()
        self._report_focus()
        self.repaint()

    def on_mount(self) -> None:
        self.watch(self.app, "app_focus", self._report_focus, init=False)

    def _report_focus(self) -> None:
        """Tell the terminal whether the user is in it, since a notice of mail then waits for their draft."""
        if self._viewer is not None:
            self._viewer.report_focus(has_focus=self._is_typing and self.app.app_focus)

    # -- the cursor --------------------------------------------------------------------------------------------------

    @property
    def _is_cursor_drawn_by_outer_terminal(self) -> bool:
        """Whether the user's real terminal cursor is used as the agent's cursor, instead of one drawn by this widget.

        Only the real cursor supports cursor shapes and input methods.
        """
        return self._is_typing and not self.app.is_headless

    def _place_cursor(self) -> None:
        """Move the real cursor to the agent's cursor position.

        This is done even if the agent hides its cursor, because an input method composes text at that position.
        """
        cursor = (
            self._cursor_position()
            if self._is_cursor_drawn_by_outer_terminal and self.app.screen is self.screen
            else None
        )
        column = -1 if cursor is None else cursor.column
        state = None
        if cursor is not None and self._screen is not None and 0 <= column < self.outer_size.width:
            sequence = f"{_SHOW}\x1b[{self._screen.cursor_shape} q" if self._screen.cursor_visible else _HIDE
            state = (self.region.offset + Offset(column, cursor.line), sequence)
        if state == self._cursor_state:
            return
        previous = self._cursor_state
        self._cursor_state = state
        if state is None:
            write_to_terminal(self.app, _HIDE)
            return
        self.app.cursor_position = state[0]
        if previous is None or previous[1] != state[1]:
            write_to_terminal(self.app, state[1])
        # The cursor only moves with the next paint, so force one.
        if not is_paint_pending(self):
            self.refresh(Region(0, cursor.line if cursor else 0, self.outer_size.width, 1))

    def _sync_driver_key_parsing_mode(self) -> None:
        driver = get_terminal_driver(self.app)
        if driver:
            driver.exact = self._is_typing

    # -- sending input -------------------------------------------------------------------------------------------------

    def on_unmount(self) -> None:
        """Leave typing mode, and reset the real cursor."""
        if self._is_typing:  # otherwise the user may be typing in another view
            self._is_typing = False
            self._sync_driver_key_parsing_mode()
        if self._cursor_state is not None:
            self._cursor_state = None
            write_to_terminal(self.app, _HIDE)

    def resize_for_watching(self, size: tuple[int, int], owner: str, idle_secs: float | None) -> None:
        """Ask for the terminal to have `size`. If it keeps another, it is shown cropped."""
        if self._viewer is not None:
            self._resize_watched(self._viewer, size, owner, idle_secs)

    @work(exit_on_error=False)
    async def _resize_watched(
        self, viewer: TerminalViewer, size: tuple[int, int], owner: str, idle_secs: float | None
    ) -> None:
        with suppress(SotError):  # a closed terminal is reported elsewhere
            if not self._is_typing:
                await viewer.resize_if_last_used(*size, owner, idle_secs)

    def resize_for_typing(self, size: tuple[int, int], owner: str) -> None:
        """Queue a request to resize the agent's terminal to `size`. It is sent ahead of any keys typed later."""
        request = _ResizeRequest(*size, owner)
        if request != self._claimed:
            self._claimed = request
            self._pending.append(request)
            self._start_sending_input()

    def send_input(self, item: KeyPress | MouseInput | str | SlowInput) -> None:
        """Queue a key, mouse event or paste for the agent. Ignored unless the user is typing here."""
        if not self._is_typing or self.is_input_held():
            return
        if not isinstance(item, MouseInput):
            if self._scroll_top is not None:
                self.action_last()
            screen = self._screen
            claimed = self._claimed
            if screen and claimed and (screen.columns, screen.lines) != claimed[:2] and not self._pending:
                self._pending.append(claimed)  # another window has resized it since
        self._typed_at = asyncio.get_running_loop().time()
        self._pending.append(item)
        self._start_sending_input()

    @property
    def is_sending_input(self) -> bool:
        """Whether typed input is still being sent. Input behind an upload does not count, since that can take long."""
        return len(self._senders) > self._slow_senders

    def _start_sending_input(self) -> None:
        terminal = (self._client, self.row.id if self.row else "")
        if self._pending and self._viewer is not None and terminal not in self._senders:
            self._senders[terminal] = self._viewer
            # A worker would be cancelled when the widget closes, as a tile does, and lose the remaining input.
            sending = self._send_queued_input(terminal, self._viewer, self._pending)
            task = asyncio.create_task(sending, name="terminal input")
            _SENDING.add(task)
            task.add_done_callback(_SENDING.discard)

    def _close_viewer_connection(self, viewer: TerminalViewer) -> None:
        if viewer not in self._senders.values():  # otherwise `_send_queued_input` closes it after the remaining input
            super()._close_viewer_connection(viewer)

    async def _send_queued_input(self, terminal: _TerminalId, viewer: TerminalViewer, pending: _Pending) -> None:
        try:
            while pending:
                refused = await self._send_next_input(viewer, pending)
                if refused:
                    self.post_message(self.Refused(refused))
        except SotError as error:
            pending.clear()
            self.post_message(self.Refused(error.message))
        finally:
            del self._senders[terminal]
            if viewer is not self._viewer:
                await viewer.close()
        self._start_sending_input()

    async def _send_next_input(self, viewer: TerminalViewer, pending: _Pending) -> str:
        """Send the next item of the queue. Return why the terminal refused it, or "" if it was accepted."""
        item = pending.popleft()
        if isinstance(item, _ResizeRequest):
            return await viewer.resize(item.columns, item.lines, item.owner)
        if isinstance(item, MouseInput):
            return await viewer.send_mouse_event(item)
        if isinstance(item, str):
            return await viewer.paste(item)
        if not isinstance(item, KeyPress):
            return await self._send_slow_input(viewer, item)
        pressed = [item]
        # Consecutive keys are sent in one request.
        while pending and isinstance(pending[0], KeyPress) and len(pressed) < HISTORY_BATCH_ROWS:
            key = pending.popleft()
            if isinstance(key, KeyPress):
                pressed.append(key)
        return await viewer.send_keys(pressed)

    async def _send_slow_input(self, viewer: TerminalViewer, item: SlowInput) -> str:
        self._slow_senders += 1
        try:
            return await item.send(viewer)
        finally:
            self._slow_senders -= 1

    # -- the mouse ---------------------------------------------------------------------------------------------------

    def _agent_wants_mouse(self) -> bool:
        """Return whether mouse events go to the agent. They never do while the user is only watching the terminal."""
        screen = self._screen
        if not self._is_typing or self._viewer is None or self._scroll_top is not None or screen is None:
            return False
        return bool(screen.modes & _MOUSE_MODES) and not self.is_input_held()

    def _continues_own_click(self, event: events.MouseEvent) -> bool:
        """A double click stays ours, although its first click has begun the typing and the agent wants the mouse."""
        return event.time - self._own_click_at < self.app.CLICK_CHAIN_TIME_THRESHOLD

    def _send_mouse_event(self, kind: str, event: events.MouseEvent, button: str) -> bool:
        """Send a mouse event to the agent, unless it is outside the agent's screen. Return whether it was sent."""
        screen = self._screen
        shown = self._viewport.get_line(event.y)
        column = self._viewport.left + event.x
        if screen is None or shown is None or not 0 <= column < screen.columns:
            return False
        self.send_input(MouseInput(kind, column, shown.row, button, event.ctrl, event.meta, event.shift))
        return True

    def on_mouse_down(self, event: events.MouseDown) -> None:
        """Forward a mouse button press to the agent, or start selecting text."""
        button = _BUTTONS.get(event.button, "")
        if not button:
            return
        if self._agent_wants_mouse() and not self._continues_own_click(event):
            if self._send_mouse_event("press", event, button):
                self._held_button = button
                self.capture_mouse()
        elif button == "left":
            self._is_selecting = True
            self._selected_range = None
            spot = self._cell_under_mouse(event)
            self._selection_start = spot
            self.capture_mouse()
            self.repaint()

    def on_mouse_move(self, event: events.MouseMove) -> None:
        """Forward a mouse movement to the agent, or extend the text selection."""
        if self._is_selecting:
            spot = self._cell_under_mouse(event)
            if self._selected_range is not None or spot != self._selection_start:
                self._selected_range = (self._selection_start, spot)
                self.repaint()
            return
        screen = self._screen
        if screen is not None and self._agent_wants_mouse():
            # Mode 1003 reports all movement, and mode 1002 only movement with a button held.
            wanted = 1003 in screen.modes or (1002 in screen.modes and bool(self._held_button))
            last = self._pending[-1] if self._pending else None
            if isinstance(last, MouseInput) and last.what == "move":
                self._pending.pop()  # only the latest position matters
            if wanted:
                self._send_mouse_event("move", event, self._held_button or "none")

    def on_mouse_up(self, event: events.MouseUp) -> None:
        """Forward a mouse button release to the agent, or copy the selected text."""
        self.release_mouse()
        if self._is_selecting:
            self._is_selecting = False
            self._own_click_at = event.time
            # The screen was frozen during the selection. Read the selected text first, and then catch up.
            if self._deferred_screen is not None:
                newest = self._deferred_screen
                self._deferred_screen = None
                text = self.selected_text
                if self._scroll_top is not None or self._selected_range is None:
                    self._set_screen_snapshot(newest)
                else:
                    self._screen = newest
                    self._arrange_lines()
                    # Keep the selection only if the new screen has the same text under it.
                    if text != self.selected_text:
                        self._selected_range = None
                    self.repaint()
            else:
                text = self.selected_text
            shown = self._viewport.get_line(event.y)
            on_text = shown is not None and any(cell.data.strip() for cell in shown.cells[max(0, event.x) :])
            self.post_message(self.Marked(text) if text else self.Clicked(event.screen_y, on_text=on_text))
        elif self._held_button:
            self._send_mouse_event("release", event, self._held_button)
            self._held_button = ""

    def on_click(self, event: events.Click) -> None:
        """Select and copy the word under a double click or the line under a triple click, if the mouse is ours."""
        shown = self._viewport.get_line(event.y)
        if event.button != 1 or shown is None or not self._continues_own_click(event):
            return
        position = TerminalPosition(shown.row, self._viewport.left + event.x)
        clicked = (position, "".join(cell.data for cell in shown.cells).rstrip())
        if event.chain == 1:
            self._first_click = clicked
        # The first click begins the typing, which can resize the terminal and move the text from under the pointer.
        elif clicked == self._first_click:
            self._select_word_or_line(position, whole_line=event.chain > _WORD_CLICKS)

    def on_mouse_scroll_up(self, event: events.MouseScrollUp) -> None:
        self._scroll_by_wheel(event, "up", -1)

    def on_mouse_scroll_down(self, event: events.MouseScrollDown) -> None:
        self._scroll_by_wheel(event, "down", 1)

    def _scroll_by_wheel(self, event: events.MouseEvent, button: str, direction: int) -> None:
        event.stop()
        screen = self._screen
        is_typing_at_bottom = self._scroll_top is None and self._is_typing
        if is_typing_at_bottom and screen and (screen.alternate or self._agent_wants_mouse()):
            self._send_mouse_event("press", event, button)
        else:
            self.move_by_lines(direction * WHEEL_LINES)

    def _cell_under_mouse(self, event: events.MouseEvent) -> CellPosition:
        """Return the cell under the mouse, or the nearest one."""
        line = max(0, min(event.y, self.size.height - 1))
        return CellPosition(line, max(0, min(event.x, self.size.width - 1)))
