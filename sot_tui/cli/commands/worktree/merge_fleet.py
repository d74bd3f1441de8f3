"""Reads who is working, for a command that moves a branch. If that is unknown, the command is refused."""

import os

from sot_tui.base.errors import RefusedError
from sot_tui.comm import registry
from sot_tui.fleet import labels, occupants
from sot_tui.fleet.reading.current import read_fleet
lazy from sot_tui.agents.occupant import AgentOrShellInFolder
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.values.fleet import Fleet


def list_running_agents_and_shells(home: CommHome) -> list[AgentOrShellInFolder]:
    fleet = read_fleet_or_raise(home, is_brief=True)
    return occupants.list_agent_folders_and_activity(fleet, home.clock.now(), labels.get_display_names_by_key(fleet))


def read_fleet_or_raise(home: CommHome, *, is_brief: bool) -> Fleet:
    snapshot = registry.read_registry(home)
    if isinstance(snapshot, registry.RegistryReadFailed):
        raise RefusedError(
            "The address book could not be read, so it is not known who is working. `sot-tui doctor` says why"
        )
    fleet = read_fleet(home, os.environ, snapshot, is_brief=is_brief, waits=True)
    if fleet.are_terminals_unknown:
        raise RefusedError(
            "The background service does not answer, so it is not known who is working. `sot-tui doctor` says why"
        )
    return fleet
