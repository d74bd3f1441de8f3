"""The registry lock: take, release, and the reclaim of a dead holder's lock.

The lock file contains a single line, its holder's record (LCK-01). Taking it by hard link means that it appears
complete and overwrites nothing (TAK-02). We evict only a holder that this box proves dead, after placing a marker,
waiting a second and reading again (RCL-02), never on a timeout (PRF-07). Every failure says who holds the lock, why,
and what to do (`lock_sentences`).
"""

from __future__ import annotations

import os
from _thread import allocate_lock, get_ident
from contextlib import suppress
from enum import Enum

from sot_tui.base.clock import seconds_said
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.process_proof import Proof, Record, is_own, judge
from sot_tui.base.race_points import reach
from sot_tui.comm.lock_files import (
    Content,
    LockIs,
    age_of_lock,
    error_text,
    identity_of,
    link_record,
    marker_path,
    read_afresh,
    taker_on,
    unlink_quietly,
)
from sot_tui.comm.lock_sentences import (
    RELEASED,
    Blocked,
    End,
    clear_recovery,
    failed_line,
    stopped_by_lock,
    stopped_by_marker,
)

if TYPE_CHECKING:
    from sot_tui.comm.home import Home


class Wait(Enum):
    """How long a caller waits for the lock at most: the one table of bounds, in seconds (BND-02 to BND-05)."""

    RULED = 10.0
    """join, leave, status, spawn, despawn, a row's end: `SOT_LOCK_WAIT_SECS` sets another bound."""
    TOUCH = 1.0
    """The best-effort stamps of send, poll and spawn, and the unread clear."""
    HEARTBEAT = 0.0
    """The heartbeat: one try, which still reclaims a dead holder."""

    @property
    def seconds(self) -> float:
        """The bound in seconds; raises Misuse when `SOT_LOCK_WAIT_SECS` is no number of seconds."""
        if self is Wait.RULED:
            return seconds_said(os.environ, "SOT_LOCK_WAIT_SECS", self.value)
        return float(self.value)


POLL_S = 0.05
"""Seconds between two tries (BND-01)."""
SETTLE_S = 1.0
"""Seconds between a marker and the second read: what a dead holder still had under way may land (RCL-02). Nothing
shortens it."""
TURN_S = 15.0
"""Seconds that `clear`, which has no deadline, waits for a thread of this process that is inside; none is so long."""
OVERTAKEN_S = SETTLE_S + 1.0
"""Seconds that `clear` gives a live process that is reclaiming the same lock to finish."""

VANISHED_TRIES = 3
"""How often a walk tries a marker anew that was removed between two looks."""


class Held(NamedTuple):
    """The lock is this caller's, and so is this process's turn, until `release`."""

    record: Record
    """What the lock says."""
    identity: tuple[int, int, int] | None
    """Device, inode and time of the lock's file, by which release knows it; None when they could not be read."""


class NotTaken(NamedTuple):
    """The lock was not to be had."""

    sentence: str
    """Why, and what to do (FLD-01); without a prefix."""
    holder: Record | None = None
    """Who held it when it was last read."""


class Cleared(NamedTuple):
    """A dead holder's lock is gone."""

    sentence: str
    """What was cleared, for a person."""
    by_another: bool = False
    """Whether another process was first."""


class Free(NamedTuple):
    """There was no lock."""

    sentence: str
    """That, for a person."""


class NotCleared(NamedTuple):
    """The lock stands: its holder is not proved dead, or no reclaim can clear it."""

    sentence: str
    """Why, and the recovery that the FAILED line names."""


class _Removed(NamedTuple):
    """The reclaim removed a dead holder's lock."""

    holder: Record


_turn = allocate_lock()
"""Whose turn it is in this process. One for every comm home: two spellings of one home must never be two turns, as a
lock that names this process is taken for one that a thread has left."""


_RECLAIMED_KEPT = 16
"""How many reclaims are kept for whoever asks; a process that asks never has more than a few."""
_reclaimed: list[tuple[int, Record]] = []
"""The thread and the dead holder of each take that reclaimed, until it is asked for; added to by whose turn it is."""


def _new_turn() -> None:
    global _turn  # noqa: PLW0603  (the thread that had the turn is not in the child)
    _turn = allocate_lock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_new_turn)


def take(home: Home, wait: Wait) -> Held | NotTaken:
    """Take the lock, reclaiming it from a dead holder, or say why not once the bound is over.

    There is always one try and its reclaim. Raises Misuse when the bound's variable makes no sense.
    """
    deadline = home.clock.monotonic() + wait.seconds
    if not _take_turn(home, deadline):
        return NotTaken(
            f"registry lock {home.lock} was not tried: another thread of this daemon held its turn past the bound"
        )
    outcome: Held | NotTaken | None = None
    try:
        outcome = _Waiter(home, deadline).take()
    finally:
        if not isinstance(outcome, Held):
            _turn.release()
    return outcome


def reclaimed(thread: int = 0) -> list[Record]:
    """Return, once, whose locks the takes of one thread of this process have cleared, or those of all threads.

    Each writer clears a dead holder's lock by itself, so a person has to be told when it was one of ours.
    """
    found = [one for one in tuple(_reclaimed) if thread in {0, one[0]}]
    for one in found:
        with suppress(ValueError):  # another thread has asked for it meanwhile
            _reclaimed.remove(one)
    return [holder for _, holder in found]


def release(home: Home, held: Held) -> None:
    """Remove the lock, and give the turn to the next thread.

    A lock that a person removed by hand, and another process took since, is not ours any more and stays. A removal
    that fails is not told: the lock then names this process, whose next take, or whose death, clears it.
    """
    try:
        if still_held(home, held):
            unlink_quietly(home, home.lock)
    finally:
        _turn.release()
    reach("lock.released")


def turn_is_taken() -> bool:
    """Tell whether a thread of this process has the turn."""
    return _turn.locked()


def still_held(home: Home, held: Held) -> bool:
    """Tell whether the lock is still the one that was taken; what cannot be read is taken to be.

    An inode is soon given to another file, so its time counts too; where they differ, the record decides.
    """
    try:
        found = home.disk.stat(home.lock)
    except FileNotFoundError:
        return False
    except OSError:
        return True
    if held.identity == (found.st_dev, found.st_ino, found.st_mtime_ns):
        return True
    at = read_afresh(home, home.lock)
    return at.state is LockIs.UNREADABLE or at.record == held.record


def clear(home: Home) -> Cleared | Free | NotCleared:
    """Clear the lock of a holder that this box proves dead, by the reclaim path, at once and with no deadline."""
    if not _take_turn(home, home.clock.monotonic() + TURN_S):
        return NotCleared(
            f"NOT cleared: registry lock {home.lock} was not tried: another thread of this daemon held its turn "
            "past the bound"
        )
    try:
        return _cleared(home)
    finally:
        _turn.release()


class _Waiter:
    """One call's way to the lock: who it is, until when it may try."""

    def __init__(self, home: Home, deadline: float) -> None:
        self.home = home
        self.deadline = deadline
        self.own = taker_on(home)
        self.me = self.own.record

    def take(self) -> Held | NotTaken:
        """Try until the lock is taken or the deadline is over."""
        blocked: Blocked | None = None
        while True:
            link = link_record(self.home, self.own, self.home.lock)
            if link.made:
                reach("lock.taken")
                return Held(self.me, link.identity)
            reach("lock.failed")
            if blocked is None or not self._is_late():
                if link.exists:
                    got = self._reclaimed()
                    if isinstance(got, Held):
                        return got
                    blocked = got
                else:
                    blocked = Blocked(End.FAULT, link.fault)
                    if link.lasting:
                        break
            if self._is_late():
                break
            self.home.clock.sleep(min(POLL_S, self.deadline - self.home.clock.monotonic()))
            if self._is_late():
                break
        return self._not_taken(blocked)

    def _reclaimed(self) -> Held | Blocked:
        """Run the reclaim step, and retake a lock that it removed at once, as part of the same try."""
        done = self.reclaim()
        if isinstance(done, Blocked):
            return done
        reach("lock.removed")
        _reclaimed.append((get_ident(), done.holder))
        del _reclaimed[:-_RECLAIMED_KEPT]
        link = link_record(self.home, self.own, self.home.lock)
        if link.made:
            reach("lock.taken")
            return Held(self.me, link.identity)
        if link.exists:
            return self._taken_meanwhile(read_afresh(self.home, self.home.lock))
        return Blocked(End.FAULT, link.fault)

    def reclaim(self) -> _Removed | Blocked:
        """Remove the lock if its holder is proved dead, or is this process: one walk from marker to marker."""
        at = read_afresh(self.home, self.home.lock)
        holder = at.record
        if holder is None:
            return stopped_by_lock(at)
        own = is_own(holder, self.me)
        if not own:
            judged = judge(holder, self.me, self.home.procs.start_of)
            if not judged.dead:
                return Blocked(End.HELD, judged.why, holder, holder, judged.proof)
        reach("lock.judged")
        walked = self._walk(holder, "a thread of this process left it" if own else "it is dead")
        if isinstance(walked, Blocked):
            return walked
        reach("lock.marked")
        self.home.clock.sleep(SETTLE_S)
        reach("lock.settled")
        at = read_afresh(self.home, self.home.lock)
        if at.record == holder:
            reach("lock.reread")
            try:
                self.home.disk.unlink(self.home.lock)
            except FileNotFoundError:
                pass  # a server may answer so to its own second try; a link replaces nothing, so going on is safe
            except OSError as error:
                why = f"{walked.dead}, but the lock could not be removed ({error_text(error)})"
                return Blocked(End.HELD, why, holder, holder, None)
        elif at.state is not LockIs.FREE:
            return self._taken_meanwhile(at)
        if walked.records == [self.me]:
            # The only marker ever removed (RCL-06). It goes before the retake, since a holder that dies with a marker
            # naming itself wedges the lock.
            unlink_quietly(self.home, marker_path(self.home, self.me))
        if at.state is LockIs.FREE:
            return Blocked(End.NOT_TAKEN, RELEASED)
        return _Removed(holder)

    def _walk(self, holder: Record, dead: str) -> _Walked | Blocked:
        """Take the marker of the dead holder, or of the dead reclaimer that took it, and so on.

        A marker that names this process, left by an earlier try, is adopted: its authority is this process's own.
        """
        passed, vanished = [holder], 0
        while True:
            marker = marker_path(self.home, passed[-1])
            link = link_record(self.home, self.own, marker)
            if link.made:
                return _Walked(passed, dead)
            if not link.exists:
                return Blocked(End.HELD, f"{dead}, but its reclaim marker could not be taken ({link.fault})", holder)
            at = read_afresh(self.home, marker)
            if at.state is LockIs.FREE and vanished < VANISHED_TRIES:
                vanished += 1  # its creator, which is alive, has removed it: the name is free again
                continue
            if at.record is None:
                return stopped_by_marker(at, marker, holder, dead)
            if is_own(at.record, self.me):
                return _Walked(passed, dead)
            if at.record in passed:
                named = at.record.line.rstrip("\n")
                why = f"its reclaim marker {marker} names {named}, which its reclaim chain already holds, so no reclaim"
                return Blocked(End.UNPASSABLE, f"{why} can pass it", holder)
            judged = judge(at.record, self.me, self.home.procs.start_of)
            if not judged.dead:
                who = f"{at.record.name} pid {at.record.pid}"
                why = f"{dead}, but its reclaim by {who} did not finish: {judged.why}"
                return Blocked(End.HELD, why, holder, at.record, judged.proof)
            passed.append(at.record)
            if self._is_late():
                why = f"{dead}, but its reclaim chain was still being walked at the deadline"
                return Blocked(End.HELD, why, holder, at.record, judged.proof)

    def _taken_meanwhile(self, at: Content) -> Blocked:
        if at.record is None:
            return stopped_by_lock(at)
        return Blocked(End.HELD, "it took the lock during the reclaim", at.record, at.record, None)

    def _is_late(self) -> bool:
        return self.home.clock.monotonic() >= self.deadline

    def _not_taken(self, blocked: Blocked) -> NotTaken:
        """Say why the lock was not taken, from the last try and one more look: it may have changed hands since."""
        home = self.home
        if blocked.end is End.FAULT:
            return NotTaken(f"registry lock {home.lock} was not taken: {blocked.why}")
        at = read_afresh(home, home.lock)
        age = age_of_lock(home)
        if at.state is LockIs.FREE or age is None:
            return NotTaken(failed_line(home, blocked, None), blocked.holder)
        if at.record is not None and at.record != blocked.holder:
            blocked = Blocked(End.HELD, "it took the lock just then", at.record, at.record, None)
        elif at.record is None and blocked.holder is not None:
            blocked = stopped_by_lock(at)
        return NotTaken(failed_line(home, blocked, age), blocked.holder)


class _Walked(NamedTuple):
    """A walk that may act: its last marker names this process."""

    records: list[Record]
    """The holder, and each dead reclaimer that the walk passed."""
    dead: str


def _take_turn(home: Home, deadline: float) -> bool:
    while not _turn.acquire(blocking=False):
        left = deadline - home.clock.monotonic()
        if left <= 0:
            return False
        home.clock.sleep(min(POLL_S, left))
    return True


def _cleared(home: Home) -> Cleared | Free | NotCleared:
    waiter = _Waiter(home, float("inf"))
    until = home.clock.monotonic() + OVERTAKEN_S
    first = read_afresh(home, home.lock)
    if first.state is LockIs.FREE:
        return Free(f"registry lock {home.lock} is free")
    while True:
        done = waiter.reclaim()
        if isinstance(done, _Removed):
            return Cleared(f"cleared registry lock {home.lock}, held by {done.holder.name} pid {done.holder.pid}")
        another = done.proof is Proof.RUNNING and done.blocker != done.holder
        if not another or home.clock.monotonic() >= until:
            break
        home.clock.sleep(POLL_S)  # another process is at it; it needs its second of settling too
    released = done.end is End.NOT_TAKEN and done.why == RELEASED
    if first.record is not None and (released or done.holder != first.record) and _was_reclaimed(home, first.record):
        now = "" if released or not done.holder else f"; {done.holder.name} pid {done.holder.pid} holds it now"
        return Cleared(f"registry lock {home.lock} was cleared by another writer{now}", by_another=True)
    if released:
        return Free(f"registry lock {home.lock} is free")
    return NotCleared(f"NOT cleared: registry lock {home.lock}: {done.why}. {clear_recovery(home, done)}")


def _was_reclaimed(home: Home, record: Record) -> bool:
    """Tell whether somebody proved this holder dead: its marker is kept for ever."""
    return identity_of(home, marker_path(home, record)) is not None
