"""A step of the selection until that agent's terminal is painted; what the wall takes with nine busy terminals.

Each agent prints twenty coloured lines a second, so every line in sight is another one in each frame. The dashboard
runs the rows itself: its share holds the engine's, but not that of the capsules.
"""

from __future__ import annotations

import random
import time
from functools import partial
from itertools import cycle
from typing import TYPE_CHECKING

from bench.idle import share
from bench.shared.daemon import Box
from bench.shared.fleets import COMMAND
from bench.shared.measure import Figure, needs
from bench.shared.pane import Pane

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

SCROLLS = r"""
import itertools, os, time
name = os.environ["SOT_WORKSPACE"]
print("\x1b]7501;state=working:app=claude-code\a")
for at in itertools.count():
    print(f"\x1b[3{1 + at % 6}m●\x1b[m {name} says \x1b[1m{at}\x1b[m", "and more " * (at % 8), flush=True)
    time.sleep(0.05 * (at > 60))
"""
_NAMES = [f"busy-{number}" for number in range(9)]
_SIZE = (200, 60)
_STEPS, _SHARES = 32, 3
_REST_SECS = (0.2, 0.25)
"""Before each step; a cursor that moves on sooner than this opens no terminal until it rests."""
_random = random.Random(0)


def figures(folder: Path) -> Iterator[Figure]:
    """Yield both figures, in a large window."""
    needs("/proc/self/schedstat")
    folder.mkdir()
    (folder / "scrolls").write_text(SCROLLS)
    box = Box(folder, dict.fromkeys(_NAMES, str(folder / "scrolls")))
    try:
        for name in _NAMES:
            box.make(name, "claude")
        box.until_ready()
        box.leave()
        (folder / "config/sot/tui.toml").write_text('on_leave = "never"\n')
        with Pane([COMMAND], box.environ, str(folder), _SIZE) as pane:
            yield from _in_window(pane, "{}x{}".format(*_SIZE))
    finally:
        box.close()


def _in_window(pane: Pane, size: str) -> Iterator[Figure]:
    pane.until(f"{len(_NAMES)} working")
    pane.press(b"g")
    pane.drain(2.0)
    path = cycle([(b"j", name) for name in _NAMES[1:]] + [(b"k", name) for name in _NAMES[-2::-1]])
    step, rest = partial(_step, pane, path), partial(_rest, pane)
    yield Figure(f"selection to its terminal painted, {size}", step, None, 1, "p99 <= 100 ms", rest, _STEPS)
    pane.forget()
    pane.press(b"w")
    for name in _NAMES:
        pane.until(f"{name} says")
    wall = f"wall of {len(_NAMES)} busy terminals, {size}, of a core"
    yield Figure(wall, partial(share, pane), None, 1, "", rounds=_SHARES, sample_unit="%")


def _rest(pane: Pane) -> None:
    pane.drain(_random.uniform(*_REST_SECS))


def _step(pane: Pane, path: Iterator[tuple[bytes, str]]) -> float:
    key, name = next(path)
    pane.forget()
    began = time.perf_counter()
    pane.press(key)
    return pane.until(f"{name} says") - began
