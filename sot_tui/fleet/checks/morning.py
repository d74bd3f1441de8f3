"""Sums up what happened to the listed agents and the planned and merged tasks while the user was away. No I/O."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from enum import Enum

from sot_tui.base.records import Record
from sot_tui.fleet.checks.current import get_current_check
from sot_tui.fleet.checks.wording import explain_check
from sot_tui.fleet.lifecycle.phases import Cause, Phase, TaskStatus
from sot_tui.fleet.lifecycle.status import get_task_status
from sot_tui.fleet.merges import MergedTask, MergeState
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.usage import format_local_time
from sot_tui.fleet.values.states import State
from sot_tui.git.checks.results import CheckState, WorkCheck
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.attention import Absence
lazy from sot_tui.fleet.values.fleet import Fleet

LONG_ABSENCE_SECS = 1800.0
_MARGIN_SECS = 1800.0
"""A task that began this shortly before an absence, or finishes this shortly after it, still belongs to it."""


class TaskOutcome(Enum):
    """What became of a task. The members are in the order in which the summary counts them."""

    MERGED = "merged"
    PASSED = "passed"
    FAILED = "failed"
    ASKS = "asks"
    UNFINISHED = "unfinished"
    STOPPED = "stopped"
    BASE_FAILS = "on a failing base"
    UNCHECKED = "not checked"
    NO_CHANGES = "with nothing to merge"
    REJECTED = "rejected"
    CHECKING = "checking"
    WORKING = "working"
    NOT_STARTED = "did not start"


_BY_CHECK = {state: TaskOutcome[state.name] for state in CheckState if state.name in TaskOutcome.__members__}
_BY_PHASE = {
    Phase.WORKING: TaskOutcome.WORKING,
    Phase.CHECKING: TaskOutcome.CHECKING,
    Phase.REJECTED: TaskOutcome.REJECTED,
}
_BY_CAUSE = {
    Cause.MERGED: TaskOutcome.MERGED,
    Cause.DIALOG: TaskOutcome.ASKS,
    Cause.QUESTION: TaskOutcome.ASKS,
    Cause.LOST_TESTS: TaskOutcome.UNFINISHED,
    Cause.HANGING_COMMAND: TaskOutcome.UNFINISHED,
    Cause.NO_REPORT: TaskOutcome.UNFINISHED,
    Cause.DEAD_END: TaskOutcome.UNFINISHED,
    Cause.PAUSED_PROMPTS: TaskOutcome.UNFINISHED,
}
_BY_STATE = {
    State.BLOCKED: TaskOutcome.ASKS,
    State.DONE: TaskOutcome.UNCHECKED,
    **dict.fromkeys((State.ERROR, State.LIMITED, State.INTERRUPTED), TaskOutcome.STOPPED),
    **dict.fromkeys((State.WORKING, State.WAITING), TaskOutcome.WORKING),
}


class TaskResult(Record):
    """One line of the summary: a task's outcome, when that came about, and the text that explains it."""

    agent: AgentView | None
    """None if the task was merged and its agent removed. `merged` then describes it."""
    outcome: TaskOutcome
    at: float
    detail: str
    merged: MergedTask | None = None

    @property
    def cost(self) -> float | None:
        """What the agent says that its conversation has cost, in dollars."""
        if self.merged:
            return self.merged.check.cost
        return read_cost(self.agent) if self.agent else None


def read_cost(agent: AgentView) -> float | None:
    reported = (agent.check.cost if agent.check else None, agent.session.usage.cost if agent.session else None)
    return max(filter(None, reported), default=None)


def find_result(fleet: Fleet, agent: AgentView, now: float) -> TaskResult | None:
    """Return an agent's outcome as of now, or None if it has nothing to report.

    The task's phase is the best source, then the check of its last turn, and last the agent's bare state.
    """
    if planned := agent.planned_task:
        return TaskResult(agent, TaskOutcome.NOT_STARTED, planned.held_since or 0.0, planned.describe_wait(now))
    task = get_task_status(fleet, agent, now)
    check = get_current_check(agent, now)
    status = agent.status(now)
    outcome = _name_outcome(task) if task else None
    if check:
        outcome = outcome or _BY_CHECK.get(check.state, TaskOutcome.UNCHECKED)
        return TaskResult(agent, outcome, check.turn_ended_at or 0.0, explain_check(check, task))
    if task and outcome and agent.is_local:
        return TaskResult(agent, outcome, status.since or task.since or 0.0, task.detail or status.summary)
    row = agent.row
    # What is left is no task, or one that was started by hand and has no checked result.
    if status.state is State.ENDED and row and (agent.check or row.has_crashed or row.interrupted_at):
        return TaskResult(agent, TaskOutcome.STOPPED, status.since or 0.0, status.summary)
    if agent.stuck_queue:
        return TaskResult(agent, TaskOutcome.STOPPED, status.since or 0.0, agent.stuck_queue.pause_reason)
    if agent.check and row and row.task_first_line and status.state not in _BY_STATE:
        # Its turn was stopped, or never came.
        return TaskResult(agent, TaskOutcome.STOPPED, status.since or row.started_at or 0.0, status.summary)
    if status.state not in _BY_STATE or not agent.is_local:
        return None
    return TaskResult(agent, _BY_STATE[status.state], status.since or 0.0, status.summary)


def _name_outcome(task: TaskStatus) -> TaskOutcome | None:
    """Return the outcome that a task's phase implies, or None if it has finished and its check says more."""
    if task.phase is Phase.NEEDS_YOU and not task.is_finished:
        return _BY_CAUSE.get(task.cause, TaskOutcome.STOPPED)
    return _BY_PHASE.get(task.phase) or _BY_CAUSE.get(task.cause)


def has_tasks(fleet: Fleet) -> bool:
    """Return whether there is anything that a summary could count."""
    return bool(fleet.checks or fleet.planned_tasks or fleet.merged_tasks)


def list_results(fleet: Fleet, absence: Absence, now: float) -> list[TaskResult]:
    """Return the results of an absence. There are none unless a task was planned or its work was to be checked."""
    if not absence.since or not has_tasks(fleet):
        return []
    results = []
    for agent in get_roster(fleet).listed:
        if result := find_result(fleet, agent, now):
            # Work that is still open counts even if its state dates from before the absence.
            is_ongoing = result.outcome in {TaskOutcome.WORKING, TaskOutcome.NOT_STARTED}
            is_ongoing |= result.outcome is TaskOutcome.ASKS and bool(agent.check and not agent.check.is_final)
            at: float | None = agent.planned_task.planned_at if agent.planned_task else result.at
            if agent.check and agent.row:
                at = _allow_late_finish(absence, agent.row.started_at, at)
            if not absence.ended_before(at) and (is_ongoing or absence.began_by(at)):
                results.append(result)
    results += _list_merged_results(fleet, absence)
    agents = (result.agent for result in results)
    return results if any(not agent or agent.check or agent.planned_task for agent in agents) else []


def _allow_late_finish(absence: Absence, started_at: float | None, finished_at: float | None) -> float | None:
    """Return when a task counts as finished. One that began with an absence may take a little longer than that."""
    if absence.since is None or absence.until is None or started_at is None or finished_at is None:
        return finished_at
    is_its_task = absence.since - _MARGIN_SECS <= started_at <= absence.until
    if is_its_task and finished_at < absence.until + _MARGIN_SECS:
        return min(finished_at, absence.until)
    return finished_at


def was_only_cleaned_up(task: MergedTask) -> bool:
    return task.check.state is CheckState.NO_CHANGES and not task.check.is_merged


def list_merged_tasks(fleet: Fleet) -> list[MergedTask]:
    """List the tasks that were merged and removed, unless that was undone."""
    undone = {merge.commit for merge in fleet.merges.values() if merge.state is MergeState.UNDONE}
    tasks = []
    for agent_id, task in fleet.merged_tasks.items():
        if not was_only_cleaned_up(task) and task.commit not in undone and not get_roster(fleet).find(agent_id):
            tasks.append(task)
    return tasks


def _list_merged_results(fleet: Fleet, absence: Absence) -> list[TaskResult]:
    """List the merged tasks that finished during an absence."""
    results = []
    for task in list_merged_tasks(fleet):
        at = _allow_late_finish(absence, task.started_at, task.check.turn_ended_at)
        if absence.began_by(at) and not absence.ended_before(at):
            results.append(TaskResult(None, TaskOutcome.MERGED, task.check.turn_ended_at or 0.0, "", task))
    return results


def format_absence(absence: Absence, now: float) -> str:
    since = format_local_time(absence.since or 0.0, now)
    period = f"{since} to {format_local_time(absence.until, now)}" if absence.until else f"since {since}"
    return f"While you were away, {period}"


def format_counts(results: Sequence[TaskResult]) -> list[str]:
    """Return phrases such as `14 passed` and `1 asks`."""
    counts = Counter(result.outcome for result in results)
    phrases = []
    passes = (result.agent.check for result in results if result.agent and result.outcome is TaskOutcome.PASSED)
    flagged = sum(bool(check and check.has_doubtful_tests) for check in passes)
    for outcome in filter(counts.get, TaskOutcome):
        word = "ask" if outcome is TaskOutcome.ASKS and counts[outcome] > 1 else outcome.value
        note = f" ({flagged} changed tests)" if flagged and outcome is TaskOutcome.PASSED else ""
        phrases.append(f"{counts[outcome]} {word}{note}")
    return phrases


def format_total_cost(results: Iterable[TaskResult]) -> str:
    """Return such as `$4.20`, or `$4.20 for 3 of 5 agents` if some agents report no cost. Empty if none does."""
    costs = [result.cost for result in results if result.outcome is not TaskOutcome.NOT_STARTED]
    known = list(filter(None, costs))
    if not known:
        return ""
    total = f"${sum(known):,.2f}"
    return f"{total} for {len(known)} of {len(costs)} agents" if len(known) < len(costs) else total


def add_merge_order(checks: Mapping[str, WorkCheck]) -> dict[str, WorkCheck]:
    """Set each check's `merge_order`: when its turn finished, but after the work that it is stacked on."""
    by_branch = {(check.repository, check.branch): check for check in checks.values() if check.base}

    latest = max((check.answer_mark.stamp for check in checks.values()), default=0.0)

    def place_alone(check: WorkCheck) -> float:
        # Work that may need another's goes last, so that the halving of a failed landing does not try it without that.
        return latest + len(checks) if check.doubts.unlanded_senders else check.answer_mark.stamp

    def place(check: WorkCheck) -> float:
        stack = [check]
        while (below := by_branch.get((check.repository, stack[-1].base))) and below not in stack:
            stack.append(below)
        # Adding the depth puts a task strictly after every task below it, even one that finished later.
        return max(place_alone(item) + depth for depth, item in enumerate(stack))

    return {key: check.replace(merge_order=place(check)) for key, check in checks.items()}
