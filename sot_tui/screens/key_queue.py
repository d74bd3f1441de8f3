"""Keys in the order in which they were typed, each at the screen that the ones before it have led to.

Textual hands a key to whatever has the focus when it arrives, while earlier keys still travel through other queues. So
the text behind `Enter` acted on the list. Here a key waits until all that the last one set off is done.
"""

from __future__ import annotations

import asyncio
from collections import deque
from time import monotonic
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterable

    from textual.app import App
    from textual.events import Event
    from textual.message_pump import MessagePump

WAIT_SECS = 10.0
"""Seconds that keys wait for one thing, all of them together: what hangs must not take the keyboard with it."""
_CALM_ROUNDS = 3
"""Rounds of the loop in which a worker that was just started gets to open its screen."""
_QUICK_ROUNDS = 200


class KeyQueue:
    """`give` gets each event in its turn; `held` returns what is still getting ready for the next."""

    def __init__(
        self, app: App[None], give: Callable[[Event], Awaitable[None]], held: Callable[[], Iterable[object]]
    ) -> None:
        self._app, self._give, self._held = app, give, held
        self._waiting: deque[Event] = deque()
        self._task: asyncio.Task[None] | None = None
        self._hung: set[object] = set()
        """What was waited for in vain, for as long as it stays busy."""

    @property
    def is_empty(self) -> bool:
        """Tell whether nothing waits."""
        return self._task is None or self._task.done()

    def put(self, event: Event) -> None:
        """Queue an event."""
        self._waiting.append(event)
        if self.is_empty:
            self._task = asyncio.create_task(self._hand_out(), name="keys")

    def close(self) -> None:
        """Drop what waits."""
        if self._task is not None:
            self._task.cancel()

    async def _hand_out(self) -> None:
        while self._waiting:
            await self._settle()
            given = asyncio.Event()
            if not (self._app.call_later(self._give, self._waiting.popleft()) and self._app.call_later(given.set)):
                return
            await given.wait()

    async def _settle(self) -> None:
        app, calm, rounds, deadline = self._app, 0, 0, monotonic() + WAIT_SECS
        while calm < _CALM_ROUNDS and app.screen_stack:
            busy = {*self._held(), *filter(_is_busy, (app, *app.screen.walk_children(with_self=True)))}
            if monotonic() >= deadline:
                self._hung = busy
                return
            self._hung &= busy
            busy -= self._hung
            calm, rounds = 0 if busy else calm + 1, rounds + 1
            await asyncio.sleep(0.002 if busy and rounds > _QUICK_ROUNDS else 0)


def _is_busy(pump: MessagePump) -> bool:
    """Tell whether a widget does anything but wait for its next message. Textual is pinned, and has no word for it."""
    queue: Any = pump._message_queue  # noqa: SLF001
    return pump._task is not None and bool(queue.values or not queue.ready_event._waiters)  # noqa: SLF001
