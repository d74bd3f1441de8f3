"""Reads a one-off snapshot of all agents for a subcommand. `fleet.as_json` defines its `--json` form."""

from __future__ import annotations

import os

from sot_tui.base import config
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm.registry import Unread
from sot_tui.fleet import look
from sot_tui.fleet.own_marks import MarksFile
from sot_tui.fleet.state import UNLISTED
from sot_tui.verbs.shared.console import tell

if TYPE_CHECKING:
    from sot_tui.comm.home import Home
    from sot_tui.fleet.own_marks import Marks
    from sot_tui.fleet.values import Fleet


def read(home: Home) -> Fleet | None:
    """Return the fleet, or None if the registry is unreadable. Prints warnings and errors to stderr."""
    settings = config.read(os.environ, home.disk)
    tell(*(f"note: {warning}" for warning in settings.warnings))
    fleet = look.fleet(home, os.environ, settings)
    if isinstance(fleet, Unread):
        tell(UNLISTED)
        return None
    tell(*(f"note: {error.sentence}" for error in fleet.faults))
    return fleet


def marks(home: Home) -> Marks:
    """Return the names that the user has given to agents."""
    return MarksFile(home, os.environ).read()
