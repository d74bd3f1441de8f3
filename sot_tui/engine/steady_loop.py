"""The engine's event loop. Its clock stands still while the loop cannot run, so a pause lets no deadline pass.

Without that, an engine that was suspended or starved would find every deadline expired, and blame the other side:

    second 0     asks a terminal for its screen, with a deadline of 2 s
    second 0.1   the engine is suspended, and the answer arrives
    second 20    the engine continues; on this loop it is second 0.5, so the answer is read in time
"""

import asyncio
import math
import selectors
import time

STALL_SECS = 1.0
"""The loop has stalled if it runs this much later than it meant to."""
_COUNTED_SECS = 0.5
"""How much of a stall counts, so that time still passes on a machine that stalls all the time."""


class _SteadyClock(selectors.DefaultSelector):
    """The loop's selector is also its clock, since only the selector knows for how long the loop meant to sleep."""

    def __init__(self) -> None:
        super().__init__()
        self._read_at = time.monotonic()
        self._skipped_secs = 0.0

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        self.read()
        events = super().select(timeout)
        self.read(slept_secs=math.inf if timeout is None else timeout)
        return events

    def read(self, slept_secs: float = 0.0) -> float:
        now = time.monotonic()
        elapsed = now - self._read_at
        if elapsed > slept_secs + STALL_SECS:
            self._skipped_secs += elapsed - _COUNTED_SECS
        self._read_at = now
        return now - self._skipped_secs


class SteadyEventLoop(asyncio.SelectorEventLoop):
    """Never compare its `time()` with `time.monotonic()`."""

    def __init__(self) -> None:
        self._steady_clock = _SteadyClock()
        super().__init__(self._steady_clock)

    def time(self) -> float:
        return self._steady_clock.read()
