"""How a figure is taken: ours and its peer in turn, in one run, so that a busy moment of the machine hits both.

What is judged is the median of the rounds, or the quantile that the target names; the middle half of them is printed
beside it, for a figure without its spread says little. A missed target fails nothing: a person reads the table.
"""

from __future__ import annotations

import os
import statistics
import time
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

BARE_PYTHON = "python -c pass"
BARE_TEXTUAL = "a bare Textual app"
_ROUNDS_SECS = 25.0
"""Seconds after which no further round of a figure is begun, so that a busy machine ends the table, too."""
_FEWEST_ROUNDS = 3


class Figure(NamedTuple):
    """One line of the table."""

    name: str
    """What is measured, in a few words."""
    ours: Callable[[], float | None]
    """One round of the product's own code. A round that times itself returns its seconds, or its share."""
    bare: Callable[[], float | None] | None
    """One round of the peer: the least that could do the job, or what a person would take instead. None where the time
    itself is judged, and where the peer is not installed."""
    units: int
    """How many units one round holds."""
    target: str
    """What is asked for: `<= 3` of the ratio, `<= 200 ms` of one unit, `<= 1 %` of a core, `<= 0 forks` of
    a count; with `p99` before it, of the 99th percentile of the rounds in place of their median. Empty for a figure
    that is only kept to notice a regression."""
    before: Callable[[], None] | None = None
    """What puts the start state back before each round of ours, outside the measured time."""
    rounds: int = 9
    peer: str = ""
    """The peer's name. Without a `bare`, the peer is reported as not installed."""
    sample_unit: str = ""
    """What the samples count, if they are not seconds and the target names no unit."""


class Taken(NamedTuple):
    """A figure with its samples: seconds for one unit, or what the target counts."""

    figure: Figure
    ours: list[float]
    bare: list[float]


class Spread(NamedTuple):
    """The median of some samples, and the middle half of them."""

    low: float
    middle: float
    high: float


class Judged(NamedTuple):
    """What the target is held against, its unit, and whether the target is met."""

    value: float
    unit: str
    met: bool


def take(figure: Figure) -> Taken:
    """Take a figure: one round of each to warm up, then the rounds, in turn; fewer of them where each takes long."""
    ours: list[float] = []
    bare: list[float] = []
    late = time.perf_counter() + _ROUNDS_SECS
    warm_up = int(sample_unit_of(figure) != "%")  # a share of a core is taken from what is running already
    for done in range(figure.rounds + warm_up):
        if done > _FEWEST_ROUNDS and time.perf_counter() > late:
            break
        if figure.bare:
            bare.append(_measured(figure.bare) / figure.units)
        if figure.before:
            figure.before()
        ours.append(_measured(figure.ours) / figure.units)
    return Taken(figure, ours[warm_up:], bare[warm_up:])


def _measured(work: Callable[[], float | None]) -> float:
    began = time.perf_counter()
    said = work()
    return time.perf_counter() - began if said is None else said


_SCALES = {"ms": 1000.0, "%": 100.0}
"""What a sample is multiplied by to be of a target's unit; any other unit is a count."""


def spread(values: list[float]) -> Spread:
    """Return the median and the middle half."""
    return Spread(*statistics.quantiles(values, n=4, method="inclusive"))


def ratios(taken: Taken) -> list[float]:
    """Return ours divided by the peer's, for each round."""
    pairs = zip(taken.ours, taken.bare, strict=False)  # a peer that is not installed has no samples
    return [ours / bare for ours, bare in pairs if bare]


def sample_unit_of(figure: Figure) -> str:
    """Return what a figure's samples count; "" or "ms" for a time."""
    return " ".join(_said(figure.target)[1][2:]) or figure.sample_unit


def judged(taken: Taken) -> Judged | None:
    """Return what is judged; None where nothing is asked for, or the ratio of a peer that is not there."""
    quantile, (sign, number, *unit) = _said(taken.figure.target)
    values = [sample * _SCALES.get(unit[0], 1.0) for sample in taken.ours] if unit else ratios(taken)
    if not sign or not values:
        return None
    held = statistics.quantiles(values, n=100, method="inclusive")[quantile - 1 if quantile else 49]
    return Judged(held, f" {unit[0]}" if unit else "×", held <= float(number))


def apart(parts: Mapping[str, Iterator[Figure]]) -> Iterator[Figure]:
    """Yield the figures of parts that need nothing of each other: one that fails is told as a figure that does."""
    for name, figures in parts.items():
        try:
            yield from figures
        except Exception as fault:  # noqa: BLE001  (whatever it is, the others are to be taken)
            yield Figure(name, partial(_fail, fault), None, 1, "")


def _fail(fault: Exception) -> None:
    raise fault


def _said(target: str) -> tuple[int, list[str]]:
    first, _, rest = target.partition(" ")
    return (int(first[1:]), rest.split()) if first.startswith("p") else (0, target.split() or ["", ""])


def needs(path: str) -> None:
    """Raise where the kernel does not have what a figure is read from."""
    if not os.path.exists(path):
        raise NotImplementedError(f"this system has no {os.path.basename(path)}")


def read_cpu_time_ns(pids: list[int]) -> int:
    """Return the CPU time that the processes have used, including their threads that have ended."""
    return sum(time.clock_gettime_ns(~pid << 3 | 2) for pid in pids)  # Linux's clock_getcpuclockid(3)
