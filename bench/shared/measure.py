"""Measures sot-tui and its baseline in alternating rounds, so that a busy moment of the machine affects both.

A target applies to the median of the rounds, or to the quantile that it names. The quartiles are printed too, to show
the spread. A missed target fails nothing: it is only marked in the table.
"""

import os
import statistics
import time
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import NamedTuple

BARE_PYTHON = "python -c pass"
BARE_TEXTUAL = "a bare Textual app"
_TIME_BUDGET_SECS = 25.0
"""No new round of a figure starts after this long, so that the run also ends on a busy machine."""
_MIN_ROUNDS = 3


class Figure(NamedTuple):
    """One benchmark: what to measure, its baseline and its target. It becomes one row of the results table."""

    name: str
    """What is measured, in a few words."""
    run_ours: Callable[[], float | None]
    """Runs one round of sot-tui. It returns its own sample (such as seconds), or None to have the whole call timed."""
    run_peer: Callable[[], float | None] | None
    """Runs one round of the peer: a minimal program for the same job, or the tool that a user would choose instead.

    None if the figure has no peer, or the peer is not installed.
    """
    units: int
    """How many operations one round performs; each sample is divided by this."""
    target: str
    """The upper limit: `<= 3` for the ratio, `<= 200 ms` for one operation, `<= 1 %` of a core, or `<= 0 forks`.

    With the prefix `p99`, it applies to the 99th percentile of the rounds instead of their median. Empty for a figure
    that is only kept to detect regressions.
    """
    before: Callable[[], None] | None = None
    """Restores the initial state before each round of `run_ours`. It is not timed."""
    rounds: int = 9
    peer: str = ""
    """The peer's name. Without `run_peer`, the peer is reported as not installed."""
    sample_unit: str = ""
    """What the samples count, if they are not seconds and the target names no unit."""


class Measurement(NamedTuple):
    """A figure with its samples, in seconds for one operation or in the figure's own unit."""

    figure: Figure
    ours: list[float]
    peer: list[float]


class Quartiles(NamedTuple):
    low: float
    median: float
    high: float


class TargetResult(NamedTuple):
    """The value that was compared with the target, its unit, and whether the target is met."""

    value: float
    unit: str
    met: bool


def measure_figure(figure: Figure) -> Measurement:
    """Run one warm-up round and then the measured rounds, alternating with the peer. Slow figures get fewer rounds."""
    ours: list[float] = []
    peer: list[float] = []
    deadline = time.perf_counter() + _TIME_BUDGET_SECS
    warm_up = int(sample_unit_of(figure) != "%")  # CPU usage is sampled from programs that are already warm
    for round_number in range(figure.rounds + warm_up):
        if round_number > _MIN_ROUNDS and time.perf_counter() > deadline:
            break
        if figure.run_peer:
            peer.append(_run_round(figure.run_peer) / figure.units)
        if figure.before:
            figure.before()
        ours.append(_run_round(figure.run_ours) / figure.units)
    return Measurement(figure, ours[warm_up:], peer[warm_up:])


def _run_round(work: Callable[[], float | None]) -> float:
    began = time.perf_counter()
    sample = work()
    return time.perf_counter() - began if sample is None else sample


_UNIT_FACTORS = {"ms": 1000.0, "%": 100.0}
"""Factors that convert a sample to a target's unit. Any other unit is a count."""


def compute_quartiles(values: list[float]) -> Quartiles:
    return Quartiles(*statistics.quantiles(values if values[1:] else values * 2, n=4, method="inclusive"))


def compute_ratios(measurement: Measurement) -> list[float]:
    """Return ours divided by the peer's, for each round."""
    pairs = zip(measurement.ours, measurement.peer, strict=False)  # a peer that is not installed has no samples
    return [ours / peer for ours, peer in pairs if peer]


def sample_unit_of(figure: Figure) -> str:
    """Return what a figure's samples count; "" or "ms" for a time."""
    return " ".join(_parse_target(figure.target)[1][2:]) or figure.sample_unit


def check_target(measurement: Measurement) -> TargetResult | None:
    """Compare the samples with the target. Return None without a target, or for a ratio whose peer is missing."""
    quantile, (sign, number, *unit) = _parse_target(measurement.figure.target)
    values = (
        [sample * _UNIT_FACTORS.get(unit[0], 1.0) for sample in measurement.ours]
        if unit
        else compute_ratios(measurement)
    )
    if not sign or not values:
        return None
    value = statistics.quantiles(values if values[1:] else values * 2, n=100, method="inclusive")[
        quantile - 1 if quantile else 49
    ]
    return TargetResult(value, f" {unit[0]}" if unit else "×", value <= float(number))


def chain_independent_figures(parts: Mapping[str, Iterator[Figure]]) -> Iterator[Figure]:
    """Yield the figures of independent groups. If a group raises, yield a failing figure with its name and go on."""
    for name, figures in parts.items():
        try:
            yield from figures
        except Exception as error:  # noqa: BLE001  (the other groups must still be measured)
            yield Figure(name, partial(_raise_error, error), None, 1, "")


def _raise_error(error: Exception) -> None:
    raise error


def _parse_target(target: str) -> tuple[int, list[str]]:
    """Return a target's percentile (0 if it names none) and its remaining words."""
    first, _, rest = target.partition(" ")
    return (int(first[1:]), rest.split()) if first.startswith("p") else (0, target.split() or ["", ""])


def require_kernel_file(path: str) -> None:
    """Raise NotImplementedError if this system lacks a kernel file that the benchmark reads."""
    if not os.path.exists(path):
        raise NotImplementedError(f"this system has no {os.path.basename(path)}")


def read_cpu_time_ns(pids: list[int]) -> int:
    """Return the CPU time that the processes have used, including their threads that have ended."""
    return sum(time.clock_gettime_ns(~pid << 3 | 2) for pid in pids)  # Linux's clock_getcpuclockid(3)


def read_memory_mb(pids: list[int]) -> float:
    """Return the processes' total proportional set size, in which shared memory counts once."""
    texts = (Path(f"/proc/{pid}/smaps_rollup").read_text() for pid in pids)
    kib = sum(int(line.split()[1]) for text in texts for line in text.splitlines() if line.startswith("Pss:"))
    return kib * 1024 / 1e6
