"""Builds threads in the dashboard, for engines up to 0.6, which serve only inboxes and searches.

The dashboard keeps a copy of each such machine's recent mail. It fetches an inbox again when the fleet's counts for it
change, so selecting another agent or thread fetches nothing. A note says so when older messages are left out.
"""

from __future__ import annotations

import asyncio
import re
from collections import Counter, defaultdict
from dataclasses import replace
from itertools import chain
from operator import attrgetter
from typing import TYPE_CHECKING
from weakref import WeakKeyDictionary

from sot_tui.comm import questions, threads
from sot_tui.comm.threads import ThreadId, ThreadKind
from sot_tui.engine.client import (
    CommandOutcome,
    InboxMessage,
    MarkMessageBatchRead,
    MarkMessageOpened,
    MessageKind,
    ReadInbox,
    SearchMail,
    ThreadList,
    ThreadPage,
    ThreadStart,
    ThreadSummary,
)

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence

    from sot_tui.engine.client import EngineClient, ListThreads, MessagePage, ReadThread
    from sot_tui.fleet.values.fleet import Fleet
    from sot_tui.fleet.values.mail import InboxSummary
    from sot_tui.screens.window_state import MachineState

ONLY_RECENT = "only recent messages are shown until the background service is upgraded"
_MAX_SEARCH_CALLS = 4
"""Each covers about 1 MB or 64 inboxes, the most recently changed first."""
_MAX_CHANGED_INBOXES = 8
"""If more have changed, as after a broadcast, one search is cheaper than fetching each."""
_MAX_USER_PAGES = 10
"""Pages of 500 lines. An old engine tracks no more than 5,000 unopened messages."""
_NOTE_ABOUT_INBOX = re.compile(r"the inbox of @(?P<unreadable>.+?) could not be read|@.+: only the newest")
"""The released wording. A search has no field for an error, so any other note means that it has failed."""


class _RecentMail:
    """In the copy, `opened` has the meaning that it has in a `ThreadPage`."""

    def __init__(self) -> None:
        self.lock = asyncio.Lock()
        self.inboxes: dict[str, list[InboxMessage]] = {}
        self.threads: dict[ThreadId, list[InboxMessage]] = {}
        self.counts: dict[str, InboxSummary] = {}
        """What the fleet said of each inbox before it was fetched."""
        self.errors: dict[str, str] = {}
        self.skipped: set[str] = set()
        """The inboxes that the search has not reached."""
        self._has_searched = False
        self._once_new: set[int] = set()
        """Lines of the user's inbox. They are fetched however old they are, so that none vanishes on being read."""

    async def update(self, client: EngineClient, wanted: Iterable[str]) -> str | None:
        """Fetch what has changed, and those of the `wanted` inboxes that are missing. Return the error, if any."""
        async with self.lock:
            fleet = client.fleet
            before = dict(self.inboxes)
            if not self._has_searched or len(self._list_changed(fleet)) > _MAX_CHANGED_INBOXES:
                error = await self._search(client, fleet)
                if error:
                    return error
            missing = self.skipped.intersection(wanted)
            for handle in self._list_changed(fleet) | missing | self.errors.keys():
                await self._fetch(client, fleet, handle)
            if self.inboxes != before:
                self.threads = await asyncio.to_thread(_group_into_threads, self.inboxes.values(), fleet.operator)
            return None

    def list_notes(self, handles: Collection[str]) -> tuple[str, ...]:
        notes = [error for handle, error in self.errors.items() if handle in handles]
        if any(map(self._is_partial, handles)):
            notes.append(ONLY_RECENT)
        return tuple(notes)

    def has_left_out(self, message: InboxMessage) -> bool:
        lines = {copied.line for copied in self.inboxes.get(message.inbox, ())}
        return self._is_partial(message.inbox) and message.line not in lines

    def _is_partial(self, handle: str) -> bool:
        messages = self.inboxes.get(handle)
        return messages[-1].line > len(messages) if messages else handle in self.skipped

    def _list_changed(self, fleet: Fleet) -> set[str]:
        return {handle for handle, counts in fleet.mail.items() if self.counts.get(handle) != counts}

    async def _search(self, client: EngineClient, fleet: Fleet) -> str | None:
        """Only a search finds the inboxes of agents that have left. Return the error, if any."""
        found: defaultdict[str, list[InboxMessage]] = defaultdict(list)
        position = None
        for _ in range(_MAX_SEARCH_CALLS):
            batch = await client.run_command(SearchMail(position=position))
            for note in batch.notes:
                about_inbox = _NOTE_ABOUT_INBOX.match(note)
                if about_inbox is None:
                    return note
                if about_inbox["unreadable"]:
                    self.errors[about_inbox["unreadable"]] = note
            for message in batch.messages:
                found[message.inbox].append(replace(message, opened=True))
            position = batch.next
            if position is None:
                break
        self._has_searched = True
        self.skipped = set(position.left if position else ())
        self.inboxes = {handle: messages[::-1] for handle, messages in found.items()}
        # A search does not tell which of the user's messages are new.
        self.counts = {handle: counts for handle, counts in fleet.mail.items() if handle != fleet.operator}
        return None

    async def _fetch(self, client: EngineClient, fleet: Fleet, handle: str) -> None:
        page = await client.run_command(ReadInbox(handle))
        is_users = handle == fleet.operator
        if is_users:
            page = await self._extend_to_new_messages(client, page)
        self.counts[handle] = fleet.get_mail(handle)
        if page.error:
            self.errors[handle] = page.error
            return
        self.errors.pop(handle, None)
        self.skipped.discard(handle)
        new = _list_new_lines(page) if is_users else set()
        self._once_new |= new
        self.inboxes[handle] = [replace(message, opened=message.line not in new) for message in page.messages]

    async def _extend_to_new_messages(self, client: EngineClient, page: MessagePage) -> MessagePage:
        for _ in range(_MAX_USER_PAGES - 1):
            if page.error or not page.messages:
                break
            oldest = page.messages[0]
            wanted = self._once_new.union(page.waiting) if oldest.read else {oldest.line - 1}
            last = max((line for line in wanted if line < oldest.line), default=0)
            if not last:
                break
            earlier = await client.run_command(ReadInbox(page.handle, before=last + 1))
            page = replace(page, messages=earlier.messages + page.messages, error=earlier.error)
        return page


_copies: WeakKeyDictionary[MachineState, _RecentMail] = WeakKeyDictionary()


async def list_threads(machine: MachineState, command: ListThreads) -> ThreadList:
    mail = _copies.setdefault(machine, _RecentMail())
    # Shielded, or a user who moves quickly through a list would begin the same fetch again and again.
    error = await asyncio.shield(mail.update(machine.client, [command.party]))
    if error:
        return command.build_failure(error)
    own = mail.inboxes.get(machine.fleet.operator, ())
    new = [message for message in own if not message.opened]
    unshown = {message.thread for message in new}
    unread = Counter(message.thread for message in _list_news(machine.fleet, new))
    received = {message.thread for message in mail.inboxes.get(command.party, ())}
    listed = [thread for thread in mail.threads if command.party in {"", *thread.parties} or thread in received]
    listed.sort(key=lambda thread: (not unread[thread], -mail.threads[thread][-1].sent_at))
    summaries = tuple(
        ThreadSummary(thread, mail.threads[thread][-1], unread[thread], has_unshown=thread in unshown)
        for thread in listed[: command.limit]
    )
    notes = mail.list_notes({*mail.inboxes, *mail.errors, *mail.skipped})
    return ThreadList(summaries, len(listed) - len(summaries), notes)


async def read_thread(machine: MachineState, command: ReadThread) -> ThreadPage:
    mail = _copies.setdefault(machine, _RecentMail())
    error = await asyncio.shield(mail.update(machine.client, command.thread.parties))
    if error:
        return command.build_failure(error)
    messages = mail.threads.get(command.thread, [])
    if command.around and mail.has_left_out(command.around):  # a search reaches further back than the copy
        messages = threads.interleave([replace(command.around, opened=True)], messages, attrgetter("sent_at"))
    centre = _choose_centre(command, messages)
    start = max(0, centre - command.reach)
    stop = min(len(messages), centre + command.reach + 1)
    handles = mail.inboxes if command.thread.kind is ThreadKind.BROADCAST else command.thread.parties
    return ThreadPage(
        tuple(messages[start:stop]), earlier=start, later=len(messages) - stop, notes=mail.list_notes(handles)
    )


async def mark_shown(machine: MachineState, messages: Sequence[InboxMessage]) -> CommandOutcome:
    mail = _copies.setdefault(machine, _RecentMail())
    async with mail.lock:
        mail.counts.pop(machine.fleet.operator, None)
        outcome = await _move_cursor_to_end(machine)
        for message in messages:
            if outcome.succeeded:
                outcome = await machine.client.run_command(MarkMessageOpened(message))
        return outcome


async def _move_cursor_to_end(machine: MachineState) -> CommandOutcome:
    """An old engine counts every message beyond the cursor. Those that it passes count until they are opened."""
    page = await machine.client.run_command(ReadInbox(machine.fleet.operator, newest=1, poll=True))
    if page.error or page.busy:
        return CommandOutcome.failure(page.error or "; ".join(page.notes))
    if page.batch:
        return await machine.client.run_command(MarkMessageBatchRead(page.batch))
    return CommandOutcome(succeeded=True)


def _list_new_lines(page: MessagePage) -> set[int]:
    return {message.line for message in page.messages if not message.read}.union(page.waiting)


def _list_news(fleet: Fleet, new: Sequence[InboxMessage]) -> list[InboxMessage]:
    """Return what the top bar counts. It leaves out the questions that are answered or that the agent list shows."""
    counts = fleet.get_mail(fleet.operator)
    unlisted = {question.id for question in counts.questions if question.session not in fleet.registry_entries}

    def is_news(message: InboxMessage) -> bool:
        kind, question_id, _ = questions.split_message(message.text)
        return kind != questions.QUESTION or question_id in unlisted

    directed = [message for message in new if message.kind is MessageKind.DIRECTED]
    # The engine's number decides, because the first releases know no questions.
    return sorted(directed, key=is_news)[counts.not_news :]


def _group_into_threads(inboxes: Iterable[list[InboxMessage]], user: str) -> dict[ThreadId, list[InboxMessage]]:
    parts: defaultdict[ThreadId, dict[str, list[InboxMessage]]] = defaultdict(dict)
    for message in chain.from_iterable(inboxes):
        parts[message.thread].setdefault(message.inbox, []).append(message)
    return {thread: _put_in_order(thread, by_inbox, user) for thread, by_inbox in parts.items()}


def _put_in_order(thread: ThreadId, by_inbox: dict[str, list[InboxMessage]], user: str) -> list[InboxMessage]:
    if thread.kind is ThreadKind.BROADCAST:
        broadcasts = threads.group_broadcast_copies(chain.from_iterable(by_inbox.values()), attrgetter("as_copy"))
        return [copies.get(user) or copies[min(copies)] for copies in broadcasts]
    ordered: list[InboxMessage] = []
    for handle in sorted(by_inbox):
        ordered = threads.interleave(by_inbox[handle], ordered, attrgetter("sent_at"))
    return ordered


def _choose_centre(command: ReadThread, messages: Sequence[InboxMessage]) -> int:
    if command.around:
        matches = [message.key == command.around.key for message in messages]
        if not any(matches):
            matches = [message.sent_at >= command.around.sent_at for message in messages]
    elif command.start is ThreadStart.FIRST:
        return 0
    else:
        matches = [command.start is ThreadStart.NEW and not message.opened for message in messages]
    return matches.index(True) if any(matches) else len(messages) - 1
