"""Reads process information from Linux's /proc. No other module may name a path in it (`tools/platform_paths.py`)."""

import errno
import os
import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress

from sot_tui.base.process_backends.interface import ProcessStatus
lazy from sot_tui.base.process_backends import lock_table

ROOT = "/proc"
LOCKS = f"{ROOT}/locks"
"""The kernel's list of file locks (proc_locks(5))."""
BOOT_ID = f"{ROOT}/sys/kernel/random/boot_id"
OWN_MOUNTS = f"{ROOT}/self/mountinfo"
"""This process's mounts, one per line (proc_pid_mountinfo(5))."""
OWN_CGROUP = f"{ROOT}/self/cgroup"

# Positions in /proc/PID/stat, counted from the field after the process's name (proc_pid_stat(5)).
_STAT_STATE = 0
_STAT_PARENT = 1
_STAT_TERMINAL = 4
_STAT_START_TICK = 19
# Positions in a line of /proc/PID/net/tcp. An address is `HOST:PORT` in hexadecimal.
_TCP_LOCAL_ADDRESS = 1
_TCP_REMOTE_ADDRESS = 2
_TCP_STATE = 3
_TCP_OWNER = 7
_TCP_INODE = 9
# Positions in a line of /proc/net/unix. Only a socket that is bound has a path.
_UNIX_INODE = 6
_UNIX_PATH = 7

_TCP_LISTENING = "0A"
_TERMINAL_PREFIX_BY_MAJOR = {136: "pts/", 4: "tty"}


def list_pids() -> list[int]:
    pids = [int(name) for name in os.listdir(ROOT) if name.isdecimal()]
    if not pids:
        raise OSError(errno.ENOENT, f"{ROOT} is not mounted")
    return pids


def read_process_status(pid: int) -> ProcessStatus:
    name, fields = _read_proc_stat_fields(pid)
    state = fields[_STAT_STATE]
    if state in {b"Z", b"X"}:  # a zombie, or dead
        raise ProcessLookupError(pid)
    return ProcessStatus(
        parent=int(fields[_STAT_PARENT]), name=name, start_tick=int(fields[_STAT_START_TICK]), is_stopped=state == b"T"
    )


def read_owner_uid(pid: int) -> int:
    return int(_read_proc_pid_file(pid, "status").partition(b"\nUid:")[2].split()[1])


def read_process_age_secs(pid: int) -> float:
    with open(f"{ROOT}/uptime", "rb") as file:
        uptime = float(file.read().split()[0])
    return uptime - read_process_status(pid).start_tick / os.sysconf("SC_CLK_TCK")


def read_arguments(pid: int) -> list[str]:
    line = _read_proc_pid_file(pid, "cmdline")
    return os.fsdecode(line.removesuffix(b"\0")).split("\0") if line else []


def read_environment(pid: int) -> dict[str, str]:
    pairs = (pair.partition("=") for pair in os.fsdecode(_read_proc_pid_file(pid, "environ")).split("\0"))
    return {name: value for name, equals, value in pairs if name and equals}


def read_executable(pid: int) -> str:
    return os.readlink(f"{ROOT}/{pid}/exe")


def read_cwd(pid: int) -> str:
    return os.readlink(f"{ROOT}/{pid}/cwd")


def read_controlling_terminal(pid: int) -> str:
    _, fields = _read_proc_stat_fields(pid)
    device = int(fields[_STAT_TERMINAL]) & 0xFFFFFFFF  # `tty_nr`, which is printed as a signed number
    prefix = _TERMINAL_PREFIX_BY_MAJOR.get(os.major(device))
    return f"{prefix}{os.minor(device)}" if prefix else ""


def find_terminal_of_stdin(pid: int) -> str:
    path = os.readlink(f"{ROOT}/{pid}/fd/0")
    return path.removeprefix("/dev/") if path.startswith(("/dev/pts/", "/dev/tty")) else ""


def list_children(pid: int) -> list[int]:
    children: list[int] = []
    for thread in os.listdir(f"{ROOT}/{pid}/task"):
        with suppress(OSError):  # the thread has exited
            children += map(int, _read_proc_pid_file(pid, f"task/{thread}/children").split())
    return children


def list_listening_ports(pid: int) -> list[int]:
    sockets = _list_open_files(pid)
    if not any(name.startswith("socket:") for name in sockets):
        return []
    return [
        int(fields[_TCP_LOCAL_ADDRESS].rpartition(":")[2], 16)
        for fields in _read_tcp_sockets(str(pid))
        if fields[_TCP_STATE] == _TCP_LISTENING and f"socket:[{fields[_TCP_INODE]}]" in sockets
    ]


def list_unix_sockets() -> set[str]:
    """Return the paths at which the processes of this network namespace have bound Unix sockets."""
    with open(f"{ROOT}/net/unix", "rb") as table:
        rows = [os.fsdecode(line).removesuffix("\n").split(maxsplit=_UNIX_PATH) for line in table.readlines()[1:]]
    paths = set()
    relative = {}
    for fields in rows:
        path = "".join(fields[_UNIX_PATH:])
        if path.startswith("/"):
            paths.add(path)
        elif path and not path.startswith("@"):  # an abstract socket has no file
            relative[f"socket:[{fields[_UNIX_INODE]}]"] = path
    # The table does not say from where a relative path started. Its owner is most likely still there.
    for pid in list_pids() if relative else ():
        with suppress(OSError):
            owned = relative.keys() & _list_open_files(pid)
            paths.update(f"{read_cwd(pid)}/{relative[name]}" for name in owned)
    return paths


def _list_open_files(pid: int) -> set[str]:
    """Return what a process's descriptors lead to, such as a path or `socket:[4711]`."""
    names = set[str]()
    for descriptor in os.listdir(f"{ROOT}/{pid}/fd"):
        with suppress(OSError):
            names.add(os.readlink(f"{ROOT}/{pid}/fd/{descriptor}"))
    return names


def find_lock_holders(files: Mapping[str, os.stat_result], candidates: Iterable[int]) -> dict[str, int]:  # noqa: ARG001  (the kernel names every holder)
    with open(LOCKS, "rb") as file:
        holders = {entry.inode: entry.pid for entry in lock_table.parse_proc_locks(file.read()) if not entry.waiting}
    return {path: max(0, holders[status.st_ino]) for path, status in files.items() if status.st_ino in holders}


# -- Questions that only Linux can answer ------------------------------------------------------------------------------


def find_tcp_socket_owners(local: tuple[str, int], remote: tuple[str, int]) -> set[int]:
    """Return the user ids that own the TCP socket connecting `local` to `remote`, each an (IPv4 address, port) pair."""
    local_end = _format_tcp_address(*local)
    remote_end = _format_tcp_address(*remote)
    # The socket may be an IPv6 one, whose addresses end in the IPv4 ones.
    return {
        int(fields[_TCP_OWNER])
        for fields in _read_tcp_sockets("self")
        if fields[_TCP_LOCAL_ADDRESS].endswith(local_end) and fields[_TCP_REMOTE_ADDRESS].endswith(remote_end)
    }


def _format_tcp_address(host: str, port: int) -> str:
    """Format an IPv4 address as the kernel does: as one hexadecimal number, in the machine's byte order."""
    octets = bytes(map(int, host.split(".")))
    return f"{int.from_bytes(octets, sys.byteorder):08X}:{port:04X}"


def read_pid_namespace() -> str:
    """Return the inode number of this process's pid namespace."""
    _require_own_pid_namespace(ROOT)
    return str(os.stat(f"{ROOT}/self/ns/pid").st_ino)


def read_start_time_in_ticks(pid: int, root: str = ROOT) -> str:
    """Return a process's start time in clock ticks, even if it is a zombie.

    Raises OSError if the value is unreliable: a time namespace shifts it, or /proc belongs to another pid namespace.
    """
    _require_own_pid_namespace(root)
    with open(f"{root}/{pid}/stat", "rb") as file:
        fields = file.read().rpartition(b")")[2].split()
    if len(fields) <= _STAT_START_TICK or _has_boot_time_offset(root):
        raise OSError(errno.EIO, "the start time is unreliable")
    return fields[_STAT_START_TICK].decode("ascii", "replace")


def _require_own_pid_namespace(root: str) -> None:
    """Raise OSError unless /proc belongs to this process's pid namespace. A new namespace may inherit the old /proc."""
    with suppress(OSError):
        if os.readlink(f"{root}/self") == str(os.getpid()):
            return
    raise OSError(errno.EIO, f"{root} does not show this process")


def _has_boot_time_offset(root: str) -> bool:
    """Return whether this process is in a time namespace with a boot time offset (time_namespaces(7)).

    The offset shifts all start times, so those recorded by other processes would seem to have changed.
    """
    try:
        with open(f"{root}/self/timens_offsets", "rb") as file:
            return any(line.split() != [b"boottime", b"0", b"0"] for line in file if line.startswith(b"boottime"))
    except FileNotFoundError:
        return False  # a kernel without time namespaces


def set_own_process_name(name: str) -> None:
    """Change the kernel's short name for this process."""
    with open(f"{ROOT}/self/comm", "wb") as file:
        file.write(name.encode())


def is_runnable(pid: int) -> bool:
    """Return whether one of a process's threads is using a processor, or waits for one or for a disk."""
    for thread in list_threads(pid):
        with suppress(ProcessLookupError):
            if _read_proc_stat_fields(thread)[1][_STAT_STATE] in {b"R", b"D"}:
                return True
    return False


def list_threads(pid: int) -> list[int]:
    return [int(thread) for thread in os.listdir(f"{ROOT}/{pid}/task")]


def read_session_niceness(pid: int) -> int:
    """Return the niceness of a process's autogroup, which is its session's (sched(7))."""
    words = _read_proc_pid_file(pid, "autogroup").split()
    return int(words[-1]) if words else 0


def write_session_niceness(pid: int, niceness: int) -> None:
    with open(f"{ROOT}/{pid}/autogroup", "wb", buffering=0) as file:
        file.write(b"%d" % niceness)


def _read_tcp_sockets(process: str) -> Iterator[list[str]]:
    for table in ("tcp", "tcp6"):
        with suppress(FileNotFoundError), open(f"{ROOT}/{process}/net/{table}", encoding="ascii") as file:
            yield from map(str.split, file)


def _read_proc_stat_fields(pid: int) -> tuple[str, list[bytes]]:
    """Return a process's name, and the fields of its `stat` file that follow the name."""
    # The name is in parentheses, and may itself contain spaces and parentheses.
    head, _, rest = _read_proc_pid_file(pid, "stat").rpartition(b")")
    fields = rest.split()
    if len(fields) <= _STAT_START_TICK:
        raise OSError(errno.EIO, "the process status is incomplete")
    return head.partition(b"(")[2].decode("utf-8", "replace"), fields


def _read_proc_pid_file(pid: int, name: str) -> bytes:
    with open(f"{ROOT}/{pid}/{name}", "rb", buffering=0) as file:
        return file.readall()
