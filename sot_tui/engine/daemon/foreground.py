"""`sotd run`: runs the engine without a window, in the foreground, until it is told to stop.

Only one engine runs per state directory. The daemon waits briefly for one that is shutting down, and never runs beside
another. It notifies systemd when it is ready, alive and stopping; agent terminals do not inherit systemd's notification
socket. On a signal, work in progress gets a limited time to finish, and the agents keep running. After an upgrade,
it stops in the same way and becomes the new build (`build_switch.py`).
"""

import asyncio
import gc
import os
import signal
import socket as sockets
import sys
from collections.abc import MutableMapping
from contextlib import suppress

from sot_tui.base import about, paths, preload
from sot_tui.base.errors import SotError, describe_error
from sot_tui.base.text import sanitize_line
from sot_tui.client import daemon_lock, start_lock
from sot_tui.engine import event_log
from sot_tui.engine.checks.base_trial import BaseTrials
from sot_tui.engine.client import EventTopic, ReadEventLog
from sot_tui.engine.control_socket import listener
from sot_tui.engine.daemon import build_switch, installed_build
from sot_tui.engine.daemon.hosting import EngineWriteLock
from sot_tui.engine.daemon.restart import EXIT_TIMEOUT_SECS
from sot_tui.engine.daemon.takeover import is_daemon_needed_after_exit
from sot_tui.engine.executors import SingleThreadExecutor
from sot_tui.engine.service import Engine
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_any_event, wait_for_event, wait_for_next_poll
from sot_tui.engine.steady_loop import SteadyEventLoop
from sot_tui.fleet.values.engine import EngineRole
lazy from sot_tui.comm.home import CommHome

PREDECESSOR_SECS = 10.0
"""How long to wait for an engine that still holds the lock; its shutdown takes no longer."""
PREDECESSOR_POLL_SECS = 0.25
"""The pause between two attempts to take the lock (docs/reference/socket.md)."""
IDLE_EXIT_SECS = 60.0
"""A daemon started with `--while-rows` exits after this long without a row or a window."""
LOCK_CHECK_SECS = 5.0
"""How often the daemon checks that it still holds the lock."""
_TAKE_OVER_POLL_SECS = 0.002
_SWITCH_WATCHDOG_SECS = 600.0
_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)


def main(home: CommHome, socket: str = "", *, while_rows: bool = False, replace: bool = False) -> int:
    """Run the daemon and return its exit code.

    With `replace`, a running older daemon is stopped first, but only after this process has imported its modules.
    """
    kept = build_switch.take_kept_locks(os.environ)
    if kept:
        installed_build.reap_inherited_children()
    preload.import_reachable_modules(__name__)
    environ_at_start = dict(os.environ)
    manager = SystemdNotifier(os.environ, is_extended=kept is not None)
    while True:
        hosting = EngineWriteLock(
            home, os.environ, "", socket, process_kind="daemon", kept=kept.daemon if kept else None
        )
        if kept:
            start_lock.adopt(kept.start)
        elif replace:
            _replace_older_daemon(home, hosting)
        ending = _run_with_lock(home, hosting, manager, while_rows=while_rows)
        if not isinstance(ending, build_switch.KeptLocks):
            break
        kept = ending
        try:
            build_switch.exec_with_locks(kept, environ_at_start)
        except OSError as error:
            _report(f"the new build could not be started, so this one goes on: {describe_error(error)}")
    if ending:
        _report(ending)
    return 1 if ending else 0


def _report(message: str) -> None:
    with suppress(OSError):  # the terminal that it was started in may be gone
        print(f"sotd: {sanitize_line(message)}", file=sys.stderr, flush=True)  # noqa: T201  (for the user, or the log)


def _run_with_lock(
    home: CommHome, hosting: EngineWriteLock, manager: SystemdNotifier, *, while_rows: bool
) -> str | build_switch.KeptLocks:
    if error := _acquire_daemon_lock(home, hosting):
        return error
    try:
        with asyncio.Runner(loop_factory=SteadyEventLoop) as runner:
            return runner.run(_run_engine_until_stopped(home, hosting, manager, while_rows=while_rows))
    finally:
        hosting.release()


def _replace_older_daemon(home: CommHome, hosting: EngineWriteLock) -> None:
    """Stop an older daemon and take over the daemon lock.

    The lock is polled rapidly, so that an open dashboard of the older version does not take it first.
    """
    old = daemon_lock.find_current_lock_holder(home, os.environ)
    # Before each signal, check that the lock still belongs to the same old daemon.
    for signum in (signal.SIGTERM, signal.SIGKILL):
        if (
            old.process_kind != "daemon"
            or not old.build.is_older_than(about.get_running_build())
            or daemon_lock.find_current_lock_holder(home, os.environ) != old
        ):
            return
        with suppress(ProcessLookupError):
            os.kill(int(old.pid), signum)
        deadline = home.clock.monotonic() + EXIT_TIMEOUT_SECS
        while hosting.try_lock_and_decide_role().role is not EngineRole.HOST and home.clock.monotonic() < deadline:
            home.clock.sleep(_TAKE_OVER_POLL_SECS)


def _acquire_daemon_lock(home: CommHome, hosting: EngineWriteLock) -> str:
    """Take the daemon lock, waiting for a previous engine to exit. Return the error, or "" on success.

    A closing dashboard starts this daemon before it releases the lock, so there is no timeout while our parent holds
    it.
    """
    deadline = home.clock.monotonic() + PREDECESSOR_SECS
    while True:
        role = hosting.try_lock_and_decide_role()
        if role.role is EngineRole.HOST:
            return ""
        if hosting.is_other_daemon_listening:
            return listener.format_in_use_error(hosting.path)
        if role.role is EngineRole.READ_ONLY:
            return role.reason
        if _is_lock_held_by_parent_dashboard(home):
            deadline = home.clock.monotonic() + PREDECESSOR_SECS
        if home.clock.monotonic() >= deadline:
            return f"{paths.daemon_state_folder(os.environ)}: {role.reason}"
        home.clock.sleep(PREDECESSOR_POLL_SECS)


def _is_lock_held_by_parent_dashboard(home: CommHome) -> bool:
    holder = daemon_lock.read_last_lock_holder(home, os.environ)
    return holder.process_kind == "dashboard" and holder.pid == str(os.getppid())


async def _run_engine_until_stopped(
    home: CommHome, hosting: EngineWriteLock, manager: SystemdNotifier, *, while_rows: bool
) -> str | build_switch.KeptLocks:
    """Run the engine. Return the error, "" after a clean stop, or the locks for a new build that is to go on.

    A signal stops it, and so do two watchers: one when the daemon lock is lost, and with `while_rows` one when nothing
    needs the daemon any more. systemd is told that the daemon is ready only once the socket listens.
    """
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()
    for signum in _SIGNALS:
        loop.add_signal_handler(signum, stop.set)
    gc.freeze()  # imported modules are never freed, so the collector can skip them
    gc.enable()
    engine = Engine(home, dict(os.environ), hosting=hosting, window=False, reads_git=True)
    log = _DaemonLogWriter(home, engine)
    kept = None
    async with engine:
        writing = asyncio.create_task(log.write_event_log_forever(), name="sotd-log")
        error = await _wait_until_listening(engine, stop)
        if not error and not stop.is_set():
            _report(f"serving {hosting.path} for the message folder {home.path}")
            manager.report_ready()
            new_version = await _serve(engine, hosting, manager, stop, while_rows=while_rows)
            if not hosting.is_still_held():
                error = (
                    f"{paths.daemon_lock_path(os.environ)} is gone or belongs to another daemon, so this daemon exits"
                )
            elif new_version:
                engine.core.log_event(EventTopic.ENGINE, f"moving to {new_version}")
                kept = build_switch.KeptLocks(hosting.detach(), start_lock.try_acquire(os.environ))
        if kept:
            manager.extend_watchdog()
        else:
            manager.send_status("STOPPING=1")
    await log.close(writing)
    return kept if kept and not stop.is_set() else error  # a signal may have come while the engine stopped


async def _serve(
    engine: Engine, hosting: EngineWriteLock, manager: SystemdNotifier, stop: asyncio.Event, *, while_rows: bool
) -> str:
    """Return "" once `stop` is set, or the version of a new build once it is time to move to it."""
    switching = asyncio.create_task(build_switch.wait_for_moment_to_switch(engine), name="sotd-build")
    pinging = asyncio.create_task(manager.ping_watchdog(stop), name="sotd-watchdog")
    watchers = [asyncio.create_task(_stop_when_lock_lost(hosting, stop), name="sotd-lock")]
    if while_rows:
        watchers.append(asyncio.create_task(stop_when_idle(engine, stop), name="sotd-rows"))
    try:
        await asyncio.wait([switching, pinging], return_when=asyncio.FIRST_COMPLETED)
        return "" if stop.is_set() else switching.result()
    finally:
        await cancel_and_wait(switching, pinging, *watchers)


async def _stop_when_lock_lost(hosting: EngineWriteLock, stop: asyncio.Event) -> None:
    """Set `stop` if the daemon lock's folder is removed or recreated, since a second daemon could then start."""
    disk = SingleThreadExecutor("sotd-lock")
    try:
        while await disk.run(hosting.is_still_held):
            await wait_for_next_poll(LOCK_CHECK_SECS)
        stop.set()
    finally:
        await disk.close(1.0)


async def stop_when_idle(engine: Engine, stop: asyncio.Event, idle_secs: float = IDLE_EXIT_SECS) -> None:
    """Set `stop` once the daemon has not been needed for `idle_secs`.

    It is needed while an agent depends on it, a dashboard is open, a merge or a check runs or away mode is on.
    """
    clock = asyncio.get_running_loop().time
    last_needed = clock()
    while clock() - last_needed < idle_secs:
        await asyncio.sleep(idle_secs / 10)
        is_checking_base = engine.core.get(BaseTrials).is_running
        if (
            engine.windows
            or is_checking_base
            or is_daemon_needed_after_exit(engine.fleet, engine.core.home.clock.now())
        ):
            last_needed = clock()
    stop.set()


async def _wait_until_listening(engine: Engine, stop: asyncio.Event) -> str:
    """Wait until the control socket is listening. Return the error, or "" on success or after a signal."""
    changed = asyncio.Event()
    with engine.core.listening(changed.set):
        while not stop.is_set():
            changed.clear()
            if engine.server is not None and engine.server.ready.is_set():
                return ""
            for failure in engine.fleet.service_failures:
                if failure.service == "socket":
                    return engine.get_last_service_error(failure.service) or failure.message
            await wait_for_any_event(changed, stop, engine.serving)
    return ""


class SystemdNotifier:
    """Sends sd_notify(3) status messages to the service manager, if there is one."""

    def __init__(self, environ: MutableMapping[str, str], *, is_extended: bool = False) -> None:
        """Read systemd's variables and remove them from the environment, so that agents do not inherit them.

        `is_extended` says that the previous build has called `extend_watchdog`.
        """
        self._is_extended = is_extended
        address = environ.pop("NOTIFY_SOCKET", "")
        period = environ.pop("WATCHDOG_USEC", "")
        pid = environ.pop("WATCHDOG_PID", "")
        # A leading `@` names a socket in Linux's abstract namespace.
        self._address = "\0" + address[1:] if address.startswith("@") else address
        is_ours = not pid or pid == str(os.getpid())
        self._period_s = int(period) / 1e6 if is_ours and period.isdecimal() else 0.0

    def send_status(self, message: str) -> None:
        """Send one status message without blocking. Errors are ignored."""
        if self._address[:1] not in {"/", "\0"}:
            return
        with suppress(OSError), sockets.socket(sockets.AF_UNIX, sockets.SOCK_DGRAM) as sock:
            sock.setblocking(False)
            sock.sendto(message.encode(), self._address)

    def report_ready(self) -> None:
        self.send_status("READY=1")
        if self._period_s and self._is_extended:
            self.send_status(f"WATCHDOG_USEC={round(self._period_s * 1e6)}")

    def extend_watchdog(self) -> None:
        """Allow for the time in which a new build starts and migrates the data, and nobody pings."""
        self._is_extended = True
        if self._period_s:
            self.send_status(f"WATCHDOG_USEC={round(max(self._period_s, _SWITCH_WATCHDOG_SECS) * 1e6)}")

    async def ping_watchdog(self, stop: asyncio.Event) -> None:
        """Send a watchdog ping twice per watchdog period until `stop` is set."""
        pause = self._period_s / 2 if self._period_s else None
        while not stop.is_set():
            await wait_for_event(stop, pause)
            if not stop.is_set():
                self.send_status("WATCHDOG=1")


class _DaemonLogWriter:
    """Copies every line of the engine's event log to `sotd.log` as it arrives."""

    def __init__(self, home: CommHome, engine: Engine) -> None:
        self._home = home
        self._engine = engine
        self._disk = SingleThreadExecutor("sotd-log")
        self._changed = asyncio.Event()
        self._written = 0
        engine.subscribe_to_changes(self._changed.set)

    async def write_event_log_forever(self) -> None:
        while True:
            await self._append_new_log_lines()
            await self._changed.wait()
            self._changed.clear()

    async def close(self, writing: asyncio.Task[None]) -> None:
        """Cancel the writer task, write the remaining lines, and close the thread."""
        writing.cancel()
        with suppress(asyncio.CancelledError):
            await writing
        await self._append_new_log_lines()
        await self._disk.close(1.0)

    async def _append_new_log_lines(self) -> None:
        lines = (await self._engine.run_command(ReadEventLog(self._written))).lines
        if not lines:
            return
        path = paths.daemon_log_path(os.environ)
        with suppress(SotError):  # a full disk: these lines are retried with the next ones
            await self._disk.run(lambda: event_log.append_to_log_file(self._home, path, lines))
            self._written = lines[-1].number
