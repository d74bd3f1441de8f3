"""Reads the screens of terminals, and types into them. It takes no lock and changes no row."""

from collections.abc import Callable
from contextlib import suppress

from sot_tui.base.records import Record
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleUnreachable, wait_for_stable_screen
from sot_tui.engine.terminals.capsule.write_results import WriteRefused, WriteResult, WriteUnanswered
from sot_tui.engine.terminals.row import Row, TerminalPhase, TerminalRequestRefused, build_unknown_terminal_refusal
from sot_tui.engine.terminals.typist import Typist
lazy from sot_tui.base.clock import Clock
lazy from sot_tui.engine.terminals.row_table import ManagedTerminal
lazy from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
lazy from sot_tui.wake.default_colours import DefaultColours


class TerminalInputResult(Record):
    """The result of typing into an agent's terminal: the number of bytes, and whether Enter was sent."""

    count: int
    enter: str
    """`sent`, `not_sent` or `unknown` (docs/reference/socket.md)."""


class RowScreens:
    """The screens and keyboards of all rows. `find` returns the row with an id or a short name."""

    def __init__(self, find: Callable[[str], ManagedTerminal | None], clock: Clock) -> None:
        self._find = find
        self._clock = clock

    def get_typist(self, key: str) -> Typist:
        """Return the typist for a terminal's current run. That of a terminal that is gone can type nothing."""
        managed = self._find(key)
        if managed is None:
            return Typist(self, key)
        if managed.typist is None or managed.typist.run != managed.row.run:
            managed.typist = Typist(self, managed.row.id, managed.row.run)
        return managed.typist

    def get_reported_revision(self, key: str) -> int:
        """Return a screen's revision at the last check of its terminal's health, or 0. It grows with each change."""
        managed = self._find(key)
        return managed.status.revision if managed and managed.status else 0

    async def type_input(self, key: str, data: bytes, *, enter: bool) -> TerminalInputResult | TerminalRequestRefused:
        """Type bytes as the user does. With `enter`, press Enter once the screen has stopped changing.

        See docs/reference/socket.md.
        """
        managed = self._find(key)
        if managed is None:
            return build_unknown_terminal_refusal(key)
        if managed.row.phase is not TerminalPhase.READY or managed.client is None:
            return _build_not_ready_refusal(managed.row)
        client = managed.client
        try:
            error_message = await client.send_raw_input(data) if data else ""
            if error_message:
                return TerminalRequestRefused("capsule_input_failed", error_message)
        except CapsuleUnreachable as error:
            phase = (("phase", managed.row.phase.value), ("submitted", False))
            return TerminalRequestRefused("capsule_input_unknown", error.message, phase)
        if not enter:
            return TerminalInputResult(len(data), "not_sent")
        try:
            await wait_for_stable_screen(client, self._clock)
            refused = await client.send_raw_input(b"\r")
        except CapsuleUnreachable:
            return TerminalInputResult(len(data), "unknown")
        return TerminalInputResult(len(data), "not_sent" if refused else "sent")

    async def read_screen(self, key: str) -> TerminalSnapshot | TerminalRequestRefused:
        managed = self._find(key)
        if managed is None:
            return build_unknown_terminal_refusal(key)
        if managed.client is None:
            return _build_not_ready_refusal(managed.row)
        try:
            return await managed.client.fetch_screen_snapshot()
        except CapsuleUnreachable as error:
            return TerminalRequestRefused("capsule_screen_failed", error.message)

    async def type_if_screen_unchanged(
        self, key: str, data: bytes, snapshot: TerminalSnapshot, *, is_revocable: bool = False
    ) -> WriteResult:
        """Type bytes into an agent's terminal only if its screen still matches a snapshot."""
        managed = self._find(key)
        if managed is None or managed.row.phase is not TerminalPhase.READY or managed.client is None:
            return WriteRefused("the row is not ready")
        try:
            return await managed.client.type_if_screen_unchanged(data, snapshot, is_revocable=is_revocable)
        except CapsuleUnreachable:
            return WriteUnanswered()

    async def set_colours(self, key: str, colours: DefaultColours) -> None:
        managed = self._find(key)
        if managed is not None and managed.client is not None:
            with suppress(CapsuleUnreachable):
                await managed.client.set_colours(colours)

    async def take_back_text(self, key: str) -> None:
        managed = self._find(key)
        if managed is not None and managed.client is not None:
            with suppress(CapsuleUnreachable):
                await managed.client.take_back_text()


def _build_not_ready_refusal(row: Row) -> TerminalRequestRefused:
    phase = row.phase.value
    return TerminalRequestRefused("capsule_not_ready", f"capsule row not ready (phase: {phase})", (("phase", phase),))
