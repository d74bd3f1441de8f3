"""Runs the engine's background services, and provides small asyncio helpers.

All services are named tasks in one task group. A service that raises or returns is restarted with exponential backoff,
and its error is part of the engine's published state until it recovers. No task fails silently, and none takes the
dashboard down.
"""

import asyncio
from collections.abc import Awaitable, Callable

from sot_tui.base.errors import SotError, describe_error
from sot_tui.engine.fleet_events import FleetEvent, ServiceFailed, ServiceRecovered
lazy from sot_tui.base.clock import Clock

FIRST_BACKOFF_SECS = 0.5
"""Seconds before the first restart of a service. Each consecutive failure doubles the delay."""
MAX_BACKOFF_SECS = 30.0
CANCEL_AGAIN_SECS = 3.0
"""How long a cancelled service may clean up. One that runs longer has probably lost its cancellation."""
SHARED_TICK_SECS = 2.0
"""Periodic checks run at multiples of this, because waking the process costs more than most of them do."""


class ServiceSupervisor:
    """Starts an engine's services and restarts those that fail. The engine owns the task group."""

    def __init__(self, group: asyncio.TaskGroup, clock: Clock, apply_event: Callable[[FleetEvent], None]) -> None:
        self._group = group
        self._clock = clock
        self._apply_event = apply_event
        self._tasks: list[asyncio.Task[None]] = []
        self.last_errors: dict[str, str] = {}
        """Why each service last failed."""

    def start(self, name: str, service: Callable[[Callable[[], None]], Awaitable[None]]) -> None:
        """Run a service until it is stopped, restarting it after each failure.

        The service is passed a `mark_healthy` callback, to call after each iteration that succeeds.
        """
        self._tasks.append(self._group.create_task(self._run_with_restarts(name, service), name=f"sot-{name}"))

    def is_started(self, name: str) -> bool:
        return any(task.get_name() == f"sot-{name}" for task in self._tasks)

    async def stop_all(self) -> None:
        """Cancel the services until all have ended.

        Cancelling once is not enough: a task group swallows a cancellation that comes with a child's failure, and the
        service would then be restarted.
        """
        while running := [task for task in self._tasks if not task.done()]:
            for task in running:
                task.cancel()
            await asyncio.wait(running, timeout=CANCEL_AGAIN_SECS)

    async def _run_with_restarts(self, name: str, service: Callable[[Callable[[], None]], Awaitable[None]]) -> None:
        pause = FIRST_BACKOFF_SECS

        def mark_healthy() -> None:
            nonlocal pause
            pause = FIRST_BACKOFF_SECS
            self._apply_event(ServiceRecovered(name))

        while True:
            try:
                await service(mark_healthy)
                message = "it ended"
            except SotError as error:
                message = error.message
            except Exception as error:  # noqa: BLE001  (any error is shown to the user)
                message = _format_error(error)
            self.last_errors[name] = message
            self._apply_event(ServiceFailed(name, f"{message}; next try in {pause:g} s", self._clock.now()))
            await asyncio.sleep(pause)
            pause = min(MAX_BACKOFF_SECS, pause * 2)


def _format_error(error: Exception) -> str:
    """Return an exception's message, using the operating system's wording for an OSError."""
    is_os_error = isinstance(error, OSError) and error.strerror
    return describe_error(error) if is_os_error else f"{type(error).__name__}: {error}"


async def wait_for_event(event: asyncio.Event, seconds: float | None) -> bool:
    """Wait for an event for at most `seconds`. Return whether it was set."""
    try:
        async with asyncio.timeout(seconds):
            return await event.wait()
    except TimeoutError:
        return False


async def poll_until(clock: Clock, probe: Callable[[], bool | Awaitable[bool]], secs: float, pause_secs: float) -> bool:
    """Like `wait_until`, but without blocking the event loop."""
    deadline = clock.monotonic() + secs
    while True:
        result = probe()
        is_done = await result if isinstance(result, Awaitable) else result
        if is_done or clock.monotonic() >= deadline:
            return is_done
        await asyncio.sleep(pause_secs)


def align_delay_with_other_pollers(seconds: float, now: float) -> float:
    """Shorten a delay so that it ends on a multiple of `SHARED_TICK_SECS`, when other polling services wake up too.

    A delay of less than `SHARED_TICK_SECS` is returned unchanged.
    """
    return seconds if seconds < SHARED_TICK_SECS else seconds - (now + seconds) % SHARED_TICK_SECS


async def wait_for_next_poll(seconds: float, event: asyncio.Event | None = None) -> None:
    """Sleep for at most `seconds`, or until `event` is set.

    The sleep is shortened so that all polling services wake up at the same moments.
    """
    delay = align_delay_with_other_pollers(seconds, asyncio.get_running_loop().time())
    if event is None:
        await asyncio.sleep(delay)
    else:
        await wait_for_event(event, delay)


async def wait_for_any_event(*events: asyncio.Event) -> None:
    waits = [asyncio.create_task(event.wait()) for event in events]
    try:
        await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for wait in waits:
            wait.cancel()


async def cancel_and_wait(*tasks: asyncio.Task[object]) -> None:
    """Cancel tasks and wait for them to finish, ignoring their results and exceptions."""
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
