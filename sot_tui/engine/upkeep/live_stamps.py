"""Registry heartbeats that keep the user's handle and the running agents live (LIV-04).

Heartbeats pause while a lock recovery dialog is open, because every registry write reclaims a dead holder's lock. For
the same reason, they leave a dead lock alone for a while when a dashboard window is open (decision 0047).
"""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.comm import registry
from sot_tui.engine import liveness, operator
from sot_tui.engine.client import What
from sot_tui.engine.duties import until
from sot_tui.engine.next_fleet import Faulted, Happened
from sot_tui.fleet import from_registry, look, notice_policy
from sot_tui.fleet.values import Reading

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.base.config import Config
    from sot_tui.engine.core import Core
    from sot_tui.engine.mail.mailroom import Mailroom
    from sot_tui.engine.rows.supervisor import Rows

DEAD_LOCK_SECS = 300.0
"""How long a dead holder's lock is left for the user to recover."""
_READ_SECS = 2.0
"""How long to wait for a readable registry before reporting that the user is not joined."""


class Stamps:
    """The two heartbeat services: one for the user's handle and one for the agents."""

    def __init__(
        self, core: Core, settings: Config, mailroom: Mailroom, home_initialized: asyncio.Event, stamp_s: float
    ) -> None:
        self._core, self._home, self._environ = core, core.home, core.environ
        self._config, self._mailroom, self._made, self._stamp_s = settings, mailroom, home_initialized, stamp_s
        self._window = self._phone = False
        self._reachable = asyncio.Event()
        self._readable, self._unlisted = asyncio.Event(), asyncio.Event()

    def by_window(self, is_open: bool) -> None:
        self._window = is_open
        self.by_phone(self._phone)

    def by_phone(self, enabled: bool) -> None:
        """Record whether the user can answer from their phone, which also keeps their handle live (decision 0051)."""
        self._phone = enabled
        (self._reachable.set if self._window or enabled else self._reachable.clear)()

    def nobody_is_here(self) -> None:
        """Publish the user's configured handle without joining, for when the user is absent."""
        self._core.update(
            operator=from_registry.operator(self._core.fleet.host, self._config) if self._core.fleet.host else ""
        )

    def notice_registry(self) -> None:
        """After a registry scan, record whether it is readable, and trigger a rejoin if the user's entry is gone."""
        if self._core.fleet.registry.reading is not Reading.PRESENT:
            self._readable.clear()
            return
        self._readable.set()
        if self._core.fleet.operator and self._core.fleet.operator not in self._core.fleet.agents:
            self._unlisted.set()

    async def be_operator(self, mark_healthy: Callable[[], None]) -> None:
        """Join as the user's handle and refresh its timestamp each minute. Rejoin if the entry is removed."""
        await self._made.wait()
        await _awaited(self._reachable, mark_healthy)
        user = operator.operator_of(self._home, self._environ, self._config.of("operator"))
        while True:
            await _awaited(self._reachable, mark_healthy)
            await self._wait_for_registry()
            await self._core.may_write.wait()
            join = partial(operator.join, self._home, self._environ, user)
            async with self._core.joining:
                handle = await self._core.written("our own write (join)", join)
                self._mailroom.person = user
            self._unlisted.clear()
            self._core.update(operator=handle)
            self._core.tell(Happened(What.OPERATOR, f"joined as @{handle}"))
            self._core.look_hint.set()
            mark_healthy()
            while not await until(self._unlisted, self._stamp_s):
                if not self._reachable.is_set():
                    self._mailroom.person = None
                    self.nobody_is_here()
                    break
                if await self._leaves_lock((user.handle,), self._stamp_s):
                    continue
                await self._core.may_write.wait()
                touch = partial(registry.touch, self._home, user.handle)
                result = await self._core.written("our own write (your stamp)", touch)
                if isinstance(result, registry.NotWritten):
                    self._core.tell(Happened(What.OPERATOR, f"your stamp was missed: {result.sentence}", good=False))
                mark_healthy()

    async def stamp_rows(self, rows: Rows, mark_healthy: Callable[[], None]) -> None:
        """Refresh the timestamps of running rows and reachable sessions, except while a recovery dialog is open."""
        passes = liveness.Passes(self._home.clock)
        while True:
            outside = (name for name, target in notice_policy.reachable(self._core.fleet).items() if not target.row)
            handles = (*await rows.live_handles(), *outside, *liveness.askers(self._core.fleet))
            if passes.is_due(handles) and not await self._leaves_lock(handles, liveness.TICK_SECS):
                await self._core.may_write.wait()
                host = self._core.fleet.host
                write_heartbeats = partial(liveness.stamp_rows, self._home, handles, host)
                warning = await self._core.written("our own write (the stamps of the rows)", write_heartbeats)
                passes.done(handles)
                if warning:
                    self._core.tell(Happened(What.ROW, warning, good=False))
            mark_healthy()
            await asyncio.sleep(liveness.TICK_SECS)

    async def _leaves_lock(self, handles: tuple[str, ...], next_s: float) -> bool:
        """Return whether to skip a heartbeat because it would clear a dead lock. The next one is due in `next_s`."""
        if not self._window or self._config.of("clear_dead_locks") == "auto":
            return False
        current_lock = await self._core.run("look", partial(look.lock, self._home))
        clock, known_lock = self._home.clock, self._core.fleet.lock
        waited = clock.monotonic() - known_lock.first_mono if known_lock.record == current_lock.record else 0.0
        if not current_lock.dead or waited + next_s > DEAD_LOCK_SECS:
            return False
        # Skipping must never let a handle go stale, as it could after a suspend: messages to it would be refused.
        current_registry = await self._core.run("look", partial(registry.read, self._home))
        entries = (
            () if isinstance(current_registry, registry.Unread) else filter(None, map(current_registry.entry, handles))
        )
        return all(registry.is_live(entry, clock.now() + next_s + liveness.PASS_SECS) for entry in entries)

    async def _wait_for_registry(self) -> None:
        """Wait until the registry is readable. An unreadable registry is never written to or replaced."""
        if not await until(self._readable, _READ_SECS):
            message = "you are not joined while the registry cannot be read"
            self._core.tell(Faulted("operator", message, self._home.clock.now()))
            await self._readable.wait()


async def _awaited(event: asyncio.Event, mark_healthy: Callable[[], None]) -> None:
    """Wait for an event, marking the service as healthy while it is idle."""
    if not event.is_set():
        mark_healthy()
    await event.wait()
