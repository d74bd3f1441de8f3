"""Reads the registry and its lock into fleet events, and recovers a dead holder's lock on request.

Reading takes no lock and writes nothing. A recovery verifies again that the holder is dead, and then reclaims the lock
through `registry_lock.clear` (FLD-12).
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
    """Reads the registry and the locks of one comm home."""

    def __init__(self, home: Home) -> None:
        self._home = home
        self._last_read: tuple[bytes, RegistryRead] | None = None
        self._named = from_registry.Named()
        self._inboxes = proc_locks.InboxLocks()
        self._dead: Record | None = None
        self._recovering = ""

    def registry(self) -> RegistryRead | RegistryUnread:
        """Read the registry. Parsing is skipped if the bytes have not changed."""
        now = self._home.clock.now()
        data = book_of.registry_bytes(self._home)
        if isinstance(data, book_of.Unread):
            no_home = self._no_home()
            return RegistryUnread(data.missing, no_home or data.why, bool(no_home))
        if self._last_read is not None and self._last_read[0] == data:
            return RegistryRead(self._last_read[1].agents, self._last_read[1].version, now)
        contents = book_of.parse(data)
        if contents is None:
            return RegistryUnread(missing=False, why="it is not one JSON document with an object .agents")
        self._named = from_registry.agents_in(contents, self._named)
        event = RegistryRead(self._named.agents, contents.version, now)
        self._last_read = (data, event)
        return event

    def _no_home(self) -> str:
        """Return an error message if the comm home is missing or is not a folder; otherwise ""."""
        try:
            mode = self._home.disk.target_stat(self._home.path).st_mode
        except FileNotFoundError:
            return f"there is no message folder at {self._home.path}"
        except OSError:
            return ""  # the registry's own error explains it
        return "" if stat.S_ISDIR(mode) else f"{self._home.path} is no folder, and has to be moved aside first"

    def locks(self) -> Locks:
        """Inspect the registry lock, its reclaim markers and the inbox locks."""
        inspection = lock_look.look(self._home)
        self._inboxes = proc_locks.since(self._inboxes, proc_locks.look(self._home))
        markers = lock_look.markers(self._home, inspection.record)
        return Locks(looks.lock_state(self._home, inspection), markers, self._inboxes)

    def lock(self) -> LockLooked:
        inspection, cleared = lock_look.look(self._home), None
        if self._dead and inspection.record != self._dead and (inspection.record or inspection.state is LockIs.FREE):
            cleared, self._dead = self._cleared(self._dead), None
        if inspection.provable:
            self._dead = inspection.record
        return LockLooked(looks.lock_state(self._home, inspection), self._home.clock.monotonic(), cleared)

    def _cleared(self, dead: Record) -> LockCleared:
        """Work out who cleared a dead holder's lock, from the last marker in its reclaim chain (RCL-06)."""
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
        """Clear the lock if it still holds `record` and this machine can still prove that the holder is dead."""
        inspection = lock_look.look(self._home)
        if inspection.state is LockIs.FREE:
            return Recovered(Recovery.ANOTHER, f"{ANOTHER_WRITER}: the registry lock is free")
        state = looks.lock_state(self._home, inspection)
        if state.record != record:
            holder = state.holder or "someone else"
            return Recovered(Recovery.ANOTHER, f"{ANOTHER_WRITER}: it is held by {holder} now")
        if not inspection.provable:
            return Recovered(Recovery.REFUSED, inspection.sentence)
        self._recovering = record
        outcome = registry_lock.clear(self._home)
        if isinstance(outcome, registry_lock.NotCleared):
            self._recovering = ""
            return Recovered(Recovery.REFUSED, outcome.sentence)
        if isinstance(outcome, registry_lock.Free) or outcome.by_another:
            return Recovered(Recovery.ANOTHER, f"{ANOTHER_WRITER}: {outcome.sentence}")
        return Recovered(Recovery.CLEARED, outcome.sentence)
