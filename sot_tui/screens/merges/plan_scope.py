"""Decides which tasks the merge dialog plans besides those that the user selected, and what it calls them. No I/O."""

from collections.abc import Callable, Iterable, Sequence

from sot_tui.base.records import Record
from sot_tui.fleet.queries.branch_titles import get_branch, get_title, list_tasks_below
from sot_tui.fleet.queries.combined_requests import list_tasks_of_update
from sot_tui.screens.list import accepted
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.screens.merges.model import MergeDialogModel


class PlanScope(Record):
    """The ids of the tasks that the engine is asked to plan, in the order in which they land."""

    agents: tuple[str, ...]
    unchanged: tuple[str, ...] = ()
    """Those among `agents` that changed nothing, and are only cleaned up."""
    for_request: bool = False
    """Whether they are planned as a combined pull request."""

    def record_in(self, model: MergeDialogModel, selected: Iterable[AgentListEntry]) -> None:
        """Tell the model why it has tasks that the user did not select."""
        model.is_planned_for_request = self.for_request
        model.unchanged = set(self.unchanged)
        model.carried = set()
        if self.for_request:
            model.carried = set(self.agents) - {entry.agent.id for entry in selected}


def list_tasks_of_request(fleet: Fleet, selected: Iterable[AgentListEntry], now: float) -> tuple[str, ...]:
    """Return the ids of the selected tasks, and of the others in a combined pull request with them."""
    tasks = list_tasks_of_update(fleet, [entry.agent for entry in selected], now)
    return tuple(agent.id for agent in tasks)


def list_sent_below(fleet: Fleet, selected: Iterable[AgentListEntry]) -> tuple[str, ...]:
    """Return the ids of the tasks in a combined request that the selected ones build on. They join that request."""
    agents = [entry.agent for entry in selected]
    below = (task for agent in agents for task in list_tasks_below(fleet, agent))
    sent = (task.id for task in below if task.pull_request.part and task not in agents)
    return tuple(dict.fromkeys(sent))


def list_unchanged_tasks(
    entries: Iterable[AgentListEntry], selected: Sequence[AgentListEntry], can_add: Callable[[str], bool]
) -> tuple[str, ...]:
    """Return the ids of other accepted tasks, in the same projects, that changed nothing.

    When several tasks land, these are cleaned up along with them.
    """
    if len(selected) < 2:
        return ()
    projects = {(entry.machine, entry.check.repository) for entry in selected if entry.check}
    unchanged = []
    for entry in entries:
        is_unchanged = accepted.is_accepted(entry) and accepted.has_nothing_to_merge(entry)
        is_in_same_project = entry.check is not None and (entry.machine, entry.check.repository) in projects
        if is_unchanged and is_in_same_project and can_add(entry.agent.id):
            unchanged.append(entry.agent.id)
    return tuple(unchanged)


def name_tasks(model: MergeDialogModel, fleet: Fleet, planned: Sequence[AgentListEntry]) -> None:
    """Give the model the agent list's names for the planned tasks, and for the tasks that they build on."""
    model.titled = {entry.agent.id for entry in planned if entry.label.title}
    model.names = {entry.agent.id: entry.title for entry in planned}
    below = (task for entry in planned for task in list_tasks_below(fleet, entry.agent))
    branches = ((get_branch(fleet, task), get_title(task)) for task in below)
    model.other_titles = {branch.name: title for branch, title in branches if branch}
