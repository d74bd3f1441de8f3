"""Delivers key presses one at a time, so that each goes to the screen or widget that the previous keys opened.

Textual gives a key to whichever widget has focus when it arrives, even if earlier keys are still being handled. Text
typed right after `Enter` would therefore go to the agent list, not to the terminal that `Enter` opens. This queue holds
each key until the previous one has been fully handled.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Collection
from time import monotonic

lazy from textual.app import App
lazy from textual.events import Event

from sot_tui.screens.internals.widgets import has_unprocessed_messages

WAIT_SECS = 10.0
"""The longest that queued keys wait, in total, for one blocker. A hung task must not freeze the keyboard."""
_IDLE_ROUNDS = 3
"""Idle event loop iterations to wait, so that a worker that has just started can open its screen."""
_QUICK_ROUNDS = 200
"""After this many iterations, the wait sleeps between its checks instead of spinning."""
MAX_POSTPONE_SECS = 0.5
"""The longest that keys can delay an update of the screen, as long as they are answered in time."""
LATE_SECS = 0.25
"""A key that has waited this long is late. Updates then wait until the keys have caught up."""
_POSTPONE_POLL_SECS = 0.02


class KeyQueue:
    """Passes input events to `deliver` one at a time, in order.

    Before each event it waits for the tasks that `blockers` returns, such as a screen that is still opening.
    `after_late_engine` is called when such a wait ends, if the engine did not answer during a part of it.
    """

    def __init__(
        self,
        app: App[None],
        deliver: Callable[[Event], Awaitable[None]],
        blockers: Callable[[], Collection[object]],
        is_engine_late: Callable[[], bool] = lambda: False,
        after_late_engine: Callable[[], None] = lambda: None,
    ) -> None:
        self._app = app
        self._is_engine_late = is_engine_late
        self._after_late_engine = after_late_engine
        self._has_waited_for_engine = False
        self._deliver = deliver
        self._blockers = blockers
        self._waiting: deque[Event] = deque()
        self._waiting_since = 0.0
        """Since when keys have been waiting without a break."""
        self._task: asyncio.Task[None] | None = None
        self._hung: set[object] = set()
        """Blockers that timed out. They are ignored for as long as they stay busy."""

    @property
    def is_empty(self) -> bool:
        return self._task is None or self._task.done()

    @property
    def is_late(self) -> bool:
        """Whether keys wait for nothing but a busy app, as on an overloaded machine, and have done so for a while."""
        return not self.is_empty and monotonic() - self._waiting_since >= LATE_SECS and not self._blockers()

    def enqueue_event(self, event: Event) -> None:
        self._waiting.append(event)
        if self.is_empty:
            self._waiting_since = monotonic()
            self._task = asyncio.create_task(self._deliver_queued_events(), name="keys")

    def drop_waiting_keys(self) -> None:
        self._waiting.clear()

    def close(self) -> None:
        """Stop delivering the queued events."""
        if self._task is not None:
            self._task.cancel()

    async def _deliver_queued_events(self) -> None:
        while self._waiting:
            self._has_waited_for_engine = False
            await self._wait_until_idle()
            if self._has_waited_for_engine and self._waiting:
                self._after_late_engine()
            if not self._waiting:  # they were dropped meanwhile
                return
            delivered = asyncio.Event()
            # `call_later` returns False once the app is closing.
            if not (
                self._app.call_later(self._deliver, self._waiting.popleft()) and self._app.call_later(delivered.set)
            ):
                return
            await delivered.wait()

    async def _wait_until_idle(self) -> None:
        """Wait until no blocker runs and no widget has messages left, for `_IDLE_ROUNDS` iterations in a row.

        Whatever is still busy after `WAIT_SECS` counts as hung, and later keys do not wait for it. The time in which
        the engine does not answer is not counted, or a key that is pressed again would repeat its command.
        """
        app = self._app
        idle_rounds = 0
        rounds = 0
        deadline = monotonic() + WAIT_SECS
        while idle_rounds < _IDLE_ROUNDS and app.screen_stack:
            busy = {
                *self._blockers(),
                *filter(has_unprocessed_messages, (app, *app.screen.walk_children(with_self=True))),
            }
            if self._is_engine_late() and self._blockers():
                self._has_waited_for_engine = True
                deadline = monotonic() + WAIT_SECS
            if monotonic() >= deadline:
                self._hung = busy
                return
            self._hung &= busy
            busy -= self._hung
            idle_rounds = 0 if busy else idle_rounds + 1
            rounds += 1
            await asyncio.sleep(0.002 if busy and rounds > _QUICK_ROUNDS else 0)


class PostponableUpdate:
    """Runs `update` on request, but postpones it briefly while `should_wait`, and for as long as `must_wait`.

    This keeps typing responsive. A key is delivered only when the app is idle, so back-to-back slow updates would hold
    it up indefinitely.
    """

    def __init__(
        self,
        update: Callable[[], object],
        should_wait: Callable[[], bool],
        must_wait: Callable[[], bool] = lambda: False,
    ) -> None:
        self._must_wait = must_wait
        self._update = update
        self._should_wait = should_wait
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
        if self._must_wait() or (monotonic() < self._deadline and self._should_wait()):
            self._timer = asyncio.get_running_loop().call_later(_POSTPONE_POLL_SECS, self.schedule_update)
        else:
            self._update()

    def cancel(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
