"""Lets one task of a list find out whether its agent starts, before the others run into the same screen. No I/O."""

from collections.abc import Iterable
from operator import attrgetter

from sot_tui.fleet.planned.task_file import RUNNING, STARTING, StoredTask
from sot_tui.fleet.roster import get_roster
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.planned.values import PlannedTask
lazy from sot_tui.fleet.values.fleet import Fleet

_get_agent_and_list = attrgetter("agent", "project", "planned_at")


def awaits_first_prompt(agent: AgentView) -> bool:
    """Return whether a planned task's agent has yet to take the task."""
    task = agent.task
    return task is not None and any(prompt.id == task.prompt_id for prompt in agent.queue.prompts)


def is_starting_up(agent: AgentView) -> bool:
    """Return whether only the agent's own start stands between it and its task."""
    return awaits_first_prompt(agent) and not (agent.end_reason or agent.queue.pause_reason)


class FirstStarts:
    """Knows which agents of which lists are starting for the first time, in one snapshot of the fleet."""

    def __init__(self, fleet: Fleet, tasks: Iterable[StoredTask]) -> None:
        self._under_way = set[object]()
        self._over = set[object]()
        roster = get_roster(fleet)
        for stored in tasks:
            agent = roster.find_in_terminal(stored.row) if stored.row else None
            if stored.stage == STARTING or (agent and is_starting_up(agent)):
                self.add(stored.task)
            elif stored.stage == RUNNING:
                self._over.add(_get_agent_and_list(stored.task))

    def add(self, task: PlannedTask) -> None:
        self._under_way.add(_get_agent_and_list(task))

    def must_wait(self, task: PlannedTask) -> bool:
        key = _get_agent_and_list(task)
        return key in self._under_way and key not in self._over
