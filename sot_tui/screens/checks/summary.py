"""The summary of the user's last absence: which period it covers, and its banner above the list."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.content import Content

from sot_tui.fleet.checks import morning
from sot_tui.fleet.status.attention import get_reason_agent_needs_user
from sot_tui.fleet.values import Absence
from sot_tui.screens import show
from sot_tui.screens.actions import key_label_for

if TYPE_CHECKING:
    from sot_tui.screens.window_state import WindowState


def find_absence(machine: WindowState) -> Absence:
    """Return the last absence by a machine's clock: that which its engine saw, or a later pause in this window."""
    absence, pause = machine.fleet.absence, machine.local_machine_state.pauses.find_last(machine.local_machine_time())
    if not pause.since or (absence.since and not absence.until):
        return absence
    offset = round(machine.now() - machine.local_machine_time())
    pause = Absence(pause.since + offset, pause.until and pause.until + offset)
    if pause.since < absence.until:
        return absence
    results = morning.list_results(machine.fleet, pause, machine.now())
    return pause if any(result.at >= pause.since for result in results) else absence


def format_summary_banner(state: WindowState, width: int) -> Content:
    """Return the counts of all machines. Empty once nothing from that time needs the user."""
    results: list[morning.TaskResult] = []
    absences, names, is_needed = [], [], False
    for machine in state.machines.values():
        fleet, now = machine.fleet, machine.now()
        if morning.has_tasks(fleet) and (found := morning.list_results(fleet, absence := find_absence(machine), now)):
            results += found
            absences.append(absence)
            names.append(machine.machine)
            recent = (result.agent for result in found if result.agent and result.at >= int(absence.since))
            is_needed = is_needed or any(get_reason_agent_needs_user(fleet, agent, now) for agent in recent)
    if not is_needed:
        return Content("")
    places = f", on {' and '.join(name or 'this machine' for name in names)}" * any(names)
    lines = [show.make_sanitized_content(f"{morning.format_absence(absences[0], state.now())}{places}:")]
    phrases = [
        Content.styled(text, "b")
        for text in (*morning.format_counts(results), morning.format_total_cost(results))
        if text
    ]
    if any(result.outcome is morning.TaskOutcome.PASSED for result in results):
        phrases.append(Content.styled(f"{key_label_for('changes')} reads them", "$second"))
    for phrase in phrases:
        if lines[-1].cell_length + phrase.cell_length + 2 <= width:
            lines[-1] += Content("  ") + phrase
        else:
            lines.append(phrase)
    return Content("\n").join(lines)
