"""Migrates the home when an engine, a dashboard or a command starts.

Steps run only under the daemon lock, so never while an older engine uses the files. Hooks and agents' commands never
migrate or wait: they may be in a sandbox, and an agent must not be held up.
"""

import os
from collections.abc import Mapping

from sot_tui.base import about, machine_name, paths
from sot_tui.base.clock import Clock, SystemClock
from sot_tui.base.disk import Disk
from sot_tui.migrations.runner import MigrationError, StoredData, run_steps
lazy from sot_tui.client import daemon_lock, versions
lazy from sot_tui.comm.home import CommHome, get_current_comm_home
lazy from sot_tui.identity import user_check
lazy from sot_tui.migrations.home.agent_setup import has_old_agent_setup
lazy from sot_tui.migrations.home.steps import STEPS

FORMAT = 60
"""The number of the last step."""

_MESSAGE_VERBS = frozenset({"join", "leave", "send", "poll", "relay", "list", "context"})
"""These use the protocol's files, which have no migrations. So they work whatever the home's format is."""


def migrate_for_engine(home: CommHome, environ: Mapping[str, str]) -> None:
    """Bring the home up to date. The caller holds the daemon lock. Raises MigrationError."""
    data = _describe_home(home.disk, home.clock, environ)
    if not data.is_current():
        with data.hold_lock():
            _run_home_steps(data, environ)


def migrate_for_command(environ: Mapping[str, str], verb: str = "") -> None:
    """Bring the home up to date for a subcommand or the dashboard, unless an engine runs. Raises MigrationError."""
    data = _describe_home(Disk(), SystemClock(), environ)
    try:
        if not data.is_current() and _may_have_old_data(environ):
            _migrate_without_engine(data, environ, verb)
    except MigrationError:
        if verb not in _MESSAGE_VERBS:
            raise


def _may_have_old_data(environ: Mapping[str, str]) -> bool:
    """A command creates no state root just to store the number, but `hooks install` has worked without one."""
    state = paths.daemon_state_folder(environ)
    if os.path.exists(state):
        return os.access(state, os.W_OK)
    return has_old_agent_setup(environ)


def _migrate_without_engine(data: StoredData, environ: Mapping[str, str], verb: str) -> None:
    home = get_current_comm_home()
    if user_check.explain_why_caller_is_not_user(home, environ, os.getpid()):
        return
    with data.hold_lock():
        if data.is_current():
            return
        lock = daemon_lock.try_acquire_daemon_lock(home, environ, "command")
        if isinstance(lock, daemon_lock.HeldDaemonLock):
            try:
                _run_home_steps(data, environ)
            finally:
                daemon_lock.release_daemon_lock(home, lock)
        elif isinstance(lock, daemon_lock.DaemonLockUnavailable):
            if not os.path.lexists(paths.daemon_lock_path(environ)):  # on a network mount, no engine has ever run
                _run_home_steps(data, environ)
        elif verb == "merge" and lock.pid and lock.version != about.get_package_version():
            # In the old forms, a landing would miss a sandboxed task, or an acceptance that is out of date.
            advice = versions.format_upgrade_advice(home, environ)
            raise MigrationError(f"nothing is merged while an older sot-tui runs: {advice}")


def _run_home_steps(data: StoredData, environ: Mapping[str, str]) -> None:
    run_steps(data, STEPS, environ)


def _describe_home(disk: Disk, clock: Clock, environ: Mapping[str, str]) -> StoredData:
    state = paths.daemon_state_folder(environ)
    return StoredData(
        disk,
        clock,
        name=state,
        latest=FORMAT,
        format_file=machine_name.machine_name_file_path(environ),
        lock_file=f"{state}/migration.lock",
        backup_folder=f"{state}/backups",
        folders={"state": state, "config": paths.config_folder(environ), "home": paths.home_folder(environ)},
    )
