"""Names the senders and recipients of messages as the agent list does. No I/O."""

import re
import unicodedata
from collections import Counter
from functools import cached_property

from sot_tui.base.program import NAME
from sot_tui.base.records import Record
from sot_tui.comm.names import NOTICE_SENDER
from sot_tui.comm.threads import ThreadId, ThreadKind
from sot_tui.fleet.labels import SEPARATOR, is_before_agent, shorten_kind
from sot_tui.screens import show
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.window_state import MachineState

YOU = "You"
_PASSES_FOR_OTHERS = re.compile(r"\s*@|[\W_]*[y\x80-\U0010ffff][o0\x80-\U0010ffff][u\x80-\U0010ffff](?![^\W_])")
"""Begins like an address, or with "you". Any letter outside ASCII may be a lookalike."""


class Party(Record):
    """A sender or recipient. Its texts are sanitized."""

    title: str
    address: str = ""
    """Set if the title alone could be mistaken for somebody else."""
    details: str = ""
    """Its project and machine."""
    is_user: bool = False
    program: str = ""
    """Empty if it is unknown, or if the title already begins with it."""

    @property
    def name(self) -> str:
        """Such as "Codex · Review the limiter"."""
        return _join_parts(self.program, self.title, self.address)

    def fit(self, cells: int) -> str:
        """Return the name in at most `cells`. The title gives way to the address, and both do to the program."""
        if show.cell_width(self.name) <= cells:
            return self.name
        program = shorten_kind(self.program)
        room = cells - show.cell_width(_join_parts(program, "…", self.address)) + 1
        is_legible = room > len(YOU) or not (program or self.address)
        title = show.fit_to_width(self.title, room).rstrip() if is_legible else ""
        return show.fit_to_width(_join_parts(program, title, self.address), cells).rstrip()


def _join_parts(program: str, title: str, address: str) -> str:
    return f"{SEPARATOR.join(filter(None, (program, title)))} {address}".strip()


class AddressBook:
    """The names at one moment. If two machines list an address, it means the agent on `machine`."""

    def __init__(self, machine: MachineState) -> None:
        self.machine = machine
        machines = machine.dashboard.machines.values()
        self._own_addresses = {state.fleet.operator for state in machines if state.fleet.operator}
        self._entries: dict[str, AgentListEntry] = {}
        for state in (machine, *machines):
            for entry in state.agents_on_this_machine.entries.values():
                if entry.agent.address:
                    self._entries.setdefault(entry.agent.address, entry)

    @cached_property
    def _title_counts(self) -> Counter[str]:
        """Counted on demand, since each move of the list's cursor makes a book that may name nobody."""
        return Counter(_fold(_get_title(entry)) for entry in self._entries.values())

    def is_user(self, address: str) -> bool:
        return address in self._own_addresses

    def find_entry(self, address: str) -> AgentListEntry | None:
        return self._entries.get(address)

    def find_machine(self, address: str) -> MachineState:
        entry = self._entries.get(address)
        return self.machine.dashboard.get_machine(entry) if entry else self.machine

    def look_up(self, address: str, at: float = 0.0) -> Party:
        """Return who has an address, or who had it at the time `at`."""
        if self.is_user(address):
            return Party(YOU, is_user=True)
        if address == NOTICE_SENDER:
            return Party(NAME)
        mention = show.sanitize(f"@{address}")
        entry = self._entries.get(address)
        if entry is None:
            return Party(mention)
        if is_before_agent(entry.agent, at):
            return Party(mention, details="an earlier agent")
        title = _get_title(entry)
        details = show.sanitize(", ".join(fact for fact in (entry.project.name, entry.machine) if fact not in title))
        program = _get_program(entry)
        if _PASSES_FOR_OTHERS.match(_fold(title)):
            return Party(f"“{title}”", mention, details, program=program)
        return Party(title, mention if self._title_counts[_fold(title)] > 1 else "", details, program=program)

    def name_thread(self, thread: ThreadId, cells: int, at: float = 0.0) -> str:
        """Return a title such as "You, Signer" in at most `cells`."""
        parties = sorted((self.look_up(address, at) for address in thread.parties), key=lambda party: not party.is_user)
        if thread.kind is ThreadKind.BROADCAST:
            return join_names(parties[0], " to ", Party("all"), cells)
        if thread.kind is ThreadKind.DAMAGED:
            return join_names(Party("No sender"), ", ", parties[0], cells)
        if len(parties) == 1:
            return parties[0].fit(cells)
        # With a comma, two names of two parts each would read as a list of three.
        separator = " & " if all(party.program for party in parties) else ", "
        return join_names(parties[0], separator, parties[1], cells)


def join_names(first: Party, separator: str, second: Party, cells: int) -> str:
    """Give each name half of the room, and what the other does not need."""
    room = max(2, cells - len(separator))
    left = first.fit(max(room // 2, room - show.cell_width(second.name)))
    return f"{left}{separator}{second.fit(room - show.cell_width(left))}"


def _get_title(entry: AgentListEntry) -> str:
    return show.sanitize(entry.label.title or entry.caption)


def _get_program(entry: AgentListEntry) -> str:
    # Without a title it is called "Codex in shop". A title such as "Codex is slow" says nothing of its own program.
    is_in_caption = not entry.label.title and entry.caption.startswith(f"{entry.program} in ")
    return show.sanitize(entry.program) if entry.program_is_agent and not is_in_caption else ""


def _fold(title: str) -> str:
    return unicodedata.normalize("NFKC", title).casefold()
