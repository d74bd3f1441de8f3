"""The window client over one ssh session: the process, distrust, and the detection of a dead connection.

Everything travels in this one session, however many terminals are open, so sshd's MaxSessions is never reached. The
other machine is untrusted: its requests are ignored, every buffer is bounded, and anything malformed ends the session.
"""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Self
lazy from subprocess import Popen

from sot_tui.base import json_values
from sot_tui.base.records import Record
from sot_tui.client.machines import ssh, untrusted
from sot_tui.client.machines.ssh import read_ssh_timeouts
from sot_tui.client.machines.status import MachineUnreachable
from sot_tui.engine.machines import decoding
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_event
from sot_tui.engine.window.window_client import RequestNotSent, WindowClient
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.executors import ThreadRunner
lazy from sot_tui.fleet.values.fleet import Fleet

SILENCE_SECS = 10.0
"""A connection is dead after this long without a byte. The daemon sends something every four seconds."""
FIRST_FRAME_SECS = 45.0
"""How long logging in and starting the daemon may take."""
PING_SECS = 30.0
"""How often the daemon is told that this side is still there. It drops a connection after 90 s of silence."""
_SILENCE_CHECKS = 4
_INLINE_CHARS = 2000
"""Longer JSON is decoded in a thread."""
_EXIT_SECS = 1.0


class MachineListeners(Record):
    """The callbacks for the events that another machine's daemon sends."""

    on_fleet: Callable[[Fleet, float], None]
    """Also gets the seconds by which that machine's clock is ahead."""
    on_terminal_event: Callable[[dict[str, Any]], None]
    """Raises ValueError for a malformed event."""


class SshDaemonConnection(WindowClient):
    """A connection to a remote daemon. Create it with `open`.

    Requests have no timeout, because a merge may take minutes. `_ping_and_abort_on_timeout` detects a dead connection.
    """

    def __init__(
        self,
        home: CommHome,
        machine: RemoteMachine,
        process: Popen[bytes],
        listeners: MachineListeners,
        in_thread: ThreadRunner,
    ) -> None:
        super().__init__()
        self._max_reply_chars = untrusted.REPLY_CHARS
        self._home = home
        self._machine = machine
        self._process = process
        self._listeners = listeners
        self._in_thread = in_thread
        self.heard_at = home.clock.now()
        """When the last byte arrived, on this machine's clock."""
        self._reader = asyncio.StreamReader()
        self._input: asyncio.WriteTransport | None = None
        self._transports: list[asyncio.BaseTransport] = []
        self._stderr = _StderrTail()
        self._silent_checks = 0
        self._banner_bytes = 0
        self._clock_offset = 0.0
        self._login_secs = FIRST_FRAME_SECS
        self._tasks: list[asyncio.Task[None]] = []

    @classmethod
    async def open(
        cls,
        home: CommHome,
        environ: Mapping[str, str],
        machine: RemoteMachine,
        listeners: MachineListeners,
        in_thread: ThreadRunner,
    ) -> Self:
        """Start ssh. Raises SotError."""
        command = ssh.build_remote_command(machine, ssh.SERVE)
        timeouts = await in_thread(lambda: read_ssh_timeouts(environ, machine.target))
        starting = asyncio.ensure_future(
            in_thread(lambda: ssh.start_ssh(home, environ, machine, command, timeouts=timeouts))
        )
        try:
            connection = cls(home, machine, await asyncio.shield(starting), listeners, in_thread)
        except asyncio.CancelledError:
            # The thread starts ssh even though the caller has gone, so that process must be ended here.
            with suppress(MachineUnreachable):
                await cls(home, machine, await starting, listeners, in_thread).close()
            raise
        connection._login_secs += timeouts.extra_login_secs
        try:
            await connection._attach_pipes()
        except BaseException:
            await connection.close()
            raise
        return connection

    async def _attach_pipes(self) -> None:
        loop = asyncio.get_running_loop()
        process = self._process
        self._input, _ = await loop.connect_write_pipe(asyncio.Protocol, process.stdin)
        for protocol, pipe in (
            (asyncio.StreamReaderProtocol(self._reader), process.stdout),
            (self._stderr, process.stderr),
        ):
            self._transports.append((await loop.connect_read_pipe(lambda made=protocol: made, pipe))[0])  # type: ignore[misc]
        self._tasks = [
            asyncio.create_task(self._read_until_lost(), name="sot-ssh-in"),
            asyncio.create_task(self._ping_and_abort_on_timeout(), name="sot-ssh-watch"),
        ]

    async def close(self) -> None:
        """End the connection and its ssh process."""
        self.abort("the connection was closed")
        self._process.kill()
        if self._input is not None and not self._input.is_closing():
            self._input.abort()
        for transport in self._transports:
            transport.close()
        await cancel_and_wait(*self._tasks)
        await self._wait_for_exit()
        for pipe in (self._process.stdin, self._process.stdout, self._process.stderr):
            if pipe is not None:
                pipe.close()

    async def _wait_for_exit(self) -> int | None:
        deadline = self._home.clock.monotonic() + _EXIT_SECS
        while True:
            await asyncio.sleep(0.005)
            if self._process.poll() is not None or self._home.clock.monotonic() > deadline:
                return self._process.returncode

    def _write(self, data: bytes) -> None:
        if self._input is None:
            raise RequestNotSent(self.error.message)
        if self._input.get_write_buffer_size() > untrusted.REPLY_CHARS:
            raise RequestNotSent(self.abort("it does not read what is sent").message)
        if not self._input.is_closing():  # otherwise ssh has exited, and the reader is about to report why
            self._input.write(data)

    async def _read_until_lost(self) -> None:
        try:
            await self._read_frames(self._reader)
        except (ValueError, OSError) as error:
            self.abort(f"what it sent is not understood: {error}")
        except Exception as error:  # noqa: BLE001  (nothing that another machine sends may crash the dashboard)
            self.abort(f"what it sent is not understood: {type(error).__name__}: {error}")
        else:
            code = await self._wait_for_exit()
            self.abort(ssh.build_ssh_exit_error(self._machine, code, self._stderr.data))

    def _on_bytes(self) -> None:
        self.heard_at = self._home.clock.now()
        self._silent_checks = 0

    def _on_stray_line(self, size: int) -> None:
        # A login may print a banner before the daemon's first frame.
        self._banner_bytes += size
        if self._has_answered or self._banner_bytes > untrusted.BANNER_BYTES:
            raise ValueError("a line is not a frame")

    def _on_event(self, op: str, payload: dict[str, Any]) -> None:
        if op == "tui.terminal":
            self._listeners.on_terminal_event(payload)
        elif op == "tui.delta":
            now = untrusted.sanitize_json_value(payload.get("now"))
            if now is not None:
                self._clock_offset = json_values.decode_value(float, now, lenient=True) - self._home.clock.now()

    def _on_fleet(self) -> None:
        self._listeners.on_fleet(self._received, self._clock_offset)

    def _apply_delta(self, delta: Any) -> Fleet:
        return decoding.restrict_remote_fleet(self._received, super()._apply_delta(delta))

    async def _decode[T](self, text: str, convert: Callable[[Any], T]) -> T:
        def decode() -> T:
            return convert(untrusted.parse_untrusted_json(text))

        return decode() if len(text) < _INLINE_CHARS else await self._in_thread(decode)

    async def _ping_and_abort_on_timeout(self) -> None:
        """Ping the daemon regularly, and end the connection if it sends nothing for too long.

        The timeout counts loop iterations rather than clock time, so that time this process spends suspended is
        ignored.
        """
        pause = SILENCE_SECS / _SILENCE_CHECKS
        checks = 0
        while not await wait_for_event(self.lost, pause):
            self._silent_checks += 1
            checks += 1
            limit = SILENCE_SECS if self._has_answered else self._login_secs
            if self._silent_checks * pause >= limit:
                self.abort(f"no answer for {limit:g} s")
            elif checks % round(PING_SECS / pause) == 1:
                with suppress(RequestNotSent):
                    self._last_id += 1
                    self._write_frame(self._last_id, "req", "ping", {})


class _StderrTail(asyncio.Protocol):
    """Keeps the end of ssh's error output."""

    data = b""

    def data_received(self, data: bytes) -> None:
        self.data = (self.data + data)[-ssh.STDERR_BYTES :]
