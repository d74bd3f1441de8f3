"""Reads the agent registry and its lock, and on request clears a lock whose holder has died.

Reading takes no lock and writes nothing; it returns events from `engine.fleet_events`. Before clearing a lock with
`registry_lock.clear_stale_lock`, it verifies again that the holder is dead (FLD-12).
"""

import stat

from sot_tui.comm import lock_inspection, registry as registry_file, registry_lock
from sot_tui.comm.lock_files import LockFileState
from sot_tui.engine.client import ANOTHER_WRITER, LockRecoveryResult, LockRecoveryStatus, RegistryAndInboxLockStates
from sot_tui.engine.fleet_events import RegistryLoaded, RegistryLoadFailed, RegistryLockInspected
from sot_tui.fleet import from_registry, proc_locks
from sot_tui.fleet.reading import scan as fleet_scan
from sot_tui.fleet.values.registry_lock import RegistryLockRemoval
lazy from sot_tui.base.process_proof import ProcessRecord
lazy from sot_tui.comm.home import CommHome


class RegistryAndLockReader:
    """Reads the agent registry, and inspects the registry and inbox locks."""

    def __init__(self, home: CommHome) -> None:
        self._home = home
        self._last_read: tuple[bytes, RegistryLoaded] | None = None
        self._parsed = from_registry.ParsedRegistryAgents()
        self._inboxes = proc_locks.InboxLockScan()
        self._dead_holder: ProcessRecord | None = None
        """The holder of the registry lock, if it was proved dead. It is kept to report who clears its lock."""
        self._recovering = ""

    def read_registry(self) -> RegistryLoaded | RegistryLoadFailed:
        """Read the registry. Parsing is skipped if the bytes have not changed."""
        now = self._home.clock.now()
        data = registry_file.read_registry_bytes(self._home)
        if isinstance(data, registry_file.RegistryReadFailed):
            no_home = self._check_mail_folder_exists()
            return RegistryLoadFailed(data.missing, no_home or data.why, bool(no_home))
        if self._last_read is not None and self._last_read[0] == data:
            return RegistryLoaded(self._last_read[1].agents, self._last_read[1].version, now)
        contents = registry_file.parse_registry(data)
        if contents is None:
            return RegistryLoadFailed(missing=False, reason="it is not one JSON document with an object .agents")
        self._parsed = from_registry.parse_registry_agents(contents, self._parsed)
        event = RegistryLoaded(self._parsed.agents, contents.protocol_version, now)
        self._last_read = (data, event)
        return event

    def _check_mail_folder_exists(self) -> str:
        """Return an error message if the comm home is missing or not a folder; otherwise ""."""
        try:
            mode = self._home.disk.stat_following_links(self._home.path).st_mode
        except FileNotFoundError:
            return f"there is no message folder at {self._home.path}"
        except OSError:
            return ""  # the registry's own error explains it
        return "" if stat.S_ISDIR(mode) else f"{self._home.path} is no folder, and has to be moved aside first"

    def inspect_all_locks(self) -> RegistryAndInboxLockStates:
        """Inspect the registry lock, the marker files left by clearing it, and the inbox locks."""
        inspection = lock_inspection.inspect_lock(self._home)
        self._inboxes = proc_locks.carry_over_lock_first_seen_times(
            self._inboxes, proc_locks.scan_inbox_locks(self._home)
        )
        markers = lock_inspection.inspect_reclaim_markers(self._home, inspection.record)
        return RegistryAndInboxLockStates(
            fleet_scan.convert_inspection_to_lock_state(self._home, inspection), markers, self._inboxes
        )

    def inspect_registry_lock(self) -> RegistryLockInspected:
        inspection = lock_inspection.inspect_lock(self._home)
        cleared = None
        # A file that cannot be read or parsed does not prove that the dead holder's lock has gone.
        is_conclusive = inspection.record or inspection.state is LockFileState.FREE
        if self._dead_holder and inspection.record != self._dead_holder and is_conclusive:
            cleared = self._find_who_cleared_lock(self._dead_holder)
            self._dead_holder = None
        if inspection.provable:
            self._dead_holder = inspection.record
        return RegistryLockInspected(
            fleet_scan.convert_inspection_to_lock_state(self._home, inspection), self._home.clock.monotonic(), cleared
        )

    def _find_who_cleared_lock(self, dead: ProcessRecord) -> RegistryLockRemoval:
        """Work out who cleared a dead process's registry lock.

        A process that clears a lock leaves a marker file, and the newest one names it (RCL-06). Without a marker file,
        the lock was removed by hand.
        """
        chain = lock_inspection.inspect_reclaim_markers(self._home, dead).chain
        record = dead.serialized_lock_file_line.rstrip("\n")
        who = chain[-1].by if chain else None
        if not chain:
            # This process takes back a lock of its own without a marker.
            is_own = (str(dead.pid), dead.boot) == (str(self._home.procs.pid()), self._home.procs.boot_id())
            by = "sot-tui" if is_own else "hand"
        elif who is None:
            by = "another process"
        elif (str(who.pid), who.boot) == (str(self._home.procs.pid()), self._home.procs.boot_id()):
            by = "you" if record == self._recovering else "sot-tui"
        else:
            by = f"another process ({who.name} pid {who.pid})"
        return RegistryLockRemoval(record, by, self._home.clock.now())

    def clear_lock_of_dead_holder(self, record: str) -> LockRecoveryResult:
        """Remove a registry lock that a dead process left behind, and return the outcome.

        The lock is removed only if its file still contains `record` and its holder is confirmed dead again.
        """
        inspection = lock_inspection.inspect_lock(self._home)
        if inspection.state is LockFileState.FREE:
            return LockRecoveryResult(LockRecoveryStatus.ANOTHER, f"{ANOTHER_WRITER}: the registry lock is free")
        state = fleet_scan.convert_inspection_to_lock_state(self._home, inspection)
        if state.record != record:
            holder = state.holder or "someone else"
            return LockRecoveryResult(LockRecoveryStatus.ANOTHER, f"{ANOTHER_WRITER}: it is held by {holder} now")
        if not inspection.provable:
            return LockRecoveryResult(LockRecoveryStatus.REFUSED, inspection.message)
        self._recovering = record
        outcome = registry_lock.clear_stale_lock(self._home)
        if isinstance(outcome, registry_lock.RegistryLockNotCleared):
            self._recovering = ""
            return LockRecoveryResult(LockRecoveryStatus.REFUSED, outcome.message)
        if isinstance(outcome, registry_lock.LockAlreadyFree) or outcome.by_another:
            return LockRecoveryResult(LockRecoveryStatus.ANOTHER, f"{ANOTHER_WRITER}: {outcome.message}")
        return LockRecoveryResult(LockRecoveryStatus.CLEARED, outcome.message)
