"""Finds what a task waits for between two turns. Each wait has an end. No I/O.

A wake-up and mail end at a time, and are then no longer found. The wait for an answer ends when the asked agent cannot
move. One that was declared in free words names nothing that we could follow, so it ends when no other task can move.
`status.py` decides both.
"""

from sot_tui.agents.sessions.handle_links import QUESTION_CHARS
from sot_tui.base.clock import is_within, parse_timestamp
from sot_tui.comm.report_line import find_report
from sot_tui.fleet import notice_policy
from sot_tui.fleet.lifecycle.decide import Finding
from sot_tui.fleet.lifecycle.phases import Cause
from sot_tui.fleet.status.peer_mail import group_questions_by_asker
from sot_tui.fleet.turns.last_turn import get_turn
from sot_tui.fleet.usage import format_local_time
from sot_tui.fleet.values.mail import MAIL_SECS, PeerQuestion
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

WAKE_UP_SECS = 120.0
"""How late an agent's own timer may fire."""
NO_PLACE = "it waits for a free place"
"""The reason in `Fleet.mail_notice_failures` for a task whose agent runs, while `max_working` others work."""


def find_wait(fleet: Fleet, agent: AgentView, now: float) -> Finding | None:
    """Return what will give an agent another turn: its timer, new mail, an answer, or a wait that it has declared."""
    status = agent.status(now)
    session = agent.session
    is_running = not (agent.end_reason or agent.is_resting)
    if is_running and session and session.wakes_at and now < session.wakes_at + WAKE_UP_SECS:
        return Finding(Cause.WAKE_UP, f"at {format_local_time(session.wakes_at, now)}", session.finished)
    if sent_at := _find_waking_mail(fleet, agent, now):
        return Finding(Cause.MAIL, "once it has a place" if needs_place_for_mail(fleet, agent) else "", sent_at)
    if asked := list_awaited_questions(fleet, agent, now):
        return Finding(Cause.ANSWER, f"@{asked[0].to}: {asked[0].title}", asked[0].since)
    if review := agent.proposed_review:
        return Finding(Cause.ANSWER, review.review_title, review.proposed_at)
    # The registry keeps a wait when its agent ends, and also when the user prompts it to go on.
    declared = None if agent.evidence.is_entry_outdated else agent.entry.waiting
    if declared is not None and declared[:QUESTION_CHARS] != agent.link.answered_wait:
        return Finding(Cause.WAIT, declared, status.since)
    # The log shows the end of a turn before its hook has recorded the wait, and an agent may have no hooks.
    ending = agent.row.answer_end if agent.row and not session else agent.evidence.session.answer_end
    report = find_report(ending)
    if report and report.waits:
        return Finding(Cause.WAIT, report.text or "", session.finished if session else status.since)
    return None


def needs_place_for_mail(fleet: Fleet, agent: AgentView) -> bool:
    """Return whether a task would read mail only once it has a place: it rests, or its wake is held for one."""
    hold = fleet.mail_notice_failures.get(agent.address)
    return agent.is_resting or (hold is not None and hold.reason == NO_PLACE)


def list_awaited_questions(fleet: Fleet, agent: AgentView, now: float) -> list[PeerQuestion]:
    """Return an agent's open questions to others. Only a planned task still waits for one that is no longer live."""
    if agent.task:
        asked = group_questions_by_asker(fleet.mail).get(agent.address, [])
    else:
        asked = [question for question, live_until in agent.asked_peers if now < live_until]
    return [question for question in asked if question.is_awaited_after(agent.evidence.session.prompted_at)]


def _find_waking_mail(fleet: Fleet, agent: AgentView, now: float) -> float:
    """Return when the mail was sent that is about to start a turn, or 0.

    For a planned task the newest message counts, and it waits for as long as it takes to get a place. For
    any other agent the oldest unread message counts, for `MAIL_SECS`.
    """
    if not agent.mail.unread or agent.end_reason or not notice_policy.does_new_mail_start_turn(agent):
        return 0.0
    if agent.task and agent.row and agent.mail.newest_at:
        sent_at = agent.mail.newest_at
        if get_turn(agent, now).earlier_mail == sent_at:  # it has had a turn since, and left the mail unread
            return 0.0
        is_recent = is_within(now, sent_at, MAIL_SECS) or is_within(now, agent.row.started_at, MAIL_SECS)
        return sent_at if is_recent or needs_place_for_mail(fleet, agent) else 0.0
    if agent.is_resting or agent.address in fleet.mail_notice_failures:
        return 0.0
    sent_at = parse_timestamp(agent.mail.oldest) or 0.0
    return sent_at if is_within(now, sent_at, MAIL_SECS) else 0.0
