"""Reads process information through psutil. macOS uses this backend, and the tests also run it on Linux.

Importing psutil takes longer than everything else that an agent's hook does, so import this module only when needed.
"""

import errno
import os
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress

import psutil

from sot_tui.base.process_backends.interface import ProcessStatus

_LAUNCHER_VARIABLE = "__PYVENV_LAUNCHER__"
"""A framework build of Python sets this while it re-executes itself. It would misdirect any Python that inherits it."""


def list_pids() -> list[int]:
    with _convert_psutil_errors_to_os_errors():
        return [pid for pid in psutil.pids() if pid]


def read_process_status(pid: int) -> ProcessStatus:
    # macOS stores start times by the wall clock, which can be set back, so they cannot order a parent and its child.
    with _convert_psutil_errors_to_os_errors():
        process = psutil.Process(pid)
        with process.oneshot():
            state = process.status()
            if state in {psutil.STATUS_ZOMBIE, psutil.STATUS_DEAD}:
                raise ProcessLookupError(pid)
            return ProcessStatus(process.ppid(), process.name(), is_stopped=state == psutil.STATUS_STOPPED)


def read_owner_uid(pid: int) -> int:
    with _convert_psutil_errors_to_os_errors():
        return psutil.Process(pid).uids().effective


def read_process_age_secs(pid: int) -> float:
    with _convert_psutil_errors_to_os_errors():
        return time.time() - psutil.Process(pid).create_time()


def read_arguments(pid: int) -> list[str]:
    with _convert_psutil_errors_to_os_errors():
        return psutil.Process(pid).cmdline()


def read_environment(pid: int) -> dict[str, str]:
    with _convert_psutil_errors_to_os_errors():
        environment = dict(psutil.Process(pid).environ())
    if not environment:  # for a restricted program, such as /bin/zsh, macOS reports no variables and no error
        read_process_status(pid)  # raises if the reason is that it has exited
        raise PermissionError(errno.EPERM, "the environment is hidden")
    environment.pop(_LAUNCHER_VARIABLE, None)
    return environment


def read_executable(pid: int) -> str:
    with _convert_psutil_errors_to_os_errors():
        return psutil.Process(pid).exe()


def read_cwd(pid: int) -> str:
    with _convert_psutil_errors_to_os_errors():
        return psutil.Process(pid).cwd()


def read_controlling_terminal(pid: int) -> str:
    # psutil lists the terminal devices only once, so it would miss every terminal that was opened since.
    with suppress(AttributeError):
        psutil._psposix.get_terminal_map.cache_clear()  # type: ignore[attr-defined]  # noqa: SLF001
    with _convert_psutil_errors_to_os_errors():
        return (psutil.Process(pid).terminal() or "").removeprefix("/dev/")


def find_terminal_of_stdin(pid: int) -> str:
    """Return the process's controlling terminal as an approximation, since psutil cannot tell what stdin is."""
    return read_controlling_terminal(pid)


def list_children(pid: int) -> list[int]:
    with _convert_psutil_errors_to_os_errors():
        return [child.pid for child in psutil.Process(pid).children()]


def list_listening_ports(pid: int) -> list[int]:
    with _convert_psutil_errors_to_os_errors():
        sockets = psutil.Process(pid).net_connections("tcp")
    return [socket.laddr.port for socket in sockets if socket.status == psutil.CONN_LISTEN]


def find_lock_holders(files: Mapping[str, os.stat_result], candidates: Iterable[int]) -> dict[str, int]:
    """Map each path in `files` to the pid in `candidates` that has the file open.

    macOS does not report who holds a flock, so having the file open counts as holding its lock.
    """
    holders: dict[str, int] = {}
    for pid in candidates:
        with suppress(OSError):
            holders |= dict.fromkeys(_select_files_open_in_process(pid, files), pid)
    return holders


def _select_files_open_in_process(pid: int, files: Mapping[str, os.stat_result]) -> list[str]:
    """Return those of `files` that a process has open. Inodes are compared, because several paths can name one file."""
    with _convert_psutil_errors_to_os_errors():
        open_files = psutil.Process(pid).open_files()
    inodes = set()
    for file in open_files:
        with suppress(OSError):
            status = os.stat(file.path)
            inodes.add((status.st_dev, status.st_ino))
    return [path for path, status in files.items() if (status.st_dev, status.st_ino) in inodes]


@contextmanager
def _convert_psutil_errors_to_os_errors() -> Iterator[None]:
    try:
        yield
    except psutil.NoSuchProcess as error:
        raise ProcessLookupError(error.pid) from error
    except (psutil.Error, RuntimeError, SystemError) as error:  # psutil's C code raises the last two on macOS
        raise PermissionError(errno.EPERM, str(error)) from error
