"""The stamps that keep the person's handle and the running agents live (LIV-04).

They pause while a recover dialog is open, because every writer reclaims a dead holder's lock by itself. For the
same reason they leave a dead lock alone for a while when a window is open (decision 0047).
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
"""Seconds for which a dead lock is left to the person."""
_READ_SECS = 2.0
"""Seconds to wait for a readable registry before saying that the person is not joined."""


class Stamps:
    """The two stamping duties of one engine."""

    def __init__(self, core: Core, settings: Config, mailroom: Mailroom, made: asyncio.Event, stamp_s: float) -> None:
        self._core, self._home, self._environ = core, core.home, core.environ
        self._config, self._mailroom, self._made, self._stamp_s = settings, mailroom, made, stamp_s
        self._window = self._phone = False
        self._reachable = asyncio.Event()
        self._readable, self._unlisted = asyncio.Event(), asyncio.Event()

    def by_window(self, is_open: bool) -> None:
        """Take note of whether any window is open."""
        self._window = is_open
        self.by_phone(self._phone)

    def by_phone(self, answers: bool) -> None:
        """Take note of whether the person answers from away, which keeps their name live too (decision 0051)."""
        self._phone = answers
        (self._reachable.set if self._window or answers else self._reachable.clear)()

    def nobody_is_here(self) -> None:
        """Name the person's handle, as that of somebody who is not here."""
        self._core.update(
            operator=from_registry.operator(self._core.fleet.host, self._config) if self._core.fleet.host else ""
        )

    def notice_registry(self) -> None:
        """Take note of the latest look at the registry."""
        if self._core.fleet.registry.reading is not Reading.PRESENT:
            self._readable.clear()
            return
        self._readable.set()
        if self._core.fleet.operator and self._core.fleet.operator not in self._core.fleet.agents:
            self._unlisted.set()

    async def be_operator(self, well: Callable[[], None]) -> None:
        """Join as the person's own handle, and stamp it each minute; an entry that somebody removed is joined anew."""
        await self._made.wait()
        await _awaited(self._reachable, well)
        person = operator.operator_of(self._home, self._environ, self._config.of("operator"))
        while True:
            await _awaited(self._reachable, well)
            await self._wait_for_registry()
            await self._core.may_write.wait()
            join = partial(operator.join, self._home, self._environ, person)
            async with self._core.joining:
                handle = await self._core.written("our own write (join)", join)
                self._mailroom.person = person
            self._unlisted.clear()
            self._core.update(operator=handle)
            self._core.tell(Happened(What.OPERATOR, f"joined as @{handle}"))
            self._core.look_hint.set()
            well()
            while not await until(self._unlisted, self._stamp_s):
                if not self._reachable.is_set():
                    self._mailroom.person = None
                    self.nobody_is_here()
                    break
                if await self._leaves_lock((person.handle,), self._stamp_s):
                    continue
                await self._core.may_write.wait()
                touch = partial(registry.touch, self._home, person.handle)
                stamped = await self._core.written("our own write (your stamp)", touch)
                if isinstance(stamped, registry.NotWritten):
                    self._core.tell(Happened(What.OPERATOR, f"your stamp was missed: {stamped.sentence}", good=False))
                well()

    async def stamp_rows(self, rows: Rows, well: Callable[[], None]) -> None:
        """Stamp the rows that run and the sessions that a door reaches, but never while a recover dialog is open."""
        passes = liveness.Passes(self._home.clock)
        while True:
            outside = (name for name, one in notice_policy.reachable(self._core.fleet).items() if not one.row)
            handles = (*await rows.live_handles(), *outside, *liveness.askers(self._core.fleet))
            if passes.is_due(handles) and not await self._leaves_lock(handles, liveness.TICK_SECS):
                await self._core.may_write.wait()
                host = self._core.fleet.host
                stamps = partial(liveness.stamp_rows, self._home, handles, host)
                warning = await self._core.written("our own write (the stamps of the rows)", stamps)
                passes.done(handles)
                if warning:
                    self._core.tell(Happened(What.ROW, warning, good=False))
            well()
            await asyncio.sleep(liveness.TICK_SECS)

    async def _leaves_lock(self, handles: tuple[str, ...], next_s: float) -> bool:
        """Tell whether to skip a stamp because it would clear a dead lock; the next chance comes in `next_s`."""
        if not self._window or self._config.of("clear_dead_locks") == "auto":
            return False
        found = await self._core.run("look", partial(look.lock, self._home))
        clock, seen = self._home.clock, self._core.fleet.lock
        waited = clock.monotonic() - seen.first_mono if seen.record == found.record else 0.0
        if not found.dead or waited + next_s > DEAD_LOCK_SECS:
            return False
        # Waiting must never let a handle go stale, as it would after a suspend: messages to it would be refused.
        book = await self._core.run("look", partial(registry.read, self._home))
        entries = () if isinstance(book, registry.Unread) else filter(None, map(book.entry, handles))
        return all(registry.is_live(one, clock.now() + next_s + liveness.PASS_SECS) for one in entries)

    async def _wait_for_registry(self) -> None:
        """Wait until the registry is read well: nothing is written to, or in the place of, one that cannot be read."""
        if not await until(self._readable, _READ_SECS):
            words = "you are not joined while the registry cannot be read"
            self._core.tell(Faulted("operator", words, self._home.clock.now()))
            await self._readable.wait()


async def _awaited(event: asyncio.Event, well: Callable[[], None]) -> None:
    """Wait for an event; that it does not come is well."""
    if not event.is_set():
        well()
    await event.wait()
