"""Looking at the registry and at its lock: what the tick sees, as events, and the recover that a person asks for.

A look takes nothing and writes nothing. A recover proves the death again at the moment it is asked for, and then
reclaims the lock through `registry_lock.clear` (FLD-12).
"""

from __future__ import annotations

import stat
from typing import TYPE_CHECKING

from sot_tui.comm import lock_look, registry as book_of, registry_lock
from sot_tui.comm.lock_files import LockIs
from sot_tui.engine.client import ANOTHER_WRITER, Locks, Recovered, Recovery
from sot_tui.engine.next_fleet import LockLooked, RegistryRead, RegistryUnread
from sot_tui.fleet import from_registry, look as looks, proc_locks
from sot_tui.fleet.values import LockCleared

if TYPE_CHECKING:
    from sot_tui.base.process_proof import Record
    from sot_tui.comm.home import Home


class Observer:
    """The eyes of one comm home."""

    def __init__(self, home: Home) -> None:
        self._home = home
        self._last_read: tuple[bytes, RegistryRead] | None = None
        self._named = from_registry.Named()
        self._inboxes = proc_locks.InboxLocks()
        self._dead: Record | None = None
        self._recovering = ""

    def registry(self) -> RegistryRead | RegistryUnread:
        """Read the registry; the same bytes as last time are not taken apart again."""
        now = self._home.clock.now()
        data = book_of.registry_bytes(self._home)
        if isinstance(data, book_of.Unread):
            no_home = self._no_home()
            return RegistryUnread(data.missing, no_home or data.why, bool(no_home))
        if self._last_read is not None and self._last_read[0] == data:
            return RegistryRead(self._last_read[1].agents, self._last_read[1].version, now)
        book = book_of.parse(data)
        if book is None:
            return RegistryUnread(missing=False, why="it is not one JSON document with an object .agents")
        self._named = from_registry.agents_in(book, self._named)
        event = RegistryRead(self._named.agents, book.version, now)
        self._last_read = (data, event)
        return event

    def _no_home(self) -> str:
        """Return that there is no comm home at all, or nothing when there is a folder at its place."""
        try:
            mode = self._home.disk.target_stat(self._home.path).st_mode
        except FileNotFoundError:
            return f"there is no comm home at {self._home.path}"
        except OSError:
            return ""  # the registry's own reason says it
        return "" if stat.S_ISDIR(mode) else f"{self._home.path} is no folder, and has to be moved aside first"

    def locks(self) -> Locks:
        """Look at every lock: the registry's with its markers, and the inboxes'."""
        found = lock_look.look(self._home)
        self._inboxes = proc_locks.since(self._inboxes, proc_locks.look(self._home))
        markers = lock_look.markers(self._home, found.record)
        return Locks(looks.lock_state(self._home, found), markers, self._inboxes)

    def lock(self) -> LockLooked:
        """Look at the registry lock."""
        found, cleared = lock_look.look(self._home), None
        if self._dead and found.record != self._dead and (found.record or found.state is LockIs.FREE):
            cleared, self._dead = self._cleared(self._dead), None
        if found.provable:
            self._dead = found.record
        return LockLooked(looks.lock_state(self._home, found), self._home.clock.monotonic(), cleared)

    def _cleared(self, dead: Record) -> LockCleared:
        """Return who cleared a dead holder's lock: the last marker in its chain names them (RCL-06)."""
        chain, record = lock_look.markers(self._home, dead).chain, dead.line.rstrip("\n")
        if not chain:
            by = "hand"
        elif (who := chain[-1].by) is None:
            by = "another process"
        elif (str(who.pid), who.boot) == (str(self._home.procs.pid()), self._home.procs.boot_id()):
            by = "you" if record == self._recovering else "sot-tui"
        else:
            by = f"another process ({who.name} pid {who.pid})"
        return LockCleared(record, by, self._home.clock.now())

    def recover(self, record: str) -> Recovered:
        """Clear the lock if it still names `record` and this box still proves its holder dead."""
        look = lock_look.look(self._home)
        if look.state is LockIs.FREE:
            return Recovered(Recovery.ANOTHER, f"{ANOTHER_WRITER}: the registry lock is free")
        state = looks.lock_state(self._home, look)
        if state.record != record:
            holder = state.holder or "someone else"
            return Recovered(Recovery.ANOTHER, f"{ANOTHER_WRITER}: it is held by {holder} now")
        if not look.provable:
            return Recovered(Recovery.REFUSED, look.sentence)
        self._recovering = record
        outcome = registry_lock.clear(self._home)
        if isinstance(outcome, registry_lock.NotCleared):
            self._recovering = ""
            return Recovered(Recovery.REFUSED, outcome.sentence)
        if isinstance(outcome, registry_lock.Free) or outcome.by_another:
            return Recovered(Recovery.ANOTHER, f"{ANOTHER_WRITER}: {outcome.sentence}")
        return Recovered(Recovery.CLEARED, outcome.sentence)
