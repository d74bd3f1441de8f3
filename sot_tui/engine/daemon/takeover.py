"""Starts a background daemon to take over when the dashboard that runs the engine closes.

Agents keep running on their own, but without an engine nothing delivers their mail, wakes them or marks them as alive.
The daemon is started detached before the lock is released, and waits for the lock itself. The dashboard then checks
whether it came up, and reports that in one line. Nothing here stops an agent, and the dashboard exits even if it cannot
start a daemon.
"""

import asyncio
import os
import sys
from collections import Counter
from collections.abc import Mapping
lazy import subprocess

from sot_tui.base import paths, program
from sot_tui.base.plurals import pluralize
from sot_tui.client import daemon_lock, endpoints
from sot_tui.engine.daemon import restart
from sot_tui.engine.service_supervisor import poll_until
from sot_tui.engine.terminals.environment import environment_origin
from sot_tui.engine.terminals.row import TerminalPhase
from sot_tui.fleet.merges import count_pending_merges
from sot_tui.fleet.planned import readiness
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.reviews import RUNNING
from sot_tui.fleet.terminals import classify_terminal_program
from sot_tui.git.checks.results import CheckState
from sot_tui.setup import services
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.executors import ThreadRunner
lazy from sot_tui.fleet.values.fleet import Fleet

DAEMON_START_SECS = 3.0
"""How long the daemon gets to take over; it usually needs one second."""
TAKE_OVER_SECS = 3.0
"""How long another open dashboard gets to take over, before a daemon is started after all."""
_TASKS_STAY = "Planned tasks start without the dashboard"
POLL_SECS = 0.05
RUNNING_PHASES = frozenset(
    phase.value
    for phase in (TerminalPhase.STARTING, TerminalPhase.READY, TerminalPhase.ENDING, TerminalPhase.UNREACHABLE)
)
"""The phases in which a row has, or may have, a running agent."""


def count_running_terminals(fleet: Fleet) -> int:
    """Return how many terminals have, or may have, a running agent."""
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
    for agent in get_roster(fleet):
        if not agent.session:
            continue
        if agent.queue.prompts and not agent.queue.pause_reason:
            return True
        if agent.check and readiness.has_work_to_come(fleet, agent, now):
            return True
    return any(check.state is CheckState.CHECKING for check in fleet.checks.values())


def is_daemon_needed_after_exit(fleet: Fleet, now: float) -> bool:
    """Return whether a daemon must run after the dashboard closes.

    It must if agents depend on it, if merges, tasks, prompts or checks wait, or if away mode needs it for pushes.
    """
    return (
        fleet.is_away
        or bool(fleet.planned_tasks)
        or bool(fleet.hand_overs)
        or any(row.last_session for row in fleet.rows.values())  # a prompt can resume it
        or _has_work_for_other_terminals(fleet, now)
        or any(review.state == RUNNING for review in fleet.reviews.values())
        or count_agents_needing_daemon(fleet, now) > 0
        or count_pending_merges(fleet.merges) > 0
    )


def _describe_running_agents(fleet: Fleet, now: float) -> str:
    """Say what keeps running, such as "Your 3 agents and 1 shell keep running"."""
    counts = Counter(agent=count_external_agents_needing_daemon(fleet, now))
    for row in fleet.rows.values():
        if row.phase in RUNNING_PHASES:
            counts["agent" if row.foreground_agent else classify_terminal_program(row)] += 1
    kinds = [kind for kind, count in counts.items() if count]
    if not kinds:
        return "No agents are running"
    if counts.total() == 1:
        return f"Your {kinds[0]} keeps running"
    *others, last = (pluralize(counts[kind], kind) for kind in kinds)
    listed = f"{', '.join(others)} and {last}" if others else last
    return f"Your {listed} keep running"


def _describe_what_goes_on(fleet: Fleet, now: float) -> str:
    """Return the start of the exit message: what continues after the dashboard has closed."""
    running = count_agents_needing_daemon(fleet, now)
    parts = [_describe_running_agents(fleet, now)] if running else []
    if count_pending_merges(fleet.merges):
        parts.append("The merge queue continues")
    if fleet.planned_tasks:
        parts.append(_TASKS_STAY)
    if parts:
        return ". ".join(parts)
    if _has_work_for_other_terminals(fleet, now):
        return "Queued prompts and checks go on"
    return "Away mode stays on" if fleet.is_away else _describe_running_agents(fleet, now)


def _describe_what_stops(fleet: Fleet, now: float) -> str:
    """Return the greatest loss if no daemon takes over, or ""."""
    status = _describe_what_goes_on(fleet, now)
    running = count_agents_needing_daemon(fleet, now)
    if fleet.planned_tasks:
        return 'No planned task starts until you open sot-tui again, as on_leave is "never"'
    if count_pending_merges(fleet.merges):
        return 'The merge queue is paused until you open sot-tui again, as on_leave is "never"'
    if not running and _has_work_for_other_terminals(fleet, now):
        return 'Queued prompts and checks wait until you open sot-tui, as on_leave is "never"'
    if fleet.is_away:
        return f'{status}, but on_leave is "never": no push has buttons until you open sot-tui again'
    if count_external_agents_needing_daemon(fleet, now):
        return f"{status}, but no message can be sent until you open sot-tui again"
    if running:
        return f"{status}, but idle agents are not notified of new messages until you open sot-tui again"
    return ""


class DaemonTakeover:
    """Starts a background daemon when a dashboard exits, and composes the exit message.

    The order matters. `start_daemon_if_needed` runs while the dashboard still holds the daemon lock, and
    `wait_for_daemon` after it has released it. Each step leaves its outcome in `exit_message`.
    """

    def __init__(self, home: CommHome, environ: Mapping[str, str], blocking: ThreadRunner) -> None:
        self._home = home
        self._environ = environ
        self._blocking = blocking
        self._daemon: subprocess.Popen[bytes] | None = None
        self._status_text = ""
        self.exit_message = ""
        """The message to print once the terminal is restored; empty if there is none."""

    @property
    def has_started_daemon(self) -> bool:
        return self._daemon is not None

    async def start_daemon_if_needed(self, fleet: Fleet, on_leave: str, *, is_complete: bool = True) -> None:
        """Start a background daemon as the dashboard exits, if the `on_leave` setting calls for one.

        With `on_leave = "rows"`, it is started only if there is work for it, or if the fleet is not complete enough to
        tell. Such a daemon exits by itself once it has nothing to do.
        """
        now = self._home.clock.now()
        self._status_text = _describe_what_goes_on(fleet, now) if is_complete else "Any agents and tasks go on"
        is_needed = not is_complete or is_daemon_needed_after_exit(fleet, now)
        if on_leave == "never" or (on_leave == "rows" and not is_needed):
            self.exit_message = _describe_what_stops(fleet, now)
            return
        await self._blocking(self._start_daemon, () if on_leave == "always" else ("--while-rows",))

    async def wait_for_other_engine(self) -> bool:
        """Return whether another process takes the lock in time. Call this after releasing it."""

        def is_taken() -> bool:
            return bool(daemon_lock.find_current_lock_holder(self._home, self._environ).pid)

        return await poll_until(self._home.clock, lambda: self._blocking(is_taken), TAKE_OVER_SECS, POLL_SECS)

    def describe_unfinished_exit(self) -> str:
        """Return the exit message for a dashboard whose engine has not stopped in time."""
        cut_short = "The dashboard did not close in time and was cut short"
        if self._daemon and self._daemon.poll() is None:
            return f"{cut_short}. The background service takes over"
        return f"{cut_short}. Agents keep running, but tasks and prompts wait until you run sot-tui or `sotd restart`"

    async def set_agents_still_running_message(self, fleet: Fleet) -> None:
        """Set an exit message that says how many agents keep running, if a background daemon is running any."""
        now = self._home.clock.now()
        running = count_agents_needing_daemon(fleet, now)
        holder = await self._blocking(lambda: daemon_lock.read_last_lock_holder(self._home, self._environ))
        parts = [_describe_running_agents(fleet, now)] if running else []
        if fleet.planned_tasks:
            parts.append(_TASKS_STAY)
        if parts and holder.process_kind == "daemon":
            self.exit_message = f"{'. '.join(parts)}. {self._describe_way_back()}"

    def _describe_way_back(self) -> str:
        return f"Run {program.get_own_command_name_or_path(self._environ)} to come back"

    def _start_daemon(self, arguments: tuple[str, ...]) -> None:
        command = services.find_sotd_executable()
        if not command:
            self.exit_message = (
                f"{self._status_text}, but without the background service: "
                "there is no `sotd` beside this program or on the search path"
            )
            return
        environ = environment_origin.mark_exports(os.getpid(), self._environ)
        try:
            self._daemon = restart.start_daemon(self._home, environ, command, arguments)
        except OSError as error:
            self.exit_message = (
                f"{self._status_text}, but without the background service: sotd "
                f"run could not be started: {error.strerror or error}"
            )

    async def wait_for_daemon(self) -> None:
        """Wait for the new daemon to take over, and set the exit message. Call this after releasing the lock."""
        daemon = self._daemon
        log = paths.daemon_log_path(self._environ)
        if daemon is None:
            return
        deadline = self._home.clock.monotonic() + DAEMON_START_SECS
        while not (is_ready := await self._blocking(lambda: self._is_daemon_ready(daemon.pid))):
            if daemon.poll() is not None or self._home.clock.monotonic() >= deadline:
                break
            await asyncio.sleep(POLL_SECS)
        if is_ready:
            self.exit_message = f"{self._status_text}. {self._describe_way_back()}"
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
        listens = endpoints.is_engine_listening(self._home, self._environ)
        return listens and daemon_lock.read_last_lock_holder(self._home, self._environ).pid == str(pid)
