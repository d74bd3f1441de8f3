"""Compares this program's build with the running engine's, and says what to restart (docs/internals/engine.md)."""

from collections.abc import Mapping

from sot_tui.base import about
from sot_tui.client import daemon_lock
lazy from sot_tui.comm.home import CommHome

RESTART = "sotd restart"
REOPEN = "close this dashboard (q) and open it again"


def is_left_behind(engine: daemon_lock.DaemonLockHolder) -> bool:
    """Return whether the engine is older than this program, and will not move to this build by itself."""
    if engine.process_kind not in {"daemon", "dashboard"} or engine.installation == about.INSTALLATION:
        return False
    return engine.build.is_older_than(about.get_running_build())


def format_reopen_advice(engine: daemon_lock.DaemonLockHolder) -> str:
    return f"close the dashboard with pid {engine.pid} (q) and open it again"


def format_upgrade_advice(home: CommHome, environ: Mapping[str, str]) -> str:
    """Return instructions for restarting whichever is out of date: the engine or this process."""
    engine = daemon_lock.read_last_lock_holder(home, environ)
    is_still_installed = about.format_version(about.read_build_commit()) == about.get_package_version()
    was_downgraded = is_still_installed and engine.installation == about.INSTALLATION
    if about.get_running_build().is_older_than(engine.build) and not was_downgraded:
        return REOPEN
    if engine.process_kind == "dashboard":
        return format_reopen_advice(engine)
    if engine.process_kind == "daemon" and not engine.version:  # `sotd` cannot confirm its pid, and will not stop it
        return f"run `kill {engine.pid}` and then `{RESTART}` (agents keep running)"
    return f"run `{RESTART}` (agents keep running)"
