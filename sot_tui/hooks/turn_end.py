"""The Stop hook: makes the agent continue its turn if there is new mail, and otherwise records that the turn ended.

The hook sets `stop_at` in the agent's registry entry (WAK-12), then checks the inbox. Each batch of new mail extends
the turn once per session. An unanswered question also extends it once; after that, the sender is told that no answer
came. A busy inbox is reported but does not extend the turn (RDR-05). Any other error in locking or
counting the inbox extends the turn once, and is mentioned in every notice to the agent (RDR-07, RDR-09). When the turn
ends, the agent's last `SITREP` line sets its status (WAK-15) and `stop_at` is cleared.

The caller prints the notice and then calls `record_that_turn_was_extended`. If the hook dies between the two, the
notice is repeated rather than lost.
"""

import os
from collections.abc import Mapping
from contextlib import suppress

from sot_tui.base.errors import SotError
from sot_tui.base.records import Record
from sot_tui.comm import inbox, questions, scratch
from sot_tui.comm.facts import StatusSubcommand
from sot_tui.comm.notice_claims import get_claim_file_name
from sot_tui.comm.registry import RegistryWriteFailed
from sot_tui.comm.registry_lock import RegistryLockTimeout
from sot_tui.comm.scratch import StagedScratchFile
from sot_tui.hooks import stop_feedback, turn_report
from sot_tui.identity import entry_updates, turns
from sot_tui.identity.entry_updates import StatusUpdate
lazy from sot_tui.agents.sessions import handle_links
lazy from sot_tui.client import replying
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.identity.session_identity import SessionIdentity

HOLD_LIMIT_VARIABLE = "CLAUDE_CODE_STOP_HOOK_BLOCK_CAP"
"""The environment variable that sets how many times in a row Claude Code lets a hook hold a turn."""
DEFAULT_HOLD_LIMIT = 8
"""The default from Claude Code's manual. Beyond it, Claude Code ends the turn without our recording the end."""
_NO_ANSWER = questions.QuestionReply(questions.UNANSWERED, questions.NO_ANSWER)


class TurnEndEvent(Record):
    """The Stop hook's information about the turn that is about to end."""

    session: str
    """The session key. If the agent gives none it is empty, and no state can be saved."""
    held_before: bool
    """Whether a hook has already held this turn (`stop_hook_active`)."""
    transcript: str
    """The path of the session's transcript; empty if there is none."""
    last_message: str
    hold_limit: int = DEFAULT_HOLD_LIMIT
    """How many consecutive holds the agent allows; 0 or less means no limit."""
    notified_after_turn: bool = False
    """Whether a channel gives notice of new mail after the turn, so that the turn need not be held for it."""
    is_other_agents_handle: bool = False
    """Whether the handle, and therefore the mail, belongs to another running agent."""


class ContinueTurnDecision(Record):
    """The Stop hook's decision to make the agent continue instead of ending its turn."""

    reason: str
    """The notice for the agent."""
    staged_files: tuple[StagedScratchFile, ...]
    """Scratch files to commit once the notice has been printed."""
    notes: tuple[str, ...] = ()
    """Lines for stderr."""


class AllowTurnEndDecision(Record):
    """The decision to let the turn end. If its end could not be recorded, `notes` gives the reason."""

    notes: tuple[str, ...] = ()


class _ReasonToContinueTurn(Record):
    """A possible reason to keep the agent's turn from ending: new mail, an inbox error or an open question."""

    reason: str
    """The notice for the agent; empty if there is nothing new."""
    state_files: tuple[tuple[str, str], ...] = ()
    """The (name, contents) of scratch files that prevent the same notice from holding another turn."""
    note: str = ""
    claimed_up_to: int = 0
    """The last inbox line that the session has been notified of."""


def read_max_stop_hook_continuations(environ: Mapping[str, str]) -> int:
    """Return how many times in a row the Stop hook may keep a turn going.

    The limit comes from an environment variable of Claude Code's, and is parsed as Claude Code parses it.
    """
    try:
        return int(environ.get(HOLD_LIMIT_VARIABLE, ""))
    except ValueError:
        return DEFAULT_HOLD_LIMIT


def decide_whether_turn_may_end(
    home: CommHome, context: SessionIdentity, end: TurnEndEvent
) -> ContinueTurnDecision | AllowTurnEndDecision:
    """Decide whether a registered session's turn must continue or may end, and record the end if it does.

    To *hold* a turn is to answer with a notice, which makes the agent continue. A mail notice comes first, and then a
    reminder of open questions. If the turn does end, the askers of the remaining questions are told that no answer
    came.
    """
    _record_stop_hook_start(home, context)
    scratch.remove_file(home, _registry_error_marker_file_name(end))
    if end.is_other_agents_handle:
        mail = _ReasonToContinueTurn("")
    else:
        mail = _build_notice_of_unclaimed_mail(home, context.name, end.session)
    notes: tuple[str, ...] = (mail.note,) if mail.note else ()
    earlier_notices = _read_stop_hook_notices_for_turn(home, end)
    # A channel can give the notice after the turn, but only this hook reports an inbox error.
    is_only_mail = [name for name, _ in mail.state_files] == [get_claim_file_name(end.session)]
    is_deferred = end.notified_after_turn and is_only_mail
    # A question that the session has not been notified of yet belongs to its next turn.
    unanswered = [] if end.is_other_agents_handle else _read_unanswered_mail_questions(home, context.name)
    open_questions = [question for question in unanswered if question.read or question.line <= mail.claimed_up_to]
    notice = mail if mail.reason and not is_deferred else _build_question_reminder(home, context.name, open_questions)
    # Past its limit, the agent would end the turn anyway, and the end would go unrecorded.
    is_at_limit = 0 < end.hold_limit <= len(earlier_notices)
    if notice.reason and not is_at_limit:
        hold = _prepare_to_extend_turn(home, end, notice)
        if hold is not None:
            return hold.replace(notes=notes)
    notes += _record_turn_end(home, context, end, earlier_notices)
    for question in open_questions:
        with suppress(SotError):  # retried when the next turn ends
            replying.send_reply_to_mail_question(home, os.environ, context.project.repo, question, _NO_ANSWER)
    return AllowTurnEndDecision(notes)


def _read_unanswered_mail_questions(home: CommHome, handle: str) -> list[questions.AgentToAgentQuestion]:
    try:
        return questions.read_open_questions(home, handle)
    except SotError:
        return []


def _build_question_reminder(
    home: CommHome, handle: str, open_questions: list[questions.AgentToAgentQuestion]
) -> _ReasonToContinueTurn:
    """Build a notice that reminds the agent of mailed questions it has not answered. Each is mentioned only once.

    The question's text is left out: it is untrusted, and agents trust a hook's output more than mail.
    """
    by_marker_file = {f"reminded-{handle}.{question.id}.tick": question for question in open_questions}
    unreminded = {
        marker_file: question
        for marker_file, question in by_marker_file.items()
        if not scratch.file_exists(home, marker_file)
    }
    lines = (
        f"@{question.asker} is waiting for your answer to question {question.id}: {question.how_to_answer}"
        for question in unreminded.values()
    )
    return _ReasonToContinueTurn("\n".join(lines), tuple((marker_file, "") for marker_file in unreminded))


def decide_turn_end_without_registry(
    home: CommHome, context: SessionIdentity, end: TurnEndEvent
) -> ContinueTurnDecision | AllowTurnEndDecision:
    """Decide whether an agent's turn may end, when the registry cannot be read.

    If the agent has unread mail, it is told so and made to continue, but only once. The mail is not claimed,
    so the agent still gets the usual notice later.
    """
    if end.is_other_agents_handle or scratch.file_exists(home, _registry_error_marker_file_name(end)):
        return AllowTurnEndDecision()
    count = inbox.count_unread(home, context.name, limit=1)
    if not isinstance(count, inbox.UnreadCount) or not count.unread:
        return AllowTurnEndDecision()
    reason = (
        f"New sot-comm mail for @{context.name}, but the registry could not be read. The mail is kept, "
        "and comm-poll.sh shows it once the registry can be read. Tell the user (sot-tui doctor says what to do), "
        "then end the turn."
    )
    notice = _ReasonToContinueTurn(reason, ((_registry_error_marker_file_name(end), ""),))
    return _prepare_to_extend_turn(home, end, notice) or AllowTurnEndDecision()


def _registry_error_marker_file_name(end: TurnEndEvent) -> str:
    return f"registry-fault-{end.session}.tick"


def record_that_turn_was_extended(home: CommHome, hold: ContinueTurnDecision) -> None:
    """Record that the Stop hook kept the agent's turn going. Call it after printing the notice to the agent."""
    for staged in hold.staged_files:
        scratch.rename_staged_file_into_place(home, staged)


def discard_unsent_notice_files(home: CommHome, hold: ContinueTurnDecision) -> None:
    """Delete the temporary files that would have recorded the Stop hook's notice as sent.

    Call it if the notice could not be printed, since the agent then never saw it.
    """
    for staged in hold.staged_files:
        home.disk.discard(staged.path)


def _record_stop_hook_start(home: CommHome, context: SessionIdentity) -> None:
    """Record in the registry (`stop_at`) that the Stop hook is running. A failure is ignored.

    This keeps the daemon from typing into the agent's terminal while the hook checks for mail.
    """
    entry_updates.edit_registry_entry(
        home, context.name, context.row, lambda entry, now: {**entry, "stop_at": now}, RegistryLockTimeout.TOUCH
    )


def _build_notice_of_unclaimed_mail(home: CommHome, handle: str, session: str) -> _ReasonToContinueTurn:
    """Return a notice about any unread mail or inbox error that this session has not been told of yet."""
    error_file = f"lock-fault-{handle}.{session}.tick"
    mail_file = get_claim_file_name(session)
    count = inbox.count_unread(home, handle, limit=1)  # one unread line is enough to hold the turn
    if isinstance(count, inbox.InboxBusy):
        return _ReasonToContinueTurn(
            "",
            note=f"comm-status-idle: the inbox for @{handle} is being written; "
            "it will be checked again at the next turn end",
        )
    if isinstance(count, inbox.InboxReadFailed):
        # An unknown count is not zero, so the warning tells the session to check for itself.
        warning = inbox.format_unread_count_error(handle, count)
        unread = 0
        total = ""
    else:
        warning = count.warning
        unread = count.unread
        total = str(count.total)
    reasons: list[str] = []
    state_files: list[tuple[str, str]] = []
    if not warning:
        scratch.remove_file(home, error_file)  # the error has cleared, so report the next one again
    elif scratch.read_file(home, error_file) != warning:
        reasons.append(warning)
        state_files.append((error_file, warning))
    # The file holds the inbox's length at the last notice, so the same mail never holds a turn twice.
    if unread and scratch.read_file(home, mail_file) != total:
        if warning and not reasons:  # an error that was reported before is repeated with each mail notice (RDR-09)
            reasons.append(warning)
        reasons.append(f"New sot-comm mail for @{handle} — run comm-poll.sh now, act on it, then end the turn.")
        state_files.append((mail_file, total))
    return _ReasonToContinueTurn(
        "\n".join(reasons), tuple(state_files), claimed_up_to=0 if reasons else int(total or 0)
    )


def _prepare_to_extend_turn(
    home: CommHome, end: TurnEndEvent, notice: _ReasonToContinueTurn
) -> ContinueTurnDecision | None:
    """Prepare the notice that makes the agent continue its turn, and the files that record the notice as sent.

    Returns None if the files cannot be written and the turn has already been extended once. Otherwise the unrecorded
    notice would be sent again and again, and the turn would never end.
    """
    attempts = []
    if end.session:
        attempts = [scratch.write_staged_temp_file(home, name, text) for name, text in notice.state_files]
    staged_files = tuple(staged for staged in attempts if staged is not None)
    if end.held_before and len(staged_files) < len(notice.state_files):
        for staged in staged_files:
            home.disk.discard(staged.path)
        return None
    if end.session and end.transcript:
        # Recorded first, so that the transcript reader does not take the notice for the start of a turn.
        stop_feedback.record_stop_hook_notice(home, end.session, notice.reason)
    return ContinueTurnDecision(notice.reason, staged_files)


def _record_turn_end(
    home: CommHome, context: SessionIdentity, end: TurnEndEvent, earlier_notices: list[str]
) -> tuple[str, ...]:
    """Write the end of the turn, and any status that the agent reported for it, to the registry in one update.

    Returns error messages for stderr; none on success.
    """
    turn = turns.get_running_turn(home, context.self_file, end.session)
    since = turn.since if turn else ""
    marker = turn_report.find_turn_report_marker(home, end.transcript, end.last_message, since, earlier_notices)
    if marker and marker.verb is StatusSubcommand.WAITING:
        handle_links.set_answered_wait(home, os.environ, context.name, None)
    updates = [StatusUpdate(marker.verb, marker.text)] if marker else []
    result = entry_updates.apply_status_updates(
        home, context.name, context.row, [*updates, StatusUpdate(StatusSubcommand.STOP)], RegistryLockTimeout.RULED
    )
    turns.record_turn_end(home, context.self_file)
    stop_feedback.clear_stop_hook_notices(home, end.session)
    return (result.message,) if isinstance(result, RegistryWriteFailed) else ()


def _read_stop_hook_notices_for_turn(home: CommHome, end: TurnEndEvent) -> list[str]:
    """Return the messages with which the Stop hook has already kept this turn from ending.

    If it has not done so yet, any stored messages are from an earlier turn and are deleted.
    """
    if not end.held_before:
        stop_feedback.clear_stop_hook_notices(home, end.session)
        return []
    return stop_feedback.read_stop_hook_notices(home, end.session)
