"""Starts a dashboard in a tmux pane as a fork of a process that has already imported it.

Imports are half of what a start costs. A fork is a real process with its own terminal, environment, command line and
signals, but it cannot show what is imported and when. Tests of the start itself run the installed commands. So does
every test where a fork would differ: without Linux's `PR_SET_MM_MAP`, or with variables that are read during imports.
"""

import atexit
import ctypes
import json
import os
import shlex
import socket
import subprocess
import sys
import time
from functools import cache
from pathlib import Path

from tests.e2e.forks import holding

DEADLINE_SECS = 60.0
_READ_AT_START = ("PYTHON", "LD_", "TEXTUAL", "ESCDELAY")
_SERVER_ENV = {name: value for name, value in os.environ.items() if name.startswith(_READ_AT_START)}
"""Read before any test runs, because a server outlives the test that starts it."""
_PR_SET_MM, _PR_SET_MM_MAP_SIZE = 35, 15
_RELEASE_TERMINAL = (
    "import _signal, fcntl, select, termios; _signal.signal(_signal.SIGHUP, _signal.SIG_IGN); "
    "fcntl.ioctl(0, termios.TIOCNOTTY); hangup = select.poll(); hangup.register(0, 0); hangup.poll()"
)
PANE_PLACEHOLDER = f"exec {shlex.join([sys.executable, '-IS', '-c', _RELEASE_TERMINAL])}"
"""The command for a tmux pane that `start_in_pane` takes over. It gives up its terminal and keeps the pane open."""


def can_fork(env):
    """Return whether a fork would behave like a new process with this environment."""
    locale = env.get("LC_ALL") or env.get("LC_CTYPE") or env.get("LANG") or "C.UTF-8"
    return (
        sys.platform == "linux"
        and ctypes.CDLL(None).prctl(_PR_SET_MM, _PR_SET_MM_MAP_SIZE, ctypes.byref(ctypes.c_uint()), 0, 0) == 0
        and locale.endswith(".UTF-8")
        and all(_SERVER_ENV.get(name) == value for name, value in env.items() if name.startswith(_READ_AT_START))
    )


@cache
def _connect_to_server():
    ours, theirs = socket.socketpair()
    with theirs:
        server = subprocess.Popen(
            [sys.executable, "-m", "tests.forked_dashboard_server", str(theirs.fileno())],
            pass_fds=[theirs.fileno()], cwd=Path(__file__).parents[1], env={**_SERVER_ENV, "LC_CTYPE": "C.UTF-8"},
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
        )  # fmt: skip
    atexit.register(server.wait)
    atexit.register(ours.close)
    return ours


def start_in_pane(pane_pid, tty, words):
    """Run `python WORDS` in a tmux pane that runs `PANE_PLACEHOLDER`, and return the pid of the program's parent."""
    pane, deadline = Path(f"/proc/{pane_pid}"), time.monotonic() + DEADLINE_SECS
    while not _has_released_terminal(pane):
        assert time.monotonic() < deadline, "the pane's placeholder keeps its terminal"
        time.sleep(0.02)
    env = dict(os.fsdecode(entry).split("=", 1) for entry in (pane / "environ").read_bytes().split(b"\0") if entry)
    request = json.dumps({"words": words, "env": env, "cwd": os.readlink(pane / "cwd")}).encode()
    ours, theirs = socket.socketpair()
    with ours:
        with theirs, holding(request) as request_file, open(os.open(tty, os.O_RDWR | os.O_NOCTTY), "rb") as terminal:
            descriptors = [*[terminal.fileno()] * 3, request_file.fileno(), theirs.fileno()]
            socket.send_fds(_connect_to_server(), [b"!"], descriptors)
        ours.settimeout(DEADLINE_SECS)
        reply = ours.recv(16)
    assert reply, "the fork server has failed"
    return int(reply)


def _has_released_terminal(pane):
    name, _, fields = (pane / "stat").read_text().rpartition(")")
    return "(python" in name and fields.split()[4] == "0"
