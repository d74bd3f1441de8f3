"""Large mail in the dashboard: 100,000 messages in one conversation, a message of 10 MB, and 1,000 inboxes.

Each figure is the time from a key until the terminal shows the result. The screen handles other keys meanwhile.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from bench.shared.fleets import SimulatedAgents
from bench.shared.measure import Figure, chain_independent_figures
from bench.shared.pane import Pane
from sot_tui.base.clock import format_timestamp
from sot_tui.comm import frames

_MESSAGES = 100_000
_INBOXES = 1000
_HUGE_BYTES = 10_000_000
_BODY = "the schema is on main; please rebase and run the numbers again, then tell me what the third column says. " * 2
_LAST_WORDS = "that was the last one"
_HUGE_ROW = "x" * 50
"""Both are below their message's first line, so they appear on the page and not in the list."""
_SECS_BETWEEN_MESSAGES = 7
_ROUNDS = 3
_PAUSE_SECS = 0.5
_ESCAPE = b"\x1b"


def figures(folder: Path) -> Iterator[Figure]:
    yield from chain_independent_figures(
        {
            "many messages": _measure_long_thread(folder / "long"),
            "a huge message": _measure_huge_message(folder / "huge"),
            "many inboxes": _measure_many_inboxes(folder / "many"),
        }
    )


def _measure_long_thread(folder: Path) -> Iterator[Figure]:
    fleet = _create_long_thread(folder, _SECS_BETWEEN_MESSAGES)
    name = f"open {_MESSAGES:,} messages"
    yield _build_figure(f"{name}, the first time", partial(_time_first_opening, fleet), "<= 1000 ms")
    with _open_dashboard(fleet) as pane:
        yield _build_figure(name, partial(_time_opening, pane), "<= 500 ms")
        _time_keys(pane, b"m", _LAST_WORDS)
        _press_and_pause(pane, b"\r")
        to_end = partial(_press_and_pause, pane, b"G")
        yield _build_figure("to the first of them", partial(_time_keys, pane, b"g", r"number 1\."), "<= 200 ms", to_end)
        _press_and_pause(pane, b"/")
        clear_search = partial(_press_and_pause, pane, b"\x15")  # from the previous round
        query = f"number {_MESSAGES // 3}.".encode()
        search_hit = f"{query.decode()} the schema"  # the message, and not the echo in the field
        yield _build_figure(
            "one of them found by a word", partial(_time_keys, pane, query, search_hit), "<= 2000 ms", clear_search
        )


def _measure_huge_message(folder: Path) -> Iterator[Figure]:
    with _open_dashboard(_create_huge_message(folder)) as pane:
        _time_keys(pane, b"m", "a short one")
        to_first = partial(_press_and_pause, pane, b"g")
        select = partial(_time_keys, pane, b"G", _HUGE_ROW)
        yield _build_figure("select a message of 10 MB", select, "<= 300 ms", to_first)


def _measure_many_inboxes(folder: Path) -> Iterator[Figure]:
    fleet = _create_many_inboxes(folder)
    name = f"open the conversations of {_INBOXES:,} inboxes"
    yield _build_figure(f"{name}, the first time", partial(_time_first_opening, fleet), "<= 1000 ms")
    with _open_dashboard(fleet) as pane:
        yield _build_figure(name, partial(_time_opening, pane), "<= 500 ms")


def _create_long_thread(folder: Path, secs_between: int) -> SimulatedAgents:
    texts = [f"number {number}. {_BODY}" for number in range(1, _MESSAGES + 1)]
    texts[-1] += f"\n{_LAST_WORDS}"
    start = time.time() - _MESSAGES * secs_between
    return _create_agents(folder, [("writer", text, start + index * secs_between) for index, text in enumerate(texts)])


def _create_huge_message(folder: Path) -> SimulatedAgents:
    """The short message is in the newest conversation, and the huge one in the oldest."""
    now = time.time()
    huge = f"a huge one. {_BODY}\n{'x' * _HUGE_BYTES}"
    return _create_agents(folder, [("writer", "a short one", now + 60), ("dumper", huge, now - 60)])


def _create_agents(folder: Path, messages: list[tuple[str, str, float]]) -> SimulatedAgents:
    """Give the agent that is selected at the start these messages, each as its sender, text and time."""
    fleet = SimulatedAgents(folder, 3)
    _, selected, _ = fleet.handles
    lines = (frames.encode_frame(sender, selected, "w", text, format_timestamp(at)) for sender, text, at in messages)
    Path(fleet.home.inbox_path(selected)).write_bytes(b"".join(lines))
    return fleet


def _create_many_inboxes(folder: Path) -> SimulatedAgents:
    fleet = SimulatedAgents(folder, _INBOXES)
    now = format_timestamp(time.time())
    for handle in fleet.handles:
        with open(fleet.home.inbox_path(handle), "ab") as file:
            file.write(frames.encode_frame("writer", handle, "w", f"{_BODY}\n{_LAST_WORDS}", now))
    return fleet


@contextmanager
def _open_dashboard(fleet: SimulatedAgents) -> Iterator[Pane]:
    with fleet.open_dashboard() as pane:
        pane.wait_for("▌. Project")
        pane.drain(3.5)
        yield pane


def _time_first_opening(fleet: SimulatedAgents) -> float:
    with _open_dashboard(fleet) as pane:
        return _time_keys(pane, b"m", _LAST_WORDS)


def _time_opening(pane: Pane) -> float:
    secs = _time_keys(pane, b"m", _LAST_WORDS)
    _press_and_pause(pane, _ESCAPE)
    return secs


def _build_figure(name: str, ours: Callable[[], float], target: str, before: partial[None] | None = None) -> Figure:
    return Figure(name, ours, None, 1, target, before, _ROUNDS)


def _time_keys(pane: Pane, keys: bytes, pattern: str) -> float:
    pane.discard_output()
    began = time.perf_counter()
    pane.press(keys)
    return pane.wait_for(pattern) - began


def _press_and_pause(pane: Pane, key: bytes) -> None:
    pane.press(key)
    pane.drain(_PAUSE_SECS)
