"""The window client for an engine in another process on this machine.

When the engine is silent or gone, the fleet becomes read-only and gives the reason; `window/host_or_client.py` then
finds the next engine. A command that was sent but not answered may have run, so it is reported and never retried
(RES-05).
"""

from __future__ import annotations

import asyncio
import os
from contextlib import suppress
from functools import cache, partial
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

from sot_tui.base import about, json_values, peers
from sot_tui.base.errors import SotError
from sot_tui.base.text import sanitize_line
from sot_tui.comm import names
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_event
from sot_tui.engine.window.window_client import (
    DaemonRefusal,
    RequestNotSent,
    UnknownToDaemon,
    WindowClient,
    raise_if_refused,
)
from sot_tui.fleet.reading import fleet_deltas
from sot_tui.fleet.values import EngineRole, Fleet, ServiceFailure
from sot_tui.wire import client as wire, versions
from sot_tui.wire.machines.status import MachineUnreachable

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.comm.home import CommHome
    from sot_tui.engine.client import Command
    from sot_tui.engine.executors import ThreadRunner

T = TypeVar("T")

HANDSHAKE_SECS = 3.0
"""Timeout for the handshake and the first fleet, which usually take 0.1 s."""
RESPONSE_SECS = 60.0
"""Timeout for a response. It covers the longest lock wait that the user can configure."""
FETCH_PAUSE_SECS = 0.05
"""Minimum pause between two fetches of the fleet, from a daemon that cannot push it."""
LATE_SECS = 5.0
"""When a fleet is this long overdue, the window warns that what it shows may be old."""


@cache
def _get_app_version_at_startup() -> str:
    """Return the sot-tui version that this dashboard started with. Cached, since an upgrade changes the one on disk."""
    return about.get_package_version()


class EngineConnectFailure(NamedTuple):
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
        async with asyncio.timeout(HANDSHAKE_SECS):
            host = await blocking(lambda: names.get_configured_host_name(environ, home.procs))
            reader, writer = await asyncio.open_unix_connection(path, limit=wire.FRAME_LIMIT + 1)
            client = EngineSocketClient(home, environ, reader, writer, blocking)
            try:
                socket = writer.get_extra_info("socket")
                peers.require_peer_is_same_user(socket)
                client.why_stopped = partial(wire.format_advice_if_engine_suspended, peers.get_peer_pid(socket))
                refusal = await client.handshake(host)
            except BaseException:
                await client.close()
                raise
            if refusal is not None:
                await client.close()
                return EngineConnectFailure(sanitize_line(refusal))
            return client
    except (FileNotFoundError, ConnectionRefusedError, BlockingIOError):
        return EngineConnectFailure(f"nobody answers at {path}", may_start_soon=True)
    except TimeoutError:
        return EngineConnectFailure(f"it does not answer within {HANDSHAKE_SECS:g} s")
    except (MachineUnreachable, DaemonRefusal, ValueError) as error:
        return EngineConnectFailure(sanitize_line(f"what it says is not understood: {error}"))
    except OSError as error:
        return EngineConnectFailure(f"{path}: {error.strerror or error}")
    except SotError as error:
        return EngineConnectFailure(error.message)


class EngineSocketClient(WindowClient):
    """One connection to an engine in another process. Call `handshake` first.

    Background tasks read the engine's frames and watch for its silence. `fleet` is the last fleet received, with this
    window's warnings added, and marked read-only while the engine is silent or gone.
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
        """The engine's fleet, plus this window's own warnings."""
        self.why_stopped: Callable[[], str | None] = lambda: None
        """Returns a message if the engine's process is known to be stopped, else None."""
        self._listeners: list[Callable[[], None]] = []
        self._changed = asyncio.Event()
        self._fleet_arrived = asyncio.Event()
        self._decoding_error: json_values.JsonDecodingError | None = None
        self._version_warning = ""
        self._own_warnings: tuple[ServiceFailure, ...] = ()
        self._tasks = [asyncio.create_task(self._read_until_lost(reader), name="sot-remote-in")]

    def subscribe_to_changes(self, changed: Callable[[], None]) -> Callable[[], None]:
        """Call `changed` after each visible change to the agents' state. Return the function that unsubscribes."""
        self._listeners.append(changed)
        return lambda: self._listeners.remove(changed)

    async def run_command(self, command: Command[T]) -> T:
        """Have the engine run a command, and return its result.

        Errors become results. A *refusal* means that the command certainly did not run, and a *failure* that it may
        have.
        """
        stopped = self.why_stopped()
        if stopped:
            return command.build_refusal(f"the engine cannot answer: {stopped}")
        try:
            return await self.decode_result(command, await self.send_command(command))
        except UnknownToDaemon as error:
            return command.build_old_engine_refusal(self._version_warning or str(error))
        except DaemonRefusal as error:
            return command.build_failure(str(error))
        except RequestNotSent as error:
            return command.build_refusal(error.message)
        except MachineUnreachable as error:
            return command.build_failure(error.message)
        except ValueError as error:
            return command.build_failure(f"the answer is not understood: {self._version_warning or error}")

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
            "protocol": wire.PROTOCOL,
            "app_version": _get_app_version_at_startup(),
            "lenient": True,
            "host": host,
            "os_user": f"uid:{os.geteuid()}",
            "role": "fe",
            "name": about.format_dashboard_client_name(self._home.procs.pid()),
            "comm_home": self._home.path,
        }
        welcome = await self.request("hello", hello)
        refusal = wire.DaemonResponse(welcome).error_message
        if refusal:
            return refusal
        comm_home = welcome.get("comm_home")
        if not isinstance(comm_home, str):
            return "it is another daemon, which serves no window"
        if comm_home != self._home.path:
            return f"it serves the message folder {comm_home}"
        refusal = wire.DaemonResponse(await self.request("tui.window", {})).error_message
        if refusal:
            return refusal
        advice = await self._blocking(lambda: versions.format_upgrade_advice(self._home, self._environ))
        version = welcome.get("app_version")
        if version != _get_app_version_at_startup():
            self._version_warning = sanitize_line(
                f"versions {version} and {_get_app_version_at_startup()} are both running: {advice}"
            )
            self._own_warnings = (ServiceFailure("upgrade", self._version_warning, self._home.clock.now()),)
        try:
            await self._start_following()
        except json_values.JsonDecodingError as error:
            return self._version_warning or f"what it says is not understood ({error}): {advice}"
        self._tasks.append(asyncio.create_task(self._warn_while_engine_is_silent(), name="sot-remote-late"))
        return None

    async def request(self, op: str, payload: Mapping[str, Any]) -> dict[str, Any]:
        try:
            async with asyncio.timeout(RESPONSE_SECS):
                return await super().request(op, payload)
        except TimeoutError as error:
            raise MachineUnreachable(f"the engine did not answer within {RESPONSE_SECS:g} s") from error

    def _write(self, data: bytes) -> None:
        self._writer.write(data)

    async def _read_until_lost(self, reader: asyncio.StreamReader) -> None:
        try:
            with suppress(OSError):
                await self._read_frames(reader)
        except ValueError as error:
            self._decoding_error = error if isinstance(error, json_values.JsonDecodingError) else None
            self._disconnect(f"its fleet is not understood: {error}")
        finally:
            self._disconnect("the engine is gone")

    def _on_stray_line(self, _size: int) -> None:
        self._disconnect("what it says is no frame")

    def _on_event(self, op: str, _payload: dict[str, Any]) -> None:
        if op == "tui.changed":
            self._changed.set()

    def _on_fleet(self) -> None:
        self._fleet_arrived.set()
        self._publish_fleet()

    async def _start_following(self) -> None:
        """Get the first fleet and keep it up to date, by pushes from the engine or else by fetching it."""
        try:
            await self.wait_for_fleet(self.follow_fleet())
        except UnknownToDaemon:  # releases 5de0a98 and 59f187a cannot push
            await self._fetch_fleet()
            self._tasks.append(asyncio.create_task(self._fetch_after_each_change(), name="sot-remote-fleet"))
        except MachineUnreachable as error:
            # If a fleet that could not be decoded ended the connection, that is the more useful error.
            raise self._decoding_error or error from None

    async def _fetch_after_each_change(self) -> None:
        try:
            while True:
                await wait_for_event(self._changed, fleet_deltas.LOCAL_HEARTBEAT_SECS)
                self._changed.clear()
                await self._fetch_fleet()
                await asyncio.sleep(FETCH_PAUSE_SECS)
        except (MachineUnreachable, DaemonRefusal, ValueError) as error:
            self._disconnect(f"its fleet is not understood: {error}")

    async def _fetch_fleet(self) -> None:
        response, text = await self.request_and_collect_reply("tui.state", {})
        raise_if_refused(response)
        await self._receive_delta(text)

    async def _warn_while_engine_is_silent(self) -> None:
        """Mark the fleet as read-only while the engine sends none, and disconnect after `RESPONSE_SECS`.

        Rounds are counted instead of clock time, so that the time for which this process is suspended is ignored.
        """
        overdue = 0
        while True:
            self._fleet_arrived.clear()
            await wait_for_event(self._fleet_arrived, 1 if overdue else fleet_deltas.LOCAL_HEARTBEAT_SECS + 1)
            overdue = 0 if self._fleet_arrived.is_set() else overdue + 1
            if overdue >= RESPONSE_SECS:
                self._disconnect(f"the engine did not answer within {RESPONSE_SECS:g} s")
            if self.lost.is_set():
                return
            stopped = self.why_stopped() if overdue else None
            if stopped:
                self._publish_fleet(f"the engine cannot answer: {stopped}")
            elif overdue >= LATE_SECS:
                late = f"the engine has not answered for {LATE_SECS:g} s"
                self._publish_fleet(f"{late}: what is shown may be old, and nothing is written")

    def _disconnect(self, reason: str) -> None:
        """End the connection, and fail every pending request."""
        if self.lost.is_set():
            return
        self.abort(MachineUnreachable(reason))
        self._writer.transport.abort()
        self._received = self._received._replace(revision=self._received.revision + 1)
        self._publish_fleet(sanitize_line(f"{reason}; this dashboard takes over, or joins the one that does"))

    def _publish_fleet(self, why_read_only: str | None = None) -> None:
        """Expose the latest state received from the engine as `fleet`, and notify the listeners if it has changed."""
        before = self.fleet
        fleet = self._received
        if self._own_warnings:
            fleet = fleet._replace(service_failures=fleet.service_failures + self._own_warnings)
        if why_read_only is not None:
            fleet = fleet._replace(role=EngineRole.VIEWER, read_only_reason=why_read_only)
        self.fleet = fleet
        if (fleet.revision, fleet.read_only_reason) != (before.revision, before.read_only_reason):
            for changed in tuple(self._listeners):
                changed()
