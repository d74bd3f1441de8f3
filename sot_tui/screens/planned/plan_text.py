"""The words of the plan dialog: its settings, and what to do about a warning."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.agents import catalog
from sot_tui.fleet.planned import values as topics
from sot_tui.fleet.planned.agents import TaskAgent, describe_agents, describe_modes
from sot_tui.fleet.planned.task_list import MEANINGS

if TYPE_CHECKING:
    from sot_tui.engine.client import PlanTasks, TaskPlan
    from sot_tui.fleet.planned.task_list import ListReport
    from sot_tui.fleet.planned.values import PlanWarning

_NESTED_ITEMS = "Nested items"
_SOLUTIONS = {
    topics.TRUST: "show its question",
    topics.DEPENDENCY: "run the list in order",
    topics.SANDBOX: "try again",
}
"""What the key for solving does about a warning, even if that has a remedy for the command line."""
_SOLUTIONS_WITHOUT_REMEDY = {
    topics.MODE: "use its sandbox, in which it never asks",
    topics.SETUP: "set up the project",
    topics.CHECK: "set up the project",
    topics.NESTING: "make such lines tasks",
    topics.PROSE: "leave it out",
    topics.OUTWARD: "leave it out",
    topics.RED_TEST: "give each phase one agent",
    topics.COMMAND: "send it as a command",
    topics.FILES: "attach it to the tasks",
}


def describe_solution(warning: PlanWarning, request: PlanTasks, plan: TaskPlan) -> str:
    """Return what the key for solving does about a warning, or "" if it can do nothing."""
    if warning.topic == topics.MODE and not plan.agents:  # an engine that knows no sandbox
        return "change the mode" if catalog.get_agent_definition(request.agent).start_modes else ""
    if warning.topic in _SOLUTIONS:
        return _SOLUTIONS[warning.topic]
    return "" if warning.remedy else _SOLUTIONS_WITHOUT_REMEDY.get(warning.topic, "")


def list_settings(request: PlanTasks, plan: TaskPlan, reading: ListReport) -> list[tuple[str, str]]:
    """Return the label and the description of each setting that applies to this plan."""
    agents = plan.agents or (TaskAgent(request.agent, arguments=request.arguments or (), mode=request.mode),)
    settings = [("Agent", describe_agents(agents, request.shared_with))]
    if request.source:
        settings.append(("Run", MEANINGS.get(reading.source.run, "")))
    if reading.first_nested:
        settings.append((_NESTED_ITEMS, MEANINGS.get(reading.source.nested, "")))
    limit = topics.format_time_limit(request.time_limit or 0)
    settings.append(("Time limit", f"{limit} of work for each task" if request.time_limit else "no time limit"))
    if request.tries:
        settings.append(("Tries", _describe_tries(request.tries)))
    return [*settings, ("Mode", describe_modes(agents))]


def _describe_tries(tries: int) -> str:
    if tries == 1:
        return "1 try, so a failed check waits for you"
    times = "once" if tries == 2 else f"up to {tries - 1} times"
    return f"{tries} tries, so a failed check goes back {times}"


def join_settings(settings: list[tuple[str, str]]) -> str:
    """Return the settings as one paragraph, with a label only where the description makes no sense without it."""
    return " · ".join(f"{label.lower()}: {text}" if label == _NESTED_ITEMS else text for label, text in settings)
