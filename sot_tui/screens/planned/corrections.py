"""The corrections that the user can make to a plan. Each returns the request for the next preview. No I/O."""

from collections.abc import Sequence
from typing import Any

from sot_tui.agents import catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.permission_modes import EDITS_AND_CHECK, SANDBOX, USUAL
from sot_tui.fleet.planned.task_list import BY_USER, NESTINGS, RUNS, ListReport, TaskList
from sot_tui.screens.planned.defaults import TIME_LIMITS
lazy from sot_tui.engine.client import PlanTasks, TaskPlan


def _cycle[T](choices: Sequence[T], current: T) -> T:
    """Return the choice after `current`. After the last or an unknown one, return the first."""
    if current not in choices:
        return choices[0]
    return choices[(choices.index(current) + 1) % len(choices)]


def change_list(request: PlanTasks, **changes: Any) -> PlanTasks:
    """Change these fields of the request's task list."""
    source = request.source or TaskList()
    return request.replace(source=source.replace(**changes))


def choose_next_run(request: PlanTasks, reading: ListReport) -> PlanTasks:
    return change_list(request, run=_cycle(RUNS, reading.source.run))


def choose_next_nesting(request: PlanTasks, reading: ListReport) -> PlanTasks:
    return change_list(request, nested=_cycle(NESTINGS, reading.source.nested))


def toggle_line(request: PlanTasks, reading: ListReport, line: int, reason: str = "") -> PlanTasks:
    """Leave a line of the list out, or put it back. `reason` says why it is left out now; "" if it is not."""
    source = reading.source
    if reason in {"", BY_USER}:
        return change_list(request, skip=tuple({*source.skip} ^ {line}))
    # The engine left it out by a rule of its own, which `keep` overrides.
    return change_list(request, keep=(*source.keep, line))


def list_modes(request: PlanTasks, plan: TaskPlan) -> list[str]:
    # An engine that lists no agents knows neither the sandbox nor a name for the user's own mode.
    modes = [USUAL if plan.agents else ""]
    modes += (name for name, _ in catalog.get_agent_definition(request.agent).start_modes)
    if plan.can_allow_check:
        modes.append(EDITS_AND_CHECK)
    if any(get_adapter(agent.key).load_sandbox() for agent in plan.agents):
        modes.append(SANDBOX)
    return modes


def choose_next_mode(request: PlanTasks, plan: TaskPlan) -> PlanTasks:
    modes = list_modes(request, plan)
    return request.replace(mode=_cycle(modes, request.mode or modes[0]))


def _list_other_agents(request: PlanTasks, plan: TaskPlan) -> list[str]:
    return [agent for agent in plan.installed_agents if agent != request.agent]


def share_with_next_agent(request: PlanTasks, plan: TaskPlan) -> PlanTasks:
    return request.replace(shared_with=_cycle(["", *_list_other_agents(request, plan)], request.shared_with))


def give_line_to_next_agent(request: PlanTasks, plan: TaskPlan, line: int) -> PlanTasks:
    # "" leaves the task to the list's agents. In a shared list, the first of them alone is a choice too.
    choices = ["", *_list_other_agents(request, plan)]
    if request.shared_with:
        choices.append(request.agent)
    by_line = dict(request.agent_by_line)
    by_line[line] = _cycle(choices, by_line.get(line, ""))
    return request.replace(agent_by_line=tuple((number, agent) for number, agent in by_line.items() if agent))


def choose_next_time_limit(request: PlanTasks) -> PlanTasks:
    return request.replace(time_limit=_cycle(TIME_LIMITS, request.time_limit))
