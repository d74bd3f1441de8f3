"""Lists the threads in all inboxes, and reads a part of one. No cursor is moved.

Every method blocks. Call them from one worker thread only, because they share the indexes.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence, Set as AbstractSet
from functools import lru_cache

from sot_tui.base.errors import UnreadableError
from sot_tui.base.records import Record
from sot_tui.comm import questions
from sot_tui.comm.inbox_index import InboxIndex
from sot_tui.comm.thread_order import IndexedLine, ThreadOrder
from sot_tui.comm.threads import ThreadId, ThreadKind
from sot_tui.engine.client import (
    BODY_CHARS,
    HEAD_CHARS,
    InboxMessage,
    ListThreads,
    MessageBody,
    ReadThread,
    ThreadList,
    ThreadPage,
    ThreadStart,
    ThreadSummary,
)
from sot_tui.engine.mail.earlier_mail import mark_if_skipped
from sot_tui.engine.mail.mail_service import parse_message
from sot_tui.engine.mail.search import list_inboxes
from sot_tui.engine.mail.user_store import UserMailStore, open_user_store
from sot_tui.fleet import open_questions
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.values.fleet import Fleet

MAX_REACH = 500
"""The most messages that a page has on each side of its centre."""
_CACHED_MESSAGES = 4096
_CACHED_BODIES = 64
_CACHED_ORDERS = 16
_PREVIEW_CHARS = 200


class _NewMail(Record):
    """Lines of the user's inbox."""

    unshown: AbstractSet[int] = frozenset()
    news: AbstractSet[int] = frozenset()
    """Those of them that the top bar counts."""


class ThreadReader:
    def __init__(self, home: CommHome, store: UserMailStore) -> None:
        self._home = home
        self._store = store
        self._indexes: dict[str, InboxIndex] = {}
        self._notes: list[str] = []
        """What the current command could not read."""
        # The last argument of each of these only tells the cache when the result is out of date.
        self._parse_cached = lru_cache(_CACHED_MESSAGES)(self._parse)
        self._parse_with_body_cached = lru_cache(_CACHED_BODIES)(self._parse_with_body)
        self._preview_cached = lru_cache(_CACHED_MESSAGES)(self._preview)
        self._order_cached = lru_cache(_CACHED_ORDERS)(_build_order)
        self._read_questions_cached = lru_cache(1)(self._read_questions)

    def list_threads(self, fleet: Fleet, command: ListThreads) -> ThreadList:
        self._notes = []
        try:
            self._update_indexes(self._list_inboxes())
        except OSError as error:
            return ThreadList(error=_describe_read_error(error))
        return self._summarize_threads(fleet.operator, self._find_new_mail(fleet), command)

    def read_thread(self, fleet: Fleet, command: ReadThread) -> ThreadPage:
        self._notes = []
        try:
            return self._read_page(fleet, command)
        except OSError as error:
            return ThreadPage(error=_describe_read_error(error))

    def find_body(self, message: InboxMessage) -> MessageBody | None:
        """Return a long message's text if the index has its line. A page has usually just parsed that."""
        self._update_indexes(self._indexes.keys() & {message.inbox})
        try:
            line = self._locate(message)
            whole = self._parse_with_body_cached(line, line.inbox.generation) if line else None
        except OSError:
            return None
        return MessageBody(whole.text, whole.chars) if whole else None

    # -- the indexes ---------------------------------------------------------------------------------------------------

    def _list_inboxes(self) -> list[str]:
        try:
            handles = list_inboxes(self._home)
        except FileNotFoundError:
            handles = []
        for removed in self._indexes.keys() - handles:
            del self._indexes[removed]
        return handles

    def _update_indexes(self, handles: Iterable[str]) -> None:
        for handle in handles:
            if handle not in self._indexes:
                self._indexes[handle] = InboxIndex(self._home, handle)
            try:
                self._indexes[handle].update()
            except OSError as error:
                self._drop_index(handle, error)

    def _drop_index(self, handle: str, error: OSError) -> None:
        """Leave out an inbox that cannot be read, so that it hides no other."""
        self._indexes.pop(handle, None)
        note = f"the inbox of @{handle} could not be read: {error.strerror}"
        if not isinstance(error, FileNotFoundError) and note not in self._notes:
            self._notes.append(note)

    def _parse_with_body(self, line: IndexedLine, _version: object) -> InboxMessage:
        index, number = line
        content = index.read_line(number)
        return parse_message(self._store, index.handle, number, content, read=False, max_chars=BODY_CHARS)

    def _parse(self, line: IndexedLine, version: object) -> InboxMessage:
        message = self._parse_with_body_cached(line, version)
        return message.replace(text=message.text[:HEAD_CHARS])

    def _read_message(self, line: IndexedLine, *, opened: bool = True) -> InboxMessage:
        message = self._parse_cached(line, line.inbox.generation)
        # The copy of a prompt counts as read wherever the cursor is.
        message = message.replace(read=message.read or line.number <= line.inbox.read_up_to, opened=opened)
        return mark_if_skipped(self._home, message)

    def _put_in_order(self, thread: ThreadId, holders: Sequence[InboxIndex], user: str) -> ThreadOrder:
        version = tuple((index.generation, index.total) for index in holders)
        return self._order_cached(thread, tuple(holders), user, version)

    # -- the user's new mail -------------------------------------------------------------------------------------------

    def _find_new_mail(self, fleet: Fleet) -> _NewMail:
        index = self._indexes.get(fleet.operator)
        if index is None:
            return _NewMail()
        try:
            unshown = self._list_unopened_lines(index, may_write=fleet.is_host)
            news = index.select_addressed(unshown)
        except OSError as error:
            self._drop_index(index.handle, error)
            return _NewMail()
        if not news:
            return _NewMail(unshown)
        try:
            answered = questions.read_replied_question_ids(self._home, index.handle)
            asked = self._read_questions_cached(index.handle, (index.generation, index.total))
        except UnreadableError as error:
            self._notes.append(error.message)
            return _NewMail(unshown, news)
        unshown -= open_questions.list_answered_lines(asked, answered)
        news -= open_questions.list_lines_shown_as_needs(asked, answered, fleet.registry_entries)
        return _NewMail(unshown, news)

    def _list_unopened_lines(self, index: InboxIndex, *, may_write: bool) -> set[int]:
        marks = self._store.list_opened_marks(index.handle)
        polled = self._store.get_unopened_messages(index.handle)
        stale = {entry for entry in polled if not index.has_line(entry.line, entry.mark)}
        stale.update(entry for entry in polled if (index.handle, entry.line, entry.mark) in marks)
        # The top bar would go on counting them. But a poll since the last update lists lines that the index lacks.
        if stale and may_write and index.is_current():
            self._store.remove_unopened_messages(index.handle, stale)
        lines = {entry.line for entry in polled if entry not in stale}
        lines.update(range(index.read_up_to + 1, index.total + 1))
        return lines - {mark.line for mark in marks if mark.line in lines and index.has_line(mark.line, mark.checksum)}

    def _read_questions(self, handle: str, _version: object) -> list[questions.AgentToAgentQuestion]:
        return list(questions.read_questions(self._home, handle).values())

    # -- the list ------------------------------------------------------------------------------------------------------

    def _summarize_threads(self, user: str, new: _NewMail, command: ListThreads) -> ThreadList:
        holders: defaultdict[ThreadId, list[InboxIndex]] = defaultdict(list)
        for index in self._indexes.values():
            for thread in index.threads:
                if not command.party or command.party in thread.parties or command.party == index.handle:
                    holders[thread].append(index)
        latest = {thread: self._find_latest(thread, indexes, user) for thread, indexes in holders.items()}
        received = self._indexes[user].threads if new.unshown else {}
        unread = {thread: len(new.news & set(lines)) for thread, lines in received.items()}

        def rank(thread: ThreadId) -> tuple[bool, float, int, tuple[str, ...]]:
            line = latest[thread]
            return (not unread.get(thread), -line.sent_at, -line.number, thread.parties)

        listed = sorted(latest, key=rank)[: max(0, command.limit)]
        summaries = []
        for thread in listed:
            index = latest[thread].inbox
            try:
                preview = self._preview_cached(latest[thread], (index.generation, index.read_up_to))
            except OSError as error:
                self._drop_index(index.handle, error)
                continue
            has_unshown = not new.unshown.isdisjoint(received.get(thread, ()))
            summaries.append(ThreadSummary(thread, preview, unread.get(thread, 0), has_unshown))
        return ThreadList(tuple(summaries), len(latest) - len(listed), tuple(self._notes))

    def _find_latest(self, thread: ThreadId, holders: Sequence[InboxIndex], user: str) -> IndexedLine:
        last_lines = [IndexedLine(index, index.threads[thread][-1]) for index in holders]
        is_tied = len({line.sent_at for line in last_lines}) < len(last_lines)
        if is_tied and thread.kind is ThreadKind.PAIR:
            return self._put_in_order(thread, holders, user)[-1]
        return max(last_lines, key=lambda line: line.sent_at)

    def _preview(self, line: IndexedLine, _version: object) -> InboxMessage:
        message = self._read_message(line)
        return message.replace(text=message.preview[:_PREVIEW_CHARS])

    # -- one thread ----------------------------------------------------------------------------------------------------

    def _read_page(self, fleet: Fleet, command: ReadThread) -> ThreadPage:
        user = fleet.operator
        handles = self._list_inboxes()
        thread = command.thread
        self._update_indexes(_select_possible_holders(thread, handles))
        if thread.kind is ThreadKind.DAMAGED and (hit := self._locate(command.around)):
            # A line that is damaged in its middle is indexed under its sender, which a search hit does not know.
            thread = next(thread for thread, numbers in hit.inbox.threads.items() if hit.number in numbers)
            self._update_indexes(_select_possible_holders(thread, handles))
        holders = [index for index in self._indexes.values() if thread in index.threads]
        users_inbox = self._indexes.get(user)
        new = self._find_new_mail(fleet) if users_inbox in holders else _NewMail()
        order = self._put_in_order(thread, holders, user)
        centre = self._find_centre(command, order, users_inbox, new)
        if centre is None:
            centre = len(order) - 1
        reach = min(max(0, command.reach), MAX_REACH)
        start = max(0, centre - reach)
        stop = min(len(order), centre + reach + 1)
        messages = []
        for position in range(start, stop):
            line = order[position]
            is_new = line.inbox is users_inbox and line.number in new.unshown
            messages.append(self._read_message(line, opened=not is_new))
        return ThreadPage(tuple(messages), earlier=start, later=len(order) - stop, notes=tuple(self._notes))

    def _find_centre(
        self, command: ReadThread, order: ThreadOrder, users_inbox: InboxIndex | None, new: _NewMail
    ) -> int | None:
        """Return the position that `command` asks for; None stands for the last."""
        if command.around:
            line = self._locate(command.around)
            position = order.find_first_of(line.inbox, [line.number]) if line else None
            if position is None:  # it is gone, is another copy of a broadcast, or is in an inbox on another machine
                return order.find_first_since(command.around.sent_at)
            return position
        if command.start is ThreadStart.NEW:
            return order.find_first_of(users_inbox, new.unshown)
        return 0 if command.start is ThreadStart.FIRST else None

    def _locate(self, message: InboxMessage | None) -> IndexedLine | None:
        index = self._indexes.get(message.inbox) if message else None
        if message is None or index is None or not 0 < message.line <= index.total:
            return None
        line = IndexedLine(index, message.line)
        return line if self._read_message(line).mark == message.mark else None


def create_thread_reader(core: EngineCore) -> ThreadReader:
    return ThreadReader(core.home, core.get(open_user_store))


def _build_order(thread: ThreadId, holders: tuple[InboxIndex, ...], user: str, _version: object) -> ThreadOrder:
    return ThreadOrder(thread, holders, user)


def _select_possible_holders(thread: ThreadId, handles: Iterable[str]) -> list[str]:
    return [handle for handle in handles if thread.kind is ThreadKind.BROADCAST or handle in thread.parties]


def _describe_read_error(error: OSError) -> str:
    return f"the messages could not be read: {error.strerror}"
