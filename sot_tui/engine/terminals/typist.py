"""The one typist of a terminal. Prompts, mail notices and answers take turns through it.

Its callers decide what to type, and on which screen. The typist sees to it that this screen is up to date: the agent
reads its terminal, and has taken in the last input, whoever typed it. The capsule then refuses a write if the screen
has changed or the user has pressed a key since.

The user's keys and interrupts go past the typist, and never wait for it. Nothing is ever deleted from an input box.
"""

import asyncio
from collections.abc import AsyncIterator
from typing import Protocol

from sot_tui.base.records import Record
from sot_tui.engine.terminals.capsule.input_echo import DRAW_SECS, KEY_SECS
from sot_tui.engine.terminals.capsule.write_results import WriteRefused, WriteResult, Written
from sot_tui.engine.terminals.row import TerminalRequestRefused
from sot_tui.wake.intake import NOT_READING, NOT_SHOWN
lazy from sot_tui.engine.terminals.terminal_values import TerminalSnapshot

POLL_SECS = 0.05
MAX_WAIT_SECS = 90.0
"""The longest wait for an agent that is behind with its input, or whose screen keeps changing."""
READ_SECS = 15.0
"""How long our text may lie unread in a terminal before it is taken back."""
READ_AFTER_SHORTCUT_SECS = 0.5
"""The same after a shortcut of the user's. It may have opened an editor, whose text ours would join."""
TYPE_AGAIN_SECS = 15.0
"""How long to wait after that, unless the screen changes."""

_ENTER = b"\r"


class _TerminalAccess(Protocol):
    """What a typist uses of `RowScreens`."""

    async def read_screen(self, key: str) -> TerminalSnapshot | TerminalRequestRefused: ...

    async def type_if_screen_unchanged(
        self, key: str, data: bytes, snapshot: TerminalSnapshot, *, is_revocable: bool = False
    ) -> WriteResult: ...

    async def take_back_text(self, key: str) -> None: ...


class Answerable(Record):
    """The screen is up to date, so a dialog on it is still open."""


class NotAnswerable(Record):
    reason: str


class _TypedText(Record):
    text: str
    inputs: int
    """The count of the user's inputs when it was typed."""


class _UnreadText(Record):
    revision: int
    until: float


class Typist:
    """Types for the engine during one run of an agent."""

    def __init__(self, screens: _TerminalAccess, row_id: str, run: str = "") -> None:
        self._screens = screens
        self._row_id = row_id
        self.run = run
        self.turn = asyncio.Lock()
        """Hold it from the look at the screen that allows a text or an answer until its last key has had effect."""
        self.has_agent_settled = False
        """The agent has finished starting, and its last prompt was no slash command."""
        self._typed: _TypedText | None = None
        self._unread_text: _UnreadText | None = None

    def explain_wait(self, snapshot: TerminalSnapshot) -> str:
        """Return why no new text may be typed even into a box that looks empty, or ""."""
        unread = self._unread_text
        is_still_away = unread and unread.revision == snapshot.screen.revision and _now() < unread.until
        return NOT_READING if is_still_away or snapshot.queued else snapshot.intake.obstacle

    async def watch_screen(self, stalled_secs: float, secs: float = MAX_WAIT_SECS) -> AsyncIterator[TerminalSnapshot]:
        """Yield each snapshot that has no pending input or output.

        Stop when the terminal closes, when an agent that has taken in its input shows no change for `stalled_secs`, or
        after `secs` in total.
        """
        began = _now()
        changed_at = began
        revision = None
        while True:
            snapshot = await self._screens.read_screen(self._row_id)
            if isinstance(snapshot, TerminalRequestRefused):
                return
            is_behind = snapshot.queued or snapshot.intake.obstacle
            if is_behind or snapshot.screen.revision != revision:
                revision = snapshot.screen.revision
                changed_at = _now()
            is_in_flux = snapshot.lag or snapshot.synchronizing or snapshot.queued
            if not is_in_flux:
                yield snapshot
            if _now() - changed_at > stalled_secs or _now() - began > secs:
                return
            await asyncio.sleep(POLL_SECS)

    async def begin_text(self, data: bytes, snapshot: TerminalSnapshot) -> WriteResult:
        """Type into the empty input box that `snapshot` shows, and wait until the agent has read it.

        Only that proves that it reads. The text is taken back if it lies unread for too long, or the user types first.
        """
        if reason := self.explain_wait(snapshot):
            return WriteRefused(reason)
        self._typed = None
        result = await self._screens.type_if_screen_unchanged(self._row_id, data, snapshot, is_revocable=True)
        if data and isinstance(result, Written):
            return await self._wait_until_read(READ_AFTER_SHORTCUT_SECS if snapshot.intake.is_shortcut else READ_SECS)
        return result

    async def _wait_until_read(self, secs: float) -> Written | WriteRefused:
        """Take the text back if it is still unread after `secs`. It stays written unless that is seen to succeed."""
        deadline = _now() + secs
        while True:
            is_overdue = _now() >= deadline
            if is_overdue:
                await self._screens.take_back_text(self._row_id)
            current = await self._screens.read_screen(self._row_id)
            if isinstance(current, TerminalRequestRefused):
                return Written()
            if current.intake.was_taken_back:
                self._unread_text = _UnreadText(current.screen.revision, _now() + TYPE_AGAIN_SECS)
                return WriteRefused(NOT_READING)
            if is_overdue or not current.queued:
                return Written()
            await asyncio.sleep(POLL_SECS)

    async def write(self, data: bytes, snapshot: TerminalSnapshot) -> WriteResult:
        """Go on with a text, or press a key that `snapshot` calls for."""
        if not snapshot.intake.is_reading:
            return WriteRefused(NOT_READING)
        if data == _ENTER and _awaits_reaction(snapshot):  # the box may already be gone, and a dialog in its place
            return WriteRefused(NOT_SHOWN)
        return await self._screens.type_if_screen_unchanged(self._row_id, data, snapshot)

    async def wait_until_answerable(self) -> Answerable | NotAnswerable:
        """Wait briefly for a reaction to the last key, which may have answered the dialog that is still shown."""
        deadline = _now() + KEY_SECS
        while True:
            is_overdue = _now() >= deadline
            snapshot = await self._screens.read_screen(self._row_id)
            if isinstance(snapshot, TerminalRequestRefused):
                return NotAnswerable(snapshot.message)
            is_away = snapshot.queued or not snapshot.intake.is_reading
            if not is_away and not _awaits_reaction(snapshot):
                return Answerable()
            if is_overdue:
                return NotAnswerable(NOT_READING if is_away else NOT_SHOWN)
            await asyncio.sleep(POLL_SECS)

    def remember_text(self, text: str, inputs: int) -> None:
        """Note that all of `text` was typed, in case it stays in the input box."""
        self._typed = _TypedText(text, inputs)

    def forget_text(self) -> None:
        self._typed = None

    def has_left_text(self, text: str, snapshot: TerminalSnapshot) -> bool:
        """Return whether `text` was typed and not seen to be sent, and the user has pressed no key since."""
        return self._typed == _TypedText(text, snapshot.inputs)


def _awaits_reaction(snapshot: TerminalSnapshot) -> bool:
    intake = snapshot.intake
    return not intake.is_shown and intake.silent_secs is not None and intake.silent_secs < DRAW_SECS


def _now() -> float:
    return asyncio.get_running_loop().time()
