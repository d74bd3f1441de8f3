"""The fleet as a verb reads it, once; `fleet.as_json` says how `--json` names its parts."""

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
    """Return the fleet, having said what is wrong with the settings; None when there is none, which is said too."""
    settings = config.read(os.environ, home.disk)
    tell(*(f"note: {warning}" for warning in settings.warnings))
    seen = look.fleet(home, os.environ, settings)
    if isinstance(seen, Unread):
        tell(UNLISTED)
        return None
    tell(*(f"note: {fault.sentence}" for fault in seen.faults))
    return seen


def marks(home: Home) -> Marks:
    """Return the user's own names for the lines."""
    return MarksFile(home, os.environ).read()
