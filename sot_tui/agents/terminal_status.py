"""Collects a program's title, progress and status escape sequences, and derives the agent's state from them. No I/O.

The capsule collects the raw values but does not interpret them, because it keeps running old code after an upgrade and
does not read the user's agent definitions.
"""

import re
from collections.abc import Sequence
from typing import Any

from sot_tui.agents import catalog, limit_messages, report
from sot_tui.agents.report import BLOCKED, DONE, ERROR, NO_REPORT, PROGRESS, SCREEN, TITLE, WORKING, StatusReport
from sot_tui.base.records import Record
lazy from sot_tui.agents.definition import AgentDefinition, Pairs

LAST_LINES = 8
"""The number of non-empty lines at the bottom of the screen that are searched for status hints."""

ANY_AGENT = catalog.SHELL.replace(titles=tuple(pair for agent in catalog.BUILT_IN.values() for pair in agent.titles))
"""The definition for an unknown program, which may be ssh or a wrapper around any agent."""


class TerminalStatus(Record):
    """The window title, progress and status that a terminal's foreground program has reported."""

    report: StatusReport = NO_REPORT
    title: str = ""
    """Empty while there is a status report, because titles contain spinners and every change is sent to the engine."""
    progress: str = ""
    since: float = 0.0
    """When the title, the progress or the program changed."""
    program: str = ""
    """The program's name; empty if unknown."""
    at_prompt: bool = False
    """The program is a shell waiting for a command."""
    viewed: bool = False
    """The user has viewed the terminal since the main turn's last report."""
    command: str = ""
    """The command line of a shell's job: the one in the foreground, else one that is suspended or in the background."""


NO_TERMINAL_STATUS = TerminalStatus()


def update_terminal_status(previous: TerminalStatus, source: str, text: str, now: float) -> TerminalStatus:
    """Return the terminal's status updated with a new title, progress value or status report."""
    if source == report.REPORT:
        status = report.apply_osc_status_report(previous.report, text, now)
        viewed = previous.viewed and (status.state, status.summary) == (previous.report.state, previous.report.summary)
        if status != previous.report:
            return previous.replace(report=status, title="", progress="", viewed=viewed)
        return previous
    # Once a program sends status reports, its title and progress add nothing.
    if previous.report.state:
        return previous
    text = text[: report.NAME_LIMIT]
    terminal = previous.replace(title=text) if source == TITLE else previous.replace(progress=text)
    return previous if terminal == previous else terminal.replace(since=now, viewed=False)


def terminal_status_from_json(data: Any) -> TerminalStatus:
    """Rebuild a `TerminalStatus` from the JSON list sent by the process that hosts the terminal.

    Raises TypeError or LookupError if the list is malformed.
    """
    # The capsule's protocol may grow, so further fields are dropped.
    return TerminalStatus(report.status_report_from_json(data[0]), *data[1 : len(TerminalStatus.__struct_fields__)])


def terminal_status_to_status_report(terminal: TerminalStatus, definition: AgentDefinition = ANY_AGENT) -> StatusReport:
    """Derive the agent's state from its status report, or else its window title, or else its progress value."""
    status = _apply_agent_rules_to_report(terminal.report) if terminal.report.source else NO_REPORT
    fallbacks = ((TITLE, definition.titles, terminal.title), (PROGRESS, definition.progress, terminal.progress))
    for source, patterns, text in fallbacks:
        if status.state:
            break
        state = _find_state_by_text_patterns(patterns, [text])
        if state:
            status = status.replace(state=state, source=source, since=terminal.since)
    return status.replace(state=report.IDLE) if status.state == DONE and terminal.viewed else status


def terminal_status_from_screen(status: str, title: str = "") -> TerminalStatus:
    """Build a `TerminalStatus` from a terminal's window title and its latest status report (an OSC 7501 payload).

    The result has no background tasks or timestamps, and is marked as already viewed by the user.
    """
    return TerminalStatus(report.apply_osc_status_report(NO_REPORT, status, 0.0), title, viewed=True)


def infer_agent_status_from_screen(lines: Sequence[str], definition: AgentDefinition, now: float) -> StatusReport:
    """Derive a state from hints on the screen, for an agent that sends no status reports."""
    state = _find_state_by_text_patterns(definition.screen, [line for line in lines if line][-LAST_LINES:])
    return StatusReport(state, "", SCREEN, now) if state else NO_REPORT


def find_retry_on_screen(lines: Sequence[str], definition: AgentDefinition) -> str:
    """Return `NO_NETWORK` or `RETRYING` if the agent says that it repeats a request to its provider, or else "".

    Its reports only say `working` meanwhile. The patterns begin at the margin, where no tool's output is drawn.
    """
    text = "\n".join(lines)
    return next((kind for kind, pattern in definition.retry_notices if re.search(pattern, text, re.MULTILINE)), "")


def _apply_agent_rules_to_report(status: StatusReport) -> StatusReport:
    """Return a status report with the corrections that are specific to the agent that sent it.

    Background tasks that are shell commands are marked as such, and status texts that carry no information are dropped.
    `working` becomes `done` if the text says that only background commands are still running.
    """
    if status.state == BLOCKED and status.kind == "auth" and limit_messages.is_login_message(status.summary):
        # No dialog is open: the turn has failed, and the agent takes the next prompt as usual.
        status = status.replace(state=ERROR, kind="")
    definition = catalog.find_agent_by_app_name(status.app) or catalog.SHELL
    parts = tuple(part.replace(command=_text_matches_regex(definition.command_part, part.id)) for part in status.parts)
    parts = tuple(part.replace(summary="") if part.summary in definition.generic else part for part in parts)
    status = status.replace(summary="") if status.summary in definition.generic else status
    is_turn_over = status.state == WORKING and bool(parts) and _text_matches_regex(definition.turn_over, status.summary)
    return status.replace(
        state=DONE if is_turn_over else status.state, parts=parts, vague=status.summary == definition.vague
    )


def _find_state_by_text_patterns(patterns: Pairs, texts: Sequence[str]) -> str:
    for state, pattern in patterns:
        # Only a pattern that names a line break may span lines.
        candidates = [*texts, "\n".join(["", *texts])] if re.search(r"\n|\\n", pattern) else texts
        if any(_text_matches_regex(pattern, text) for text in candidates):
            return state
    return ""


def _text_matches_regex(pattern: str, text: str) -> bool:
    return bool(pattern and text and re.search(pattern, text))
