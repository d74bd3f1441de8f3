"""What the dashboard says about a machine whose agents it cannot see or reach at the moment."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.clock import format_age
from sot_tui.base.light_typing import NamedTuple
from sot_tui.fleet import overview
from sot_tui.fleet.values import EngineRole, RegistryReadStatus

if TYPE_CHECKING:
    from sot_tui.screens.window_state import WindowState


class MachineOutage(NamedTuple):
    """Why there is no connection to a machine, and since when."""

    name: str
    state: str
    """`connecting`, `offline` or `needs an upgrade`."""
    reason: str
    since: float
    """On this machine's clock."""
    since_there: float
    """On the other machine's clock. Its agents are shown as they were at that time."""

    def format_short_status(self, now: float) -> str:
        """Return a few words for the top bar, such as "atlas offline for 4m"."""
        return f"{self.name} {self.state}" + f" for {format_age(now - self.since)}" * (self.state == OFFLINE)

    def format_headline_and_reason(self, now: float) -> str:
        return ": ".join(filter(None, (self.format_short_status(now), self.reason.rstrip("."))))


CONNECTING, OFFLINE, NEEDS_UPGRADE = "connecting", "offline", "needs an upgrade"


def describe_machines_with_stale_data(window_state: WindowState) -> list[str]:
    """Return a short problem text, such as "atlas: locked", for each machine whose agents may be out of date.

    An agent on such a machine could be waiting for the user without the list showing it.
    """
    now, connections = window_state.local_machine_time(), window_state.connections
    problems = ["list of machines unreadable"] if connections and connections.error else []
    for name, state in window_state.machines.items():
        if state.outage:
            problems.append(state.outage.format_short_status(now))
        elif name and state.fleet.registry.reading is RegistryReadStatus.UNREADABLE:
            problems.append(f"{name}: address book unreadable")
        elif name and state.fleet.lock.is_stuck:
            problems.append(f"{name}: locked")
        elif name and state.fleet.stance is not EngineRole.HOST:
            problems.append(f"{name}: read-only")
    return problems


def format_no_waiting_agents_text(window_state: WindowState) -> str:
    """Return the text shown when no agent needs the user.

    If some machine's agents cannot be checked, the more cautious "No known needs" is used.
    """
    return (
        "No known needs" if describe_machines_with_stale_data(window_state) else overview.format_waiting_agent_count(0)
    )
