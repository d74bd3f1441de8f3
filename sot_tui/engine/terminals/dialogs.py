"""Reads and answers the dialog on a terminal's screen. An answer goes only to the dialog that the user saw.

The screen must be the same in two reads, and is read again before each key. If a dialog does not fit, the terminal is
made taller while it is read and answered. Each answer takes the typist's turn, and waits until the dialog has
changed, so that a key pressed twice never answers the next dialog.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial
from operator import ne
from weakref import WeakValueDictionary

from sot_tui.agents.channels.effects import NO_NUMBER
from sot_tui.base.errors import RefusedError
from sot_tui.client.command import CommandOutcome
from sot_tui.command_types.answers import AnswerDialog, TerminalDialogContent
from sot_tui.engine.terminals.capsule import capsule_protocol
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleClient, CapsuleUnreachable
from sot_tui.engine.terminals.row import TerminalPhase
from sot_tui.engine.terminals.terminal_values import KeyPress
from sot_tui.engine.terminals.typist import Answerable, NotAnswerable, Typist
from sot_tui.wake import choices
from sot_tui.wake.choices import ParsedDialog
lazy from sot_tui.base.clock import Clock
lazy from sot_tui.engine.terminals.row_manager import RowManager

REREAD_SECS = 0.15
"""Seconds between the two reads that must be identical: several frames of any agent."""

REDRAW_SECS = 1.5
"""How long to wait for an agent to redraw after a key press or a resize."""

TURN_SECS = 5.0
"""How long an answer waits for the typist. A prompt or a notice soon gives up its turn when a dialog opens."""

NO_DIALOG = "no number key answers this; answer in its terminal"
"""The error message for a blocked row whose screen shows no recognizable dialog."""

_REFUSE_KEY = str(NO_NUMBER)
DIALOG_CHANGED = "too late: that question is no longer on its screen; nothing was typed"
DIALOG_CUT_OFF = "the agent does not show all of the question at once; answer in its terminal"
_STILL_DRAWING = "its screen is still changing; try again"


class TerminalDialogController:
    """Reads and answers the dialogs that agents show, one operation per terminal at a time."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    async def read_dialog(self, rows: RowManager, key: str, *, enlarge: bool = False) -> TerminalDialogContent:
        """Return the dialog on an agent's screen. With `enlarge`, make the terminal taller if the dialog is cut off."""
        dialog = await self.read_parsed_dialog(rows, key, enlarge=enlarge)
        if isinstance(dialog, str):
            return TerminalDialogContent(error=dialog)
        return TerminalDialogContent.from_parsed(dialog)

    async def read_parsed_dialog(self, rows: RowManager, key: str, *, enlarge: bool) -> ParsedDialog | str:
        """Return the dialog on an agent's screen, parsed with all of its options, or an error message."""
        client = _get_capsule_client(rows, key)
        if isinstance(client, str):
            return client
        try:
            async with self._lock_and_read_dialog(key, client, enlarge=enlarge) as dialog:
                if isinstance(dialog, ParsedDialog) and enlarge and dialog.is_truncated:
                    return DIALOG_CUT_OFF
                return dialog
        except CapsuleUnreachable as error:
            return error.message

    async def answer_dialog(self, rows: RowManager, command: AnswerDialog) -> CommandOutcome:
        """Answer a dialog, if the terminal still shows the one that the user saw."""
        row = rows.find_terminal(command.row)
        client = _get_capsule_client(rows, command.row)
        if row is None:
            return CommandOutcome(succeeded=False, message=f"there is no agent {command.row}; nothing was typed")
        try:
            if isinstance(client, str):
                raise RefusedError(f"{DIALOG_CHANGED} ({client})")  # noqa: TRY301
            async with _take_turn(rows.screens.get_typist(row.id)):
                parsed = await self._type_answer(row.id, client, command)
        except (CapsuleUnreachable, RefusedError) as error:
            return CommandOutcome.about_agent("", row.label, f": {error.message}", succeeded=False)
        choice = _find_option_index(parsed, command.key)
        label = "Esc" if choice is None else parsed.labels[choice]
        needs_more = choice is not None and parsed.does_option_keep_dialog_open(choice)
        detail = "finish your answer in its terminal" if needs_more else command.seen[0].strip()
        return CommandOutcome.about_agent(f"Answered “{label}” in ", row.label, f": {detail}", succeeded=True)

    async def _type_answer(self, row: str, client: CapsuleClient, command: AnswerDialog) -> ParsedDialog:
        """Press the keys for an answer and return the answered dialog. Raises RefusedError if it was not answered."""
        if command.key == _REFUSE_KEY:  # refusing is safe even if part of the dialog is cut off
            async with self._lock_and_read_dialog(row, client, enlarge=False) as parsed:
                if isinstance(parsed, ParsedDialog) and parsed.lines == command.seen:
                    await self._select_option(client, parsed, None if parsed.is_truncated else parsed.deny_option_index)
                    return parsed.replace(labels=()) if parsed.is_truncated else parsed
        async with self._lock_and_read_dialog(row, client, enlarge=True) as parsed:
            if isinstance(parsed, str):
                raise RefusedError(f"{DIALOG_CHANGED} ({parsed})")
            if parsed.is_truncated or parsed.lines != command.seen:
                raise RefusedError(DIALOG_CUT_OFF if parsed.is_truncated else DIALOG_CHANGED)
            if command.key not in {*parsed.option_number_keys, _REFUSE_KEY}:
                raise RefusedError(f"its dialog has no option {command.key}; nothing was typed")
            await self._select_option(client, parsed, _find_option_index(parsed, command.key))
            return parsed

    async def _select_option(self, client: CapsuleClient, parsed: ParsedDialog, choice: int | None) -> None:
        """Move to a dialog's option and select it. If the option is None, press Esc instead.

        Raises RefusedError if the keys have no effect.
        """
        current = parsed
        for _ in parsed.labels:  # no option is more key presses away than there are options
            key, is_last = ("escape", True) if choice is None else current.next_key_to_select_option(choice)
            key_press = KeyPress(key.removeprefix("shift+"), shift=key.startswith("shift+"))
            error = await client.send_keys([key_press])
            if error:
                raise RefusedError(error)
            await self._wait_for_dialog(client, partial(ne, current))
            if is_last:
                return
            moved = await _read_stable_dialog(client)
            # Only the selection may have moved. Anything else is another dialog, which must not get the next key.
            if isinstance(moved, str) or moved == current or (moved.body, moved.labels) != (parsed.body, parsed.labels):
                break
            current = moved
        raise RefusedError("its dialog did not follow the arrow keys; no answer was given")

    @asynccontextmanager
    async def _lock_and_read_dialog(
        self, row: str, client: CapsuleClient, *, enlarge: bool
    ) -> AsyncIterator[ParsedDialog | str]:
        """Yield the dialog on an agent's screen or an error message, while holding that terminal's dialog lock."""
        lock = self._locks.setdefault(row, asyncio.Lock())
        async with lock:
            dialog = await _read_stable_dialog(client)
            if isinstance(dialog, str) or not (enlarge and dialog.is_truncated):
                yield dialog
                return
            status = await client.fetch_terminal_status()
            try:
                await client.resize(status.cols, capsule_protocol.LINES[1], status.sized_by)
                await self._wait_for_dialog(
                    client, lambda current: isinstance(current, ParsedDialog) and not current.is_truncated
                )
                yield await _read_stable_dialog(client)
            finally:
                with suppress(CapsuleUnreachable):
                    is_still_open = await _read_dialog_on_agent_screen(client) != NO_DIALOG
                    await client.resize(status.cols, status.lines, status.sized_by)
                    if is_still_open:  # wait for the redraw, or the next reader would find no dialog
                        await self._wait_for_dialog(client, lambda current: isinstance(current, ParsedDialog))

    async def _wait_for_dialog(self, client: CapsuleClient, condition: Callable[[ParsedDialog | str], bool]) -> None:
        deadline = self._clock.monotonic() + REDRAW_SECS
        with suppress(CapsuleUnreachable):  # an answer may end the agent
            while self._clock.monotonic() < deadline and not condition(await _read_dialog_on_agent_screen(client)):  # noqa: ASYNC110  (polls another process)
                await asyncio.sleep(REREAD_SECS / 3)


@asynccontextmanager
async def _take_turn(typist: Typist) -> AsyncIterator[None]:
    """Hold the typist's turn, from when the screen is up to date. Raises RefusedError if that takes too long."""
    try:
        async with asyncio.timeout(TURN_SECS):
            await typist.turn.acquire()
    except TimeoutError:
        raise RefusedError("something else is being typed there; try again") from None
    try:
        match await typist.wait_until_answerable():
            case Answerable():
                yield
            case NotAnswerable(reason):
                raise RefusedError(f"{reason}; no answer was given")
    finally:
        typist.turn.release()


def _find_option_index(dialog: ParsedDialog, key: str) -> int | None:
    return dialog.deny_option_index if key == _REFUSE_KEY else int(key) - 1


def _get_capsule_client(rows: RowManager, key: str) -> CapsuleClient | str:
    """Return the connection to a running terminal, or an error message."""
    row = rows.find_terminal(key)
    client = rows.get_capsule_client(key)
    if row is None:
        return f"unknown workspace: {key}"
    # An agent may ask a question while it is still starting.
    is_running = row.phase in {TerminalPhase.STARTING, TerminalPhase.READY}
    return client if client and is_running else f"its run is not ready yet (phase: {row.phase.value})"


async def _read_stable_dialog(client: CapsuleClient) -> ParsedDialog | str:
    """Read the screen until two consecutive reads show the same dialog. Return that dialog, or an error message."""
    current = await _read_dialog_on_agent_screen(client)
    for _ in range(3):
        if current == NO_DIALOG:
            return current
        await asyncio.sleep(REREAD_SECS)
        previous = current
        current = await _read_dialog_on_agent_screen(client)
        if current == previous and current != _STILL_DRAWING:
            return current
    return _STILL_DRAWING


async def _read_dialog_on_agent_screen(client: CapsuleClient) -> ParsedDialog | str:
    """Return the dialog on the screen, or `_STILL_DRAWING` or `NO_DIALOG`."""
    snapshot = await client.fetch_screen_snapshot()
    if snapshot.lag or snapshot.synchronizing:
        return _STILL_DRAWING
    return choices.parse_dialog(snapshot.screen) or NO_DIALOG
