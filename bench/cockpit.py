"""The time to select an agent or to switch to its terminal, and the CPU usage of a grid of nine busy terminals.

Each agent prints twenty coloured lines a second, so every visible line changes in each frame. The dashboard runs the
engine itself, so its CPU usage includes the engine's, but not that of the terminal hosts.
"""

from __future__ import annotations

import random
import time
from functools import partial
from itertools import cycle
from typing import TYPE_CHECKING

from bench.idle import measure_cpu_share
from bench.shared.daemon import PrivateDaemon
from bench.shared.fleets import COMMAND
from bench.shared.measure import Figure, require_kernel_file
from bench.shared.pane import Pane

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

SCROLLING_AGENT = r"""
import itertools, os, time
name = os.environ["SOT_WORKSPACE"]
print("\x1b]7501;state=working:app=claude-code\a")
for at in itertools.count():
    print(f"\x1b[3{1 + at % 6}m●\x1b[m {name} says \x1b[1m{at}\x1b[m", "and more " * (at % 8), flush=True)
    time.sleep(0.05 * (at > 60))
"""
_NAMES = [f"busy-{number}" for number in range(9)]
_SIZE = (200, 60)
_LEAVE_KEY = b"\x1d"
_MOVE_ROUNDS = 32
_CPU_ROUNDS = 3
_PAUSE_SECS = (0.2, 0.25)
"""The pause before each move. If the cursor moves faster than this, no terminal opens until it stops."""
_random = random.Random(0)


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the figures, in a large window."""
    require_kernel_file("/proc/self/schedstat")
    folder.mkdir()
    (folder / "scrolls").write_text(SCROLLING_AGENT)
    daemon = PrivateDaemon(folder, dict.fromkeys(_NAMES, str(folder / "scrolls")))
    try:
        for name in _NAMES:
            daemon.create_terminal(name, "claude")
        daemon.wait_until_terminals_ready()
        daemon.stop_daemon()
        (folder / "config/sot/tui.toml").write_text('on_leave = "never"\n')
        with Pane([COMMAND], daemon.environ, str(folder), _SIZE) as pane:
            yield from _dashboard_figures(pane, "{}x{}".format(*_SIZE))
    finally:
        daemon.close()


def _dashboard_figures(pane: Pane, size: str) -> Iterator[Figure]:
    pane.wait_for(f"{len(_NAMES)} working")
    pane.press(b"g")
    pane.drain(2.0)
    moves = cycle([(b"j", name) for name in _NAMES[1:]] + [(b"k", name) for name in _NAMES[-2::-1]])
    move = partial(_time_selection_move, pane, moves)
    pause = partial(_pause, pane)
    yield Figure(f"selection to its terminal painted, {size}", move, None, 1, "p99 <= 100 ms", pause, _MOVE_ROUNDS)
    yield from _switch_figures(pane, size)
    pane.discard_output()
    pane.press(b"w")
    for name in _NAMES:
        pane.wait_for(f"{name} says")
    grid_name = f"wall of {len(_NAMES)} busy terminals, {size}, of a core"
    yield Figure(grid_name, partial(measure_cpu_share, pane), None, 1, "", rounds=_CPU_ROUNDS, sample_unit="%")


def _switch_figures(pane: Pane, size: str) -> Iterator[Figure]:
    """Yield the time from the key or the click that switches terminals to the other terminal's output."""
    first, second = _NAMES[:2]

    def leave() -> None:
        pane.press(_LEAVE_KEY)
        _pause(pane)

    pane.press(b"g\r" + _LEAVE_KEY + b"j\r")
    pane.drain(2.0)
    by_key = partial(_time_selection_move, pane, cycle([(b"-", first), (b"-", second)]))
    yield Figure(f"key to the previous terminal painted, {size}", by_key, None, 1, "p99 <= 100 ms", leave, _MOVE_ROUNDS)
    pane.press(_click_rail(2))
    pane.drain(1.0)
    by_click = partial(_time_selection_move, pane, cycle([(_click_rail(0), first), (_click_rail(1), second)]))
    pause = partial(_pause, pane)
    yield Figure(
        f"click in the rail to that terminal painted, {size}", by_click, None, 1, "p99 <= 100 ms", pause, _MOVE_ROUNDS
    )
    leave()


def _click_rail(place: int) -> bytes:
    row = place + 2  # rows count from 1, and the first is the top bar
    return f"\x1b[<0;5;{row}M\x1b[<0;5;{row}m".encode()


def _pause(pane: Pane) -> None:
    pane.drain(_random.uniform(*_PAUSE_SECS))


def _time_selection_move(pane: Pane, moves: Iterator[tuple[bytes, str]]) -> float:
    key, name = next(moves)
    pane.discard_output()
    began = time.perf_counter()
    pane.press(key)
    return pane.wait_for(f"{name} says") - began
