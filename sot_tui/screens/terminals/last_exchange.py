"""The selected agent's last exchange of messages, which the pane names in one line. Nothing is marked as read."""

import asyncio
from collections.abc import Callable
from functools import partial

from textual.content import Content
lazy from textual.widget import Widget

from sot_tui.base.clock import parse_timestamp
from sot_tui.base.errors import RefusedError
from sot_tui.comm.threads import ThreadKind
from sot_tui.screens import actions, show
from sot_tui.screens.mail.listings import Conversations
from sot_tui.screens.mail.names import AddressBook
from sot_tui.screens.mail.threads import ListedThread, find_last_exchange
lazy from sot_tui.fleet.overview import AgentListEntry, AgentListSnapshot
lazy from sot_tui.screens.window_state import MachineState

_RELOAD_SECS = 0.5
"""The least time between two loads for one agent while mail keeps changing."""


class LastExchange:
    """Loads one agent's threads at a time, in workers of `pane`, and then calls `on_loaded`.

    Every machine is asked, because what the agent has sent is kept on its recipient's.
    """

    def __init__(self, pane: Widget, machine: MachineState, on_loaded: Callable[[], None]) -> None:
        self._pane = pane
        self._dashboard = machine.dashboard
        self._on_loaded = on_loaded
        self._listing = Conversations(())
        self._requested_mail: dict[MachineState, object] = {}
        self._busy_machines: set[MachineState] = set()
        """Each gets one request at a time, however fast the selection moves."""
        self._book = AddressBook(machine)
        self._agents_in_book: AgentListSnapshot | None = None

    def load_if_outdated(self, entry: AgentListEntry) -> None:
        machines = self._dashboard.listed_machines
        if (self._listing.party, self._listing.machines) != (entry.agent.address, machines):
            self._listing = Conversations(machines, party=entry.agent.address)
            self._requested_mail.clear()
        for machine in machines:
            if machine.outage:
                self._requested_mail.pop(machine, None)  # its last answer may have been lost
                continue
            if machine in self._busy_machines:
                continue
            mail = machine.fleet.mail
            requested = self._requested_mail.get(machine)
            self._requested_mail[machine] = mail
            if requested is not mail and requested != mail:
                self._busy_machines.add(machine)
                load = partial(self._load, self._listing, machine)
                self._pane.run_worker(load, group="exchange", exit_on_error=False)  # type: ignore[arg-type]

    async def _load(self, listing: Conversations, machine: MachineState) -> None:
        try:
            if machine not in listing.pending:
                await asyncio.sleep(_RELOAD_SECS)
            await listing.load(machine, self._on_loaded)
        except RefusedError:  # the engine is being replaced, so the next redraw asks again
            self._requested_mail.pop(machine, None)
            return
        finally:
            listing.pending.discard(machine)
            self._busy_machines.discard(machine)
        self._on_loaded()

    def is_loading(self, entry: AgentListEntry) -> bool:
        return self._dashboard.get_machine(entry) in self._listing.pending

    def format_line(self, entry: AgentListEntry, width: int, *, names_key: bool) -> Content:
        """Return a line such as "To Signer: Done. · 9m · m read", or nothing if no exchange is known."""
        address = entry.agent.address
        machine = self._dashboard.get_machine(entry)
        threads = self._listing.entries if self._listing.party == address else []
        since = _find_when_address_was_taken(entry)
        exchange = find_last_exchange((own for own in threads if own.message.sent_at >= since), machine, address)
        if exchange is None:
            return Content("")
        age = show.format_age(exchange.message.sent_at or None, machine.now())
        end = Content.styled(f" · {age}", "$faint")
        key = actions.format_primary_key(actions.find_action(actions.KeyContext.AGENTS, "messages"))
        if names_key and key and self._does_key_open(entry, exchange):
            end += Content.assemble((" · ", "$faint"), (key, "b $second"), (" read", "$faint"))
        room = max(1, width - end.cell_length)
        partner = _name_partner(self._get_book(machine), exchange, address, room // 2)
        words = f"{partner}: {show.sanitize(exchange.message.preview)}"
        return Content.styled(show.fit_to_width(words, room).rstrip(), "$second") + end

    def _does_key_open(self, entry: AgentListEntry, exchange: ListedThread) -> bool:
        """The key goes to the user's unread mail first, wherever that is."""
        machine = self._dashboard.get_machine(entry)
        if entry.agent.is_user or exchange != find_last_exchange(self._listing.entries, machine, entry.agent.address):
            return False
        has_unread_mail = any(state.unopened_message_count for state in self._listing.machines)
        return has_unread_mail == bool(exchange.unread)

    def _get_book(self, machine: MachineState) -> AddressBook:
        """Keep the names between redraws, which come with every frame of a terminal."""
        agents = self._dashboard.all_agents
        if self._book.machine is not machine or self._agents_in_book is not agents:
            self._book = AddressBook(machine)
            self._agents_in_book = agents
        return self._book


def _find_when_address_was_taken(entry: AgentListEntry) -> float:
    """Older mail may be that of an earlier agent in the same folder. Return 0 if the time is not known."""
    agent = entry.agent
    if agent.is_user:
        return 0
    if agent.row and agent.row.created_at:
        return int(agent.row.created_at)  # a message's timestamp has whole seconds
    return parse_timestamp(agent.entry.joined) or 0


def _name_partner(book: AddressBook, exchange: ListedThread, address: str, cells: int) -> str:
    message = exchange.message
    if exchange.thread.kind is ThreadKind.BROADCAST:
        return "To all"
    if exchange.thread.kind is ThreadKind.DAMAGED:
        return "No sender"
    if message.sender == address:
        direction, partner = "To", book.look_up(message.inbox, message.sent_at)
    else:
        direction, partner = "From", book.look_up(message.sender, message.sent_at)
    return f"{direction} {'you' if partner.is_user else partner.fit(cells)}"
