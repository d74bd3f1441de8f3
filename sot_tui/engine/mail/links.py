"""This machine's link to its hub: a persistent ssh connection over which the hub offers mail for local sessions.

A machine keeps a link if it does not share the hub's comm home (DEL-02); this is decided once, at startup. Each offer
is handled in its own task, so a locked inbox delays only its own mail (RT2-07). Offers are never forwarded. A lost link
is reconnected with backoff, and ssh's last error line is reported as the reason. The ssh process and its children end
with the engine.
"""

from __future__ import annotations

import asyncio
import os
import signal
from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.base.text import visible
from sot_tui.engine.control.connection import PENDING_LIMIT, Dropped, PeerConnection
from sot_tui.engine.duties import give_up
from sot_tui.engine.executors import Pool
from sot_tui.engine.mail.filer import Filer
from sot_tui.engine.ops import mail
from sot_tui.engine.ops.request import BadPayload
from sot_tui.wire import client as wire, links, topology
from sot_tui.wire.links import LinkStanding

if TYPE_CHECKING:
    from asyncio.subprocess import Process
    from collections.abc import Callable, Mapping

    from sot_tui.comm.home import Home
    from sot_tui.wire.client import Frame
    from sot_tui.wire.endpoints import Remote

GREETING_SECS = 30.0
"""Timeout for ssh to connect and for the hub to answer the hello."""
PING_SECS = 30.0
"""Ping interval. The link is closed if a ping is unanswered when the next is due. The hub allows three intervals."""
LAST_WORDS_SECS = 1.0
"""How long to keep reading ssh's stderr after the connection has ended."""
LEAVE_SECS = 3.0
"""Grace period for offers in progress at shutdown. A filing takes no longer than its lock wait."""
END_SECS = 1.0
"""How long to wait for ssh to exit: on its own, after SIGTERM, and after SIGKILL."""
WORDS_BYTES = 4096
"""How many trailing bytes of ssh's stderr are kept."""
_HELLO = 1
"""The request id of the hello. Pings use the following ids."""


class Link:
    """Maintains this daemon's ssh link to its hub. It stays idle if this machine needs no link."""

    def __init__(
        self,
        home: Home,
        environ: Mapping[str, str],
        host: str,
        told: Callable[[str, bool], None],
        on_failure: Callable[[str], None],
    ) -> None:
        """`log` takes a message and whether it is good news. `on_failure` gets the reason whenever the link is lost."""
        self._home, self._environ, self._host = home, environ, host
        self._told, self._failed = told, on_failure
        self._pool = Pool("link", PENDING_LIMIT)
        self._filer = Filer(home, environ, host, self._pool.run, told)
        self._where: Remote | None = None
        self._decided = False
        self._up, self._why = False, ""
        self._since = self._next_try = home.clock.monotonic()
        self._filing: set[asyncio.Task[None]] = set()
        self._turns = asyncio.Semaphore(PENDING_LIMIT)

    def standing(self) -> LinkStanding:
        if self._where is None:
            return LinkStanding()
        now = self._home.clock.monotonic()
        retry_in = 0 if self._up else max(0, round(self._next_try - now))
        return LinkStanding(self._where.target, self._up, int(now - self._since), self._why, retry_in)

    async def keep(self, mark_healthy: Callable[[], None]) -> None:
        """Keep the link connected until cancelled. `mark_healthy` is called after each successful connection."""
        if not self._decided:
            hosts_config = await self._pool.run(lambda: topology.read(self._environ, self._home.disk))
            self._where, self._decided = links.to_hub(hosts_config, self._host), True
        if self._where is None:
            await asyncio.Event().wait()
        pause = 0.0
        while True:
            reason = await self._held(mark_healthy)
            lasted = self._home.clock.monotonic() - self._since if self._up else 0.0
            pause = links.next_pause(pause, lasted)
            self._lost(reason, pause)
            await asyncio.sleep(pause)

    def close(self) -> None:
        """Shut down the thread pool once its current work is done."""
        self._pool.close()

    def _lost(self, reason: str, pause: float) -> None:
        now = self._home.clock.monotonic()
        if self._up or not self._why:
            self._since = now
        self._up, self._why = False, visible(reason, links.WHY_LIMIT)
        self._next_try = now + pause
        hub = self._where.target if self._where is not None else ""
        self._failed(f"the link to {hub} failed: {self._why}")

    def _stands(self, mark_healthy: Callable[[], None]) -> None:
        self._up, self._why = True, ""
        self._since = self._home.clock.monotonic()
        hub = self._where.target if self._where is not None else ""
        mark_healthy()
        self._told(f"the link to {hub} stands", True)

    # -- one connection ----------------------------------------------------------------------------------------------

    async def _held(self, mark_healthy: Callable[[], None]) -> str:
        """Start ssh and serve the link until it is lost. Return the reason."""
        assert self._where is not None  # noqa: S101  (for the type checker: only called when there is a hub)
        try:
            process = await asyncio.create_subprocess_exec(
                *wire.bridge_command(self._where, shared=wire.OWN_CONNECTION),
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
                stderr=asyncio.subprocess.PIPE,
                limit=wire.FRAME_LIMIT,
                env=dict(self._environ),
                cwd="/",
                start_new_session=True,  # no terminal for ssh to prompt on, and a process group to kill
            )
        except OSError as error:
            return f"ssh could not be started: {error.strerror or error}"
        stderr_tail = _LastWords(process.stderr)
        try:
            reason = await self._spoken(process, mark_healthy)
            return reason or await stderr_tail.heard() or "it ended without a word"
        finally:
            stderr_tail.stop()
            try:
                await _ended(process)
            finally:
                if process.returncode is None:  # the engine is shutting down while we wait for ssh to exit
                    with suppress(ProcessLookupError):
                        os.killpg(process.pid, signal.SIGKILL)
                # The pipes stay open while they hold unread data or a child of ssh lives. No public API closes them,
                # and a transport that outlives the event loop prints a traceback.
                process._transport.close()  # type: ignore[attr-defined]  # noqa: SLF001
                with suppress(TimeoutError):  # reap the process while the event loop still runs
                    async with asyncio.timeout(END_SECS):
                        await process.wait()

    async def _spoken(self, process: Process, mark_healthy: Callable[[], None]) -> str:
        """Exchange frames with the hub until either side closes. Return the reason, or "" if ssh simply exited."""
        if process.stdin is None or process.stdout is None:
            return "ssh has no pipes"
        connection = PeerConnection(process.stdout, process.stdin, process.pid)
        pings = _Pings(connection)
        serving = asyncio.create_task(self._serve(connection, pings, mark_healthy), name="sot-link")
        pinging = asyncio.create_task(pings.send(), name="sot-link-pings")
        writing = asyncio.create_task(connection.write(), name="sot-link-out")
        try:
            await asyncio.wait([serving, pinging, writing], return_when=asyncio.FIRST_COMPLETED)
            if serving.done():
                return serving.result()
            return pinging.result() if pinging.done() else connection.why
        except asyncio.CancelledError:
            serving.cancel()
            await self._answered(connection)
            raise
        finally:
            await give_up(serving, pinging, writing)
            connection.drop("")

    async def _answered(self, connection: PeerConnection) -> None:
        """At shutdown, wait briefly for offers in progress to be filed and answered."""
        if self._filing:
            await asyncio.wait(self._filing, timeout=LEAVE_SECS)
        with suppress(TimeoutError):
            async with asyncio.timeout(END_SECS):
                await connection.flushed()

    async def _serve(self, connection: PeerConnection, pings: _Pings, mark_healthy: Callable[[], None]) -> str:
        """Send the hello, then serve the hub's requests until the connection ends. Return the reason, or "" at EOF."""
        hello = wire.hello(
            wire.Caller(self._host, f"sotd-{self._host}", "link"), f"sotd-hub-link-{self._home.procs.pid()}"
        )
        connection.tell(hello)
        try:
            async with asyncio.timeout(GREETING_SECS):
                refused = await _greeted(connection)
            if refused is not None:
                return refused
            self._stands(mark_healthy)
            pings.begin()
            while (frame := await connection.frame()) is not None:
                await connection.skip(frame.blob_bytes)
                if frame.kind == "res":
                    pings.heard(frame)
                elif frame.kind == "req":
                    await self._begin(connection, frame)
        except TimeoutError:
            return f"the hub did not answer within {GREETING_SECS:g} s"
        except Dropped as dropped:
            return str(dropped)
        return ""

    async def _begin(self, connection: PeerConnection, frame: Frame) -> None:
        """Start a task that handles a request. This blocks further reads while too many are in progress."""
        await self._turns.acquire()
        task = asyncio.create_task(self._answer(connection, frame), name="sot-link-offer")
        self._filing.add(task)
        task.add_done_callback(self._filing.discard)

    async def _answer(self, connection: PeerConnection, frame: Frame) -> None:
        try:
            payload = await self._reply(frame)
            await connection.send(wire.encode(frame.number, "res", frame.op, payload))
        finally:
            self._turns.release()

    async def _reply(self, frame: Frame) -> Mapping[str, object]:
        if frame.op == "ping":
            return {"ok": True}
        if frame.op != "comm.file":
            return {"error": f"unknown op: {frame.op}"}
        try:
            request = mail.request_in(frame.payload)
            # Whatever its flags, a message that arrives over the link is never forwarded.
            outcome = await self._filer.file(request._replace(forwarded=True, offered=True))
        except BadPayload as error:
            message = str(error)
        except Exception as unexpected:  # noqa: BLE001  (top level of a request: report any error to the hub)
            message = f"{type(unexpected).__name__}: {unexpected}"
            self._told(f"an offer of the hub failed: {message}", False)
        else:
            return mail.replied(outcome).payload
        return {"error": f"{frame.op} payload: {message}", "code": "handler_error"}


async def _greeted(connection: PeerConnection) -> str | None:
    """Wait for the hub's response to the hello. Return None if it accepted, else the reason ("" at EOF)."""
    while True:
        frame = await connection.frame(greeting=True)
        if frame is None:
            return ""
        await connection.skip(frame.blob_bytes)
        if (frame.kind, frame.op, frame.number) != ("res", "hello", _HELLO):
            continue
        if not isinstance(frame.payload, dict):
            return "the hub's answer to the hello is no object"
        error = wire.Answer(frame.payload).error
        return f"hello refused: {error}" if error else None


class _Pings:
    """Sends periodic pings to the hub, so that both sides can detect a dead connection."""

    def __init__(self, connection: PeerConnection) -> None:
        self._connection = connection
        self._began = asyncio.Event()
        self._sent = self._answered = _HELLO

    def begin(self) -> None:
        """Start pinging. Called once the hub has accepted the hello."""
        self._began.set()

    def heard(self, frame: Frame) -> None:
        """Record the response to the latest ping, and ignore any other frame."""
        if frame.op == "ping" and frame.number == self._sent:
            self._answered = self._sent

    async def send(self) -> str:
        """Send pings until one goes unanswered, then return an error message."""
        await self._began.wait()
        while True:
            self._sent += 1
            self._connection.tell(wire.encode(self._sent, "req", "ping", {}))
            await asyncio.sleep(PING_SECS)
            if self._answered != self._sent:
                return f"the hub answered no ping within {PING_SECS:g} s"


class _LastWords:
    """Collects the last few kilobytes of a process's stderr."""

    def __init__(self, stream: asyncio.StreamReader | None) -> None:
        self._kept = b""
        self._reading = asyncio.create_task(self._read(stream), name="sot-link-words")

    async def _read(self, stream: asyncio.StreamReader | None) -> None:
        while stream is not None and (part := await stream.read(WORDS_BYTES)):
            self._kept = (self._kept + part)[-WORDS_BYTES:]

    async def heard(self) -> str:
        """Return the last non-empty line of stderr, after waiting briefly for EOF."""
        await asyncio.wait([self._reading], timeout=LAST_WORDS_SECS)
        lines = self._kept.decode("utf-8", "replace").splitlines()
        return next((line.strip() for line in reversed(lines) if line.strip()), "")

    def stop(self) -> None:
        self._reading.cancel()


async def _ended(process: Process) -> None:
    """Stop ssh and its process group, escalating from waiting to SIGTERM to SIGKILL.

    Its stdin is already closed, so it normally exits by itself once it has sent the remaining data.
    """
    for signum in (None, signal.SIGTERM, signal.SIGKILL):
        if process.returncode is not None:
            return
        if signum is not None:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signum)
        with suppress(TimeoutError):
            async with asyncio.timeout(END_SECS):
                await process.wait()
