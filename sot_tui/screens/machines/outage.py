"""What the dashboard says about a machine whose agents it cannot see or reach at the moment."""

from sot_tui.fleet import overview
from sot_tui.fleet.values.registry import RegistryReadStatus
lazy from sot_tui.screens.window_state import DashboardState, MachineState


def describe_machines_with_stale_data(dashboard: DashboardState) -> list[str]:
    """Return a short problem text, such as "atlas: locked", for each machine whose agents may be out of date.

    An agent on such a machine could be waiting for the user without the list showing it.
    """
    now = dashboard.now()
    problems = ["list of machines unreadable"] if dashboard.machine_list_error else []
    for name, state in dashboard.machines.items():
        if state.outage:
            problems.append(state.outage.format_short_status(now))
        elif state.fleet.waiting_for:
            problems.append("waiting for the service")
        elif state.fleet.are_terminals_unknown:
            problems.append(f"{name}: agents unknown" if name else "agents unknown")
        # This machine has the empty name, and is left out here.
        elif name and state.fleet.registry.status is RegistryReadStatus.UNREADABLE:
            problems.append(f"{name}: address book unreadable")
        elif name and state.fleet.lock.is_stuck:
            problems.append(f"{name}: locked")
        elif name and not state.fleet.is_host:
            problems.append(f"{name}: read-only")
    return problems


def format_no_waiting_agents_text(machine_state: MachineState) -> str:
    """Return the text shown when no agent needs the user.

    If some machine's agents cannot be checked, the more cautious "No known needs" is used.
    """
    return (
        "No known needs"
        if describe_machines_with_stale_data(machine_state.dashboard)
        else overview.format_waiting_agent_count(0)
    )
