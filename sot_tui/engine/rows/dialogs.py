"""Reads and answers the dialog on a terminal's screen. An answer goes only to the dialog that the user saw.

The screen must be the same in two reads, and is read again before each key. A dialog that does not fit is read and
answered in a taller terminal, which then gets its size back. Answers to one terminal are serialised, and each waits
until the dialog has changed, so that a key pressed twice never answers the next dialog.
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
"""Seconds that an agent has to show what a key or a new size did."""

NONE_SHOWN = "no number key answers this; answer in its terminal"
"""Why a row that is blocked cannot be answered from here."""

_REFUSE_KEY = str(NO_NUMBER)
CHANGED = "too late: that question is no longer on its screen; nothing was typed"
CUT = "the agent does not show all of the question at once; answer in its terminal"
_DRAWN = "its screen is still changing; try again"


class Dialogs:
    """The dialogs of one daemon's rows."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._turns: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    async def read(self, rows: Rows, key: str, *, whole: bool = False) -> RowDialog:
        """Return the dialog that a row shows; with `whole`, also what has no room there."""
        seen = await self.offer(rows, key, whole=whole)
        if isinstance(seen, str):
            return RowDialog(fault=seen)
        return RowDialog(seen.lines, seen.keys, "", () if seen.numbered else seen.labels, seen.cut, seen.effects)

    async def offer(self, rows: Rows, key: str, *, whole: bool) -> Offer | str:
        """Return the same with all of its answers, or why there is none."""
        lane = _lane(rows, key)
        if isinstance(lane, str):
            return lane
        try:
            async with self._shown(key, lane, whole=whole) as seen:
                return CUT if isinstance(seen, Offer) and whole and seen.cut else seen
        except LaneGone as gone:
            return gone.sentence

    async def answer(self, rows: Rows, command: AnswerDialog) -> Outcome:
        """Give an answer, if the terminal still shows the dialog that the user saw."""
        row, lane = rows.find(command.row), _lane(rows, command.row)
        if row is None:
            return Outcome(good=False, sentence=f"there is no row {command.row}; nothing was typed")
        try:
            if isinstance(lane, str):
                raise Refused(f"{CHANGED} ({lane})")  # noqa: TRY301
            offer = await self._type_answer(row.id, lane, command)
        except (LaneGone, Refused) as error:
            return Outcome(good=False, sentence=f"{row.label}: {error.sentence}")
        choice = _choice_of(offer, command.key)
        label = "Esc" if choice is None else offer.labels[choice]
        goes_on = choice is not None and offer.needs_more(choice)
        about = "finish your answer in its terminal" if goes_on else command.seen[0].strip()
        return Outcome(good=True, sentence=f"Answered “{label}” in {row.label}: {about}")

    async def _type_answer(self, row: str, lane: Lane, command: AnswerDialog) -> Offer:
        """Press the keys of an answer and return the dialog that took it. Raises Refused if none did."""
        if command.key == _REFUSE_KEY:  # refusing is safe even if a part of the dialog is out of sight
            async with self._shown(row, lane, whole=False) as offer:
                if isinstance(offer, Offer) and offer.lines == command.seen:
                    await self._choose(lane, offer, None if offer.cut else offer.refusal)
                    return offer._replace(labels=()) if offer.cut else offer
        async with self._shown(row, lane, whole=True) as offer:
            if isinstance(offer, str):
                raise Refused(f"{CHANGED} ({offer})")
            if offer.cut or offer.lines != command.seen:
                raise Refused(CUT if offer.cut else CHANGED)
            if command.key not in {*offer.keys, _REFUSE_KEY}:
                raise Refused(f"its dialog has no option {command.key}; nothing was typed")
            await self._choose(lane, offer, _choice_of(offer, command.key))
            return offer

    async def _choose(self, lane: Lane, offer: Offer, choice: int | None) -> None:
        """Move to an option and take it, or press Esc for None. Raises Refused if the dialog does not follow."""
        current = offer
        for _ in offer.labels:
            key, is_last = ("escape", True) if choice is None else current.next_key(choice)
            if reason := await lane.keys([Key(key.removeprefix("shift+"), shift=key.startswith("shift+"))]):
                raise Refused(reason)
            await self._until(lane, partial(ne, current))
            if is_last:
                return
            moved = await _twice(lane)
            if (
                isinstance(moved, str)
                or moved == current
                or (moved.matter, moved.labels) != (offer.matter, offer.labels)
            ):
                break
            current = moved
        raise Refused("its dialog did not follow the arrow keys; no answer was given")

    @asynccontextmanager
    async def _shown(self, row: str, lane: Lane, *, whole: bool) -> AsyncIterator[Offer | str]:
        """Yield a row's dialog, or why there is none, while nobody else here reads or answers it."""
        turn = self._turns.setdefault(row, asyncio.Lock())
        async with turn:
            seen = await _twice(lane)
            if isinstance(seen, str) or not (whole and seen.cut):
                yield seen
                return
            was = await lane.status()
            try:
                await lane.resize(was.cols, lane_wire.LINES[1], was.sized_by)
                await self._until(lane, lambda now: isinstance(now, Offer) and not now.cut)
                yield await _twice(lane)
            finally:
                with suppress(LaneGone):
                    stands = await _once(lane) != NONE_SHOWN
                    await lane.resize(was.cols, was.lines, was.sized_by)
                    if stands:  # until the agent has drawn it again, the next reader would find no dialog
                        await self._until(lane, lambda now: isinstance(now, Offer))

    async def _until(self, lane: Lane, is_so: Callable[[Offer | str], bool]) -> None:
        deadline = self._clock.monotonic() + DRAW_SECS
        with suppress(LaneGone):  # an answer may end the agent
            while self._clock.monotonic() < deadline and not is_so(await _once(lane)):  # noqa: ASYNC110  (another process)
                await asyncio.sleep(AGAIN_SECS / 3)


def _choice_of(offer: Offer, key: str) -> int | None:
    return offer.refusal if key == _REFUSE_KEY else int(key) - 1


def _lane(rows: Rows, key: str) -> Lane | str:
    row, lane = rows.find(key), rows.lane(key)
    if row is None:
        return f"unknown workspace: {key}"
    runs = row.phase in {Phase.STARTING, Phase.READY}  # the pane shows a first question before the run has settled
    return lane if lane and runs else f"its run is not ready yet (phase: {row.phase.value})"


async def _twice(lane: Lane) -> Offer | str:
    """Return the dialog that two reads show alike, or why there is none that could be answered."""
    first = await _once(lane)
    for _ in range(3):
        if first == NONE_SHOWN:
            return first
        await asyncio.sleep(AGAIN_SECS)
        first, before = await _once(lane), first
        if first == before != _DRAWN:
            return first
    return _DRAWN


async def _once(lane: Lane) -> Offer | str:
    shown = await lane.snapshot()
    if shown.lag or shown.synchronizing:
        return _DRAWN
    return choices.offered(shown.screen) or NONE_SHOWN
