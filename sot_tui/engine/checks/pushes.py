"""Decides a task's pushes from its phase, whatever its agent is. No I/O.

A question is pushed at once. A result is pushed once its check is over, or in away mode with all others in one summary.
"""

from collections.abc import Callable, Iterable, Sequence

from sot_tui.agents.transcripts.summaries import endings
from sot_tui.fleet import labels
from sot_tui.fleet.checks import morning
from sot_tui.fleet.checks.current import can_lose_check, get_current_check, is_pushed_with_check
from sot_tui.fleet.checks.morning import TaskOutcome
from sot_tui.fleet.checks.turn_end import get_headline
from sot_tui.fleet.checks.wording import describe_check, explain_check
from sot_tui.fleet.lifecycle.phases import Phase, TaskStatus
from sot_tui.fleet.lifecycle.status import decide_agent_phase
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import get_reason_agent_needs_user
from sot_tui.git.checks.results import CheckState, WorkCheck
from sot_tui.notify import engine_pushes, text
from sot_tui.notify.engine_pushes import FINISHED, NEED, PushQueueState, QueuedPush
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.user_marks import UserMarks
lazy from sot_tui.fleet.values.fleet import Fleet

QUIET_SECS = 60.0
"""How long nothing must have run before the summary is sent. It bridges the gap between two tasks."""
LONGEST_TURN_SECS = 2 * 3600.0
LONGEST_WAIT_SECS = 8 * 3600.0
"""The summary waits neither for an older turn, which may hang, nor for a start or a reset that is further off."""
_SUMMARY_BYTES = 3000
"""ntfy turns a message of more than 4,096 bytes into an attachment."""


class CheckPushes:
    """Adds the phone notifications about checked work to the push queue.

    Each has a key that names its turn. The queue remembers those keys, so no turn is pushed twice.
    """

    def __init__(self, host: str, now: float) -> None:
        self._host = host
        self._busy_at = now
        """When work was last seen going on. The summary waits for `QUIET_SECS` after that."""

    def queue(self, state: PushQueueState, fleet: Fleet, now: float, marks: Callable[[], UserMarks]) -> PushQueueState:
        """Return the push queue with whatever is due."""
        for agent in filter(None, map(get_roster(fleet).find, fleet.checks)):
            check = get_current_check(agent, now)
            is_shared = can_lose_check(fleet, agent)
            if not (check and (is_shared or is_pushed_with_check(fleet, agent))):
                continue
            task = decide_agent_phase(fleet, agent, now)
            if task.is_under_way:
                continue
            turn = f"{agent.id}:{check.answer_mark.stamp:.3f}"
            # In a shared folder the turn has had its push, with any question.
            question = None if is_shared else _find_question(check, task)
            due = []
            if question is not None:
                due.append((NEED, f"{NEED}:question:{turn}", f"Asks: {text.strip_markdown(question)}"))
            if check.is_final:
                key = f"{FINISHED}:check:{turn}"
                is_in_summary = fleet.is_away and fleet.absence.began_by(check.turn_ended_at)
                has_had_push = is_shared or question is not None
                if is_in_summary or (has_had_push and check.state is not CheckState.FAILED):
                    state = _mark_as_pushed(state, [key])
                else:
                    summary = get_headline(agent, now) or agent.status(now).summary
                    due.append((FINISHED, key, _describe_result(check, task, summary)))
            for about, key, body in due:
                if key not in state.needs and _is_news(fleet, agent, check, now):
                    title = text.strip_markdown(labels.build_agent_label(fleet, agent, marks()).name_and_title)
                    state = self._add(state, QueuedPush(key, about, title, body, now))
        return self._queue_summary(state, fleet, now) if fleet.is_away and not fleet.absence.until else state

    def _queue_summary(self, state: PushQueueState, fleet: Fleet, now: float) -> PushQueueState:
        """Queue one push for all results of the absence, once no more are to come and some have not been pushed."""
        results = morning.list_results(fleet, fleet.absence, now)
        if any(_goes_on(result, now) for result in results):
            self._busy_at = now
            return state
        finished = {item.agent.id: item.at for item in results if item.agent and get_current_check(item.agent, now)}
        keys = [f"{FINISHED}:summary:{agent_id}:{at:.3f}" for agent_id, at in finished.items()]
        new = [key for key in keys if key not in state.needs]
        if not new or now - max(self._busy_at, *finished.values()) < QUIET_SECS:
            return state
        push = QueuedPush(new[0], FINISHED, "While you were away", _sum_up(fleet, results, now), now)
        return _mark_as_pushed(self._add(state, push, _SUMMARY_BYTES), new)

    def _add(self, state: PushQueueState, push: QueuedPush, body_bytes: int = text.COMPOSED_BYTES) -> PushQueueState:
        title = f"{text.truncate_end(push.title, 64)} · {self._host}"
        push = push.replace(title=title, body=text.truncate_end(push.body, body_bytes))
        return engine_pushes.queue_pushes_for_waiting_agents(state, [push], set())


def _find_question(check: WorkCheck, task: TaskStatus) -> str | None:
    """Return the question with which a task waits for the user, even if a failed check is its first problem."""
    if task.phase is Phase.NEEDS_YOU and task.is_finished and check.turn_end.has_question:
        return endings.strip_keyword(check.turn_end.answer_end)
    return None


def _is_news(fleet: Fleet, agent: AgentView, check: WorkCheck, now: float) -> bool:
    is_recent = check.turn_ended_at is not None and now - check.turn_ended_at < LONGEST_WAIT_SECS
    return is_recent and get_reason_agent_needs_user(fleet, agent, now) is not None


def _sum_up(fleet: Fleet, results: Sequence[morning.TaskResult], now: float) -> str:
    """Count the results, and say which tasks have failed and who asks what."""
    failed = []
    questions = []
    for result in results:
        if not result.agent:
            continue
        name = labels.display_name(fleet, result.agent)
        if result.outcome is TaskOutcome.FAILED:
            failed.append(name)
        elif result.outcome is TaskOutcome.ASKS:
            question = decide_agent_phase(fleet, result.agent, now).detail or result.detail
            questions.append(f"{name} asks: {text.truncate_end(text.strip_markdown(question), text.COMPOSED_BYTES)}")
    parts = (", ".join(morning.format_counts(results)), morning.format_total_cost(results))
    totals = ". ".join(filter(None, (*parts, f"Failed: {', '.join(failed)}" if failed else "")))
    return "\n".join((totals, *questions))


def _describe_result(check: WorkCheck, task: TaskStatus, summary: str) -> str:
    verdict = describe_check(check, task)
    explanation = explain_check(check, task) if verdict else ""
    parts = [verdict.capitalize(), explanation]
    if summary not in explanation:  # that already quotes a question
        parts.append(text.strip_markdown(summary))
    return ". ".join(filter(None, parts)) or "Finished"


def _mark_as_pushed(state: PushQueueState, keys: Iterable[str]) -> PushQueueState:
    return state.replace(needs=tuple(dict.fromkeys((*state.needs, *keys)))[-engine_pushes.MAX_NEEDS :])


def _goes_on(result: morning.TaskResult, now: float) -> bool:
    """Return whether more results will come without the user. A task that waits for another does not count itself."""
    agent = result.agent
    if agent is None:
        return False
    if task := agent.planned_task:
        return not task.held_since and 0 < task.when.at - now < LONGEST_WAIT_SECS
    if agent.will_continue(now):
        return agent.status(now).until - now < LONGEST_WAIT_SECS
    if result.outcome is TaskOutcome.WORKING:
        return now - result.at < LONGEST_TURN_SECS
    return result.outcome is TaskOutcome.CHECKING
