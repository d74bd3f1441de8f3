"""The simulation of one lock among many boxes keeps the lock's own rules; what it says in numbers, no test holds."""

from __future__ import annotations

from itertools import chain, repeat

import pytest

from sot_tui.comm.registry_lock import POLL_S, RegistryLockTimeout
from tools import scale

NEVER = repeat((1e9, RegistryLockTimeout.RULED))


def test_nobody_waits_if_writes_never_overlap() -> None:
    counts = scale.simulate_lock_contention(
        0.01, chain([(100.0 + n, RegistryLockTimeout.HEARTBEAT) for n in range(50)], NEVER)
    )
    assert counts.wait_p99 == 0
    assert counts.skipped == counts.missed == 0
    assert counts.busy == pytest.approx(50 * 0.01 / 540)
    assert counts.writes == pytest.approx(50 / 540)


def test_second_of_two_overlapping_writers_retries_after_the_pause() -> None:
    counts = scale.simulate_lock_contention(
        0.01, chain([(100.0, RegistryLockTimeout.RULED), (100.001, RegistryLockTimeout.RULED)], NEVER)
    )
    assert 0 < counts.wait_p99 <= POLL_S
    assert counts.missed == 0


@pytest.mark.parametrize(
    ("wait", "missed", "skipped"),
    [
        (RegistryLockTimeout.RULED, 0.5, 0.0),
        (RegistryLockTimeout.TOUCH, 0.0, 1.0),
        (RegistryLockTimeout.HEARTBEAT, 0.0, 1.0),
    ],
)
def test_waiter_gives_up_if_the_lock_is_held_past_the_bound(
    wait: RegistryLockTimeout, missed: float, skipped: float
) -> None:
    counts = scale.simulate_lock_contention(20.0, chain([(100.0, RegistryLockTimeout.RULED), (100.001, wait)], NEVER))
    assert (counts.missed, counts.skipped) == (missed, skipped)


def test_same_seed_gives_the_same_writers_in_order() -> None:
    first, again = (
        list(zip(range(500), scale.generate_write_attempts(250, scale.AgentActivity()), strict=False)) for _ in "ab"
    )
    assert first == again
    times = [at for _, (at, _) in first]
    assert times == sorted(times)
    assert {wait for _, (_, wait) in first} == set(RegistryLockTimeout)


def test_twice_the_handles_read_four_times_the_bytes() -> None:
    activity = scale.AgentActivity()
    assert scale.compute_bytes_read_per_second(2000, 2000 * 444, activity) == 4 * scale.compute_bytes_read_per_second(
        1000, 1000 * 444, activity
    )
