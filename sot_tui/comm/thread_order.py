"""Puts the lines that several inboxes hold of one thread in order. No I/O."""

from array import array
from bisect import bisect_right
from collections.abc import Iterable, Sequence
from itertools import chain
from typing import NamedTuple

from sot_tui.comm import threads
lazy from sot_tui.comm.inbox_index import InboxIndex


class IndexedLine(NamedTuple):
    inbox: InboxIndex
    number: int

    @property
    def sent_at(self) -> float:
        return self.inbox.times[self.number]


class ThreadOrder:
    """A thread's messages, oldest first. Of a broadcast's copies it has only one: that of `user`, if there is one.

    A thread can have 100,000 messages, so it keeps no object for each. It numbers the lines of all its inboxes in one
    series instead, and keeps those serial numbers.
    """

    def __init__(self, thread: threads.ThreadId, holders: Iterable[InboxIndex], user: str) -> None:
        self._holders = sorted(holders, key=lambda index: index.handle)
        self._offsets: list[int] = []
        self._times = array("d")
        by_inbox: list[Sequence[int]] = []
        for index in self._holders:
            offset = len(self._times)
            numbers = index.threads[thread]
            by_inbox.append([offset + number for number in numbers] if offset else numbers)
            self._offsets.append(offset)
            self._times += index.times
        serials = by_inbox[0] if by_inbox else ()
        if thread.kind is threads.ThreadKind.BROADCAST:
            broadcasts = threads.group_broadcast_copies(chain(*by_inbox), self._describe_copy)
            serials = [copies.get(user) or min(copies.values()) for copies in broadcasts]
        elif len(by_inbox) > 1:
            serials = threads.interleave(by_inbox[1], by_inbox[0], self._times.__getitem__)
        self._serials = array("L", serials)

    def __len__(self) -> int:
        return len(self._serials)

    def __getitem__(self, position: int) -> IndexedLine:
        return self._get_line(self._serials[position])

    def find_first_of(self, inbox: InboxIndex | None, numbers: Iterable[int]) -> int | None:
        """Return the first position at which the thread has one of these lines of an inbox."""
        if inbox is None or inbox not in self._holders:
            return None
        offset = self._offsets[self._holders.index(inbox)]
        wanted = {offset + number for number in numbers}
        first = next(filter(wanted.__contains__, self._serials), None) if wanted else None
        return None if first is None else self._serials.index(first)

    def find_first_since(self, time: float) -> int | None:
        return next((position for position, serial in enumerate(self._serials) if self._times[serial] >= time), None)

    def _get_line(self, serial: int) -> IndexedLine:
        holder = bisect_right(self._offsets, serial) - 1
        return IndexedLine(self._holders[holder], serial - self._offsets[holder])

    def _describe_copy(self, serial: int) -> threads.BroadcastCopy:
        index, number = self._get_line(serial)
        return threads.BroadcastCopy(index.broadcast_contents[number], index.times[number], index.handle)
