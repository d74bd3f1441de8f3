"""Combines the threads of all machines.

A message is kept only in its recipient's inbox. So if two agents on different machines write to each other, each
machine has one half of their thread. Machines that share a message folder both have all of it.
"""

from __future__ import annotations

import asyncio
from dataclasses import replace
from operator import attrgetter
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.comm.threads import ThreadId, ThreadKind, interleave
from sot_tui.engine.client import ThreadPage, ThreadStart
from sot_tui.screens.mail import engine_calls

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.engine.client import InboxMessage, ReadThread, ThreadList
    from sot_tui.screens.window_state import MachineState


class ListedThread(NamedTuple):
    """An entry of the list: a thread, or a message that a search has found in one."""

    machines: tuple[MachineState, ...]
    thread: ThreadId
    message: InboxMessage
    """The latest message, or the one that was found."""
    unread: int = 0
    has_unshown: bool = False
    is_hit: bool = False

    @property
    def key(self) -> str:
        own_part = self.message.key if self.is_hit else f"{self.thread.kind.value} {self.thread.parties}"
        return f"{self.machines[0].name}/{own_part}"

    @property
    def users_machine(self) -> MachineState:
        """The machine on which the user takes part in the thread, or else the first."""
        own = (machine for machine in self.machines if machine.fleet.operator in self.thread.parties)
        return next(own, self.machines[0])

    def find_holder(self, message: InboxMessage) -> MachineState:
        """Return the machine that has a message's inbox."""
        holders = [machine for machine in self.machines if message.inbox in machine.fleet.registry_entries]
        owners = (machine for machine in holders if machine.fleet.operator == message.inbox)
        return next(owners, (holders or self.machines)[0])


def combine_threads(lists: Mapping[MachineState, ThreadList]) -> list[ListedThread]:
    by_id: dict[ThreadId, list[ListedThread]] = {}
    for machine, listed in lists.items():
        for summary in listed.threads:
            entry = ListedThread((machine,), summary.thread, summary.latest, summary.unread, summary.has_unshown)
            namesakes = by_id.setdefault(entry.thread, [])
            same = next((other for other in namesakes if _is_same_thread(other, entry)), None)
            if same:
                namesakes.remove(same)
            namesakes.append(_join_entries(same, entry) if same else entry)
    return [entry for namesakes in by_id.values() for entry in namesakes]


def _is_same_thread(one: ListedThread, other: ListedThread) -> bool:
    if one.thread.kind is not ThreadKind.PAIR:
        return False
    if one.message.key == other.message.key:
        return True
    # Unrelated agents can have the same addresses on two machines. Then a machine knows both of them.
    registries = (machine.fleet.registry_entries for machine in (*one.machines, *other.machines))
    is_whole_somewhere = any(registry.keys() >= set(one.thread.parties) for registry in registries)
    return one.message.inbox != other.message.inbox and not is_whole_somewhere


def _join_entries(one: ListedThread, other: ListedThread) -> ListedThread:
    return one._replace(
        machines=(*one.machines, *other.machines),
        message=max(one.message, other.message, key=attrgetter("sent_at")),
        unread=one.unread + other.unread,
        has_unshown=one.has_unshown or other.has_unshown,
    )


async def read_page(entry: ListedThread, command: ReadThread) -> ThreadPage:
    """Read a part of a thread from each machine that has some of it."""
    page = await engine_calls.read_thread(entry.users_machine, command)
    first_new = next((message for message in page.messages if not message.opened), None)
    if command.around is None and command.start is ThreadStart.NEW:
        command = replace(command, around=first_new)  # the other half is wanted from the same time
    others = (machine for machine in entry.machines if machine is not entry.users_machine)
    for other_page in await asyncio.gather(*(engine_calls.read_thread(machine, command) for machine in others)):
        page = _join_pages(page, other_page)
    return page


def _join_pages(one: ThreadPage, other: ThreadPage) -> ThreadPage:
    notes = tuple(filter(None, (*one.notes, *other.notes, one.error, other.error)))
    if {message.inbox for message in one.messages} & {message.inbox for message in other.messages}:
        return one  # both machines have read the same folder
    merged = interleave(one.messages, other.messages, attrgetter("sent_at"))
    # Beyond the end of either half's page, that half's messages would be missing in between.
    halves = [half for half in (one, other) if half.messages]
    start = max((merged.index(half.messages[0]) for half in halves if half.earlier), default=0)
    stop = min((merged.index(half.messages[-1]) + 1 for half in halves if half.later), default=len(merged))
    return ThreadPage(
        tuple(merged[start:stop]),
        earlier=one.earlier + other.earlier + start,
        later=one.later + other.later + len(merged) - stop,
        notes=notes,
    )
