"""Starts, stops and replaces the daemon. Agents keep running throughout, and the next engine reconnects to them.

A process is signalled only while the kernel shows that it holds the engine's lock. A dashboard is never signalled, and
a daemon that runs as a service is restarted by its service manager, so that it stays supervised.
"""

import fcntl
import os
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress

from sot_tui.base import about, paths, peers, processes, runner
from sot_tui.base.clock import wait_until
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.plurals import pluralize
from sot_tui.client import daemon_lock, endpoints, rpc, versions
from sot_tui.client.daemon_lock import DaemonLockHolder
from sot_tui.client.local_engine import LocalEngineClient
from sot_tui.comm import names
from sot_tui.engine.terminals.environment import environment_origin
from sot_tui.fleet.reading import scan
from sot_tui.identity import ancestry, user_check
from sot_tui.setup import services
lazy from sot_tui.comm.home import CommHome

EXIT_TIMEOUT_SECS = 15.0
"""How long a daemon gets to exit; it drains for ten seconds at most."""
_START_SECS = 60.0
_QUERY_SECS = 2.0
_RECONNECT_SECS = 1.5
"""Hooks and prompt channels look for a new engine at least once a second."""
_REQUESTS_SECS = 8.0
_SSH_VARIABLES = frozenset({"SSH_CLIENT", "SSH_CONNECTION", "SSH_ORIGINAL_COMMAND"})
"""The variables that describe one ssh session. The daemon outlives that session, so it does not get them."""


def start_daemon(
    home: CommHome, environ: Mapping[str, str], command: str, args: Sequence[str], folder: str = "/"
) -> subprocess.Popen[bytes]:
    """Start a detached daemon that writes its errors to its log; raises OSError."""
    paths.make_daemon_state_folder(home.disk, environ)
    log = home.disk.open(paths.daemon_log_path(environ), os.O_WRONLY | os.O_APPEND | os.O_CREAT)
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


def start_daemon_if_absent(home: CommHome, environ: Mapping[str, str]) -> None:
    """Start a daemon unless one is listening. Raises SotError and OSError.

    A daemon that is started for another machine keeps running. Any other exits once nothing needs it.
    """
    if _get_socket_listener_pid(home, environ) is not None:
        return
    if reason := user_check.explain_why_caller_is_not_user(home, environ, os.getpid()):
        raise RefusedError(f"no background service is running, and this process may not start one: {reason}")
    if daemon_lock.find_current_lock_holder(home, environ).pid and wait_until(
        home.clock, lambda: _get_socket_listener_pid(home, environ) is not None, _QUERY_SECS
    ):
        return  # one was starting
    login = environment_origin.resolve_agent_environment(home, environ, 0)
    is_for_other_machine = bool(environ.keys() & _SSH_VARIABLES) and "SSH_TTY" not in environ
    args = () if is_for_other_machine else ("--while-rows",)
    kept = {name: login[name] for name in login.keys() - _SSH_VARIABLES}
    daemon = start_daemon(home, kept, _find_daemon_command(), args)
    _wait_for_new_engine(home, environ, daemon_lock.DaemonLockHolder(""), daemon)


def stop_daemon(home: CommHome, environ: Mapping[str, str]) -> str:
    """Stop the daemon and return a message for the user. Raises RefusedError if there is none, or it does not exit."""

    def is_starting() -> bool:
        """An engine takes the lock some time before it listens, as after `q` on a busy machine."""
        has_holder = bool(daemon_lock.find_current_lock_holder(home, environ).pid)
        return has_holder and _get_socket_listener_pid(home, environ) is None

    if not wait_until(home.clock, lambda: not is_starting(), EXIT_TIMEOUT_SECS):
        raise RefusedError(
            f"the background service does not answer; nothing was stopped. See {paths.daemon_log_path(environ)}"
        )
    pid = _get_socket_listener_pid(home, environ)
    held = daemon_lock.find_current_lock_holder(home, environ)
    if pid is None:
        raise RefusedError("no background service is running")
    if held.pid != str(pid):
        path = endpoints.local_socket_path(home, environ)
        raise RefusedError(
            f"the process that listens at {path} is not this sot-tui's background service; nothing was stopped"
        )
    if held.process_kind != "daemon":
        raise RefusedError(
            f"there is no background service to stop: the dashboard (pid {pid}) runs your agents. Close it with q"
        )
    rows = scan.fetch_terminals_from_daemon(home, environ, names.get_configured_host_name(environ, home.procs))
    os.kill(pid, signal.SIGTERM)
    if not wait_until(
        home.clock, lambda: daemon_lock.find_current_lock_holder(home, environ).pid != held.pid, EXIT_TIMEOUT_SECS
    ):
        raise RefusedError(
            f"the background service has not exited within {EXIT_TIMEOUT_SECS:g} s; to force it: kill -KILL {pid}"
        )
    if rows is None:
        return "Background service stopped. Any agents are still running"
    count = sum(row.phase in {"starting", "ready", "unreachable"} for row in rows)
    if not count:
        return "Background service stopped"
    return f"Background service stopped. {pluralize(count, 'agent is', 'agents are')} still running"


def restart_daemon(home: CommHome, environ: Mapping[str, str]) -> str:
    """Start a daemon with this process's environment, replacing any running one, and return a message for the user.

    Raises SotError and OSError.
    """
    command = _find_daemon_command()
    old = daemon_lock.find_current_lock_holder(home, environ)
    if old.pid and os.path.isdir(old.home) and os.path.realpath(old.home) != os.path.realpath(home.path):
        raise RefusedError(
            f"the background service serves {old.home}: set SOT_COMM_HOME to that, or run `sotd stop` first"
        )
    if manager_command := _find_service_restart_command(old):
        _run_command_or_raise(manager_command)
        return "The background service was restarted. Your agents keep running"
    args = _build_daemon_arguments(home, environ, old)
    if old.pid:
        stop_daemon(home, environ)
    own = environment_origin.mark_exports(os.getpid(), environ) | {"SOT_COMM_HOME": home.path}
    new = _wait_for_new_engine(home, environ, old, start_daemon(home, own, command, args))
    if new.process_kind == "dashboard":
        return f"The open dashboard (pid {new.pid}) has taken over; if you opened it before an upgrade, reopen it"
    return f"Background service started (pid {new.pid}). Your agents keep running"


def upgrade_daemon(home: CommHome, environ: Mapping[str, str]) -> str | None:
    """Replace an older daemon that does not move to this build by itself, if the user has started this process.

    Return a message for the user, or None if there is nothing to say.
    """
    is_under_way = os.path.exists(paths.upgrade_marker_path(environ))
    if not (is_under_way or versions.is_left_behind(daemon_lock.find_current_lock_holder(home, environ))):
        return None
    if user_check.explain_why_caller_is_not_user(home, environ, os.getpid()):
        return None
    try:
        with _hold_upgrade_lock(home, environ):
            old = daemon_lock.find_current_lock_holder(home, environ)
            if not _may_replace(home, environ, old):
                return None
            new = _replace_daemon(home, environ, old)
    except (SotError, OSError) as error:
        reason = error.message if isinstance(error, SotError) else describe_error(error)
        return f"The background service was not upgraded: {reason}"
    if versions.is_left_behind(new):  # an open dashboard was quicker to take the lock
        return None
    return f"Upgraded the background service to {about.get_package_version()}. Your agents keep running"


def _may_replace(home: CommHome, environ: Mapping[str, str], old: DaemonLockHolder) -> bool:
    if old.process_kind != "daemon" or not versions.is_left_behind(old):
        return False
    if int(old.pid) in processes.iter_ancestors(os.getpid()):  # its children, such as `on_done`, are not the user
        return False
    serves_this_home = os.path.realpath(old.home) == os.path.realpath(home.path)
    return serves_this_home and _get_socket_listener_pid(home, environ) == int(old.pid)


def _replace_daemon(home: CommHome, environ: Mapping[str, str], old: DaemonLockHolder) -> DaemonLockHolder:
    """Restart an older daemon with this version, keeping its environment, working folder and options.

    Return the process that holds the daemon lock afterwards.
    """
    command = _find_daemon_command()
    pid = int(old.pid)
    daemon = None
    lineage = [process.args for process in ancestry.read_process_and_ancestors(home, pid).chain]
    is_child_of_init_wrapper = len(lineage) == 2 and services.NAME in map(os.path.basename, lineage[1])
    if pid == 1 or is_child_of_init_wrapper:
        raise RefusedError(
            "it is this container's main process, so your agents would end with it; restart the container"
        )
    requests = _count_unanswered_agent_requests(home, environ)
    if manager_command := _find_service_restart_command(old):
        service = services.build_service_file(environ, command)
        text = services.inspect_service_file(home.disk, service).text
        is_this_install = lineage and os.path.realpath(command) in map(os.path.realpath, lineage[0][:3])
        if not is_this_install or (text and services.find_missing_keep_alive_settings(home.disk, service, text)):
            raise RefusedError(f"its service needs an update: run `sot-tui service install`, then `{versions.RESTART}`")
        _run_command_or_raise(manager_command)
    else:
        # PYTHONPATH and similar variables decide which code runs, so they come from this process.
        inherited = {
            name: value
            for name, value in (processes.read_environment(pid) or {}).items()
            if not name.startswith("PYTHON")
        }
        overrides = {name: value for name, value in environ.items() if name.startswith("PYTHON") or not inherited}
        folder = processes.read_cwd(pid) or "/"
        args = [*_build_daemon_arguments(home, environ, old), "--replace"]
        daemon = start_daemon(home, inherited | overrides, command, args, folder if os.path.isdir(folder) else "/")
    new = _wait_for_new_engine(home, environ, old, daemon)
    # The user's command may concern a pending request, and those reappear only once their hooks have reconnected.
    home.clock.sleep(_RECONNECT_SECS)
    wait_until(home.clock, lambda: _count_unanswered_agent_requests(home, environ) >= requests, _REQUESTS_SECS)
    return new


def _count_unanswered_agent_requests(home: CommHome, environ: Mapping[str, str]) -> int:
    """Count the agents' questions that wait to be answered through a hook or an agent's server.

    Return 0 if the daemon cannot be queried.
    """
    with suppress(SotError, KeyError):
        return sum(
            need["door"] in {"hook", "server"}
            for need in LocalEngineClient(home, environ, _QUERY_SECS).fetch_attention_items()["needs"]
        )
    return 0


def _wait_for_new_engine(
    home: CommHome, environ: Mapping[str, str], old: DaemonLockHolder, daemon: subprocess.Popen[bytes] | None
) -> DaemonLockHolder:
    """Wait until an engine other than `old` holds the daemon lock and listens on the socket, and return it.

    This is usually the newly started `daemon`, but an open dashboard may take the lock first. Raises RefusedError on
    timeout.
    """

    def is_new_engine_listening() -> bool:
        pid = daemon_lock.find_current_lock_holder(home, environ).pid
        return pid != old.pid and pid == str(_get_socket_listener_pid(home, environ))

    wait_until(home.clock, lambda: is_new_engine_listening() or bool(daemon and daemon.poll() is not None), _START_SECS)
    new = daemon_lock.find_current_lock_holder(home, environ)
    if daemon and new.pid == str(daemon.pid):
        daemon.returncode = 0  # it outlives this process, so nobody waits for it
    elif daemon:  # it lost the race for the lock, and would go on waiting for it
        daemon.terminate()
        daemon.wait()
    if not is_new_engine_listening():
        raise RefusedError(f"the new background service did not start; see {paths.daemon_log_path(environ)}")
    return new


def _find_daemon_command() -> str:
    if command := services.find_sotd_executable():
        return command
    raise RefusedError("there is no `sotd` beside this program or on the search path; nothing was stopped")


def _build_daemon_arguments(home: CommHome, environ: Mapping[str, str], old: DaemonLockHolder) -> list[str]:
    chain = ancestry.read_process_and_ancestors(home, int(old.pid)).chain if old.pid else ()
    args = ["--socket", endpoints.local_socket_path(home, environ)]
    if chain and "--while-rows" in chain[0].args:
        args.append("--while-rows")
    return args


def _find_service_restart_command(old: DaemonLockHolder) -> tuple[str, ...]:
    """Return the command that restarts the daemon through its service manager; empty if it has none."""
    if old.process_kind != "daemon":
        return ()
    if sys.platform == "darwin":
        job = f"gui/{os.getuid()}/{services.LAUNCHD_LABEL}"
        with suppress(RefusedError, OSError):
            if f"\tpid = {old.pid}\n" in _run_command_or_raise(("launchctl", "print", job)):
                return ("launchctl", "kickstart", "-k", job)
    variables = processes.read_selected_env_vars(int(old.pid), ["SYSTEMD_EXEC_PID", "WATCHDOG_PID"]) or {}
    return ("systemctl", "--user", "restart", "sotd.service") if old.pid in variables.values() else ()


def _run_command_or_raise(command: Sequence[str]) -> str:
    result = runner.run_program(command, _START_SECS)
    if result.code:
        raise RefusedError(f"`{' '.join(command)}` failed: {' '.join(os.fsdecode(result.stderr).split())}")
    return os.fsdecode(result.stdout)


def _get_socket_listener_pid(home: CommHome, environ: Mapping[str, str]) -> int | None:
    """Return the pid of the process listening on the daemon's socket, according to the kernel."""
    connection = rpc.connect_unix_socket(
        home.clock, endpoints.local_socket_path(home, environ), home.clock.monotonic() + _QUERY_SECS
    )
    if isinstance(connection, rpc.NoResponse):
        return None
    try:
        return peers.get_peer_pid(connection)
    finally:
        connection.close()


@contextmanager
def _hold_upgrade_lock(home: CommHome, environ: Mapping[str, str]) -> Iterator[None]:
    """Lock the file that marks an upgrade in progress. Other commands wait for this lock until the new daemon is up."""
    path = paths.upgrade_marker_path(environ)

    def try_lock() -> bool:
        with suppress(BlockingIOError):
            fcntl.flock(marker, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return True
        return False

    with open(os.open(path, os.O_RDWR | os.O_CREAT, 0o600), "rb") as marker:
        if not wait_until(home.clock, try_lock, _START_SECS):
            raise RefusedError("another command is still upgrading it")
        try:
            yield
        finally:
            with suppress(FileNotFoundError):
                os.unlink(path)
