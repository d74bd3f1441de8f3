"""Creates, probes and removes the control socket's file.

The daemon starts only if this account owns the socket's folders and no other account can enter them
(docs/reference/socket.md). A socket that accepts a connection belongs to a live daemon and is never replaced. One that
refuses connections is stale, and only the holder of the daemon lock removes it. The socket has mode 0600 from its
creation. The synchronous functions here do blocking I/O.
"""

import asyncio
import errno
import os
import socket
import stat
import sys
from collections.abc import Awaitable
from contextlib import suppress
from enum import Enum

from sot_tui.base.disk import FILE_MODE
from sot_tui.base.errors import RefusedError, SotError
from sot_tui.base.records import Record
from sot_tui.client import endpoints
lazy from sot_tui.comm.home import CommHome

BACKLOG = 1024
"""The listen backlog. Beyond it, many clients believe that their connection is open when it is not."""


class ControlSocketState(Enum):
    """Whether the socket path is unused, stale, or served by a live daemon."""

    NOTHING = "nothing"
    STALE = "a socket that nobody listens on"
    LIVE = "a daemon"


class ControlSocketListener(Record):
    """A listening socket, with its path and the device and inode of its file."""

    socket: socket.socket
    path: str
    file_id: tuple[int, int]


def probe_socket(home: CommHome, path: str) -> ControlSocketState:
    """Check whether a daemon listens at a path. Raises RefusedError if the file is not a socket or cannot be probed."""
    try:
        is_socket = stat.S_ISSOCK(home.disk.stat(path).st_mode)
    except FileNotFoundError:
        return ControlSocketState.NOTHING
    except OSError as error:
        raise RefusedError(f"{path} could not be looked at: {error.strerror}") from error
    if not is_socket:
        raise RefusedError(f"there is something at {path} that is no socket; refusing to start on it")
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        probe.setblocking(False)
        try:
            probe.connect(path)
        except BlockingIOError:
            return ControlSocketState.LIVE  # its backlog is full
        except ConnectionRefusedError:
            return ControlSocketState.STALE
        except FileNotFoundError:
            return ControlSocketState.NOTHING
        except OSError as error:
            raise RefusedError(f"{path} could not be looked at: {error.strerror}") from error
    return ControlSocketState.LIVE


def open_control_socket(home: CommHome, path: str) -> ControlSocketListener:
    """Bind and listen at a path; raises RefusedError on failure. The caller must hold the daemon lock."""
    folder = os.path.dirname(path)
    if _is_in_default_socket_folder(path):
        _make_private_folder(home, os.path.dirname(folder))
    _make_private_folder(home, folder)
    state = probe_socket(home, path)
    if state is ControlSocketState.LIVE:
        raise RefusedError(format_in_use_error(path))
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        if state is ControlSocketState.STALE:
            home.disk.unlink(path)
        # Do not use the umask: it is process-wide, and other threads may be creating folders.
        if sys.platform == "linux":
            os.fchmod(listener.fileno(), FILE_MODE)
        listener.bind(path)
        home.disk.chmod(path, FILE_MODE)
        listener.listen(BACKLOG)
        listener.setblocking(False)
        file_stat = home.disk.stat(path)
    except OSError as error:
        listener.close()
        raise RefusedError(f"{path}: could not listen there: {error.strerror or error}") from error
    return ControlSocketListener(listener, path, (file_stat.st_dev, file_stat.st_ino))


async def await_listener_or_close_on_cancel(
    home: CommHome, in_thread: Awaitable[ControlSocketListener]
) -> ControlSocketListener:
    """Return the listening socket that `in_thread` opens. If cancelled, close it so that it does not leak."""
    listening = asyncio.ensure_future(in_thread)
    try:
        return await asyncio.shield(listening)
    except asyncio.CancelledError:
        with suppress(SotError, OSError):
            close_control_socket(home, await listening)
        raise


async def accept_connection(listener: socket.socket) -> socket.socket:
    """Accept the next connection. Replaces asyncio's `sock_accept`, which can lose a connection when cancelled."""
    loop = asyncio.get_running_loop()
    readable = asyncio.Event()
    while True:
        with suppress(BlockingIOError):
            return listener.accept()[0]
        readable.clear()
        loop.add_reader(listener, readable.set)
        try:
            await readable.wait()
        finally:
            loop.remove_reader(listener)


def format_in_use_error(path: str) -> str:
    """Return the error message for a socket that another daemon is listening on (docs/reference/socket.md)."""
    return (
        f"another daemon is already listening on {path}; refusing to start on its socket (stop that daemon first, or "
        "pass a different --socket)"
    )


def owns_socket_file(home: CommHome, listener: ControlSocketListener) -> bool:
    """Return whether the file at the socket's path is still the one that this listener bound."""
    try:
        file_stat = home.disk.stat(listener.path)
    except OSError:
        return False
    return (file_stat.st_dev, file_stat.st_ino) == listener.file_id


def close_control_socket(home: CommHome, listener: ControlSocketListener) -> None:
    """Close the socket, and remove its file unless another socket has replaced it."""
    listener.socket.close()
    if owns_socket_file(home, listener):
        with suppress(OSError):  # the next daemon will find the socket stale
            home.disk.unlink(listener.path)


def _is_in_default_socket_folder(path: str) -> bool:
    """Return whether the socket is in a folder named `sessions`, as it is by default.

    The caller uses this to decide whether to create two levels of folders or only the socket's own.
    """
    return os.path.basename(os.path.dirname(path)) == "sessions"


def _make_private_folder(home: CommHome, folder: str) -> None:
    try:
        home.disk.mkdir(folder)
    except FileExistsError:
        pass
    except OSError as error:
        reason = "there is no such folder" if error.errno == errno.ENOENT else error.strerror
        raise RefusedError(f"{folder} could not be made: {reason}") from error
    if not endpoints.is_private_dir(home, folder):
        raise RefusedError(f"{folder} is not a folder that only this account can open; refusing to listen there")
