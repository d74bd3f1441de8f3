"""What an agent's line says about its check."""

import re

from sot_tui.fleet.checks.current import get_check_to_show, get_current_check
from sot_tui.fleet.checks.turn_end import get_headline
from sot_tui.fleet.checks.wording import describe_check, explain_check, list_check_findings, needs_a_look
from sot_tui.fleet.identity_cache import cache_last_result
from sot_tui.fleet.lifecycle.phases import RESULT_PROBLEMS, Cause, Phase
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.git.checks.results import CheckState, CheckStep
from sot_tui.screens.widgets.lines import StyledTextSpan
lazy from sot_tui.fleet.overview import AgentListEntry, AgentListSnapshot

_SHORT = {
    "check passed": "passed",
    "check failed": "failed",
    "base fails too": "base fails",
    "changed nothing": "no change",
    Cause.NO_REPORT.value: "no report",
}
_STEP_WORDS = {
    CheckStep.WAITING: "check waits",
    CheckStep.SETUP: "setting up",
    CheckStep.BASE: "trying base",
    CheckStep.BASE_TESTS: "base's tests",
}


def format_check_badge(line: AgentListEntry, now: float) -> StyledTextSpan | None:
    """Return a word or two about a line's check, or None if there is nothing to say."""
    check = get_check_to_show(line.agent, now)
    if check is None:
        return None
    if check.state is CheckState.AFTER_TURN and (line.why or check.attempt == 1):
        return None  # a question, an error or the title needs the room
    # A result keeps its word when main moves. Its page says that the landing checks it again.
    words = describe_check(check.replace(has_base_moved=False), line.task_status)
    if line.is_accepted_without_changes:
        words = Cause.NO_CHANGES.value
    if not words:
        return None
    if words == CheckState.CHECKING.value:
        words = _STEP_WORDS.get(check.step, words)
    words = _SHORT.get(words, words).removeprefix("passed · ")
    words = re.sub(r"^\d+ tests? changed", "tests changed", words)
    words = re.sub(r" changes? untested", " untested", words)
    if needs_a_look(check, line.task_status):
        return StyledTextSpan(f" {words}", "warn")
    return StyledTextSpan(f" {words}", "done" if check.state is CheckState.PASSED else "second")


def format_check_summary(line: AgentListEntry, now: float) -> str:
    """Return what to show in place of the agent's answer, or ""."""
    check = get_current_check(line.agent, now)
    if not check or not needs_a_look(check, line.task_status) or line.why not in {None, AttentionReason.DONE}:
        return ""
    if check.state is CheckState.FAILED:  # a full stop would not show where the check's output ends
        return " · ".join(list_check_findings(check, line.task_status))
    has_problem = line.task_status is not None and line.task_status.cause in RESULT_PROBLEMS
    return explain_check(check, line.task_status) if has_problem or check.state is not CheckState.NOT_RUN else ""


@cache_last_result
def describe_unchecked_tasks(agents: AgentListSnapshot) -> str:
    """Say why checks could not run, or return "". The cause is usually the project's, so it is told only once."""
    lines = [line for line in agents.entries.values() if _waits_unchecked(line)]
    if not (lines and lines[0].task_status):
        return ""
    reason = lines[0].task_status.detail
    count = sum(line.task_status is not None and line.task_status.detail == reason for line in lines)
    subject = f"{count} tasks" if count > 1 else lines[0].caption
    return f"{subject} could not be checked. {reason}"


def _waits_unchecked(line: AgentListEntry) -> bool:
    if not (
        line.task_status and line.task_status.cause is Cause.NOT_CHECKED and line.task_status.detail and line.check
    ):
        return False
    # In the main checkout, every edit of the user's own makes the result lapse.
    return line.check.repository != f"{line.folder}/.git"


def is_told_by_check(line: AgentListEntry, now: float) -> bool:
    """Return whether a line omits the answer: its state says how its check went, and its page has the rest."""
    check = get_current_check(line.agent, now) if line.has_result else None
    if check is None or line.task_status is None or line.agent.pull_request.pull:
        return False
    return line.task_status.phase in {Phase.CHECKING, Phase.TO_REVIEW, Phase.ACCEPTED, Phase.REJECTED}


def format_headline(line: AgentListEntry, now: float) -> str:
    """Return what a task has reported, until the user has decided on it. Otherwise return ""."""
    is_undecided = line.task_status is not None and line.task_status.phase in {Phase.CHECKING, Phase.TO_REVIEW}
    return (get_headline(line.agent, now) or "") if is_undecided else ""


def prefers_pull_request(line: AgentListEntry, now: float) -> bool:
    """Return whether the feedback key is about the agent's pull request, and not about its local check."""
    pull = line.agent.pull_request.pull
    check = get_current_check(line.agent, now)
    return bool(pull and pull.is_open and (pull.new_feedback or not (check and needs_a_look(check, line.task_status))))
