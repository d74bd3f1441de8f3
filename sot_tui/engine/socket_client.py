"""The client for an engine in another process, over any pair of streams to its control socket.

It keeps a full copy of the engine's snapshot of all agents (the fleet): one complete fetch, then one delta after each
change notification. When the connection is lost, the fleet becomes read-only and gives the reason. A command that was
sent but not answered may have run, so it is reported and never retried (RES-05).
"""

from __future__ import annotations

import asyncio
import json
import os
from contextlib import suppress
from functools import cache, partial
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar, cast

from sot_tui.base import about, json_values, peers
from sot_tui.base.errors import SotError
from sot_tui.base.text import sanitize_line
from sot_tui.comm import names
from sot_tui.engine.daemon_channel import DaemonChannel, RequestNotSent, build_command_request
from sot_tui.engine.ops import fleet_deltas
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_event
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
"""Minimum pause between two fetches of the fleet."""
FETCH_SECS = 2.0
"""The fleet is also fetched this often, because its "last read" times change without a notification."""
LATE_SECS = 5.0
"""After this long without a fleet, the window warns that what it shows may be old."""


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
    """Connect to the engine that listens at `path` on this machine, and fetch its current state."""
    try:
        async with asyncio.timeout(HANDSHAKE_SECS):
            host = await blocking(lambda: names.get_configured_host_name(environ, home.procs))
            reader, writer = await asyncio.open_unix_connection(path, limit=wire.FRAME_LIMIT + 1)
            client = EngineSocketClient(home, environ, reader, writer, blocking)
            try:
                peers.require_peer_is_same_user(socket := writer.get_extra_info("socket"))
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
    except (MachineUnreachable, ValueError) as error:
        return EngineConnectFailure(sanitize_line(f"what it says is not understood: {error}"))
    except OSError as error:
        return EngineConnectFailure(f"{path}: {error.strerror or error}")
    except SotError as error:
        return EngineConnectFailure(error.message)


class EngineSocketClient(DaemonChannel):
    """One connection to an engine in another process. Call `handshake` first."""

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
        self._home, self._environ, self._blocking = home, environ, blocking
        self._reader, self._writer = reader, writer
        self.fleet = self._received = Fleet()
        """The engine's fleet, plus this window's own warnings."""
        self.why_stopped: Callable[[], str | None] = lambda: None
        """Returns a message if the engine's process is known to be stopped, else None."""
        self._listeners: list[Callable[[], None]] = []
        self._changed = asyncio.Event()
        self._version_warning = ""
        self._own_warnings: tuple[ServiceFailure, ...] = ()
        self._tasks = [asyncio.create_task(self._read_frames(), name="sot-remote-in")]

    def subscribe_to_changes(self, changed: Callable[[], None]) -> Callable[[], None]:
        """Call `changed` after each visible change to the agents' state. Return the function that unsubscribes."""
        self._listeners.append(changed)
        return lambda: self._listeners.remove(changed)

    async def run_command(self, command: Command[T]) -> T:
        """Have the engine run a command, and return its result."""
        if stopped := self.why_stopped():
            return command.build_refusal(f"the engine cannot answer: {stopped}")
        try:
            result = await self._request_json("tui.do", build_command_request(command))
            return cast("T", json_values.decode_value(command.spec.result, result, lenient=True))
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
        """Do the handshake, register as a dashboard window, and fetch the state of all agents.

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
        if refusal := wire.DaemonResponse(welcome).error_message:
            return refusal
        if not isinstance(comm_home := welcome.get("comm_home"), str):
            return "it is another daemon, which serves no window"
        if comm_home != self._home.path:
            return f"it serves the message folder {comm_home}"
        if refusal := wire.DaemonResponse(await self.request("tui.window", {})).error_message:
            return refusal
        advice = await self._blocking(lambda: versions.format_upgrade_advice(self._home, self._environ))
        if (version := welcome.get("app_version")) != _get_app_version_at_startup():
            self._version_warning = sanitize_line(
                f"versions {version} and {_get_app_version_at_startup()} are both running: {advice}"
            )
            self._own_warnings = (ServiceFailure("upgrade", self._version_warning, self._home.clock.now()),)
        try:
            await self._fetch_fleet()
        except json_values.JsonDecodingError as error:
            return self._version_warning or f"what it says is not understood ({error}): {advice}"
        self._publish_fleet()
        self._tasks.append(asyncio.create_task(self._follow_fleet_changes(), name="sot-remote-fleet"))
        return None

    async def request(self, op: str, payload: Mapping[str, Any]) -> dict[str, Any]:
        try:
            async with asyncio.timeout(RESPONSE_SECS):
                return await super().request(op, payload)
        except TimeoutError as error:
            raise MachineUnreachable(f"the engine did not answer within {RESPONSE_SECS:g} s") from error

    async def _request_json(self, op: str, payload: Mapping[str, Any]) -> Any:
        """Send a request and parse its reply's JSON text. Raises MachineUnreachable or ValueError."""
        response, text = await self.request_and_collect_reply(op, payload)
        if response.error_code in versions.UNKNOWN_COMMAND_CODES:
            raise RequestNotSent(self._version_warning or response.error_message)
        if response.error_message or not text:
            raise MachineUnreachable(response.error_message or "the answer holds no text")
        return json.loads(text)

    def _write(self, data: bytes) -> None:
        self._writer.write(data)

    async def _read_frames(self) -> None:
        try:
            while (frame := wire.decode_frame((await self._reader.readuntil(b"\n"))[:-1])) is not None:
                if frame.kind == "res":
                    self._resolve_request(frame.number, frame.payload if isinstance(frame.payload, dict) else {})
                elif frame.kind == "evt" and frame.op == "tui.changed":
                    self._changed.set()
            self._disconnect("what it says is no frame")
        except (asyncio.IncompleteReadError, asyncio.LimitOverrunError, OSError):
            self._disconnect("the engine is gone")

    async def _follow_fleet_changes(self) -> None:
        try:
            while True:
                await wait_for_event(self._changed, FETCH_SECS)
                self._changed.clear()
                warning = asyncio.create_task(self._warn_if_engine_unresponsive(), name="sot-remote-late")
                try:
                    await self._fetch_fleet()
                finally:
                    warning.cancel()
                if not self.lost.is_set():
                    self._publish_fleet()
                await asyncio.sleep(FETCH_PAUSE_SECS)
        except (MachineUnreachable, ValueError) as error:
            self._disconnect(f"its fleet is not understood: {error}")

    async def _warn_if_engine_unresponsive(self) -> None:
        waited = 0
        while not await wait_for_event(self.lost, 1):
            waited += 1
            if stopped := self.why_stopped():
                self._publish_fleet(f"the engine cannot answer: {stopped}")
            elif waited >= LATE_SECS:
                late = f"the engine has not answered for {LATE_SECS:g} s"
                self._publish_fleet(f"{late}: what is shown may be old, and nothing is written")

    async def _fetch_fleet(self) -> None:
        delta = await self._request_json("tui.state", {})
        self._received = fleet_deltas.apply_fleet_delta(self._received, delta)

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
        before, fleet = self.fleet, self._received
        if self._own_warnings:
            fleet = fleet._replace(faults=fleet.faults + self._own_warnings)
        if why_read_only is not None:
            fleet = fleet._replace(stance=EngineRole.VIEWER, stance_why=why_read_only)
        self.fleet = fleet
        if (fleet.revision, fleet.stance_why) != (before.revision, before.stance_why):
            for changed in tuple(self._listeners):
                changed()
