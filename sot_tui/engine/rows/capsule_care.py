"""Starts, adopts, monitors, restarts and stops the capsule process of each row (docs/reference/socket.md).

Capsules outlive the engine, so each is polled over its socket every two seconds, and immediately when the socket
closes. A run has ended when its record on disk says so. A capsule that disappears without that record has crashed, and
is restarted with backoff up to a limit. A live capsule that does not respond is marked unreachable and never replaced.
A run started by another implementation is marked foreign and left alone.
"""

from __future__ import annotations

import asyncio
import secrets
import signal
from collections import deque
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.agents import catalog
from sot_tui.base import paths
from sot_tui.base.clock import age_text
from sot_tui.base.errors import Unreadable
from sot_tui.engine.rows import capsule_start, environment_origin, launch, orphans, run_folder
from sot_tui.engine.rows.lane_client import Lane, LaneForeign, LaneGone
from sot_tui.engine.rows.row import LATCHED, Phase, Refused, Row, run_id

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.comm.home import Home
    from sot_tui.engine.executors import InThread
    from sot_tui.engine.rows.lane_client import LaneStatus

LANE_SECS = 2.0
"""Timeout for a capsule's response."""
CRASH_WINDOW_SECS = 60.0
"""The period over which crashes are counted against the restart limit."""
END_SECS = 20.0
"""Timeout for a stopped run's exit to be on disk: the capsule's signal escalation plus a margin."""
_LONG_AGO_SECS = 60.0
"""An exit noticed later than this (for example because no engine was running) is logged with its age."""
CLOSED_SECS = 0.2
"""Poll interval after a capsule's socket has closed. The capsule writes the run's exit to disk before it quits."""

_PHASES = {"starting": Phase.STARTING, "ready": Phase.READY, "ending": Phase.ENDING, "ended": Phase.ENDING}


@dataclass(slots=True)
class Kept:
    """A row and the engine's runtime state for its capsule."""

    row: Row
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    lane: Lane | None = None
    status: LaneStatus | None = None
    failures: int = 0
    crashes: deque[float] = field(default_factory=deque)
    poke: asyncio.Event = field(default_factory=asyncio.Event)
    observer: asyncio.Task[None] | None = None
    environ: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The environment of the last start, reused for a restart after a crash."""
    size: tuple[int, int] | None = None


class CapsuleCare:
    """Base class of `RowManager` that manages capsule processes. It never adds, saves or removes a row."""

    def __init__(
        self,
        home: Home,
        environ: Mapping[str, str],
        engine_info: launch.Place,
        *,
        blocking: InThread,
        starting: InThread,
        told: Callable[[str, bool], None],
        crash_pauses: tuple[float, ...],
    ) -> None:
        """`blocking` runs disk work in a thread, and `starting` runs capsule starts in a thread."""
        self._crash_pauses = crash_pauses
        self.end_secs = END_SECS
        """Timeout for stopping a run."""
        self.on_lane: Callable[[str, Lane], None] = lambda _row, _lane: None
        """Called with the row id and the client whenever a capsule connection is opened."""
        self._home = home
        self._environ = dict(environ)
        self.here = replace(engine_info, path=environ.get("PATH", ""))
        self._blocking, self._starting, self._told = blocking, starting, told
        self._rows: dict[str, Kept] = {}
        self._listeners: list[Callable[[str, Row], None]] = []

    # -- starting ------------------------------------------------------------------------------------------------------

    async def _environment(self, caller_pid: int) -> Mapping[str, str]:
        return await self._starting(lambda: environment_origin.environment(self._home, self._environ, caller_pid))

    async def _start(self, managed: Kept, *, resumes: bool) -> Refused | None:
        """Start a row's capsule, and return the refusal if that fails. The caller holds the row's lock."""
        row = managed.row
        self._set(managed, phase=Phase.STARTING, activation_error="")
        run = run_id(self._home.clock.now(), secrets.token_bytes(10))
        columns, lines = capsule_start.fitted(managed.size)
        managed.environ = managed.environ or await self._environment(0)
        try:
            prepared = await self._blocking(
                partial(launch.prepare, self._home, row, managed.environ, self.here, resumes=resumes)
            )
            request = capsule_start.Order(
                folder=paths.row_folder(self._environ, row.id),
                run=run,
                root=row.cwd,
                words=prepared.words,
                environ=prepared.environ,
                columns=columns,
                lines=lines,
                resumes=resumes,
            )
            started = await self._starting(lambda: capsule_start.start(self._home.disk, request))
        except launch.NotFound as unavailable:
            started = capsule_start.NotStarted(str(unavailable))
        except OSError as error:
            started = capsule_start.NotStarted(
                f"{error.filename or paths.state_root(self._environ)} cannot be used: {error.strerror}"
            )
        if isinstance(started, capsule_start.NotStarted):
            phase = Phase.UNREACHABLE if started.held else Phase.TERMINAL
            self._set(managed, phase=phase, activation_error=started.why)
            return Refused("capsule_spawn_failed", f"capsule workspace could not be started: {started.why}")
        self._set(managed, run=run, ended="", ended_at=0.0, crashed=False, past=None)
        managed.failures = 0
        await self._look(managed)
        managed.poke.set()
        return None

    # -- monitoring ----------------------------------------------------------------------------------------------------

    async def _boot(self, managed: Kept) -> None:
        """At engine startup, reconnect to a row's capsule or resume its interrupted run. Ended rows stay ended."""
        async with managed.lock:
            folder = self._folder(managed)
            if self._rows.get(managed.row.id) is not managed:
                return  # the row was removed in the meantime
            try:
                run = await self._blocking(lambda: run_folder.pointer(self._home.disk, folder))
            except Unreadable as error:
                self._set(managed, phase=Phase.UNREACHABLE)
                self._tell_of(managed, error.sentence)
                return
            if not run:
                return
            self._set(managed, run=run)
            if await self._opened(managed):
                if await self._look(managed) and managed.status:
                    managed.environ = await self._blocking(
                        partial(environment_origin.of_capsule, self._home, self._environ, managed.status.pid)
                    )
                return
            if await self._settled(managed):
                return
            if managed.lane is None and managed.row.phase is not Phase.FOREIGN:
                self._told(f"agent '{managed.row.slug}' stopped responding and was resumed", True)
                await self._start(managed, resumes=True)

    def _tell_of(self, managed: Kept, message: str) -> None:
        """Store an error on the row and log it, unless it repeats the previous error."""
        if managed.row.activation_error != message:
            self._set(managed, activation_error=message)
            self._told(f"agent '{managed.row.slug}': {message}", False)

    async def _observed(self, managed: Kept) -> float | None:
        """Check a capsule once. If it has crashed, return the delay before its restart, otherwise None."""
        async with managed.lock:
            if not managed.row.run or (managed.row.phase in LATCHED and managed.lane is None):
                return None
            if await self._opened(managed) and await self._look(managed):
                return None
            if await self._settled(managed):
                return None
            managed.failures += 1
            if managed.failures < 2:
                managed.poke.set()
                await asyncio.sleep(CLOSED_SECS)
                return None
            folder = self._folder(managed)
            if await self._blocking(lambda: capsule_start.is_held(self._home.disk, folder)):
                self._set(managed, phase=Phase.UNREACHABLE)
                return None
            return await self._crashed(managed)

    async def _crashed(self, managed: Kept) -> float | None:
        now = self._home.clock.monotonic()
        while managed.crashes and now - managed.crashes[0] > CRASH_WINDOW_SECS:
            managed.crashes.popleft()
        if len(managed.crashes) >= len(self._crash_pauses):
            # A row that is no longer restarted releases its handle, so its agent must be gone first.
            home, folder = self._home, self._folder(managed)
            orphan_error = await self._starting(lambda: orphans.end_orphan(home.disk, home.clock, home.procs, folder))
            if orphan_error:
                self._set(managed, phase=Phase.UNREACHABLE)
                self._tell_of(managed, orphan_error)
                return None
            reason = f"its capsule crashed {len(managed.crashes)} times within {CRASH_WINDOW_SECS:g} s"
            self._set(
                managed, phase=Phase.TERMINAL, activation_error=reason, ended_at=self._home.clock.now(), crashed=True
            )
            self._told(f"agent '{managed.row.slug}' will not be restarted: {reason}", False)
            return None
        pause = self._crash_pauses[len(managed.crashes)]
        managed.crashes.append(now)
        self._set(managed, phase=Phase.UNREACHABLE)
        self._told(f"agent '{managed.row.slug}': its terminal process is gone; restarting in {pause:g} s", False)
        return pause

    async def _restart(self, managed: Kept) -> None:
        async with managed.lock:
            if (
                managed.row.phase is Phase.UNREACHABLE
                and managed.row.id in self._rows
                and not await self._settled(managed)
            ):
                await self._start(managed, resumes=True)

    async def _opened(self, managed: Kept) -> bool:
        """Connect to the capsule if needed, and return whether connected. A version mismatch marks the row foreign."""
        if managed.lane is not None and not managed.lane.closed.is_set():
            return True
        await self._let_go(managed)
        try:
            client = await Lane.open(paths.lane_socket(self._folder(managed)), LANE_SECS)
        except LaneForeign:
            self._set(managed, phase=Phase.FOREIGN)
            return False
        except LaneGone:
            return False
        managed.lane = client
        client.on_closed(managed.poke.set)
        self.on_lane(managed.row.id, client)
        return True

    async def _look(self, managed: Kept) -> bool:
        """Fetch the capsule's status and update the row's phase. Return whether the capsule responded."""
        if not await self._opened(managed) or managed.lane is None:
            return False
        try:
            status = await managed.lane.status()
        except LaneGone:
            await self._let_go(managed)
            return False
        managed.status, managed.failures = status, 0
        self._set(managed, phase=_PHASES.get(status.phase, Phase.UNREACHABLE), run=status.run)
        return True

    async def _settled(self, managed: Kept) -> bool:
        """Update the row from its run record. Return whether it must not be restarted (ended, foreign, unreadable)."""
        row = managed.row
        folder = paths.row_folder(self._environ, row.id)
        try:
            record = await self._blocking(lambda: run_folder.record(self._home.disk, folder, row.run))
        except Unreadable as error:  # the run may or may not have ended: start and stop nothing on a guess
            self._set(managed, phase=Phase.UNREACHABLE)
            self._tell_of(managed, error.sentence)
            return True
        if record is None:
            self._set(managed, phase=Phase.FOREIGN)
            return True
        if record.ended is None:
            return row.phase is Phase.FOREIGN
        description, ended = record.words, record
        if row.phase is not Phase.ENDED and await self._blocking(
            lambda: run_folder.is_news(self._home.disk, folder, ended)
        ):
            ago = self._home.clock.now() - record.ended
            when = f", {age_text(ago)} ago" if ago >= _LONG_AGO_SECS else ""
            self._told(f"agent '{row.slug}' has ended: {description}{when}", True)
        # A shell exits with the status of its last command, so a non-zero status is not a crash.
        failed = record.signal or (record.exit and (row.agent != catalog.SHELL.key or row.command))
        crashed = bool(failed) and not record.reason and signal.SIGINT not in {record.signal, (record.exit or 0) - 128}
        self._set(
            managed, phase=Phase.ENDED, ended=description, activation_error="", ended_at=record.ended, crashed=crashed
        )
        managed.status = None
        return True

    # -- stopping ------------------------------------------------------------------------------------------------------

    async def _ended(self, managed: Kept, reason: str) -> str:
        """Stop a row's run and verify that it has ended. Return an error message, or "" on success.

        The caller holds the row's lock.
        """
        if not managed.row.run:  # not polled yet, or never started
            try:
                run = await self._blocking(lambda: run_folder.pointer(self._home.disk, self._folder(managed)))
            except Unreadable as unreadable:
                return unreadable.sentence
            if not run and managed.row.phase is Phase.STOPPED:
                return ""
            self._set(managed, run=run)
        if managed.row.phase is Phase.FOREIGN:
            return "its run belongs to another implementation"
        clock = self._home.clock
        deadline = clock.monotonic() + self.end_secs
        if await self._opened(managed) and managed.lane is not None:
            self._set(managed, phase=Phase.ENDING)
            with suppress(LaneGone, TimeoutError):
                await managed.lane.end(reason)
                async with asyncio.timeout(self.end_secs):
                    await managed.lane.closed.wait()
        try:
            while not (has_exited := await self._over(managed)) and clock.monotonic() < deadline:  # noqa: ASYNC110  (polls a lock file)
                await asyncio.sleep(CLOSED_SECS)
        except OSError as error:
            return f"whether its capsule lives cannot be told: {error.strerror}"
        if not has_exited:
            managed.poke.set()
            capsule_error = managed.status.fault if await self._look(managed) and managed.status is not None else ""
            return f"its capsule is there, and does not end{f': {capsule_error}' if capsule_error else ''}"
        await self._let_go(managed)
        if managed.row.phase is not Phase.ENDED:
            # The capsule was killed before recording an exit, so the agent may have outlived it.
            home, folder = self._home, self._folder(managed)
            orphan_error = await self._starting(
                lambda: orphans.end_for_good(home.disk, home.clock, home.procs, folder, reason)
            )
            if orphan_error:
                managed.poke.set()
                return orphan_error
            self._set(managed, phase=Phase.ENDED, ended=reason)
        return ""

    async def _over(self, managed: Kept) -> bool:
        """Return whether the capsule has exited, judged by the row's lock file, which it holds while it lives."""
        folder = self._folder(managed)
        if await self._blocking(lambda: capsule_start.is_held(self._home.disk, folder)):
            return False
        await self._settled(managed)
        return True

    async def _let_go(self, managed: Kept) -> None:
        client, managed.lane, managed.status = managed.lane, None, None
        if client is not None:
            await client.close()

    # -- row state -----------------------------------------------------------------------------------------------------

    def _folder(self, managed: Kept) -> str:
        return paths.row_folder(self._environ, managed.row.id)

    def _set(self, managed: Kept, **changes: object) -> None:
        """Change fields of a row in memory, and notify the listeners if anything changed."""
        updated = replace(managed.row, **changes)  # type: ignore[arg-type]  # the names are those of a row
        if updated != managed.row:
            managed.row = updated
            if self._rows.get(updated.id) is managed:
                self._say("run_changed", updated)

    def _say(self, action: str, row: Row) -> None:
        for listener in tuple(self._listeners):
            listener(action, row)
