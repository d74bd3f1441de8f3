"""Watches what becomes of a terminal's input, and takes back the typist's text while the agent has not read it.

It runs in the capsule, because only that sees the keys of every window, and outlives an engine that was typing.
"""

from sot_tui.base.records import Record
from sot_tui.engine.terminals.capsule.input_echo import KEY_SECS, InputEcho
from sot_tui.wake.intake import InputIntake
lazy from sot_tui.base.clock import Clock
lazy from sot_tui.engine.terminals.capsule.agent_process import AgentProcess
lazy from sot_tui.wake.terminal import ScreenSnapshot

_ESC = b"\x1b"
RESIZE_SECS = 1.0
"""The wait for a redraw after a resize, which may have cut a draft off the screen. Some programs redraw nothing."""


class _RevocableText(Record):
    data: bytes
    echo_before: InputEcho


class InputWatch:
    """The fate of one terminal's input."""

    def __init__(self, clock: Clock, child: AgentProcess) -> None:
        self._clock = clock
        self._child = child
        self._echo = InputEcho()
        self._revocable: _RevocableText | None = None
        self._was_taken_back = False
        self._redrawn_by = 0.0
        self._resize_drawn_by = 0.0

    def record_input(self, data: bytes, screen: ScreenSnapshot, *, by_user: bool, is_revocable: bool = False) -> None:
        self._revocable = _RevocableText(data, self._echo) if is_revocable else None
        if is_revocable:
            self._was_taken_back = False
        # An interrupt can put the user's last prompt back into the input box.
        is_ours = not by_user and data != _ESC
        self._echo = self._echo.after_input(data, screen, self._clock.monotonic(), is_ours=is_ours)

    def record_resize(self) -> None:
        self._resize_drawn_by = self._clock.monotonic() + RESIZE_SECS

    def record_output(self) -> None:
        self._resize_drawn_by = 0.0
        # What an agent prints before it has read the input is no reaction to it.
        if self._echo.is_silent and not self._child.unread_input_byte_count:
            self._echo = self._echo.replace(is_silent=False)

    def take_back(self) -> None:
        """Remove the typist's text from the terminal, if the agent has read none of it."""
        revocable = self._revocable
        self._revocable = None
        if revocable and self._child.take_back_input(revocable.data):
            self._echo = revocable.echo_before
            self._was_taken_back = True

    def read_intake(self, screen: ScreenSnapshot, unread_bytes: int) -> InputIntake:
        now = self._clock.monotonic()
        is_reading = self._child.is_reading_terminal()
        is_away = unread_bytes or not is_reading
        is_awaited = self._echo.is_silent or not self._echo.is_shown(screen, now)
        if is_away and is_awaited:  # its time to draw begins only when it is back
            self._echo = self._echo.replace(read_at=now)
        if not is_reading and not self._echo.is_ours:  # it may come back from an editor, with text that it has to draw
            self._redrawn_by = now + KEY_SECS
        return InputIntake(
            is_reading=is_reading,
            is_shown=self._echo.is_shown(screen, now) and now >= max(self._redrawn_by, self._resize_drawn_by),
            silent_secs=now - self._echo.read_at if self._echo.is_silent else None,
            is_ours=self._echo.is_ours,
            is_shortcut=self._echo.is_shortcut,
            was_taken_back=self._was_taken_back,
        )
