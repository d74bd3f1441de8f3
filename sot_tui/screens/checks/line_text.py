"""What an agent's line says about its check."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.git.check import CheckState
from sot_tui.fleet.checks.current import get_check_to_show, get_current_check
from sot_tui.fleet.checks.wording import describe_check, explain_check
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.screens.widgets.lines import StyledTextSpan

if TYPE_CHECKING:
    from sot_tui.fleet.overview import AgentListEntry

_SHORT = {"check failed": "failed", "base fails too": "base fails", "asks a question": "asks"}


def format_check_badge(line: AgentListEntry, now: float, *, narrow: bool) -> list[StyledTextSpan]:
    check = get_check_to_show(line.agent, now)
    if not check or not (words := describe_check(check)):
        return []
    if check.state is CheckState.AFTER_TURN and (line.why or (narrow and check.attempt == 1)):
        return []  # a question, an error or the title needs the room
    style = "warn" if check.needs_a_look else "done" if check.state is CheckState.PASSED else "second"
    words = words.replace("check passed", "passed")
    if narrow:
        words = _SHORT.get(words, words).removeprefix("passed · ")
    elif check.state is CheckState.CHECKING:
        words += "…"
    return [StyledTextSpan(f" {words}", style)]


def format_check_summary(line: AgentListEntry, now: float) -> str:
    """Return what to show in place of the agent's answer, or ""."""
    check = get_current_check(line.agent, now)
    is_shown = check and check.needs_a_look and (check.held or check.state is not CheckState.NOT_RUN)
    return explain_check(check) if check and is_shown and line.why in {None, AttentionReason.DONE} else ""


def is_told_by_check(line: AgentListEntry, now: float) -> bool:
    """Return whether a line needs no summary: its check has passed, and the pane shows the answer to its task."""
    check = get_current_check(line.agent, now) if line.has_result else None
    return check is not None and check.has_passed and not line.agent.pull_request.pull


def prefers_pull_request(line: AgentListEntry, now: float) -> bool:
    """Return whether the feedback key is about the agent's pull request, and not about its local check."""
    pull, check = line.agent.pull_request.pull, get_current_check(line.agent, now)
    return bool(pull and pull.is_open and (pull.new_feedback or not (check and check.needs_a_look)))
