"""What becomes of the duties when the dashboard that hosts them is closed: a background daemon goes on with them.

Rows run on by themselves, but nothing files their mail, wakes them or keeps their handles live without an engine. The
daemon is started detached, before the lock is let go, and waits for that by itself; whether it has come is seen, and
said in one line. Nothing here ends a row, and a dashboard that cannot start a daemon ends all the same.
"""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.base import paths
from sot_tui.engine.rows.row import Phase
from sot_tui.engine.upkeep import restart
from sot_tui.setup import services
from sot_tui.wire import daemon_lock, endpoints

if TYPE_CHECKING:
    import subprocess
    from collections.abc import Mapping

    from sot_tui.comm.home import Home
    from sot_tui.engine.executors import InThread
    from sot_tui.fleet.values import Fleet

COME_SECS = 3.0
"""Seconds in which the daemon has to have the duties; it takes one."""
POLL_SECS = 0.05
GOES_ON = frozenset(phase.value for phase in (Phase.STARTING, Phase.READY, Phase.ENDING, Phase.UNREACHABLE))
"""The phases of a row that has, or may have, an agent."""


def running_rows(fleet: Fleet) -> int:
    """Return how many rows have, or may have, an agent."""
    return sum(row.phase in GOES_ON for row in fleet.rows.values())


def needs_daemon(fleet: Fleet) -> bool:
    """Tell whether an engine is needed without a window: for running agents, or for pushes while the user is away."""
    return fleet.away or running_rows(fleet) > 0


def _run_on(rows: int) -> str:
    return (
        f"Your {rows} agents keep running"
        if rows > 1
        else "Your agent keeps running"
        if rows
        else "No agents are running"
    )


class Leaving:
    """The hand-over of one dashboard's duties."""

    def __init__(self, home: Home, environ: Mapping[str, str], blocking: InThread) -> None:
        self._home, self._environ, self._blocking = home, environ, blocking
        self._daemon: subprocess.Popen[bytes] | None = None
        self._rows = ""
        self.sentence = ""
        """What a person is told when the terminal is given back; empty when there is nothing to tell."""

    async def begin(self, fleet: Fleet, on_leave: str) -> None:
        """Start the daemon if one is to go on: by the setting `rows`, when a row runs or the user is away."""
        running = running_rows(fleet)
        self._rows = "Away mode stays on" if fleet.away and not running else _run_on(running)
        if on_leave == "never" or (on_leave == "rows" and not needs_daemon(fleet)):
            if fleet.away:
                self.sentence = (
                    f'{self._rows}, but on_leave is "never": no push has buttons until you open sot-tui again'
                )
            elif running:
                self.sentence = f"{self._rows}, but new messages wake nobody until you open sot-tui again"
            return
        await self._blocking(partial(self._start, () if on_leave == "always" else ("--while-rows",)))

    async def leave_to(self, fleet: Fleet) -> None:
        """Say who goes on with the rows, where another process has had the duties all along."""
        running = running_rows(fleet)
        holder = await self._blocking(lambda: daemon_lock.last_holder(self._home, self._environ))
        if running and holder.what == "daemon":
            self.sentence = f"{_run_on(running)}. Run sot-tui to come back"

    def _start(self, words: tuple[str, ...]) -> None:
        command = services.daemon_command()
        if not command:
            self.sentence = (
                f"{self._rows}, but without the daemon: there is no `sotd` beside this program or on the search path"
            )
            return
        try:
            self._daemon = restart.start(self._home, self._environ, command, words)
        except OSError as error:
            self.sentence = (
                f"{self._rows}, but without the daemon: sotd run could not be started: {error.strerror or error}"
            )

    async def settle(self) -> None:
        """See whether the daemon has come, once the lock is let go."""
        daemon, log = self._daemon, paths.daemon_log(self._environ)
        if daemon is None:
            return
        deadline = self._home.clock.monotonic() + COME_SECS
        while not (came := await self._blocking(lambda: self._holds(daemon.pid))):
            if daemon.poll() is not None or self._home.clock.monotonic() >= deadline:
                break
            await asyncio.sleep(POLL_SECS)
        if came:
            self.sentence = f"{self._rows}. Run sot-tui to come back"
        elif daemon.returncode is not None:
            self.sentence = f"{self._rows}, but without the daemon: sotd run ended with {daemon.returncode}; why: {log}"
        else:
            self.sentence = f"{self._rows}. The daemon is still starting (its log: {log})"
        if daemon.returncode is None:
            daemon.returncode = 0  # it goes on without us: nobody here waits for its end

    def _holds(self, pid: int) -> bool:
        """Tell whether the daemon has the lock and listens: the person's next command may need it."""
        listens = bool(endpoints.of_running_engine(self._home, self._environ))
        return listens and daemon_lock.last_holder(self._home, self._environ).pid == str(pid)
