"""State shared by the engine's services and command handlers: the fleet, turn events, event log and threads.

The fleet is the snapshot of all agents. It changes only through `update_fleet` and `apply_event`, and no service keeps
a copy of its own.
"""

import asyncio
from collections.abc import Callable, Iterator, Mapping
from contextlib import AsyncExitStack, contextmanager
from functools import cached_property
from inspect import iscoroutinefunction
from threading import get_ident
from typing import Any, cast

from sot_tui.base.config import SettingsFile
from sot_tui.base.records import Record
from sot_tui.comm import registry_lock
from sot_tui.engine import event_log
from sot_tui.engine.client import EventTopic
from sot_tui.engine.executors import GrowingThreadPool, SingleThreadExecutor
from sot_tui.engine.fleet_events import (
    FleetEvent,
    FleetFieldsUpdated,
    LogOnlyEvent,
    ServiceRecovered,
    apply_event_to_fleet,
)
from sot_tui.engine.turns.events import TurnEvents
lazy from sot_tui.base.process_proof import ProcessRecord
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.values.fleet import Fleet

SHUTDOWN_SECS = 3.0
"""How long a stopping engine waits for a write in progress."""
TICK_SECS = 2.0
"""The polling interval when there is no file event. The banner for a held lock is due after two seconds."""
LAST_SEEN_SECS = 60.0
"""How often the operator's `last_seen` is updated (as for rows, LIV-04)."""
_POOL_THREADS = 8
_EXECUTORS = (
    "registry",
    "look",
    "count",
    "inbox",
    "send",
    "search",
    "threads",
    "storage",
    "watch",
    "log",
    "sessions",
    "prompts",
)


class EngineOptions(Record):
    """How an engine was started."""

    socket_path: str = ""
    has_window: bool = True
    """Whether the engine's own process shows a dashboard."""
    reads_git: bool = False
    """Whether the engine tracks the agents' git status for open dashboards."""
    tick_s: float = TICK_SECS
    stamp_s: float = LAST_SEEN_SECS
    """The seconds between updates of `last_seen` in the registry."""


class EngineCore:
    """The shared state of one engine. Use it only from the event loop.

    The core holds the current fleet and its listeners, the event log, the named worker threads, and one instance of
    each feature's components (see `get`).
    """

    def __init__(
        self, home: CommHome, environ: Mapping[str, str], initial_fleet: Fleet, options: EngineOptions | None = None
    ) -> None:
        self.home = home
        self.environ = environ
        self.options = options or EngineOptions()
        self.fleet = initial_fleet
        """The newest fleet; `update_fleet` and `apply_event` replace it."""
        self.event_buffer = event_log.EventLogBuffer()
        self.log_pending = asyncio.Event()
        """Set when the event log has lines that are not yet in its file."""
        self.home_ready = asyncio.Event()
        """Set once the comm home may be read."""
        self.rescan_requested = asyncio.Event()
        """Set to read the comm home now rather than at the next tick."""
        self.may_write = asyncio.Event()
        """Set unless the engine's own registry writes are paused."""
        self.may_write.set()
        self.joining = asyncio.Lock()
        """Held while the operator joins, because the list may show its entry before the join has finished."""
        self._pauses = 0
        """How many callers have paused the engine's registry writes."""
        self._writing = 0
        """How many calls of `run_registry_write` are in progress."""
        self.turns = TurnEvents(lambda: self.fleet, home.clock)
        self._listeners: list[Callable[[], None]] = [self.turns.note_fleet_change]
        self.executors = {name: SingleThreadExecutor(name) for name in _EXECUTORS}
        self.pool = GrowingThreadPool("rows", _POOL_THREADS)
        """For blocking work that needs no order, so that one job waiting for the registry lock delays no other."""
        self._components: dict[object, Any] = {}

    def get[T](self, create: Callable[[EngineCore], T]) -> T:
        """Return this engine's one instance of a component. `create`, a class or function, makes it on first use.

        If the component has a `close` method, it is called when the engine stops. A component is closed before those
        that it uses.
        """
        if create not in self._components:
            self._components[create] = create(self)
        return cast("T", self._components[create])

    @cached_property
    def settings(self) -> SettingsFile:
        return SettingsFile(self.environ)

    async def close(self) -> None:
        """Close the components, and wait for the disk writes that are still running in worker threads."""
        async with AsyncExitStack() as stack:  # last in, first out, and on after a failure
            stack.push_async_callback(self._close_threads)
            for component in self._components.values():
                close = getattr(component, "close", None)
                if not close:
                    continue
                if iscoroutinefunction(close):
                    stack.push_async_callback(close)
                else:
                    stack.callback(close)

    async def _close_threads(self) -> None:
        self.pool.close()
        await asyncio.gather(*(executor.close(SHUTDOWN_SECS) for executor in self.executors.values()))

    # -- fleet changes -------------------------------------------------------------------------------------------------

    def subscribe_to_changes(self, changed: Callable[[], None]) -> Callable[[], None]:
        """Call `changed` after each visible change to the agents' state; return a function that unsubscribes."""
        self._listeners.append(changed)
        return lambda: self._listeners.remove(changed)

    @contextmanager
    def listening(self, changed: Callable[[], None]) -> Iterator[None]:
        """Call `changed` after each visible change, until the block ends."""
        unsubscribe = self.subscribe_to_changes(changed)
        try:
            yield
        finally:
            unsubscribe()

    def log_event(self, topic: EventTopic, text: str, succeeded: bool = True, at: float | None = None) -> None:
        """Add a line to the event log. `at` is its time, if that is not now."""
        self.apply_event(LogOnlyEvent(topic, text, succeeded, at))

    def update_fleet(self, **fields: object) -> None:
        """Replace fields of the fleet, and call the listeners if it changed. Mappings are copied."""
        self.apply_event(FleetFieldsUpdated(fields))

    def apply_event(self, event: FleetEvent) -> None:
        """Apply an event to the agents' state, log it if needed, and call the listeners if the change is visible."""
        if isinstance(event, ServiceRecovered) and not self.fleet.service_failures:
            return  # a shortcut, since every service reports this after every round
        before = self.fleet
        after = apply_event_to_fleet(self.fleet, event)
        line = event_log.describe_event(before, event, after)
        if line is not None:
            at = event.at if isinstance(event, LogOnlyEvent) else None
            self.event_buffer.add(line, self.home.clock.now() if at is None else at)
            after = apply_event_to_fleet(after, FleetFieldsUpdated({"event_count": self.event_buffer.last_number}))
            self.log_pending.set()
        self.fleet = after
        if after.revision != before.revision:
            # A copy, because a listener may unsubscribe while it is called.
            for changed in tuple(self._listeners):
                changed()

    # -- blocking work -------------------------------------------------------------------------------------------------

    async def run_in_thread[**P, T](
        self, executor: str, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs
    ) -> T:
        """Run a blocking function in the worker thread named `executor`, and return its result."""
        return await self.executors[executor].run(function, *args, **kwargs)

    async def run_registry_write[T](self, description: str, function: Callable[[], T]) -> T:
        """Run a registry write in a worker thread.

        If the write clears a dead process's lock, that is logged, with `description` naming the write.
        """
        cleared: list[ProcessRecord] = []

        def write_and_collect_cleared_locks() -> T:
            try:
                return function()
            finally:
                # The lock keeps its removals by thread, so they must be collected here, in the thread that wrote.
                cleared.extend(registry_lock.pop_holders_of_removed_stale_locks(get_ident()))

        self._writing += 1
        try:
            return await self.run_in_thread("registry", write_and_collect_cleared_locks)
        finally:
            self._writing -= 1
            self._log_cleared_stale_locks(cleared, description)

    def log_unreported_stale_lock_removals(self) -> None:
        """Log each stale registry lock (one left by a dead process) that this process has removed but not yet logged.

        Does nothing while a `run_registry_write` call is running, because that call logs such removals itself.
        """
        if not self._writing:
            self._log_cleared_stale_locks(registry_lock.pop_holders_of_removed_stale_locks(), "a write of our own")

    def _log_cleared_stale_locks(self, holders: list[ProcessRecord], description: str) -> None:
        for holder in holders:
            message = f"the registry lock of {holder.name} pid {holder.pid} was cleared by {description}"
            self.log_event(EventTopic.LOCK, message)

    async def wait_for_user_registration(self) -> None:
        """Wait until the user's own address has been registered, if that is in progress."""
        async with self.joining:
            pass

    def set_writes_paused(self, *, paused: bool) -> None:
        """Pause or resume the engine's own registry writes.

        Pauses nest, since several open dialogs may each request one.
        """
        self._pauses = max(0, self._pauses + (1 if paused else -1))
        if self._pauses:
            self.may_write.clear()
        else:
            self.may_write.set()
