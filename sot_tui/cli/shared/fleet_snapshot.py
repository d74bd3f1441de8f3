"""Reads a one-off snapshot of all agents for a subcommand. `fleet.as_json` defines its `--json` form."""

import os

from sot_tui.base import config
from sot_tui.cli.shared.console import print_stderr
from sot_tui.comm.registry import RegistryReadFailed, read_registry
from sot_tui.fleet.from_registry import REGISTRY_UNREADABLE
from sot_tui.fleet.reading.current import read_fleet
from sot_tui.fleet.user_marks import UserMarks, UserPreferencesFile
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.values.fleet import Fleet


def read_all_agent_states(home: CommHome) -> Fleet | None:
    """Return the state of all agents, or None if the registry is unreadable. Prints problems to stderr."""
    settings = config.load_config(os.environ, home.disk)
    print_stderr(*(f"note: {warning}" for warning in settings.warnings))
    snapshot = read_registry(home)
    if isinstance(snapshot, RegistryReadFailed):
        print_stderr(REGISTRY_UNREADABLE)
        return None
    fleet = read_fleet(home, os.environ, snapshot)
    print_faults(fleet)
    return fleet


def print_faults(fleet: Fleet) -> None:
    """Print what the fleet may lack. A command reports mistakes in the settings from its own reading of them."""
    print_stderr(
        *(f"note: {fault.message}" for fault in fleet.service_failures if not fault.service.startswith("settings"))
    )


def read_user_given_agent_names(home: CommHome) -> UserMarks:
    """Return the names, notes and flags that the user has set on agents."""
    return UserPreferencesFile(home, os.environ).read()
