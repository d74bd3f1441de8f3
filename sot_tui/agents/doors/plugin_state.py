"""Checks, for `sot-tui doctor`, that sot-tui's plugin is running in this machine's Claude Code sessions."""

from __future__ import annotations

from sot_tui.agents import catalog
from sot_tui.agents.doors.plugin_errors import read_plugin_error
from sot_tui.agents.sessions.discovery import SessionScanner
from sot_tui.base import processes
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome


def find_plugin_problems(home: CommHome, environ: Mapping[str, str]) -> list[str]:
    """Return a message for each plugin that does not run or has met an error, and for a server's error."""
    machine = SessionScanner(home, environ)
    try:
        sessions = [
            session
            for session in machine.scan_sessions()
            if session.pid and catalog.get_agent_definition(session.agent).prompts_by == "plugin"
        ]
    finally:
        machine.close()
    relays = (
        pid
        for pid in processes.list_all_pids() or ()
        if sessions and processes.read_arguments_or_process_name(pid)[-1:] == ["prompt-channel"]
    )
    connected = {next(processes.iter_ancestors(pid), 0) for pid in relays}
    errors = [
        f"the plugin in {session.folder} got an error from {catalog.get_agent_definition(session.agent).name}: {error}"
        for session in sessions
        if (error := read_plugin_error(home, environ, session.pid))
    ]
    missing = [
        f"the plugin does not run in {catalog.get_agent_definition(session.agent).name} in {session.folder}, "
        "so prompts " + ("are typed into its terminal" if session.row else "cannot reach it")
        for session in sessions
        if session.pid not in connected
    ]
    return [*filter(None, [machine.error]), *errors, *missing]
