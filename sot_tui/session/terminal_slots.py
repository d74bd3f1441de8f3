"""The identity file of one Claude Code process in a plain terminal, which otherwise shares one with all the others."""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.process_proof import UNREAD
from sot_tui.comm import names

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home

_AGENT_PID = "CLAUDE_PID"
"""Claude Code sets it for its hooks and its commands, and it outlasts `/clear`."""


def folder(environ: Mapping[str, str], host: str) -> str:
    """Return the folder of this machine's files; a state root can be shared."""
    return f"{paths.own_state(environ)}/terminals/{names.reduced(host, 64)}"


def path(home: Home, environ: Mapping[str, str], host: str) -> str:
    """Return where the agent above this process would have its file; empty if there is no such agent."""
    name = _name(home, environ.get(_AGENT_PID, ""))
    return name and f"{folder(environ, host)}/{name}"


def existing(home: Home, environ: Mapping[str, str], host: str) -> str:
    """Return the file of the agent above this process, if it has one."""
    slot = path(home, environ, host) if _AGENT_PID in environ and os.path.isdir(folder(environ, host)) else ""
    return slot if slot and os.path.exists(slot) else ""


def remove_ended(home: Home, environ: Mapping[str, str], host: str) -> None:
    """Remove the files of processes that were killed before they could leave."""
    with suppress(OSError):
        for name in home.disk.listdir(folder(environ, host)):
            pid = name.partition("-")[0]
            if _is_pid(pid) and home.procs.start_of(int(pid)) != UNREAD and name != _name(home, pid):
                home.disk.unlink(f"{folder(environ, host)}/{name}")


def _name(home: Home, pid: str) -> str:
    start = home.procs.start_of(int(pid)) if _is_pid(pid) else None
    return "" if start is None or start == UNREAD else f"{pid}-{names.reduced(start, 40)}.txt"


def _is_pid(word: str) -> bool:
    return word.isascii() and word.isdecimal() and 0 < len(word) < 10
