"""The time to select an agent, to switch to its terminal or to pass sixty, and the CPU usage of a grid of nine.

Each of the nine prints twenty coloured lines a second, so every visible line changes in each frame. The sixty are at
rest. The dashboard runs the engine itself, so its CPU usage includes the engine's, but not that of the terminal hosts.
"""

import random
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from itertools import cycle
from pathlib import Path

from bench.idle import measure_cpu_share
from bench.shared.daemon import PrivateDaemon
from bench.shared.fleets import COMMAND
from bench.shared.measure import Figure, require_kernel_file
from bench.shared.pane import Pane

SCROLLING_AGENT = r"""
import itertools, os, time
name = os.environ["SOT_WORKSPACE"]
print("\x1b]7501;state=working:app=claude-code\a")
for at in itertools.count():
    print(f"\x1b[3{1 + at % 6}m●\x1b[m {name} says \x1b[1m{at}\x1b[m", "and more " * (at % 8), flush=True)
    time.sleep(0.05 * (at > 60))
"""
_NAMES = [f"busy-{number}" for number in range(9)]
_MANY_NAMES = [f"still-{number:02}" for number in range(60)]
_STILL_AGENT = SCROLLING_AGENT.replace("0.05 * (at > 60)", "3600 * (at > 60)")
_SIZE = (200, 60)
_USUAL_SIZE = (120, 40)
_PASS_ROUNDS = 8
_LEAVE_KEY = b"\x1d"
_MOVE_ROUNDS = 32
_CPU_ROUNDS = 3
_PAUSE_SECS = (0.2, 0.25)
"""The pause before each move. If the cursor moves faster than this, no terminal opens until it stops."""
_random = random.Random(0)


def figures(folder: Path) -> Iterator[Figure]:
    require_kernel_file("/proc/self/schedstat")
    folder.mkdir()
    with _open_dashboard(folder / "nine", _NAMES, SCROLLING_AGENT, _SIZE) as pane:
        yield from _dashboard_figures(pane, "{}x{}".format(*_SIZE))
    with _open_dashboard(folder / "sixty", _MANY_NAMES, _STILL_AGENT, _USUAL_SIZE) as pane:
        passes = cycle([(b"j", _MANY_NAMES[-1]), (b"k", _MANY_NAMES[0])])
        name = "moving through {} terminals to the last one painted, {}x{}".format(len(_MANY_NAMES), *_USUAL_SIZE)
        yield Figure(name, partial(_time_passing, pane, passes), None, 1, "", partial(_pause, pane), _PASS_ROUNDS)


@contextmanager
def _open_dashboard(folder: Path, names: list[str], agent: str, size: tuple[int, int]) -> Iterator[Pane]:
    """Start these agents, and a dashboard with the first of them selected."""
    folder.mkdir()
    (folder / "prints").write_text(agent)
    daemon = PrivateDaemon(folder, dict.fromkeys(names, str(folder / "prints")))
    try:
        for name in names:
            daemon.create_terminal(name, "claude")
        daemon.wait_until_terminals_ready()
        daemon.stop_daemon()
        (folder / "config/sot/tui.toml").write_text('on_leave = "never"\n')
        with Pane([COMMAND], daemon.environ, str(folder), size) as pane:
            pane.wait_for(f"{len(names)} working")
            pane.press(b"g")
            pane.drain(2.0)
            yield pane
    finally:
        daemon.close()


def _time_passing(pane: Pane, passes: Iterator[tuple[bytes, str]]) -> float:
    """Go from one end of the list to the other. Each key is pressed once the one before has had its effect."""
    key, last = next(passes)
    began = time.perf_counter()
    for _ in _MANY_NAMES[1:]:
        pane.discard_output()
        pane.press(key)
        pane.wait_for("▌")
    return pane.wait_for(f"{last} says") - began


def _dashboard_figures(pane: Pane, size: str) -> Iterator[Figure]:
    moves = cycle([(b"j", name) for name in _NAMES[1:]] + [(b"k", name) for name in _NAMES[-2::-1]])
    move = partial(_time_selection_move, pane, moves)
    pause = partial(_pause, pane)
    yield Figure(f"selection to its terminal painted, {size}", move, None, 1, "p99 <= 100 ms", pause, _MOVE_ROUNDS)
    yield from _switch_figures(pane, size)
    pane.press(b"g" + b"+j" * len(_NAMES))  # without marks, the grid would show only six
    pane.drain(1.0)
    pane.discard_output()
    pane.press(b"w")
    for name in _NAMES:
        pane.wait_for(f"{name} says")
    pane.drain(2.0)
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
    pane.press(_click_list(2))
    pane.drain(1.0)
    by_click = partial(_time_selection_move, pane, cycle([(_click_list(0), first), (_click_list(1), second)]))
    pause = partial(_pause, pane)
    yield Figure(
        f"click in the list to that terminal painted, {size}", by_click, None, 1, "p99 <= 100 ms", pause, _MOVE_ROUNDS
    )
    leave()


def _click_list(place: int) -> bytes:
    row = place + 3  # rows count from 1, and the first two are the top bar and a heading
    return f"\x1b[<0;5;{row}M\x1b[<0;5;{row}m".encode()


def _pause(pane: Pane) -> None:
    pane.drain(_random.uniform(*_PAUSE_SECS))


def _time_selection_move(pane: Pane, moves: Iterator[tuple[bytes, str]]) -> float:
    key, name = next(moves)
    pane.discard_output()
    began = time.perf_counter()
    pane.press(key)
    return pane.wait_for(f"{name} says") - began
