"""Starts a dashboard in a tmux pane as a fork of a process that has already imported it.

Imports are half of what a start costs. A fork is a real process with its own terminal, environment, command line and
signals, but it cannot show what is imported and when. Tests of the start itself run the installed commands. So does
every test where a fork would differ: without Linux's `PR_SET_MM_MAP`, or with variables that are read during imports.
"""

import os
import shlex
import sys
import time
from pathlib import Path

from tests.support.forking import client

DEADLINE_SECS = 60.0
_RELEASE_TERMINAL = (
    "import _signal, fcntl, select, termios; _signal.signal(_signal.SIGHUP, _signal.SIG_IGN); "
    "fcntl.ioctl(0, termios.TIOCNOTTY); hangup = select.poll(); hangup.register(0, 0); hangup.poll()"
)
PANE_PLACEHOLDER = f"exec {shlex.join([sys.executable, '-IS', '-c', _RELEASE_TERMINAL])}"
"""The command for a tmux pane that `start_in_pane` takes over. It gives up its terminal and keeps the pane open."""


def can_fork(env):
    """Return whether a fork would behave like a new process with this environment."""
    return client.find_server("dashboard", env) is not None


def start_in_pane(pane_pid, tty, words):
    """Run `python WORDS` in a tmux pane that runs `PANE_PLACEHOLDER`, and return the pid of the program's parent."""
    pane = Path(f"/proc/{pane_pid}")
    deadline = time.monotonic() + DEADLINE_SECS
    while not _has_released_terminal(pane):
        assert time.monotonic() < deadline, "the pane's placeholder keeps its terminal"
        time.sleep(0.02)
    env = dict(os.fsdecode(entry).split("=", 1) for entry in (pane / "environ").read_bytes().split(b"\0") if entry)
    request = {"program": sys.executable, "argv": [sys.executable, *words], "in_pane": True}
    request |= {"env": env, "cwd": os.readlink(pane / "cwd")}
    with open(os.open(tty, os.O_RDWR | os.O_NOCTTY), "rb") as terminal:
        status = client.request_fork(client.find_server("dashboard", env), [terminal.fileno()] * 3, **request)
    with status:
        status.settimeout(DEADLINE_SECS)
        while (reply := status.recv(32)).startswith(b"exit"):  # of the first of the two forks
            pass
    assert reply, "the fork server has failed"
    return int(reply.split()[1])


def _has_released_terminal(pane):
    name, _, fields = (pane / "stat").read_text().rpartition(")")
    return "(python" in name and fields.split()[4] == "0"
