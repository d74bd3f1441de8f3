"""Finds the period that the summary of the user's last absence covers."""

from sot_tui.fleet.checks import morning
from sot_tui.fleet.values.attention import Absence
lazy from sot_tui.screens.window_state import MachineState


def find_absence(machine: MachineState) -> Absence:
    """Return the user's last absence, by `machine`'s clock: the one its engine saw, or a later pause in this window."""
    absence = machine.fleet.absence
    pause = machine.dashboard.pauses.find_last(machine.dashboard.now())
    if not pause.since or (absence.since and not absence.until):
        return absence
    # The pause was timed by this machine's clock, which may differ from that of the engine.
    offset = round(machine.now() - machine.dashboard.now())
    since = pause.since + offset
    pause = Absence(since, None if pause.until is None else pause.until + offset)
    if absence.until is not None and since < absence.until:
        return absence
    # A pause in which nothing finished does not replace the summary of the absence before it.
    results = morning.list_results(machine.fleet, pause, machine.now())
    return pause if any(result.at >= since for result in results) else absence
