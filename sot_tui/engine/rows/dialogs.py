"""Reads and answers the dialog on a terminal's screen. An answer goes only to the dialog that the user saw.

The screen must be the same in two reads, and is read again before each key. If a dialog does not fit, the terminal is
made taller while it is read and answered. Answers to one terminal are serialised, and each waits until the dialog has
changed, so that a key pressed twice never answers the next dialog.
"""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager, suppress
from functools import partial
from operator import ne
from typing import TYPE_CHECKING
from weakref import WeakValueDictionary

from sot_tui.agents.doors.effects import NO_NUMBER
from sot_tui.base.errors import Refused
from sot_tui.engine.client import AnswerDialog, Outcome, RowDialog
from sot_tui.engine.rows import lane_wire
from sot_tui.engine.rows.lane_client import Lane, LaneGone
from sot_tui.engine.rows.row import Phase
from sot_tui.engine.rows.terminal_values import Key
from sot_tui.wake import choices
from sot_tui.wake.choices import Offer

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable

    from sot_tui.base.clock import Clock
    from sot_tui.engine.rows.supervisor import Rows

AGAIN_SECS = 0.15
"""Seconds between the two reads that must be identical: several frames of any agent."""

DRAW_SECS = 1.5
"""How long to wait for an agent to redraw after a key press or a resize."""

NONE_SHOWN = "no number key answers this; answer in its terminal"
"""The error message for a blocked row whose screen shows no recognizable dialog."""

_REFUSE_KEY = str(NO_NUMBER)
CHANGED = "too late: that question is no longer on its screen; nothing was typed"
CUT = "the agent does not show all of the question at once; answer in its terminal"
_DRAWN = "its screen is still changing; try again"


class Dialogs:
    """Reads and answers the dialogs that agents show in their terminals, one operation per row at a time."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._turns: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    async def read(self, rows: Rows, key: str, *, whole: bool = False) -> RowDialog:
        """Return the dialog that a row shows. With `enlarge`, make the terminal taller if the dialog is cut off."""
        dialog = await self.offer(rows, key, whole=whole)
        if isinstance(dialog, str):
            return RowDialog(fault=dialog)
        return RowDialog(
            dialog.lines, dialog.keys, "", () if dialog.numbered else dialog.labels, dialog.cut, dialog.effects
        )

    async def offer(self, rows: Rows, key: str, *, whole: bool) -> Offer | str:
        """Return a row's parsed dialog with all of its options, or an error message."""
        client = _lane(rows, key)
        if isinstance(client, str):
            return client
        try:
            async with self._shown(key, client, whole=whole) as dialog:
                return CUT if isinstance(dialog, Offer) and whole and dialog.cut else dialog
        except LaneGone as error:
            return error.sentence

    async def answer(self, rows: Rows, command: AnswerDialog) -> Outcome:
        """Answer a dialog, if the terminal still shows the one that the user saw."""
        row, client = rows.find(command.row), _lane(rows, command.row)
        if row is None:
            return Outcome(good=False, sentence=f"there is no agent {command.row}; nothing was typed")
        try:
            if isinstance(client, str):
                raise Refused(f"{CHANGED} ({client})")  # noqa: TRY301
            offer = await self._type_answer(row.id, client, command)
        except (LaneGone, Refused) as error:
            return Outcome(good=False, sentence=f"{row.label}: {error.sentence}")
        choice = _choice_of(offer, command.key)
        label = "Esc" if choice is None else offer.labels[choice]
        needs_more = choice is not None and offer.needs_more(choice)
        detail = "finish your answer in its terminal" if needs_more else command.seen[0].strip()
        return Outcome(good=True, sentence=f"Answered “{label}” in {row.label}: {detail}")

    async def _type_answer(self, row: str, client: Lane, command: AnswerDialog) -> Offer:
        """Press the keys for an answer and return the answered dialog. Raises Refused if it was not answered."""
        if command.key == _REFUSE_KEY:  # refusing is safe even if part of the dialog is cut off
            async with self._shown(row, client, whole=False) as offer:
                if isinstance(offer, Offer) and offer.lines == command.seen:
                    await self._choose(client, offer, None if offer.cut else offer.refusal)
                    return offer._replace(labels=()) if offer.cut else offer
        async with self._shown(row, client, whole=True) as offer:
            if isinstance(offer, str):
                raise Refused(f"{CHANGED} ({offer})")
            if offer.cut or offer.lines != command.seen:
                raise Refused(CUT if offer.cut else CHANGED)
            if command.key not in {*offer.keys, _REFUSE_KEY}:
                raise Refused(f"its dialog has no option {command.key}; nothing was typed")
            await self._choose(client, offer, _choice_of(offer, command.key))
            return offer

    async def _choose(self, client: Lane, offer: Offer, choice: int | None) -> None:
        """Navigate to an option and select it, or press Esc for None. Raises Refused if the keys have no effect."""
        current = offer
        for _ in offer.labels:
            key, is_last = ("escape", True) if choice is None else current.next_key(choice)
            if reason := await client.keys([Key(key.removeprefix("shift+"), shift=key.startswith("shift+"))]):
                raise Refused(reason)
            await self._until(client, partial(ne, current))
            if is_last:
                return
            moved = await _twice(client)
            if (
                isinstance(moved, str)
                or moved == current
                or (moved.matter, moved.labels) != (offer.matter, offer.labels)
            ):
                break
            current = moved
        raise Refused("its dialog did not follow the arrow keys; no answer was given")

    @asynccontextmanager
    async def _shown(self, row: str, client: Lane, *, whole: bool) -> AsyncIterator[Offer | str]:
        """Yield a row's dialog or an error message, while holding the row's dialog lock."""
        lock = self._turns.setdefault(row, asyncio.Lock())
        async with lock:
            dialog = await _twice(client)
            if isinstance(dialog, str) or not (whole and dialog.cut):
                yield dialog
                return
            status = await client.status()
            try:
                await client.resize(status.cols, lane_wire.LINES[1], status.sized_by)
                await self._until(client, lambda current: isinstance(current, Offer) and not current.cut)
                yield await _twice(client)
            finally:
                with suppress(LaneGone):
                    is_still_open = await _once(client) != NONE_SHOWN
                    await client.resize(status.cols, status.lines, status.sized_by)
                    if is_still_open:  # wait for the redraw, or the next reader would find no dialog
                        await self._until(client, lambda current: isinstance(current, Offer))

    async def _until(self, client: Lane, condition: Callable[[Offer | str], bool]) -> None:
        deadline = self._clock.monotonic() + DRAW_SECS
        with suppress(LaneGone):  # an answer may end the agent
            while self._clock.monotonic() < deadline and not condition(await _once(client)):  # noqa: ASYNC110  (polls another process)
                await asyncio.sleep(AGAIN_SECS / 3)


def _choice_of(offer: Offer, key: str) -> int | None:
    return offer.refusal if key == _REFUSE_KEY else int(key) - 1


def _lane(rows: Rows, key: str) -> Lane | str:
    row, client = rows.find(key), rows.lane(key)
    if row is None:
        return f"unknown workspace: {key}"
    is_running = row.phase in {Phase.STARTING, Phase.READY}  # an agent may ask a question while still starting
    return client if client and is_running else f"its run is not ready yet (phase: {row.phase.value})"


async def _twice(client: Lane) -> Offer | str:
    """Return the dialog once two consecutive reads match, or an error message."""
    current = await _once(client)
    for _ in range(3):
        if current == NONE_SHOWN:
            return current
        await asyncio.sleep(AGAIN_SECS)
        current, previous = await _once(client), current
        if current == previous != _DRAWN:
            return current
    return _DRAWN


async def _once(client: Lane) -> Offer | str:
    snapshot = await client.snapshot()
    if snapshot.lag or snapshot.synchronizing:
        return _DRAWN
    return choices.offered(snapshot.screen) or NONE_SHOWN
