"""Why the registry lock was not to be had, and what to do about it, in the sentences that FLD-01 to FLD-11 fix."""

from __future__ import annotations

from enum import Enum

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.process_proof import Proof, Record
from sot_tui.comm.lock_files import Content, LockIs

if TYPE_CHECKING:
    from sot_tui.comm.home import Home

RELEASED = "it was released just then"


class End(Enum):
    """How a try ended without the lock, which selects the FAILED sentence."""

    HELD = "is held by"
    UNPASSABLE = "still held"
    NOT_TAKEN = "was not taken by the deadline"
    FAULT = "was not taken"


class Blocked(NamedTuple):
    """Why a try ended without the lock."""

    end: End
    why: str
    holder: Record | None = None
    blocker: Record | None = None
    """Whose death would open the way: the holder's, or a reclaimer's."""
    proof: Proof | None = None
    """What this box says about the blocker; None when it did not judge it."""


def clear_recovery(home: Home, blocked: Blocked) -> str:
    """Return what a person can do after `lock-clear` has failed."""
    if blocked.end is End.UNPASSABLE:
        return "No reclaim can clear it: if its holder is dead, remove the lock by hand."
    return recovery_for(home, blocked)


def failed_line(home: Home, blocked: Blocked, age: float | None) -> str:
    """Return the FAILED line of a try, without a prefix; an `age` of None means that the lock is gone since."""
    holder, lock = blocked.holder, f"registry lock {home.lock}"
    if blocked.end is End.HELD and holder is not None:
        who = f"{holder.name} pid {holder.pid} start {holder.start}"
        if age is None:
            return f"{lock} was held by {who} when last read ({blocked.why}); it may have been released since. Retry."
        return f"{lock} is held by {who} ({whole_seconds(age)} old): {blocked.why}. {recovery_for(home, blocked)}"
    if blocked.end is End.UNPASSABLE and age is not None:
        return f"{lock} still held ({whole_seconds(age)} old): {blocked.why}. {recovery_for(home, blocked)}"
    why = RELEASED if blocked.end is End.UNPASSABLE else blocked.why
    return f"{lock} was not taken by the deadline: {why}. Retry."


def recovery_for(home: Home, blocked: Blocked) -> str:
    """Return the last sentence of the FAILED line: what a person can do (FLD-02 to FLD-06)."""
    blocker = blocked.blocker or blocked.holder
    if blocked.end is End.UNPASSABLE:
        return f"If its holder is dead, remove {home.lock} by hand and retry."
    if blocked.end is not End.HELD or blocker is None:
        return "Retry."
    host = blocker.name
    if blocker.proves_nothing:
        return (
            f"No box can prove {host} pid {blocker.pid} dead (its record has no proof fields): "
            f"if it is, remove {home.lock} by hand."
        )
    if blocked.proof is Proof.NAMESPACE:
        where, ended = f"{host} in its pid namespace", "nothing will run there again"
    elif blocked.proof in {Proof.ELSEWHERE, Proof.UNABLE}:
        where, ended = host, f"{host} will not run again"
    else:
        return f"If it is dead, run any comm command on {host}."
    return (
        f"If it is dead: run any comm command on {where}, or, if {ended} or a comm command there says it cannot "
        f"prove a death, remove {home.lock} by hand."
    )


def marker_of_nobody(at: Content) -> str:
    """Return what can be said about a marker without a readable record."""
    if at.state is LockIs.UNREADABLE:
        return f"cannot be proved: the marker could not be read ({at.text})"
    return "cannot be proved anywhere: the marker names nobody, so no reclaim can pass it"


def stopped_by_marker(at: Content, marker: str, holder: Record, dead: str) -> Blocked:
    """Return why a marker without a readable record ends the walk."""
    if at.state is LockIs.FREE:
        return Blocked(End.HELD, f"{dead}, and its reclaim marker was removed just then", holder)
    if at.state is LockIs.UNREADABLE:
        return Blocked(End.HELD, f"{dead}, but its reclaim marker {marker} could not be read ({at.text})", holder)
    nobody = "is a folder" if at.state is LockIs.OLDER_VERSION else f"names no holder ({at.text})"
    return Blocked(End.UNPASSABLE, f"its reclaim marker {marker} {nobody}, so no reclaim can pass it", holder)


def stopped_by_lock(at: Content) -> Blocked:
    """Return why a lock without a readable record ends the try."""
    if at.state is LockIs.FREE:
        return Blocked(End.NOT_TAKEN, RELEASED)
    if at.state is LockIs.UNREADABLE:
        return Blocked(End.NOT_TAKEN, f"its record could not be read ({at.text})")
    if at.state is LockIs.OLDER_VERSION:
        return Blocked(End.UNPASSABLE, "held by an older version that records no holder")
    return Blocked(End.UNPASSABLE, f"its record names no holder ({at.text})")


def whole_seconds(age: float) -> str:
    """Return an age in whole seconds, a begun second counted: a lock that sat out a wait of 10 s is more than that."""
    return f"{-int(-age // 1)}s"
