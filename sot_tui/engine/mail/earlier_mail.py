"""Keeps the mail of an agent that is gone from a new agent that gets the same address.

An inbox outlives its agent, which may yet be resumed. So it is settled only when a new agent is about to start: the
cursor moves past the unread lines, and the questions in both directions are closed. No line is deleted.
`state/skipped-ADDRESS.txt` lists the skipped lines, so that they are not shown as read.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from contextlib import suppress

from sot_tui.base.clock import format_timestamp, parse_timestamp
from sot_tui.base.errors import RefusedError, SotError
from sot_tui.client import replying, routes
from sot_tui.comm import cursor, frames, inbox, questions, registry, scratch
from sot_tui.identity import operators
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.client import InboxMessage

_NO_ANSWER = questions.QuestionReply(questions.UNANSWERED, "the agent that you asked is gone, so no answer will come")


def settle_earlier_mail(
    home: CommHome, environ: Mapping[str, str], address: str, started_at: Mapping[str, float]
) -> None:
    """Prepare an address for a new agent, unless it is in use. Blocks, and raises SotError if old mail would reach it.

    `started_at` says when the terminal of each other address was created.
    """
    batch = inbox.read_unread_batch(home, address)
    if isinstance(batch, inbox.InboxBusy):
        raise RefusedError(batch.message)
    if isinstance(batch, inbox.InboxReadFailed):
        raise RefusedError(f"the inbox of @{address} could not be read: {batch.why}")
    if batch.missing or operators.is_operator_handle(home, address):
        return
    snapshot = registry.read_registry(home)
    if isinstance(snapshot, registry.RegistryReadFailed):
        raise RefusedError(f"the registry could not be read, so it is not known who has the inbox of @{address}")
    if snapshot.entry(address) is not None:
        return
    _skip_lines(home, address, batch)
    _close_received_questions(home, environ, address)
    _close_sent_questions(home, address, snapshot.entries_by_handle)
    _tell_senders(home, environ, address, batch.lines, started_at)


def mark_if_skipped(home: CommHome, message: InboxMessage) -> InboxMessage:
    """Correct a message that counts as read only because the cursor was moved past it."""
    if not message.read:
        return message
    skipped = scratch.read_file(home, _skipped_file_name(message.inbox)).splitlines()
    return message.replace(read=False, was_skipped=True) if f"{message.line} {message.mark}" in skipped else message


def _skipped_file_name(address: str) -> str:
    return f"skipped-{address}.txt"


def _skip_lines(home: CommHome, address: str, batch: inbox.UnreadMessageBatch) -> None:
    if isinstance(inbox.save_read_position(home, address, batch), inbox.ReadPositionNotSaved):
        raise RefusedError(f"@{address} has an earlier agent's mail, and {home.cursor_path(address)} cannot be written")
    for number, line in enumerate(batch.lines, batch.start + 1):
        if frames.format_message_for_poll(line):  # the copy of a prompt has reached its agent
            scratch.append_line(home, _skipped_file_name(address), f"{number} {cursor.compute_line_checksum(line)}")


def _close_received_questions(home: CommHome, environ: Mapping[str, str], address: str) -> None:
    """The new agent would otherwise be reminded to answer them."""
    for question in questions.read_open_questions(home, address):
        try:
            replying.send_reply_to_mail_question(home, environ, "notice", question, _NO_ANSWER)
        except RefusedError:  # its asker is gone too, or has just been told
            replying.close_without_reply(home, question)


def _close_sent_questions(home: CommHome, address: str, recipients: Iterable[str]) -> None:
    """The new agent would otherwise seem to have asked them, and would get their answers."""
    for recipient in recipients:
        with suppress(SotError):  # a damaged inbox of another agent must not prevent the start
            answered = questions.read_replied_question_ids(home, recipient)
            for question in questions.read_questions(home, recipient, recent=True).values():
                if question.asker == address and question.id not in answered:
                    replying.close_without_reply(home, question)


def _tell_senders(
    home: CommHome, environ: Mapping[str, str], address: str, lines: Iterable[bytes], started_at: Mapping[str, float]
) -> None:
    """Send one notice to each sender. One that is offline is not told, and neither is a sender's own successor."""
    times_by_sender = defaultdict(list)
    for line in lines:
        frame = frames.parse_inbox_line(line)
        if frame is None or not frames.is_message_addressed_to(line, address):
            continue
        kind, _, _ = questions.split_message(frame.msg)
        sent_at = parse_timestamp(frame.ts) or 0.0
        # An asker has had its reply, and the notice that no answer will come is ours.
        if kind not in {questions.QUESTION, questions.UNANSWERED} and sent_at >= started_at.get(frame.sender, 0.0):
            times_by_sender[frame.sender].append(sent_at)
    for sender, times in times_by_sender.items():
        unread = "message of" if len(times) == 1 else f"{len(times)} messages since"
        text = (
            f"@{address} never read your {unread} {format_timestamp(min(times))}, and that agent is gone. "
            "A new agent now has its address, and gets only what is sent from now on."
        )
        routes.send_notice(home, sender, text, environ=environ)
