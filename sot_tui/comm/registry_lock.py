"""The registry lock: acquiring it, releasing it, and removing it after its holder has died.

The lock file contains a single line that identifies its holder (LCK-01). It is created by hard link, so it is never
seen half-written and never overwrites another lock (TAK-02).

Another process's lock is removed only if this machine proves that process dead, never on a timeout (PRF-07). The
remover first claims the job by creating a file (a reclaim marker). It then waits a second and checks that the lock is
unchanged (RCL-02).

Every failure message says who holds the lock, why it was not removed, and what to do (see `lock_messages`).
"""

import os
from _thread import allocate_lock, get_ident
from contextlib import suppress
from enum import Enum

from sot_tui.base.clock import read_env_seconds
from sot_tui.base.process_proof import ProcessLiveness, ProcessRecord, check_process_liveness, is_current_process
from sot_tui.base.race_points import notify_test_of_race_point
from sot_tui.base.records import Record
from sot_tui.comm.lock_files import (
    LockFileContent,
    LockFileState,
    create_lock_by_hard_link,
    format_os_error,
    get_own_lock_holder_identity,
    read_file_fingerprint,
    read_lock_file,
    read_registry_lock_age,
    reclaim_marker_path,
)
from sot_tui.comm.lock_messages import (
    RELEASED,
    LockFailure,
    LockFailureKind,
    build_invalid_lock_failure,
    build_invalid_marker_failure,
    format_advice_for_failed_lock_clear,
    format_lock_failure,
)
lazy from sot_tui.comm.home import CommHome


class RegistryLockTimeout(Enum):
    """The timeouts for acquiring the registry lock, in seconds, by kind of caller (BND-02 to BND-05)."""

    RULED = 10.0
    """For join, leave, status, spawn, despawn and the end of a row. `SOT_LOCK_WAIT_SECS` overrides it."""
    TOUCH = 1.0
    """For the best-effort `last_seen` updates of send, poll and spawn, and for clearing `done`."""
    HEARTBEAT = 0.0
    """For the heartbeat: a single attempt, which still reclaims the lock from a dead holder."""

    @property
    def seconds(self) -> float:
        """The timeout in seconds. Raises UsageError if `SOT_LOCK_WAIT_SECS` is invalid."""
        if self is RegistryLockTimeout.RULED:
            return read_env_seconds(os.environ, "SOT_LOCK_WAIT_SECS", self.value)
        return float(self.value)


POLL_S = 0.05
"""Seconds between attempts (BND-01)."""
SETTLE_S = 1.0
"""Seconds between placing a marker and rereading the lock, so that a dead holder's pending operations can finish
(RCL-02). This is never shortened.
"""
MUTEX_TIMEOUT_S = 15.0
"""Seconds that `clear_stale_lock` waits for the thread mutex. No thread should hold it this long."""
OTHER_RECLAIM_WAIT_S = SETTLE_S + 1.0
"""Seconds that `clear_stale_lock` gives another live process to finish reclaiming the same lock."""

MAX_MARKER_RETRIES = 3
"""How many times a reclaim retries a marker that was removed between the link and the read."""


class HeldRegistryLock(Record):
    """An acquired registry lock. Other threads of this process are locked out too, until `release_registry_lock`."""

    record: ProcessRecord
    """The holder record in the lock file."""
    identity: tuple[int, int, int] | None
    """The lock file's device, inode and mtime, by which `release` recognizes it. None if stat failed."""


class LockNotAcquired(Record):
    """The registry lock could not be acquired."""

    message: str
    """The reason and the recovery advice (FLD-01), without a prefix."""
    holder: ProcessRecord | None = None
    """The holder when the lock was last read."""


class StaleLockCleared(Record):
    """A dead holder's registry lock was removed."""

    message: str
    by_another: bool = False
    """Whether another process removed it first."""


class LockAlreadyFree(Record):
    """There was no registry lock to clear."""

    message: str


class RegistryLockNotCleared(Record):
    """The result when the registry lock was left in place: its holder may be alive, or the removal failed."""

    message: str
    """The reason and the recovery advice."""


class _StaleLockRemoved(Record):
    """The result of successfully removing a dead process's registry lock."""

    holder: ProcessRecord


_thread_mutex = allocate_lock()
"""Lets one thread of this process use the registry lock at a time.

A lock file that names this process is assumed to have been leaked by a thread, so all comm homes share this mutex: two
different paths to one home must never get separate ones.
"""


_MAX_UNREPORTED_RECLAIMS = 16
"""Maximum number of unreported reclaims to remember. A process that reports them never has more than a few."""
_unreported_reclaims: list[tuple[int, ProcessRecord]] = []
"""The thread id and dead holder of each unreported reclaim. Appended to only under the thread mutex."""


def _reset_mutex_after_fork() -> None:
    global _thread_mutex  # noqa: PLW0603  (the thread that held the mutex does not exist in the child)
    _thread_mutex = allocate_lock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_reset_mutex_after_fork)


def acquire_registry_lock(home: CommHome, wait: RegistryLockTimeout) -> HeldRegistryLock | LockNotAcquired:
    """Acquire the registry lock, or return why that failed. A lock whose holder has died is removed first.

    Even with a timeout of zero, one full attempt is made, including that removal. Raises UsageError if
    `SOT_LOCK_WAIT_SECS` is invalid.
    """
    deadline = home.clock.monotonic() + wait.seconds
    if not _acquire_thread_mutex(home, deadline):
        return LockNotAcquired(
            f"registry lock {home.registry_lock_path} was not tried: "
            "another thread of this daemon held its turn past the bound"
        )
    outcome: HeldRegistryLock | LockNotAcquired | None = None
    try:
        outcome = _RegistryLockAcquirer(home, deadline).acquire()
    finally:
        if not isinstance(outcome, HeldRegistryLock):
            _thread_mutex.release()
    return outcome


def pop_holders_of_removed_stale_locks(thread: int = 0) -> list[ProcessRecord]:
    """Return the dead processes whose registry locks were removed by `thread`, and clear that list.

    If `thread` is 0, all threads of this process count. A registry update removes a dead holder's lock automatically,
    and callers use this list to tell the user about it.
    """
    entries = [entry for entry in tuple(_unreported_reclaims) if thread in {0, entry[0]}]
    for entry in entries:
        with suppress(ValueError):  # another thread removed it meanwhile
            _unreported_reclaims.remove(entry)
    return [holder for _, holder in entries]


def release_registry_lock(home: CommHome, held: HeldRegistryLock) -> None:
    """Remove the registry lock and release the thread mutex.

    If the user removed the lock and another process has taken it since, that process's lock is left alone. A failed
    removal is not reported. The lock file then still names this process, so it is cleared when this process next
    acquires the lock, or after it exits.
    """
    try:
        if is_lock_still_held(home, held):
            home.disk.discard(home.registry_lock_path)
    finally:
        _thread_mutex.release()
    notify_test_of_race_point("lock.released")


def is_lock_in_use_by_this_process() -> bool:
    """Return whether a thread of this process is holding, acquiring or clearing the registry lock."""
    return _thread_mutex.locked()


def is_lock_still_held(home: CommHome, held: HeldRegistryLock) -> bool:
    """Return whether this process still holds the registry lock. Returns True if the lock file is unreadable.

    The lock is held if the file has the same inode and mtime as when it was acquired (inodes alone are reused too
    quickly). Otherwise the file is read, to see whether it still names this process.
    """
    try:
        status = home.disk.stat(home.registry_lock_path)
    except FileNotFoundError:
        return False
    except OSError:
        return True
    if held.identity == (status.st_dev, status.st_ino, status.st_mtime_ns):
        return True
    content = read_lock_file(home, home.registry_lock_path)
    return content.state is LockFileState.UNREADABLE or content.record == held.record


def clear_stale_lock(home: CommHome) -> StaleLockCleared | LockAlreadyFree | RegistryLockNotCleared:
    """Remove the registry lock if this machine can prove that its holder is dead.

    Unlike `acquire_registry_lock`, this has no deadline for the removal.
    """
    if not _acquire_thread_mutex(home, home.clock.monotonic() + MUTEX_TIMEOUT_S):
        return RegistryLockNotCleared(
            f"NOT cleared: registry lock {home.registry_lock_path} was not tried: "
            "another thread of this daemon held its turn "
            "past the bound"
        )
    try:
        return _clear_stale_lock_under_mutex(home)
    finally:
        _thread_mutex.release()


class _RegistryLockAcquirer:
    """Acquires the registry lock for one caller before a deadline, removing a dead holder's lock if necessary."""

    def __init__(self, home: CommHome, deadline: float) -> None:
        self.home = home
        self.deadline = deadline
        self.identity = get_own_lock_holder_identity(home)
        self.own_record = self.identity.record

    def acquire(self) -> HeldRegistryLock | LockNotAcquired:
        """Retry until the lock is acquired or the deadline passes."""
        blocked: LockFailure | None = None
        while True:
            link = create_lock_by_hard_link(self.home, self.identity, self.home.registry_lock_path)
            if link.created:
                notify_test_of_race_point("lock.taken")
                return HeldRegistryLock(self.own_record, link.identity)
            notify_test_of_race_point("lock.failed")
            # The first attempt is made in full even after the deadline, so that a zero timeout can reclaim a lock.
            if blocked is None or not self._is_past_deadline():
                if link.exists:
                    result = self._remove_stale_lock_and_acquire()
                    if isinstance(result, HeldRegistryLock):
                        return result
                    blocked = result
                else:
                    blocked = LockFailure(LockFailureKind.FAULT, link.error)
                    if link.permanent:
                        break
            if self._is_past_deadline():
                break
            self.home.clock.sleep(min(POLL_S, self.deadline - self.home.clock.monotonic()))
            if self._is_past_deadline():
                break
        return self._build_failure(blocked)

    def _remove_stale_lock_and_acquire(self) -> HeldRegistryLock | LockFailure:
        """Remove the registry lock if its holder is dead, and then try at once to acquire it."""
        result = self.remove_lock_if_stale()
        if isinstance(result, LockFailure):
            return result
        notify_test_of_race_point("lock.removed")
        _unreported_reclaims.append((get_ident(), result.holder))
        del _unreported_reclaims[:-_MAX_UNREPORTED_RECLAIMS]
        link = create_lock_by_hard_link(self.home, self.identity, self.home.registry_lock_path)
        if link.created:
            notify_test_of_race_point("lock.taken")
            return HeldRegistryLock(self.own_record, link.identity)
        if link.exists:
            return self._build_lost_race_failure(read_lock_file(self.home, self.home.registry_lock_path))
        return LockFailure(LockFailureKind.FAULT, link.error)

    def remove_lock_if_stale(self) -> _StaleLockRemoved | LockFailure:
        """Remove the registry lock if its holder is proved dead, or if this process itself left it behind.

        A reclaim marker file is created first, to claim the right to remove it.
        """
        content = read_lock_file(self.home, self.home.registry_lock_path)
        holder = content.record
        if holder is None:
            return build_invalid_lock_failure(content)
        is_ours = is_current_process(holder, self.own_record)
        if not is_ours:
            judgement = check_process_liveness(holder, self.own_record, self.home.procs.read_process_start_time)
            if not judgement.is_dead:
                return LockFailure(LockFailureKind.HELD, judgement.reason, holder, holder, judgement.liveness)
        notify_test_of_race_point("lock.judged")
        chain = self._create_reclaim_marker(holder, "a thread of this process left it" if is_ours else "it is dead")
        if isinstance(chain, LockFailure):
            return chain
        notify_test_of_race_point("lock.marked")
        # The dead holder's last operations may still be on their way to a file server (RCL-02).
        self.home.clock.sleep(SETTLE_S)
        notify_test_of_race_point("lock.settled")
        content = read_lock_file(self.home, self.home.registry_lock_path)
        if content.record == holder:
            notify_test_of_race_point("lock.reread")
            try:
                self.home.disk.unlink(self.home.registry_lock_path)
            except FileNotFoundError:
                pass  # NFS can report this for a retried unlink; continuing is safe, as a link replaces nothing
            except OSError as error:
                why = f"{chain.stale_reason}, but the lock could not be removed ({format_os_error(error)})"
                return LockFailure(LockFailureKind.HELD, why, holder, holder, None)
        elif content.state is not LockFileState.FREE:
            return self._build_lost_race_failure(content)
        if chain.records == [self.own_record]:
            # This is the only marker that is ever removed (RCL-06). Remove it before acquiring the lock again, since a
            # holder that dies with a marker naming itself wedges the lock.
            self.home.disk.discard(reclaim_marker_path(self.home, self.own_record))
        if content.state is LockFileState.FREE:
            return LockFailure(LockFailureKind.NOT_TAKEN, RELEASED)
        return _StaleLockRemoved(holder)

    def _create_reclaim_marker(
        self, holder: ProcessRecord, stale_reason: str
    ) -> _OwnedReclaimMarkerChain | LockFailure:
        """Claim the right to remove a dead holder's lock, by creating a marker file named after that holder.

        Another process may have created that marker and then died too. In that case a marker named after that process
        is created, and so on. A marker that this process left in an earlier attempt is reused. Returns the chain of
        dead processes, or the reason why the claim failed.
        """
        visited = [holder]
        vanished = 0
        while True:
            marker = reclaim_marker_path(self.home, visited[-1])
            link = create_lock_by_hard_link(self.home, self.identity, marker)
            if link.created:
                return _OwnedReclaimMarkerChain(visited, stale_reason)
            if not link.exists:
                return LockFailure(
                    LockFailureKind.HELD,
                    f"{stale_reason}, but its reclaim marker could not be taken ({link.error})",
                    holder,
                )
            content = read_lock_file(self.home, marker)
            if content.state is LockFileState.FREE and vanished < MAX_MARKER_RETRIES:
                vanished += 1  # its creator is alive and has removed it, so the name is free again
                continue
            if content.record is None:
                return build_invalid_marker_failure(content, marker, holder, stale_reason)
            if is_current_process(content.record, self.own_record):
                return _OwnedReclaimMarkerChain(visited, stale_reason)
            if content.record in visited:
                named = content.record.serialized_lock_file_line.rstrip("\n")
                why = f"its reclaim marker {marker} names {named}, which its reclaim chain already holds, so no reclaim"
                return LockFailure(LockFailureKind.UNPASSABLE, f"{why} can pass it", holder)
            judgement = check_process_liveness(content.record, self.own_record, self.home.procs.read_process_start_time)
            if not judgement.is_dead:
                who = f"{content.record.name} pid {content.record.pid}"
                why = f"{stale_reason}, but its reclaim by {who} did not finish: {judgement.reason}"
                return LockFailure(LockFailureKind.HELD, why, holder, content.record, judgement.liveness)
            visited.append(content.record)
            if self._is_past_deadline():
                why = f"{stale_reason}, but its reclaim chain was still being walked at the deadline"
                return LockFailure(LockFailureKind.HELD, why, holder, content.record, judgement.liveness)

    def _build_lost_race_failure(self, content: LockFileContent) -> LockFailure:
        if content.record is None:
            return build_invalid_lock_failure(content)
        return LockFailure(
            LockFailureKind.HELD, "it took the lock during the reclaim", content.record, content.record, None
        )

    def _is_past_deadline(self) -> bool:
        return self.home.clock.monotonic() >= self.deadline

    def _build_failure(self, blocked: LockFailure) -> LockNotAcquired:
        """Build the error for a registry lock that could not be acquired. `blocked` is why the last attempt failed.

        The lock file is read again, so that the message names its current holder.
        """
        home = self.home
        if blocked.kind is LockFailureKind.FAULT:
            return LockNotAcquired(f"registry lock {home.registry_lock_path} was not taken: {blocked.why}")
        content = read_lock_file(home, home.registry_lock_path)
        age = read_registry_lock_age(home)
        if content.state is LockFileState.FREE or age is None:
            return LockNotAcquired(format_lock_failure(home, blocked, None), blocked.holder)
        if content.record is not None and content.record != blocked.holder:
            blocked = LockFailure(
                LockFailureKind.HELD, "it took the lock just then", content.record, content.record, None
            )
        elif content.record is None and blocked.holder is not None:
            blocked = build_invalid_lock_failure(content)
        return LockNotAcquired(format_lock_failure(home, blocked, age), blocked.holder)


class _OwnedReclaimMarkerChain(Record):
    """Proof that this process has won the right to remove a dead process's registry lock.

    That right is claimed by creating a marker file. If the claimant dies too, the next one adds a marker, forming a
    chain. This process created the last marker.
    """

    records: list[ProcessRecord]
    """The lock's holder, followed by each dead reclaimer in the chain."""
    stale_reason: str


def _acquire_thread_mutex(home: CommHome, deadline: float) -> bool:
    while not _thread_mutex.acquire(blocking=False):
        remaining = deadline - home.clock.monotonic()
        if remaining <= 0:
            return False
        home.clock.sleep(min(POLL_S, remaining))
    return True


def _clear_stale_lock_under_mutex(home: CommHome) -> StaleLockCleared | LockAlreadyFree | RegistryLockNotCleared:
    acquirer = _RegistryLockAcquirer(home, float("inf"))
    deadline = home.clock.monotonic() + OTHER_RECLAIM_WAIT_S
    first = read_lock_file(home, home.registry_lock_path)
    if first.state is LockFileState.FREE:
        return LockAlreadyFree(f"registry lock {home.registry_lock_path} is free")
    while True:
        result = acquirer.remove_lock_if_stale()
        if isinstance(result, _StaleLockRemoved):
            return StaleLockCleared(
                f"cleared registry lock {home.registry_lock_path}, held by {result.holder.name} pid {result.holder.pid}"
            )
        other_is_reclaiming = result.proof is ProcessLiveness.RUNNING and result.blocker != result.holder
        if not other_is_reclaiming or home.clock.monotonic() >= deadline:
            break
        home.clock.sleep(POLL_S)  # let the other reclaimer finish its one-second wait
    released = result.kind is LockFailureKind.NOT_TAKEN and result.why == RELEASED
    if (
        first.record is not None
        and (released or result.holder != first.record)
        and _has_reclaim_marker(home, first.record)
    ):
        holder_note = (
            "" if released or not result.holder else f"; {result.holder.name} pid {result.holder.pid} holds it now"
        )
        return StaleLockCleared(
            f"registry lock {home.registry_lock_path} was cleared by another writer{holder_note}", by_another=True
        )
    if released:
        return LockAlreadyFree(f"registry lock {home.registry_lock_path} is free")
    return RegistryLockNotCleared(
        f"NOT cleared: registry lock {home.registry_lock_path}: {result.why}. "
        f"{format_advice_for_failed_lock_clear(home, result)}"
    )


def _has_reclaim_marker(home: CommHome, record: ProcessRecord) -> bool:
    """Return whether some process has proved this lock holder dead and created a marker file to remove its lock."""
    return read_file_fingerprint(home, reclaim_marker_path(home, record)) is not None
