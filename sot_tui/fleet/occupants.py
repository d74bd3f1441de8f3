"""Lists which agents work in which folder, and whether they are busy. No I/O."""

from collections.abc import Mapping

from sot_tui.agents.occupant import AgentOrShellInFolder
from sot_tui.fleet.checks.current import has_ended_with_question
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.last_turn import mark_present
from sot_tui.fleet.values.states import State
lazy from sot_tui.fleet.values.fleet import Fleet

_AT_REST = frozenset({State.DONE, State.IDLE, State.ERROR, State.ENDED, State.STALE})


def list_agent_folders_and_activity(fleet: Fleet, now: float, names: Mapping[str, str]) -> list[AgentOrShellInFolder]:
    """Return every agent's folder and activity. Remote agents are included, because they may share the folder."""
    occupants = []
    for agent in get_roster(fleet):
        row = agent.row
        state = agent.status(now).state
        at_prompt = state is State.SHELL and row is not None and not row.foreground_program
        command = row.shell_command if row and (row.beside or state is State.SHELL) else ""
        at_rest = state in _AT_REST or at_prompt or has_ended_with_question(agent, now)
        folder = agent.work_folder
        if row is not None and folder == agent.root:
            folder = row.root
        if state is not State.YOU:
            occupants.append(
                AgentOrShellInFolder(
                    names.get(agent.id) or agent.mention,
                    folder,
                    agent.address,
                    row.id if row else "",
                    in_turn=agent.status(now).is_mid_turn,
                    at_rest=at_rest and not command,
                    command=command,
                    is_setting_up=agent.is_setting_up,
                    pid=agent.session.pid if agent.session else 0,
                    turn=mark_present(fleet, agent, now) if agent.id in fleet.turns else None,
                )
            )
    return occupants
