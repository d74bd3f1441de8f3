"""Counts the free *places*: the `max_working` slots for agents that work at the same time."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.base.records import Record
from sot_tui.fleet.planned import readiness
from sot_tui.fleet.planned.values import STARTING_NOTE
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.last_turn import get_turn, mark_present
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView

RESERVATION_SECS = 10.0
"""How long an agent may look idle between a delivered prompt and its turn."""


class _Reservation(Record):
    made_after: TurnMark
    deadline: float
    """On the monotonic clock."""


class Places:
    """The one count from which tasks, waiting prompts, mail and allowed requests get their places.

    It keeps the reservations for work that is about to begin, and stores none of them.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._clock = core.home.clock
        self._expected: dict[str, _Reservation] = {}
        """By agent id."""
        self._unsaved_starts: set[str] = set()

    def expect_turn(self, agent_id: str) -> None:
        """Keep an agent's place until the prompt that it was just given shows in its state."""
        fleet = self._core.fleet
        agent = get_roster(fleet).find(agent_id)
        mark = mark_present(fleet, agent, self._clock.now()) if agent else TurnMark()
        self._expected[agent_id] = _Reservation(mark, self._clock.monotonic() + RESERVATION_SECS)

    @contextmanager
    def reserving_for_starts(self, task_ids: Iterable[str]) -> Iterator[None]:
        """Keep the places of planned tasks while their start is saved, which the fleet shows only afterwards."""
        self._unsaved_starts = set(task_ids)
        try:
            yield
        finally:
            self._unsaved_starts = set()

    def count_free_places(self, *, without: str = "") -> int:
        """Return how many more agents may work now. The result is negative if too many already do.

        A place is taken by a busy agent, by a task that is starting, and by a reservation. This call also renews and
        ends the reservations. The agent `without` is not counted, so that it can ask for its own place.
        """
        now = self._clock.now()
        mono = self._clock.monotonic()
        fleet = self._core.fleet
        roster = get_roster(fleet)
        busy = {agent.id for agent in roster if readiness.takes_a_place(fleet, agent, now)}
        for agent_id in {*busy, *self._expected}:
            agent = roster.find(agent_id)
            deadline = self._expected[agent_id].deadline if agent_id in self._expected else float("-inf")
            # Between the delivery of a queued prompt and the start of its turn, the agent will look idle.
            if agent and agent_id in busy and agent.queue.due_prompts:
                self.expect_turn(agent_id)
            elif mono > deadline or (agent and self._has_expected_turn_begun(agent, now)):
                self._expected.pop(agent_id, None)
        starting = {task.id for task in fleet.planned_tasks.values() if task.note == STARTING_NOTE}
        taken = {*busy, *self._expected, *starting, *self._unsaved_starts} - {without}
        return int(self._core.settings.config.values["max_working"]) - len(taken)

    def claim_place(self, agent_id: str) -> bool:
        """Reserve a place for an agent's next turn, or renew its reservation. Return False if none is free."""
        has_place = self.count_free_places(without=agent_id) > 0 or agent_id in self._expected
        if has_place:
            self.expect_turn(agent_id)
        return has_place

    def _has_expected_turn_begun(self, agent: AgentView, now: float) -> bool:
        """A short turn may never be seen as working, but it has a number once it is over."""
        turn = get_turn(agent, now)
        has_finished = turn.has_finished and turn.mark.is_after(self._expected[agent.id].made_after)
        return has_finished or agent.status(now).is_mid_turn
