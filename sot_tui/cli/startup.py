"""Brings this machine to the installed build before a subcommand runs or the dashboard opens.

The order matters: the home can be migrated only once no older engine uses it. Usually there is nothing to do, which a
few small reads show, so all other imports are deferred.
"""

import os
from contextlib import suppress

from sot_tui.base import about, paths
from sot_tui.base.errors import SotError
from sot_tui.cli.shared.console import print_stderr
from sot_tui.client import start_lock
from sot_tui.migrations.home.notes import take_note
from sot_tui.migrations.home.start import migrate_for_command
lazy from sot_tui.client import daemon_lock, endpoints, versions
lazy from sot_tui.comm.home import CommHome, get_current_comm_home
lazy from sot_tui.engine.daemon import restart
lazy from sot_tui.identity import user_check


def prepare_for_command(command: str, *, is_run_by_agent: bool) -> None:
    """Raises MigrationError if the command cannot use the home."""
    if message := _wait_for_starting_engine() or _deal_with_older_engine():
        print_stderr(f"sot-tui: {message}")
    _migrate_home(command, is_run_by_agent=is_run_by_agent)


def prepare_for_dashboard(*, is_run_by_agent: bool) -> None:
    """Raises MigrationError. The dashboard replaces an older daemon later, so that its first frame does not wait."""
    _migrate_home("", is_run_by_agent=is_run_by_agent)


def _migrate_home(command: str, *, is_run_by_agent: bool) -> None:
    migrate_for_command(os.environ, command)
    is_read_by_user = os.isatty(2) and not (is_run_by_agent or _is_in_our_terminal())
    if is_read_by_user and (note := take_note(os.environ)):
        print_stderr(f"sot-tui: {note}")


def _is_in_our_terminal() -> bool:
    return bool(os.environ.get("SOT_WORKSPACE_ID"))


def _wait_for_starting_engine() -> str | None:
    """Wait for an engine that is starting, unless another one listens. Return a message if it takes too long."""
    if not start_lock.is_held(os.environ):
        return None
    home = get_current_comm_home()
    # An agent is held up only by an engine that is sure to come, such as one that moves to a new build.
    if _is_in_our_terminal() and not daemon_lock.find_current_lock_holder(home, os.environ).pid:
        return None
    deadline = home.clock.monotonic() + start_lock.WAIT_SECS
    while start_lock.is_held(os.environ) and not endpoints.is_engine_listening(home, os.environ):
        if home.clock.monotonic() >= deadline:
            return "a dashboard or the background service is still starting, so this command runs without it"
        home.clock.sleep(start_lock.POLL_SECS)
    return None


def _deal_with_older_engine() -> str | None:
    """Replace an engine that does not move to this build by itself, or else ask the user to. Return the message."""
    if _is_in_our_terminal():
        return None
    try:
        with open(paths.daemon_lock_path(os.environ), "rb") as lock:
            # The fourth line is the engine's version. It is read here because `daemon_lock` imports much more.
            is_current = lock.read(4096).split(b"\n")[3:4] == [about.get_package_version().encode()]
        is_being_replaced = os.path.exists(paths.upgrade_marker_path(os.environ))
        if is_current and not is_being_replaced:
            return None
        home = get_current_comm_home()
        engine = daemon_lock.find_current_lock_holder(home, os.environ)
        needs_upgrade = is_being_replaced or (engine.process_kind == "daemon" and versions.is_left_behind(engine))
        if needs_upgrade and (message := restart.upgrade_daemon(home, os.environ)):
            return message
        return _ask_once_for_restart(home)
    except OSError, SotError:
        return None  # no engine has run yet, or the command reports what is wrong


def _ask_once_for_restart(home: CommHome) -> str | None:
    """Return what to restart, if only the user can do that and has not been asked about this process yet."""
    engine = daemon_lock.read_last_lock_holder(home, os.environ)
    # Without a version, it does not prove its pid either, so we must not signal it.
    is_unproven = engine.process_kind in {"daemon", "dashboard"} and not engine.version
    is_older_dashboard = engine.process_kind == "dashboard" and versions.is_left_behind(engine)
    if not (is_unproven or is_older_dashboard) or not daemon_lock.is_daemon_lock_held(home, os.environ):
        return None
    marker = paths.asked_to_restart_path(os.environ)
    process = f"{engine.pid} {engine.version}".encode(errors="replace")
    with suppress(OSError):
        if home.disk.read(marker) == process:
            return None
    if user_check.explain_why_caller_is_not_user(home, os.environ, os.getpid()):
        return None
    with suppress(OSError):
        home.disk.write_atomically(marker, process)
    return f"An older version is still running: {versions.format_upgrade_advice(home, os.environ)}"
