"""The window client for an engine in another process on this machine.

It has no deadlines. The kernel closes the socket when the engine ends, so silence only means that it is slow or
suspended, and the fleet then says so. When the engine is gone, `window/host_or_client.py` finds the next one. A command
that was sent but not answered may have run, so it is reported and never retried (RES-05).

The window and the engine must be of the same build.
"""

import asyncio
import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from operator import attrgetter
from typing import Any

from sot_tui.base import about, peers
from sot_tui.base.errors import SotError
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.client import daemon_lock, rpc, versions, waiting
from sot_tui.client.machines.status import MachineUnreachable
from sot_tui.comm import names
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_event
from sot_tui.engine.window.window_client import DaemonRefusal, RequestNotSent, WindowClient
from sot_tui.fleet.reading import fleet_deltas
from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.client import Command
lazy from sot_tui.engine.executors import ThreadRunner

LATE_SECS = 2.0
"""When an answer or a fleet is this long overdue, the window says that it waits."""
_GONE = "the background service is gone"
_GIVEN_UP = "you stopped waiting, but the request was already sent and may still take effect"
_get_visible_marks = attrgetter("revision", "read_only_reason", "waiting_for")


class EngineConnectFailure(Record):
    """Why this window could not connect to an engine."""

    reason: str
    may_start_soon: bool = False
    """Whether nobody is listening yet, but an engine may be about to."""


async def connect_to_engine(
    home: CommHome, environ: Mapping[str, str], path: str, blocking: ThreadRunner
) -> EngineSocketClient | EngineConnectFailure:
    """Connect to the engine that listens at `path` on this machine, and wait for its current state.

    An expected failure is returned, not raised. It has `may_start_soon` set if nothing listens yet.
    """
    try:
        host = await blocking(lambda: names.get_configured_host_name(environ, home.procs))
        reader, writer = await asyncio.open_unix_connection(path, limit=rpc.FRAME_LIMIT + 1)
        client = EngineSocketClient(home, environ, reader, writer, blocking)
        try:
            socket = writer.get_extra_info("socket")
            peers.require_peer_is_same_user(socket)
            client.engine_pid = peers.get_peer_pid(socket)
            holder = await blocking(daemon_lock.read_last_lock_holder, home, environ)
            client.engine_installation = holder.installation
            refusal = await client.handshake(host)
        except BaseException:
            await client.close()
            raise
        if refusal is not None:
            await client.close()
            return EngineConnectFailure(sanitize_line(refusal))
    except FileNotFoundError, ConnectionRefusedError, BlockingIOError:
        return EngineConnectFailure(f"nobody answers at {path}", may_start_soon=True)
    except (MachineUnreachable, DaemonRefusal, ValueError) as error:
        if str(error) == _GONE:
            return EngineConnectFailure("it has closed the connection", may_start_soon=True)
        return EngineConnectFailure(sanitize_line(f"what it says is not understood: {error}"))
    except OSError as error:
        return EngineConnectFailure(f"{path}: {error.strerror or error}")
    except SotError as error:
        return EngineConnectFailure(error.message)
    return client


class EngineSocketClient(WindowClient):
    """One connection to an engine in another process. Call `handshake` first.

    Background tasks read the engine's frames and watch for its silence. `fleet` is the last fleet received, which is
    marked while the engine is silent.
    """

    _too_large_message = "frame envelope is {size} bytes; cap is {limit}"

    def __init__(
        self,
        home: CommHome,
        environ: Mapping[str, str],
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        blocking: ThreadRunner,
    ) -> None:
        super().__init__()
        self._home = home
        self._environ = environ
        self._blocking = blocking
        self._writer = writer
        self.fleet = Fleet()
        self.engine_pid = 0
        self.engine_installation = ""
        """As in `DaemonLockHolder`."""
        self._listeners: list[Callable[[], None]] = []
        self._fleet_arrived = asyncio.Event()
        self._sign_of_life: asyncio.Future[dict[str, Any]] | None = None
        self._tasks = [asyncio.create_task(self._read_until_lost(reader), name="sot-remote-in")]

    def subscribe_to_changes(self, changed: Callable[[], None]) -> Callable[[], None]:
        """Call `changed` after each visible change to the agents' state. Return the function that unsubscribes."""
        self._listeners.append(changed)
        return lambda: self._listeners.remove(changed)

    async def run_command[T](self, command: Command[T]) -> T:
        """Have the engine run a command, and return its result.

        Errors become results. A *refusal* means that the command certainly did not run, and a *failure* that it may
        have.
        """
        try:
            if command.needs_write_access():
                await self._wait_for_sign_of_life()
            return await self.receive_result(command, await self.send_command(command))
        except DaemonRefusal as error:
            return command.build_failure(str(error))
        except RequestNotSent as error:
            return command.build_refusal(error.message)
        except MachineUnreachable as error:
            return command.build_lost_reply(error.message)
        except ValueError as error:
            return command.build_failure(f"the answer is not understood: {error}")

    async def _wait_for_sign_of_life(self) -> None:
        """Return once the engine answers. Until then the user can withdraw a command. Raises RequestNotSent.

        All waiting commands share one query, which keeps them in order. After a `ping`, the engine would expect more.
        """
        if self._sign_of_life is None or self._sign_of_life.done():
            self._sign_of_life = self.send_request("version.query", {})
        try:
            await asyncio.shield(self._sign_of_life)
        except MachineUnreachable as error:
            raise RequestNotSent(waiting.CANCELLED if error.message == _GIVEN_UP else error.message) from error

    def give_up_on_replies(self) -> None:
        """Stop waiting for the commands that were sent, because the user says so."""
        self.stop_waiting(MachineUnreachable(_GIVEN_UP))

    async def close(self) -> None:
        self._disconnect("it was closed here")
        await cancel_and_wait(*self._tasks)
        with suppress(OSError, TimeoutError):
            async with asyncio.timeout(1):
                await self._writer.wait_closed()

    async def handshake(self, host: str) -> str | None:
        """Do the handshake, register as a dashboard window, and wait for the state of all agents.

        If the engine refuses the connection, return its reason.
        """
        hello = {
            "client_id": "sot-tui",
            "instance": str(self._home.procs.pid()),
            "last_seen_revision": 0,
            "protocol": rpc.PROTOCOL,
            "app_version": about.get_package_version(),
            "host": host,
            "os_user": f"uid:{os.geteuid()}",
            "role": "fe",
            "name": about.format_dashboard_client_name(self._home.procs.pid()),
            "comm_home": self._home.path,
        }
        welcome = await self.request("hello", hello)
        response = rpc.DaemonResponse(welcome)
        if response.error_code == "outdated_window":
            return await self._blocking(self._describe_other_build)
        if response.error_message:
            return response.error_message
        comm_home = welcome.get("comm_home")
        if not isinstance(comm_home, str):
            return "it is another daemon, which serves no window"
        if comm_home != self._home.path:
            return f"it serves the message folder {comm_home}"
        if welcome.get("app_version") != about.get_package_version():
            return await self._blocking(self._describe_other_build)
        refusal = rpc.DaemonResponse(await self.request("tui.window", {})).error_message
        if refusal:
            return refusal
        await self.wait_for_fleet(self.follow_fleet())
        self._tasks.append(asyncio.create_task(self._warn_while_engine_is_silent(), name="sot-remote-late"))
        return None

    def _describe_other_build(self) -> str:
        engine = daemon_lock.read_last_lock_holder(self._home, self._environ)
        if engine.installation == about.INSTALLATION:
            if about.format_version(about.read_build_commit()) != about.get_package_version():
                return f"another version is installed now, so {versions.REOPEN}"
            if engine.build.is_older_than(about.get_running_build()):
                return "it is about to restart with this version"
        return f"it runs another version, so {versions.format_upgrade_advice(self._home, self._environ)}"

    def _write(self, data: bytes) -> None:
        self._writer.write(data)

    async def _read_until_lost(self, reader: asyncio.StreamReader) -> None:
        try:
            with suppress(OSError):
                await self._read_frames(reader)
        except ValueError as error:
            self._disconnect(f"its fleet is not understood: {error}")
        finally:
            self._disconnect(_GONE)

    def _on_stray_line(self, _size: int) -> None:
        self._disconnect("what it says is no frame")

    def _on_fleet(self) -> None:
        self._fleet_arrived.set()
        self._publish_fleet()

    async def _warn_while_engine_is_silent(self) -> None:
        """Say in the fleet what this window waits for, while the engine sends none."""
        while True:
            self._fleet_arrived.clear()
            secs = LATE_SECS if self.fleet.waiting_for else fleet_deltas.LOCAL_HEARTBEAT_SECS + LATE_SECS
            has_arrived = await wait_for_event(self._fleet_arrived, secs)
            if self.lost.is_set():
                return
            if not has_arrived:
                self._publish_fleet(waiting_for=waiting.describe_wait(self.engine_pid))

    def _disconnect(self, reason: str) -> None:
        """End the connection, and fail every pending request."""
        if self.lost.is_set():
            return
        self.abort(MachineUnreachable(reason))
        self._writer.transport.abort()
        self._received = self._received.replace(revision=self._received.revision + 1)
        self._publish_fleet()

    def _publish_fleet(self, waiting_for: str = "") -> None:
        """Expose the latest state received from the engine as `fleet`, and notify the listeners if it has changed."""
        before = self.fleet
        self.fleet = self._received.replace(waiting_for=waiting_for) if waiting_for else self._received
        if _get_visible_marks(self.fleet) != _get_visible_marks(before):
            for changed in tuple(self._listeners):
                changed()
