"""One row's capsule at a time: started, adopted, looked at, restarted and ended (docs/wire.md).

A row's capsule outlives this process, so nothing here is sure of one: it is asked over its lane, every two seconds and
at once when the lane closes. What its run's own record says on disk counts as its end; a capsule that is gone without
one crashed, and is started again, each time a little later, until the budget is spent. A capsule that is there and does
not answer is unreachable and never replaced; a run that is not ours is foreign and left alone.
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
"""Seconds in which a capsule answers."""
CRASH_WINDOW_SECS = 60.0
"""Seconds in which there may be so many crashes; with one more the row is given up."""
END_SECS = 20.0
"""Seconds in which an ended run must be on disk: the capsule's own steps to end an agent, and some."""
_LONG_AGO_SECS = 60.0
"""From when on an end is told with how long ago it was: no engine ran, or it was not to be seen."""
CLOSED_SECS = 0.2
"""Seconds between two looks at a lane that has just closed: the end of a run comes to disk before its capsule goes."""

_PHASES = {"starting": Phase.STARTING, "ready": Phase.READY, "ending": Phase.ENDING, "ended": Phase.ENDING}


@dataclass(slots=True)
class Kept:
    """One row, and what this process knows of its capsule."""

    row: Row
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    lane: Lane | None = None
    status: LaneStatus | None = None
    failures: int = 0
    crashes: deque[float] = field(default_factory=deque)
    poke: asyncio.Event = field(default_factory=asyncio.Event)
    observer: asyncio.Task[None] | None = None
    environ: Mapping[str, str] = field(default_factory=dict, repr=False)
    """What it was last started from; a restart after a crash gets the same."""
    size: tuple[int, int] | None = None


class CapsuleCare:
    """The part of the supervisor that deals with capsules. It never adds, saves or removes a row."""

    def __init__(
        self,
        home: Home,
        environ: Mapping[str, str],
        here: launch.Place,
        *,
        blocking: InThread,
        starting: InThread,
        told: Callable[[str, bool], None],
        crash_pauses: tuple[float, ...],
    ) -> None:
        """`blocking` runs work on the disk, `starting` the start of a capsule, each in threads; `told` logs a line."""
        self._crash_pauses = crash_pauses
        self.end_secs = END_SECS
        """How long the end of a run is waited for."""
        self.on_lane: Callable[[str, Lane], None] = lambda _row, _lane: None
        """Hears of each lane that is opened, with its row's id."""
        self._home = home
        self._environ = dict(environ)
        self.here = replace(here, path=environ.get("PATH", ""))
        self._blocking, self._starting, self._told = blocking, starting, told
        self._rows: dict[str, Kept] = {}
        self._listeners: list[Callable[[str, Row], None]] = []

    # -- a row's start -----------------------------------------------------------------------------------------------

    async def _environment(self, asker: int) -> Mapping[str, str]:
        return await self._starting(lambda: environment_origin.environment(self._home, self._environ, asker))

    async def _start(self, kept: Kept, *, resumes: bool) -> Refused | None:
        """Start a capsule for a row; what it says against it is the refusal. The row's lock is held."""
        row = kept.row
        self._set(kept, phase=Phase.STARTING, activation_error="")
        run = run_id(self._home.clock.now(), secrets.token_bytes(10))
        columns, lines = capsule_start.fitted(kept.size)
        kept.environ = kept.environ or await self._environment(0)
        try:
            ready = await self._blocking(
                partial(launch.prepare, self._home, row, kept.environ, self.here, resumes=resumes)
            )
            order = capsule_start.Order(
                folder=paths.row_folder(self._environ, row.id),
                run=run,
                root=row.cwd,
                words=ready.words,
                environ=ready.environ,
                columns=columns,
                lines=lines,
                resumes=resumes,
            )
            started = await self._starting(lambda: capsule_start.start(self._home.disk, order))
        except launch.NotFound as why:
            started = capsule_start.NotStarted(str(why))
        except OSError as error:
            started = capsule_start.NotStarted(
                f"{error.filename or paths.state_root(self._environ)} cannot be used: {error.strerror}"
            )
        if isinstance(started, capsule_start.NotStarted):
            phase = Phase.UNREACHABLE if started.held else Phase.TERMINAL
            self._set(kept, phase=phase, activation_error=started.why)
            return Refused("capsule_spawn_failed", f"capsule workspace could not be started: {started.why}")
        self._set(kept, run=run, ended="", ended_at=0.0, crashed=False, past=None)
        kept.failures = 0
        await self._look(kept)
        kept.poke.set()
        return None

    # -- a row's capsule, watched ------------------------------------------------------------------------------------

    async def _boot(self, kept: Kept) -> None:
        """Adopt a row's capsule, or resume its run; a run that has ended, or never began, is left."""
        async with kept.lock:
            folder = self._folder(kept)
            if self._rows.get(kept.row.id) is not kept:
                return  # it was removed before its turn came
            try:
                run = await self._blocking(lambda: run_folder.pointer(self._home.disk, folder))
            except Unreadable as fault:
                self._set(kept, phase=Phase.UNREACHABLE)
                self._tell_of(kept, fault.sentence)
                return
            if not run:
                return
            self._set(kept, run=run)
            if await self._opened(kept):
                if await self._look(kept) and kept.status:
                    kept.environ = await self._blocking(
                        partial(environment_origin.of_capsule, self._home, self._environ, kept.status.pid)
                    )
                return
            if await self._settled(kept):
                return
            if kept.lane is None and kept.row.phase is not Phase.FOREIGN:
                self._told(f"row '{kept.row.slug}' fell silent: its run is resumed", True)
                await self._start(kept, resumes=True)

    def _tell_of(self, kept: Kept, fault: str) -> None:
        """Tell what is wrong with a row, and keep it; what each look finds again is told once."""
        if kept.row.activation_error != fault:
            self._set(kept, activation_error=fault)
            self._told(f"row '{kept.row.slug}': {fault}", False)

    async def _observed(self, kept: Kept) -> float | None:
        """Look once; return after how long a crashed capsule is to be started again, None when it is not."""
        async with kept.lock:
            if not kept.row.run or (kept.row.phase in LATCHED and kept.lane is None):
                return None
            if await self._opened(kept) and await self._look(kept):
                return None
            if await self._settled(kept):
                return None
            kept.failures += 1
            if kept.failures < 2:
                kept.poke.set()
                await asyncio.sleep(CLOSED_SECS)
                return None
            folder = self._folder(kept)
            if await self._blocking(lambda: capsule_start.is_held(self._home.disk, folder)):
                self._set(kept, phase=Phase.UNREACHABLE)
                return None
            return await self._crashed(kept)

    async def _crashed(self, kept: Kept) -> float | None:
        now = self._home.clock.monotonic()
        while kept.crashes and now - kept.crashes[0] > CRASH_WINDOW_SECS:
            kept.crashes.popleft()
        if len(kept.crashes) >= len(self._crash_pauses):
            # A row that is given up holds its handle no more, so its agent must be gone.
            home, folder = self._home, self._folder(kept)
            left = await self._starting(lambda: orphans.end_orphan(home.disk, home.clock, home.procs, folder))
            if left:
                self._set(kept, phase=Phase.UNREACHABLE)
                self._tell_of(kept, left)
                return None
            why = f"its capsule crashed {len(kept.crashes)} times within {CRASH_WINDOW_SECS:g} s"
            self._set(kept, phase=Phase.TERMINAL, activation_error=why, ended_at=self._home.clock.now(), crashed=True)
            self._told(f"row '{kept.row.slug}' is given up: {why}", False)
            return None
        pause = self._crash_pauses[len(kept.crashes)]
        kept.crashes.append(now)
        self._set(kept, phase=Phase.UNREACHABLE)
        self._told(f"row '{kept.row.slug}': its capsule is gone; it is started again in {pause:g} s", False)
        return pause

    async def _restart(self, kept: Kept) -> None:
        async with kept.lock:
            if kept.row.phase is Phase.UNREACHABLE and kept.row.id in self._rows and not await self._settled(kept):
                await self._start(kept, resumes=True)

    async def _opened(self, kept: Kept) -> bool:
        """Open the row's lane if it is not; tell whether it is open. One of another version makes the row foreign."""
        if kept.lane is not None and not kept.lane.closed.is_set():
            return True
        await self._let_go(kept)
        try:
            lane = await Lane.open(paths.lane_socket(self._folder(kept)), LANE_SECS)
        except LaneForeign:
            self._set(kept, phase=Phase.FOREIGN)
            return False
        except LaneGone:
            return False
        kept.lane = lane
        lane.on_closed(kept.poke.set)
        self.on_lane(kept.row.id, lane)
        return True

    async def _look(self, kept: Kept) -> bool:
        """Ask the row's capsule how it stands; tell whether it answered."""
        if not await self._opened(kept) or kept.lane is None:
            return False
        try:
            status = await kept.lane.status()
        except LaneGone:
            await self._let_go(kept)
            return False
        kept.status, kept.failures = status, 0
        self._set(kept, phase=_PHASES.get(status.phase, Phase.UNREACHABLE), run=status.run)
        return True

    async def _settled(self, kept: Kept) -> bool:
        """Tell whether the row's run is known to be over, or not ours, by what is on disk."""
        row = kept.row
        folder = paths.row_folder(self._environ, row.id)
        try:
            record = await self._blocking(lambda: run_folder.record(self._home.disk, folder, row.run))
        except Unreadable as fault:  # it may have ended, or not: nothing is started, and nothing ended, on a guess
            self._set(kept, phase=Phase.UNREACHABLE)
            self._tell_of(kept, fault.sentence)
            return True
        if record is None:
            self._set(kept, phase=Phase.FOREIGN)
            return True
        if record.ended is None:
            return row.phase is Phase.FOREIGN
        words, ended = record.words, record
        if row.phase is not Phase.ENDED and await self._blocking(
            lambda: run_folder.is_news(self._home.disk, folder, ended)
        ):
            ago = self._home.clock.now() - record.ended
            when = f", {age_text(ago)} ago" if ago >= _LONG_AGO_SECS else ""
            self._told(f"row '{row.slug}' has ended: {words}{when}", True)
        # A shell ends with the status of its last command, which says nothing of the shell.
        failed = record.signal or (record.exit and (row.agent != catalog.SHELL.key or row.command))
        crashed = bool(failed) and not record.reason and signal.SIGINT not in {record.signal, (record.exit or 0) - 128}
        self._set(kept, phase=Phase.ENDED, ended=words, activation_error="", ended_at=record.ended, crashed=crashed)
        kept.status = None
        return True

    # -- a row's end -------------------------------------------------------------------------------------------------

    async def _ended(self, kept: Kept, reason: str) -> str:
        """End a row's run and prove it; return why that is not proved, "" when it is. The row's lock is held."""
        if not kept.row.run:  # it was not looked at yet, or has never run
            try:
                run = await self._blocking(lambda: run_folder.pointer(self._home.disk, self._folder(kept)))
            except Unreadable as unread:
                return unread.sentence
            if not run and kept.row.phase is Phase.STOPPED:
                return ""
            self._set(kept, run=run)
        if kept.row.phase is Phase.FOREIGN:
            return "its run belongs to another implementation"
        clock = self._home.clock
        deadline = clock.monotonic() + self.end_secs
        if await self._opened(kept) and kept.lane is not None:
            self._set(kept, phase=Phase.ENDING)
            with suppress(LaneGone, TimeoutError):
                await kept.lane.end(reason)
                async with asyncio.timeout(self.end_secs):
                    await kept.lane.closed.wait()
        try:
            while not (over := await self._over(kept)) and clock.monotonic() < deadline:  # noqa: ASYNC110  (a lock file)
                await asyncio.sleep(CLOSED_SECS)
        except OSError as error:
            return f"whether its capsule lives cannot be told: {error.strerror}"
        if not over:
            kept.poke.set()
            fault = kept.status.fault if await self._look(kept) and kept.status is not None else ""
            return f"its capsule is there, and does not end{f': {fault}' if fault else ''}"
        await self._let_go(kept)
        if kept.row.phase is not Phase.ENDED:
            # Its capsule was killed, and wrote nothing down: the agent may have outlived it.
            home, folder = self._home, self._folder(kept)
            left = await self._starting(lambda: orphans.end_for_good(home.disk, home.clock, home.procs, folder, reason))
            if left:
                kept.poke.set()
                return left
            self._set(kept, phase=Phase.ENDED, ended=reason)
        return ""

    async def _over(self, kept: Kept) -> bool:
        """Tell whether no capsule of the row lives any more: it holds its row's lock for as long as it does."""
        folder = self._folder(kept)
        if await self._blocking(lambda: capsule_start.is_held(self._home.disk, folder)):
            return False
        await self._settled(kept)
        return True

    async def _let_go(self, kept: Kept) -> None:
        lane, kept.lane, kept.status = kept.lane, None, None
        if lane is not None:
            await lane.close()

    # -- what is kept ------------------------------------------------------------------------------------------------

    def _folder(self, kept: Kept) -> str:
        return paths.row_folder(self._environ, kept.row.id)

    def _set(self, kept: Kept, **changes: object) -> None:
        """Change what is known of a row; whoever listens hears of it."""
        after = replace(kept.row, **changes)  # type: ignore[arg-type]  # the names are those of a row
        if after != kept.row:
            kept.row = after
            if self._rows.get(after.id) is kept:
                self._say("run_changed", after)

    def _say(self, action: str, row: Row) -> None:
        for changed in tuple(self._listeners):
            changed(action, row)
