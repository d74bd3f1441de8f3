"""The terminal on every recording, from the first byte to a screen read after every event, and what it takes of memory.

Below it stock pyte, read in two ways: a copy of all its cells, as a snapshot holds them, and its own `display`. Above
it Ghostty's core, by its binding: `pip install --group peers`. `python -m bench.terminal` prints the profile.
"""

from __future__ import annotations

import cProfile
import importlib.util
import json
import pstats
import re
import subprocess
import sys
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import pyte

from bench.shared.measure import Figure, needs
from sot_tui.wake.terminal import TerminalEmulator

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

_RECORDINGS = Path(__file__).parent.parent / "tests" / "data" / "recordings"
_EACH = 8
"""Of the recordings, each so many-th is fed: stock pyte takes a minute for all of them."""
_ROUNDS = 5
_WEIGHT = """
import re, sys
{use}
text = open("/proc/self/smaps_rollup").read()
print(*(sum(map(int, re.findall(rf"^{{name}}: *(\\d+)", text, re.M))) for name in ("Rss", "Private_(?:Clean|Dirty)")))
"""
_OURS = """
from sot_tui.wake.terminal import TerminalEmulator
terminal = TerminalEmulator(80, 24)
for number in range(3000):
    terminal.feed(b"\\x1b[3%dmline %d of a build log\\x1b[m\\r\\n" % (number % 8, number), 0.0)
terminal.snapshot(0.0)
"""


class _Recording(NamedTuple):
    columns: int
    lines: int
    events: list[tuple[float, bytes | tuple[int, int]]]


def figures(_: Path) -> Iterator[Figure]:
    """Yield the speeds, and the memory where the kernel tells it."""
    recordings = _recordings()[::_EACH]
    events = sum(len(recording.events) for recording in recordings)
    name = f"terminal fed with {events} reads"
    for how, read in (("all cells", _cells), ("display", _display)):
        ours, stock = partial(_ours, recordings), partial(_stock, recordings, read)
        yield Figure(f"{name}, each looked at", ours, stock, events, ">= 4", rounds=_ROUNDS, peer=f"pyte, {how}")
    is_there = importlib.util.find_spec("pyghostty") is not None
    for how, is_read in (("each looked at", True), ("none looked at", False)):
        ours, other = (partial(feed, recordings, is_read=is_read) for feed in (_ours, _ghostty))
        bare = other if is_there else None
        yield Figure(f"{name}, {how}", ours, bare, events, "", rounds=_ROUNDS, peer="pyghostty")
    needs("/proc/self/smaps_rollup")
    for place, (kind, most) in enumerate((("resident", 24), ("private", 20))):
        weight, least = (partial(_weighed, place, use) for use in (_OURS, "import pyte"))
        name = f"terminal of 80x24 with full history, {kind}"
        yield Figure(name, weight, least, 1, f"<= {most} MB", rounds=_ROUNDS, peer="import pyte")


def _recordings() -> list[_Recording]:
    found = []
    for path in sorted(_RECORDINGS.glob("*.cast")):
        with path.open(encoding="utf-8") as file:
            head, *events = map(json.loads, file)
        kept: list[tuple[float, bytes | tuple[int, int]]] = []
        for at, kind, data in events:
            if kind == "o":
                kept.append((at, data.encode()))
            elif kind == "r":
                columns, _, lines = data.partition("x")
                kept.append((at, (int(columns), int(lines))))
        found.append(_Recording(head["width"], head["height"], kept))
    return found


def _ours(recordings: list[_Recording], *, is_read: bool = True) -> None:
    for columns, lines, events in recordings:
        terminal = TerminalEmulator(columns, lines)
        for at, data in events:
            if isinstance(data, bytes):
                terminal.feed(data, at)
            else:
                terminal.resize(*data)
            if is_read:
                terminal.snapshot(at)


def _stock(recordings: list[_Recording], read: Callable[[pyte.Screen], object]) -> None:
    for columns, lines, events in recordings:
        screen = pyte.Screen(columns, lines)
        stream = pyte.ByteStream(screen)
        for _, data in events:
            if isinstance(data, bytes):
                _feed(stream, data)
            else:
                screen.resize(data[1], data[0])
            read(screen)


def _feed(stream: pyte.ByteStream, data: bytes) -> None:
    try:
        stream.feed(data)
    except TypeError:
        return  # a query that stock pyte cannot read: the rest of this read is lost


def _cells(screen: pyte.Screen) -> object:
    buffer = screen.buffer
    return [[buffer[y][x] for x in range(screen.columns)] for y in range(screen.lines)]


def _display(screen: pyte.Screen) -> object:
    try:
        return screen.display
    except IndexError:
        return None  # half of a wide character was written over


def _ghostty(recordings: list[_Recording], *, is_read: bool) -> None:
    import pyghostty  # noqa: PLC0415  (it need not be installed)

    for columns, lines, events in recordings:
        terminal: Any = pyghostty.Terminal(cols=columns, rows=lines)
        for _, data in events:
            if isinstance(data, bytes):
                terminal.feed(data)
            else:
                terminal.resize(*data)
            if is_read:
                terminal.handle_text()


def _weighed(place: int, use: str) -> float:
    """Return the megabytes of a fresh process that has done something: resident, or private."""
    code = _WEIGHT.format(use=use)
    said = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout
    return int(re.findall(r"\d+", said)[place]) / 1024


def main() -> None:
    """Print where the time goes."""
    recordings = _recordings()
    profile = cProfile.Profile()
    profile.runcall(_ours, recordings)
    pstats.Stats(profile).strip_dirs().sort_stats("tottime").print_stats(16)


if __name__ == "__main__":
    main()
