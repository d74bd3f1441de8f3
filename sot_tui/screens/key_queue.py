"""Delivers key presses one at a time, so that each goes to the screen or widget that the previous keys opened.

Textual gives a key to whichever widget has focus when it arrives, even if earlier keys are still being handled. Text
typed right after `Enter` would therefore go to the agent list, not to the terminal that `Enter` opens. This queue holds
each key until the previous one has been fully handled.
"""

from __future__ import annotations

import asyncio
from collections import deque
from time import monotonic
from typing import TYPE_CHECKING

from sot_tui.screens.internals.widgets import has_unprocessed_messages

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterable

    from textual.app import App
    from textual.events import Event

WAIT_SECS = 10.0
"""The longest that queued keys wait, in total, for one blocker. A hung task must not freeze the keyboard."""
_IDLE_ROUNDS = 3
"""Idle event loop iterations to wait, so that a worker that has just started can open its screen."""
_QUICK_ROUNDS = 200
MAX_POSTPONE_SECS = 0.5
"""The longest that keys can delay an update of the screen."""
_POSTPONE_POLL_SECS = 0.02


class KeyQueue:
    """Passes input events to `deliver` one at a time, in order.

    Before each event it waits for the tasks that `blockers` returns, such as a screen that is still opening.
    """

    def __init__(
        self, app: App[None], deliver: Callable[[Event], Awaitable[None]], blockers: Callable[[], Iterable[object]]
    ) -> None:
        self._app, self._deliver, self._blockers = app, deliver, blockers
        self._waiting: deque[Event] = deque()
        self._task: asyncio.Task[None] | None = None
        self._hung: set[object] = set()
        """Blockers that timed out. They are ignored for as long as they stay busy."""

    @property
    def is_empty(self) -> bool:
        return self._task is None or self._task.done()

    def enqueue_event(self, event: Event) -> None:
        self._waiting.append(event)
        if self.is_empty:
            self._task = asyncio.create_task(self._deliver_queued_events(), name="keys")

    def close(self) -> None:
        """Stop delivering the queued events."""
        if self._task is not None:
            self._task.cancel()

    async def _deliver_queued_events(self) -> None:
        while self._waiting:
            await self._wait_until_idle()
            delivered = asyncio.Event()
            if not (
                self._app.call_later(self._deliver, self._waiting.popleft()) and self._app.call_later(delivered.set)
            ):
                return
            await delivered.wait()

    async def _wait_until_idle(self) -> None:
        app, idle_rounds, rounds, deadline = self._app, 0, 0, monotonic() + WAIT_SECS
        while idle_rounds < _IDLE_ROUNDS and app.screen_stack:
            busy = {
                *self._blockers(),
                *filter(has_unprocessed_messages, (app, *app.screen.walk_children(with_self=True))),
            }
            if monotonic() >= deadline:
                self._hung = busy
                return
            self._hung &= busy
            busy -= self._hung
            idle_rounds, rounds = 0 if busy else idle_rounds + 1, rounds + 1
            await asyncio.sleep(0.002 if busy and rounds > _QUICK_ROUNDS else 0)


class PostponableUpdate:
    """Runs `update` on request, but postpones it briefly while `should_wait` returns True.

    This keeps typing responsive. A key is delivered only when the app is idle, so back-to-back slow updates would hold
    it up indefinitely.
    """

    def __init__(self, update: Callable[[], object], should_wait: Callable[[], bool]) -> None:
        self._update, self._should_wait = update, should_wait
        self._timer: asyncio.TimerHandle | None = None
        self._deadline = 0.0

    @property
    def is_pending(self) -> bool:
        return self._timer is not None

    def schedule_update(self) -> None:
        """Run the update now, or postpone it briefly while `should_wait` is true. Postponed requests run only once."""
        if self._timer is None:
            self._deadline = monotonic() + MAX_POSTPONE_SECS
        self.cancel()
        if monotonic() < self._deadline and self._should_wait():
            self._timer = asyncio.get_running_loop().call_later(_POSTPONE_POLL_SECS, self.schedule_update)
        else:
            self._update()

    def cancel(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
