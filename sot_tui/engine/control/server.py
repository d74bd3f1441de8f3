"""The control socket server: accepts clients, runs their requests, and broadcasts events.

A connection from another account is closed unread, and nothing is served before a hello (docs/reference/socket.md).
Each request runs in its own task, so a slow one delays no other, and its response carries the same op and id. Events go
to every connection; a slow reader is dropped and does not affect the others. Links from other machines connect here
too, and messages for those machines go out over them (`engine.mail.hub`). The socket is never taken from a live daemon.
At shutdown, running requests get a limited time to finish.
"""

from __future__ import annotations

import asyncio
import math
import secrets
import socket
from collections import deque
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING
from weakref import WeakValueDictionary

from sot_tui.base import paths, peers, processes
from sot_tui.base.errors import SotError, Unreadable
from sot_tui.base.text import visible
from sot_tui.comm import registry
from sot_tui.engine.client import RestWrites
from sot_tui.engine.control import listener as listeners
from sot_tui.engine.control.admission import Admission, Denied, Hello, Role
from sot_tui.engine.control.connection import Dropped, PeerConnection
from sot_tui.engine.executors import Pool
from sot_tui.engine.mail.filer import Filer
from sot_tui.engine.mail.hub import Hub
from sot_tui.engine.ops import rows as row_ops
from sot_tui.engine.ops.about import topology_hash
from sot_tui.engine.ops.request import Asked, BadPayload, Control, Reply
from sot_tui.engine.ops.table import ops
from sot_tui.session import ancestry
from sot_tui.wire import client as wire, endpoints, links
from sot_tui.wire.links import LinkStanding

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from sot_tui.comm.home import Home
    from sot_tui.engine.client import LocalEngine
    from sot_tui.engine.control.listener import Listener
    from sot_tui.engine.mail.filer import Offers
    from sot_tui.engine.ops.request import Peer, Rows
    from sot_tui.engine.rows.row import Row
    from sot_tui.wire.client import Frame

HELLO_SECS = 10.0
"""How long a new connection has to send its hello (docs/reference/socket.md)."""
SILENCE_SECS = 90.0
"""A frontend or link that has sent pings is dropped after this much silence (docs/reference/socket.md)."""
POLL_SECS = 1.5
"""How often the registry is polled for changes to broadcast to clients (docs/reference/socket.md)."""
PATH_SECS = 5.0
"""How often the server checks that its socket file still exists."""
CONNECTIONS_LIMIT = 512
"""The most concurrent connections. A further one is closed at once, unless another process holds too many."""
OF_A_PROCESS = 128
"""The most concurrent requests of one process, over all its connections: half of the threads."""
THREADS_LIMIT = 256
"""Threads for blocking work. Message delivery continues until this many wait for inbox locks."""
RING = 256
"""How many recent events are kept to replay to a client that reconnects."""
RING_BYTES = 2 << 20
"""The maximum total size of the events kept for replay."""
GONE_LIMIT = 32
"""How many closed connections `version.query` still lists."""
DRAIN_SECS = 5.0
"""How long running requests get to finish at shutdown. Filing a message takes no longer than its lock wait."""
ACCEPT_PAUSE_SECS = 0.1
"""The pause before accepting again after running out of file descriptors."""

TELL_AGAIN_SECS = 60.0
"""The minimum interval between two identical log lines about a rejected client."""

_HANDED_OFF = frozenset({"proxy.connect", "lane.connect", "fe.lease"})
"""The ops that a `handoff` connection may request (docs/reference/socket.md). None of them is implemented here."""
_STAYING = frozenset({Role.FE, Role.BRIDGE, Role.LINK})
"""Roles with long-lived connections, whose disconnection is recorded. Scripts connect only briefly."""
_WIRE_ACTIONS = frozenset({"created", "destroyed", "agent_joined", "run_ended"})
"""The row changes that are broadcast to clients (docs/reference/socket.md)."""


@dataclass(frozen=True, slots=True)
class Site:
    """A daemon's comm home, host name, socket path and version."""

    home: Home
    environ: Mapping[str, str]
    host: str
    path: str
    """The path of the control socket."""
    version: str
    label: str = endpoints.DEFAULT_LABEL


class Server:
    """Serves one daemon's control socket. Implements the `ConnectionRoster` protocol for the ops."""

    def __init__(  # noqa: PLR0913  (dependencies, and overrides for tests)
        self,
        site: Site,
        rows: Rows,
        client: LocalEngine,
        told: Callable[[str, bool], None],
        *,
        offers: Offers | None = None,
        no_person: Callable[[Home, int], str] = ancestry.not_a_person,
        windows: Callable[[int], None] = lambda _count: None,
        link: Callable[[], LinkStanding] = LinkStanding,
        own_window: str = "",
        noticed: Callable[[str], None] = lambda _words: None,
    ) -> None:
        """Set up the server without listening yet.

        `client` is the engine. `log` takes a line and whether it reports success. `on_window_count` is called whenever
        one of the user's windows connects or disconnects. `link` returns the status of this machine's link to its hub.
        `own_window` is the name of the dashboard that this daemon runs in, and `show_notice` shows a notice in all
        windows. Tests can pass `offers` to replace delivery over links.
        """
        self.site = site
        self.ready = asyncio.Event()
        """Set while the server is listening."""
        self.revision = 0
        self._home, self._told, self._windows, self._link = site.home, told, windows, link
        self._rows, self._client = rows, client
        self._session = secrets.token_hex(16)
        self._pool = Pool("wire", THREADS_LIMIT)
        self._admission = Admission(site.version, site.host, site.home.path)
        self._hub = Hub(site.home, site.environ, site.host, self._pool.run, told)
        self._ops = ops()
        self._connections: dict[PeerConnection, None] = {}
        self._kept_by: dict[asyncio.Task[None], tuple[int, socket.socket]] = {}
        """One task per connection, recorded on accept so that a burst cannot exceed the limit."""
        self._not_begun: set[socket.socket] = set()
        """Sockets whose task has not started. A task that is cancelled before it starts does not close its socket."""
        self._admitted: dict[PeerConnection, None] = {}
        self._somebody = asyncio.Event()
        self._gone: deque[tuple[str, float]] = deque(maxlen=GONE_LIMIT)
        self._ring: deque[tuple[int, bytes]] = deque()
        self._ring_bytes = 0
        self._under_way: set[asyncio.Task[None]] = set()
        self._shares: WeakValueDictionary[int, asyncio.Semaphore] = WeakValueDictionary()
        self._draining = False
        self._last_told: dict[str, float] = {}
        self._listener: Listener | None = None
        self._accepting: asyncio.Task[None] | None = None
        self._group: asyncio.TaskGroup | None = None
        self._unhear_rows: Callable[[], None] = lambda: None
        self._control = Control(
            home=site.home,
            environ=site.environ,
            host=site.host,
            version=site.version,
            rows=rows,
            filer=Filer(site.home, site.environ, site.host, self._pool.run, told, offers or self._hub),
            client=client,
            in_thread=self._pool.run,
            roster=self,
            begun=site.home.clock.monotonic(),
            no_person=no_person,
            own_window=own_window,
            noticed=noticed,
            told=told,
        )

    # -- lifecycle -----------------------------------------------------------------------------------------------------

    async def serve(self, mark_healthy: Callable[[], None]) -> None:
        """Listen and serve until cancelled or until the socket file is gone. Raises Refused if it cannot listen."""
        self._listener = await listeners.opened(
            self._home, self._pool.run(lambda: listeners.listen(self._home, self.site.path))
        )
        self._unhear_rows = self._rows.listen(self._row_changed)
        unsubscribe_fleet = self._client.listen(self.fleet_changed)
        try:
            async with asyncio.TaskGroup() as self._group:
                accepting = self._accept(self._listener.socket)
                self._accepting = self._group.create_task(accepting, name="sot-accept")
                self._group.create_task(self._poll(await self._pool.run(self._first_look)), name="sot-poll")
                self.ready.set()
                mark_healthy()
                while await self._pool.run(self._is_there):  # noqa: ASYNC110  (there is no event for this file)
                    await asyncio.sleep(PATH_SECS)
                raise Unreadable(f"{self.site.path} is not this daemon's socket any more")
        except BaseExceptionGroup as errors:
            expected, others = errors.split(SotError)
            if others is not None or expected is None:
                raise
            raise _first(expected) from None
        finally:
            self.ready.clear()
            self._unhear_rows()
            unsubscribe_fleet()
            for connection in tuple(self._connections):
                connection.drop("")
            while self._not_begun:
                self._not_begun.pop().close()
            self._group = None
            if self._listener is not None:
                listeners.close(self._home, self._listener)
                self._listener = None

    async def drain(self, seconds: float = DRAIN_SECS) -> None:
        """Stop accepting connections and requests, and let running requests finish."""
        self._draining = True
        await self._stop_listening()
        if self._under_way:
            await asyncio.wait(self._under_way, timeout=seconds)
        await asyncio.gather(*(connection.close() for connection in tuple(self._connections)), return_exceptions=True)

    def use(self, rows: Rows) -> None:
        """Switch to a new row supervisor after the rows service has restarted."""
        self._unhear_rows()
        self._rows, self._control = rows, replace(self._control, rows=rows)
        self._unhear_rows = rows.listen(self._row_changed)

    def close(self) -> None:
        """Let the worker threads exit once their current work is done."""
        self._pool.close()

    def _is_there(self) -> bool:
        return self._listener is None or listeners.is_there(self._home, self._listener)

    async def _stop_listening(self) -> None:
        """Close the listener. Accepting stops first, so that the loop never watches a reused file descriptor."""
        listener, self._listener = self._listener, None
        if listener is None:
            return
        if self._accepting is not None:
            self._accepting.cancel()
            await asyncio.wait([self._accepting])
        await self._pool.run(lambda: listeners.close(self._home, listener))

    async def _accept(self, listener: socket.socket) -> None:
        while True:
            try:
                accepted = await listeners.accept(listener)
            except OSError as error:
                self._turned_away(f"a connection could not be accepted: {error.strerror}")
                await asyncio.sleep(ACCEPT_PAUSE_SECS)
                continue
            self._take(accepted)
            await asyncio.sleep(0)  # yield to the loop: accept does not suspend while connections are waiting

    def _take(self, accepted: socket.socket) -> None:
        """Start serving an accepted socket, unless its peer is another account or there are too many connections."""
        try:
            is_own_account, pid = peers.is_own(accepted), peers.process_of(accepted)
        except OSError:
            accepted.close()
            return
        if not is_own_account:
            self._turned_away("a process of another account was turned away from the control socket")
        elif len(self._kept_by) >= CONNECTIONS_LIMIT and not self._makes_room(pid):
            self._turned_away(f"there are {CONNECTIONS_LIMIT} connections; one more was turned away")
        elif self._group is not None and not self._draining:
            task = self._group.create_task(self._kept(accepted, pid), name="sot-connection")
            self._kept_by[task] = (pid, accepted)
            self._not_begun.add(accepted)
            task.add_done_callback(lambda done: self._kept_by.pop(done, None))
            return
        accepted.close()

    def _makes_room(self, pid: int) -> bool:
        """Close one connection of a process, other than `pid`, that holds too many. Return whether one was closed."""
        index = processes.crowding([holder for holder, _ in self._kept_by.values()], pid)
        if index is None:
            return False
        holder, victim = self._kept_by.pop(list(self._kept_by)[index])
        with suppress(OSError):
            victim.shutdown(socket.SHUT_RDWR)
        self._turned_away("a connection was closed to make room", f": process {holder} holds too many")
        return True

    def _turned_away(self, message: str, details: str = "") -> None:
        """Log why a client was rejected. The same message is logged at most once a minute."""
        now = self._home.clock.monotonic()
        if now - self._last_told.get(message, -math.inf) >= TELL_AGAIN_SECS:
            self._last_told[message] = now
            self._told(message + details, False)

    # -- connections ---------------------------------------------------------------------------------------------------

    async def _kept(self, accepted: socket.socket, pid: int) -> None:
        """Serve a connection until it ends. An error ends only this connection."""
        self._not_begun.discard(accepted)
        loop = asyncio.get_running_loop()
        reader = asyncio.StreamReader(limit=wire.FRAME_LIMIT)
        protocol = asyncio.StreamReaderProtocol(reader)
        try:
            transport, _ = await loop.connect_accepted_socket(lambda: protocol, accepted)
        except OSError:
            accepted.close()
            return
        connection = PeerConnection(reader, asyncio.StreamWriter(transport, protocol, reader, loop), pid)
        self._connections[connection] = None
        writing = asyncio.create_task(connection.write(), name="sot-connection-out")
        try:
            await self._served(connection)
        except Dropped as dropped:
            connection.drop(str(dropped))
        except TimeoutError:
            connection.drop("it was silent")
        except Exception as error:  # noqa: BLE001  (an error must end only this connection)
            self._told(f"a connection ended by a fault: {type(error).__name__}: {error}", False)
        finally:
            self._leave(connection)
            while connection.rests:  # the window's recovery dialogs closed with it, so end their write pauses
                connection.rests -= 1
                await self._client.do(RestWrites(rest=False))
            writing.cancel()
            with suppress(asyncio.CancelledError):
                await writing
            await connection.close()

    async def _served(self, connection: PeerConnection) -> None:
        async with asyncio.timeout(HELLO_SECS):
            first = await connection.frame()
        if first is None:
            return
        hello = self._admission.judge(first)
        if isinstance(hello, Hello) and hello.role is Role.LINK and connection.pid:
            reason = await self._pool.run(lambda: self._control.no_person(self._home, connection.pid))
            hello = Denied("not_a_person", f"this process is no link of another machine: {reason}") if reason else hello
        if isinstance(hello, Denied):
            self._turned_away(f"a hello was refused ({hello.code})", f", of process {connection.pid}: {hello.sentence}")
            await connection.send(wire.encode(first.number, "res", "hello", hello.payload()))
            return
        if hello.role is Role.HANDOFF:
            await self._handed_off(connection, first)
            return
        self._admit(connection, hello, first)
        pings = False
        while True:
            must_speak = pings and hello.role in _STAYING
            async with asyncio.timeout(SILENCE_SECS if must_speak else None):
                frame = await connection.frame()
                if frame is None:
                    break
                await connection.skip(frame.blob_bytes)
            if frame.kind == "res" and hello.role is Role.LINK:
                self._hub.heard(connection, frame)
            if frame.kind != "req":
                continue
            if frame.op == "hello":
                raise Dropped("it said hello twice")
            pings = pings or frame.op == "ping"
            await connection.pending.acquire()
            self._begin(connection, frame)
        # A client that has finished sending may still be reading.
        if connection.under_way:
            await asyncio.wait(connection.under_way)
        await connection.flushed()

    def _admit(self, connection: PeerConnection, hello: Hello, first: Frame) -> None:
        """Answer the hello, replay the events that the peer missed, and subscribe it to new ones."""
        connection.hello = hello
        self._admitted[connection] = None
        self._somebody.set()
        missed = self._missed(hello)
        connection.tell(self._welcome(first, pending=missed is None))
        for data in missed or ():
            connection.tell(data)
        if hello.role is Role.LINK:
            self._hub.joined(connection)

    def _welcome(self, first: Frame, *, pending: bool) -> bytes:
        """Return the response to a hello. `pending` means that some missed events cannot be replayed."""
        payload = {
            "session_id": self._session,
            "revision": self.revision,
            "snapshot_pending": pending,
            "host": self.site.host,
            "project_root": paths.home_folder(self.site.environ),
            "label": self.site.label,
            "clients_connected": len(self._admitted),
            "protocol": wire.PROTOCOL,
            "app_version": self.site.version,
            "proxy": False,
            "comm_home": self._home.path,
        }
        return wire.encode(first.number, "res", "hello", payload, self.revision)

    def _missed(self, hello: Hello) -> list[bytes] | None:
        """Return the events that a reconnecting peer has missed, or None if some are no longer available."""
        if not hello.session_id:
            return []
        if hello.session_id != self._session:
            return None
        missed = [data for revision, data in self._ring if revision > hello.last_seen_revision]
        return missed if len(missed) == self.revision - hello.last_seen_revision else None

    async def _handed_off(self, connection: PeerConnection, first: Frame) -> None:
        """Answer a `handoff` connection's request with an error, since none of its ops is implemented here."""
        await connection.send(self._welcome(first, pending=False))
        async with asyncio.timeout(HELLO_SECS):
            frame = await connection.frame()
        if frame is None or frame.kind != "req":
            return
        payload: dict[str, object] = {"error": f"unknown op: {frame.op}"}
        if frame.op not in _HANDED_OFF:
            payload = {"error": f"a handoff connection cannot ask for {frame.op}", "code": "bad_request"}
        await connection.send(wire.encode(frame.number, "res", frame.op, payload))

    def _leave(self, connection: PeerConnection) -> None:
        self._connections.pop(connection, None)
        if connection not in self._admitted:
            return
        del self._admitted[connection]
        if not self._admitted:
            self._somebody.clear()
        if connection.window:
            self.windows_changed()
        hello = connection.hello
        if hello.role is Role.LINK:
            self._hub.left(connection)
        if hello.role in _STAYING:
            name = hello.name or hello.client_id
            self._gone.append((name, self._home.clock.monotonic()))
            if connection.why:
                self._told(f"the connection of {name} was dropped: {connection.why}", False)

    # -- requests ------------------------------------------------------------------------------------------------------

    def _begin(self, connection: PeerConnection, frame: Frame) -> None:
        if self._group is None or self._draining:
            connection.pending.release()
            return
        task = self._group.create_task(self._request(connection, frame), name=f"sot-op-{frame.op[:40]}")
        for tasks in (self._under_way, connection.under_way):
            tasks.add(task)
            task.add_done_callback(tasks.discard)

    async def _request(self, connection: PeerConnection, frame: Frame) -> None:
        try:
            async with self._shares.setdefault(connection.pid, asyncio.Semaphore(OF_A_PROCESS)):
                reply = await self._reply(connection, frame)
            data = wire.encode(frame.number, "res", frame.op, reply.payload, reply.rev)
            if len(data) - 1 > wire.FRAME_LIMIT:
                message = f"frame envelope is {len(data) - 1} bytes; cap is {wire.FRAME_LIMIT}"
                data = wire.encode(frame.number, "res", frame.op, {"error": message, "code": "envelope_too_large"})
            await connection.send(data)
        finally:
            connection.pending.release()

    async def _reply(self, peer: Peer, frame: Frame) -> Reply:
        op = self._ops.get(frame.op)
        if op is None:
            return Reply({"error": f"unknown op: {frame.op}"})
        try:
            return await op(self._control, Asked(frame.op, frame.payload, peer))
        except BadPayload as error:
            message = str(error)
        except SotError as exception:
            message = exception.sentence
            self._told(f"{frame.op} failed: {message}", False)
        except Exception as exception:  # noqa: BLE001  (any error is reported to the caller)
            message = f"{type(exception).__name__}: {exception}"
            self._told(f"{frame.op} failed: {message}", False)
        return Reply({"error": f"{frame.op} payload: {message}", "code": "handler_error"})

    # -- broadcasts ----------------------------------------------------------------------------------------------------

    def peers(self) -> Sequence[Peer]:
        """Return every admitted connection, oldest first."""
        return tuple(self._admitted)

    def gone(self) -> Sequence[tuple[str, float]]:
        """Return the names of recently disconnected clients, each with the seconds since it left."""
        now = self._home.clock.monotonic()
        return [(name, now - at) for name, at in self._gone]

    def publish(self, op: str, payload: Mapping[str, object]) -> None:
        """Send an event to every connection, and keep it for clients that reconnect."""
        self.revision += 1
        data = wire.encode(0, "evt", op, payload, self.revision)
        self._ring.append((self.revision, data))
        self._ring_bytes += len(data)
        while self._ring and (len(self._ring) > RING or self._ring_bytes > RING_BYTES):
            self._ring_bytes -= len(self._ring.popleft()[1])
        for connection in tuple(self._admitted):
            connection.tell(data)

    def _row_changed(self, action: str, row: Row) -> None:
        if action in _WIRE_ACTIONS:
            self.publish("workspace.changed", row_ops.changed(action, row))

    async def links(self) -> LinkStanding:
        """Return the status of this machine's link to its hub, and which machines are linked to this one."""
        linked = self._hub.linked()
        shown = tuple(visible(host, links.WHY_LIMIT) for host in linked)
        return self._link()._replace(linked=shown, missing=await self._hub.missing(linked))

    def windows_changed(self) -> None:
        """Report the current number of connected windows to the engine."""
        self._windows(sum(connection.window for connection in self._admitted))

    def fleet_changed(self) -> None:
        """Notify subscribed clients that the fleet has changed. Each is notified once, until it fetches again."""
        for connection in tuple(self._admitted):
            if connection.wants_changes:
                connection.wants_changes = False
                connection.tell(wire.encode(0, "evt", "tui.changed", {}))

    def _first_look(self) -> tuple[_RegistryLook, str]:
        """Read the registry and hosts.toml before any client connects, so that only changes are broadcast."""
        detector = _RegistryLook(self._home)
        detector.changed()
        return detector, topology_hash(self._home, self.site.environ)

    async def _poll(self, baseline: tuple[_RegistryLook, str]) -> None:
        """Poll the registry and hosts.toml, and broadcast an event when either changes (docs/reference/socket.md).

        Polling pauses while no client is connected. The next client learns of any change within one interval.
        """
        detector, hosts_hash = baseline
        while True:
            await asyncio.sleep(POLL_SECS)
            await self._somebody.wait()
            if await self._pool.run(detector.changed):
                self.publish("workspace.changed", {"action": "agent_state", "slug": "", "workspace_id": ""})
            new_hash = await self._pool.run(lambda: topology_hash(self._home, self.site.environ))
            if new_hash != hosts_hash:
                self.publish("topology.changed", {"hash": new_hash})
            hosts_hash = new_hash


class _RegistryLook:
    """Detects changes in the registry fields that other clients display. A failed read is ignored."""

    def __init__(self, home: Home) -> None:
        self._home = home
        self._data = b""
        self._seen: dict[str, tuple[object, ...]] | None = None

    def changed(self) -> bool:
        """Read the registry and return whether it has changed. The first call only records it."""
        try:
            data = self._home.disk.read_up_to(self._home.registry, registry.REGISTRY_LIMIT)
        except OSError:
            return False
        if data == self._data:
            return False
        parsed = registry.parse(data)
        if parsed is None:
            return False
        previous, self._data = self._seen, data
        entries = {handle: parsed.entry(handle) or {} for handle in parsed.agents}
        self._seen = {handle: tuple(entry.get(key) for key in _SHOWN) for handle, entry in entries.items()}
        return previous is not None and previous != self._seen


_SHOWN = ("state", "summary", "status_at", "host")
"""The keys of a registry entry that other clients display (docs/reference/socket.md)."""


def _first(group: BaseExceptionGroup[SotError]) -> BaseException:
    error: BaseException = group
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return error
