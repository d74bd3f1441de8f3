"""Describes the program in one of sot-tui's terminals. No I/O."""

from sot_tui.agents import catalog
from sot_tui.base.clock import is_within
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.fleet.values.terminals import RowSnapshot

ENDED_BY_USER = "ended at the dashboard"
"""Part of `RowSnapshot.end_reason`. It is fixed, as a stored run has no other record of who ended it."""
HELD_ADVICE = "export again what you had exported by hand, open sot-tui in that shell"
LOADING = "it is still loading its conversation"
LOAD_SECS = 300.0
"""After this long, its log is taken to be out of our sight."""
ACTIVE_PHASES = frozenset({"starting", "ready"})
_ENDED_PHASES = {"stopped": "it is not running", "ended_no_respawn": "its run has ended", "terminal": "it was given up"}
"""The phases of a row that is not running, with their descriptions."""


def get_terminal_program_name(row: RowSnapshot | None) -> str:
    """Return the name of the program in a terminal: an agent kind such as `codex`, `shell`, or a command."""
    if row is None:
        return ""
    return catalog.SHELL.name if row.agent == catalog.SHELL.key else row.agent


def classify_terminal_program(row: RowSnapshot | None) -> str:
    """Return whether a terminal runs an "agent", a "shell" or a "command"."""
    program = get_terminal_program_name(row)
    if program == "shell":
        return "shell"
    return "agent" if program in {"", *catalog.BUILT_IN} or (row and row.is_agent) else "command"


def occupies_folder(row: RowSnapshot) -> bool:
    """Return whether a terminal keeps a new agent from taking its place. A held agent is still to come back."""
    return not row.beside and (row.is_held or row.phase not in _ENDED_PHASES)


def describe_how_program_ended(row: RowSnapshot | None) -> str:
    """Describe how the program in a terminal ended. Returns "" if it is not known to have ended."""
    if row is None or row.phase not in _ENDED_PHASES:
        return ""
    if row.is_held:
        return row.start_error
    if ENDED_BY_USER in row.end_reason and not row.start_error:
        return f"it was {ENDED_BY_USER}"  # the signal is only how we ended it
    why = row.start_error or row.end_reason
    if row.has_crashed and not row.start_error:
        return f"crashed: {why}"
    return f"{_ENDED_PHASES[row.phase]}: {why}" if why else _ENDED_PHASES[row.phase]


def agent_kind_in_terminal(row: RowSnapshot | None) -> str:
    """Return the kind of agent (such as `codex`) that runs in a sot-tui terminal, or "" if there is none."""
    if row is None:
        return ""
    if row.is_agent:
        return row.agent
    if row.foreground_agent:
        return row.foreground_agent
    if row.foreground_program == "":  # the shell is back at its prompt, so any report is left over
        return ""
    reporting = catalog.find_agent_by_app_name(row.report.app)
    return reporting.key if reporting else ""


def is_loading_conversation(row: RowSnapshot | None, session: Session | None, now: float) -> bool:
    """Return whether a resumed agent would take a prompt without the conversation that came before it."""
    return row is not None and row.loads_conversation and not session and is_within(now, row.started_at, LOAD_SECS)
