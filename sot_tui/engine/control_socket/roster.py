"""The clients that are connected to the control socket, and the events that go to all of them."""

import asyncio
import secrets
from collections import deque
from collections.abc import Callable, Mapping, Sequence

from sot_tui.base.text import sanitize_line
from sot_tui.client import links, rpc
from sot_tui.engine.control_socket.ops.admission import ClientHello, ClientRole
from sot_tui.engine.control_socket.ops.connection import PeerConnection
from sot_tui.engine.control_socket.replay import EventReplayBuffer
from sot_tui.engine.mail.hub import MailHub
lazy from sot_tui.comm.home import CommHome

DISCONNECTED_LIMIT = 32
"""How many closed connections `version.query` still lists."""
LONG_LIVED_ROLES = frozenset({ClientRole.FE, ClientRole.BRIDGE, ClientRole.LINK})
"""Roles with long-lived connections, whose disconnection is recorded. Scripts connect only briefly."""


class ClientRoster:
    def __init__(
        self,
        home: CommHome,
        hub: MailHub,
        log: Callable[[str, bool], None],
        on_window_count: Callable[[int], None],
        link: Callable[[], links.LinkStatus],
    ) -> None:
        self._home = home
        self._hub = hub
        self._log = log
        self._on_window_count = on_window_count
        self._link = link
        self.session = secrets.token_hex(16)
        """A random id of this server's run. It tells a reconnecting client whether its event numbers still apply."""
        self._admitted: dict[PeerConnection, None] = {}
        """The connections whose hello was accepted, as an ordered set."""
        self.has_clients = asyncio.Event()
        self._disconnected: deque[tuple[str, float]] = deque(maxlen=DISCONNECTED_LIMIT)
        """The names of the long-lived clients that left last, each with the time at which it left."""
        self._replay = EventReplayBuffer()

    def add_client(self, connection: PeerConnection) -> None:
        self._admitted[connection] = None
        self.has_clients.set()
        if connection.hello.role is ClientRole.LINK:
            self._hub.add_link(connection)

    def remove_client(self, connection: PeerConnection) -> None:
        if connection not in self._admitted:
            return
        del self._admitted[connection]
        if not self._admitted:
            self.has_clients.clear()
        if connection.window:
            self.report_connected_dashboard_count()
        hello = connection.hello
        if hello.role is ClientRole.LINK:
            self._hub.remove_link(connection)
        if hello.role in LONG_LIVED_ROLES:
            name = hello.name or hello.client_id
            self._disconnected.append((name, self._home.clock.monotonic()))
            if connection.drop_reason:
                self._log(f"the connection of {name} was dropped: {connection.drop_reason}", False)

    def list_events_missed_by_client(self, hello: ClientHello) -> list[bytes] | None:
        """Return the events that a reconnecting peer has missed, or None if some are no longer available."""
        if not hello.session_id:  # this is the client's first connection
            return []
        if hello.session_id != self.session:  # its event numbers are those of an earlier daemon
            return None
        return self._replay.list_events_after(hello.last_seen_revision)

    @property
    def latest_event_number(self) -> int:
        """The sequence number of the last event that was broadcast to clients."""
        return self._replay.revision

    def list_clients(self) -> Sequence[PeerConnection]:
        """Return all clients whose handshake was accepted, oldest first."""
        return tuple(self._admitted)

    def list_disconnected_clients(self) -> Sequence[tuple[str, float]]:
        """Return the names of recently disconnected clients, each with the seconds since it left."""
        now = self._home.clock.monotonic()
        return [(name, now - at) for name, at in self._disconnected]

    def broadcast_event(self, op: str, payload: Mapping[str, object]) -> None:
        """Send an event to every connection, and keep it for clients that reconnect."""
        data = self._replay.add_event(op, payload)
        for connection in tuple(self._admitted):
            connection.send_event(data)

    async def get_hub_link_status(self) -> links.LinkStatus:
        """Return the status of this machine's connection to the hub, and of those from other machines."""
        linked = self._hub.list_connected_host_names()
        shown = tuple(sanitize_line(host, links.MAX_REASON_CHARS) for host in linked)
        return self._link().replace(linked=shown, missing=await self._hub.list_disconnected_machines(linked))

    def report_connected_dashboard_count(self) -> None:
        """Tell the engine how many dashboards are connected to the control socket."""
        self._on_window_count(sum(connection.window for connection in self._admitted))

    def notify_fleet_changed(self) -> None:
        """Tell subscribed clients that the agents' state has changed.

        A client gets no further notification until it has fetched the new state.
        """
        for connection in tuple(self._admitted):
            if connection.wants_changes:
                connection.wants_changes = False
                connection.send_event(rpc.encode_frame(0, "evt", "tui.changed", {}))
