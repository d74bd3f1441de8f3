"""What the list of the messages screen can hold: conversations, or the single messages that a search finds."""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence

from sot_tui.base.plurals import pluralize
from sot_tui.comm.threads import group_broadcast_copies
from sot_tui.engine.client import InboxMessage, ListThreads, MessageKind, SearchMail, ThreadList
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.mail import engine_calls, fate
from sot_tui.screens.mail.names import AddressBook
from sot_tui.screens.mail.threads import ListedThread, combine_hits, combine_threads
lazy from sot_tui.screens.window_state import MachineState

MAX_RESULTS = 2000
"""Maximum number of search results on one machine."""


class Listing(ABC):
    """Loads the entries from each machine, so that a slow one holds up no other. Nothing is marked as read."""

    RELOAD_SECS = 0.2
    """The least time between two loads while mail keeps changing."""
    terms: tuple[str, ...] = ()
    """Words to highlight in the messages."""

    def __init__(self, machines: Sequence[MachineState], heading: str) -> None:
        self.machines = machines
        self.heading = heading
        self.entries: list[ListedThread] = []
        self.pending = set(machines)
        """The machines that have not finished their first load."""
        self._problems: dict[MachineState, Sequence[str]] = {}

    @abstractmethod
    async def load(self, machine: MachineState, on_progress: Callable[[], None]) -> None:
        """Bring one machine's entries up to date."""

    @abstractmethod
    def describe(self) -> list[str]:
        """Return the details that follow the heading."""

    def describe_emptiness(self) -> str:
        return "Nothing found"

    @property
    def problems(self) -> list[str]:
        """Why the entries may be incomplete."""
        return [machine.prefix_title_with_machine(text) for machine, texts in self._problems.items() for text in texts]


class Conversations(Listing):
    """All threads, or those of the address `party`. The ones that need the user come first."""

    def __init__(self, machines: Sequence[MachineState], heading: str = "Messages", party: str = "") -> None:
        super().__init__(machines, heading)
        self.party = party
        self._lists = dict.fromkeys(machines, ThreadList())
        self._ranks: dict[str, int] = {}
        """A thread that has needed the user keeps its rank, so that it does not move away while it is being read."""

    async def load(self, machine: MachineState, on_progress: Callable[[], None]) -> None:
        del on_progress
        listed = await engine_calls.list_threads(machine, ListThreads(self.party))
        self._problems[machine] = (listed.error,) if listed.error else listed.notes
        if self._problems[machine]:  # unreadable does not mean gone, so the threads that are missing stay listed
            present = {summary.thread for summary in listed.threads}
            missing = (summary for summary in self._lists[machine].threads if summary.thread not in present)
            listed = listed.replace(threads=(*listed.threads, *missing))
        self._lists[machine] = listed
        entries = combine_threads(self._lists)
        book = AddressBook(machine)
        for entry in entries:
            if entry.unread:
                self._ranks[entry.key] = 2
            elif machine.fleet.operator in fate.list_who_owes_an_answer(book, entry.thread):
                self._ranks.setdefault(entry.key, 1)
        self.entries = sorted(entries, key=lambda entry: (-self._ranks.get(entry.key, 0), -entry.sent_at))

    def describe(self) -> list[str]:
        unread = sum(entry.unread for entry in self.entries)
        left_out = sum(listed.left_out for listed in self._lists.values())
        details = [f"{unread:,} unread"] if unread else []
        asked = sum(len(machine.fleet.get_mail(machine.fleet.operator).questions) for machine in self.machines)
        if asked and not self.party:
            details.append(f"{pluralize(asked, 'question')} for you")
        if self.entries:
            details.append(pluralize(len(self.entries), "thread"))
        if left_out:
            details.append(f"search to find {left_out:,} older ones")
        return details

    def describe_emptiness(self) -> str:
        return f"No messages. Press {key_label_for('compose', KeyContext.MESSAGES)} to write one"


class _FoundMessages(Listing):
    """The hits of one search, newest first."""

    RELOAD_SECS = 2.0

    def __init__(self, machines: Sequence[MachineState], heading: str) -> None:
        super().__init__(machines, heading)
        self._hits: dict[MachineState, list[InboxMessage]] = {machine: [] for machine in machines}

    async def _search(self, machine: MachineState, command: SearchMail, on_progress: Callable[[], None]) -> None:
        hits: list[InboxMessage] = []
        problems: list[str] = []
        while True:
            batch = await machine.client.run_command(command)
            hits += batch.messages
            problems += batch.notes
            if batch.next is None or len(hits) >= MAX_RESULTS:
                break
            if batch.messages and machine in self.pending:  # a repeated search keeps the old hits until it is done
                self._set_hits(machine, hits)
                on_progress()
            command = command.replace(position=batch.next)
        if batch.next is not None:
            problems.insert(0, f"stopped at {MAX_RESULTS:,}; add words to narrow it down")
        self._problems[machine] = problems
        self._set_hits(machine, hits)

    def _set_hits(self, machine: MachineState, hits: Sequence[InboxMessage]) -> None:
        copies = (hit for hit in hits if hit.kind is MessageKind.BROADCAST)
        self._hits[machine] = [hit for hit in hits if hit.kind is not MessageKind.BROADCAST]
        for by_inbox in group_broadcast_copies(copies, lambda copy: copy.as_copy):
            copy = by_inbox.get(machine.fleet.operator) or next(iter(by_inbox.values()))
            self._hits[machine].append(copy.replace(read=all(other.read for other in by_inbox.values())))
        self.entries = combine_hits(self._hits)
        self.entries.sort(key=lambda entry: (-entry.sent_at, entry.message.inbox, -entry.message.line))


class SearchResults(_FoundMessages):
    TYPING_SECS = 0.25
    """The pause in typing after which the search starts."""

    def __init__(self, machines: Sequence[MachineState], query: str) -> None:
        super().__init__(machines if query.strip() else (), "Search all inboxes")
        self._words = tuple(query.split())
        self.terms = tuple(word for word in self._words if not word.startswith(("from:", "to:")))

    async def load(self, machine: MachineState, on_progress: Callable[[], None]) -> None:
        await asyncio.sleep(self.TYPING_SECS)
        await self._search(machine, SearchMail(self._words), on_progress)

    def describe(self) -> list[str]:
        return [f"{len(self.entries):,} found"] if self._words else []

    def describe_emptiness(self) -> str:
        if self._words:
            return super().describe_emptiness()
        return "Type words to find in the text, addresses or project of any message."


class SentMessages(_FoundMessages):
    """What the address `sender` has sent; by default, the user."""

    def __init__(self, machines: Sequence[MachineState], heading: str = "Sent by you", sender: str = "") -> None:
        super().__init__([machine for machine in machines if sender or machine.fleet.operator], heading)
        self._sender = sender

    async def load(self, machine: MachineState, on_progress: Callable[[], None]) -> None:
        await self._search(machine, SearchMail(sender=self._sender or machine.fleet.operator), on_progress)

    def describe(self) -> list[str]:
        unread = sum(not entry.message.read for entry in self.entries)
        return [pluralize(len(self.entries), "message"), f"{unread:,} not read yet"]
