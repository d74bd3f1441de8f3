"""Private self files for sessions in plain terminals, for when the protocol's one shared file is not enough.

A file named after a process expires with that process. A project's file persists, like the shared one (decision 0058).
"""

from __future__ import annotations

import fcntl
import os
import zlib
from contextlib import contextmanager, suppress

from sot_tui.agents import catalog, codex
from sot_tui.agents.sessions import handle_links
from sot_tui.base import paths, processes
from sot_tui.base.errors import Unreadable, told_by
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.process_proof import UNREAD
from sot_tui.comm import names

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from sot_tui.comm.home import Home

_AGENT_PID = "CLAUDE_PID"
"""Claude Code sets this for its hooks and commands. Its value survives `/clear`."""


def folder(environ: Mapping[str, str], host: str) -> str:
    """Return this machine's folder of private self files. Several machines may share a state root."""
    return f"{paths.own_state(environ)}/terminals/{names.reduced(host, 64)}"


def threads_folder(environ: Mapping[str, str]) -> str:
    """Return the folder with the self files of the threads on Codex's shared server."""
    return f"{paths.own_state(environ)}/threads"


def path(home: Home, environ: Mapping[str, str], host: str) -> str:
    """Return the self file path for the agent that runs this process; empty if there is no such agent."""
    pid, variable = handle_links.agent_above(home.procs.pid())
    claude = environ.get(_AGENT_PID, "") if variable == catalog.DEFAULT.session_variable else ""
    name = _process_name(home, claude) or _process_name(home, str(pid))
    return name and f"{folder(environ, host)}/{name}.txt"


def is_under_agent(home: Home, environ: Mapping[str, str]) -> bool:
    """Return whether an agent runs this process, even one whose unknown start time means it has no self file."""
    return _AGENT_PID in environ or bool(handle_links.agent_above(home.procs.pid())[0])


def of_terminal(home: Home, environ: Mapping[str, str], host: str, root: str) -> str:
    """Return the self file path for this terminal and a project; empty if the terminal is unknown."""
    name = _process_name(home, str(os.getsid(0)))
    return name and f"{folder(environ, host)}/{name}-{_project_key(home, root)}.txt"


def of_project(home: Home, environ: Mapping[str, str], host: str, root: str) -> str:
    """Return the path that stores a project's identity while another project has the shared self file."""
    return f"{folder(environ, host)}/project-{_project_key(home, root)}.txt"


def existing(home: Home, environ: Mapping[str, str], host: str, root: str = "") -> str:
    """Return the existing self file of the parent agent, or else of this terminal and project; empty if neither."""
    files = _file_names(home, environ, host)
    if not any(name[0].isdecimal() and name.endswith(".txt") for name in files):
        return ""
    if os.path.basename(agent_file := path(home, environ, host)) in files:
        return agent_file
    terminal_file = _above(home, files, f"-{_project_key(home, root)}.txt") if root else ""
    return terminal_file and f"{folder(environ, host)}/{terminal_file}"


def mark_terminal(home: Home, environ: Mapping[str, str], host: str, handle: str) -> None:
    """Record that this process's terminal has joined as `handle`. Raises OSError."""
    if name := _process_name(home, str(os.getsid(0))):
        suffix = _mark_ending(home, handle)
        for earlier in _file_names(home, environ, host):
            if earlier.endswith(suffix):
                home.disk.unlink(f"{folder(environ, host)}/{earlier}")
        home.disk.close(home.disk.open(f"{folder(environ, host)}/{name}{suffix}", os.O_WRONLY | os.O_CREAT))


def is_other_terminals(home: Home, environ: Mapping[str, str], host: str, handle: str) -> bool:
    """Return whether another terminal that is still open has joined as `handle`."""
    suffix = _mark_ending(home, handle)
    marks = [name for name in _file_names(home, environ, host) if name.endswith(suffix) and not _has_ended(home, name)]
    return bool(marks) and not _above(home, marks, suffix)


@contextmanager
def locked(home: Home, environ: Mapping[str, str], host: str) -> Iterator[None]:
    """Hold the lock that serializes joins, first removing the files of exited processes. Raises OSError."""
    paths.make_folder(home.disk, folder(environ, host))
    lock = home.disk.open(f"{folder(environ, host)}/lock", os.O_RDWR | os.O_CREAT)
    try:
        home.disk.lock(lock, fcntl.LOCK_EX)
        for name in _file_names(home, environ, host):
            if _has_ended(home, name):
                with suppress(OSError):
                    home.disk.unlink(f"{folder(environ, host)}/{name}")
        yield
    finally:
        home.disk.close(lock)


def _above(home: Home, files: list[str], suffix: str) -> str:
    """Return the file with `suffix` that is named after this process's terminal or one of its ancestors."""
    pids = [os.getsid(0)]
    for pid in processes.above(home.procs.pid()):
        if codex.SHARED in processes.words_of(pid):
            return ""  # the shared server also runs other terminals' sessions
        pids.append(pid)
    return next((name for pid in pids if (name := _process_name(home, str(pid)) + suffix) in files), "")


def _file_names(home: Home, environ: Mapping[str, str], host: str) -> list[str]:
    """List the private self files. Raises UnreadableError, so that a session never uses another's identity."""
    try:
        return list(home.disk.listdir(folder(environ, host))) if os.path.isdir(folder(environ, host)) else []
    except OSError as error:
        raise Unreadable(
            f"{folder(environ, host)} could not be read, so this session's identity is unknown: {told_by(error)}"
        ) from error


def _has_ended(home: Home, file: str) -> bool:
    pid = file.partition("-")[0]
    if not _is_pid(pid) or home.procs.start_of(int(pid)) == UNREAD:
        return False
    name = _process_name(home, pid)
    return not name or not file.startswith((f"{name}.", f"{name}-"))


def _process_name(home: Home, pid: str) -> str:
    start = home.procs.start_of(int(pid)) if _is_pid(pid) else None
    return "" if start is None or start == UNREAD else f"{pid}-{names.reduced(start, 40)}"


def _project_key(home: Home, root: str) -> str:
    return f"{names.reduced(os.path.basename(root), 32)}-{_checksum(home, root)}"


def _mark_ending(home: Home, handle: str) -> str:
    return f"-{_checksum(home, handle)}.joined"


def _checksum(home: Home, text: str) -> str:
    """Hash `text` with the comm home's path, since several homes can share a state root.

    Uses CRC-32 because every hook runs this, and `hashlib` is slow to import.
    """
    return f"{zlib.crc32(os.fsencode(f'{home.path} {text}')):08x}"


def _is_pid(text: str) -> bool:
    return text.isascii() and text.isdecimal() and 0 < len(text) < 10 and int(text) > 0
