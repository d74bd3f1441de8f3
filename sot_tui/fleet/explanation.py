"""Why a line says what it says: what spoke, since when, and what else is known of it. Pure."""

from __future__ import annotations

import time

from sot_tui.agents import catalog, report
from sot_tui.base.clock import CLOCK_SLACK_SECS, age_text, seconds_of
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm import facts
from sot_tui.fleet import notice_policy, usage
from sot_tui.fleet.evidence import NONE, PROCESS, REGISTRY, Verdict
from sot_tui.fleet.state import (
    OTHER_BOX,
    end_of,
    is_doubted,
    is_here,
    is_live,
    is_set_aside,
    need_or_aside,
    program_of,
    row_of,
    session_of,
    state_of,
    verdict,
)
from sot_tui.fleet.values import MAIL, Agent, Fleet, Mail, MailCount, State, Unwoken

if TYPE_CHECKING:
    from sot_tui.agents.sessions.session import Session

_TIMES = "%H:%M:%S"


READER_ENDED = "unread, its reader has ended"

_SPEAKS = {
    report.REPORT: "its agent reports",
    report.TITLE: "its window title says",
    report.PROGRESS: "its progress report says",
    report.SCREEN: "its screen shows",
    report.FILE: "its session file says",
    report.ASKED: "its request says",
    MAIL: "its question says",
    report.SERVER: "its agent's server says",
}
_THAT = {
    State.BLOCKED: "that it waits for you",
    State.ERROR: "that its turn failed",
    State.LIMITED: "that a limit has stopped it",
    State.INTERRUPTED: "that its turn was cut off",
    State.WORKING: "that it is at work",
    State.DONE: "that its turn is over",
    State.IDLE: "that no turn runs",
    State.ELSEWHERE: "that it is not of this machine; it may have ended",
}


class Reason(NamedTuple):
    """One line of the detail: a label, and what is known under it."""

    label: str
    text: str


def explain(fleet: Fleet, one: Agent, now: float) -> tuple[Reason, ...]:
    """Return why a line says what it says: which fact, from where, since when, and what else is known."""
    reasons = [Reason("why", _why(fleet, one, now))]
    wanted = need_or_aside(fleet, one, now)
    if wanted is not None and is_set_aside(fleet, one):
        reasons.append(Reason("set aside", f"by you, until something changes: {wanted.why.value}"))
    elif wanted is not None:
        reasons.append(Reason("needs you", wanted.why.value))
    if not one.label:
        reasons.append(Reason("live", _live(fleet, one, now)))
        reasons.append(Reason("mail", _mail(fleet.mail_of(one.handle), ended=has_ended(fleet, one.handle, now))))
    session = session_of(fleet, one)
    reasons += map(Reason._make, usage.details(session.usage, now) if session else ())
    if one.handle in fleet.unwoken and (notice_policy.is_typed(fleet, one) or not (session and session.door)):
        reasons.append(Reason("wake", _wake(fleet.unwoken[one.handle], now)))
    if one.workspace_id or row_of(fleet, one) is not None:
        reasons.append(Reason("row", _row(fleet, one)))
    elif session is not None:
        reasons.append(Reason("runs", where(session)))
    reasons.append(Reason("root", one.root or "not said"))
    if not one.label and not has_ended(fleet, one.handle, now) and (way := notice_policy.way(fleet, one)):
        reasons.append(Reason("told by", way))
    return tuple(reasons)


def has_ended(fleet: Fleet, handle: str, now: float) -> bool:
    """Tell whether the session that reads a handle's mail is known to have ended."""
    return handle in fleet.agents and verdict(fleet, fleet.agents[handle], now).state is State.ENDED


def where(session: Session) -> str:
    """Return where a session runs, so that a person finds it."""
    name = catalog.SHIPPED[session.agent].name if session.agent in catalog.SHIPPED else session.agent
    if session.elsewhere:
        return f"{name}, in a container or on another machine"
    if session.attach:
        return f"{name} in the background; open it with: {session.attach}"
    if not session.pid:
        return f"{name}, on its shared server; which terminal shows it is not known"
    pane = f"tmux pane {session.pane}, " if session.pane and session.terminal else ""
    place = f"in {pane}terminal {session.terminal}" if session.terminal else "in no known terminal"
    return f"{name} {place} (pid {session.pid})"


def _wake(why: Unwoken, now: float) -> str:
    return f"not woken: {why.reason}, for {age_text(max(0.0, now - why.since))}"


def _why(fleet: Fleet, one: Agent, now: float) -> str:
    if one.malformed:
        return "the registry holds something under this handle that is no object"
    if one.handle == fleet.operator:
        return "this is your own address"
    found = verdict(fleet, one, now)
    if found.source == NONE:
        return "no status has come from its terminal, its session file or a hook"
    said, at = _spoke(one, found), found.since
    if state_of(fleet, one, now) is State.STALE:
        return f"it was not seen for ten minutes or more; before that: {said}"
    source = f"{found.source} and {REGISTRY}" if found.fact and found.source != REGISTRY else found.source
    when = f"{age_text(now - at)} ago ({source}, {_clock(at)})" if at is not None else "at a time it does not name"
    if at is None and found.source == PROCESS:
        return said
    tail = ""
    if is_doubted(fleet, found, now):
        tail = (
            "; it does not log requests for permission"
            if found.unsure
            else "; no heartbeat since, so it may have stopped"
        )
    if found.state is State.DONE and not is_here(fleet, one):
        tail = f"; {OTHER_BOX}"
    return f"{said}, {when}{tail}"


def _spoke(one: Agent, found: Verdict) -> str:
    if found.source == PROCESS:
        return "its process is gone" if found.state is State.ENDED else "no agent runs in its terminal"
    if found.source in _SPEAKS and not found.fact:
        return f"{_SPEAKS[found.source]} {_THAT[found.state]}"
    return {
        "dialog": "its agent shows a dialog",
        "question": "it asked a question",
        "floor": "a person started this turn" if one.by == facts.USER else "a machine started this turn",
        "waiting": "it said what it waits for",
        "done": "its turn ended with nothing pending",
    }.get(found.fact, f"its entry says {found.state.value}")


def _row(fleet: Fleet, one: Agent) -> str:
    row = row_of(fleet, one)
    if row is None:
        return one.workspace_id
    handle = f"@{row.handle} is its handle" if one.label and row.handle else ""
    stands = () if end_of(row) else (row.phase, row.ended, row.error)  # of one that is over its line says it
    told = (row.id, f"'{row.label or row.slug}'", program_of(row), *stands, handle)
    return " · ".join(part for part in told if part)


def _clock(at: float) -> str:
    return time.strftime(_TIMES, time.localtime(at))


def _live(fleet: Fleet, one: Agent, now: float) -> str:
    seen = seconds_of(one.last_seen)
    if seen is None:
        return "no: it has no last_seen stamp, so a send to it fails"
    if seen - now > CLOCK_SLACK_SECS:
        by = age_text(seen - now)
        return f"yes, by a stamp {by} in the future: its clock or this one is wrong, so it seems live {by} too long"
    ago = f"{age_text(now - seen)} ago"
    if is_live(fleet, one, now):
        if has_ended(fleet, one.handle, now):
            return f"it has ended; mail is still filed while its last stamp ({ago}) is fresh"
        return f"yes, seen {ago}"
    return f"no: last seen {ago}, so a send to it fails"


def _mail(mail: Mail, *, ended: bool) -> str:
    if mail.trust is MailCount.COUNTED:
        told = f"{mail.unread} {READER_ENDED if ended else 'unread'}" if mail.unread else "nothing unread"
        return f"{told} · {mail.waiting} listed, not opened yet" if mail.waiting else told
    if mail.trust is MailCount.FAULT:
        return f"could not be counted: {mail.words}"
    return str(mail.trust.value)
