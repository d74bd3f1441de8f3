"""Chooses what the message line says."""

from sot_tui.engine.client import CommandOutcome
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.checks.line_text import describe_unchecked_tasks
from sot_tui.screens.merges.progress_text import format_merge_queue_status
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.screens.window_state import DashboardState, MachineState

MESSAGE_SECS = 8.0
"""How long an outcome stays on the message line: long enough to read twice, but gone before it is stale."""
_SERVICE_ADVICE = {
    "watch": "the list may be up to two seconds late",
    "look": "the list may be out of date; run sot-tui doctor",
    "mail": "message counts may be out of date; run sot-tui doctor",
    "home": "run sot-tui doctor",
    "log": "events are shown here but not saved",
    "checks": "no turn is checked until this is fixed",
    "merges": "queued merges wait until this is fixed",
    "operator": "you cannot send or receive messages for now",
    "socket": "other windows are read-only for now",
}
"""For each background service, what its failure means for the user or how to fix it."""


def choose_status_message(
    machine: MachineState, *, in_list: bool, ignored: CommandOutcome | None = None
) -> CommandOutcome | None:
    """Return the status message to show: a recent result, an engine error, the merge queue or a setup hint.

    `ignored` is a command result that the calling screen does not want to show.
    """
    dashboard = machine.dashboard
    if dashboard.last_outcome is not None and dashboard.last_outcome is not ignored:
        age = dashboard.now() - dashboard.last_outcome_at
        if 0 <= age < MESSAGE_SECS:
            return dashboard.last_outcome
    if machine.fleet.waiting_for:
        return CommandOutcome.failure(describe_wait(machine.fleet))
    if machine.fleet.service_failures:
        return CommandOutcome.failure(_describe_service_failures(machine.fleet))
    if dashboard.key_warnings:
        first, *rest = dashboard.key_warnings
        more = f" · {len(rest)} more: run sot-tui doctor" if rest else ""
        return CommandOutcome(succeeded=False, message=first + more)
    return _find_status_message_for_list(dashboard) if in_list else None


def describe_wait(fleet: Fleet) -> str:
    return f"{fleet.waiting_for}. What is shown may be old. Esc cancels an action that waits"


def _describe_service_failures(fleet: Fleet) -> str:
    """Describe the last of the engine's failed services, and count the others."""
    *others, failure = fleet.service_failures
    parts = [f"{failure.service}: {failure.message}"]
    if failure.service in _SERVICE_ADVICE:
        parts.append(_SERVICE_ADVICE[failure.service])
    if others:
        parts.append(f"{len(others)} more: {key_label_for('events')} lists them")
    return " · ".join(parts)


def _find_status_message_for_list(dashboard: DashboardState) -> CommandOutcome | None:
    """Return a merge's status, why checks could not run or, until the user has run a command, the setup hint."""
    for machine in dashboard.machines.values():
        status = format_merge_queue_status(machine.fleet, machine.now(), machine.find_agent_list_entry)
        if status:
            return status
    unchecked = describe_unchecked_tasks(dashboard.all_agents)
    if unchecked:
        return CommandOutcome(succeeded=False, message=unchecked)
    is_hint_due = bool(dashboard.setup_hints) and dashboard.last_outcome is None
    if is_hint_due and not dashboard.has_no_agents:
        return CommandOutcome(succeeded=True, message=dashboard.setup_hint_text)
    return None
