"""Combines the threads of all machines.

A message is kept only in its recipient's inbox. So if two agents on different machines write to each other, each
machine has one half of their thread. Machines that share a message folder both have all of it. Unrelated agents can
have the same addresses in two folders, and their threads stay apart.
"""

import asyncio
import heapq
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from operator import attrgetter

from sot_tui.base.clock import format_timestamp
from sot_tui.base.records import Record
from sot_tui.comm.threads import CLOCK_SKEW_SECS, ThreadId, ThreadKind
from sot_tui.engine.client import InboxMessage, ReadThread, ThreadList, ThreadPage, ThreadStart, ThreadSummary
from sot_tui.screens.mail import engine_calls
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.screens.window_state import MachineState

type _Folder = tuple[MachineState, ...]
"""The machines that use one message folder."""


class ListedThread(Record):
    """An entry of the list: a thread, or a message that a search has found in one."""

    machines: tuple[MachineState, ...]
    thread: ThreadId
    message: InboxMessage
    """The latest message, or the one that was found."""
    unread: int = 0
    has_unshown: bool = False
    is_hit: bool = False
    halves: Mapping[str, _Folder] | None = None
    """Where each party's inbox is, if the two are in different folders."""

    @property
    def key(self) -> str:
        own_part = self.message.key if self.is_hit else f"{self.thread.kind.value} {self.thread.parties}"
        return f"{self.machines[0].name}/{own_part}"

    @property
    def sent_at(self) -> float:
        return _get_plausible_time(self.message, self.machines[0].now())

    @property
    def users_machine(self) -> MachineState:
        """The machine on which the user takes part in the thread, or else the first that is connected."""
        return _choose_machine(self.machines, self.thread.parties)

    def find_holder(self, message: InboxMessage) -> MachineState:
        """Return the machine that has a message's inbox."""
        return self.find_machine_of(message.inbox)

    def find_machine_of(self, address: str) -> MachineState:
        folder = self.halves.get(address, self.machines) if self.halves else self.machines
        return _choose_machine(folder, [address])


def _choose_machine(machines: Iterable[MachineState], addresses: Sequence[str]) -> MachineState:
    """Prefer the machine whose user has one of the addresses, because no other knows what they have seen."""
    return min(machines, key=lambda machine: (machine.fleet.operator not in addresses, machine.outage is not None))


# -- the list ----------------------------------------------------------------------------------------------------------


def combine_threads(lists: Mapping[MachineState, ThreadList]) -> list[ListedThread]:
    folders = _group_by_folder(lists)
    by_id: defaultdict[ThreadId, list[ListedThread]] = defaultdict(list)
    for folder in folders:
        summaries: defaultdict[ThreadId, dict[MachineState, ThreadSummary]] = defaultdict(dict)
        for machine in folder:
            for summary in lists[machine].threads:
                summaries[summary.thread][machine] = summary
        for thread, by_machine in summaries.items():
            by_id[thread] += _list_in_folder(folder, thread, by_machine)
    return [entry for namesakes in by_id.values() for entry in _join_halves(namesakes, folders)]


def combine_hits(hits: Mapping[MachineState, Sequence[InboxMessage]]) -> list[ListedThread]:
    """List each found message once, with all the machines that have a part of its thread."""
    folders = _group_by_folder(hits)
    entries = []
    for folder in folders:
        distinct = {hit.key: hit for machine in folder for hit in hits[machine]}
        for hit in distinct.values():
            entries += _join_halves([ListedThread(folder, hit.thread, hit, is_hit=True)], folders)
    return entries


def find_last_exchange(threads: Iterable[ListedThread], machine: MachineState, address: str) -> ListedThread | None:
    """Return the newest thread of an address on `machine`. One with unread mail for the user comes first."""
    own = (listed for listed in threads if address in listed.thread.parties and machine in listed.machines)
    return max(own, key=lambda listed: (bool(listed.unread), listed.sent_at), default=None)


def _group_by_folder(machines: Iterable[MachineState]) -> list[_Folder]:
    folders: list[list[MachineState]] = []
    for machine in machines:
        shared = next((folder for folder in folders if _share_folder(folder[0].fleet, machine.fleet)), None)
        if shared:
            shared.append(machine)
        else:
            folders.append([machine])
    return [tuple(folder) for folder in folders]


def _share_folder(one: Fleet, other: Fleet) -> bool:
    """Paths say nothing across machines. A shared registry has the user's addresses on both of them."""
    users = {one.operator, other.operator}
    if not all(user in fleet.registry_entries for user in users for fleet in (one, other)):
        return False
    # The user may have chosen the same address in two folders.
    origin = attrgetter("host", "joined")
    return any(origin(one.registry_entries[user]) == origin(other.registry_entries[user]) for user in users)


def _list_in_folder(
    folder: _Folder, thread: ThreadId, summaries: Mapping[MachineState, ThreadSummary]
) -> list[ListedThread]:
    def make_entry(machines: _Folder, summary: ThreadSummary) -> ListedThread:
        return ListedThread(machines, thread, summary.latest, summary.unread, summary.has_unshown)

    own = [machine for machine in summaries if machine.fleet.operator in thread.parties]
    if len(own) > 1:  # each of them counts its unread messages, and has to be told that they were seen
        return [make_entry((machine,), summaries[machine]) for machine in own]
    return [make_entry(folder, summaries[_choose_machine(summaries, thread.parties)])]


def _join_halves(namesakes: list[ListedThread], folders: Sequence[_Folder]) -> list[ListedThread]:
    """Join the entries with one thread id, but only if each of its two inboxes is in one folder, and not the same."""
    thread = namesakes[0].thread
    if thread.kind is not ThreadKind.PAIR or len(folders) == 1:
        return namesakes
    # The registry also places an agent that has received nothing yet, and a message places one that has left.
    received = {(entry.message.inbox, entry.machines) for entry in namesakes}
    places = [
        (address, folder)
        for folder in folders
        for address in thread.parties
        if address in folder[0].fleet.registry_entries or (address, folder) in received
    ]
    halves = dict(places)
    is_split = len(places) == len(halves) == len(set(halves.values())) == 2
    if not is_split or not received.issubset(places):
        return namesakes
    joined = namesakes[0].replace(
        machines=tuple(machine for folder in halves.values() for machine in folder),
        message=max((entry.message for entry in reversed(namesakes)), key=attrgetter("sent_at")),
        unread=sum(entry.unread for entry in namesakes),
        has_unshown=any(entry.has_unshown for entry in namesakes),
        halves=halves,
    )
    return [joined]


# -- one thread --------------------------------------------------------------------------------------------------------


async def read_page(entry: ListedThread, command: ReadThread) -> ThreadPage:
    """Read a part of a thread from each folder that has some of it."""
    if entry.halves is None:
        return await engine_calls.read_thread(entry.users_machine, command)
    machines = [entry.find_machine_of(address) for address in entry.halves]
    first, second = await asyncio.gather(*(engine_calls.read_thread(machine, command) for machine in machines))
    sent_at = partial(_get_plausible_time, now=max(machine.now() for machine in machines))
    if (moment := _find_centre_time(first, command, sent_at)) is not None:
        second = await _move_page(machines[1], command, second, moment)
    elif (moment := _find_centre_time(second, command, sent_at)) is not None:
        first = await _move_page(machines[0], command, first, moment + 1)
    elif command.around and (first.error or second.error):  # the remaining half would lose the reader's place
        return command.build_failure(first.error or second.error)
    return _join_pages(first, second, sent_at)


def _get_plausible_time(message: InboxMessage, now: float) -> float:
    """A time far in the future counts as unknown, as in the engine. It would hold back the rest of its half."""
    return message.sent_at if message.sent_at <= now + CLOCK_SKEW_SECS else 0.0


def _find_centre_time(half: ThreadPage, command: ReadThread, sent_at: Callable[[InboxMessage], float]) -> float | None:
    """Return the time by which the wanted message is sorted, if it is in this half."""
    moment = 0.0
    for message in half.messages:
        moment = max(moment, sent_at(message))  # a half keeps its order, even if a timestamp is too early
        if command.around:
            if message.key == command.around.key:
                return moment
        elif command.start is ThreadStart.NEW and not message.opened:
            return moment
    return None


async def _move_page(machine: MachineState, command: ReadThread, half: ThreadPage, moment: float) -> ThreadPage:
    """Return the part of a half that surrounds its first message at or after `moment`."""
    is_whole = not half.earlier and not half.later
    is_there = command.around is not None and command.around.sent_at == moment
    if is_whole or is_there or not half.messages:
        return half
    # For a line that it does not have, an engine goes by the time.
    around = half.messages[0].replace(inbox="", line=0, at=format_timestamp(moment))
    return await engine_calls.read_thread(machine, command.replace(around=around))


def _join_pages(first: ThreadPage, second: ThreadPage, sent_at: Callable[[InboxMessage], float]) -> ThreadPage:
    if first.error and second.error:
        return ThreadPage(error=f"{first.error}; {second.error}")
    # Within a second, the first half goes first. If they took turns, the order would depend on where a page begins.
    in_order = heapq.merge(first.messages, second.messages, key=sent_at)
    merged = {message.key: message for message in in_order}
    keys = list(merged)
    # Beyond the end of either half's page, that half's messages would be missing in between.
    halves = [half for half in (first, second) if half.messages]
    first_dated = [next(filter(sent_at, half.messages), half.messages[0]) for half in halves if half.earlier]
    start = max((keys.index(message.key) for message in first_dated), default=0)
    stop = min((keys.index(half.messages[-1].key) + 1 for half in halves if half.later), default=len(keys))
    return ThreadPage(
        tuple(merged.values())[start:stop],
        earlier=first.earlier + second.earlier + start,
        later=first.later + second.later + len(keys) - stop,
        notes=tuple(filter(None, (*first.notes, *second.notes, first.error, second.error))),
    )
