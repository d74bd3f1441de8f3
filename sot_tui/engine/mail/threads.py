"""Lists the threads in all inboxes, and reads a part of one. No cursor is moved.

Every method blocks. Call them from one worker thread only, because they share the indexes.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import replace
from functools import lru_cache
from itertools import repeat
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.base.errors import UnreadableError
from sot_tui.comm import cursor, questions, threads
from sot_tui.comm.inbox_index import InboxIndex
from sot_tui.comm.threads import ThreadId, ThreadKind
from sot_tui.engine.client import (
    InboxMessage,
    ListThreads,
    ReadThread,
    ThreadList,
    ThreadPage,
    ThreadStart,
    ThreadSummary,
)
from sot_tui.engine.mail.mail_service import parse_message
from sot_tui.engine.mail.search import list_inboxes
from sot_tui.engine.mail.user_store import UserMailStore, open_user_store
from sot_tui.fleet import open_questions

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.comm.home import CommHome
    from sot_tui.engine.core import EngineCore
    from sot_tui.fleet.values import Fleet

_CACHED_MESSAGES = 4096
_PREVIEW_CHARS = 200

_Place = tuple[InboxIndex, int]
"""An inbox and a line in it."""


class _NewMail(NamedTuple):
    """Lines of the user's inbox."""

    unshown: set[int]
    news: set[int]
    """Those of them that the top bar counts."""


class ThreadReader:
    def __init__(self, home: CommHome, store: UserMailStore) -> None:
        self._home = home
        self._store = store
        self._indexes: dict[str, InboxIndex] = {}
        self._parse_cached = lru_cache(_CACHED_MESSAGES)(self._parse)

    def list_threads(self, fleet: Fleet, command: ListThreads) -> ThreadList:
        try:
            notes = self._update_indexes(self._list_inboxes())
            new = self._find_new_mail(fleet)
            summaries, left_out = self._summarize_threads(fleet.operator, new, command)
        except (OSError, UnreadableError) as error:
            return ThreadList(error=_describe_read_error(error))
        return ThreadList(summaries, left_out, tuple(notes))

    def read_thread(self, fleet: Fleet, command: ReadThread) -> ThreadPage:
        try:
            return self._read_page(fleet, command)
        except (OSError, UnreadableError) as error:
            return ThreadPage(error=_describe_read_error(error))

    # -- the indexes ---------------------------------------------------------------------------------------------------

    def _list_inboxes(self) -> list[str]:
        try:
            handles = list_inboxes(self._home)
        except FileNotFoundError:
            handles = []
        for removed in self._indexes.keys() - handles:
            del self._indexes[removed]
        return handles

    def _update_indexes(self, handles: Sequence[str]) -> list[str]:
        """Return a note for each inbox that cannot be read."""
        notes = []
        for handle in handles:
            index = self._indexes.pop(handle, None) or InboxIndex(self._home, handle)
            try:
                index.update()
            except FileNotFoundError:
                continue
            except OSError as error:
                notes.append(f"the inbox of @{handle} could not be read: {error.strerror}")
            else:
                self._indexes[handle] = index
        return notes

    def _parse(self, index: InboxIndex, number: int, _fingerprint: object) -> InboxMessage:
        line = index.read_line(number)
        return parse_message(self._store, index.handle, number, line, read=number <= index.read_up_to)

    def _read_message(self, place: _Place) -> InboxMessage:
        index, number = place
        return self._parse_cached(index, number, index.fingerprint)

    def _find_new_mail(self, fleet: Fleet) -> _NewMail:
        user = fleet.operator
        index = self._indexes.get(user)
        if index is None:
            return _NewMail(set(), set())

        def is_in_inbox(number: int, checksum: str) -> bool:
            return cursor.compute_line_checksum(index.read_line(number)) == checksum

        unopened = self._store.get_unopened_messages(user)
        polled = {entry.line for entry in unopened if is_in_inbox(entry.line, entry.mark)}
        if fleet.is_host:  # otherwise the top bar would go on counting the messages of a replaced inbox
            self._store.remove_unopened_messages(user, [entry for entry in unopened if entry.line not in polled])
        unshown = polled.union(range(index.read_up_to + 1, index.total + 1))
        unshown -= {
            mark.line
            for mark in self._store.list_opened_marks(user)
            if mark.line in unshown and is_in_inbox(mark.line, mark.checksum)
        }
        news = unshown & polled.union(index.list_unread())
        if news:
            answered = questions.read_replied_question_ids(self._home, user)
            asked = questions.read_questions(self._home, user).values()
            news -= open_questions.list_lines_shown_as_needs(asked, answered, fleet.registry_entries)
        return _NewMail(unshown, news)

    # -- the list ------------------------------------------------------------------------------------------------------

    def _summarize_threads(
        self, user: str, new: _NewMail, command: ListThreads
    ) -> tuple[tuple[ThreadSummary, ...], int]:
        """Return the summaries that `command` asks for, and how many more there are."""
        holders: defaultdict[ThreadId, list[InboxIndex]] = defaultdict(list)
        for index in self._indexes.values():
            for thread in index.threads:
                if not command.party or command.party in thread.parties or command.party == index.handle:
                    holders[thread].append(index)
        latest = {thread: _find_latest(thread, indexes) for thread, indexes in holders.items()}
        received = self._indexes[user].threads if user in self._indexes else {}
        unread = {thread: len(new.news.intersection(lines)) for thread, lines in received.items()}
        order = sorted(latest, key=lambda thread: (not unread.get(thread), -_sent_at(latest[thread]), thread.parties))
        summaries = tuple(
            ThreadSummary(
                thread,
                _shorten_to_preview(self._read_message(latest[thread])),
                unread=unread.get(thread, 0),
                has_unshown=not new.unshown.isdisjoint(received.get(thread, ())),
            )
            for thread in order[: command.limit]
        )
        return summaries, len(order) - len(summaries)

    # -- one thread ----------------------------------------------------------------------------------------------------

    def _read_page(self, fleet: Fleet, command: ReadThread) -> ThreadPage:
        handles = self._list_inboxes()
        if command.thread.kind is not ThreadKind.BROADCAST:
            handles = [handle for handle in handles if handle in command.thread.parties]
        notes = self._update_indexes(handles)
        new = self._find_new_mail(fleet) if fleet.operator in handles else _NewMail(set(), set())
        around = self._locate(command.around)
        # A line that is damaged in its middle is indexed under its sender, which a search hit does not know.
        thread = _find_thread_of(around) if around else command.thread
        holders = [index for index in self._indexes.values() if thread in index.threads]
        places = _put_in_order(thread, holders, fleet.operator)
        unshown = [
            position
            for position, (index, number) in enumerate(places if new.unshown else ())
            if index.handle == fleet.operator and number in new.unshown
        ]
        centre = _choose_centre(command, places, around, unshown)
        start = max(0, centre - command.reach)
        stop = min(len(places), centre + command.reach + 1)
        unshown_here = set(unshown)
        messages = tuple(
            replace(self._read_message(places[position]), opened=position not in unshown_here)
            for position in range(start, stop)
        )
        return ThreadPage(messages, earlier=start, later=len(places) - stop, notes=tuple(notes))

    def _locate(self, message: InboxMessage | None) -> _Place | None:
        index = self._indexes.get(message.inbox) if message else None
        if message is None or index is None or not 0 < message.line <= index.total:
            return None
        place = (index, message.line)
        return place if self._read_message(place).mark == message.mark else None


def create_thread_reader(core: EngineCore) -> ThreadReader:
    return ThreadReader(core.home, core.get(open_user_store))


def _describe_read_error(error: OSError | UnreadableError) -> str:
    return f"the messages could not be read: {error.strerror}" if isinstance(error, OSError) else error.message


def _sent_at(place: _Place) -> float:
    index, number = place
    return index.times[number]


def _find_thread_of(place: _Place) -> ThreadId:
    index, number = place
    return next(thread for thread, lines in index.threads.items() if number in lines)


def _find_latest(thread: ThreadId, holders: Sequence[InboxIndex]) -> _Place:
    last_lines = [(index, index.threads[thread][-1]) for index in holders]
    is_tied = len(set(map(_sent_at, last_lines))) < len(last_lines)
    if is_tied and thread.kind is ThreadKind.PAIR:
        return _put_in_order(thread, holders, user="")[-1]
    return max(last_lines, key=_sent_at)


def _put_in_order(thread: ThreadId, holders: Sequence[InboxIndex], user: str) -> list[_Place]:
    """Return a thread's messages, oldest first. Of a broadcast's copies, only one is taken: the user's, if any."""
    by_inbox = [zip(repeat(index), index.threads[thread]) for index in sorted(holders, key=lambda index: index.handle)]
    if thread.kind is ThreadKind.BROADCAST:
        broadcasts = threads.group_broadcast_copies((place for places in by_inbox for place in places), _describe_copy)
        return [copies.get(user) or next(iter(copies.values())) for copies in broadcasts]
    ordered: list[_Place] = []
    for places in by_inbox:
        ordered = threads.interleave(places, ordered, _sent_at)
    return ordered


def _describe_copy(place: _Place) -> threads.BroadcastCopy:
    index, number = place
    return threads.BroadcastCopy(index.broadcast_contents[number], index.times[number], index.handle)


def _choose_centre(command: ReadThread, places: list[_Place], around: _Place | None, unshown: list[int]) -> int:
    last = len(places) - 1
    if around is not None and around in places:
        return places.index(around)
    if command.around:  # it is gone, is another copy of a broadcast, or is in an inbox on another machine
        wanted = command.around.sent_at
        return next((position for position, place in enumerate(places) if _sent_at(place) >= wanted), last)
    if command.start is ThreadStart.FIRST:
        return 0
    return unshown[0] if unshown and command.start is ThreadStart.NEW else last


def _shorten_to_preview(message: InboxMessage) -> InboxMessage:
    return replace(message, text=message.preview[:_PREVIEW_CHARS])
