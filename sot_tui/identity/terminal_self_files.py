"""Separate identity files for sessions outside the dashboard, which would otherwise all share one file.

An identity file stores a session's address and project. A file named after a process expires with that process. A file
named after a project persists, as the shared file does.
"""

import fcntl
import os
import zlib
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from sot_tui.agents import catalog
from sot_tui.agents.sessions import handle_links
from sot_tui.base import paths, processes
from sot_tui.base.errors import UnreadableError, describe_error
from sot_tui.base.process_proof import UNREADABLE_FIELD
from sot_tui.comm import names
lazy from sot_tui.comm.home import CommHome

_AGENT_PID_VARIABLE = "CLAUDE_PID"
"""Claude Code sets this for its hooks and commands. Its value survives `/clear`."""


def terminal_self_files_folder(environ: Mapping[str, str], host: str) -> str:
    """Return the folder for the identity files of single sessions or projects, each of which stores an address.

    Each machine has its own folder, because several machines may share the state folder.
    """
    return f"{paths.tui_state_folder(environ)}/terminals/{names.sanitize_name_for_handle(host, 64)}"


def codex_thread_self_files_folder(environ: Mapping[str, str]) -> str:
    """Return the folder with the identity files of the threads on Codex's shared server."""
    return f"{paths.tui_state_folder(environ)}/threads"


def agent_self_file_path(home: CommHome, environ: Mapping[str, str], host: str) -> str:
    """Return the identity file path of the agent that runs this process; empty if no agent does."""
    pid, variable = handle_links.find_ancestor_agent(home.procs.pid())
    # Another agent may have inherited the variable from a Claude Code further up.
    claude = environ.get(_AGENT_PID_VARIABLE, "") if variable == catalog.DEFAULT.session_variable else ""
    name = _make_pid_and_start_time_key(home, claude) or _make_pid_and_start_time_key(home, str(pid))
    return f"{terminal_self_files_folder(environ, host)}/{name}.txt" if name else ""


def has_agent_ancestor(home: CommHome, environ: Mapping[str, str]) -> bool:
    """Return whether one of this process's ancestors is a coding agent.

    Unlike `agent_self_file_path`, this also finds an agent whose start time is unknown.
    """
    return _AGENT_PID_VARIABLE in environ or bool(handle_links.find_ancestor_agent(home.procs.pid())[0])


def terminal_self_file_path(home: CommHome, environ: Mapping[str, str], host: str, root: str) -> str:
    """Return the identity file path for this terminal and a project; empty if the terminal is unknown."""
    name = _make_pid_and_start_time_key(home, str(os.getsid(0)))
    if not name:
        return ""
    return f"{terminal_self_files_folder(environ, host)}/{name}-{_make_project_file_name_key(home, root)}.txt"


def project_self_file_path(home: CommHome, environ: Mapping[str, str], host: str, root: str) -> str:
    """Return the path of the per-project file that stores a session's messaging address.

    Sessions that sot-tui did not start normally share one identity file. The per-project file is used instead while
    another project has taken the shared one over.
    """
    return f"{terminal_self_files_folder(environ, host)}/project-{_make_project_file_name_key(home, root)}.txt"


def find_private_self_file(home: CommHome, environ: Mapping[str, str], host: str, root: str = "") -> str:
    """Return the path of the file that stores this session's own address; empty if it has none.

    It looks first for a file of the agent that runs this process, then for one of this terminal and project.
    """
    files = _list_private_self_files(home, environ, host)
    # Unless some file is named after a process, there is no need to walk the process tree.
    if not any(name[0].isdecimal() and name.endswith(".txt") for name in files):
        return ""
    agent_file = agent_self_file_path(home, environ, host)
    if os.path.basename(agent_file) in files:
        return agent_file
    if not root:
        return ""
    terminal_file = _find_file_of_ancestor_process(home, files, f"-{_make_project_file_name_key(home, root)}.txt")
    return f"{terminal_self_files_folder(environ, host)}/{terminal_file}" if terminal_file else ""


def record_address_joined_by_terminal(home: CommHome, environ: Mapping[str, str], host: str, handle: str) -> None:
    """Create a marker file that says this process's terminal has registered the address `handle`. Raises OSError."""
    name = _make_pid_and_start_time_key(home, str(os.getsid(0)))
    if not name:
        return
    folder = terminal_self_files_folder(environ, host)
    suffix = _join_marker_file_suffix(home, handle)
    for earlier in _list_private_self_files(home, environ, host):
        if earlier.endswith(suffix):
            home.disk.unlink(f"{folder}/{earlier}")
    home.disk.close(home.disk.open(f"{folder}/{name}{suffix}", os.O_WRONLY | os.O_CREAT))


def is_joined_in_other_terminal(home: CommHome, environ: Mapping[str, str], host: str, handle: str) -> bool:
    """Return whether another terminal that is still open has registered the address `handle`."""
    suffix = _join_marker_file_suffix(home, handle)
    marks = [
        name
        for name in _list_private_self_files(home, environ, host)
        if name.endswith(suffix) and not _has_owner_process_exited(home, name)
    ]
    return bool(marks) and not _find_file_of_ancestor_process(home, marks, suffix)


@contextmanager
def hold_join_lock(home: CommHome, environ: Mapping[str, str], host: str) -> Iterator[None]:
    """Hold the lock that lets only one session at a time register an address. Raises OSError.

    Identity files left by processes that have exited are removed first.
    """
    paths.make_folder(home.disk, terminal_self_files_folder(environ, host))
    with home.disk.opened(f"{terminal_self_files_folder(environ, host)}/lock", os.O_RDWR | os.O_CREAT) as lock:
        home.disk.lock(lock, fcntl.LOCK_EX)
        for name in _list_private_self_files(home, environ, host):
            if _has_owner_process_exited(home, name):
                home.disk.discard(f"{terminal_self_files_folder(environ, host)}/{name}")
        yield


def _find_file_of_ancestor_process(home: CommHome, files: list[str], suffix: str) -> str:
    """Find the identity file that belongs to this terminal's session leader or to an ancestor process.

    Return its name from `files`; only names that end in `suffix` count. Return "" if there is none, or if this process
    runs under Codex's shared server.
    """
    pids = [os.getsid(0)]
    for pid in processes.iter_ancestors(home.procs.pid()):
        if catalog.is_shared_server(processes.read_arguments_or_process_name(pid)):
            return ""  # the shared server also runs other terminals' sessions
        pids.append(pid)
    for pid in pids:
        name = _make_pid_and_start_time_key(home, str(pid)) + suffix
        if name in files:
            return name
    return ""


def _list_private_self_files(home: CommHome, environ: Mapping[str, str], host: str) -> list[str]:
    """Return the file names in the folder of private identity files, each of which stores one session's address.

    Raises UnreadableError if the folder cannot be read. An empty result could make a session use another's address.
    """
    try:
        if os.path.isdir(terminal_self_files_folder(environ, host)):
            return list(home.disk.listdir(terminal_self_files_folder(environ, host)))
        return []
    except OSError as error:
        raise UnreadableError(
            f"{terminal_self_files_folder(environ, host)} could not be read, "
            f"so this session's identity is unknown: {describe_error(error)}"
        ) from error


def _has_owner_process_exited(home: CommHome, file: str) -> bool:
    """Return whether a file is named after a process that is known to have exited. False for any other name."""
    pid = file.partition("-")[0]
    if not _is_pid(pid) or home.procs.read_process_start_time(int(pid)) == UNREADABLE_FIELD:
        return False
    name = _make_pid_and_start_time_key(home, pid)
    # Another start time means that the pid has been reused.
    return not name or not file.startswith((f"{name}.", f"{name}-"))


def _make_pid_and_start_time_key(home: CommHome, pid: str) -> str:
    """Return a name for a process that a later one with the same pid cannot share; "" if its start time is unknown."""
    start = home.procs.read_process_start_time(int(pid)) if _is_pid(pid) else None
    return "" if start is None or start == UNREADABLE_FIELD else f"{pid}-{names.sanitize_name_for_handle(start, 40)}"


def _make_project_file_name_key(home: CommHome, root: str) -> str:
    return (
        f"{names.sanitize_name_for_handle(os.path.basename(root), 32)}-{_checksum_text_and_comm_home_path(home, root)}"
    )


def _join_marker_file_suffix(home: CommHome, handle: str) -> str:
    return f"-{_checksum_text_and_comm_home_path(home, handle)}.joined"


def _checksum_text_and_comm_home_path(home: CommHome, text: str) -> str:
    """Return a checksum of `text` and the message folder's path, for use in a file name.

    The path is included because several message folders can share one state folder. It uses CRC-32 because every hook
    runs this, and `hashlib` is slow to import.
    """
    return f"{zlib.crc32(os.fsencode(f'{home.path} {text}')):08x}"


def _is_pid(text: str) -> bool:
    return text.isascii() and text.isdecimal() and 0 < len(text) < 10 and int(text) > 0
