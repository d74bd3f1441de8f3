"""Runs the engine's background services, and provides small asyncio helpers.

All services are named tasks in one task group. A service that raises or returns is restarted with exponential backoff,
and its error stays in the fleet until it recovers. No task fails silently, and none takes the dashboard down.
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
"""Seconds before the first restart of a service. Each consecutive failure doubles the delay."""
LONGEST_PAUSE = 30.0


class Duties:
    """Starts an engine's services and restarts those that fail. The engine owns the task group."""

    def __init__(self, group: asyncio.TaskGroup, clock: Clock, apply_event: Callable[[Event], None]) -> None:
        self._group = group
        self._clock = clock
        self._tell = apply_event
        self._tasks: list[asyncio.Task[None]] = []

    def start(self, name: str, service: Callable[[Callable[[], None]], Awaitable[None]]) -> None:
        """Run a service until stopped. The service receives a `mark_healthy` callback to call after each good round."""
        self._tasks.append(self._group.create_task(self._keep(name, service), name=f"sot-{name}"))

    def stop(self) -> None:
        for task in self._tasks:
            task.cancel()

    async def _keep(self, name: str, service: Callable[[Callable[[], None]], Awaitable[None]]) -> None:
        pause = FIRST_PAUSE

        def mark_healthy() -> None:
            nonlocal pause
            pause = FIRST_PAUSE
            self._tell(Mended(name))

        while True:
            try:
                await service(mark_healthy)
                message = "it ended"
            except SotError as error:
                message = error.sentence
            except Exception as error:  # noqa: BLE001  (any error is shown to the user)
                message = _words(error)
            self._tell(Faulted(name, f"{message}; next try in {pause:g} s", self._clock.now()))
            await asyncio.sleep(pause)
            pause = min(LONGEST_PAUSE, pause * 2)


def _words(error: Exception) -> str:
    """Return an exception's message, using the operating system's wording for an OSError."""
    is_os_error = isinstance(error, OSError) and error.strerror
    return told_by(error) if is_os_error else f"{type(error).__name__}: {error}"


async def until(event: asyncio.Event, seconds: float | None) -> bool:
    """Wait for an event for at most `seconds`. Return whether it was set."""
    try:
        async with asyncio.timeout(seconds):
            return await event.wait()
    except TimeoutError:
        return False


async def until_any(*events: asyncio.Event) -> None:
    waits = [asyncio.create_task(event.wait()) for event in events]
    try:
        await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for wait in waits:
            wait.cancel()


async def give_up(*tasks: asyncio.Task[object]) -> None:
    """Cancel tasks and wait for them to finish, ignoring their results and exceptions."""
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
