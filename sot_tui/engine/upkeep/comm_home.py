"""The engine's care of its comm home: create what is missing, and pick up what a move left behind."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from sot_tui.base.errors import Unreadable
from sot_tui.comm import mounts
from sot_tui.comm.home import ensure_home
from sot_tui.engine.next_fleet import Faulted, Updated
from sot_tui.fleet import former_names, set_aside
from sot_tui.wire import topology

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.engine.core import Core
    from sot_tui.engine.desk_store import DeskStore


class HomeKeeper:
    """Sets `made` after its first attempt, whether or not that worked."""

    def __init__(self, core: Core, store: DeskStore, made: asyncio.Event, tick_s: float) -> None:
        self._core, self._home, self._environ = core, core.home, core.environ
        self._store, self._made, self._tick_s = store, made, tick_s

    def after_a_move(self) -> list[Updated | Faulted]:
        """Take over what is known to belong to this comm home, and name the way back to the rest."""
        home, environ, now = self._home, self._environ, self._home.clock.now()
        events: list[Updated | Faulted] = []
        try:
            for number, one in enumerate(former_names.found(home, environ, self._core.fleet.host), 1):
                events.append(Faulted(f"{former_names.WHAT} {number} (see sot-tui doctor)", ": ".join(one), now))
            self._store.carry_over()
            if former_names.carry_marks(home, environ):
                events.append(Updated({"aside": set_aside.read(home, environ).by_handle}))
        except OSError as error:
            events.append(Faulted(former_names.WHAT, f"earlier drafts and marks stay where they are: {error}", now))
        return events

    async def keep(self, well: Callable[[], None]) -> None:
        """Make what is missing of the comm home, and record the inbox lock's manager: once for each folder it is.

        A home that was removed stays so until a session makes it anew; then it lacks the record, without which nobody
        can file, and this box starts on it as on any other.
        """
        while True:
            try:
                fault = await self._core.run("registry", self._made_home)
            finally:
                self._made.set()  # what cannot be made can be looked at all the same
                self._core.look_hint.set()
            if fault:
                raise Unreadable(fault)
            well()
            made = found = await self._core.run("look", self._standing)
            while found is None or found == made:
                await asyncio.sleep(self._tick_s)
                found = await self._core.run("look", self._standing)

    def _standing(self) -> tuple[int, int, bool] | None:
        """Return which folder the comm home is now, and whether it has the record; None when there is none.

        A new folder may be given the old one's number, so the number alone does not tell it.
        """
        disk = self._home.disk
        try:
            found = disk.target_stat(self._home.path)
        except OSError:
            return None
        try:
            disk.stat(self._home.lock_manager)
        except OSError:
            return (found.st_dev, found.st_ino, False)
        return (found.st_dev, found.st_ino, True)

    def _made_home(self) -> str:
        try:
            ensure_home(self._home)
        except OSError as error:
            raise Unreadable(f"the comm home {self._home.path} cannot be used: {error.strerror}") from error
        named_hub = topology.names_hub(self._environ, self._core.fleet.host)
        return mounts.record_lock_manager(self._home, named_hub=named_hub).fault
