"""Typing into an agent's terminal through the dashboard: a key's echo, leaving a flooded terminal, and a long paste.

The agent prints a running count of keys, so one echo is never mistaken for another. Times end when the dashboard sends
the result to its own terminal of 120 columns. The peer is the same agent alone in that terminal.
"""

import asyncio
import os
import random
import signal
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from itertools import count
from pathlib import Path

from bench.shared.fleets import SimulatedAgents
from bench.shared.measure import Figure, chain_independent_figures
from bench.shared.pane import Pane
from sot_tui.engine.service import Engine
from sot_tui.engine.terminals.row import NewTerminalSpec, Row

KEY_COUNTER_AGENT = """
import os, sys, tty
tty.setraw(0)
os.write(1, b"ready")
number = 0
while data := os.read(0, 4096):
    number += len(data)
    os.write(1, b"\\r\\x1b[Kkey %d." % number)
"""
FLOODING_AGENT = "import sys\nfor at in iter(int, 1):\n    print('\\x1b[3%dmline' % (at % 8), id(at), 'x' * 60)\n"
INPUT_SAVING_AGENT = """
import os, sys, tty
tty.setraw(0)
os.write(1, b"\\x1b[?2004hready")
with open(sys.argv[1], "ab", buffering=0) as file:
    while data := os.read(0, 65536):
        file.write(data)
"""
PASTE_BYTES = 1 << 20
_LEAVE_KEY = b"\x1d"
_ROUNDS = 60
_LEAVE_ROUNDS = 10
_PASTE_ROUNDS = 2
_EXIT_TIMEOUT_SECS = 10.0
_PAUSE_SECS = (0.02, 0.06)
_random = random.Random(0)


def figures(folder: Path) -> Iterator[Figure]:
    folder.mkdir()
    for name, text in (("counts", KEY_COUNTER_AGENT), ("floods", FLOODING_AGENT), ("saves", INPUT_SAVING_AGENT)):
        (folder / name).write_text(text)
    yield from chain_independent_figures(
        {
            "key to its echo painted, one terminal": _echo_figures(folder),
            "from a flooded terminal to the list": _flood_figures(folder),
            "a paste of 1 MiB": _paste_figures(folder),
        }
    )


def _echo_figures(folder: Path) -> Iterator[Figure]:
    command = (sys.executable, "-I", str(folder / "counts"))
    with (
        _FocusedTerminalDashboard(folder / "echo", *command) as pane,
        Pane(command, {"TERM": "xterm"}, str(folder)) as bare,
    ):
        bare.wait_for("ready")
        ours = partial(_time_echo, pane, count(1))
        theirs = partial(_time_echo, bare, count(1))
        name = "key to its echo painted, one terminal"
        yield Figure(name, ours, theirs, 1, "p99 <= 50 ms", partial(_pause, pane), _ROUNDS, "the agent alone")


def build_echo_figure(pane: Pane, label: str, name: str, numbers: Iterator[int]) -> Figure:
    """Focus the terminal `label`, which must run `KEY_COUNTER_AGENT`, and return the figure for a key's echo there."""
    _focus_terminal_by_name(pane, label, r"ready|key \d+\.")
    return Figure(name, partial(_time_echo, pane, numbers), None, 1, "p99 <= 50 ms", partial(_pause, pane), _ROUNDS)


def _time_echo(pane: Pane, numbers: Iterator[int]) -> float:
    pane.discard_output()
    began = time.perf_counter()
    pane.press(b"x")
    return pane.wait_for(rf"key {next(numbers)}\.") - began


def _flood_figures(folder: Path) -> Iterator[Figure]:
    with _FocusedTerminalDashboard(
        folder / "flood", sys.executable, "-I", str(folder / "floods"), ready_text="line"
    ) as pane:
        _time_leaving_terminal(pane)
        before = partial(_enter_terminal, pane)
        yield Figure(
            "from a flooded terminal to the list",
            partial(_time_leaving_terminal, pane),
            None,
            1,
            "p99 <= 100 ms",
            before,
            _LEAVE_ROUNDS,
        )


def _enter_terminal(pane: Pane) -> None:
    pane.discard_output()
    pane.press(b"\r")
    pane.wait_for("every other key")
    pane.drain(0.4 + _random.uniform(*_PAUSE_SECS))


def _time_leaving_terminal(pane: Pane) -> float:
    pane.discard_output()
    began = time.perf_counter()
    pane.press(_LEAVE_KEY)
    shown_at = pane.wait_for("enter type")
    pane.drain(0.2)
    return shown_at - began


def _paste_figures(folder: Path) -> Iterator[Figure]:
    saved = folder / "pasted"
    text = "".join(f"line {number}\r" for number in range(PASTE_BYTES // 11)).encode()
    text = text.ljust(PASTE_BYTES, b"x")
    with _FocusedTerminalDashboard(folder / "paste", sys.executable, "-I", str(folder / "saves"), str(saved)) as pane:

        def time_paste() -> float:
            size_before = saved.stat().st_size
            paste_size = len(text) + 12
            began = time.perf_counter()
            for offset in range(0, len(text), 1 << 12):
                chunk = text[offset : offset + (1 << 12)]
                pane.press((b"\x1b[200~" if not offset else b"") + chunk)
                pane.drain(0.0)
            pane.press(b"\x1b[201~")
            while saved.stat().st_size < size_before + paste_size:
                pane.drain(0.01)
            seconds = time.perf_counter() - began
            assert saved.read_bytes()[size_before:] == b"\x1b[200~" + text + b"\x1b[201~", (
                "the paste did not arrive intact"
            )
            return seconds

        yield Figure("a paste of 1 MiB until the agent has it", time_paste, None, 1, "<= 5000 ms", None, _PASTE_ROUNDS)


class _FocusedTerminalDashboard:
    """Opens a dashboard with one terminal that runs a command and has focus."""

    def __init__(self, folder: Path, *command: str, ready_text: str = "ready") -> None:
        folder.mkdir()
        self._fleet = SimulatedAgents(folder, 1)
        _disable_background_daemon(folder / "config")
        self._command = command
        self._ready_text = ready_text
        self._pane: Pane | None = None

    def __enter__(self) -> Pane:
        asyncio.run(self._create_terminal())
        pane = self._pane = self._fleet.open_dashboard().__enter__()
        pane.wait_for("the-row")
        pane.drain(1.5)
        _focus_terminal_by_name(pane, "the-row", self._ready_text)
        return pane

    def __exit__(self, *error: object) -> None:
        if self._pane is not None:
            self._pane.__exit__(None, None, None)
        for entry in Path("/proc").iterdir():
            if entry.name.isdecimal():
                with suppress(OSError):
                    argv = (entry / "cmdline").read_bytes().split(b"\0")
                    is_ours = any(argument.startswith(str(self._fleet.folder).encode()) for argument in argv)
                    if is_ours and argv[0].endswith(b"/sot-capsule"):
                        os.kill(int(entry.name), signal.SIGKILL)
                        self._wait_for_exit(entry)

    @staticmethod
    def _wait_for_exit(entry: Path) -> None:
        """Wait until a process has exited, so that it can write no more files."""
        deadline = time.monotonic() + _EXIT_TIMEOUT_SECS
        while entry.exists() and "Z" not in (entry / "stat").read_text().rpartition(")")[2]:
            assert time.monotonic() < deadline, f"{entry} is still running"
            time.sleep(0.02)

    async def _create_terminal(self) -> None:
        root = self._fleet.folder / "src"
        root.mkdir()
        async with Engine(self._fleet.home, self._fleet.environ) as engine:
            while engine.rows is None:  # noqa: ASYNC110  (there is no event to wait for)
                await asyncio.sleep(0.05)
            row = await engine.rows.create_terminal(NewTerminalSpec("the-row", str(root), command=self._command))
            assert isinstance(row, Row), row
            while engine.fleet.rows[row.id].phase != "ready":  # noqa: ASYNC110  (as above)
                await asyncio.sleep(0.05)


def _disable_background_daemon(config: Path) -> None:
    """Configure the dashboard to leave no daemon behind, because that would restart the terminal."""
    (config / "sot").mkdir(exist_ok=True)
    (config / "sot" / "tui.toml").write_text('on_leave = "never"\n')


def _focus_terminal_by_name(pane: Pane, label: str, ready_text: str) -> None:
    """Find a terminal by its name and focus it."""
    pane.press(f"/{label}\r".encode())
    pane.wait_for(ready_text)
    pane.press(b"\r")
    pane.wait_for("every other key")
    pane.drain(0.5)


def _pause(pane: Pane) -> None:
    pane.drain(_random.uniform(*_PAUSE_SECS))
