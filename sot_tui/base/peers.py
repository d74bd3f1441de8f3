"""Identifies the user and process at the other end of a socket.

Servers drop a peer that belongs to another OS account before reading from it, and clients send nothing to such a
listener. The kernel records the account at connect or listen time, so the peer cannot change it later.
"""

import errno
import os
import struct
import sys
from typing import Protocol
lazy import _socket

from sot_tui.base.process_backends import procfs

OTHER_USER_MESSAGE = "not connecting: another OS account listens on this socket"
_MACOS_PEER = (0, 1)
"""macOS: SOL_LOCAL and LOCAL_PEERCRED, which `socket` does not name (sys/un.h)."""
_MACOS_PEER_PID = (0, 2)
"""macOS: SOL_LOCAL and LOCAL_PEERPID, as above."""


class SocketLike(Protocol):
    """Any socket or socket wrapper that has `getsockopt`."""

    def getsockopt(self, level: int, option: int, length: int, /) -> bytes: ...


def get_peer_uid(connection: SocketLike) -> int:
    """Return the peer's user id. Raises OSError if the socket is closed."""
    if sys.platform == "darwin":
        return int(struct.unpack_from("II", connection.getsockopt(*_MACOS_PEER, 128))[1])
    data = connection.getsockopt(_socket.SOL_SOCKET, _socket.SO_PEERCRED, struct.calcsize("3i"))
    return int(struct.unpack("3i", data)[1])


def get_peer_pid(connection: SocketLike) -> int:
    """Return the peer's pid, or 0 if it is in another pid namespace. Raises OSError if the socket is closed."""
    if sys.platform == "darwin":
        return int(struct.unpack_from("i", connection.getsockopt(*_MACOS_PEER_PID, 4))[0])
    data = connection.getsockopt(_socket.SOL_SOCKET, _socket.SO_PEERCRED, struct.calcsize("3i"))
    return int(struct.unpack("3i", data)[0])


class OtherUserError(PermissionError):
    """A socket's peer runs as another OS user."""


def is_peer_same_user(connection: SocketLike) -> bool:
    """Return whether the peer runs as the same OS user as this process."""
    return get_peer_uid(connection) == os.geteuid()


def require_peer_is_same_user(connection: SocketLike) -> None:
    """Raise OSError unless the peer runs as the same OS user. Call this before sending or reading anything."""
    if not is_peer_same_user(connection):
        raise OtherUserError(errno.EACCES, OTHER_USER_MESSAGE)


def is_loopback_peer_other_user(caller: tuple[str, int], listener: tuple[str, int]) -> bool:
    """Return whether a loopback TCP client belongs to another user, according to Linux's socket table.

    Root does not count as another user, because it may be forwarding the connection for anyone. On macOS, which has no
    such table, the result is always False (docs/guide/security.md).
    """
    return any(owner not in {0, os.geteuid()} for owner in procfs.find_tcp_socket_owners(caller, listener))
