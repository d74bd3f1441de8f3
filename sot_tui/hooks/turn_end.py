"""The Stop hook: holds the turn open if there is new mail, otherwise records its end using its report marker.

The hook first sets `stop_at` (WAK-12), then checks the inbox. A busy inbox is reported but does not hold the turn
(RDR-05). Any other lock error, or a failed count, appears in every block and holds one turn end by itself (RDR-07,
RDR-09). A batch of mail holds one turn end per session. Once the turn may end, its latest marker decides the status
(WAK-15) and `stop_at` is cleared. An open question also holds one turn end; after that its asker is told that there is
no answer (decision 0050).

Nothing here prints. A hold is saved only after it was printed (`commit_hold`), so it is repeated if the hook dies in
between.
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
"""The environment variable that sets how many times in a row Claude Code lets a hook hold a turn."""
CAP_DEFAULT = 8
"""The default from Claude Code's manual. Beyond it, Claude Code ends the turn without our recording the end."""
_NO_ANSWER = questions.Reply(questions.UNANSWERED, questions.NO_ANSWER)


class TurnEnd(NamedTuple):
    """The Stop hook's information about the turn that is about to end."""

    session: str
    """The session key. If the agent gives none it is empty, and no state can be saved."""
    held_before: bool
    """Whether a hook has already held this turn (`stop_hook_active`)."""
    transcript: str
    """The path of the session's transcript; empty if there is none."""
    last_message: str
    cap: int = CAP_DEFAULT
    """How many consecutive holds the agent allows; 0 or less means no limit."""
    told_later: bool = False
    """Whether another channel announces new mail after the turn, so that the turn need not be held for it."""
    is_anothers: bool = False
    """Whether the handle, and therefore the mail, belongs to another running agent."""


class Hold(NamedTuple):
    """The decision to keep the turn going instead of letting it end."""

    reason: str
    """The notice for the agent."""
    drafts: tuple[Draft, ...]
    """Scratch files to commit once the notice has been printed."""
    notes: tuple[str, ...] = ()
    """Lines for stderr."""


class Ended(NamedTuple):
    """The decision to let the turn end. If its end could not be recorded, `notes` gives the reason."""

    notes: tuple[str, ...] = ()


class _Mail(NamedTuple):
    """A possible reason to hold the turn: new mail, an inbox error or an open question."""

    reason: str
    """The notice for the agent; empty if there is nothing new."""
    memory: tuple[tuple[str, str], ...] = ()
    """The (name, contents) of scratch files that prevent the same notice from holding another turn."""
    note: str = ""
    told_up_to: int = 0
    """The last inbox line that the session has been notified of."""


def cap_said(environ: Mapping[str, str]) -> int:
    """Return the limit on consecutive holds, parsing the environment variable as Claude Code does."""
    try:
        return int(environ.get(CAP, ""))
    except ValueError:
        return CAP_DEFAULT


def check(home: Home, context: Context, end: TurnEnd) -> Hold | Ended:
    """Decide whether a joined session's turn is held or ends, and record the end if it does."""
    _mark(home, context)
    scratch.remove(home, _blind_file(end))
    mail = _Mail("") if end.is_anothers else _mail(home, context.name, end.session)
    notes: tuple[str, ...] = (mail.note,) if mail.note else ()
    earlier_notices = _told_in_this_turn(home, end)
    is_deferred = end.told_later and [name for name, _ in mail.memory] == [mark_of(end.session)]
    # A question that the session has not been notified of yet belongs to its next turn.
    open_questions = (
        []
        if end.is_anothers
        else [question for question in _owed(home, context.name) if question.read or question.line <= mail.told_up_to]
    )
    notice = mail if mail.reason and not is_deferred else _reminder(home, context.name, open_questions)
    if notice.reason and not 0 < end.cap <= len(earlier_notices):
        hold = _hold(home, end, notice)
        if hold is not None:
            return hold._replace(notes=notes)
    notes += _pass(home, context, end, earlier_notices)
    for question in open_questions:
        from sot_tui.session import replying  # noqa: PLC0415  (most turns have no open question)

        with suppress(SotError):  # retried when the next turn ends
            replying.send(home, os.environ, context.project.repo, question, _NO_ANSWER)
    return Ended(notes)


def _owed(home: Home, handle: str) -> list[questions.Question]:
    """Return the questions to `handle` that have had no reply of any kind."""
    try:
        received = questions.put_to(home, handle, recent=True)
        replied = questions.marked(home, handle, (questions.ANSWER, questions.UNANSWERED)) if received else ()
    except SotError:
        return []
    return [question for question in received.values() if question.id not in replied]


def _reminder(home: Home, handle: str, open_questions: list[questions.Question]) -> _Mail:
    """Build a one-time reminder for each question. It omits the text, because agents trust hooks more than mail."""
    ticks = {f"reminded-{handle}.{question.id}.tick": question for question in open_questions}
    new = {tick: question for tick, question in ticks.items() if not scratch.exists(home, tick)}
    lines = (
        f"@{question.asker} is waiting for your answer to question {question.id}: {question.command}"
        for question in new.values()
    )
    return _Mail("\n".join(lines), tuple((tick, "") for tick in new))


def check_blind(home: Home, context: Context, end: TurnEnd) -> Hold | Ended:
    """Check a turn's end while the registry is unreadable. Unread mail holds one turn end and stays unannounced."""
    if end.is_anothers or scratch.exists(home, _blind_file(end)):
        return Ended()
    count = inbox.unread(home, context.name, most=1)
    if not isinstance(count, inbox.Count) or not count.unread:
        return Ended()
    reason = (
        f"New sot-comm mail for @{context.name}, but the registry could not be read. The mail is kept, "
        "and comm-poll.sh shows it once the registry can be read. Tell the user (sot-tui doctor says what to do), "
        "then end the turn."
    )
    return _hold(home, end, _Mail(reason, ((_blind_file(end), ""),))) or Ended()


def _blind_file(end: TurnEnd) -> str:
    return f"registry-fault-{end.session}.tick"


def told(home: Home, hold: Hold) -> None:
    """Save a hold's state after its notice has been printed."""
    for staged in hold.drafts:
        scratch.settle(home, staged)


def untold(home: Home, hold: Hold) -> None:
    """Discard a hold's state if its notice could not be printed."""
    for staged in hold.drafts:
        scratch.drop(home, staged)


def _mark(home: Home, context: Context) -> None:
    """Set `stop_at`, so that no daemon types into the row during the check. A failure is ignored."""

    def edit(entry: dict[str, Any], now: Stamp) -> dict[str, Any]:
        return {**entry, "stop_at": now}

    stamping.write(home, context.name, context.row, edit, Wait.TOUCH)


def _mail(home: Home, handle: str, session: str) -> _Mail:
    """Check the inbox for mail and errors that this session has not been told about."""
    error_file, mail_file = f"lock-fault-{handle}.{session}.tick", mark_of(session)
    count = inbox.unread(home, handle, most=1)  # one unread line is enough to hold the turn
    if isinstance(count, inbox.Busy):
        return _Mail(
            "",
            note=f"comm-status-idle: the inbox for @{handle} is being written; "
            "it will be checked again at the next turn end",
        )
    if isinstance(count, inbox.Failed):
        # An unknown count is not zero, so the warning tells the session to check for itself.
        warning, unread, total = inbox.count_failed(handle, count), 0, ""
    else:
        warning, unread, total = count.warning, count.unread, str(count.total)
    reasons: list[str] = []
    state_files: list[tuple[str, str]] = []
    if not warning:
        scratch.remove(home, error_file)  # the error has cleared, so report the next one again
    elif scratch.read(home, error_file) != warning:
        reasons.append(warning)
        state_files.append((error_file, warning))
    if unread and scratch.read(home, mail_file) != total:
        if warning and not reasons:
            reasons.append(warning)
        reasons.append(f"New sot-comm mail for @{handle} — run comm-poll.sh now, act on it, then end the turn.")
        state_files.append((mail_file, total))
    return _Mail("\n".join(reasons), tuple(state_files), told_up_to=0 if reasons else int(total or 0))


def _hold(home: Home, end: TurnEnd, notice: _Mail) -> Hold | None:
    """Prepare a hold. Returns None if the turn was already held and no state can be saved, to avoid an endless loop."""
    attempts = [scratch.draft(home, name, text) for name, text in notice.memory] if end.session else []
    staged_files = tuple(staged for staged in attempts if staged is not None)
    if end.held_before and len(staged_files) < len(notice.memory):
        for staged in staged_files:
            scratch.drop(home, staged)
        return None
    if end.session and end.transcript:
        # Recorded first, so that the transcript reader does not take the notice for the start of a turn.
        stop_feedback.tell(home, end.session, notice.reason)
    return Hold(notice.reason, staged_files)


def _pass(home: Home, context: Context, end: TurnEnd, earlier_notices: list[str]) -> tuple[str, ...]:
    """Record the end of the turn in one registry write. Returns lines for stderr."""
    turn = turns.running(home, context.self_file, end.session)
    since = turn.since if turn else ""
    marker = turn_report.marker_of_turn(home, end.transcript, end.last_message, since, earlier_notices)
    updates = [Said(marker.verb, marker.text)] if marker else []
    result = stamping.say(home, context.name, context.row, [*updates, Said(Verb.STOP)], Wait.RULED)
    turns.end(home, context.self_file)
    stop_feedback.forget(home, end.session)
    return (result.sentence,) if isinstance(result, NotWritten) else ()


def _told_in_this_turn(home: Home, end: TurnEnd) -> list[str]:
    """Return the notices that have held this turn so far, discarding any left by an earlier, unfinished turn."""
    if not end.held_before:
        stop_feedback.forget(home, end.session)
        return []
    return stop_feedback.told(home, end.session)
