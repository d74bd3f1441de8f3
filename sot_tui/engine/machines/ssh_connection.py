"""One ssh session to the daemon on another machine: requests, events, and the detection of a dead connection.

Everything travels in this one session, however many terminals are open, so sshd's MaxSessions is never reached. The
other machine is untrusted: its requests are ignored, every buffer is bounded, and anything malformed ends the session.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Self

from sot_tui.engine.daemon_channel import DaemonChannel, RequestNotSent
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_event
from sot_tui.wire import client as wire
from sot_tui.wire.machines import ssh, untrusted
from sot_tui.wire.machines.ssh_timeouts import read_ssh_timeouts
from sot_tui.wire.machines.status import MachineUnreachable

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping
    from subprocess import Popen

    from sot_tui.comm.home import CommHome
    from sot_tui.engine.executors import ThreadRunner
    from sot_tui.wire.machines.stored import RemoteMachine

    EventHandler = Callable[[str, dict[str, Any]], Awaitable[None]]

SILENCE_SECS = 10.0
"""A connection is dead after this long without a byte. The daemon sends something every four seconds."""
FIRST_FRAME_SECS = 45.0
"""How long logging in and starting the daemon may take."""
PING_SECS = 30.0
"""How often the daemon is told that this side is still there. It drops a connection after 90 s of silence."""
_SILENCE_CHECKS = 4
_CHUNK = 1 << 16
_EXIT_SECS = 1.0


class SshDaemonConnection(DaemonChannel):
    """A connection to a remote daemon. Create it with `open`.

    Requests have no timeout, because a merge may take minutes. `_ping_and_abort_on_timeout` detects a dead connection.
    """

    def __init__(self, home: CommHome, machine: RemoteMachine, process: Popen[bytes], on_event: EventHandler) -> None:
        super().__init__()
        self._max_reply_chars = untrusted.REPLY_CHARS
        self._home, self._machine, self._process, self._on_event = home, machine, process, on_event
        self.heard_at = home.clock.now()
        """When the last byte arrived, on this machine's clock."""
        self._reader = asyncio.StreamReader()
        self._input: asyncio.WriteTransport | None = None
        self._transports: list[asyncio.BaseTransport] = []
        self._stderr = _StderrTail()
        self._silent_checks = self._banner_bytes = 0
        self._has_answered = False
        self._login_secs = FIRST_FRAME_SECS
        self._tasks: list[asyncio.Task[None]] = []

    @classmethod
    async def open(
        cls,
        home: CommHome,
        environ: Mapping[str, str],
        machine: RemoteMachine,
        on_event: EventHandler,
        in_thread: ThreadRunner,
    ) -> Self:
        """Start ssh. `on_event` gets each event in order, and raises ValueError for a malformed one."""
        command = ssh.build_remote_command(machine, ssh.SERVE)
        timeouts = await in_thread(lambda: read_ssh_timeouts(environ, machine.target))
        starting = asyncio.ensure_future(
            in_thread(lambda: ssh.start_ssh(home, environ, machine, command, timeouts=timeouts))
        )
        try:
            connection = cls(home, machine, await asyncio.shield(starting), on_event)
        except asyncio.CancelledError:
            with suppress(MachineUnreachable):
                await cls(home, machine, await starting, on_event).close()
            raise
        connection._login_secs += timeouts.extra_login_secs
        try:
            await connection._attach_pipes()
        except BaseException:
            await connection.close()
            raise
        return connection

    async def _attach_pipes(self) -> None:
        loop, process = asyncio.get_running_loop(), self._process
        self._input, _ = await loop.connect_write_pipe(asyncio.Protocol, process.stdin)
        for protocol, pipe in (
            (asyncio.StreamReaderProtocol(self._reader), process.stdout),
            (self._stderr, process.stderr),
        ):
            self._transports.append((await loop.connect_read_pipe(lambda made=protocol: made, pipe))[0])  # type: ignore[misc]
        self._tasks = [
            asyncio.create_task(self._read_frames(), name="sot-ssh-in"),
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

    async def _read_frames(self) -> None:
        buffer = bytearray()
        try:
            while chunk := await self._reader.read(_CHUNK):
                self.heard_at, self._silent_checks = self._home.clock.now(), 0
                buffer += chunk
                *lines, buffer = buffer.split(b"\n") if b"\n" in chunk else [buffer]
                if len(buffer) > wire.FRAME_LIMIT:
                    raise ValueError("a line is too long")  # noqa: TRY301
                for line in lines:
                    await self._handle_line(bytes(line))
                    await asyncio.sleep(0)  # a flood of frames must not keep the caller's loop from its other work
        except (ValueError, OSError) as error:
            self.abort(f"what it sent is not understood: {error}")
        except Exception as error:  # noqa: BLE001  (nothing that another machine sends may crash the dashboard)
            self.abort(f"what it sent is not understood: {type(error).__name__}: {error}")
        else:
            code = await self._wait_for_exit()
            self.abort(ssh.build_ssh_exit_error(self._machine, code, self._stderr.data))

    async def _handle_line(self, line: bytes) -> None:
        frame = wire.decode_frame(line)
        if frame is None or not isinstance(frame.payload, dict):
            self._banner_bytes += len(line) + 1
            if self._has_answered or self._banner_bytes > untrusted.BANNER_BYTES:
                raise ValueError("a line is not a frame")
        elif frame.kind == "res":
            self._has_answered = True
            self._resolve_request(frame.number, frame.payload)
        elif frame.kind == "evt" and not self.lost.is_set():
            await self._on_event(frame.op, frame.payload)

    async def _ping_and_abort_on_timeout(self) -> None:
        """Ping the daemon regularly, and end the connection if it sends nothing for too long.

        The timeout counts loop iterations rather than clock time, so that time this process spends suspended is
        ignored.
        """
        pause, checks = SILENCE_SECS / _SILENCE_CHECKS, 0
        while not await wait_for_event(self.lost, pause):
            self._silent_checks, checks = self._silent_checks + 1, checks + 1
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
