"""Where sessions outside our terminals keep an identity that the protocol's one shared self file cannot hold.

A file named after a process ends with that process. A project's file stays, as the shared one does (decision 0058).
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
"""Claude Code sets it for its hooks and its commands, and it outlasts `/clear`."""


def folder(environ: Mapping[str, str], host: str) -> str:
    """Return the folder of this machine's files; a state root can be shared."""
    return f"{paths.own_state(environ)}/terminals/{names.reduced(host, 64)}"


def threads_folder(environ: Mapping[str, str]) -> str:
    """Return the folder with the self files of the threads on Codex's shared server."""
    return f"{paths.own_state(environ)}/threads"


def path(home: Home, environ: Mapping[str, str], host: str) -> str:
    """Return where the agent above this process would have its file; empty if there is no such agent."""
    pid, variable = handle_links.agent_above(home.procs.pid())
    claude = environ.get(_AGENT_PID, "") if variable == catalog.DEFAULT.session_variable else ""
    name = _process_name(home, claude) or _process_name(home, str(pid))
    return name and f"{folder(environ, host)}/{name}.txt"


def is_under_agent(home: Home, environ: Mapping[str, str]) -> bool:
    """Tell whether an agent runs this process, even if it cannot have a file because its start time is unknown."""
    return _AGENT_PID in environ or bool(handle_links.agent_above(home.procs.pid())[0])


def of_terminal(home: Home, environ: Mapping[str, str], host: str, root: str) -> str:
    """Return where this process's terminal would have its file for a project; empty if the terminal is unknown."""
    name = _process_name(home, str(os.getsid(0)))
    return name and f"{folder(environ, host)}/{name}-{_project_key(home, root)}.txt"


def of_project(home: Home, environ: Mapping[str, str], host: str, root: str) -> str:
    """Return where a project's identity is kept while another project has the shared self file."""
    return f"{folder(environ, host)}/project-{_project_key(home, root)}.txt"


def existing(home: Home, environ: Mapping[str, str], host: str, root: str = "") -> str:
    """Return the file of the agent above this process, else of its terminal for that project, if there is one."""
    files = _file_names(home, environ, host)
    if not any(name[0].isdecimal() and name.endswith(".txt") for name in files):
        return ""
    if os.path.basename(own := path(home, environ, host)) in files:
        return own
    found = _above(home, files, f"-{_project_key(home, root)}.txt") if root else ""
    return found and f"{folder(environ, host)}/{found}"


def mark_terminal(home: Home, environ: Mapping[str, str], host: str, handle: str) -> None:
    """Note that this process's terminal has joined as a handle; raises OSError."""
    if name := _process_name(home, str(os.getsid(0))):
        ending = _mark_ending(home, handle)
        for earlier in _file_names(home, environ, host):
            if earlier.endswith(ending):
                home.disk.unlink(f"{folder(environ, host)}/{earlier}")
        home.disk.close(home.disk.open(f"{folder(environ, host)}/{name}{ending}", os.O_WRONLY | os.O_CREAT))


def is_other_terminals(home: Home, environ: Mapping[str, str], host: str, handle: str) -> bool:
    """Tell whether a handle was joined in a terminal that is still open, and is not this process's."""
    ending = _mark_ending(home, handle)
    marks = [name for name in _file_names(home, environ, host) if name.endswith(ending) and not _has_ended(home, name)]
    return bool(marks) and not _above(home, marks, ending)


@contextmanager
def locked(home: Home, environ: Mapping[str, str], host: str) -> Iterator[None]:
    """Keep other sessions from joining, and remove the files of ended processes first; raises OSError."""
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


def _above(home: Home, files: list[str], ending: str) -> str:
    """Return the file with an ending that is named after this process's terminal or one of its ancestors."""
    pids = [os.getsid(0)]
    for pid in processes.above(home.procs.pid()):
        if codex.SHARED in processes.words_of(pid):
            return ""  # that server also runs the sessions of other terminals
        pids.append(pid)
    return next((name for pid in pids if (name := _process_name(home, str(pid)) + ending) in files), "")


def _file_names(home: Home, environ: Mapping[str, str], host: str) -> list[str]:
    """Raises Unreadable: a session whose own file cannot be found must not act under another's."""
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
    """Several comm homes can share a state root. Every hook comes here, and `hashlib` is slow to import."""
    return f"{zlib.crc32(os.fsencode(f'{home.path} {text}')):08x}"


def _is_pid(word: str) -> bool:
    return word.isascii() and word.isdecimal() and 0 < len(word) < 10 and int(word) > 0
