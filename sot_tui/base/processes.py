"""Looks up information about other processes, from /proc on Linux and through psutil elsewhere.

A process that has exited gives an empty result. If the system withholds the information, the result is `UNKNOWN`, and a
safety check that gets `UNKNOWN` must refuse the action. Functions that never return `UNKNOWN` are only for recognizing
and displaying processes, not for safety checks.
"""

import os
import sys
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from enum import Enum
from typing import Final, Literal

from sot_tui.base.process_backends import procfs
lazy from sot_tui.base import paths
lazy from sot_tui.base.process_backends import posix_lock
lazy from sot_tui.base.process_backends.interface import ProcessBackend, ProcessStatus

SUBREAPER_NAME_PREFIX = "sot-row:"
"""The process name prefix of a capsule that adopts orphans. Its agent's pid follows; other children are adopted."""
ROW_VARIABLE = "SOT_WORKSPACE_ID"
CAPSULE_PROGRAM = "sot-capsule"
CAPSULE_MODULE = "sot_tui.engine.rows.capsule"

_MAX_ANCESTORS = 64
_INIT_PID = 1


class UnknownProcessInfo(Enum):
    """The type of `UNKNOWN`, which a process lookup returns when the operating system refuses it or it fails."""

    UNKNOWN = "unknown"

    def __bool__(self) -> Literal[False]:
        return False


UNKNOWN: Final = UnknownProcessInfo.UNKNOWN


def has_procfs() -> bool:
    """Return whether this is Linux.

    Callers also use this to test for other Linux features: child subreapers, and known owners of locks and TCP sockets.
    """
    return sys.platform == "linux"


def _select_backend() -> ProcessBackend:
    if has_procfs():
        return procfs
    # A lazy import would be preloaded, and Linux has no psutil.
    import sot_tui.base.process_backends.psutil_backend as backend  # noqa: PLC0415

    return backend


def _query_process_backend[Answer, Empty](
    pid: int, read: Callable[[ProcessBackend], Answer], if_exited: Empty
) -> Answer | Empty | UnknownProcessInfo:
    """Look up information about process `pid` by calling `read` with the /proc or psutil backend.

    Returns the value `if_exited` if the process has exited, and `UNKNOWN` if the lookup fails for another reason.
    """
    if not 0 < pid < 1 << 31:
        return if_exited
    try:
        return read(_select_backend())
    except ProcessLookupError:
        return if_exited
    except FileNotFoundError:  # /proc may be unmounted, or hide other accounts' processes
        return if_exited if is_pid_unused(pid) or _is_zombie(pid) else UNKNOWN
    except OSError, ImportError:
        return UNKNOWN


def _is_zombie(pid: int) -> bool:
    try:
        _select_backend().read_process_status(pid)
    except OSError as error:
        return isinstance(error, ProcessLookupError)
    return False


# -- One process -------------------------------------------------------------------------------------------------------


def is_pid_unused(pid: int) -> bool:
    """Return whether no process has this pid. Signal 0 only checks, and is never delivered."""
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return True
    except OSError, OverflowError:
        return False
    return False


def read_process_status(pid: int) -> ProcessStatus | UnknownProcessInfo | None:
    """Return a process's parent, name and state; None if it has exited, even if it is still a zombie."""
    return _query_process_backend(pid, lambda backend: backend.read_process_status(pid), None)


def is_stopped_by_signal(pid: int) -> bool:
    """Return whether a process is known to be stopped by a signal, such as SIGSTOP."""
    status = read_process_status(pid)
    return bool(status and status.is_stopped)


def is_runnable(pid: int) -> bool:
    """Return whether a process is known to use or wait for a processor or a disk. Only Linux tells."""
    if not has_procfs():
        return False
    try:
        return procfs.is_runnable(pid)
    except OSError:
        return False


def is_held_up(pid: int) -> bool:
    """Return whether a process's silence may be the machine's doing, since it is runnable or suspended."""
    return is_runnable(pid) or is_stopped_by_signal(pid)


def is_family_held_up(pid: int, max_processes: int = 64) -> bool:
    return any(map(is_held_up, list_family(pid, max_processes)))


def is_owned_by_other_os_user(pid: int) -> bool:
    """Return whether a process is known to run as another OS user."""
    return _query_process_backend(pid, lambda backend: backend.read_owner_uid(pid) != os.geteuid(), False) is True


def read_process_age_secs(pid: int) -> float | UnknownProcessInfo | None:
    """Return the seconds since a process started; None if it has exited."""
    return _query_process_backend(pid, lambda backend: backend.read_process_age_secs(pid), None)


def read_arguments(pid: int) -> list[str] | UnknownProcessInfo:
    """Return a process's exact arguments, from argv[0]. They are empty for a moment during an exec."""
    return _query_process_backend(pid, lambda backend: backend.read_arguments(pid), list[str]())


def read_arguments_or_process_name(pid: int) -> list[str]:
    """Return a process's non-empty arguments, for recognizing its program.

    If the system hides the arguments, the list holds only the process's name.
    """
    arguments = read_arguments(pid)
    if arguments is UNKNOWN:
        status = read_process_status(pid)
        return [status.name] if status else []
    return [argument for argument in arguments if argument]


def read_environment(pid: int) -> dict[str, str] | UnknownProcessInfo:
    """Return the whole environment that a process started with, secrets included."""
    return _query_process_backend(pid, lambda backend: backend.read_environment(pid), dict[str, str]())


def read_selected_env_vars(pid: int, names: Collection[str]) -> dict[str, str] | UnknownProcessInfo:
    """Return only the named environment variables of a process, because the others may hold secrets."""
    environment = read_environment(pid)
    return UNKNOWN if environment is UNKNOWN else {name: environment[name] for name in names if name in environment}


def read_executable(pid: int) -> str | UnknownProcessInfo:
    return _query_process_backend(pid, lambda backend: backend.read_executable(pid), "")


def read_cwd(pid: int) -> str | UnknownProcessInfo:
    return _query_process_backend(pid, lambda backend: backend.read_cwd(pid), "")


def find_terminal_of_stdin(pid: int) -> str:
    """Return the terminal that a process is known to read from, such as `pts/3` or `ttys003`."""
    return _query_process_backend(pid, lambda backend: backend.find_terminal_of_stdin(pid), "") or ""


def read_controlling_terminal(pid: int) -> str:
    """Return the name of a process's controlling terminal, or "" if it has none or it is unknown.

    Unlike stdin, the controlling terminal is not affected by redirection.
    """
    return _query_process_backend(pid, lambda backend: backend.read_controlling_terminal(pid), "") or ""


def list_children(pid: int) -> list[int]:
    """Return the known children of a process."""
    return _query_process_backend(pid, lambda backend: backend.list_children(pid), None) or []


def list_listening_ports(pid: int) -> list[int]:
    """Return the TCP ports on which a process is known to listen."""
    return _query_process_backend(pid, lambda backend: backend.list_listening_ports(pid), None) or []


def list_family(pid: int, max_processes: int) -> list[int]:
    """Return a process and its known descendants, the nearest first."""
    family = [pid]
    # `family` grows during the loop, which makes this a breadth-first walk.
    for _, member in zip(range(max_processes), family, strict=False):
        family.extend(list_children(member))
    return family[:max_processes]


def find_port_of_family(pid: int, max_processes: int = 64) -> int:
    """Return the lowest TCP port on which a process or one of its descendants listens; 0 for none."""
    return min((port for member in list_family(pid, max_processes) for port in list_listening_ports(member)), default=0)


def read_session_leader_pid(pid: int) -> int | UnknownProcessInfo:
    """Return the pid of the leader of a process's session. That leader may have exited."""
    try:
        return os.getsid(pid)
    except OSError:
        return UNKNOWN


# -- All processes -----------------------------------------------------------------------------------------------------


def list_all_pids() -> list[int] | UnknownProcessInfo:
    try:
        return _select_backend().list_pids()
    except OSError, ImportError:
        return UNKNOWN


def find_lock_holders(
    files: Mapping[str, os.stat_result], candidates: Iterable[int]
) -> dict[str, int] | UnknownProcessInfo:
    """Return the pid that holds the lock on each of `files`, by path; `UNKNOWN` if the system does not tell.

    On a system without /proc, only the pids in `candidates` are checked.
    """
    try:
        return _select_backend().find_lock_holders(files, candidates)
    except OSError, ImportError:
        return UNKNOWN


def find_processes_in_folder(path: str) -> list[int] | UnknownProcessInfo:
    """Return the processes whose working directory is `path` or a folder below it.

    Processes that always hide their working directory are skipped, since otherwise the result would always be
    `UNKNOWN`. These are other accounts' processes, system services, and on Linux those that protect their memory, such
    as ssh-agent.
    """
    folder = os.path.realpath(path)
    pids = list_all_pids()
    inside = []
    if pids is UNKNOWN or read_cwd(os.getpid()) is UNKNOWN:
        return UNKNOWN
    for pid in pids:
        cwd = read_cwd(pid)
        if cwd is UNKNOWN:
            if not _may_skip_hidden_cwd(pid):
                return UNKNOWN
        elif _is_inside_folder(cwd, folder):
            inside.append(pid)
    return inside


def _may_skip_hidden_cwd(pid: int) -> bool:
    return has_procfs() or is_owned_by_other_os_user(pid) or _is_system_service(pid) or read_process_status(pid) is None


def _is_inside_folder(path: str, folder: str) -> bool:
    """Return whether a real path is in `folder`, also if the disk ignores letter case or Unicode normalization."""
    prefix = "/".join(path.split("/")[: folder.count("/") + 1])
    if prefix == folder:
        return True
    try:
        return (prefix.lower() == folder.lower() or not prefix.isascii()) and os.path.samefile(prefix, folder)
    except OSError:
        return False


def _is_system_service(pid: int) -> bool:
    session = read_session_leader_pid(pid)
    status = read_process_status(pid)
    if session in {0, _INIT_PID}:
        return True
    return bool(session == pid and status and status.parent == _INIT_PID)


def choose_connection_to_evict(holders: Sequence[int], newcomer: int) -> int | None:
    """Choose which connection a full server should drop to admit a new one. Return its index, or None for none.

    `holders` has the client pid of each connection, and `newcomer` is the pid that wants to connect. The client with
    the most connections loses its last one, but only if it holds over an eighth of all connections and at least two
    more than `newcomer`.
    """
    busiest = max(set(holders), key=holders.count)
    if holders.count(busiest) <= max(len(holders) // 8, holders.count(newcomer) + 1):
        return None
    return max(index for index, pid in enumerate(holders) if pid == busiest)


# -- Ancestors and agent terminals -------------------------------------------------------------------------------------


def iter_ancestors(pid: int) -> Iterator[int]:
    """Yield a process's ancestors, nearest first, as far as they can be read.

    The walk stops at an orphan that was adopted by the process hosting an agent terminal, because that new parent did
    not start it.
    """
    status = read_process_status(pid)
    for _ in range(_MAX_ANCESTORS):
        if not status or not status.parent:
            return
        parent = status.parent
        status = read_process_status(status.parent)
        if status and is_orphan_adopted_by_capsule(status.name, pid):
            return
        yield parent
        pid = parent


def is_orphan_adopted_by_capsule(name: str, child: int) -> bool:
    """Return whether `child` is an orphan that was adopted by the process hosting an agent terminal (a capsule).

    `name` is the process name of the child's current parent.
    """
    return name.startswith(SUBREAPER_NAME_PREFIX) and name != f"{SUBREAPER_NAME_PREFIX}{child}"


def is_capsule_command(argv: Sequence[str]) -> bool:
    """Return whether a command line is that of an agent terminal's capsule.

    The protocol recognizes a capsule by argv[0], but Homebrew's and python.org's Pythons overwrite argv[0]. So any
    Python that runs the capsule's module counts too.
    """
    if not argv:
        return False
    program = os.path.basename(argv[0])
    first_operand = next((argument for argument in argv[1:] if not argument.startswith("-")), "")
    return program == CAPSULE_PROGRAM or (program.lower().startswith("python") and first_operand == CAPSULE_MODULE)


def parse_capsule_folder(argv: Sequence[str]) -> str:
    """Return an agent terminal's state folder, given the command line of the process that hosts it; "" if absent."""
    return next((argument for argument in argv[1:] if argument.startswith("/")), "")


def find_row_id_of_process(pid: int) -> str | UnknownProcessInfo:
    """Return the id of the terminal in which a process started, even if the process has detached.

    Returns "" only if the process is known to have started outside every agent terminal.
    """
    variables = read_selected_env_vars(pid, [ROW_VARIABLE])
    for member in _list_pid_and_ancestors(pid) or (pid, *iter_ancestors(pid)):
        argv = read_arguments_or_process_name(member)
        if is_capsule_command(argv):
            return os.path.basename(parse_capsule_folder(argv)) or UNKNOWN
    if variables and variables[ROW_VARIABLE]:
        return variables[ROW_VARIABLE]
    if variables is UNKNOWN or has_uninspectable_ancestor(pid) or may_be_orphan_of_agent_terminal(pid):
        return UNKNOWN
    return ""


def has_uninspectable_ancestor(pid: int) -> bool:
    """Return whether a process has an ancestor whose command line cannot be read, and which could thus be an agent.

    Such an ancestor could also be the process that hosts an agent's terminal. Ancestors that run as another OS user,
    such as launchd and login, do not count, because macOS always hides their command lines.
    """
    lineage = _list_pid_and_ancestors(pid)
    return lineage is UNKNOWN or any(
        read_arguments(member) is UNKNOWN and not is_owned_by_other_os_user(member) for member in lineage
    )


def may_be_orphan_of_agent_terminal(pid: int) -> bool:
    """Return whether a process outside every agent terminal might have started in one and then detached.

    Always False on Linux, where a terminal's host process adopts its orphans and so remains their ancestor. macOS gives
    orphans to launchd, so the result is True unless there is evidence that the process started elsewhere.
    """
    if has_procfs():
        return False
    lineage = _list_pid_and_ancestors(pid)
    if lineage is UNKNOWN:
        return True
    if len(lineage) < 2:
        return False
    top = lineage[-2]  # launchd either started or adopted this one
    # The evidence for a start elsewhere, in turn: another user or launchd's session, a terminal session of its own,
    # being our engine, or being older than every agent terminal. Our variable is evidence against it.
    if is_owned_by_other_os_user(top) or read_session_leader_pid(top) == _INIT_PID:
        return False
    variables = read_selected_env_vars(top, [ROW_VARIABLE])
    if variables and variables[ROW_VARIABLE]:
        return True
    if any(read_session_leader_pid(member) == member and read_controlling_terminal(member) for member in lineage):
        return False
    return not (_is_engine_process(top) or _is_older_than_all_agent_terminals(top))


def _is_engine_process(pid: int) -> bool:
    try:
        return posix_lock.find_lock_holder_pid(paths.daemon_pid_lock_path(os.environ)) == pid
    except OSError, ImportError:
        return False


def _is_older_than_all_agent_terminals(pid: int) -> bool:
    """Return whether a process is known to have started before every running agent terminal.

    Terminals of another account or with a different HOME are ignored.
    """
    pids = list_all_pids()
    if pids is UNKNOWN:
        return False
    for other in pids:
        if not is_capsule_command(read_arguments(other) or ()):
            continue
        variables = read_selected_env_vars(other, ["HOME"])
        if is_owned_by_other_os_user(other) or (variables and variables["HOME"] != os.environ.get("HOME")):
            continue
        # An age grows between two reads, so this order errs on the side of a younger process.
        age = read_process_age_secs(pid)
        capsule_age = read_process_age_secs(other)
        if not age or capsule_age is UNKNOWN or age <= (capsule_age or 0):
            return False
    return True


def _list_pid_and_ancestors(pid: int) -> list[int] | UnknownProcessInfo:
    """Return a process and all its ancestors up to the root of the process tree."""
    lineage: list[int] = []
    while len(lineage) <= _MAX_ANCESTORS and (status := read_process_status(pid)):
        lineage.append(pid)
        pid = status.parent
        if not pid:
            return lineage
    return UNKNOWN
