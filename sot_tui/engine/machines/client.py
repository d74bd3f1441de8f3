"""The `EngineClient` for one other machine. It connects in the background, and reconnects until it is closed.

While disconnected, the last known state stays available, but commands are refused and never queued. A command whose
reply was lost is never sent again: after reconnecting, the client asks the daemon whether it ran. Use a client from one
event loop only. It never blocks that loop.
"""

import asyncio
import secrets
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Self, cast

from sot_tui.base.errors import SotError
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.client.machines import command_log, handshake
from sot_tui.client.machines.status import (
    ConnectionState,
    LoginFailed,
    MachineNeedsUpgrade,
    MachineStatus,
    MachineUnreachable,
)
from sot_tui.comm import names
from sot_tui.engine.client import Command, TerminalUnavailable, TerminalViewer
from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.engine.machines import decoding
from sot_tui.engine.machines.remote_terminal import OPENING_REQUESTS, RemoteTerminal
from sot_tui.engine.machines.ssh_connection import MachineListeners, SshDaemonConnection
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_event
from sot_tui.engine.window.window_client import CollectedReply, DaemonRefusal, RequestNotSent
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.identity import ancestry, user_check
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.comm.home import CommHome

RECONNECT_PAUSES = (0.2, 1.0, 2.0, 4.0, 8.0, 15.0)
"""The seconds between attempts to reconnect; the last is repeated."""
SLOW_RECONNECT_SECS = 120.0
"""The pause after a refused login. Repeated failed logins get an address banned."""
STABLE_SECS = 30.0
"""A connection that lasted this long starts again with the shortest pause."""
FATE_WAIT_SECS = 5.0
"""How long a command that was cut off waits for the machine to come back. After that, a notice reports its fate."""
_READ_ONLY = "this dashboard is read-only"


class LateCommandResultNotice(Record):
    """A notice that tells the user the outcome of a command whose reply was lost with the connection."""

    text: str
    succeeded: bool
    command: Command[Any]
    ran: bool | None
    """Whether the daemon ran the command; None if that cannot be known."""


class _CommandWithLostReply(Record):
    """A command that was sent, but whose reply did not arrive."""

    command: Command[Any]
    id: str
    sent_at: float
    session: str
    """The id of the daemon's run when the command was sent. A later run knows nothing about it."""


class RemoteEngineClient:
    """Implements `engine.client.EngineClient` for the engine on another machine. Call `start`, and later `close`."""

    def __init__(
        self,
        home: CommHome,
        environ: Mapping[str, str],
        machine: RemoteMachine,
        *,
        readonly: bool = False,
        why_not_user: Callable[[CommHome, int], str] | None = None,
    ) -> None:
        """`why_not_user` lets tests replace the check that the user, and not an agent, started this process."""
        self._home = home
        self._environ = environ
        self._readonly = readonly
        self._why_not_user = why_not_user
        self.machine = machine
        self.status = MachineStatus(ConnectionState.CONNECTING, home.clock.now())
        self.fleet = Fleet(role=EngineRole.VIEWER, read_only_reason=self._explain_why_not_connected())
        """The last known state. It is read-only while the machine is not connected, and says why."""
        self._received = Fleet()
        """The fleet as the daemon sent it, before its role and revision are adjusted for `fleet`."""
        self._clock_offset = 0.0
        self._connection: SshDaemonConnection | None = None
        self._daemon = handshake.RemoteDaemonInfo("", "", "")
        self._connected = asyncio.Event()
        self._retry_now = asyncio.Event()
        self._first_attempt_ended = asyncio.Event()
        self._terminals: dict[int, RemoteTerminal] = {}
        self._last_channel = 0
        self._listeners: list[Callable[[], None]] = []
        self._notice_listeners: list[Callable[[LateCommandResultNotice], None]] = []
        self._pool = GrowingThreadPool("machine", 2)
        self._log_thread = GrowingThreadPool("machine-log", 1)
        self._tasks: set[asyncio.Task[Any]] = set()

    # -- lifecycle and status ------------------------------------------------------------------------------------------

    def start(self) -> None:
        """Begin to connect in the background, and return at once."""
        if not self._tasks:
            self._tasks.add(asyncio.create_task(self._stay_connected(), name=f"sot-machine-{self.machine.name}"))

    async def wait_ready(self) -> None:
        """Wait until the first attempt to connect has succeeded or failed."""
        await self._first_attempt_ended.wait()

    def reconnect_now(self) -> None:
        """Skip the pause before the next attempt to connect."""
        self._retry_now.set()

    async def close(self) -> None:
        """Disconnect. The machine's daemon and agents keep running."""
        await cancel_and_wait(*self._tasks)
        self._connected.clear()
        self._pool.close()
        self._log_thread.close()

    async def __aenter__(self) -> Self:
        self.start()
        await self.wait_ready()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def now(self) -> float:
        """Return the time on the other machine's clock.

        Compare the timestamps in `fleet` with this, not with local time.
        """
        return self._home.clock.now() + self._clock_offset

    def subscribe_to_changes(self, changed: Callable[[], None]) -> Callable[[], None]:
        """Call `changed` whenever the remote agents' state or the connection status changes visibly.

        Return a function that unsubscribes.
        """
        self._listeners.append(changed)
        return lambda: self._listeners.remove(changed)

    def subscribe_to_late_command_results(self, show: Callable[[LateCommandResultNotice], None]) -> Callable[[], None]:
        """Call `show` once the outcome of a command whose reply was lost is known. Return an unsubscribe function."""
        self._notice_listeners.append(show)
        return lambda: self._notice_listeners.remove(show)

    async def _stay_connected(self) -> None:
        """Connect again after every loss, with growing pauses, and much longer ones if retrying cannot help."""
        clock = self._home.clock
        failures = 0
        while True:
            began = clock.monotonic()
            self._retry_now.clear()
            error, heard_at = await self._run_one_connection()
            was_connected = self.status.is_connected
            state = ConnectionState.NEEDS_UPGRADE if isinstance(error, MachineNeedsUpgrade) else ConnectionState.LOST
            since = heard_at if was_connected else self.status.since
            self._set_connection_status(MachineStatus(state, since, error.message, self._daemon.version))
            if was_connected and clock.monotonic() - began > STABLE_SECS:
                failures = 0
            else:
                failures += 1
            is_hopeless = isinstance(error, LoginFailed)
            pause = RECONNECT_PAUSES[min(max(0, failures - 1), len(RECONNECT_PAUSES) - 1)]
            await wait_for_event(self._retry_now, SLOW_RECONNECT_SECS if is_hopeless and failures > 1 else pause)

    async def _run_one_connection(self) -> tuple[MachineUnreachable, float]:
        """Connect and receive the machine's state until the connection ends.

        Return the error that ended it, and the time at which the machine was last heard from.
        """
        listeners = MachineListeners(self._receive_fleet, self._forward_terminal_event)
        try:
            host = await self._pool.run(lambda: names.get_configured_host_name(self._environ, self._home.procs))
            connection = await SshDaemonConnection.open(
                self._home, self._environ, self.machine, listeners, self._pool.run
            )
        except SotError as error:
            return MachineUnreachable(error.message), self._home.clock.now()
        try:
            await self._handshake_and_subscribe(connection, host)
            self._connection = connection
            self._set_connection_status(
                MachineStatus(ConnectionState.CONNECTED, self._home.clock.now(), "", self._daemon.version)
            )
            await connection.lost.wait()
        except MachineUnreachable as error:
            connection.abort(error)
        finally:
            self._connection = None
            self._connected.clear()
            for terminal in tuple(self._terminals.values()):
                terminal.disconnect(f"the connection to {self.machine.name} was lost")
            await connection.close()
        return connection.error, connection.heard_at

    async def _handshake_and_subscribe(self, connection: SshDaemonConnection, own_host: str) -> None:
        """Send the handshake, subscribe to the agents' state and wait for its first copy. Raises MachineUnreachable."""
        is_user = not self._readonly and not await self._pool.run(self._explain_why_read_only)
        # All requests are sent before the first reply is read, which saves round trips.
        welcome = connection.send_request("hello", handshake.build_hello(own_host, is_dashboard=True))
        if is_user:
            connection.send_request("tui.window", {})  # the user counts as present there
        following = connection.follow_fleet()
        self._daemon = handshake.parse_hello_response(self.machine, await welcome)
        try:
            await connection.wait_for_fleet(following)
        except DaemonRefusal as error:
            raise MachineUnreachable(sanitize_line(str(error), 200)) from error

    def _set_connection_status(self, status: MachineStatus) -> None:
        self._first_attempt_ended.set()
        if status.is_connected:
            self._connected.set()
        if status != self.status:
            self.status = status
            self._publish_fleet(notify=True)

    def _explain_why_not_connected(self) -> str:
        if self.status.state is ConnectionState.CONNECTING:
            return f"{self.machine.name} is not connected yet"
        return f"{self.machine.name} is not connected ({self.status.reason or 'the connection was lost'})"

    # -- the agents' state ---------------------------------------------------------------------------------------------

    def _receive_fleet(self, fleet: Fleet, clock_offset: float) -> None:
        before = self._received
        self._received = fleet
        self._clock_offset = clock_offset
        if self.status.is_connected:
            self._publish_fleet(notify=self._received.revision != before.revision)

    def _publish_fleet(self, *, notify: bool) -> None:
        """Publish the remote agents' latest state as `fleet`.

        Its revision number is counted locally, so that it keeps rising even if the remote daemon restarts.
        """
        fleet = self._received
        if not self.status.is_connected:
            fleet = self.fleet.replace(role=EngineRole.VIEWER, read_only_reason=self._explain_why_not_connected())
        elif self._readonly:
            fleet = fleet.replace(role=EngineRole.READ_ONLY, read_only_reason=_READ_ONLY)
        revision = self.fleet.revision + 1 if notify else self.fleet.revision
        self.fleet = fleet.replace(revision=revision)
        if notify:
            for changed in tuple(self._listeners):
                changed()

    # -- commands ------------------------------------------------------------------------------------------------------

    async def run_command[T](self, command: Command[T]) -> T:
        """Run a command on the other machine, at most once, and return its result."""
        writes = command.needs_write_access()
        if writes and self._connection is not None:
            check = partial(self._explain_why_read_only, user_only=command.is_user_only())
            refusal = _READ_ONLY if self._readonly else await self._pool.run(check)
            if refusal:
                return command.build_refusal(refusal)
        connection = self._connection
        if connection is None:
            return command.build_refusal(self._explain_why_not_connected())
        sent = _CommandWithLostReply(command, secrets.token_hex(12), self._home.clock.now(), self._daemon.session)
        try:
            self._log_command(command, "sent")
            reply = await connection.send_command(command, once=sent.id if writes else "")
            self._log_command(command, "it replied")
            return await self._decode_result(connection, command, reply)
        except RequestNotSent as error:
            self._log_command(command, "not sent after all")
            return command.build_refusal(f"{self.machine.name}: {error.message}")
        except MachineUnreachable:
            if not writes:
                return command.build_failure(f"the connection to {self.machine.name} was lost")
            return cast("T", await self._await_result_after_lost_reply(sent))

    def _explain_why_read_only(self, *, user_only: bool = False) -> str | None:
        """Return why this process may not change anything on another machine, if there is a reason.

        The check runs locally, because the remote daemon cannot tell whether the user or an agent started this process.
        """
        pid = self._home.procs.pid()
        if self._why_not_user is not None:
            reason = self._why_not_user(self._home, pid)
        elif user_only:
            reason = user_check.explain_why_caller_is_not_user(self._home, self._environ, pid)
        else:
            reason = ancestry.explain_why_process_is_not_user(self._home, pid)
        return f"this dashboard cannot act on {self.machine.name}: {reason}" if reason else None

    def _log_command(self, command: Command[Any], outcome: str) -> None:
        if command.is_user_only():
            write = partial(command_log.log_command, self._home, self._environ, self.machine, command.spec.name)
            self._start_task(self._log_thread.run(write, outcome))

    async def _decode_result[T](self, connection: SshDaemonConnection, command: Command[T], reply: CollectedReply) -> T:
        try:
            return await connection.receive_result(command, reply)
        except DaemonRefusal as error:
            return command.build_failure(f"{self.machine.name}: {sanitize_line(str(error))}")
        except (ValueError, TypeError) as error:
            source = f"{self.machine.name} (sot-tui {self._daemon.version})"
            return command.build_failure(f"the reply of {source} is not understood: {sanitize_line(str(error), 200)}")

    async def _await_result_after_lost_reply(self, sent: _CommandWithLostReply) -> object:
        """After a command's reply was lost, wait briefly for a reconnect and return the command's real result.

        If reconnecting takes longer, the outcome is reported later in a notice.
        """
        asking = self._start_task(self._fetch_result_after_lost_reply(sent))
        try:
            await asyncio.wait([asking], timeout=FATE_WAIT_SECS)
        finally:
            if not asking.done():
                asking.add_done_callback(partial(self._notify_user_of_late_result, sent.command))
        if asking.done() and not asking.cancelled():
            return asking.result()[1]
        return sent.command.build_lost_reply(
            f"the connection to {self.machine.name} was lost before it replied; "
            "once it is back, you will be told whether this arrived"
        )

    async def _fetch_result_after_lost_reply(self, sent: _CommandWithLostReply) -> tuple[bool | None, object]:
        """Wait for a reconnect, then ask the other machine about a command whose reply was lost.

        Return (whether the command ran, its result). The first item is None if that is unknown.
        """
        name = self.machine.name
        command = sent.command
        connection, reply = await self._ask_daemon_whether_command_ran(sent)
        # A daemon keeps its receipts in memory, so after a restart its answer means nothing.
        fate = reply.response.payload.get("fate") if self._daemon.session == sent.session else None
        self._log_command(command, command_log.describe_lost_command_outcome(fate))
        if fate == "ran":
            return True, await self._decode_result(connection, command, reply)
        if fate == "not_run":
            return False, command.build_refusal(f"the connection was lost before this reached {name}")
        return None, command.build_failure(
            f"the background service on {name} has restarted, so check whether this arrived"
        )

    async def _ask_daemon_whether_command_ran(
        self, sent: _CommandWithLostReply
    ) -> tuple[SshDaemonConnection, CollectedReply]:
        while True:
            await self._connected.wait()
            with suppress(MachineUnreachable):
                connection = self._connection
                if connection is not None:
                    request = {"once": sent.id, "age": self._home.clock.now() - sent.sent_at}
                    return connection, await connection.request_and_collect_reply("tui.fate", request)
            await asyncio.sleep(RECONNECT_PAUSES[0])

    def _notify_user_of_late_result(
        self, command: Command[Any], asking: asyncio.Task[tuple[bool | None, object]]
    ) -> None:
        if asking.cancelled():
            return
        ran = None
        result = None
        if not asking.exception():
            ran, result = asking.result()
        subject = f"{self.machine.name} is back. Your {command_log.describe_command(command.spec.name)}"
        if ran:
            details = getattr(result, "message", "") or getattr(result, "error", "")
            text = f"{subject} had arrived" + (f": {sanitize_line(details)}" if details else "")
        elif ran is None:
            text = f"{subject} may or may not have arrived, because its background service has restarted"
        else:
            text = f"{subject} did not arrive, and nothing was done"
        for show in tuple(self._notice_listeners):
            show(LateCommandResultNotice(text, bool(ran and getattr(result, "succeeded", True)), command, ran))

    def _start_task(self, work: Any) -> asyncio.Task[Any]:
        task = asyncio.create_task(work, name="sot-machine-task")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        task.add_done_callback(lambda done: done.cancelled() or done.exception())  # its caller may have given up
        return task

    # -- terminals -----------------------------------------------------------------------------------------------------

    async def open_viewer(self, row: str) -> TerminalViewer | TerminalUnavailable:
        """Open a live view of an agent's terminal on the other machine."""
        refusal = _READ_ONLY if self._readonly else await self._pool.run(self._explain_why_read_only)
        connection = self._connection
        if connection is None:
            return TerminalUnavailable(self._explain_why_not_connected())
        self._last_channel += 1
        channel = self._last_channel
        terminal = RemoteTerminal(connection, channel, refusal)
        self._terminals[channel] = terminal
        terminal.on_closed(partial(self._forget_terminal, channel))
        # Shielded, so that a channel that is opened after the caller has given up can still be closed.
        request = {"row": row, "channel": channel, "data": OPENING_REQUESTS}
        opening = self._start_task(connection.request_and_collect_reply("tui.terminal", request))
        try:
            reply = await asyncio.shield(opening)
        except MachineUnreachable:
            await terminal.close()
            return TerminalUnavailable(f"the connection to {self.machine.name} was lost")
        except asyncio.CancelledError:
            opening.add_done_callback(lambda _: terminal.disconnect("it is no longer needed"))
            raise
        if reply.response.payload.get("ok") is True:
            return terminal
        await terminal.close()
        return await self._pool.run(decoding.decode_stopped_terminal, reply)

    def _forward_terminal_event(self, payload: dict[str, Any]) -> None:
        terminal = self._terminals.get(payload.get("channel", 0))
        if terminal:
            terminal.handle_daemon_event(payload)

    def _forget_terminal(self, channel: int) -> None:
        self._terminals.pop(channel, None)
