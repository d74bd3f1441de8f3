"""Simulates many machines and agents sharing one registry lock, to find how many one folder can serve.

With `--write` it writes `docs/internals/scale.md`. It opens no socket and uses a virtual clock. It measures how long
one registry write holds the lock on this machine, and in how many file operations. The lock's timeouts, its retry
interval and the writers' intervals are the product's own. The rest is a discrete-event simulation with a fixed seed.
"""

from __future__ import annotations

import heapq
import os
import platform
import random
import statistics
import sys
import tempfile
import time
from functools import partial
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from bench.shared.fleets import add_working_agents
from sot_tui.base.disk import Disk
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.comm.registry import Registry, RegistryWriteSucceeded, update_registry
from sot_tui.comm.registry_lock import POLL_S, RegistryLockTimeout
from sot_tui.engine.comm.heartbeats import PASS_SECS
from sot_tui.hooks.heartbeat import MIN_INTERVAL_SECS
from sot_tui.hooks.hook_events import STATUS_REFRESH_SECS

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

ROOT = Path(__file__).parents[1]
SCALE_PAGE = ROOT / "docs" / "internals" / "scale.md"
SIMULATED_S = 600.0
"""The virtual length of one simulation. The first tenth is not counted."""
HANDLES_PER_MACHINE = 25
"""With this many agents on each, 200 machines have 5,000."""
SIZES = (25, 500, 1000, 2000, 5000)
"""The simulated numbers of agents that share one folder."""
ENGINE_POLL_S = 2.0
"""The interval at which each machine's engine reads the registry."""


class Storage(NamedTuple):
    """The file system that holds the shared folder."""

    name: str
    round_trip_s: float = 0.0
    """The round-trip time to the file server."""
    commit_s: float = 0.0
    """The time that the server needs to write a file to its disk."""
    bytes_per_s: float = 0.0
    """The bandwidth from the server; 0 for a local disk."""


STORAGES = (
    Storage("own disk"),
    Storage("NFS, 0.2 ms away, 1 Gbit/s", 0.2e-3, 2e-3, 110e6),
    Storage("NFS, 1 ms away, 1 Gbit/s", 1e-3, 2e-3, 110e6),
)


class AgentActivity(NamedTuple):
    """How active an average agent is."""

    turn_interval_s: float = 300.0
    """The time between turns. A turn's start and end are one write each."""
    message_interval_s: float = 600.0
    """The time between messages sent, and also between polls. Each updates `last_seen`."""
    working_share: float = 0.5
    """The fraction of the time in which a turn runs, with one heartbeat write a minute."""


class WriteCost(NamedTuple):
    """What one write costs while the lock is held."""

    fixed_s: float
    """The part that does not depend on the registry's size."""
    per_handle: float
    steps: int
    """The number of file operations. On a network file system, each is one round trip."""

    def compute_hold_seconds(self, handles: int, storage: Storage) -> float:
        """Return how long the lock is held."""
        return self.fixed_s + self.per_handle * handles + self.steps * storage.round_trip_s + storage.commit_s


class SimulationResult(NamedTuple):
    """The outcome of one simulation."""

    writes: float
    """Writes attempted per second."""
    busy: float
    """The share of the time in which the lock was held."""
    wait_p99: float
    missed: float
    """The fraction of required writes (status, joins, the daemon's `last_seen` updates) that timed out."""
    skipped: float
    """The fraction of optional writes (other `last_seen` updates, heartbeats) that timed out."""

    def is_acceptable(self, reads: float, storage: Storage) -> bool:
        """Return whether no required write is lost, 99% finish within a second, and half the bandwidth is free."""
        return (
            not self.missed and self.wait_p99 <= 1.0 and (not storage.bytes_per_s or reads <= storage.bytes_per_s / 2)
        )


def count_machines(handles: int) -> int:
    return max(1, round(handles / HANDLES_PER_MACHINE))


def compute_bytes_read_per_second(handles: int, size: float, activity: AgentActivity) -> float:
    """Return the registry bytes read per second. The file changes between reads, so no cache helps.

    Each engine reads it on every poll, and each working agent on every heartbeat check.
    """
    return size * (count_machines(handles) / ENGINE_POLL_S + activity.working_share * handles / MIN_INTERVAL_SECS)


# -- the writers -------------------------------------------------------------------------------------------------------


def generate_write_attempts(
    handles: int, activity: AgentActivity, seed: int = 1
) -> Iterator[tuple[float, RegistryLockTimeout]]:
    """Yield the time and lock timeout of each attempted write, in order."""
    rng = random.Random(seed)  # noqa: S311  (not used for secrets)
    rates = (
        (2 * handles / activity.turn_interval_s, RegistryLockTimeout.RULED),
        (2 * handles / activity.message_interval_s, RegistryLockTimeout.TOUCH),
        (activity.working_share * handles / STATUS_REFRESH_SECS, RegistryLockTimeout.HEARTBEAT),
    )
    upcoming: list[tuple[float, int, float, RegistryLockTimeout]] = []
    order = count()
    for rate, timeout in rates:
        heapq.heappush(upcoming, (rng.expovariate(rate), next(order), rate, timeout))
    for _ in range(count_machines(handles)):  # a daemon updates all its agents in one write a minute
        heapq.heappush(upcoming, (rng.uniform(0, PASS_SECS), next(order), 0.0, RegistryLockTimeout.RULED))
    while True:
        at, number, rate, timeout = heapq.heappop(upcoming)
        yield at, timeout
        heapq.heappush(upcoming, (at + (rng.expovariate(rate) if rate else PASS_SECS), number, rate, timeout))


def simulate_lock_contention(
    hold: float, attempts: Iterator[tuple[float, RegistryLockTimeout]], seconds: float = SIMULATED_S
) -> SimulationResult:
    """Simulate writers that each hold one lock for `hold` seconds. A waiting writer retries every `POLL_S`."""
    free_at = 0.0
    busy = 0.0
    retries: list[tuple[float, int, float, RegistryLockTimeout]] = []
    waits: list[float] = []
    required = 0
    missed = 0
    optional = 0
    skipped = 0
    order = count()
    warm_up_end = seconds / 10
    next_attempt = next(attempts)
    while True:
        if not retries or next_attempt[0] <= retries[0][0]:
            now = next_attempt[0]
            since = next_attempt[0]
            timeout = next_attempt[1]
            if now > seconds:
                break
            next_attempt = next(attempts)
        else:
            now, _, since, timeout = heapq.heappop(retries)
        is_counted = since >= warm_up_end
        if now >= free_at:
            free_at = now + hold
            busy += hold if is_counted else 0.0
        elif now + POLL_S <= since + timeout.value:
            heapq.heappush(retries, (now + POLL_S, next(order), since, timeout))
            continue
        elif is_counted:
            missed = missed + (timeout is RegistryLockTimeout.RULED)
            skipped = skipped + (timeout is not RegistryLockTimeout.RULED)
        if is_counted:
            waits.append(now - since)
            required = required + (timeout is RegistryLockTimeout.RULED)
            optional = optional + (timeout is not RegistryLockTimeout.RULED)
    counted_s = seconds - warm_up_end
    p99 = statistics.quantiles(waits, n=100, method="inclusive")[98] if len(waits) > 1 else 0.0
    return SimulationResult(
        len(waits) / counted_s,
        busy / counted_s,
        p99,
        missed / max(required, 1),
        skipped / max(optional, 1),
    )


# -- what one write costs ----------------------------------------------------------------------------------------------


class _RecordingDisk(Disk):
    """The real disk, which also records the name of each operation."""

    def __init__(self) -> None:
        self.steps: list[str] = []

    def __getattribute__(self, name: str) -> Any:
        attribute = super().__getattribute__(name)
        if callable(attribute) and not name.startswith("_"):
            super().__getattribute__("steps").append(name)
        return attribute


def measure_write_cost(folder: Path) -> tuple[WriteCost, dict[int, int]]:
    """Return the cost of a write on this machine, and the registry's size in bytes for several numbers of agents.

    It alternates between two folders, as if another process had written between any two of its writes.
    """
    seconds = {}
    sizes = {}
    steps = 0
    for handles in (100, 1000, 5000):
        disk = _RecordingDisk()
        homes = [CommHome(str(folder / f"{handles}-{name}"), disk=disk) for name in "ab"]
        for home in homes:
            ensure_comm_home(home)
            _update_registry_or_exit(home, partial(add_working_agents, handles))
        samples = []
        for number in range(20):
            disk.steps.clear()
            began = time.perf_counter()
            _update_registry_or_exit(homes[number % 2], partial(_update_last_seen, number))
            samples.append(time.perf_counter() - began)
        seconds[handles] = statistics.median(samples)
        sizes[handles] = os.stat(homes[0].registry_path).st_size
        steps = len(disk.steps)
    per_handle = (seconds[5000] - seconds[100]) / 4900
    return WriteCost(max(seconds[100] - 100 * per_handle, 0.0), per_handle, steps), sizes


def _update_registry_or_exit(home: CommHome, change: Callable[[Registry], bool]) -> None:
    outcome = update_registry(home, change, RegistryLockTimeout.RULED)
    if not isinstance(outcome, RegistryWriteSucceeded):
        raise SystemExit(f"the registry could not be written: {outcome}")


def _update_last_seen(number: int, registry: Registry) -> bool:
    registry.entries_by_handle["project-7-box"]["last_seen"] = f"2026-05-29T18:{number:02}:00Z"
    return True


# -- the document ------------------------------------------------------------------------------------------------------


def render_scale_page(hold: WriteCost, sizes: dict[int, int], activity: AgentActivity) -> str:
    bytes_per_handle = (sizes[5000] - sizes[1000]) / 4000
    base_bytes = sizes[1000] - 1000 * bytes_per_handle
    messages_per_s = SIZES[-1] / activity.message_interval_s
    rows = [_TITLES, ["---:"] * len(_TITLES)]
    limits = ""
    for storage in STORAGES:
        limit = 0
        for size in SIZES:
            result = simulate_lock_contention(
                hold.compute_hold_seconds(size, storage), generate_write_attempts(size, activity)
            )
            reads = compute_bytes_read_per_second(size, base_bytes + bytes_per_handle * size, activity)
            limit = size if result.is_acceptable(reads, storage) else limit
            rows.append([
                storage.name if size == SIZES[0] else "", str(size), f"{result.busy:.0%}", f"{result.wait_p99:.2f}",
                f"{result.missed:.1%}", f"{result.skipped:.0%}", f"{reads / 1e6:.1f}",
            ])  # fmt: skip
        limits += f"* {storage.name}: **{limit:,} handles** on {count_machines(limit)} machines.\n"
    table = "\n".join(f"| {' | '.join(row)} |" for row in rows)
    return f"""# How many agents can share one comm home

These are the largest simulated sizes at which no required write is missed, 99% of writes finish within a second, and
half of the network's bandwidth is free:

{limits}
Each write and each read handles the whole registry, so the load grows with the square of the number of handles. Beyond
these sizes, give machines their own folders and [a link to the hub](../guide/machines.md#messages-between-machines).
The hub offers a message for an unknown handle to every link: up to \
{messages_per_s * (count_machines(SIZES[-1]) - 1):,.0f} small frames a second with {count_machines(SIZES[-1])} machines.
So sessions that receive the most mail should use the hub's folder.

## Method

`python -m tools.scale --write` generates this page, by a simulation with the product's own timeouts and intervals.
Only the cost of a write was measured ({platform.system()}, {os.cpu_count()} cores, Python {platform.python_version()}).

* A write holds the lock for {hold.fixed_s * 1e3:.1f} ms, plus {hold.per_handle * 1e6:.1f} µs for each handle of \
{bytes_per_handle:.0f} bytes. On NFS it adds {hold.steps} round trips.
* Each machine has {HANDLES_PER_MACHINE} sessions. Each has a turn every {activity.turn_interval_s:.0f} s, \
sends and polls a message every {activity.message_interval_s:.0f} s, and works {activity.working_share:.0%} of the time.
* A required write, such as a status or a join, is *missed* after {RegistryLockTimeout.RULED.value:.0f} s. \
A heartbeat or `last_seen` update that times out is *skipped*, and the next one makes up for it.

{table}
"""


_TITLES = ["storage", "handles", "lock held", "wait, p99, s", "missed", "skipped", "read, MB/s"]


def main(arguments: list[str]) -> int:
    """Measure, simulate, and print or write the document."""
    activity = AgentActivity()
    with tempfile.TemporaryDirectory(prefix="scale-") as folder:
        hold, sizes = measure_write_cost(Path(folder))
    text = render_scale_page(hold, sizes, activity)
    if "--write" in arguments:
        SCALE_PAGE.write_text(text, encoding="utf-8")
    sys.stdout.write(text)
    return 0


if __name__ == "__main__":
    raise SystemExit(main(sys.argv[1:]))
