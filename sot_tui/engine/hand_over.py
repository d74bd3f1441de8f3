"""Starts a background daemon to take over when the dashboard that runs the engine closes.

Agents keep running on their own, but without an engine nothing delivers their mail, wakes them or marks them as alive.
The daemon is started detached before the lock is released, and waits for the lock itself. The dashboard then checks
whether it came up, and reports that in one line. Nothing here stops an agent, and the dashboard exits even if it cannot
start a daemon.
"""

from __future__ import annotations

import asyncio
import sys
from typing import TYPE_CHECKING

from sot_tui.base import paths
from sot_tui.base.git.check import CheckState
from sot_tui.engine.rows.row import TerminalPhase
from sot_tui.engine.upgrade import restart
from sot_tui.fleet.merges import count_pending_merges
from sot_tui.fleet.planned import readiness
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.reviews import RUNNING
from sot_tui.setup import services
from sot_tui.wire import daemon_lock, endpoints

if TYPE_CHECKING:
    import subprocess
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome
    from sot_tui.engine.executors import ThreadRunner
    from sot_tui.fleet.values import Fleet

DAEMON_START_SECS = 3.0
"""How long the daemon gets to take over; it usually needs one second."""
_TASKS_STAY = "Planned tasks start without the dashboard"
POLL_SECS = 0.05
RUNNING_PHASES = frozenset(
    phase.value
    for phase in (TerminalPhase.STARTING, TerminalPhase.READY, TerminalPhase.ENDING, TerminalPhase.UNREACHABLE)
)
"""The phases in which a row has, or may have, a running agent."""


def count_running_terminals(fleet: Fleet) -> int:
    """Return how many terminals (rows) have, or may have, a running agent."""
    return sum(row.phase in RUNNING_PHASES for row in fleet.rows.values())


def count_external_agents_needing_daemon(fleet: Fleet, now: float) -> int:
    """Count the running local agents that were started outside sot-tui and need a daemon to send mail.

    On Linux such agents need no daemon, so the count is always 0.
    """
    joined = (agent for agent in get_roster(fleet) if agent.is_registered and agent.is_local and not agent.is_user)
    outside = (agent for agent in joined if agent.workspace_id not in fleet.rows)
    live = sum(agent.address in fleet.sessions or agent.is_live(now) for agent in outside)
    return 0 if sys.platform == "linux" else live


def count_agents_needing_daemon(fleet: Fleet, now: float) -> int:
    """Count the agents that need this machine's daemon, to run in its terminals or to send mail through it."""
    return count_running_terminals(fleet) + count_external_agents_needing_daemon(fleet, now)


def _has_work_for_other_terminals(fleet: Fleet, now: float) -> bool:
    """Return whether an agent that we did not start has a prompt to receive, or a check to come."""
    return any(
        (agent.queue.prompts and not agent.queue.paused) or (agent.check and readiness.takes_a_place(agent, now))
        for agent in get_roster(fleet)
        if agent.session
    ) or any(check.state is CheckState.CHECKING for check in fleet.checks.values())


def is_daemon_needed_after_exit(fleet: Fleet, now: float) -> bool:
    """Return whether a daemon must run after the dashboard closes.

    It must if agents depend on it, if merges, tasks, prompts or checks wait, or if away mode needs it for pushes.
    """
    return (
        fleet.away
        or bool(fleet.planned)
        or bool(fleet.hand_overs)
        or any(row.last_session for row in fleet.rows.values())  # a prompt can resume it
        or _has_work_for_other_terminals(fleet, now)
        or any(review.state == RUNNING for review in fleet.reviews.values())
        or count_agents_needing_daemon(fleet, now) > 0
        or count_pending_merges(fleet.merges) > 0
    )


def _describe_running_agents(rows: int) -> str:
    return (
        f"Your {rows} agents keep running"
        if rows > 1
        else "Your agent keeps running"
        if rows
        else "No agents are running"
    )


class DaemonHandover:
    """Starts a background daemon when a dashboard exits, and composes the exit message."""

    def __init__(self, home: CommHome, environ: Mapping[str, str], blocking: ThreadRunner) -> None:
        self._home, self._environ, self._blocking = home, environ, blocking
        self._daemon: subprocess.Popen[bytes] | None = None
        self._status_text = ""
        self.exit_message = ""
        """The message to print once the terminal is restored; empty if there is none."""

    async def start_daemon_if_needed(self, fleet: Fleet, on_leave: str) -> None:
        """Start a background daemon as the dashboard exits, if the `on_leave` setting calls for one.

        With `on_leave = "rows"`, it is started only if an agent depends on it, a merge is queued or the user is away.
        """
        now = self._home.clock.now()
        running = count_agents_needing_daemon(fleet, now)
        self._status_text = "Away mode stays on" if fleet.away and not running else _describe_running_agents(running)
        if is_only_queued := not running and _has_work_for_other_terminals(fleet, now):
            self._status_text = "Queued prompts and checks go on"
        if merges := count_pending_merges(fleet.merges):
            self._status_text = f"{self._status_text}. " * bool(running) + "The merge queue continues"
        if fleet.planned:
            self._status_text = f"{self._status_text}. " * bool(running or merges) + _TASKS_STAY
        if on_leave == "never" or (on_leave == "rows" and not is_daemon_needed_after_exit(fleet, now)):
            if fleet.planned:
                self.exit_message = 'No planned task starts until you open sot-tui again, as on_leave is "never"'
            elif merges:
                self.exit_message = 'The merge queue is paused until you open sot-tui again, as on_leave is "never"'
            elif is_only_queued:
                self.exit_message = 'Queued prompts and checks wait until you open sot-tui, as on_leave is "never"'
            elif fleet.away:
                self.exit_message = (
                    f'{self._status_text}, but on_leave is "never": no push has buttons until you open sot-tui again'
                )
            elif count_external_agents_needing_daemon(fleet, now):
                self.exit_message = f"{self._status_text}, but no message can be sent until you open sot-tui again"
            elif running:
                self.exit_message = (
                    f"{self._status_text}, but idle agents are not told of new messages until you open sot-tui again"
                )
            return
        await self._blocking(self._start_daemon, () if on_leave == "always" else ("--while-rows",))

    async def set_agents_still_running_message(self, fleet: Fleet) -> None:
        """Set an exit message that says how many agents keep running, if a background daemon is running any."""
        running = count_agents_needing_daemon(fleet, self._home.clock.now())
        holder = await self._blocking(lambda: daemon_lock.read_last_lock_holder(self._home, self._environ))
        parts = [_describe_running_agents(running)] * bool(running) + [_TASKS_STAY] * bool(fleet.planned)
        if parts and holder.process_kind == "daemon":
            self.exit_message = f"{'. '.join(parts)}. Run sot-tui to come back"

    def _start_daemon(self, arguments: tuple[str, ...]) -> None:
        command = services.find_sotd_executable()
        if not command:
            self.exit_message = (
                f"{self._status_text}, but without the background service: "
                "there is no `sotd` beside this program or on the search path"
            )
            return
        try:
            self._daemon = restart.start_daemon(self._home, self._environ, command, arguments)
        except OSError as error:
            self.exit_message = (
                f"{self._status_text}, but without the background service: sotd "
                f"run could not be started: {error.strerror or error}"
            )

    async def wait_for_daemon(self) -> None:
        """Wait for the new daemon to take over, and set the exit message. Call this after releasing the lock."""
        daemon, log = self._daemon, paths.daemon_log_path(self._environ)
        if daemon is None:
            return
        deadline = self._home.clock.monotonic() + DAEMON_START_SECS
        while not (is_ready := await self._blocking(lambda: self._is_daemon_ready(daemon.pid))):
            if daemon.poll() is not None or self._home.clock.monotonic() >= deadline:
                break
            await asyncio.sleep(POLL_SECS)
        if is_ready:
            self.exit_message = f"{self._status_text}. Run sot-tui to come back"
        elif daemon.returncode is not None:
            self.exit_message = (
                f"{self._status_text}, but without the background service: sotd "
                f"run ended with {daemon.returncode}; why: {log}"
            )
        else:
            self.exit_message = f"{self._status_text}. The background service is still starting (its log: {log})"
        if daemon.returncode is None:
            daemon.returncode = 0  # it outlives this process, which never waits for it

    def _is_daemon_ready(self, pid: int) -> bool:
        """Return whether the new daemon holds the lock and is listening, so the user's next command can use it."""
        listens = bool(endpoints.find_running_engine(self._home, self._environ))
        return listens and daemon_lock.read_last_lock_holder(self._home, self._environ).pid == str(pid)
