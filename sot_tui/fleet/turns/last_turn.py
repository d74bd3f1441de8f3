"""Decides which turn an agent is in, and whether that is over. No task's phase rests on any other rule. No I/O.

The agent's log decides if it has one, since agents also report work that is no turn. Otherwise its reports do.
"""

from sot_tui.agents.sessions.session import INTERRUPTED, Session
from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.base.clock import is_within
from sot_tui.fleet.evidence import NO_REASON, SETTLE_SECS
from sot_tui.fleet.turns.values import AgentTurn, TurnState
from sot_tui.fleet.values.mail import MailCountStatus
from sot_tui.fleet.values.states import State
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

TURN_END_SECS = 0.4
"""How long an agent's hooks are given, after it goes idle, to record a result, an error or a question."""
_FAILURES = frozenset({State.ERROR, State.LIMITED})


def get_turn(agent: AgentView, now: float) -> AgentTurn:
    """Return an agent's last turn: the recorded one, or a newer one that no engine has numbered yet."""
    session = agent.session
    turn = _follow_log(agent, session, now) if session and session.transcript else _follow_reports(agent, now)
    if turn.has_finished and turn.run_started_at is None and agent.row:
        turn = turn.replace(run_started_at=agent.row.run_stamp)
    mail = agent.mail
    if (
        turn.earlier_mail is None
        and turn.logged_start
        and (mail.unread or mail.count_status is MailCountStatus.COUNTED)
    ):
        # The two times are compared only this once, so a later step of the clock hides no new mail.
        turn = turn.replace(earlier_mail=mail.newest_at if int(turn.logged_start) > mail.newest_at else 0.0)
    refusal = _find_login_refusal(agent, turn, now)
    return turn if refusal == turn.login_refusal else turn.replace(login_refusal=refusal)


def mark_present(fleet: Fleet, agent: AgentView, now: float) -> TurnMark:
    """Return the mark for a new record about an agent's work. It covers the other agents in that folder too."""
    return TurnMark(fleet.last_turn_number, get_turn(agent, now).mark.stamp)


def has_gone_on(agent: AgentView, stopped_turn: TurnMark | None, noticed_at: float, now: float) -> bool:
    """Return whether an agent has had another turn since we noticed that one had failed."""
    mark = get_turn(agent, now).mark
    # The terminal shows a failure at once, and the log may show that very turn only afterwards.
    is_logged_late = 0 <= noticed_at - mark.stamp < SETTLE_SECS
    return mark.is_after(stopped_turn, noticed_at) and not is_logged_late


def is_between_turns(agent: AgentView, now: float) -> bool:
    """Return whether the agent has finished or is idle, and its hooks have had their time to record anything else."""
    status = agent.status(now)
    is_outcome_due = agent.entry.state is State.WORKING and is_within(now, status.since, TURN_END_SECS)
    return status.state is State.DONE or (status.state is State.IDLE and not is_outcome_due)


def _find_login_refusal(agent: AgentView, turn: AgentTurn, now: float) -> TurnMark | None:
    status = agent.status(now)
    if status.is_logged_out:
        return turn.mark
    # A new try proves no new login until the model has replied, which only a log shows.
    session = agent.evidence.session
    if not session.transcript or session.activity or status.is_at_dialog:
        return None
    is_open = turn.state is TurnState.RUNNING or status.summary == NO_REASON
    return agent.recorded_turn.login_refusal if is_open else None


def _follow_log(agent: AgentView, session: Session, now: float) -> AgentTurn:
    last = agent.recorded_turn
    if session.finished:
        is_known = last.has_finished and last.answered_at == session.finished
        return last if is_known else _finish_logged_turn(last, session.turn_started, session.finished)
    if session.turn_started:
        if session.turn_started != last.logged_start:
            last = AgentTurn(TurnState.RUNNING, TurnMark(None, session.turn_started), session.turn_started)
        return last if last.has_finished else _with_state(last, _judge_unlogged_end(agent, session, now))
    if not session.answer:
        status = agent.status(now)
        if status.reported in _FAILURES and (last.answered_at or not last.mark.stamp):
            # The turn's start is too far back in the log.
            return AgentTurn(TurnState.STOPPED, TurnMark(None, status.since or 0.0), logged_start=0.0)
        return _with_state(last, _judge_unlogged_end(agent, session, now))
    # An earlier process gave the last answer. If that is not the recorded one, its turn ran while no engine did.
    if last.answered_at and session.answered_at and session.answered_at != last.answered_at:
        return _finish_logged_turn(last, 0.0, session.answered_at)
    answered_at = session.answered_at or last.answered_at
    return last.replace(state=TurnState.FINISHED, logged_start=last.logged_start or 0.0, answered_at=answered_at)


def _finish_logged_turn(last: AgentTurn, began: float, ended: float) -> AgentTurn:
    was_seen_running = last.logged_start == began and not last.has_finished
    turn = last if was_seen_running else AgentTurn(logged_start=began)
    return turn.replace(state=TurnState.FINISHED, mark=TurnMark(None, ended), answered_at=ended, run_started_at=None)


def _judge_unlogged_end(agent: AgentView, session: Session, now: float) -> TurnState:
    """Return the state of a turn whose log shows no normal end."""
    status = agent.status(now)
    if status.is_mid_turn:
        return TurnState.RUNNING
    if _has_stopped_short(agent, now):
        return TurnState.STOPPED
    # The log and the reports each lag behind the other at times.
    if is_within(now, status.since, SETTLE_SECS) or is_within(now, session.turn_started, SETTLE_SECS):
        return TurnState.RUNNING if session.turn_started else TurnState.STOPPED
    is_report_about_this_turn = session.turn_started <= (status.since or 0.0) + 1  # hooks record whole seconds
    return TurnState.FINISHED if is_report_about_this_turn and _reports_done(agent, now) else TurnState.STOPPED


def _follow_reports(agent: AgentView, now: float) -> AgentTurn:
    last = agent.recorded_turn
    status = agent.status(now)
    reported = TurnMark(None, status.since or last.mark.stamp)
    had_log = last.logged_start is not None  # a log is out of sight while its agent starts, and once that has exited
    if last.state is TurnState.RUNNING:
        state = _judge_reported_end(agent, now, had_log=had_log)
        keeps_stamp = had_log or state is TurnState.RUNNING or agent.end_reason
        return last.replace(state=state, mark=last.mark if keeps_stamp else reported)
    if status.reported is State.WORKING:
        return last if had_log and status.is_starting else AgentTurn(TurnState.RUNNING, reported)
    # A short turn may never be seen running. Its outcome proves it.
    is_new = not had_log and reported.stamp != last.mark.stamp
    if is_new and status.reported in _FAILURES:
        return AgentTurn(TurnState.STOPPED, reported)
    has_result = status.reported is State.DONE or status.is_from_answer
    if is_new and has_result and not agent.session:
        return AgentTurn(TurnState.FINISHED, reported)
    return _with_state(last, TurnState.FINISHED) if _reports_done(agent, now) else last


def _judge_reported_end(agent: AgentView, now: float, *, had_log: bool) -> TurnState:
    """Return the state of a turn that was running, and that only status reports tell of."""
    status = agent.status(now)
    if status.is_mid_turn or status.reported is State.SILENT:
        return TurnState.RUNNING
    if _reports_done(agent, now):
        return TurnState.FINISHED
    if had_log or status.state is not State.IDLE or _has_stopped_short(agent, now):
        return TurnState.STOPPED
    if not is_between_turns(agent, now):
        return TurnState.RUNNING
    # Some agents show only that they are busy or idle. They are also busy while they start, before their first prompt.
    return TurnState.STOPPED if agent.queue.due_prompts else TurnState.FINISHED


def _with_state(turn: AgentTurn, state: TurnState) -> AgentTurn:
    """A turn that proves to go on loses its number, since others may end before it."""
    mark = turn.mark.replace(number=None) if state is TurnState.RUNNING else turn.mark
    return turn.replace(state=state, mark=mark)


def _reports_done(agent: AgentView, now: float) -> bool:
    status = agent.status(now)
    if _has_stopped_short(agent, now):
        return False
    if status.reported is State.BLOCKED:
        return status.is_from_answer
    return status.reported is State.DONE or status.is_from_answer or agent.entry.is_done


def _has_stopped_short(agent: AgentView, now: float) -> bool:
    evidence = agent.evidence
    was_interrupted = bool(evidence.interrupted) or INTERRUPTED in {evidence.session.report.kind, evidence.report.kind}
    return was_interrupted or agent.status(now).reported in _FAILURES
