"""The time from a key to the updated list, while the registry is written fifty times a second.

The peer is a Textual app that only counts keys, without any writes. It shows the cost of the terminal and Textual.
"""

import random
import subprocess
import sys
import time
from collections.abc import Iterator
from functools import partial
from itertools import count, cycle
from pathlib import Path

from bench.shared.fleets import SimulatedAgents, get_listed_name
from bench.shared.measure import BARE_TEXTUAL, Figure
from bench.shared.pane import Pane
from sot_tui.comm import registry

BARE_APP = """\
from itertools import count
from textual.app import App
from textual.widgets import Static


class Bare(App):
    def compose(self):
        yield Static("ready")

    def on_mount(self):
        self.keys = count(1)

    def on_key(self):
        self.query_one(Static).update(f"key {next(self.keys)}.")


Bare().run()
"""
"""The smallest Textual app that reacts to a key."""
_WRITES_PER_SECOND = 50
_STEPS = 15
"""How far the selection moves down before it turns back. All these lines are visible."""
_ROUNDS = 60
_SETTLE_SECS = 6.0
"""The engine and the other screens have loaded by then."""
_PAUSE_SECS = (0.02, 0.06)
_random = random.Random(0)


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the key latency for each registry size, and the write rate that was actually reached."""
    folder.mkdir()
    script = folder / "bare.py"
    script.write_text(BARE_APP)
    for handles in (100, 1000):
        fleet = SimulatedAgents(folder / str(handles), handles)
        command = [sys.executable, str(script)]
        with Pane(command, fleet.environ, str(folder)) as bare_app, fleet.open_dashboard() as pane:
            bare_app.wait_for("ready")
            pane.wait_for("Project-")
            pane.drain(_SETTLE_SECS)
            writer = _start_writer(fleet)
            try:
                began = time.perf_counter()
                before = _read_write_count(fleet)
                name = f"key to the list, {handles:,} names, {_WRITES_PER_SECOND} writes/s"
                ours = partial(_time_cursor_move, pane, _plan_cursor_moves(fleet))
                yield Figure(
                    name,
                    ours,
                    partial(_time_bare_app_key, bare_app, count(1)),
                    1,
                    "p99 <= 100 ms",
                    partial(_pause, pane),
                    _ROUNDS,
                    BARE_TEXTUAL,
                )
                rate = (_read_write_count(fleet) - before) / (time.perf_counter() - began)
                yield Figure(
                    "writes to the address book meanwhile",
                    partial(float, rate),
                    None,
                    1,
                    "",
                    rounds=2,
                    sample_unit="/s",
                )
            finally:
                writer.communicate()


def _plan_cursor_moves(fleet: SimulatedAgents) -> Iterator[tuple[bytes, str]]:
    """Return endless keys, each with the agent that it selects. Working and waiting agents are on top."""
    working = sorted(fleet.handles[1::5] + fleet.handles[3::5])[: _STEPS + 1]
    down = [(b"j", handle) for handle in working[1:]]
    up = [(b"k", handle) for handle in reversed(working[:-1])]
    return cycle(down + up)


def _time_cursor_move(pane: Pane, moves: Iterator[tuple[bytes, str]]) -> float:
    key, handle = next(moves)
    pane.discard_output()
    began = time.perf_counter()
    pane.press(key)
    return pane.wait_for(f"▌[●◌] {get_listed_name(handle)}") - began


def _time_bare_app_key(bare_app: Pane, numbers: Iterator[int]) -> float:
    _pause(bare_app)
    bare_app.discard_output()
    began = time.perf_counter()
    bare_app.press(b"j")
    return bare_app.wait_for(rf"key {next(numbers)}\.") - began


def _pause(pane: Pane) -> None:
    pane.drain(_random.uniform(*_PAUSE_SECS))


def _start_writer(fleet: SimulatedAgents) -> subprocess.Popen[bytes]:
    return subprocess.Popen(
        [sys.executable, "-m", "bench.shared.writer", fleet.home.path, str(_WRITES_PER_SECOND)],
        cwd=Path(__file__).parents[1],
        stdin=subprocess.PIPE,
    )


def _read_write_count(fleet: SimulatedAgents) -> int:
    current = registry.read_registry(fleet.home)
    assert isinstance(current, registry.Registry)
    return int(current.entries_by_handle[max(current.entries_by_handle)].get("writes", 0))
