"""The end-of-turn check: hold the turn while new mail waits, else stamp its end from its report marker.

The hook first sets `stop_at` (WAK-12), then checks the inbox. A busy inbox is reported but does not hold the turn
(RDR-05); any other lock fault, or a failed count, appears in every block and holds one turn end by itself (RDR-07,
RDR-09). A batch of mail holds one turn end of a session. Once the turn may end, its latest marker decides the stamp
(WAK-15) and `stop_at` is cleared. Nothing here prints: what holds the turn is remembered only once it was said
(`told`), so a hook that dies in between says it again. An open question holds one turn end too; after that its asker
is told that there is no answer (decision 0050).
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm import inbox, questions
from sot_tui.comm.facts import Verb
from sot_tui.comm.registry import NotWritten
from sot_tui.comm.registry_lock import Wait
from sot_tui.hooks import stop_feedback, turn_report
from sot_tui.session import scratch, stamping, turns
from sot_tui.session.announced_mail import mark_of
from sot_tui.session.stamping import Said

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from sot_tui.base.clock import Stamp
    from sot_tui.comm.home import Home
    from sot_tui.session.identity import Context
    from sot_tui.session.scratch import Draft

CAP = "CLAUDE_CODE_STOP_HOOK_BLOCK_CAP"
"""The variable by which a person sets how often in a row Claude Code lets a hook hold a turn."""
CAP_DEFAULT = 8
"""How often it does so otherwise (Claude Code's manual); one hold more, and it ends the turn by itself, unstamped."""
_NO_ANSWER = questions.Reply(questions.UNANSWERED, questions.NO_ANSWER)


class TurnEnd(NamedTuple):
    """What the agent says about the turn that is about to end."""

    session: str
    """The session's key; empty when the agent gives none, and then nothing can be remembered."""
    held_before: bool
    """Whether a hook held this turn already (`stop_hook_active`)."""
    transcript: str
    """Path of the session's transcript, empty when there is none."""
    last_message: str
    cap: int = CAP_DEFAULT
    """Holds in a row that the agent allows; 0 or less for no bound."""
    told_later: bool = False
    """A door tells of new mail once the turn is over, so it is not held."""
    is_anothers: bool = False
    """Whether another running agent has the handle, and so the mail."""


class Hold(NamedTuple):
    """The turn is to go on."""

    reason: str
    """What the session is told."""
    drafts: tuple[Draft, ...]
    """What is remembered once it was told."""
    notes: tuple[str, ...] = ()
    """Lines for stderr."""


class Ended(NamedTuple):
    """The turn may end; its end is stamped, or `notes` say why it is not."""

    notes: tuple[str, ...] = ()


class _Mail(NamedTuple):
    """What the look at the inbox brought."""

    reason: str
    """What the session is to be told; empty when nothing is new."""
    memory: tuple[tuple[str, str], ...] = ()
    """Scratch files and their text, by which the same thing holds no further turn."""
    note: str = ""
    told_up_to: int = 0
    """The line up to which the session has been told of its mail."""


def cap_said(environ: Mapping[str, str]) -> int:
    """Return the agent's bound on held turn ends, as Claude Code reads its variable."""
    try:
        return int(environ.get(CAP, ""))
    except ValueError:
        return CAP_DEFAULT


def check(home: Home, here: Context, end: TurnEnd) -> Hold | Ended:
    """Check the end of a turn of the joined session `here`."""
    _mark(home, here)
    scratch.remove(home, _blind_file(end))
    mail = _Mail("") if end.is_anothers else _mail(home, here.name, end.session)
    notes: tuple[str, ...] = (mail.note,) if mail.note else ()
    told_before = _told_in_this_turn(home, end)
    is_left = end.told_later and [name for name, _ in mail.memory] == [mark_of(end.session)]
    # A question that the session is yet to be told of belongs to its next turn.
    owed = [] if end.is_anothers else [one for one in _owed(home, here.name) if one.read or one.line <= mail.told_up_to]
    news = mail if mail.reason and not is_left else _reminder(home, here.name, owed)
    if news.reason and not 0 < end.cap <= len(told_before):
        hold = _hold(home, end, news)
        if hold is not None:
            return hold._replace(notes=notes)
    notes += _pass(home, here, end, told_before)
    for one in owed:
        from sot_tui.session import replying  # noqa: PLC0415  (most turns owe nothing)

        with suppress(SotError):  # tried again when the next turn ends
            replying.send(home, os.environ, here.project.repo, one, _NO_ANSWER)
    return Ended(notes)


def _owed(home: Home, handle: str) -> list[questions.Question]:
    """Return the questions whose askers have heard nothing yet."""
    try:
        asked = questions.put_to(home, handle, recent=True)
        heard = questions.marked(home, handle, (questions.ANSWER, questions.UNANSWERED)) if asked else ()
    except SotError:
        return []
    return [one for one in asked.values() if one.id not in heard]


def _reminder(home: Home, handle: str, owed: list[questions.Question]) -> _Mail:
    """Remind of each question once. Its words are left out: an agent trusts a hook more than it should trust mail."""
    ticks = {f"reminded-{handle}.{one.id}.tick": one for one in owed}
    new = {tick: one for tick, one in ticks.items() if not scratch.exists(home, tick)}
    lines = (f"@{one.asker} is waiting for your answer to question {one.id}: {one.command}" for one in new.values())
    return _Mail("\n".join(lines), tuple((tick, "") for tick in new))


def check_blind(home: Home, here: Context, end: TurnEnd) -> Hold | Ended:
    """Check while the registry is unreadable: unread mail holds one turn end, and does not count as told by that."""
    if end.is_anothers or scratch.exists(home, _blind_file(end)):
        return Ended()
    count = inbox.unread(home, here.name, most=1)
    if not isinstance(count, inbox.Count) or not count.unread:
        return Ended()
    reason = (
        f"New sot-comm mail for @{here.name}, but the registry could not be read. The mail is kept, and comm-poll.sh "
        "shows it once the registry can be read. Tell the user (sot-tui doctor says what to do), then end the turn."
    )
    return _hold(home, end, _Mail(reason, ((_blind_file(end), ""),))) or Ended()


def _blind_file(end: TurnEnd) -> str:
    return f"registry-fault-{end.session}.tick"


def told(home: Home, hold: Hold) -> None:
    """Remember a hold that the session was told of."""
    for made in hold.drafts:
        scratch.settle(home, made)


def untold(home: Home, hold: Hold) -> None:
    """Forget a hold that could not be told."""
    for made in hold.drafts:
        scratch.drop(home, made)


def _mark(home: Home, here: Context) -> None:
    """Stamp `stop_at`, so that no daemon types into the row meanwhile; one that cannot be stamped is missed."""

    def edit(entry: dict[str, Any], now: Stamp) -> dict[str, Any]:
        return {**entry, "stop_at": now}

    stamping.write(home, here.name, here.row, edit, Wait.TOUCH)


def _mail(home: Home, handle: str, session: str) -> _Mail:
    """Look into the inbox: what is new to this session, and what is wrong with it."""
    fault_file, mail_file = f"lock-fault-{handle}.{session}.tick", mark_of(session)
    count = inbox.unread(home, handle, most=1)  # one line holds the turn as well as a thousand
    if isinstance(count, inbox.Busy):
        return _Mail(
            "",
            note=f"comm-status-idle: the inbox for @{handle} is being written; "
            "it will be checked again at the next turn end",
        )
    if isinstance(count, inbox.Failed):
        # Not known is not 0: the warning tells the session to look for itself.
        warning, unread, total = inbox.count_failed(handle, count), 0, ""
    else:
        warning, unread, total = count.warning, count.unread, str(count.total)
    reasons: list[str] = []
    memory: list[tuple[str, str]] = []
    if not warning:
        scratch.remove(home, fault_file)  # an episode is over; the next one is told anew
    elif scratch.read(home, fault_file) != warning:
        reasons.append(warning)
        memory.append((fault_file, warning))
    if unread and scratch.read(home, mail_file) != total:
        if warning and not reasons:
            reasons.append(warning)
        reasons.append(f"New sot-comm mail for @{handle} — run comm-poll.sh now, act on it, then end the turn.")
        memory.append((mail_file, total))
    return _Mail("\n".join(reasons), tuple(memory), told_up_to=0 if reasons else int(total or 0))


def _hold(home: Home, end: TurnEnd, mail: _Mail) -> Hold | None:
    """Return the hold, None when it could not be remembered and the turn was held before: it would be held for ever."""
    drafts = [scratch.draft(home, name, text) for name, text in mail.memory] if end.session else []
    kept = tuple(made for made in drafts if made is not None)
    if end.held_before and len(kept) < len(mail.memory):
        for made in kept:
            scratch.drop(home, made)
        return None
    if end.session and end.transcript:
        # Before it is told: the transcript's reader knows by it that the notice starts no turn.
        stop_feedback.tell(home, end.session, mail.reason)
    return Hold(mail.reason, kept)


def _pass(home: Home, here: Context, end: TurnEnd, told_before: list[str]) -> tuple[str, ...]:
    """Stamp the end of the turn, in one write; return what stderr is told."""
    turn = turns.running(home, here.self_file, end.session)
    since = turn.since if turn else ""
    marker = turn_report.marker_of_turn(home, end.transcript, end.last_message, since, told_before)
    said = [Said(marker.verb, marker.text)] if marker else []
    stamped = stamping.say(home, here.name, here.row, [*said, Said(Verb.STOP)], Wait.RULED)
    turns.end(home, here.self_file)
    stop_feedback.forget(home, end.session)
    return (stamped.sentence,) if isinstance(stamped, NotWritten) else ()


def _told_in_this_turn(home: Home, end: TurnEnd) -> list[str]:
    """Return why this turn was held so far; what an earlier turn left, which no stop ended, is forgotten."""
    if not end.held_before:
        stop_feedback.forget(home, end.session)
        return []
    return stop_feedback.told(home, end.session)
