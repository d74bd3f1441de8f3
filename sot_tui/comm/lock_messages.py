"""Error messages and recovery advice for the registry lock, worded as protocol rules FLD-01 to FLD-11 require."""

from enum import Enum

from sot_tui.base.process_proof import ProcessLiveness, ProcessRecord
from sot_tui.base.records import Record
from sot_tui.comm.lock_files import LockFileContent, LockFileState
lazy from sot_tui.comm.home import CommHome

RELEASED = "it was released just then"


class LockFailureKind(Enum):
    """The way in which an attempt to acquire the registry lock failed. It selects the FAILED message."""

    HELD = "is held by"
    """A known process holds the lock."""
    UNPASSABLE = "still held"
    """The lock or its reclaim marker names no process. No death can be proved, so only the user can remove it."""
    NOT_TAKEN = "was not taken by the deadline"
    """The wait ended without a known holder, for example because the lock was released just then."""
    FAULT = "was not taken"
    """An error kept this process from taking the lock."""


class LockFailure(Record):
    """The details of a failed attempt to acquire the registry lock."""

    kind: LockFailureKind
    why: str
    holder: ProcessRecord | None = None
    blocker: ProcessRecord | None = None
    """The process that must die before the lock can be reclaimed: the holder, or another reclaimer."""
    proof: ProcessLiveness | None = None
    """Whether this machine can prove the blocker dead. None if that was not checked."""


def format_advice_for_failed_lock_clear(home: CommHome, blocked: LockFailure) -> str:
    """Return advice for the user after `lock-clear` has failed."""
    if blocked.kind is LockFailureKind.UNPASSABLE:
        return "No reclaim can clear it: if its holder is dead, remove the lock by hand."
    return format_lock_recovery_advice(home, blocked)


def format_lock_failure(home: CommHome, blocked: LockFailure, age: float | None) -> str:
    """Return the error message for a failed attempt to lock the registry, without the `FAILED` prefix.

    `age` is the lock's age in seconds, or None if the lock no longer exists.
    """
    holder = blocked.holder
    lock = f"registry lock {home.registry_lock_path}"
    if blocked.kind is LockFailureKind.HELD and holder is not None:
        who = f"{holder.name} pid {holder.pid} start {holder.start}"
        if age is None:
            return f"{lock} was held by {who} when last read ({blocked.why}); it may have been released since. Retry."
        return (
            f"{lock} is held by {who} ({format_seconds(age)} old): {blocked.why}. "
            f"{format_lock_recovery_advice(home, blocked)}"
        )
    if blocked.kind is LockFailureKind.UNPASSABLE and age is not None:
        return (
            f"{lock} still held ({format_seconds(age)} old): {blocked.why}. "
            f"{format_lock_recovery_advice(home, blocked)}"
        )
    why = RELEASED if blocked.kind is LockFailureKind.UNPASSABLE else blocked.why
    return f"{lock} was not taken by the deadline: {why}. Retry."


def format_lock_recovery_advice(home: CommHome, blocked: LockFailure) -> str:
    """Return the recovery advice that ends the error message for a registry lock failure (FLD-02 to FLD-06)."""
    blocker = blocked.blocker or blocked.holder
    if blocked.kind is LockFailureKind.UNPASSABLE:
        return f"If its holder is dead, remove {home.registry_lock_path} by hand and retry."
    if blocked.kind is not LockFailureKind.HELD or blocker is None:
        return "Retry."
    host = blocker.name
    if blocker.has_no_identity_fields:
        return (
            f"No box can prove {host} pid {blocker.pid} dead (its record has no proof fields): "
            f"if it is, remove {home.registry_lock_path} by hand."
        )
    # Only a command that can see the process can prove it dead and reclaim the lock, so say where to run one.
    if blocked.proof is ProcessLiveness.NAMESPACE:
        where = f"{host} in its pid namespace"
        gone_for_good = "nothing will run there again"
    elif blocked.proof in {ProcessLiveness.ELSEWHERE, ProcessLiveness.UNABLE}:
        where = host
        gone_for_good = f"{host} will not run again"
    else:
        return f"If it is dead, run any comm command on {host}."
    return (
        f"If it is dead: run any comm command on {where}, or, if {gone_for_good} or a comm command there says it "
        f"cannot prove a death, remove {home.registry_lock_path} by hand."
    )


def describe_invalid_marker(content: LockFileContent) -> str:
    """Describe, for an error message, a reclaim marker file that does not name the process that created it."""
    if content.state is LockFileState.UNREADABLE:
        return f"cannot be proved: the marker could not be read ({content.text})"
    return "cannot be proved anywhere: the marker names nobody, so no reclaim can pass it"


def build_invalid_marker_failure(
    content: LockFileContent, marker: str, holder: ProcessRecord, stale_reason: str
) -> LockFailure:
    """Return the failure for a stale lock whose reclaim marker is gone, unreadable or names no process.

    A process creates the marker file before it removes a stale lock. `content` is what was read from the path `marker`.
    """
    if content.state is LockFileState.FREE:
        why = f"{stale_reason}, and its reclaim marker was removed just then"
        return LockFailure(LockFailureKind.HELD, why, holder)
    if content.state is LockFileState.UNREADABLE:
        why = f"{stale_reason}, but its reclaim marker {marker} could not be read ({content.text})"
        return LockFailure(LockFailureKind.HELD, why, holder)
    problem = "is a folder" if content.state is LockFileState.OLDER_VERSION else f"names no holder ({content.text})"
    why = f"its reclaim marker {marker} {problem}, so no reclaim can pass it"
    return LockFailure(LockFailureKind.UNPASSABLE, why, holder)


def build_invalid_lock_failure(content: LockFileContent) -> LockFailure:
    """Return the failure for a lock file that does not say which process holds it."""
    if content.state is LockFileState.FREE:
        return LockFailure(LockFailureKind.NOT_TAKEN, RELEASED)
    if content.state is LockFileState.UNREADABLE:
        return LockFailure(LockFailureKind.NOT_TAKEN, f"its record could not be read ({content.text})")
    if content.state is LockFileState.OLDER_VERSION:
        return LockFailure(LockFailureKind.UNPASSABLE, "held by an older version that records no holder")
    return LockFailure(LockFailureKind.UNPASSABLE, f"its record names no holder ({content.text})")


def format_seconds(age: float) -> str:
    """Format an age in seconds, rounded up, so that a lock that outlasted a 10 s wait shows as more than 10 s."""
    rounded_up = -int(-age // 1)  # the same as math.ceil, without an import in a module that hooks load
    return f"{rounded_up}s"
