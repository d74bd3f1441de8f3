"""Turns a capsule's snapshot into what the wake's rules judge."""

from sot_tui.agents import terminal_status
from sot_tui.wake.policy import TerminalObservation
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.engine.terminals.terminal_values import TerminalSnapshot


def build_terminal_observation(snapshot: TerminalSnapshot, definition: AgentDefinition) -> TerminalObservation:
    return TerminalObservation(
        screen=snapshot.screen,
        lag=snapshot.lag,
        synchronizing=snapshot.synchronizing,
        queued=snapshot.queued,
        user_idle_s=snapshot.person_s,
        report=terminal_status.terminal_status_to_status_report(snapshot.signs, definition),
        intake=snapshot.intake,
        quiet_s=snapshot.quiet_s,
    )
