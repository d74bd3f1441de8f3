"""Opens and closes the socket on which the notify server listens, and tells which process owns it.

A lock file next to the socket admits one daemon at a time. A second daemon refuses to start if the lock is held or the
socket is in use, so a live socket is never replaced.
"""

import os
import socket
import stat
from collections.abc import Mapping
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
lazy from sot_tui.comm.home import CommHome

MAX_CONNECTIONS = 256
"""The maximum number of concurrent connections. As many again can wait in the listen backlog."""

_ACTIVATION_FD = 3
"""The first descriptor passed by socket activation (sd_listen_fds(3))."""
_RECORD_BYTES = 256
"""The most bytes read from the lock file. It holds one line: the owner's pid, start time and kind of process."""


class NotifySocket(Record):
    """The notify daemon's listening socket, with the path and lock to clean up on exit."""

    listener: socket.socket
    path: str
    """The path to remove on exit; empty for an inherited socket."""
    inode: int
    lock: int | None
    """The descriptor of the single-instance lock; None for an inherited socket."""


class NotifySocketOpenError(RefusedError):
    """The notify socket could not be opened."""


class NotifySocketInUse(NotifySocketOpenError):
    """Another notify daemon already owns the socket."""


class NotifySocketOwner(Record):
    """The process that serves the notify socket, as recorded in its lock file."""

    pid: int
    what: str
    """`notifyd`, `dashboard` or `daemon`. Untrusted text."""


def open_notify_socket(
    home: CommHome, environ: Mapping[str, str], path: str, process_kind: str = "notifyd"
) -> NotifySocket:
    """Use the socket inherited from systemd if there is one, otherwise bind `path`. Raises NotifySocketOpenError.

    `process_kind` is recorded in the lock file for status reports.
    """
    if _is_systemd_socket_activated(home, environ):
        try:
            inherited = socket.socket(fileno=_ACTIVATION_FD)
            if not inherited.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
                raise NotifySocketOpenError("the inherited socket does not listen")
        except OSError as error:
            raise NotifySocketOpenError(f"the inherited socket cannot be used: {error.strerror}") from error
        inherited.setblocking(False)
        return NotifySocket(inherited, path="", inode=0, lock=None)
    folder = os.path.dirname(path)
    try:
        paths.make_folder(home.disk, folder)
        _require_private_folder(home, folder)
        lock = _acquire_notify_socket_lock(home, f"{path}.lock", process_kind)
    except OSError as error:
        raise NotifySocketOpenError(f"{folder}: {error.strerror}") from error
    try:
        return _bind_socket(home, path, lock)
    except OSError as error:
        home.disk.close(lock)
        raise NotifySocketOpenError(f"{path}: {error.strerror or error}") from error
    except NotifySocketOpenError:
        home.disk.close(lock)
        raise


def close_notify_socket(home: CommHome, listening: NotifySocket) -> None:
    """Close the socket, remove its file unless that was replaced, and release the lock."""
    listening.listener.close()
    with suppress(OSError):
        if listening.path and home.disk.stat(listening.path).st_ino == listening.inode:
            home.disk.unlink(listening.path)
    if listening.lock is not None:
        with suppress(OSError):
            home.disk.truncate(listening.lock, 0)
        home.disk.close(listening.lock)


def is_socket_file_unchanged(home: CommHome, listening: NotifySocket) -> bool:
    """Return whether the socket file is still the one that this process bound. True if it cannot be checked."""
    try:
        return not listening.path or home.disk.stat(listening.path).st_ino == listening.inode
    except FileNotFoundError:
        return False
    except OSError:
        return True


def read_socket_owner(home: CommHome, path: str) -> NotifySocketOwner | None:
    """Return the running process that is named in the notify socket's lock file, or None.

    Only that file is read, so a third-party daemon that does not write its process id into it is not detected.
    """
    try:
        fields = home.disk.read_with_size_limit(f"{path}.lock", _RECORD_BYTES).decode("utf-8", "replace").split()
    except OSError, ValueError:
        return None
    if len(fields) != 3:
        return None
    pid, start_time, process_kind = fields
    # A pid can be reused, so the start time must match too.
    if not pid.isdecimal() or home.procs.read_process_start_time(int(pid)) != start_time:
        return None
    return NotifySocketOwner(int(pid), process_kind)


def _is_systemd_socket_activated(home: CommHome, environ: Mapping[str, str]) -> bool:
    """Return whether systemd has passed this process a listening socket (sd_listen_fds(3))."""
    count = environ.get("LISTEN_FDS", "")
    pid = environ.get("LISTEN_PID", "")
    is_number = count.isascii() and count.isdigit()
    if not is_number or int(count) < 1:
        return False
    # A child process may have inherited the variables, so the pid must be ours.
    return not pid or pid == str(home.procs.pid())


def _require_private_folder(home: CommHome, folder: str) -> None:
    status = home.disk.stat(folder)
    is_private = stat.S_IMODE(status.st_mode) == 0o700 and status.st_uid == os.getuid()
    if not stat.S_ISDIR(status.st_mode) or not is_private:
        raise NotifySocketOpenError(f"{folder} is no private folder (it must be yours, and 0700)")


def _acquire_notify_socket_lock(home: CommHome, path: str, process_kind: str) -> int:
    """Take the lock, write this process into its file, and return its descriptor. Raises NotifySocketInUse."""
    descriptor = home.disk.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW)
    try:
        is_locked = home.disk.try_lock(descriptor)
    except OSError:
        home.disk.close(descriptor)
        raise
    if not is_locked:
        home.disk.close(descriptor)
        raise NotifySocketInUse("another notifyd is running")
    pid = home.procs.pid()
    with suppress(OSError):  # the lock is valid even if the record cannot be written
        home.disk.truncate(descriptor, 0)
        home.disk.write(descriptor, f"{pid} {home.procs.read_process_start_time(pid)} {process_kind}\n".encode())
    return descriptor


def _bind_socket(home: CommHome, path: str, lock: int) -> NotifySocket:
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        probe.settimeout(1)
        # Another daemon implementation may take no lock, so check that nothing listens on the socket.
        with suppress(FileNotFoundError, ConnectionRefusedError):
            probe.connect(path)
            raise NotifySocketInUse("another notifyd listens there")
    with suppress(FileNotFoundError):
        home.disk.unlink(path)
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        listener.setblocking(False)
        listener.bind(path)
        home.disk.chmod(path, 0o600)
        listener.listen(MAX_CONNECTIONS)
        return NotifySocket(listener, path, home.disk.stat(path).st_ino, lock)
    except OSError:
        listener.close()
        raise
