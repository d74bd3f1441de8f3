"""A row's report until the list shows it among sixty rows at work; a first dashboard until it shows a session.

The clock starts when the agent is told to report, and stops with the read that brought the words. Every row at work
draws six frames a second and reports other words every five seconds.
The echo of a key among sixty rows is taken here too, so that they are started only once.
"""

from __future__ import annotations

import json
import os
import random
import time
from functools import partial
from itertools import count
from typing import TYPE_CHECKING

from bench.rowscreen import COUNTS, echo_in
from bench.shared.daemon import Box
from bench.shared.fleets import COMMAND
from bench.shared.measure import Figure
from bench.shared.pane import Pane

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

ASKS = """
import base64, os
orders = os.open({orders!r}, os.O_RDWR)
os.write(1, b"ready")
while words := os.read(orders, 99):
    os.write(1, b"\\x1b]7501;state=blocked:app=claude-code:msg=%s\\a\\r%s" % (base64.b64encode(words), words))
"""
WORKING, _ROUNDS = 60, 60
_random = random.Random(0)


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the figures of a dashboard that runs the terminals itself, where they share its process with the list."""
    folder.mkdir()
    os.mkfifo(folder / "asks.fifo")
    (folder / "asks").write_text(ASKS.format(orders=str(folder / "asks.fifo")))
    (folder / "echo").write_text(COUNTS)
    box, numbers, keys = Box(folder, {name: str(folder / name) for name in ("asks", "echo")}), count(), count(1)
    try:
        for label in (*(f"work-{number}" for number in range(WORKING)), "asks"):
            box.make(label, "claude")
        box.make("echo")
        box.until_ready()
        (folder / "config/sot/tui.toml").write_text('on_leave = "never"\n')
        box.leave()
        with Pane([COMMAND], box.environ, str(folder)) as pane:
            pane.until(r"\d\d working")
            pane.drain(3.0)
            reported = partial(_reported, pane, folder / "asks.fifo", numbers)
            name = f"a question to the list, {WORKING} agents at work"
            yield Figure(name, reported, None, 1, "p99 <= 100 ms", partial(_pause, pane), _ROUNDS)
            yield echo_in(pane, "echo", f"key to its echo painted, {WORKING} more agents at work", keys)
    finally:
        box.close()
    yield Figure(
        "first frame to a session of another terminal",
        partial(_first, folder, numbers),
        None,
        1,
        "p99 <= 1000 ms",
        rounds=5,
    )


def _pause(pane: Pane) -> None:
    pane.drain(_random.uniform(0.08, 0.12))


def _reported(pane: Pane, orders: Path, numbers: Iterator[int]) -> float:
    words = f"asks-{next(numbers):05}"
    pane.forget()
    began = time.perf_counter()
    orders.write_text(words)
    return pane.until(words) - began


def _first(folder: Path, numbers: Iterator[int]) -> float:
    home = folder / f"home-{next(numbers)}"
    (home / ".claude/sessions").mkdir(parents=True)
    home.chmod(0o700)
    said = {"sessionId": "1", "cwd": "/src/there-before", "status": "busy"}
    (home / f".claude/sessions/{os.getpid()}.json").write_text(json.dumps(said))
    environ = {"HOME": str(home), "XDG_RUNTIME_DIR": str(home), "PATH": os.environ["PATH"], "TERM": "xterm-256color"}
    with Pane([COMMAND], environ, str(home)) as pane:
        began = pane.until("quit")
        return pane.until("there-before") - began
