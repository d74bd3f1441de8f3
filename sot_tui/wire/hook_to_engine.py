"""The way from a waiting hook to the one engine that may answer it (docs/doors.md).

Whoever listens there decides about permissions. So no variable of ours says where that is, and nothing is sent before
the kernel has shown that the listener is of this account and holds the engine's lock. Where the kernel does not list
its locks (macOS), the door stays closed.
"""

from __future__ import annotations

import os

from sot_tui.base import paths, peers, processes
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from _socket import socket
    from collections.abc import Mapping

    from sot_tui.comm.home import Home

LINE_BYTES = 1 << 21
"""Bytes of the one line that each side sends: the request, and what the hook is to print."""
TAKEN = b"taken\n"
"""What the hook says when its dialog was still open, and it has printed the answer."""
PROMPT_CHANNEL = b'{"channel":"prompts"}\n'
"""The first line of a connection that waits for the user's prompts, and asks nothing."""
CONNECT_SECS = 2.0


def state_of(pid: int, environ: Mapping[str, str]) -> Mapping[str, str]:
    """Return an environment that leads to a process's engine: that of its capsule, else the account's default one."""
    for other in processes.above(pid):
        words = processes.words_of(other)
        if words and os.path.basename(words[0]) == "sot-capsule":
            row = next((word for word in words[1:] if "/sot/workspaces/" in word), "")
            return {"XDG_STATE_HOME": row.rpartition("/sot/workspaces/")[0] + "/"}
    return environ


def connect(home: Home, environ: Mapping[str, str]) -> socket | None:
    """Return a connection to the engine of a state root; None when it is not proved to be there."""
    from sot_tui.wire import client, daemon_lock  # noqa: PLC0415  (most hooks only ask where the state is)

    path = paths.door_socket(paths.own_state(environ))
    connection = client.connected(home.clock, path, home.clock.monotonic() + CONNECT_SECS)
    if isinstance(connection, str):
        return None
    try:
        if daemon_lock.holds(home, peers.process_of(connection), paths.daemon_lock(environ)):
            return connection
    except OSError:
        pass
    connection.close()
    return None
