"""The supervisor of the engine's duties.

Everything the engine runs is a named duty in one task group. A duty that raises, or that ends though it should go on,
is started again after a pause that grows, and what went wrong stands in the fleet until the duty works again: never a
silent task, never the end of the dashboard.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from sot_tui.base.errors import SotError, told_by
from sot_tui.engine.next_fleet import Faulted, Mended

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from sot_tui.base.clock import Clock
    from sot_tui.engine.next_fleet import Event

FIRST_PAUSE = 0.5
"""Seconds before a duty is started again the first time; each fault in a row doubles them."""
LONGEST_PAUSE = 30.0
"""Seconds that the pause grows to."""


class Duties:
    """The running duties of one engine, which owns the task group they are in."""

    def __init__(self, group: asyncio.TaskGroup, clock: Clock, tell: Callable[[Event], None]) -> None:
        self._group = group
        self._clock = clock
        self._tell = tell
        self._tasks: list[asyncio.Task[None]] = []

    def start(self, name: str, duty: Callable[[Callable[[], None]], Awaitable[None]]) -> None:
        """Run `duty` for ever. It is given a function to call whenever a round of its work has gone well."""
        self._tasks.append(self._group.create_task(self._keep(name, duty), name=f"sot-{name}"))

    def stop(self) -> None:
        """End every duty."""
        for task in self._tasks:
            task.cancel()

    async def _keep(self, name: str, duty: Callable[[Callable[[], None]], Awaitable[None]]) -> None:
        pause = FIRST_PAUSE

        def well() -> None:
            nonlocal pause
            pause = FIRST_PAUSE
            self._tell(Mended(name))

        while True:
            try:
                await duty(well)
                words = "it ended"
            except SotError as fault:
                words = fault.sentence
            except Exception as fault:  # noqa: BLE001  (the supervisor: whatever it is, a person is told)
                words = _words(fault)
            self._tell(Faulted(name, f"{words}; next try in {pause:g} s", self._clock.now()))
            await asyncio.sleep(pause)
            pause = min(LONGEST_PAUSE, pause * 2)


def _words(fault: Exception) -> str:
    """Return what went wrong, as the system says it where it was the system."""
    said_by_system = isinstance(fault, OSError) and fault.strerror
    return told_by(fault) if said_by_system else f"{type(fault).__name__}: {fault}"


async def until(event: asyncio.Event, seconds: float | None) -> bool:
    """Wait for an event, at most so long; tell whether it came."""
    try:
        async with asyncio.timeout(seconds):
            return await event.wait()
    except TimeoutError:
        return False


async def until_any(*events: asyncio.Event) -> None:
    """Wait for the first of some events."""
    waits = [asyncio.create_task(event.wait()) for event in events]
    try:
        await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for wait in waits:
            wait.cancel()


async def give_up(*tasks: asyncio.Task[object]) -> None:
    """Cancel tasks and wait for their ends, whatever those are."""
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
