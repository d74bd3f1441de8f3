"""Compares this program's version with the running engine's, and gives upgrade advice (docs/internals/engine.md)."""

from __future__ import annotations

import os
import re

from sot_tui.base import about, paths
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.wire import client, daemon_lock

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome

RESTART = "sotd restart"
REOPEN = "close this dashboard (q) and open it again"
UNKNOWN_COMMAND_CODES = frozenset({"unknown_command", "bad_command"})
"""The codes with which an engine refuses a command of a newer version."""


def is_engine_older_than_client(engine: daemon_lock.DaemonLockHolder) -> bool:
    """Return whether the engine is known to be older than this program. Early releases recorded no version."""
    if engine.process_kind not in {"daemon", "dashboard"} or engine.version == about.get_package_version():
        return False
    if not engine.version:
        return True
    theirs = _version_sort_key(engine.version, engine.built)
    ours = _version_sort_key(about.get_package_version(), about.read_commit_time())
    return bool(theirs and ours) and theirs < ours


def is_engine_outdated_or_upgrading(home: CommHome, environ: Mapping[str, str]) -> bool:
    """Return whether the running engine is older than this program, or is being upgraded right now."""
    engine = daemon_lock.find_current_lock_holder(home, environ)
    return is_engine_older_than_client(engine) or os.path.exists(paths.upgrade_marker_path(environ))


def _version_sort_key(version: str, built: str) -> tuple[int, ...]:
    """Return the release number and the build time in sortable form; empty if either is unknown."""
    match = re.fullmatch(r"(\d+)\.(\d+)\.(\d+)(?:\+\S+)? (\d+)", f"{version} {built}")
    return tuple(map(int, match.groups())) if match else ()


def format_upgrade_advice(home: CommHome, environ: Mapping[str, str]) -> str:
    """Return instructions for restarting whichever is out of date: the engine or this process."""
    engine = daemon_lock.read_last_lock_holder(home, environ)
    theirs = _version_sort_key(engine.version, engine.built)
    ours = _version_sort_key(about.get_package_version(), about.read_commit_time())
    if theirs > ours:
        return REOPEN
    if engine.process_kind == "dashboard":
        return f"close the dashboard with pid {engine.pid} (q) and open it again"
    return f"run `{RESTART}` (agents keep running)"


def query_engine_version(home: CommHome, environ: Mapping[str, str], host: str, endpoint: str) -> str:
    """Ask the daemon at a local endpoint for its version. Return "" unless a sot-tui engine responds."""
    if not endpoint.startswith("unix:"):
        return ""
    answer = client.send_request(
        home.clock, endpoint, client.build_client_identity(environ, host, "", home.path), "version.query", {}, 5.0
    )
    info = answer.payload.get("daemon") if isinstance(answer, client.DaemonResponse) else None
    return str(info.get("app_version")) if isinstance(info, dict) and info.get("program") == "sot-tui" else ""
