"""What the duties and the commands of one engine share: the newest fleet, the threads, and the rest of our own writes.

Whatever happens is told here as an event. It makes the next fleet, a line of the event log where it is worth one, and
is passed on to whoever listens. No duty keeps a picture of its own.
"""

from __future__ import annotations

import asyncio
from threading import get_ident
from typing import TYPE_CHECKING, TypeVar

from sot_tui.comm import registry_lock
from sot_tui.engine import event_log
from sot_tui.engine.client import What
from sot_tui.engine.event_log import Journal
from sot_tui.engine.executors import Executor
from sot_tui.engine.next_fleet import Event, Happened, Mended, Updated, fold

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.base.process_proof import Record
    from sot_tui.comm.home import Home
    from sot_tui.fleet.values import Fleet

T = TypeVar("T")

LEAVE_SECS = 3.0
"""Seconds that the end of the engine waits for a write under way."""
_EXECUTORS = ("registry", "look", "count", "inbox", "send", "search", "desk", "watch", "log", "sessions", "prompts")


class Core:
    """The middle of one engine; all of it is used from the event loop."""

    def __init__(self, home: Home, environ: Mapping[str, str], begun: Fleet) -> None:
        self.home, self.environ = home, environ
        self.fleet = begun
        """The newest fleet; `tell` makes the next one."""
        self.journal, self.log_hint = Journal(), asyncio.Event()
        self.look_hint = asyncio.Event()
        """Set when the comm home is to be looked at now, and not at the next tick."""
        self.may_write = asyncio.Event()
        """Set unless our own writes of the registry rest."""
        self.may_write.set()
        self.joining = asyncio.Lock()
        """Held while the person joins: the list may show their entry before the join is over."""
        self._resting = self._writing = 0
        self._listeners: list[Callable[[], None]] = []
        self._executors = {name: Executor(name) for name in _EXECUTORS}

    async def close(self) -> None:
        """Let a write under way come to its end."""
        await asyncio.gather(*(executor.close(LEAVE_SECS) for executor in self._executors.values()))

    # -- what happens ------------------------------------------------------------------------------------------------

    def listen(self, changed: Callable[[], None]) -> Callable[[], None]:
        """Have `changed` called after each visible change; return what ends that."""
        self._listeners.append(changed)
        return lambda: self._listeners.remove(changed)

    def update(self, **fields: object) -> None:
        """Replace fields of the fleet, and call the listeners if anything changed. Mappings are copied."""
        self.tell(Updated(fields))

    def tell(self, event: Event) -> None:
        """Apply an event to the fleet, log it if it is worth a line, and call the listeners after a visible change."""
        if isinstance(event, Mended) and not self.fleet.faults:  # every duty says so after every round
            return
        before, after = self.fleet, fold(self.fleet, event)
        said = event_log.told(before, event, after)
        if said is not None:
            at = event.at if isinstance(event, Happened) else None
            self.journal.add(said, self.home.clock.now() if at is None else at)
            after = fold(after, Updated({"events": self.journal.last}))
            self.log_hint.set()
        self.fleet = after
        if after.revision != before.revision:
            for changed in tuple(self._listeners):
                changed()

    # -- the disk ----------------------------------------------------------------------------------------------------

    def executor(self, name: str) -> Executor:
        """Return one of the named threads."""
        return self._executors[name]

    async def run(self, executor: str, function: Callable[[], T]) -> T:
        """Return what a function returns that touches the disk, in the named thread."""
        return await self._executors[executor].run(function)

    async def written(self, write: str, function: Callable[[], T]) -> T:
        """Return what a write of the registry returns; tell it when the write cleared a dead holder's lock."""
        cleared: list[Record] = []

        def work() -> T:
            try:
                return function()
            finally:
                cleared.extend(registry_lock.reclaimed(get_ident()))

        self._writing += 1
        try:
            return await self.run("registry", work)
        finally:
            self._writing -= 1
            self._tell_cleared(cleared, write)

    def tell_other_clearings(self) -> None:
        """Tell whose locks any other write has cleared; not during one of `written`, which tells its own by name."""
        if not self._writing:
            self._tell_cleared(registry_lock.reclaimed(), "a write of our own")

    def _tell_cleared(self, holders: list[Record], write: str) -> None:
        for holder in holders:
            words = f"the registry lock of {holder.name} pid {holder.pid} was cleared by {write}"
            self.tell(Happened(What.LOCK, words))

    async def wait_for_join(self) -> None:
        """Wait until a join of the user that is under way has finished."""
        async with self.joining:
            pass

    def rest(self, *, rest: bool) -> None:
        """Let our own writes of the registry rest while any dialog wants them to."""
        self._resting = max(0, self._resting + (1 if rest else -1))
        if self._resting:
            self.may_write.clear()
        else:
            self.may_write.set()
