"""The dashboard's mail operations: counting unread messages, reading inboxes and sending as the user.

The protocol rules are in `comm`; this module combines them for the screens. Every method blocks, so call it from a
worker thread. Fetching new mail and sending use the user's address, which is verified each time like any sender's.

A line is a direct message if its `to` is the address of the inbox's owner, and a broadcast copy if `to` is "" (FRM-11).
Any other line, even a malformed one, is displayed but never counts as unread (FRM-12). Only the beginning of a long
text is included.
"""

import os
from collections.abc import Collection, Mapping, Sequence
from functools import cache, partial

from sot_tui.base.errors import UnreadableError
from sot_tui.base.text import sanitize_lines
from sot_tui.client import routes
from sot_tui.client.local_engine import NOT_JOINED
from sot_tui.comm import cursor, frames, inbox, inbox_pages, names, registry
from sot_tui.engine.client import (
    BODY_CHARS,
    HEAD_CHARS,
    BroadcastResult,
    CommandOutcome,
    EditorTempFile,
    InboxMessage,
    MessageBody,
    MessageKind,
    MessagePage,
    ReadInbox,
    SendBroadcast,
)
from sot_tui.engine.mail import operator
from sot_tui.engine.mail.earlier_mail import mark_if_skipped
from sot_tui.engine.mail.user_store import UserMailStore, open_user_store
from sot_tui.fleet import unopened_mail
from sot_tui.fleet.reading import scan
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus
from sot_tui.identity import session_identity
lazy from sot_tui.comm import questions
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet import open_questions
lazy from sot_tui.fleet.status import peer_mail

BROADCAST_TARGET = "--broadcast"
"""The recipient shown in the FAILED line of a broadcast."""
_FIELD_CHARS = 300
"""Fields other than the text are cut here. Only a damaged line has longer ones."""


class MailService:
    """Counts, reads and sends messages in one comm home on behalf of the user."""

    def __init__(self, home: CommHome, environ: Mapping[str, str], store: UserMailStore) -> None:
        self._home = home
        self._environ = environ
        self._store = store
        self.user: operator.UserMailIdentity | None = None
        """The operator, once joined."""
        self.read_only = False
        """If set, no file may be created, not even a lock file."""
        self._fingerprints: dict[str, tuple[object, ...]] = {}
        """By address, the state of its files at the last reliable count. An unchanged inbox is not counted again."""
        self._unopened: dict[str, tuple[unopened_mail.UnopenedMessage, ...]] = {}
        self._asked: set[str] = set()
        """The agents that have open questions."""
        self._batches: dict[int, tuple[str, inbox.UnreadMessageBatch]] = {}
        """The newest batch of messages that was read for a dashboard, with its address, until it is marked as read."""
        # Start at a random number, so that a batch id from a window's previous engine cannot move a cursor here.
        self._last_batch = int.from_bytes(os.urandom(5))

    def count_mail_in_changed_inboxes(
        self, handles: Collection[str], due: Collection[str], user_handle: str = ""
    ) -> dict[str, InboxSummary]:
        """Return the message counts of the inboxes whose contents or read position changed since the last call.

        To save disk reads, only these inboxes are checked: the user's, those of the addresses in `due`, those without a
        reliable count yet, and those with unopened messages or open questions.
        """
        counts: dict[str, InboxSummary] = {}
        everyone = set(handles)
        previous_unopened = self._unopened
        self._unopened = self._store.get_all_unopened_messages()
        opened = self._store.list_opened_marks(user_handle)
        wanted = everyone.difference(self._fingerprints).union(due, previous_unopened, self._unopened, [user_handle])
        wanted |= self._asked  # an answer changes only the asker's inbox
        for handle in filter(names.is_file_safe_handle, sorted(wanted & everyone)):
            # Take the fingerprint before counting, so that a line arriving in between is noticed next time.
            unopened = self._unopened.get(handle, ())
            fingerprint = (*inbox.read_inbox_and_cursor_fingerprint(self._home, handle), unopened)
            if handle == user_handle:
                fingerprint += (open_questions.read_reply_log_size(self._home, user_handle), everyone, opened)
            elif handle in self._asked:
                fingerprint += (open_questions.read_reply_log_size(self._home, handle),)
            if self._fingerprints.get(handle) == fingerprint:
                continue
            counts[handle] = unopened_mail.with_unopened_message_count(
                scan.count_unread_mail(self._home, handle, locked=not self.read_only), unopened
            )
            if handle == user_handle:
                counts[handle] = open_questions.complete_user_summary(
                    self._home, user_handle, counts[handle], unopened, handles, opened
                )
            else:
                counts[handle] = peer_mail.read_peer_mail(self._home, handle, counts[handle])
            # An inbox without a fingerprint is counted next time, so a failed count is retried.
            self._fingerprints.pop(handle, None)
            if counts[handle].count_status is MailCountStatus.COUNTED:
                self._fingerprints[handle] = fingerprint
        for gone in self._fingerprints.keys() - everyone:
            del self._fingerprints[gone]
        self._asked = (self._asked - counts.keys()) & everyone
        self._asked |= {handle for handle, summary in counts.items() if summary.asked}
        return counts

    def send(self, to: str, text: str) -> CommandOutcome:
        """Send a message from the user. The outcome's text is the result line that the mail protocol defines."""
        if not names.is_file_safe_handle(to):
            return CommandOutcome(succeeded=False, message=f"FAILED -> @{to}: {names.format_invalid_handle_error(to)}")
        sender = self._verify_sender(f"@{to}")
        if isinstance(sender, str):
            return CommandOutcome(succeeded=False, message=sender, code=NOT_JOINED if self.user is None else "")
        outcome = routes.send_message(self._home, sender.name, sender.project.repo, to, text, environ=self._environ)
        return CommandOutcome(succeeded=isinstance(outcome, routes.SendSuccess), message=outcome.message)

    def broadcast(self, command: SendBroadcast) -> BroadcastResult:
        """Send a message from the user to every other address, or only to those that an earlier attempt missed."""
        sender = self._verify_sender(BROADCAST_TARGET)
        if isinstance(sender, str) or isinstance(sender.registry_snapshot, registry.RegistryReadFailed):
            return BroadcastResult(succeeded=False, message=str(sender), left=command.only)
        recipients = command.only or tuple(
            sorted(handle for handle in sender.registry_snapshot.entries_by_handle if handle != sender.name)
        )
        failed: dict[str, str] = {}
        for handle in recipients:
            if not names.is_file_safe_handle(handle):
                failed[handle] = f"FAILED -> @{handle}: {names.format_invalid_handle_error(handle)}"
                continue
            outcome = routes.send_message(
                self._home,
                sender.name,
                sender.project.repo,
                handle,
                command.text,
                broadcast=True,
                environ=self._environ,
            )
            if isinstance(outcome, routes.SendFailure):
                failed[handle] = outcome.message
        reached = len(recipients) - len(failed)
        count = f"{reached} of {len(recipients)}" if failed else f"{reached}"
        summary = f"Broadcast to {count} agent(s)."
        return BroadcastResult(not failed, summary, tuple(failed.values()), tuple(failed), reached)

    def _verify_sender(self, target: str) -> session_identity.SessionIdentity | str:
        """Return the user's verified identity for sending mail, or a `FAILED ...` line with the reason."""
        if self.user is None:
            return f"FAILED -> {target}: you are not joined; nothing was sent"
        sender = operator.verify_user_address(self._home, self._environ, self.user)
        error = session_identity.explain_why_cannot_send(sender)
        return f"FAILED -> {target}: {error}" if error else sender

    def read_inbox_page(self, command: ReadInbox) -> MessagePage:
        """Return one page of the messages in an inbox.

        If `command.poll` is set, the inbox is the user's own, and its new messages can be marked as read afterwards.
        Otherwise it can be any inbox, and its messages stay unread.
        """
        return self._read_user_inbox(command) if command.poll else self._read_inbox_without_marking_read(command)

    def _read_inbox_without_marking_read(self, command: ReadInbox) -> MessagePage:
        if not names.is_file_safe_handle(command.handle):
            return MessagePage(command.handle, error=names.format_invalid_handle_error(command.handle))
        peeked = inbox_pages.read_inbox_page_without_marking_read(
            self._home, command.handle, command.newest, command.before
        )
        if isinstance(peeked, inbox.InboxReadFailed):
            return MessagePage(command.handle, error=f"the inbox of @{command.handle} could not be read: {peeked.why}")
        messages = self._parse_messages(command.handle, peeked)
        return MessagePage(
            command.handle, messages, peeked.total, waiting=self._list_unopened_line_numbers(command.handle)
        )

    def _list_unopened_line_numbers(self, handle: str) -> tuple[int, ...]:
        return tuple(entry.line for entry in self._store.get_unopened_messages(handle))

    def _parse_messages(self, handle: str, peeked: inbox_pages.InboxPage) -> tuple[InboxMessage, ...]:
        messages = (parse_message(self._store, handle, line.number, line.line, read=line.read) for line in peeked.lines)
        return tuple(mark_if_skipped(self._home, message) for message in messages)

    def _read_user_inbox(self, command: ReadInbox) -> MessagePage:
        """Read the user's own inbox: the new messages, preceded by already read ones."""
        handle = command.handle
        error = self._check_user_owns_inbox(handle)
        if error:
            return MessagePage(handle, error=error)
        batch = inbox.read_unread_batch(self._home, handle)
        if isinstance(batch, inbox.InboxBusy):
            return MessagePage(handle, busy=True, notes=(batch.message,))
        if isinstance(batch, inbox.InboxReadFailed):
            return MessagePage(handle, error=f"your inbox could not be read: {batch.why}")
        newest = batch.lines[max(0, len(batch.lines) - command.newest) :]
        first = batch.start + len(batch.lines) - len(newest) + 1
        fresh = [
            parse_message(self._store, handle, line_number, line, read=False)
            for line_number, line in enumerate(newest, first)
        ]
        old: tuple[InboxMessage, ...] = ()
        if batch.start and len(newest) < command.newest:
            before = inbox_pages.read_inbox_page_without_marking_read(
                self._home, handle, command.newest - len(newest), batch.start + 1
            )
            old = () if isinstance(before, inbox.InboxReadFailed) else self._parse_messages(handle, before)
        number = 0
        if batch.lines:
            self._last_batch += 1
            number = self._last_batch
            self._batches = {number: (handle, batch)}  # only the newest batch can still be marked as read
        notes = tuple(note for note in (batch.warning, batch.note) if note)
        stale = _find_stale_unopened_flags(self._store.get_unopened_messages(handle), (*old, *fresh), batch.total)
        if stale:
            self._store.remove_unopened_messages(handle, stale)
        return MessagePage(
            handle, (*old, *fresh), batch.total, number, notes, waiting=self._list_unopened_line_numbers(handle)
        )

    def _check_user_owns_inbox(self, handle: str) -> str:
        if self.user is None:
            return "you are not joined, so you have no inbox; nothing was read"
        sender = operator.verify_user_address(self._home, self._environ, self.user)
        if sender.refusal:
            return sender.refusal
        if isinstance(sender.registry_snapshot, registry.RegistryReadFailed):
            return "FAILED: the registry could not be read; nothing was read"
        return "" if sender.name == handle else f"@{handle} is not yours here; nothing was read"

    def mark_message_batch_read(self, batch: int) -> CommandOutcome:
        """Move the inbox's read position past a batch of messages that is now on screen, once per batch.

        Messages addressed to the user are first recorded as unopened, so that they stay flagged until the user opens
        them.
        """
        # An unknown or repeated batch is treated as an empty one.
        handle, read = self._batches.pop(batch, ("", inbox.UnreadMessageBatch([])))
        before = self._store.get_unopened_messages(handle)
        numbered = enumerate(read.lines, read.start + 1)
        error = self._store.add_unopened_messages(
            handle, [parse_message(self._store, handle, line_number, line, read=True) for line_number, line in numbered]
        )
        moved = inbox.save_read_position(self._home, handle, read)
        if isinstance(moved, inbox.ReadPositionNotSaved):
            # The messages are still unread, so they must not also count as unopened.
            self._store.remove_unopened_messages(
                handle, [entry for entry in self._store.get_unopened_messages(handle) if entry not in before]
            )
            return CommandOutcome(succeeded=False, message=moved.message)
        return CommandOutcome(not error, error)

    def mark_shown(self, handle: str, messages: Sequence[InboxMessage]) -> CommandOutcome:
        """Record the user's messages as opened, and move their cursor up to the first line that was not shown."""
        refusal = self._check_user_owns_inbox(handle)
        if refusal:
            return CommandOutcome.failure(refusal)
        marks_error = self._store.mark_messages_opened(handle, messages)
        cursor_error = self._move_cursor_past_shown_lines(handle)
        error = marks_error or cursor_error
        return CommandOutcome(not error, error)

    def _move_cursor_past_shown_lines(self, handle: str) -> str:
        """Return an error or a warning for the user, or ""."""
        batch = inbox.read_unread_batch(self._home, handle)
        if isinstance(batch, inbox.InboxBusy):
            return ""  # the marks keep the count right, and the cursor catches up with the next message
        if isinstance(batch, inbox.InboxReadFailed):
            return f"your inbox could not be read: {batch.why}"
        list_answered = cache(partial(self._list_answered_lines, handle))  # it reads the whole inbox
        shown = []
        for number, line in enumerate(batch.lines, batch.start + 1):
            is_shown = self._store.is_message_opened(handle, number, cursor.compute_line_checksum(line))
            if not is_shown and questions.parse_question(line, handle):
                is_shown = number in list_answered()
            if not is_shown:
                break
            shown.append(line)
        if not shown:
            return batch.warning  # the note would be repeated until the cursor is written
        moved = inbox.save_read_position(self._home, handle, batch.replace(lines=shown))
        if isinstance(moved, inbox.ReadPositionNotSaved):
            return moved.message
        return batch.warning or batch.note

    def _list_answered_lines(self, handle: str) -> set[int]:
        try:
            asked = questions.read_questions(self._home, handle).values()
            return open_questions.list_answered_lines(asked, questions.read_replied_question_ids(self._home, handle))
        except UnreadableError:
            return set()  # the count reports it

    def read_message_body(self, message: InboxMessage) -> MessageBody:
        """Return a message's text, truncated to the length that a screen shows."""
        text = self._read_full_text(message)
        return MessageBody(text[:BODY_CHARS], len(text)) if isinstance(text, str) else text

    def write_editor_file(self, message: InboxMessage) -> EditorTempFile:
        """Write the full message to a file for the user's editor."""
        text = self._read_full_text(message)
        if isinstance(text, MessageBody):
            return EditorTempFile(error=text.error)
        return self._store.create_editor_file(format_for_editor(message, text).encode("utf-8", "replace"))

    def _read_full_text(self, message: InboxMessage) -> str | MessageBody:
        """Return a message's full text, or a `MessageBody` with the error if it cannot be read."""
        peeked = inbox_pages.read_inbox_page_without_marking_read(self._home, message.inbox, 1, message.line + 1)
        if isinstance(peeked, inbox.InboxReadFailed):
            return MessageBody(error=f"the inbox of @{message.inbox} could not be read: {peeked.why}")
        if not peeked.lines or cursor.compute_line_checksum(peeked.lines[0].line) != message.mark:
            return MessageBody(
                error=f"it is no longer there: the inbox of @{message.inbox} was cut back, or is another one"
            )
        return extract_message_text(peeked.lines[0].line)


def _find_stale_unopened_flags(
    unopened: Sequence[unopened_mail.UnopenedMessage], messages: Sequence[InboxMessage], total: int
) -> list[unopened_mail.UnopenedMessage]:
    """Return the saved records of unopened messages whose line in the inbox is now gone or different."""
    marks = {message.line: message.mark for message in messages}
    return [entry for entry in unopened if entry.line > total or marks.get(entry.line, entry.mark) != entry.mark]


def create_mail_service(core: EngineCore) -> MailService:
    return MailService(core.home, core.environ, core.get(open_user_store))


def parse_message(
    store: UserMailStore, inbox: str, number: int, line: bytes, *, read: bool, max_chars: int = HEAD_CHARS
) -> InboxMessage:
    """Parse line `number` of an inbox into a message for display."""
    frame = frames.parse_inbox_line(line)
    line_hash = cursor.compute_line_checksum(line)
    opened = store.is_message_opened(inbox, number, line_hash)
    if frame is None:
        text = line.decode("utf-8", "replace")
        kind = MessageKind.UNPARSED
        sender = ""
        to = ""
        repo = ""
        timestamp = ""
    else:
        if frame.to == frames.PROMPT_COPY:
            frame = frame.replace(to=inbox)
            read = True
        text = frame.msg
        kind = classify_message(frame, inbox)
        sender = frame.sender
        to = frame.to or ""
        repo = frame.repo
        timestamp = frame.ts
    return InboxMessage(
        line=number,
        kind=kind,
        sender=sender[:_FIELD_CHARS],
        to=to[:_FIELD_CHARS],
        repo=repo[:_FIELD_CHARS],
        text=text[:max_chars],
        at=timestamp[:_FIELD_CHARS],
        read=read,
        inbox=inbox,
        mark=line_hash,
        chars=len(text),
        opened=opened,
    )


def classify_message(frame: frames.ParsedInboxMessage, inbox: str) -> MessageKind:
    """Classify a message as a broadcast, as addressed to the inbox's owner, or as neither."""
    if frame.to == "":
        return MessageKind.BROADCAST
    return MessageKind.DIRECTED if frame.to == inbox and frame.sender != inbox else MessageKind.OTHER


def extract_message_text(line: bytes) -> str:
    """Return the full message text of an inbox line, or the raw line if it cannot be parsed."""
    frame = frames.parse_inbox_line(line)
    return line.decode("utf-8", "replace") if frame is None else frame.msg


def format_for_editor(message: InboxMessage, text: str) -> str:
    """Format a message, with its headers, as a text file to open in an editor.

    Control characters are escaped, because an editor may send them to the terminal.
    """
    headers = [
        ("from", f"{message.sender} ({message.repo})" if message.repo else message.sender),
        ("to", message.to or ("all" if message.kind is MessageKind.BROADCAST else "not said")),
        ("sent", message.at),
        ("inbox", f"{message.inbox}, line {message.line}"),
    ]
    head = "\n".join(f"{label + ':':7}{sanitize_lines(value)}" for label, value in headers)
    return f"{head}\n\n{sanitize_lines(text, 4 * len(text) + 1)}\n"
