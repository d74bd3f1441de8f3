"""Why a line says what it says: what spoke, since when, and what else is known of it. Pure."""

from __future__ import annotations

import time

from sot_tui.base.clock import CLOCK_SLACK_SECS, age_text, seconds_of
from sot_tui.base.light import NamedTuple
from sot_tui.comm import facts
from sot_tui.fleet.state import (
    OTHER_BOX,
    _is_doubted,
    _unless_aside,
    end_of,
    is_here,
    is_live,
    is_set_aside,
    program_of,
    row_of,
)
from sot_tui.fleet.values import Agent, Fleet, Mail, MailCount, State, Unwoken

_TIMES = "%H:%M:%S"


class Reason(NamedTuple):
    """One line of the detail: a label, and what is known under it."""

    label: str
    text: str


def explain(fleet: Fleet, one: Agent, now: float) -> tuple[Reason, ...]:
    """Return why a line says what it says: which fact, from where, since when, and what else is known."""
    reasons = [Reason("why", _why(fleet, one, now))]
    wanted = _unless_aside(fleet, one, now)
    if wanted is not None and is_set_aside(fleet, one):
        reasons.append(Reason("set aside", f"by you, until something changes: {wanted.why.value}"))
    elif wanted is not None:
        reasons.append(Reason("needs you", wanted.why.value))
    if not one.label:
        reasons.append(Reason("live", _live(fleet, one, now)))
        reasons.append(Reason("mail", _mail(fleet.mail_of(one.handle))))
    if one.handle in fleet.unwoken:
        reasons.append(Reason("wake", _wake(fleet.unwoken[one.handle], now)))
    if one.workspace_id or row_of(fleet, one) is not None:
        reasons.append(Reason("row", _row(fleet, one)))
    reasons.append(Reason("root", one.root or "not said"))
    return tuple(reasons)


def _wake(why: Unwoken, now: float) -> str:
    return f"not woken: {why.reason}, for {age_text(max(0.0, now - why.since))}"


def _why(fleet: Fleet, one: Agent, now: float) -> str:
    if one.malformed:
        return "the registry holds something under this handle that is no object"
    if one.handle == fleet.operator:
        return "this is you: a handle without a session"
    if one.label:
        over = bool(end_of(row_of(fleet, one)))  # how it came to its end is what it says
        return "no session has joined in it" + ("" if over else ": what it does is not known")
    if one.state is None:
        shown = f"; its screen shows {fleet.evidence[one.handle]}" if one.handle in fleet.evidence else ""
        return f"no signal: its hooks are not installed, or no turn has run since it joined{shown}"
    said = {
        "dialog": "its agent shows a dialog",
        "question": "it asked a question",
        "floor": "a person started this turn" if one.by == facts.USER else "a machine started this turn",
        "waiting": "it said what it waits for",
        "done": "its turn ended with nothing pending",
    }.get(one.fact, f"its entry says {one.state.value}")
    at = seconds_of(one.status_at)
    when = f"{age_text(now - at)} ago (registry, {_clock(at)})" if at is not None else "at a time it does not name"
    if not is_live(fleet, one, now):
        return f"it was not seen for ten minutes or more; before that: {said}"
    tail = ""
    if one.state is State.WORKING and _is_doubted(fleet, one, now):
        tail = "; no heartbeat since, so it may have stopped"
    if one.state is State.DONE and not is_here(fleet, one):
        tail = f"; {OTHER_BOX}"
    return f"{said}, {when}{tail}"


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
        return f"yes, seen {ago}"
    return f"no: last seen {ago}, so a send to it fails"


def _mail(mail: Mail) -> str:
    if mail.trust is MailCount.COUNTED:
        told = f"{mail.unread} unread" if mail.unread else "nothing unread"
        return f"{told} · {mail.waiting} listed, not opened yet" if mail.waiting else told
    if mail.trust is MailCount.FAULT:
        return f"could not be counted: {mail.words}"
    return str(mail.trust.value)
