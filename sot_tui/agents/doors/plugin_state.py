"""Checks, for `doctor`, that our plugin is running in this machine's Claude Code sessions."""

from __future__ import annotations

from sot_tui.agents import catalog
from sot_tui.agents.sessions.discovery import Machine
from sot_tui.base import processes
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home


def problems(home: Home, environ: Mapping[str, str]) -> list[str]:
    """Return a message for each session in which the plugin failed to load or has stopped."""
    machine = Machine(home, environ)
    try:
        sessions = [
            session
            for session in machine.look()
            if session.pid and catalog.table_of(session.agent).prompts_by == "plugin"
        ]
    finally:
        machine.close()
    relays = (pid for pid in processes.all_pids() if sessions and processes.words_of(pid)[-1:] == ["prompt-channel"])
    connected = {next(processes.above(pid), 0) for pid in relays}
    return [
        f"the plugin does not run in {catalog.table_of(session.agent).name} in {session.folder}, so prompts "
        + ("are typed into its terminal" if session.row else "cannot reach it")
        for session in sessions
        if session.pid not in connected
    ]
