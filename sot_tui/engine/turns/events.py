"""Runs the engine's one `TurnTracker`, and hands its events to the services that listen.

    with core.turns.listen(Turn.ENDED) as events:
        while event := await events.get():
            ...

Tracking begins with the first listener or question.
"""

import asyncio
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager

from sot_tui.engine.service_supervisor import wait_for_next_poll
from sot_tui.fleet.turns.events import Turn, TurnEvent, TurnTracker
lazy from sot_tui.base.clock import Clock
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

PAUSE_SECS = 0.05
"""The pause after each comparison, so that a burst of changes is handled once."""
_MANY_AGENTS = 100
"""Beyond this many, the pause grows with the cost of a comparison."""


class TurnEvents:
    """Each listener has a queue of its own, so one that is slow or fails affects no other."""

    def __init__(self, get_fleet: Callable[[], Fleet], clock: Clock) -> None:
        self._get_fleet = get_fleet
        self._clock = clock
        self._changed = asyncio.Event()
        self._listeners: dict[asyncio.Queue[TurnEvent], tuple[Turn, ...]] = {}
        self._tracker: TurnTracker | None = None
        self._inherited_rows: Collection[str] = ()

    @contextmanager
    def listen(self, *kinds: Turn) -> Iterator[asyncio.Queue[TurnEvent]]:
        """Yield a queue that receives the events of these kinds from now on."""
        self._track(*kinds)
        queue: asyncio.Queue[TurnEvent] = asyncio.Queue()
        self._listeners[queue] = kinds
        try:
            yield queue
        finally:
            del self._listeners[queue]

    def is_in_turn(self, agent: AgentView) -> bool:
        """Return whether the agent has begun a turn whose end has not been reported yet."""
        tracker = self._tracker
        if tracker is None or not tracker.is_current(self._get_fleet(), self._clock.now()):
            tracker = self._track()
        return tracker.is_in_turn(agent)

    def _track(self, *kinds: Turn) -> TurnTracker:
        """Bring the tracker up to date, starting it if necessary."""
        if self._tracker is None:
            fleet = self._get_fleet()
            self._tracker = TurnTracker(fleet, self._clock.now(), {*self._inherited_rows, *fleet.rows}, {Turn.ENDED})
        self._tracker.kinds.update(kinds)
        self._publish()
        self._changed.set()  # the next deadline may be earlier now
        return self._tracker

    def note_fleet_change(self) -> None:
        if self._tracker:
            self._changed.set()

    def take_over_terminals(self, rows: Collection[str]) -> None:
        """Note that this engine now runs these terminals. What they already show was an earlier engine's to report."""
        self._inherited_rows = rows
        if self._tracker:
            self._tracker.ignore_the_past(self._clock.now(), rows)

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        """Publish events until cancelled."""
        while True:
            self._changed.clear()
            self._publish()
            mark_healthy()
            await asyncio.sleep(PAUSE_SECS * max(1, len(self._get_fleet().registry_entries) / _MANY_AGENTS))
            if self._tracker:
                await wait_for_next_poll(self._tracker.due_at - self._clock.now(), self._changed)
            else:
                await self._changed.wait()

    def _publish(self) -> None:
        if self._tracker is None:
            return
        for event in self._tracker.update(self._get_fleet(), self._clock.now()):
            for queue, kinds in self._listeners.items():
                if event.kind in kinds:
                    queue.put_nowait(event)
