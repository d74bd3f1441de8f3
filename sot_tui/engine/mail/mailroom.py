"""The dashboard's mail operations: counting unread messages, reading inboxes and sending as the user.

The protocol rules are in `comm`; this module combines them for the screens. Every method blocks, so callers use named
threads. Polls and sends act as the operator, whose identity is verified each time like any other sender's.
"""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from sot_tui.comm import cursor, inbox, inbox_pages, names, registry
from sot_tui.engine import operator
from sot_tui.engine.client import BODY_CHARS, Body, BroadcastDone, OpenMail, Outcome, Page, Sheet
from sot_tui.engine.mail.letters import for_an_editor, letter_of, text_of
from sot_tui.fleet import look, unopened_mail
from sot_tui.fleet.values import Mail, MailCount
from sot_tui.session import identity, routes

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from sot_tui.comm.home import Home
    from sot_tui.engine.client import Broadcast, Letter
    from sot_tui.engine.desk_store import DeskStore
    from sot_tui.fleet.unopened_mail import Waits
    from sot_tui.session.identity import Context

ALL = "--broadcast"
"""The recipient shown in the FAILED line of a broadcast."""


class Mailroom:
    """Counts, reads and sends messages in one comm home on behalf of the user."""

    def __init__(self, home: Home, environ: Mapping[str, str], store: DeskStore) -> None:
        self._home = home
        self._environ = environ
        self._store = store
        self.person: operator.Operator | None = None
        """The operator, once joined."""
        self.only_looks = False
        """If set, no file may be created, not even a lock file."""
        self._stamps: dict[str, tuple[object, ...]] = {}
        self._waiting: dict[str, tuple[Waits, ...]] = {}
        self._batches: dict[int, tuple[str, inbox.Batch]] = {}
        # Start at a random number, so that a batch id from a window's previous engine cannot move a cursor here.
        self._last_batch = int.from_bytes(os.urandom(5))

    def counted(self, handles: Collection[str], due: Collection[str], user_handle: str = "") -> dict[str, Mail]:
        """Return the mail counts of the handles whose inbox or cursor has changed since the last call.

        Only some handles are checked: the user's, those in `due`, those without a reliable count yet, and those with
        unopened messages.
        """
        from sot_tui.fleet import open_questions  # noqa: PLC0415  (keeps it out of startup time)

        counts: dict[str, Mail] = {}
        everyone, previous_unopened, self._waiting = set(handles), self._waiting, self._store.all_waiting()
        wanted = everyone.difference(self._stamps).union(due, previous_unopened, self._waiting, [user_handle])
        for handle in filter(names.is_file_safe, sorted(wanted & everyone)):
            # Take the fingerprint before counting, so that a line arriving in between is noticed next time.
            unopened = self._waiting.get(handle, ())
            fingerprint = (*inbox.mailbox_stamp(self._home, handle), unopened)
            if handle == user_handle:
                fingerprint += (open_questions.stamp(self._home, user_handle), everyone)
            if self._stamps.get(handle) == fingerprint:
                continue
            counts[handle] = unopened_mail.counted(look.mail(self._home, handle, locked=not self.only_looks), unopened)
            if handle == user_handle:
                counts[handle] = open_questions.counted(self._home, user_handle, counts[handle], unopened, handles)
            self._stamps.pop(handle, None)
            if counts[handle].trust is MailCount.COUNTED:
                self._stamps[handle] = fingerprint
        for gone in self._stamps.keys() - everyone:
            del self._stamps[gone]
        return counts

    def send(self, to: str, text: str) -> Outcome:
        """Send a message as the operator. The outcome's text is the protocol's result line."""
        if not names.is_file_safe(to):
            return Outcome(good=False, sentence=f"FAILED -> @{to}: {names.not_a_handle(to)}")
        sender = self._sender(f"@{to}")
        if isinstance(sender, str):
            return Outcome(good=False, sentence=sender)
        outcome = routes.send(self._home, sender.name, sender.project.repo, to, text, environ=self._environ)
        return Outcome(good=isinstance(outcome, routes.Filed), sentence=outcome.sentence)

    def broadcast(self, command: Broadcast) -> BroadcastDone:
        """Send a copy to every other handle as the operator, or only to those that an earlier attempt missed."""
        sender = self._sender(ALL)
        if isinstance(sender, str) or isinstance(sender.book, registry.Unread):
            return BroadcastDone(good=False, sentence=str(sender), left=command.only)
        recipients = command.only or tuple(sorted(handle for handle in sender.book.agents if handle != sender.name))
        failed: dict[str, str] = {}
        for handle in recipients:
            if not names.is_file_safe(handle):
                failed[handle] = f"FAILED -> @{handle}: {names.not_a_handle(handle)}"
                continue
            outcome = routes.send(
                self._home,
                sender.name,
                sender.project.repo,
                handle,
                command.text,
                broadcast=True,
                environ=self._environ,
            )
            if isinstance(outcome, routes.Failed):
                failed[handle] = outcome.sentence
        reached = len(recipients) - len(failed)
        count = f"{reached} of {len(recipients)}" if failed else f"{reached}"
        summary = f"Broadcast to {count} agent(s)."
        return BroadcastDone(not failed, summary, tuple(failed.values()), tuple(failed), reached)

    def _sender(self, target: str) -> Context | str:
        """Verify the operator's identity and return it, or return a FAILED line with the reason."""
        if self.person is None:
            return f"FAILED -> {target}: you are not joined; nothing was sent"
        sender = operator.verified(self._home, self._environ, self.person)
        error = identity.sender_fault(sender)
        return f"FAILED -> {target}: {error}" if error else sender

    def opened(self, command: OpenMail) -> Page:
        """Return a page of an inbox, either by polling it or by a peek that leaves its cursor alone."""
        return self._polled(command) if command.poll else self._peeked(command)

    def _peeked(self, command: OpenMail) -> Page:
        if not names.is_file_safe(command.handle):
            return Page(command.handle, fault=names.not_a_handle(command.handle))
        peeked = inbox_pages.peek(self._home, command.handle, command.newest, command.before)
        if isinstance(peeked, inbox.Failed):
            return Page(command.handle, fault=f"the inbox of @{command.handle} could not be read: {peeked.why}")
        messages = self._letters(command.handle, peeked)
        return Page(command.handle, messages, peeked.total, waiting=self._waiting_lines(command.handle))

    def _waiting_lines(self, handle: str) -> tuple[int, ...]:
        return tuple(entry.line for entry in self._store.waiting(handle))

    def _letters(self, handle: str, peeked: inbox_pages.Peek) -> tuple[Letter, ...]:
        return tuple(letter_of(self._store, handle, line.number, line.line, read=line.read) for line in peeked.lines)

    def _polled(self, command: OpenMail) -> Page:
        """Read the operator's own inbox: the new batch of messages, preceded by already read ones."""
        handle = command.handle
        error = self._may_not_poll(handle)
        if error:
            return Page(handle, fault=error)
        batch = inbox.read_batch(self._home, handle)
        if isinstance(batch, inbox.Busy):
            return Page(handle, busy=True, notes=(batch.sentence,))
        if isinstance(batch, inbox.Failed):
            return Page(handle, fault=f"your inbox could not be read: {batch.why}")
        newest = batch.lines[max(0, len(batch.lines) - command.newest) :]
        first = batch.start + len(batch.lines) - len(newest) + 1
        fresh = [
            letter_of(self._store, handle, line_number, line, read=False)
            for line_number, line in enumerate(newest, first)
        ]
        old: tuple[Letter, ...] = ()
        if batch.start and len(newest) < command.newest:
            before = inbox_pages.peek(self._home, handle, command.newest - len(newest), batch.start + 1)
            old = () if isinstance(before, inbox.Failed) else self._letters(handle, before)
        number = 0
        if batch.lines:
            number = self._last_batch = self._last_batch + 1
            self._batches = {number: (handle, batch)}
        notes = tuple(note for note in (batch.warning, batch.note) if note)
        stale = _gone(self._store.waiting(handle), (*old, *fresh), batch.total)
        if stale:
            self._store.let_wait_no_more(handle, stale)
        return Page(handle, (*old, *fresh), batch.total, number, notes, waiting=self._waiting_lines(handle))

    def _may_not_poll(self, handle: str) -> str:
        if self.person is None:
            return "you are not joined, so you have no inbox; nothing was read"
        sender = operator.verified(self._home, self._environ, self.person)
        if sender.refusal:
            return sender.refusal
        if isinstance(sender.book, registry.Unread):
            return "FAILED: the registry could not be read; nothing was read"
        return "" if sender.name == handle else f"@{handle} is not yours here; nothing was read"

    def listed(self, batch: int) -> Outcome:
        """Advance the inbox cursor past a batch that is now on screen. Each batch moves it only once.

        Messages addressed to the user are first stored as unopened, so they are not lost when the cursor passes them.
        """
        handle, read = self._batches.pop(batch, ("", inbox.Batch([])))
        before = self._store.waiting(handle)
        numbered = enumerate(read.lines, read.start + 1)
        error = self._store.let_wait(
            handle, [letter_of(self._store, handle, line_number, line, read=True) for line_number, line in numbered]
        )
        moved = inbox.write_cursor(self._home, handle, read)
        if isinstance(moved, inbox.CursorStays):
            # The messages are still unread, so they must not also count as unopened.
            self._store.let_wait_no_more(
                handle, [entry for entry in self._store.waiting(handle) if entry not in before]
            )
            return Outcome(good=False, sentence=moved.sentence)
        return Outcome(not error, error)

    def body(self, message: Letter) -> Body:
        """Return a message's text, truncated to the length that a screen shows."""
        text = self._text(message)
        return Body(text[:BODY_CHARS], len(text)) if isinstance(text, str) else text

    def sheet(self, message: Letter) -> Sheet:
        """Write the full message to a file for the user's editor."""
        text = self._text(message)
        if isinstance(text, Body):
            return Sheet(fault=text.fault)
        return self._store.lay_out(for_an_editor(message, text).encode("utf-8", "replace"))

    def _text(self, message: Letter) -> str | Body:
        """Return a message's full text, or a `Body` with the error if it cannot be read."""
        peeked = inbox_pages.peek(self._home, message.inbox, 1, message.line + 1)
        if isinstance(peeked, inbox.Failed):
            return Body(fault=f"the inbox of @{message.inbox} could not be read: {peeked.why}")
        if not peeked.lines or cursor.line_hash(peeked.lines[0].line) != message.mark:
            return Body(fault=f"it is no longer there: the inbox of @{message.inbox} was cut back, or is another one")
        return text_of(peeked.lines[0].line)


def _gone(waits: Sequence[Waits], messages: Sequence[Letter], total: int) -> list[Waits]:
    """Return the unopened-message entries that are stale, because the inbox was truncated or their line has changed."""
    marks = {message.line: message.mark for message in messages}
    return [entry for entry in waits if entry.line > total or marks.get(entry.line, entry.mark) != entry.mark]
