"""Large mail in the dashboard: opening, jumping through and searching 100,000 messages, and selecting one of 10 MB.

Each figure is the time from a key until the terminal shows the result. The screen handles other keys meanwhile.
"""

from __future__ import annotations

import time
from functools import partial
from typing import TYPE_CHECKING

from bench.shared.fleets import SimulatedAgents
from bench.shared.measure import Figure
from sot_tui.base.clock import format_timestamp
from sot_tui.comm import frames

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from bench.shared.pane import Pane

_MESSAGES = 100_000
_HUGE_BYTES = 10_000_000
_BODY = "the schema is on main; please rebase and run the numbers again, then tell me what the third column says. " * 2
_ROUNDS = 3
_PAUSE_SECS = 0.5


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the figures, all measured in the same dashboard."""
    fleet = SimulatedAgents(folder, 3)
    _, big, huge = fleet.handles
    now = format_timestamp(time.time())
    lines = [
        frames.encode_frame("writer", big, "w", f"number {number}. {_BODY}", now) for number in range(1, _MESSAGES + 1)
    ]
    with open(fleet.home.inbox_path(big), "wb") as file:
        file.write(b"".join(lines))
    with open(fleet.home.inbox_path(huge), "wb") as file:
        file.write(frames.encode_frame("writer", huge, "w", "a short one", now))
        file.write(frames.encode_frame("writer", huge, "w", "a huge one " + "x" * _HUGE_BYTES, now))
    with fleet.open_dashboard() as pane:
        pane.wait_for("▌● Project")
        pane.drain(3.5)
        newest = rf"number {_MESSAGES}\."
        first = r"number 1\."
        back = partial(_press_and_pause, pane, b"\x1b")
        yield _build_figure(f"open {_MESSAGES:,} messages", partial(_time_keys, pane, b"m", newest), "<= 500 ms", back)
        _time_keys(pane, b"m", newest)
        to_end = partial(_press_and_pause, pane, b"G")
        yield _build_figure("to the first of them", partial(_time_keys, pane, b"g", first), "<= 200 ms", to_end)
        _press_and_pause(pane, b"/")
        clear_search = partial(_press_and_pause, pane, b"\x15")  # from the previous round
        query = f"number {_MESSAGES // 3}.".encode()
        search_hit = f"{query.decode()} the schema"  # the message, and not the echo in the field
        yield _build_figure(
            "one of them found by a word", partial(_time_keys, pane, query, search_hit), "<= 2000 ms", clear_search
        )
        for key in (b"\x1b", b"\x1b", b"j", b"j"):
            _press_and_pause(pane, key)
        _time_keys(pane, b"m", "a short one")
        to_first = partial(_press_and_pause, pane, b"g")
        yield _build_figure(
            "select a message of 10 MB", partial(_time_keys, pane, b"G", "xxxxx"), "<= 300 ms", to_first
        )


def _build_figure(name: str, ours: partial[float], target: str, before: partial[None]) -> Figure:
    return Figure(name, ours, None, 1, target, before, _ROUNDS)


def _time_keys(pane: Pane, keys: bytes, pattern: str) -> float:
    pane.discard_output()
    began = time.perf_counter()
    pane.press(keys)
    return pane.wait_for(pattern) - began


def _press_and_pause(pane: Pane, key: bytes) -> None:
    pane.press(key)
    pane.drain(_PAUSE_SECS)
