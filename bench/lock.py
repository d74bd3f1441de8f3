"""The registry lock among eight processes that want it again and again: how soon the next one has it.

A release wakes nobody: waiters poll every 50 ms (BND-01), so the first of several gets in within a fraction of that,
and others may have to poll more than once. Each turn is a sample; a round has some hundred of them.
"""

from __future__ import annotations

import itertools
import json
import statistics
import sys
from typing import TYPE_CHECKING

from bench.shared.measure import Figure, together
from sot_tui.comm.home import CommHome, ensure_comm_home

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    _Turn = tuple[float, float, float]

_WRITERS = 8
_SECS = 2.0
_ROUNDS = 2
_HELD_SECS = 0.005
_WRITER = """
import json, random, sys, time
from sot_tui.comm.home import CommHome
from sot_tui.comm.registry_lock import HeldRegistryLock, RegistryTimeout, release, acquire
home, held_s, secs = CommHome(sys.argv[1]), float(sys.argv[2]), float(sys.argv[3])
print("ready", flush=True)
sys.stdin.readline()
end, turns = time.monotonic() + secs, []
while time.monotonic() < end:
    wanted = time.monotonic()
    held = acquire(home, RegistryTimeout.RULED)
    assert isinstance(held, HeldRegistryLock), held
    began = time.monotonic()
    time.sleep(held_s)
    release(home, held)
    turns.append((began, time.monotonic(), wanted))
    time.sleep(random.uniform(0, 8 * held_s))
print(json.dumps(turns))
"""


def figures(folder: Path) -> Iterator[Figure]:
    """Yield how long the lock lies free between two holders, and how long one of a hundred waits for it."""
    home = CommHome(str(folder / "comm"))
    folder.mkdir()
    ensure_comm_home(home)
    races = [_turns(home.path) for _ in range(_ROUNDS + 1)]
    name = f"address book lock, {_WRITERS} writers"
    yield Figure(f"{name}, gap between holders", map(_free, races).__next__, None, 1, "<= 25 ms", rounds=_ROUNDS)
    yield Figure(f"{name}, 99 of 100 waits", map(_waited, races).__next__, None, 1, "<= 1000 ms", rounds=_ROUNDS)


def _free(turns: list[_Turn]) -> float:
    """Return the middle of the pauses between a release and the next one's take, where somebody waited then."""
    return statistics.median(
        began - over for (_, over, _), (began, _, wanted) in itertools.pairwise(turns) if wanted < over
    )


def _waited(turns: list[_Turn]) -> float:
    waits = [began - wanted for began, _, wanted in turns]
    return statistics.quantiles(waits, n=100, method="inclusive")[98]


def _turns(path: str) -> list[_Turn]:
    """Let the writers at it; return each turn, in order: when it began, when it was over, since when it was wanted."""
    outs = together(_WRITERS, [sys.executable, "-c", _WRITER, path, str(_HELD_SECS), str(_SECS)])
    said = [json.loads(out) for out in outs]
    return sorted((began, over, wanted) for turns in said for began, over, wanted in turns)
