"""Finds the agents whose changes are one piece of work, because they share a checkout. No I/O."""

from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.terminals import classify_terminal_program
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet


def list_agents_in_checkout(fleet: Fleet, top: str) -> list[AgentView]:
    """Return the agents that work in a checkout or one of its folders. Shells and the user are left out."""

    def works_there(agent: AgentView) -> bool:
        is_user = agent.is_registered and agent.address == fleet.operator
        is_shell = not agent.kind and classify_terminal_program(agent.row) == "shell"
        if is_user or is_shell or not agent.is_local:
            return False
        git = fleet.git.get(agent.work_folder)
        return top == (git.top if git else agent.work_folder)

    return [agent for agent in get_roster(fleet) if works_there(agent)]


def list_authors(fleet: Fleet, agent: AgentView | None, top: str, *, is_commit: bool) -> list[AgentView]:
    """Return the agents whose work a merge holds. A commit in a main checkout holds that of all who share it."""
    sharing = list_agents_in_checkout(fleet, top) if is_commit else []
    return sharing or ([agent] if agent else [])
