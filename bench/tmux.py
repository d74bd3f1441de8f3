"""Our terminals compared with tmux panes: their memory, and how fast a build log passes through.

Each has 2,000 lines of history, tmux's default. Memory covers the processes that hold the screens: we have one for each
terminal, and tmux has one for all panes. The programs inside count for neither.
"""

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
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

from bench.shared.measure import Figure, read_memory_mb, require_kernel_file

BUILD_LOG_SCRIPT = r"""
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
_TERMINALS = 10
_ROUNDS = 5
_TIMEOUT_SECS = 60


class TerminalHost:
    """A running terminal host process, and a connection to its socket."""

    def __init__(self, folder: Path, *argv: str) -> None:
        folder.mkdir(parents=True)
        arguments = [str(folder), "--run", str(uuid.uuid4()), "--cols", "80", "--lines", "24", "--", *argv]
        result = subprocess.run(
            [
                f"{os.path.dirname(sys.executable)}/sot-capsule",
                "-E",
                "-P",
                "-m",
                "sot_tui.engine.rows.capsule",
                *arguments,
            ],
            executable=sys.executable,
            capture_output=True,
            stdin=subprocess.DEVNULL,
            start_new_session=True,
            check=True,
        )
        self.pid = int(json.loads(result.stdout)["pid"])
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self._socket.connect(f"{folder}/lane.sock")
        self._lines = self._socket.makefile("rb")
        self.send_request("hello", lane=1)

    def send_request(self, op: str, **fields: Any) -> dict[str, Any]:
        self._socket.sendall(json.dumps({"id": 1, "op": op, **fields}).encode() + b"\n")
        response: dict[str, Any] = json.loads(self._lines.readline())
        return response

    def close(self) -> None:
        self._lines.close()
        self._socket.close()
        with suppress(ProcessLookupError):
            os.kill(self.pid, signal.SIGKILL)


@contextmanager
def _run_terminal_host(folder: Path, *argv: str) -> Iterator[TerminalHost]:
    host = TerminalHost(folder, *argv)
    try:
        yield host
    finally:
        host.close()


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the memory of ten terminals, and the time for a log of one megabyte."""
    require_kernel_file("/proc/self/smaps_rollup")
    folder.mkdir()
    command = (sys.executable, "-I", "-c", BUILD_LOG_SCRIPT)
    with ExitStack() as stack:
        hosts = [
            stack.enter_context(_run_terminal_host(folder / "workspaces" / f"ws-{number}", *command))
            for number in range(_TERMINALS)
        ]
        for host in hosts:
            _wait_for_text(partial(_read_screen, host), "ready")
        ours = partial(read_memory_mb, [host.pid for host in hosts])
        our_log_time = partial(
            _time_build_log, partial(_press_enter, hosts[0]), partial(_read_screen, hosts[0]), count(1)
        )
        theirs = None
        their_log_time = None
        if shutil.which("tmux"):
            tmux = stack.enter_context(_run_tmux_server(folder, command))
            theirs = partial(read_memory_mb, [int(tmux("display-message", "-p", "#{pid}"))])
            read_screen = partial(tmux, "capture-pane", "-p", "-t", ":0")
            their_log_time = partial(
                _time_build_log, partial(tmux, "send-keys", "-t", ":0", "Enter"), read_screen, count(1)
            )
        yield Figure(
            f"memory of {_TERMINALS} terminals, history full",
            ours,
            theirs,
            1,
            "",
            rounds=2,
            peer="tmux",
            sample_unit="MB",
        )
        yield Figure(
            "a log of 1 MB through a terminal", our_log_time, their_log_time, 1, "", rounds=_ROUNDS, peer="tmux"
        )


@contextmanager
def _run_tmux_server(folder: Path, command: tuple[str, ...]) -> Iterator[Callable[..., str]]:
    """Start a tmux server with one window for each terminal, and yield a function that runs tmux commands on it."""

    def tmux(*arguments: str) -> str:
        argv = ["tmux", "-S", str(folder / "tmux.sock"), "-f", "/dev/null", *arguments]
        return subprocess.run(argv, check=True, stdout=subprocess.PIPE, text=True).stdout

    tmux("new-session", "-d", "-x", "80", "-y", "24", *command)
    try:
        for _ in range(_TERMINALS - 1):
            tmux("new-window", "-d", *command)
        for number in range(_TERMINALS):
            _wait_for_text(partial(tmux, "capture-pane", "-p", "-t", f":{number}"), "ready")
        yield tmux
    finally:
        tmux("kill-server")


def _press_enter(host: TerminalHost) -> None:
    host.send_request("type", data_b64=base64.b64encode(b"\n").decode())


def _read_screen(host: TerminalHost) -> str:
    return json.dumps(host.send_request("snapshot", since=-1)["rows"])


def _time_build_log(press_enter: Callable[[], object], read_screen: Callable[[], str], numbers: Iterator[int]) -> float:
    """Return the seconds from pressing Enter until the end of the log is on the screen."""
    began = time.perf_counter()
    press_enter()
    _wait_for_text(read_screen, f"through {next(numbers)}.")
    return time.perf_counter() - began


def _wait_for_text(read_screen: Callable[[], str], text: str) -> None:
    deadline = time.monotonic() + _TIMEOUT_SECS
    while text not in read_screen():
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out waiting for {text!r}")
        time.sleep(0.002)
