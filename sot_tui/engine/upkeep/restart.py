"""Starts, stops and replaces the daemon. Rows keep running throughout, and the next engine adopts them.

A process is signalled only while the kernel shows that it holds the engine's lock. A dashboard is never signalled, and
a daemon that runs as a service is restarted by its service manager, so that it stays supervised (decision 0067).
"""

from __future__ import annotations

import fcntl
import os
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from sot_tui.base import about, paths, peers, processes, runner
from sot_tui.base.errors import Refused, SotError, told_by
from sot_tui.comm import names
from sot_tui.fleet import look
from sot_tui.session import ancestry, person
from sot_tui.setup import services
from sot_tui.wire import client as wire, daemon_lock, endpoints, versions
from sot_tui.wire.own_engine import OwnEngine

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from sot_tui.comm.home import Home
    from sot_tui.wire.daemon_lock import HeldBy

END_SECS = 15.0
"""How long a daemon gets to exit; it drains for ten seconds at most."""
_START_SECS, _ASK_SECS, _POLL_SECS = 60.0, 2.0, 0.05
_RECONNECT_SECS = 1.5
"""Hooks and prompt channels look for a new engine at least once a second."""
_REQUESTS_SECS = 8.0


def start(
    home: Home, environ: Mapping[str, str], command: str, args: Sequence[str], folder: str = "/"
) -> subprocess.Popen[bytes]:
    """Start a detached daemon that writes its errors to its log; raises OSError."""
    paths.make_state_root(home.disk, environ)
    log = home.disk.open(paths.daemon_log(environ), os.O_WRONLY | os.O_APPEND | os.O_CREAT)
    try:
        return subprocess.Popen(
            [command, "run", *args],
            env=dict(environ),
            cwd=folder,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=log,
            start_new_session=True,
        )
    finally:
        home.disk.close(log)


def stop(home: Home, environ: Mapping[str, str]) -> str:
    """Stop the daemon and return a message for the user. Raises Refused if there is none, or it does not exit."""
    pid, held = _listener(home, environ), daemon_lock.holder(home, environ)
    if pid is None:
        raise Refused("no daemon is running")
    if held.pid != str(pid):
        path = endpoints.own_socket(home, environ)
        raise Refused(f"the process that listens at {path} is not this sot-tui's daemon; nothing was stopped")
    if held.what != "daemon":
        raise Refused(f"there is no daemon to stop: the dashboard (pid {pid}) runs your agents. Close it with q")
    rows = look.rows(home, environ, names.declared_host(environ, home.procs))
    os.kill(pid, signal.SIGTERM)
    if not _wait(home, lambda: daemon_lock.holder(home, environ).pid != held.pid, END_SECS):
        raise Refused(f"the daemon has not exited within {END_SECS:g} s; to force it: kill -KILL {pid}")
    if rows is None:
        return "Daemon stopped. Any agents are still running"
    count = sum(row.phase in {"starting", "ready", "unreachable"} for row in rows)
    return "Daemon stopped" + (f". {count} {'agents are' if count > 1 else 'agent is'} still running" if count else "")


def restart(home: Home, environ: Mapping[str, str]) -> str:
    """Replace any running daemon with one in this environment, and return a message. Raises SotError and OSError."""
    command, old = _command(), daemon_lock.holder(home, environ)
    if old.pid and os.path.isdir(old.home) and os.path.realpath(old.home) != os.path.realpath(home.path):
        raise Refused(f"the daemon serves {old.home}: set SOT_COMM_HOME to that, or run `sotd stop` first")
    if manager_command := _service_restart(old):
        _run(manager_command)
        return "The daemon's service was restarted. Your agents keep running"
    args = _options(home, environ, old)
    if old.pid:
        stop(home, environ)
    new = _await_engine(home, environ, old, start(home, {**environ, "SOT_COMM_HOME": home.path}, command, args))
    if new.what == "dashboard":
        return f"The open dashboard (pid {new.pid}) has taken over; if you opened it before an upgrade, reopen it"
    return f"Daemon started (pid {new.pid}). Your agents keep running"


def upgrade(home: Home, environ: Mapping[str, str]) -> str | None:
    """Replace an older daemon, if the user started this process. Return a line for the user, or None."""
    if not versions.is_upgrade_due(home, environ) or person.why_not(home, environ, os.getpid()):
        return None
    try:
        with _one_at_a_time(home, environ):
            old = daemon_lock.holder(home, environ)
            is_ours = versions.is_older(old) and os.path.realpath(old.home) == os.path.realpath(home.path)
            # The daemon's own children, such as `on_done` commands, are not the user.
            if not is_ours or int(old.pid) in processes.above(os.getpid()) or _listener(home, environ) != int(old.pid):
                return None
            new = old if old.what == "dashboard" else _replace(home, environ, old)
    except (SotError, OSError) as error:
        return f"The daemon was not upgraded: {error.sentence if isinstance(error, SotError) else told_by(error)}"
    if not versions.is_older(new):
        return f"Upgraded the background daemon to {about.version()}. Your agents keep running"
    return f"An older version is still running: {versions.advice(home, environ)}"


def _replace(home: Home, environ: Mapping[str, str], old: HeldBy) -> HeldBy:
    """Replace an older daemon, keeping its environment, folder and options. Returns the engine that runs afterwards."""
    command, pid, daemon = _command(), int(old.pid), None
    lineage = [process.args for process in ancestry.lineage(home, pid).chain]
    if pid == 1 or (len(lineage) == 2 and services.NAME in map(os.path.basename, lineage[1])):
        raise Refused("it is this container's main process, so your agents would end with it; restart the container")
    requests = _open_requests(home, environ)
    if manager_command := _service_restart(old):
        service = services.service(environ, command)
        text = services.look(home.disk, service).text
        is_this_install = lineage and os.path.realpath(command) in map(os.path.realpath, lineage[0][:3])
        if not is_this_install or (text and services.lacks(home.disk, service, text)):
            raise Refused(f"its service needs an update: run `sot-tui service install`, then `{versions.RESTART}`")
        _run(manager_command)
    else:
        # PYTHONPATH and similar variables decide which code runs, so they come from this process.
        inherited = {
            name: value for name, value in processes.environment_of(pid).items() if not name.startswith("PYTHON")
        }
        overrides = {name: value for name, value in environ.items() if name.startswith("PYTHON") or not inherited}
        folder = processes.folder_of(pid)
        args = [*_options(home, environ, old), "--replace"]
        daemon = start(home, inherited | overrides, command, args, folder if os.path.isdir(folder) else "/")
    new = _await_engine(home, environ, old, daemon)
    # The user's command may concern a pending request, and those reappear only once their hooks have reconnected.
    home.clock.sleep(_RECONNECT_SECS)
    _wait(home, lambda: _open_requests(home, environ) >= requests, _REQUESTS_SECS)
    return new


def _open_requests(home: Home, environ: Mapping[str, str]) -> int:
    """Count the requests waiting at a hook or a server. Return 0 if the daemon cannot be queried."""
    with suppress(SotError, KeyError):
        return sum(need["door"] in {"hook", "server"} for need in OwnEngine(home, environ, _ASK_SECS).needs()["needs"])
    return 0


def _await_engine(
    home: Home, environ: Mapping[str, str], old: HeldBy, daemon: subprocess.Popen[bytes] | None
) -> HeldBy:
    """Wait until an engine other than `old` listens, and return it. An open dashboard may get there before `daemon`."""

    def has_changed() -> bool:
        pid = daemon_lock.holder(home, environ).pid
        return pid != old.pid and pid == str(_listener(home, environ))

    _wait(home, lambda: has_changed() or bool(daemon and daemon.poll() is not None), _START_SECS)
    new = daemon_lock.holder(home, environ)
    if daemon and new.pid == str(daemon.pid):
        daemon.returncode = 0  # it outlives this process, so nobody waits for it
    elif daemon:
        daemon.terminate()
        daemon.wait()
    if not has_changed():
        raise Refused(f"the new daemon did not start; see {paths.daemon_log(environ)}")
    return new


def _command() -> str:
    if command := services.daemon_command():
        return command
    raise Refused("there is no `sotd` beside this program or on the search path; nothing was stopped")


def _options(home: Home, environ: Mapping[str, str], old: HeldBy) -> list[str]:
    chain = ancestry.lineage(home, int(old.pid)).chain if old.pid else ()
    return ["--socket", endpoints.own_socket(home, environ), *{"--while-rows"}.intersection(chain and chain[0].args)]


def _service_restart(old: HeldBy) -> tuple[str, ...]:
    """Return the command that restarts the daemon through its service manager; empty if it has none."""
    if old.what != "daemon":
        return ()
    if sys.platform == "darwin":
        job = f"gui/{os.getuid()}/{services.LAUNCHD_LABEL}"
        with suppress(Refused, OSError):
            if f"\tpid = {old.pid}\n" in _run(("launchctl", "print", job)):
                return ("launchctl", "kickstart", "-k", job)
    variables = processes.variables_of(int(old.pid), ["SYSTEMD_EXEC_PID", "WATCHDOG_PID"])
    return ("systemctl", "--user", "restart", "sotd.service") if old.pid in variables.values() else ()


def _run(command: Sequence[str]) -> str:
    result = runner.run(command, _START_SECS)
    if result.code:
        raise Refused(f"`{' '.join(command)}` failed: {' '.join(os.fsdecode(result.stderr).split())}")
    return os.fsdecode(result.stdout)


def _listener(home: Home, environ: Mapping[str, str]) -> int | None:
    """Return the pid of the process listening on the daemon's socket, according to the kernel."""
    connection = wire.connected(home.clock, endpoints.own_socket(home, environ), home.clock.monotonic() + _ASK_SECS)
    if isinstance(connection, str):
        return None
    try:
        return peers.process_of(connection)
    finally:
        connection.close()


@contextmanager
def _one_at_a_time(home: Home, environ: Mapping[str, str]) -> Iterator[None]:
    """Hold the upgrade marker's lock. Other commands see the marker, and wait here until the new daemon is ready."""
    path = paths.upgrade_marker(environ)

    def has_lock() -> bool:
        with suppress(BlockingIOError):
            fcntl.flock(marker, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return True
        return False

    with open(os.open(path, os.O_RDWR | os.O_CREAT, 0o600), "rb") as marker:
        if not _wait(home, has_lock, _START_SECS):
            raise Refused("another command is still upgrading it")
        try:
            yield
        finally:
            with suppress(FileNotFoundError):
                os.unlink(path)


def _wait(home: Home, condition: Callable[[], bool], seconds: float) -> bool:
    deadline = home.clock.monotonic() + seconds
    while not (is_met := condition()) and home.clock.monotonic() < deadline:
        home.clock.sleep(_POLL_SECS)
    return is_met
