"""Decides when checked work is pushed: each turn once its check is over, or in away mode all in one summary. No I/O."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.git.check import CheckState
from sot_tui.fleet import labels
from sot_tui.fleet.checks import morning
from sot_tui.fleet.checks.current import can_lose_check, get_current_check, is_pushed_with_check
from sot_tui.fleet.checks.morning import TaskOutcome
from sot_tui.fleet.checks.turn_end import get_headline
from sot_tui.fleet.checks.wording import describe_check, explain_check
from sot_tui.fleet.lifecycle.status import decide_agent_phase
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import get_reason_agent_needs_user
from sot_tui.notify import engine_pushes, text
from sot_tui.notify.engine_pushes import FINISHED, QueuedPush

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from sot_tui.base.git.check import WorkCheck
    from sot_tui.fleet.lifecycle.phases import TaskStatus
    from sot_tui.fleet.user_marks import UserMarks
    from sot_tui.fleet.values import Fleet
    from sot_tui.notify.engine_pushes import PushQueueState

QUIET_SECS = 60.0
"""How long nothing must have run before the summary is sent. It bridges the gap between two tasks."""
LONGEST_TURN_SECS = 2 * 3600.0
LONGEST_WAIT_SECS = 8 * 3600.0
"""The summary waits neither for an older turn, which may hang, nor for a start or a reset that is further off."""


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
            if not (check and check.is_final):
                continue
            is_shared = can_lose_check(fleet, agent)
            if not (is_shared or is_pushed_with_check(fleet, agent)):
                continue
            task = decide_agent_phase(fleet, agent, now)
            if task.is_under_way:
                continue
            key = f"{FINISHED}:check:{agent.id}:{check.answer_mark.stamp:.3f}"
            is_in_summary = fleet.is_away and fleet.absence.began_by(check.turn_ended_at)
            # In a shared folder the turn has had its push, so only a failed check is news.
            if is_in_summary or (is_shared and check.state is not CheckState.FAILED):
                state = _mark_as_pushed(state, [key])
            elif (
                key not in state.needs
                and check.turn_ended_at is not None
                and now - check.turn_ended_at < LONGEST_WAIT_SECS
                and get_reason_agent_needs_user(fleet, agent, now)
            ):
                body = _describe_result(check, task, get_headline(agent, now) or agent.status(now).summary)
                title = text.strip_markdown(labels.build_agent_label(fleet, agent, marks()).name_and_title)
                state = self._add(state, key, title, body, now)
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
        failed = [
            labels.display_name(fleet, item.agent)
            for item in results
            if item.agent and item.outcome is TaskOutcome.FAILED
        ]
        parts = (", ".join(morning.format_counts(results)), morning.format_total_cost(results))
        body = ". ".join(filter(None, (*parts, f"Failed: {', '.join(failed)}" if failed else "")))
        return _mark_as_pushed(self._add(state, new[0], "While you were away", body, now), new)

    def _add(self, state: PushQueueState, key: str, title: str, body: str, now: float) -> PushQueueState:
        title = f"{text.truncate_end(title, 64)} · {self._host}"
        body = text.truncate_end(body, text.COMPOSED_BYTES)
        return engine_pushes.queue_pushes_for_waiting_agents(
            state, [QueuedPush(key, FINISHED, title, body, now)], set()
        )


def _describe_result(check: WorkCheck, task: TaskStatus, summary: str) -> str:
    verdict = describe_check(check, task)
    explanation = explain_check(check, task) if verdict else ""
    parts = [verdict.capitalize(), explanation]
    if summary not in explanation:  # that already quotes a question
        parts.append(text.strip_markdown(summary))
    return ". ".join(filter(None, parts)) or "Finished"


def _mark_as_pushed(state: PushQueueState, keys: Iterable[str]) -> PushQueueState:
    return state._replace(needs=tuple(dict.fromkeys((*state.needs, *keys)))[-engine_pushes.MAX_NEEDS :])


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
