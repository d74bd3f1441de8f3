"""Decides whether `sot-tui wait` can stop waiting for an agent, using the same states as the dashboard. No I/O."""

from sot_tui.base.clock import is_within
from sot_tui.base.records import Record
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.checks.current import get_current_check
from sot_tui.fleet.checks.wording import describe_check, describe_check_in_full
from sot_tui.fleet.evidence import SETTLE_SECS
from sot_tui.fleet.lifecycle.phases import UNKNOWN_PHASE, Cause, Phase
from sot_tui.fleet.lifecycle.status import decide_agent_phase, get_task_status
from sot_tui.fleet.status.display import build_display_status
from sot_tui.fleet.turns.last_turn import get_turn, is_between_turns
from sot_tui.fleet.values.prompts import NO_QUEUE
from sot_tui.fleet.values.states import State
from sot_tui.git.checks.results import CheckState
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

_STOPPED = {State.BLOCKED: "blocked", State.ERROR: "failed", State.INTERRUPTED: "failed"}


class TurnWaitStatus(Record):
    """The result of one check by `sot-tui wait`: the agent's status, and how its turn ended.

    `outcome` is None while the command should keep waiting.
    """

    status: str
    outcome: str | None = None
    """`done`, `ended`, `failed` or `blocked`."""
    text: str = ""


def check_whether_turn_has_ended(
    fleet: Fleet, agent: AgentView, now: float, *, turn_is_due: bool, awaits_reply: bool
) -> TurnWaitStatus:
    """Return an agent's status and, if `sot-tui wait` can stop, the outcome.

    The agent is not done while unread mail is about to start a turn, or while a prompt has yet to start one.
    """
    status = build_display_status(fleet, agent, now)
    evidence = agent.evidence
    words = ": ".join(filter(None, (status.word, "it has unread messages" if turn_is_due else status.summary)))
    if status.state is State.YOU:
        return TurnWaitStatus("no answer yet", None if agent.is_live(now) else "ended", "nobody is there")
    if status.state in {State.ENDED, State.STALE}:
        return TurnWaitStatus(words, "ended", status.summary)
    task = None if awaits_reply or turn_is_due else get_task_status(fleet, agent, now)
    if task and task.cause is Cause.WAKE_UP:
        return TurnWaitStatus(words)
    if task and task.cause is Cause.DEAD_END:
        return TurnWaitStatus(words, "blocked", task.reason)
    if _is_answer_unread(agent, now):
        return TurnWaitStatus(words)
    is_wait_over = task is not None and status.state is State.WAITING and task.phase is not Phase.WORKING
    if is_wait_over or (is_between_turns(agent, now) and not (awaits_reply or turn_is_due)):
        return _find_pending_prompt(fleet, agent, now) or TurnWaitStatus(words, "done", status.summary)
    if evidence.link.gone and not evidence.best_status_report.state:  # the dashboard still shows its last turn's result
        return TurnWaitStatus(words, "ended", "its session has ended")
    is_retried = status.state is State.ERROR and agent.will_continue(now)
    has_dialog = evidence.best_status_report.is_blocked or evidence.screen.is_blocked
    is_about_to_work = turn_is_due and not has_dialog
    outcome = None if is_about_to_work or is_retried else _STOPPED.get(status.state)
    return TurnWaitStatus(words, outcome, status.summary)


def _find_pending_prompt(fleet: Fleet, agent: AgentView, now: float) -> TurnWaitStatus | None:
    """Return the status of an idle agent that a prompt is still on its way to, or None if there is none."""
    # Without an answer from the engine, the agent is found only by its session, but its queue is its terminal's.
    is_terminal_unknown = fleet.are_terminals_unknown and agent.is_local and bool(agent.workspace_id)
    key = make_terminal_agent_id(agent.workspace_id) if is_terminal_unknown else agent.queue_key
    queue = fleet.queues.get(key, NO_QUEUE)
    if queue.pause_reason and queue.stuck_agent_key:
        return TurnWaitStatus(queue.pause_reason, "blocked", queue.pause_reason)
    if queue.prompts and not queue.pause_reason:
        return TurnWaitStatus("a prompt is queued for it")
    turn = get_turn(agent, now)
    sent = fleet.sent_prompts.get(key)
    if sent and sent.is_current(now) and turn.mark.stamp < sent.sent_at:
        return TurnWaitStatus("it has yet to begin its turn")
    if turn.has_finished or turn.mark.stamp:
        return None
    if is_terminal_unknown:
        return TurnWaitStatus(UNKNOWN_PHASE)
    # A first task may also come as mail, or not be queued yet. Without a session, a short turn can go unnoticed.
    has_task = agent.row is not None and agent.row.is_agent and bool(agent.row.task_first_line)
    if has_task and (agent.session or agent.status(now).is_starting):
        return TurnWaitStatus("it has yet to begin its task")
    return None


def _is_answer_unread(agent: AgentView, now: float) -> bool:
    """Return whether only its terminal has shown the end of a turn so far. The answer in its log may ask or wait."""
    status = agent.status(now)
    session = agent.evidence.session
    if status.state is not State.DONE or status.fact or not session.transcript:
        return False
    return not session.finished and is_within(now, status.since, SETTLE_SECS)


def include_check(turn: TurnWaitStatus, fleet: Fleet, agent: AgentView, now: float) -> TurnWaitStatus:
    """Extend the wait for a finished turn until its task has a result: past its check and its tries."""
    if fleet.are_terminals_unknown:
        return TurnWaitStatus(UNKNOWN_PHASE)
    check = get_current_check(agent, now)
    if turn.outcome != "done" and not (turn.outcome == "ended" and check):
        return turn
    if agent.check is None:
        reason = "it needs the background service, and a project that checks each turn or spawn --tries"
        return turn.replace(outcome="failed", text=f"not checked: {reason}")
    task = decide_agent_phase(fleet, agent, now)
    if task.phase is Phase.REJECTED or (check is None and task.phase is Phase.NEEDS_YOU):
        return TurnWaitStatus(task.reason, "failed", task.reason)
    if check is None or not check.is_final or task.is_under_way:
        return TurnWaitStatus(describe_check(check) or "no finished turn has been checked yet")
    text = describe_check_in_full(check, task)
    if task.cause is Cause.QUESTION:
        return TurnWaitStatus(text, "blocked", text)
    has_passed = task.is_sound and check.state in {CheckState.PASSED, CheckState.NO_CHANGES}
    return TurnWaitStatus(text, "done" if has_passed else "failed", text)
