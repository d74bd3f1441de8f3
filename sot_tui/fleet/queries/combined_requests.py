"""Which tasks are in the same combined pull request. No I/O."""

from collections.abc import Sequence

from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.lifecycle.status import decide_agent_phase
from sot_tui.fleet.queries.branch_titles import list_tasks_below
from sot_tui.fleet.roster import get_roster
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet


def list_tasks_of_update(fleet: Fleet, chosen: Sequence[AgentView], now: float) -> list[AgentView]:
    """Return `chosen` with the other tasks of their pull requests, which an update must build again.

    A follower goes into the request that has the work below it. Those that were sent keep their order, and new ones
    follow. A task that has been rejected since is left out.
    """
    related = (task for agent in chosen for task in (agent, *list_tasks_below(fleet, agent)))
    branches = {agent.pull_request.part.branch for agent in related if agent.pull_request.part}

    def leaves(agent: AgentView) -> bool:
        return agent.pull_request.part is not None and decide_agent_phase(fleet, agent, now).phase is Phase.REJECTED

    by_folder = {agent.work_folder: agent for agent in chosen if not leaves(agent)}
    for agent in get_roster(fleet) if branches else ():
        part = agent.pull_request.part
        if part and part.branch in branches and not leaves(agent):
            by_folder.setdefault(agent.work_folder, agent)
    if not by_folder:
        return list(chosen)  # their plans say why nothing can be sent
    sent = {agent.id: agent.pull_request.part.position for agent in by_folder.values() if agent.pull_request.part}
    return sorted(by_folder.values(), key=lambda agent: (agent.id not in sent, sent.get(agent.id, 0)))
