"""Read-only inspection of the registry lock and its reclaim markers."""

import os

from sot_tui.base.process_proof import ProcessRecord, check_process_liveness, is_current_process
from sot_tui.base.records import Record
from sot_tui.comm.lock_files import (
    MARKER_PREFIX,
    LockFileState,
    get_own_lock_holder_identity,
    read_lock_file,
    read_registry_lock_age,
    reclaim_marker_path,
)
from sot_tui.comm.lock_messages import (
    LockFailure,
    LockFailureKind,
    build_invalid_lock_failure,
    describe_invalid_marker,
    format_lock_failure,
    format_lock_recovery_advice,
)
from sot_tui.comm.registry_lock import is_lock_in_use_by_this_process
lazy from sot_tui.comm.home import CommHome


class RegistryLockSnapshot(Record):
    """A snapshot of the registry lock. It is taken without locking, so it may already be out of date."""

    state: LockFileState
    record: ProcessRecord | None = None
    """The holder, if the lock file names one."""
    age_s: float = 0.0
    """Seconds since the lock was acquired, from the file's mtime. Never negative."""
    verdict: str = ""
    """A description of whether the holder is alive. Empty if the lock is free."""
    provable: bool = False
    """Whether this machine can prove the holder dead, so that `registry_lock.clear_stale_lock` may remove the lock."""
    recovery: str = ""
    """What the user can do: the last sentence of the FAILED line."""
    message: str = ""
    """The complete FAILED line, without a prefix."""


class ReclaimMarker(Record):
    """A reclaim marker: a file by which a process claims the right to remove a dead process's lock."""

    path: str
    of: ProcessRecord
    """The dead process."""
    state: LockFileState
    by: ProcessRecord | None = None
    """The process that created the marker, if the file names one."""
    verdict: str = ""
    """A description of whether the marker's creator is alive."""


class RegistryLockReclaimMarkers(Record):
    """The marker files by which processes have claimed the right to remove a dead process's registry lock."""

    chain: tuple[ReclaimMarker, ...] = ()
    """The current lock's markers: the one for its holder, the one for that marker's creator, and so on."""
    others: int | None = 0
    """The number of other markers, which are kept forever (RCL-06). None if the folder could not be listed."""


def inspect_lock(home: CommHome) -> RegistryLockSnapshot:
    """Return the registry lock's holder and age, and whether this machine can prove the holder dead."""
    content = read_lock_file(home, home.registry_lock_path)
    age = None if content.state is LockFileState.FREE else read_registry_lock_age(home)
    if age is None:
        return RegistryLockSnapshot(LockFileState.FREE)
    if content.record is None:
        blocked = build_invalid_lock_failure(content)
        verdict = {
            LockFileState.OLDER_VERSION: "cannot be proved anywhere: an older version's lock names no holder",
            LockFileState.UNPARSABLE: "cannot be proved anywhere: the record names no holder",
        }.get(content.state, "cannot be proved: the record could not be read")
        return RegistryLockSnapshot(
            content.state,
            age_s=age,
            verdict=verdict,
            recovery=format_lock_recovery_advice(home, blocked),
            message=format_lock_failure(home, blocked, age),
        )
    own_record = get_own_lock_holder_identity(home).record
    judgement = check_process_liveness(content.record, own_record, home.procs.read_process_start_time)
    # A lock that names this process while none of its threads uses it was left by a failed release.
    leaked = is_current_process(content.record, own_record) and not is_lock_in_use_by_this_process()
    if (judgement.is_dead or leaked) and read_lock_file(home, home.registry_lock_path).record != content.record:
        return inspect_lock(home)  # the holder released the lock after it was read
    leaked = leaked and not is_lock_in_use_by_this_process()  # a thread may have taken it again meanwhile
    blocked = LockFailure(LockFailureKind.HELD, judgement.reason, content.record, content.record, judgement.liveness)
    return RegistryLockSnapshot(
        LockFileState.HELD,
        record=content.record,
        age_s=age,
        verdict="left by a thread of this process" if leaked else judgement.explanation,
        provable=judgement.is_dead or leaked,
        recovery=format_lock_recovery_advice(home, blocked),
        message=format_lock_failure(home, blocked, age),
    )


def inspect_reclaim_markers(home: CommHome, holder: ProcessRecord | None) -> RegistryLockReclaimMarkers:
    """Return the reclaim markers for the registry lock of the dead process `holder`, and the number of other markers.

    A reclaim marker is a file that a process creates before it removes a dead holder's lock. If that process dies too,
    the next one adds another marker, so the markers form a chain.
    """
    own_record = get_own_lock_holder_identity(home).record
    visited = []
    chain = []
    while holder is not None and holder not in visited:
        visited.append(holder)
        path = reclaim_marker_path(home, holder)
        content = read_lock_file(home, path)
        if content.state is LockFileState.FREE:
            break
        verdict = (
            check_process_liveness(content.record, own_record, home.procs.read_process_start_time).explanation
            if content.record
            else describe_invalid_marker(content)
        )
        chain.append(ReclaimMarker(path, holder, content.state, content.record, verdict))
        holder = content.record
    try:
        marker_names = [name for name in home.disk.listdir(home.path) if name.startswith(MARKER_PREFIX)]
    except OSError:
        return RegistryLockReclaimMarkers(tuple(chain), None)
    known = {os.path.basename(marker.path) for marker in chain}
    return RegistryLockReclaimMarkers(tuple(chain), len([name for name in marker_names if name not in known]))
