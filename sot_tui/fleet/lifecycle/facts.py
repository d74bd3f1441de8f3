"""Collects the facts about one task from the fleet, to which each service reports its part. No I/O."""

from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.sessions.session import INTERRUPTED
from sot_tui.agents.transcripts.summaries import endings
from sot_tui.base.clock import is_within
from sot_tui.fleet.checks.current import get_check_to_show, has_ended_with_question
from sot_tui.fleet.checks.turn_end import describe_missing_report, get_turn_end
from sot_tui.fleet.evidence import SETTLE_SECS
from sot_tui.fleet.lifecycle import waits
from sot_tui.fleet.lifecycle.decide import Finding, Recovery, TaskFacts
from sot_tui.fleet.lifecycle.phases import Cause
from sot_tui.fleet.merges import MergeState, find_last_merge
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.unmerged import find_unmerged_work
from sot_tui.fleet.terminals import ENDED_BY_USER
from sot_tui.fleet.turns.last_turn import get_turn
from sot_tui.fleet.turns.values import TurnState
from sot_tui.fleet.values.prompts import CONTINUE_PROMPT
from sot_tui.fleet.values.states import State
from sot_tui.git.checks.results import CheckState, WorkCheck
from sot_tui.git.decisions.values import Decision
from sot_tui.git.pulls.values import MERGED, CombinedRequestPart
lazy from sot_tui.agents.sessions.turn_mark import TurnMark
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.git.merges.pending.offers import Offer
lazy from sot_tui.git.status import GitStatus, PredictedConflict

_STOPS = {State.ERROR: Cause.ERROR, State.LIMITED: Cause.LIMIT, State.INTERRUPTED: Cause.CUT_OFF}
_NO_DECISION = Decision()


def collect_facts(fleet: Fleet, agent: AgentView, now: float) -> TaskFacts:
    """Return the facts about an agent's work. `can_wait_end` is left True, since it depends on the other tasks."""
    if task := agent.planned_task:
        cause = Cause.CANNOT_START if task.held_since else Cause.NOT_STARTED
        return TaskFacts(unstarted=Finding(cause, task.describe_wait(now), task.held_since), is_planned=True)
    check = get_check_to_show(agent, now)
    is_checked = check is not None and check.state is not CheckState.AFTER_TURN
    end = get_turn_end(agent, now)
    turn = get_turn(agent, now)
    # After an upgrade and a reboot, only the check knows of the turn.
    mark = check.turn_mark if check and not turn.mark.stamp else turn.mark
    answer_mark = check.answer_mark if check and is_checked and check.is_kept else mark
    has_finished = is_checked or turn.has_finished
    merge = find_last_merge(fleet.merges, agent.id)
    stop = _find_stop(agent, now, has_finished=has_finished)
    decision = agent.decision or _NO_DECISION
    return TaskFacts(
        is_planned=agent.task is not None,
        recovery=_find_recovery(agent, stop, now),
        activity=find_activity(fleet, agent, now),
        stop=stop,
        wait=waits.find_wait(fleet, agent, now),
        has_finished_turn=has_finished,
        is_being_read=_is_being_read(agent, stop, now),
        turn_at=mark.stamp,
        question=endings.strip_keyword(end.answer_end) if end.has_question else None,
        lacks_report=describe_missing_report(agent, now) is not None,
        hanging_command=end.hanging_command,
        has_paused_prompts=bool(agent.queue.due_prompts),  # any that can be sent count as activity
        check=check,
        has_unmerged_work=agent.work_folder in find_unmerged_work(fleet) if agent.work_folder in fleet.git else None,
        version=decision.version if decision.was_read_after(mark) else "",
        accepted=decision.accepted_version,
        rejected=decision.rejected_version,
        decided_at=decision.decided_at,
        has_turn_since_decision=not decision.covers(mark),
        has_answer_since_decision=not decision.covers(answer_mark),
        has_result_since_decision=check is not None and not decision.knows_of(check.result_stamp),
        has_merge_since_decision=merge is not None and not decision.knows_of(merge.since),
        landing=_find_landing(fleet, agent, check, mark),
        obstacle=_find_obstacle(fleet, agent, check, mark.stamp),
        without_folder=_find_loss_of_folder(fleet, agent),
    )


def find_activity(fleet: Fleet, agent: AgentView, now: float) -> Finding | None:
    """Return what the agent is doing, or is about to do without the user. None if it is at rest.

    The short gaps between steps count too, such as a start or a prompt on its way, so that a task does not look
    finished in between.
    """
    status = agent.status(now)
    state = status.reported
    since = status.since
    queue = agent.queue
    if state is State.WORKING:  # also while only a sub-agent or a recent background command runs
        return Finding(Cause.TURN, since=since)
    if agent.is_setting_up or (agent.row and agent.row.id in fleet.hand_overs):
        return Finding(Cause.STARTING, since=since)
    if state is State.BLOCKED and not has_ended_with_question(agent, now):
        return Finding(Cause.CONTINUES, "once it has a place", since) if fleet.has_allowed(agent.all_requests) else None
    if agent.end_reason or agent.stuck_queue:
        return None
    if agent.will_continue(now) or _is_stop_unreviewed(fleet, agent, now):
        return Finding(Cause.CONTINUES, since=since)
    is_sending = any(prompt.is_sending for prompt in queue.prompts)
    if is_sending or (queue.due_prompts and not queue.pause_reason and state is not State.LIMITED):
        return Finding(Cause.PROMPT, since=queue.prompts[0].queued_at)
    if agent.task and state is State.SILENT:
        return Finding(Cause.STARTING if status.is_starting else Cause.NO_STATUS, since=since)
    # It looks idle, but its log or its hooks have yet to show how the turn ended.
    is_ending = state in {State.DONE, State.IDLE} and get_turn(agent, now).state is TurnState.RUNNING
    return Finding(Cause.TURN, since=since) if agent.task and is_ending else None


def identify_stop(agent: AgentView, now: float) -> str:
    """Return the entry for `Fleet.reviewed_stops` of an agent that a limit or a passing error has stopped."""
    return f"{agent.id} {agent.status(now).since} {agent.evidence.session.turn_started}"


def _is_stop_unreviewed(fleet: Fleet, agent: AgentView, now: float) -> bool:
    """Return whether the engine has yet to decide if an agent's failed turn is continued."""
    if fleet.reviewed_stops is None or not (agent.accepts_prompts and agent.status(now).is_temporary_stop):
        return False
    return identify_stop(agent, now) not in fleet.reviewed_stops


def _is_being_read(agent: AgentView, stop: Finding | None, now: float) -> bool:
    """Return whether what looks like a stop may only be a terminal or a log that the engine has not read yet."""
    row = agent.row
    if not (row and agent.task):
        return False
    if stop:
        return stop.cause is Cause.CUT_OFF and row.is_unchecked
    return any(is_within(now, changed_at, SETTLE_SECS) for changed_at in (row.started_at, agent.status(now).since))


def _find_stop(agent: AgentView, now: float, *, has_finished: bool) -> Finding | None:
    """Return why the agent has stopped short of a normal end, or None if it has not.

    An exit or an interruption by the user counts only for a planned task that has not finished its turn.
    """
    status = agent.status(now)
    state = status.reported
    since = status.since
    row = agent.row
    if row and row.stop_reason and state is not State.BLOCKED:
        return Finding(Cause.TIME_LIMIT, row.stop_reason, row.interrupted_at)
    if state is State.BLOCKED and not has_ended_with_question(agent, now):
        return Finding(Cause.DIALOG, status.summary, since)
    if agent.stuck_queue and not agent.end_reason:
        obstacle = agent.stuck_queue.pause_reason.removeprefix("a prompt was not delivered: ")  # the cause says so
        return Finding(Cause.UNDELIVERED, obstacle or agent.stuck_queue.wait_reason, since)
    if state in _STOPS:
        return Finding(_STOPS[state], status.summary, since)
    if row and agent.end_reason and row.interrupted_at:
        return Finding(Cause.CUT_OFF, status.summary, since)
    if not agent.task or (has_finished and not _has_ended_before_its_mail(agent)):
        return None
    was_interrupted = agent.session is not None and agent.session.report.kind == INTERRUPTED
    # After a reboot, the log may call a turn interrupted that nobody has stopped.
    may_be_lost = agent.task.is_looked_after and row is not None and row.started_at != agent.task.run_started_at
    if (was_interrupted and not may_be_lost) or (row and ENDED_BY_USER in row.end_reason):
        return Finding(Cause.STOPPED_BY_USER, since=since)
    return Finding(Cause.CUT_OFF, status.summary, since) if agent.end_reason else None


def _has_ended_before_its_mail(agent: AgentView) -> bool:
    """Return whether a task's agent has exited although mail was to give it another turn, so its work may be half done.

    That is the user's answer to its open question or, before its first result, any unread message.
    """
    if not (agent.task and agent.end_reason):
        return False
    return bool(agent.mailed_questions) or (agent.task.is_looked_after and agent.mail.unread > 0)


def _find_recovery(agent: AgentView, stop: Finding | None, now: float) -> Recovery | None:
    """Return what the engine may do to get a task going again, or None if it does not look after the task.

    An empty `Recovery` means that it does look after the task, but must do nothing now. A "new run" is an agent process
    other than the one that was last given the work, as after a reboot.
    """
    row = agent.row
    task = agent.task
    if not (row and task and task.is_looked_after):
        return None
    cause = stop.cause if stop else Cause.NO_TURN
    if cause is Cause.TIME_LIMIT:  # it waits for the user, also after a reboot
        return Recovery()
    if agent.end_reason:
        return Recovery(can_restart=bool(row.interrupted_at) and not row.is_held)
    is_new_run = row.started_at != task.run_started_at
    if cause is Cause.CUT_OFF:
        return Recovery(can_repeat_prompt=is_new_run)
    if cause is Cause.LIMIT:  # its "continue" was lost
        is_overdue = agent.status(now).has_usage_limit_reset(now)
        return Recovery(can_repeat_prompt=is_overdue and not agent.queue.due_prompts)
    if agent.status(now).state not in {State.IDLE, State.INTERRUPTED, State.DONE}:
        return Recovery()
    is_lost = cause is Cause.NO_TURN or (cause is Cause.UNDELIVERED and _is_our_prompt_stuck(agent))
    # Only the conversation shows whether the task has arrived before.
    return Recovery(can_repeat_prompt=is_lost and is_new_run and has_readable_conversation(agent))


def _is_our_prompt_stuck(agent: AgentView) -> bool:
    """Return whether the undelivered prompt is the engine's own (the task, a retry or a "continue"), not the user's."""
    queue = agent.stuck_queue
    if not (queue and queue.pause_reason and agent.task):
        return False
    prompt = queue.prompts[0]
    is_try = agent.check is not None and agent.check.will_retry
    return is_try or prompt.text == CONTINUE_PROMPT or prompt.id.startswith(agent.task.prompt_id)


def has_readable_conversation(agent: AgentView) -> bool:
    return get_adapter(agent.kind).load_transcript_format() is not None


def _find_obstacle(fleet: Fleet, agent: AgentView, check: WorkCheck | None, turn_at: float) -> Finding | None:
    """Return what keeps the work from landing, as its check has found or, if it is not checked, its git status."""
    rejection = agent.rejection_below
    has_no_work = check is not None and check.state is CheckState.NO_CHANGES
    if rejection and rejection.work and not has_no_work:
        return Finding(Cause.FOLLOWS_REJECTED, rejection.work.branch, max(rejection.decided_at, turn_at))
    git = fleet.git.get(agent.work_folder)
    if check:
        unfinished = check.doubts.unfinished_merge
        base = check.base
        conflicts = check.conflicts
        is_detached = check.state is CheckState.NOT_RUN and bool(check.commit) and not check.branch
    elif git:
        unfinished = git.unfinished_operation
        base = git.base
        conflicts = git.base_conflicts
        is_detached = bool(git.head) and not git.branch
    else:
        return None
    if unfinished:
        return Finding(Cause.UNFINISHED_MERGE, unfinished, turn_at)
    if conflicts:
        return Finding(Cause.CONFLICT, f"{base} in {', '.join(conflicts)}", turn_at)
    rivals = list_conflicts_with_sent_tasks(fleet, agent).values()
    if rivals:
        detail = "; ".join(f"{conflict.branch} in {', '.join(conflict.paths)}" for conflict in rivals)
        return Finding(Cause.CONFLICT, detail, turn_at)
    return Finding(Cause.NO_BRANCH, since=turn_at) if is_detached else None


def list_conflicts_with_sent_tasks(fleet: Fleet, agent: AgentView) -> dict[AgentView, PredictedConflict]:
    """Return the tasks in a combined pull request because of which this one was left out of it."""
    git = fleet.git.get(agent.work_folder)
    merge = find_last_merge(fleet.merges, agent.id) if git and git.conflicts else None
    if not (git and merge and merge.state is MergeState.FAILED):
        return {}
    conflicts = {(git.common, conflict.branch): conflict for conflict in git.conflicts if not conflict.is_base}
    rivals = {}
    for other in get_roster(fleet):
        status = fleet.git.get(other.work_folder) if other.pull_request.part else None
        if status and (status.common, status.branch) in conflicts:
            rivals[other] = conflicts[status.common, status.branch]
    return rivals


def _find_loss_of_folder(fleet: Fleet, agent: AgentView) -> Finding | None:
    missing = fleet.missing_folders.get(agent.work_folder) if fleet.missing_folders and agent.is_local else None
    if missing is None:
        return None
    if missing.can_be_restored:
        return Finding(Cause.NO_FOLDER, since=missing.since)
    return Finding(Cause.MERGED if missing.has_landed else Cause.NO_WORK, since=missing.since)


def is_landing_from_shell(fleet: Fleet, agent: AgentView) -> bool:
    return bool(fleet.shell_landings) and agent.is_local and agent.work_folder in fleet.shell_landings


def find_offer(fleet: Fleet, agent: AgentView) -> Offer | None:
    """Return the landing that holds an agent's work, and that the project's own machine has yet to fetch."""
    offers = fleet.offers.values() if agent.is_local else ()
    return next((offer for offer in offers if offer.find_task(agent.work_folder)), None)


def _find_landing(fleet: Fleet, agent: AgentView, check: WorkCheck | None, turn: TurnMark) -> Finding | None:
    """Return how far the task's work is on its way into its base, or None if it is not on its way.

    A pull request counts only while it holds the work as it is now. A failed merge counts only until the next turn.
    """
    if is_landing_from_shell(fleet, agent):
        return Finding(Cause.MERGE, "from the command line")
    merge = find_last_merge(fleet.merges, agent.id)
    if merge and merge.is_pending:
        return Finding(Cause.MERGE, merge.text, merge.since)
    offer = find_offer(fleet, agent)
    offered = offer.find_task(agent.work_folder) if offer else None
    if offer and offered and not turn.is_after(offered.turn, offer.at):
        return Finding(Cause.OFFERED, f"its work is still on {fleet.host}", offer.at)
    # This goes before git's verdict, which a commit's message can mislead. It lasts until the user decides.
    returned = agent.pull_request.returned
    decision = agent.decision or _NO_DECISION
    if returned and not (turn.is_after(returned.turn, returned.at) or decision.knows_of(returned.at)):
        return Finding(Cause.RETURNED, returned.reason, returned.at)
    git = fleet.git.get(agent.work_folder)
    if (git and git.is_merged) or (check and check.is_merged):
        return Finding(Cause.MERGED)
    # A landing that failed for another reason, such as a change in the main checkout, is simply tried again.
    if (
        merge
        and merge.state is MergeState.FAILED
        and merge.has_fix_prompt
        and not turn.is_after(merge.turn, merge.since)
    ):
        return Finding(Cause.DID_NOT_LAND, merge.text, merge.since)
    return _find_pull_request(agent, git, turn)


def _find_pull_request(agent: AgentView, git: GitStatus | None, turn: TurnMark) -> Finding | None:
    pull = agent.pull_request.pull
    if pull and pull.new_feedback:
        return Finding(Cause.FEEDBACK, since=pull.feedback_at)
    part = agent.pull_request.part
    if part and not _is_as_sent(part, git, turn):
        return None
    if part and not (pull and pull.state == MERGED):
        return Finding(Cause.PULL_REQUEST, f"#{pull.number}" if pull else part.branch, part.sent_at)
    if pull and agent.pull_request.is_for_checked_out_commit and not (git and git.clean is False):
        if pull.is_open:
            return Finding(Cause.PULL_REQUEST, f"#{pull.number}")
        if pull.state == MERGED:
            return Finding(Cause.MERGED, f"#{pull.number}")
    return None


def _is_as_sent(part: CombinedRequestPart, git: GitStatus | None, turn: TurnMark) -> bool:
    """Return whether a combined request holds the task's work. Files that were left out of it do not count."""
    if git and git.head != part.head:
        return False
    return not turn.is_after(part.turn, part.sent_at) or bool(git and git.clean)
