"""Rows beside panes of tmux, which a person would take instead: their memory, and how soon a build log is through.

Each has two thousand lines behind its screen, as tmux keeps by itself. Memory is what the machine spends on the
processes that keep the screens: ours has one for each row, tmux one for all panes. What runs inside counts for neither.
"""

from __future__ import annotations

import base64
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
import uuid
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, Any

from bench.shared.measure import Figure, needs

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

LOGS = r"""
import sys
def log(lines):
    sys.stdout.write("".join(f"\x1b[3{at % 8}mline {at}\x1b[m of what a build says\n" for at in range(lines)))
log(3000)
for number in range(1, 10**9):
    print("ready", flush=True)
    sys.stdin.readline()
    log(30_000)
    print(f"through {number}.", flush=True)
"""
_ROWS = 10
_ROUNDS = 5
_LATEST_SECS = 60


class Row:
    """A capsule, and a lane to it."""

    def __init__(self, folder: Path, *argv: str) -> None:
        folder.mkdir(parents=True)
        words = [str(folder), "--run", str(uuid.uuid4()), "--cols", "80", "--lines", "24", "--", *argv]
        done = subprocess.run(
            [f"{os.path.dirname(sys.executable)}/sot-capsule", "-E", "-P", "-m", "sot_tui.engine.rows.capsule", *words],
            executable=sys.executable,
            capture_output=True,
            stdin=subprocess.DEVNULL,
            start_new_session=True,
            check=True,
        )
        self.pid = int(json.loads(done.stdout)["pid"])
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self._socket.connect(f"{folder}/lane.sock")
        self._lines = self._socket.makefile("rb")
        self.ask("hello", lane=1)

    def ask(self, op: str, **more: Any) -> dict[str, Any]:
        """Ask, and return the answer."""
        self._socket.sendall(json.dumps({"id": 1, "op": op, **more}).encode() + b"\n")
        said: dict[str, Any] = json.loads(self._lines.readline())
        return said

    def close(self) -> None:
        """End it."""
        self._lines.close()
        self._socket.close()
        with suppress(ProcessLookupError):
            os.kill(self.pid, signal.SIGKILL)


@contextmanager
def _row(folder: Path, *argv: str) -> Iterator[Row]:
    row = Row(folder, *argv)
    try:
        yield row
    finally:
        row.close()


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the memory of ten, and the time of a log of a megabyte."""
    needs("/proc/self/smaps_rollup")
    folder.mkdir()
    command = (sys.executable, "-I", "-c", LOGS)
    with ExitStack() as stack:
        rows = [stack.enter_context(_row(folder / "workspaces" / f"ws-{at}", *command)) for at in range(_ROWS)]
        for row in rows:
            _until(partial(_shown, row), "ready")
        ours = partial(_pss_mb, [row.pid for row in rows])
        through = partial(_through, partial(_enter, rows[0]), partial(_shown, rows[0]), count(1))
        theirs, their_through = None, None
        if shutil.which("tmux"):
            tmux = stack.enter_context(_server(folder, command))
            theirs = partial(_pss_mb, [int(tmux("display-message", "-p", "#{pid}"))])
            shown = partial(tmux, "capture-pane", "-p", "-t", ":0")
            their_through = partial(_through, partial(tmux, "send-keys", "-t", ":0", "Enter"), shown, count(1))
        yield Figure(
            f"memory of {_ROWS} terminals, history full", ours, theirs, 1, "", rounds=2, peer="tmux", sample_unit="MB"
        )
        yield Figure("a log of 1 MB through a terminal", through, their_through, 1, "", rounds=_ROUNDS, peer="tmux")


@contextmanager
def _server(folder: Path, command: tuple[str, ...]) -> Iterator[Callable[..., str]]:
    """Yield what asks a tmux server with so many panes, each in a window of its own."""

    def tmux(*words: str) -> str:
        asked = ["tmux", "-S", str(folder / "tmux.sock"), "-f", "/dev/null", *words]
        return subprocess.run(asked, check=True, stdout=subprocess.PIPE, text=True).stdout

    tmux("new-session", "-d", "-x", "80", "-y", "24", *command)
    try:
        for _ in range(_ROWS - 1):
            tmux("new-window", "-d", *command)
        for at in range(_ROWS):
            _until(partial(tmux, "capture-pane", "-p", "-t", f":{at}"), "ready")
        yield tmux
    finally:
        tmux("kill-server")


def _pss_mb(pids: list[int]) -> float:
    """Return the memory of some processes, in MB: what several share counts once."""
    texts = (Path(f"/proc/{pid}/smaps_rollup").read_text() for pid in pids)
    kib = sum(int(line.split()[1]) for text in texts for line in text.splitlines() if line.startswith("Pss:"))
    return kib * 1024 / 1e6


def _enter(row: Row) -> None:
    row.ask("type", data_b64=base64.b64encode(b"\n").decode())


def _shown(row: Row) -> str:
    return json.dumps(row.ask("snapshot", since=-1)["rows"])


def _through(enter: Callable[[], object], shown: Callable[[], str], numbers: Iterator[int]) -> float:
    """Return the seconds from Enter to the end of a log on the screen."""
    began = time.perf_counter()
    enter()
    _until(shown, f"through {next(numbers)}.")
    return time.perf_counter() - began


def _until(shown: Callable[[], str], text: str) -> None:
    deadline = time.monotonic() + _LATEST_SECS
    while text not in shown():
        if time.monotonic() > deadline:
            raise TimeoutError(f"{text!r} never came")
        time.sleep(0.002)
