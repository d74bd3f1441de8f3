"""Checks that the screens and logs of the running agents are still understood."""

import os

from sot_tui.base.errors import SotError
from sot_tui.comm.registry import RegistryReadFailed, read_registry
from sot_tui.fleet.reading.current import read_fleet
from sot_tui.fleet.reading.format_warnings import add_log_warnings
from sot_tui.fleet.roster import get_roster
from sot_tui.setup.doctor.finding import DoctorCheckInputs, DoctorFinding, quote_for_shell, warn


def check_screens_and_logs(subject: DoctorCheckInputs) -> list[DoctorFinding]:
    """Warn once for each problem of an agent's program, however many agents run it."""
    home = subject.home
    registry = read_registry(home)
    if isinstance(registry, RegistryReadFailed):  # other checks report this, and the error below
        return []
    try:
        fleet = add_log_warnings(read_fleet(home, os.environ, registry, is_brief=True), home, os.environ)
    except SotError:
        return []
    findings = {}
    for agent in get_roster(fleet):
        if warning := fleet.format_warnings.get(agent.id):
            name = agent.mention if agent.is_registered else agent.id
            step = f"sot-tui explain {quote_for_shell(name)}"
            findings[agent.kind, warning] = warn(f"output of {agent.kind}", warning.text, step)
    return list(findings.values())
