"""Decides a task's phase from facts. It compares no times and reads no file, and nothing else decides a phase.

1. Finished is shown, not assumed: the last turn ended normally, and nothing is pending.
2. Every wait has an end. Once what it waits for cannot come, the task needs the user.
3. Looking changes no phase. That is why no fact says what the user has seen.
4. An acceptance or a rejection belongs to one version of the work.
5. Accepted work can land. If it cannot, it needs the user.
"""

from sot_tui.base.records import Record
from sot_tui.fleet.lifecycle.phases import Cause, Phase, Step, TaskStatus
from sot_tui.git.checks.results import CheckState, WorkCheck


class Finding(Record):
    """One fact about a task: its cause, a detail to show to the user, and since when it has been true."""

    cause: Cause
    detail: str = ""
    since: float | None = None


class Recovery(Record):
    """What the engine may do for a planned task that has lost its turn to a reboot or a kill."""

    can_restart: bool = False
    """The task's agent has ended in the middle of a turn."""
    can_repeat_prompt: bool = False
    """The agent runs again, and sending the task or a "continue" cannot make it do anything twice."""


class TaskFacts(Record):
    """What the services know about one task. `facts.py` collects it."""

    unstarted: Finding | None = None
    """Set while the task has no agent yet. It says what the task waits for."""
    is_planned: bool = False
    """The task came from a plan. Otherwise the user started its agent by hand."""
    recovery: Recovery | None = None
    """Set while the engine may restart or prompt the task by itself: from its planned start to its first result."""

    activity: Finding | None = None
    """Set while the task's agent works, or is about to."""
    stop: Finding | None = None
    """Set if the agent has stopped short of a normal end, and will not go on by itself."""
    wait: Finding | None = None
    """Set if the agent's turn is over, but it expects another, as after a wake-up or another agent's answer."""
    can_wait_end: bool = True
    has_finished_turn: bool = False
    is_being_read: bool = False
    """Its terminal or its log may still show that it goes on or has finished, so a stop is not certain yet."""
    turn_at: float = 0.0
    """When its last turn began or ended; 0 if unknown, as after a reboot."""

    question: str | None = None
    """The question with which its answer ends."""
    lacks_report: bool = False
    """It was told to end its answer with a report, and has not."""
    hanging_command: str = ""
    has_paused_prompts: bool = False
    check: WorkCheck | None = None
    """The check of its last turn. In the state `AFTER_TURN` if that has not begun; None if it is not checked."""
    has_unmerged_work: bool | None = None
    """Whether its base lacks some of its work. None if git has not been asked, as while no dashboard is open."""

    version: str = ""
    """Identifies its files as they are since its last turn; empty if they have not been read yet."""
    accepted: str = ""
    rejected: str = ""
    """The version that the user has accepted, or rejected."""
    decided_at: float = 0.0
    has_turn_since_decision: bool = False
    has_answer_since_decision: bool = False
    """Like the one before, but without turns that only dealt with mail."""
    has_result_since_decision: bool = False
    has_merge_since_decision: bool = False

    landing: Finding | None = None
    """A merge or a pull request is under way, has come back to the user, or is done."""
    obstacle: Finding | None = None
    """What is known to keep the work from landing."""
    without_folder: Finding | None = None
    """Set if its folder is gone. The cause tells whether its work was merged, can be brought back, or is no more."""


_STEPS = {
    Cause.CANNOT_START: Step.START,
    Cause.DIALOG: Step.ANSWER,
    Cause.QUESTION: Step.ANSWER,
    Cause.CHECK_FAILED: Step.SEND_BACK,
    Cause.DID_NOT_LAND: Step.SEND_BACK,
    Cause.FEEDBACK: Step.SEND_BACK,
    Cause.UNFINISHED_MERGE: Step.SEND_BACK,
    Cause.CONFLICT: Step.SEND_BACK,
    Cause.NO_BRANCH: Step.SEND_BACK,
    Cause.FOLLOWS_REJECTED: Step.MOVE,
    Cause.NO_FOLDER: Step.RESTORE,
    Cause.RETURNED: Step.REVIEW,
    Cause.BASE_FAILS: Step.REVIEW,
    Cause.LOST_TESTS: Step.REVIEW,
    Cause.HANGING_COMMAND: Step.REVIEW,
    Cause.NO_REPORT: Step.REVIEW,
}
"""What the user does about each need. For any other, they prompt the agent to go on."""
_ON_ITS_WAY = frozenset({Cause.PULL_REQUEST, Cause.OFFERED})
_DELIVERED = _ON_ITS_WAY | {Cause.MERGED}


def decide_phase(facts: TaskFacts) -> TaskStatus:
    """Return a task's phase, with its reason and the next step. The first case that applies decides."""
    if facts.unstarted:
        is_held = facts.unstarted.cause is Cause.CANNOT_START
        return _need_user(facts.unstarted) if is_held else _enter(Phase.PLANNED, facts.unstarted)
    if facts.landing and facts.landing.cause is Cause.MERGE:
        return _enter(Phase.LANDING, facts.landing)
    if facts.activity:
        return _enter(Phase.WORKING, facts.activity)
    gone = facts.without_folder
    if gone and gone.cause is Cause.MERGED:
        return _enter(Phase.LANDED, gone)
    if _is_rejected(facts):
        return TaskStatus(Phase.REJECTED, Cause.REJECTED, since=facts.decided_at)
    is_asking = facts.stop is not None and facts.stop.cause is Cause.DIALOG
    if gone and not is_asking:
        return _need_user(gone) if gone.cause is Cause.NO_FOLDER else _enter(Phase.LANDED, gone)
    status = _decide_unfinished(facts) or _decide_unread_rejection(facts) or _decide_finished(facts)
    return status.replace(is_users_doing=True) if _is_users_doing(facts, status.cause) else status


def _decide_unread_rejection(facts: TaskFacts) -> TaskStatus | None:
    """Keep a rejected task from looking ready after a turn, until it is known whether that has changed its files."""
    is_unread = bool(facts.rejected) and not facts.version and facts.has_turn_since_decision
    return TaskStatus(Phase.CHECKING, Cause.CHECK, since=facts.turn_at) if is_unread else None


def _is_users_doing(facts: TaskFacts, cause: Cause) -> bool:
    if cause is Cause.PAUSED_PROMPTS:
        # A planned task's prompts are also paused by a kill at night, and its followers then wait for the user.
        return not facts.is_planned
    # If it was stopped before it got its task, no pause tells of that prompt, which waits for a restart.
    is_task_unsent = facts.has_paused_prompts and not facts.turn_at
    return cause is Cause.STOPPED_BY_USER and not is_task_unsent


def _decide_unfinished(facts: TaskFacts) -> TaskStatus | None:
    """Return the phase of a task whose agent does not work and yet has not finished; None for any other."""
    if facts.stop:
        return _decide_after_stop(facts, facts.stop)
    if facts.wait:
        if facts.wait.cause is Cause.MAIL and facts.landing and facts.landing.cause in _DELIVERED:
            return None  # mail does not take back work that is on its way
        is_settled = facts.wait.cause in {Cause.WAIT, Cause.ANSWER} and _is_turn_accepted(facts)
        if is_settled:  # the user takes the work as it is
            return None
        if facts.can_wait_end:
            return _enter(Phase.WORKING, facts.wait)
        return _need_user(facts.wait.replace(cause=Cause.DEAD_END))
    # An agent that was started by hand owes no result. Whatever it has left can be reviewed.
    if facts.is_planned and not facts.has_finished_turn:
        return _decide_after_stop(facts, Finding(Cause.NO_TURN, since=facts.turn_at))
    return None


def _decide_after_stop(facts: TaskFacts, stop: Finding) -> TaskStatus | None:
    """Return the phase of a task whose agent stopped short, or None if it counts as finished all the same.

    The engine's own recovery comes first, so the user is asked only when that cannot help. Work that the user has
    accepted counts as finished if the agent has had no turn, or if the user stopped it.
    """
    recovery = facts.recovery
    if recovery and recovery.can_restart:
        return TaskStatus(Phase.WORKING, Cause.RESUMING, Step.RESTART, since=stop.since)
    if recovery and recovery.can_repeat_prompt:
        return TaskStatus(Phase.WORKING, Cause.RESUMING, Step.REPEAT_PROMPT, since=stop.since)
    if recovery and stop.cause is Cause.NO_TURN:  # a prompt that was just delivered takes a moment to show
        return TaskStatus(Phase.WORKING, Cause.STARTING, Step.LEAVE_TO_USER, since=stop.since)
    if stop.cause in {Cause.NO_TURN, Cause.STOPPED_BY_USER} and _is_accepted(facts):
        return None
    if facts.is_being_read:
        return TaskStatus(Phase.WORKING, Cause.NO_STATUS, since=stop.since)
    return _need_user(stop)


def _decide_finished(facts: TaskFacts) -> TaskStatus:
    """Return the phase of a task that has finished: that of its result, unless a retry or a landing overrides it.

    An open pull request does not hide a problem that needs the user.
    """
    check = facts.check
    landing = facts.landing
    if check and check.will_retry and not facts.has_paused_prompts:
        return TaskStatus(Phase.WORKING, Cause.RETRY, detail=check.summary, since=check.updated_at)
    status = _decide_result(facts)
    if landing and landing.cause is Cause.MERGED:
        status = _enter(Phase.LANDED, landing)
    elif facts.obstacle and facts.obstacle.cause is Cause.FOLLOWS_REJECTED:
        status = _need_user(facts.obstacle)  # its check and any failed merge were about work that will not land
    elif landing and _has_come_back(facts, landing):
        status = _need_user(landing)
    elif landing and landing.cause in _ON_ITS_WAY and status.phase is not Phase.NEEDS_YOU:
        status = _enter(Phase.LANDING, landing)
    status = status.replace(is_being_checked=_is_being_checked(facts))
    # Every finished turn is checked, also that of work which is accepted or on its way.
    return status.replace(step=Step.CHECK) if _is_check_due(facts) else status


def _has_come_back(facts: TaskFacts, landing: Finding) -> bool:
    """Return whether a landing needs the user again, because it failed or its pull request has feedback."""
    if landing.cause is Cause.DID_NOT_LAND:  # the user may have resolved it by hand, and accepted that
        return facts.has_merge_since_decision or not _is_accepted(facts)
    return landing.cause in {Cause.FEEDBACK, Cause.RETURNED}


def _decide_result(facts: TaskFacts) -> TaskStatus:
    """Return the phase that the finished work and its check give, whatever has happened to its landing."""
    is_checking = _is_being_checked(facts)
    if not (is_checking or _has_result(facts)):
        return TaskStatus(Phase.LANDED, Cause.NO_WORK)
    problem = _find_problem(facts) or _find_obstacle(facts)
    # It stays accepted while it is checked on a newer base. After a turn, the check must first show that it can land.
    is_in_doubt = is_checking and facts.has_turn_since_decision
    if problem is None and _is_accepted(facts) and not is_in_doubt:
        return TaskStatus(Phase.ACCEPTED, Cause.ACCEPTED, Step.LAND, since=facts.decided_at)
    # A question need not wait for the check, which can take minutes. Only that tells whether a mere talk left work.
    asks = problem is not None and problem.cause is Cause.QUESTION and (facts.is_planned or facts.has_unmerged_work)
    if is_checking and not asks:
        return TaskStatus(Phase.CHECKING, Cause.CHECK, since=facts.turn_at)
    return _need_user(problem) if problem else _enter(Phase.TO_REVIEW, _describe_result(facts), Step.REVIEW)


def _has_result(facts: TaskFacts) -> bool:
    """Return whether there is anything to review.

    A planned task always has a result, if only its answer. An agent that was started by hand may have only talked, so
    its check, or else git, must show that there is work.
    """
    check = facts.check
    if facts.is_planned:
        return True
    if check and check.state is not CheckState.AFTER_TURN:
        return check.state is not CheckState.NO_CHANGES or check.doubts.is_untouched
    if facts.has_unmerged_work is None:
        return _is_accepted(facts)
    return facts.has_unmerged_work


def _is_check_due(facts: TaskFacts) -> bool:
    return facts.has_finished_turn and facts.check is not None and facts.check.state is CheckState.AFTER_TURN


def _is_being_checked(facts: TaskFacts) -> bool:
    return _is_check_due(facts) or (facts.check is not None and facts.check.state is CheckState.CHECKING)


def _find_problem(facts: TaskFacts) -> Finding | None:
    """Return what keeps a result from being reviewed. An acceptance settles the problems that the user could see."""
    check = facts.check
    # A check is "kept" over later turns that only dealt with mail. The answer that counts is still the checked one.
    answered_at = check.turn_ended_at if check and check.is_kept else facts.turn_at
    problems = []
    if check and check.state is CheckState.FAILED:
        problems.append(Finding(Cause.CHECK_FAILED, check.summary_with_senders, check.updated_at))
    if check and check.state is CheckState.BASE_FAILS:
        problems.append(Finding(Cause.BASE_FAILS, check.summary, check.updated_at))
    if facts.question is not None:
        problems.append(Finding(Cause.QUESTION, facts.question, answered_at))
    if facts.hanging_command:
        problems.append(Finding(Cause.HANGING_COMMAND, facts.hanging_command, answered_at))
    if check and check.doubts.lost_tests:
        problems.append(Finding(Cause.LOST_TESTS, ", ".join(check.doubts.lost_tests), answered_at))
    if facts.has_paused_prompts:
        problems.append(Finding(Cause.PAUSED_PROMPTS, since=facts.turn_at))
    if check and check.doubts.is_untouched and facts.lacks_report:  # nothing shows that it has done its task
        problems.append(Finding(Cause.NO_REPORT, check.turn_end.answer_end, answered_at))
    # The problems are in order of importance.
    return next((problem for problem in problems if not _is_settled(facts, problem.cause)), None)


def _find_obstacle(facts: TaskFacts) -> Finding | None:
    """Return what keeps the work from landing, if that needs the user now.

    Work that only conflicts can be reviewed first, so that no agent is sent to repair what the user then rejects.
    """
    obstacle = facts.obstacle
    if obstacle is None or obstacle.cause is Cause.UNFINISHED_MERGE:
        return obstacle
    is_sent = facts.landing is not None and facts.landing.cause is Cause.PULL_REQUEST
    # The conflict of work that is on a forge may have been resolved there.
    return obstacle if _is_accepted(facts) and not is_sent else None


def _describe_result(facts: TaskFacts) -> Finding:
    """Return what to say of a result without a problem: passed, unchanged, without a check, or not checked."""
    check = facts.check or WorkCheck()
    if check.state is CheckState.PASSED:
        return Finding(Cause.PASSED, since=check.turn_ended_at)
    if check.state is CheckState.NO_CHANGES:
        return Finding(Cause.NO_CHANGES, since=check.turn_ended_at)
    if facts.check is None or check.project_has_no_check:
        return Finding(Cause.NO_CHECK, since=facts.turn_at)
    return Finding(Cause.NOT_CHECKED, check.summary, check.turn_ended_at)


def _is_accepted(facts: TaskFacts) -> bool:
    """Return whether the user has accepted the version that the files have now."""
    return bool(facts.accepted) and facts.accepted == facts.version


def _is_turn_accepted(facts: TaskFacts) -> bool:
    return _is_accepted(facts) and not facts.has_turn_since_decision


def _is_settled(facts: TaskFacts, problem: Cause) -> bool:
    """Return whether the user has accepted the work while it had this problem."""
    if problem is Cause.PAUSED_PROMPTS:
        return _is_turn_accepted(facts)
    if problem in {Cause.CHECK_FAILED, Cause.BASE_FAILS} and facts.has_result_since_decision:
        return False
    return _is_accepted(facts) and not facts.has_answer_since_decision


def _is_rejected(facts: TaskFacts) -> bool:
    """A rejection lasts until the files have changed. Talking to the agent does not end it."""
    return bool(facts.rejected) and facts.rejected == facts.version


def _need_user(finding: Finding) -> TaskStatus:
    return _enter(Phase.NEEDS_YOU, finding, _STEPS.get(finding.cause, Step.CONTINUE))


def _enter(phase: Phase, finding: Finding, step: Step = Step.NONE) -> TaskStatus:
    return TaskStatus(phase, finding.cause, step, finding.detail, finding.since)
