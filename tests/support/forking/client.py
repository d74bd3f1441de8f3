"""Starts the fork servers of this test process, and sends them requests."""

import atexit
import json
import os
import socket
import subprocess
import sys
import threading
from pathlib import Path

from tests.support.forking import server as server_program

_READ_AT_START = {"commands": ("PYTHON", "LD_"), "dashboard": ("PYTHON", "LD_", "TEXTUAL", "ESCDELAY")}
"""For each server, the prefixes of the variables that are read before it forks."""
_FIRST_ENVIRON = dict(os.environ)
"""Read before any test runs, because a server outlives the test that starts it."""
_start_lock = threading.Lock()
_servers = {}


def find_server(kind, environ):
    """Return the socket of the `commands` or `dashboard` server, or None if a fork would differ from a new process."""
    locale = environ.get("LC_ALL") or environ.get("LC_CTYPE") or environ.get("LANG") or "C.UTF-8"
    if (
        sys.platform != "linux"
        or not locale.upper().endswith(("UTF-8", "UTF8"))
        or not _select_startup_variables(kind, environ).items() <= _FIRST_ENVIRON.items()
    ):
        return None
    with _start_lock:
        if kind not in _servers:
            _servers[kind] = _start_server(kind)
        return _servers[kind]


def use_running_server(kind, server):
    """Send this process's requests to the server that forked it, instead of starting another."""
    _servers[kind] = server


def request_fork(server, streams, **request):
    """Ask for a fork with these three descriptors. Return a socket that receives `pid N`, and later `exit N`."""
    request["umask"] = int(Path("/proc/self/status").read_bytes().split(b"Umask:")[1].split()[0], 8)
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with theirs:
        socket.send_fds(server, [json.dumps(request, default=os.fsdecode).encode()], [*streams, theirs.fileno()])
    return ours


def _select_startup_variables(kind, environ):
    return {name: value for name, value in environ.items() if name.startswith(_READ_AT_START[kind])}


def _start_server(kind):
    """Return the new server's socket, or None if this kernel lacks what it needs."""
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with theirs:
        server = subprocess.Popen(
            [sys.executable, "-P", server_program.__file__, kind], cwd="/",
            env={**_select_startup_variables(kind, _FIRST_ENVIRON), "LANG": "C.UTF-8"},
            stdin=theirs, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
        )  # fmt: skip
    atexit.register(server.wait)
    atexit.register(server.kill)
    atexit.register(ours.close)
    return ours if ours.recv(1) else None
