"""Connects standard input and output to a local daemon's socket (docs/reference/socket.md).

Scripts use this bridge, as do other machines over ssh. Standard output carries only the daemon's bytes, unbuffered. The
bridge closes as soon as either side ends. Nothing is sent until the listener is known to run as the same user. Both
directions are non-blocking, so neither can stall the other.
"""

import os
import select
lazy from _socket import socket

from sot_tui.client import rpc
lazy from sot_tui.comm.home import CommHome

CONNECT_SECS = 5.0
"""How long to keep trying while the daemon's accept queue is full."""
_CHUNK = 1 << 16
_PIPE_BUF = 4096
"""A writable pipe accepts this many bytes without blocking (POSIX PIPE_BUF)."""


def bridge_to_daemon_socket(home: CommHome, path: str, source: int = 0, target: int = 1) -> str:
    """Copy data between two descriptors and the daemon's socket until either side closes.

    Return an error message, or "" after a clean close.
    """
    connection = rpc.connect_unix_socket(home.clock, path, home.clock.monotonic() + CONNECT_SECS)
    if isinstance(connection, rpc.NoResponse):
        return connection.reason or f"{path}: nobody answers there"
    try:
        connection.setblocking(False)
        return _copy_until_closed(connection, source, target)
    except OSError as error:
        return f"{path}: {error.strerror or error}"
    finally:
        connection.close()


def _copy_until_closed(connection: socket, source: int, target: int) -> str:
    daemon = connection.fileno()
    to_daemon = b""
    to_target = b""
    while True:
        # Each direction either reads or writes. Input is read only after the previous chunk was sent, so that nothing
        # is pending at end of input.
        reading = []
        writing = []
        if to_daemon:
            writing.append(daemon)
        else:
            reading.append(source)
        if to_target:
            writing.append(target)
        else:
            reading.append(daemon)
        readable, writable, _ = select.select(reading, writing, [])
        if target in writable:
            to_target = to_target[os.write(target, to_target[:_PIPE_BUF]) :]
        if daemon in writable:
            to_daemon = to_daemon[connection.send(to_daemon) :]
        if source in readable:
            to_daemon = os.read(source, _CHUNK)
            if not to_daemon:
                return ""
        if daemon in readable:
            to_target = connection.recv(_CHUNK)
            if not to_target:
                return ""
