"""Keeps the worktree commands from counting an agent as running while only its last heartbeat is still recent."""

from __future__ import annotations

import os

from sot_tui.base import config
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm.registry import RegistryReadFailed
from sot_tui.fleet import scan
from sot_tui.fleet.roster import get_roster

if TYPE_CHECKING:
    from sot_tui.comm.home import CommHome
    from sot_tui.work.worktrees import WorktreeState


def find_addresses_of_ended_agents(home: CommHome) -> set[str]:
    """Return the addresses of the agents whose terminal in sot-tui is known to have ended."""
    fleet = scan.read_snapshot_of_all_agents(home, os.environ, config.load_config(os.environ, home.disk))
    if isinstance(fleet, RegistryReadFailed):
        return set()
    return {agent.address for agent in get_roster(fleet) if agent.is_registered and (agent.ended or agent.is_resting)}


def exclude_from_live_agents(states: list[WorktreeState], ended: set[str]) -> list[WorktreeState]:
    return [state._replace(live=tuple(handle for handle in state.live if handle not in ended)) for state in states]
