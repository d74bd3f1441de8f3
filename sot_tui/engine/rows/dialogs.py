"""A row's dialog, read for a person and answered by one: an answer goes only to the dialog that the person saw whole.

A screen is read twice before it is believed, and again before each key; what is not the very same is refused with the
reason. A dialog that has no room in its terminal is read and answered in a taller one, which then gets its size back.
Answers to one row are given one after the other, and the next one waits until the dialog is gone, so that a key pressed
twice never answers what comes after it.
"""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager, suppress
from functools import partial
from operator import ne
from typing import TYPE_CHECKING
from weakref import WeakValueDictionary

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

CHANGED = "that question is no longer on its screen; nothing was typed"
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
        return RowDialog(seen.lines, seen.keys, "", () if seen.numbered else seen.labels, seen.cut)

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

    async def answer(self, rows: Rows, asked: AnswerDialog) -> Outcome:
        """Give an answer in a row, if it still shows the dialog that the person saw."""
        row, lane = rows.find(asked.row), _lane(rows, asked.row)
        if row is None:
            return Outcome(good=False, sentence=f"there is no row {asked.row}; nothing was typed")
        try:
            given = f"{CHANGED} ({lane})" if isinstance(lane, str) else await self._given(row.id, lane, asked)
        except LaneGone as gone:
            given = gone.sentence
        if isinstance(given, str):
            return Outcome(good=False, sentence=f"{row.label}: {given}")
        choice = int(asked.key) - 1
        did = f"Answered “{given.labels[choice]}” in"
        about = "finish your answer in its terminal" if given.needs_more(choice) else asked.seen[0].strip()
        return Outcome(good=True, sentence=f"{did} {row.label}: {about}")

    async def _given(self, row: str, lane: Lane, asked: AnswerDialog) -> Offer | str:
        """Press the keys of an answer; return the dialog that took it, or why none did."""
        async with self._shown(row, lane, whole=True) as seen:
            if isinstance(seen, str):
                return f"{CHANGED} ({seen})"
            if seen.cut or seen.lines != asked.seen:
                return CUT if seen.cut else CHANGED
            if asked.key not in seen.keys:
                return f"its dialog has no option {asked.key}; nothing was typed"
            choice, now = int(asked.key) - 1, seen
            for _ in seen.labels:
                key, gives = now.next_key(choice)
                if refused := await lane.keys([Key(key.removeprefix("shift+"), shift=key.startswith("shift+"))]):
                    return refused
                await self._until(lane, partial(ne, now))
                if gives:
                    return seen
                after = await _twice(lane)
                if isinstance(after, str) or after == now or (after.matter, after.labels) != (seen.matter, seen.labels):
                    break
                now = after
            return "its dialog did not follow the arrow keys; no answer was given"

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
