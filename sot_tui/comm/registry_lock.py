"""The registry lock: acquiring it, releasing it, and reclaiming it from a dead holder.

The lock file contains a single line, its holder's record (LCK-01). Taking it by hard link means that it appears
complete and overwrites nothing (TAK-02). We evict only a holder that this machine proves dead, after placing a marker,
waiting a second and reading again (RCL-02), never on a timeout (PRF-07). Every failure message says who holds the lock,
why it was not reclaimed, and what to do (`lock_messages`).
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
    """The timeouts for acquiring the registry lock, in seconds, by kind of caller (BND-02 to BND-05)."""

    RULED = 10.0
    """For join, leave, status, spawn, despawn and the end of a row. `SOT_LOCK_WAIT_SECS` overrides it."""
    TOUCH = 1.0
    """For the best-effort `last_seen` updates of send, poll and spawn, and for clearing `done`."""
    HEARTBEAT = 0.0
    """For the heartbeat: a single attempt, which still reclaims the lock from a dead holder."""

    @property
    def seconds(self) -> float:
        """The timeout in seconds. Raises Misuse if `SOT_LOCK_WAIT_SECS` is invalid."""
        if self is Wait.RULED:
            return seconds_said(os.environ, "SOT_LOCK_WAIT_SECS", self.value)
        return float(self.value)


POLL_S = 0.05
"""Seconds between attempts (BND-01)."""
SETTLE_S = 1.0
"""Seconds between placing a marker and rereading the lock, so that a dead holder's pending operations can finish
(RCL-02). This is never shortened.
"""
TURN_S = 15.0
"""Seconds that `clear_stale_lock` waits for the thread mutex. No thread should hold it this long."""
OVERTAKEN_S = SETTLE_S + 1.0
"""Seconds that `clear_stale_lock` gives another live process to finish reclaiming the same lock."""

VANISHED_TRIES = 3
"""How many times a reclaim retries a marker that was removed between the link and the read."""


class Held(NamedTuple):
    """An acquired registry lock. The caller also holds this process's thread mutex until `release`."""

    record: Record
    """The holder record in the lock file."""
    identity: tuple[int, int, int] | None
    """The lock file's device, inode and mtime, by which `release` recognizes it. None if stat failed."""


class NotTaken(NamedTuple):
    """The registry lock could not be acquired."""

    sentence: str
    """The reason and the recovery advice (FLD-01), without a prefix."""
    holder: Record | None = None
    """The holder when the lock was last read."""


class Cleared(NamedTuple):
    """A dead holder's registry lock was removed."""

    sentence: str
    by_another: bool = False
    """Whether another process removed it first."""


class Free(NamedTuple):
    """There was no registry lock to clear."""

    sentence: str


class NotCleared(NamedTuple):
    """The registry lock remains, because its holder is not proved dead or it cannot be reclaimed."""

    sentence: str
    """The reason and the recovery advice."""


class _Removed(NamedTuple):
    """The reclaim removed a dead holder's lock."""

    holder: Record


_turn = allocate_lock()
"""Lets one thread of this process use the registry lock at a time.

A lock file that names this process is assumed to have been leaked by a thread, so all comm homes share this mutex: two
different paths to one home must never get separate ones.
"""


_RECLAIMED_KEPT = 16
"""Maximum number of unreported reclaims to remember. A process that reports them never has more than a few."""
_reclaimed: list[tuple[int, Record]] = []
"""The thread id and dead holder of each unreported reclaim. Appended to only under the thread mutex."""


def _new_turn() -> None:
    global _turn  # noqa: PLW0603  (the thread that held the mutex does not exist in the child)
    _turn = allocate_lock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_new_turn)


def take(home: Home, wait: Wait) -> Held | NotTaken:
    """Acquire the registry lock, reclaiming it from a dead holder if necessary, or return why that failed.

    At least one attempt, including its reclaim, is always made. Raises Misuse if `SOT_LOCK_WAIT_SECS` is invalid.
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
    """Return and forget the dead holders whose locks `thread` has reclaimed (0: any thread of this process).

    Writers clear a dead holder's lock automatically, so this is how the user finds out that one of ours did.
    """
    entries = [entry for entry in tuple(_reclaimed) if thread in {0, entry[0]}]
    for entry in entries:
        with suppress(ValueError):  # another thread removed it meanwhile
            _reclaimed.remove(entry)
    return [holder for _, holder in entries]


def release(home: Home, held: Held) -> None:
    """Remove the registry lock and release the thread mutex.

    If the user removed our lock and another process has taken it since, it is left alone. A failed removal is not
    reported: the lock still names this process, so our next acquire, or our death, lets it be cleared.
    """
    try:
        if still_held(home, held):
            unlink_quietly(home, home.lock)
    finally:
        _turn.release()
    reach("lock.released")


def turn_is_taken() -> bool:
    """Return whether a thread of this process is holding, acquiring or clearing the registry lock."""
    return _turn.locked()


def still_held(home: Home, held: Held) -> bool:
    """Return whether the lock file is still the one that we acquired. An unreadable file is assumed to be.

    Inodes are reused quickly, so the mtime is compared too. If either differs, the holder record decides.
    """
    try:
        status = home.disk.stat(home.lock)
    except FileNotFoundError:
        return False
    except OSError:
        return True
    if held.identity == (status.st_dev, status.st_ino, status.st_mtime_ns):
        return True
    content = read_afresh(home, home.lock)
    return content.state is LockIs.UNREADABLE or content.record == held.record


def clear(home: Home) -> Cleared | Free | NotCleared:
    """Reclaim and remove the registry lock if this machine can prove its holder dead. No timeout applies."""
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
    """The state of one call that acquires or reclaims the registry lock: our identity and the deadline."""

    def __init__(self, home: Home, deadline: float) -> None:
        self.home = home
        self.deadline = deadline
        self.own = taker_on(home)
        self.me = self.own.record

    def take(self) -> Held | NotTaken:
        """Retry until the lock is acquired or the deadline passes."""
        blocked: Blocked | None = None
        while True:
            link = link_record(self.home, self.own, self.home.lock)
            if link.made:
                reach("lock.taken")
                return Held(self.me, link.identity)
            reach("lock.failed")
            if blocked is None or not self._is_late():
                if link.exists:
                    result = self._reclaimed()
                    if isinstance(result, Held):
                        return result
                    blocked = result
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
        """Reclaim a dead holder's lock and, as part of the same attempt, acquire it immediately."""
        result = self.reclaim()
        if isinstance(result, Blocked):
            return result
        reach("lock.removed")
        _reclaimed.append((get_ident(), result.holder))
        del _reclaimed[:-_RECLAIMED_KEPT]
        link = link_record(self.home, self.own, self.home.lock)
        if link.made:
            reach("lock.taken")
            return Held(self.me, link.identity)
        if link.exists:
            return self._taken_meanwhile(read_afresh(self.home, self.home.lock))
        return Blocked(End.FAULT, link.fault)

    def reclaim(self) -> _Removed | Blocked:
        """Remove the lock if its holder is proved dead or is this process, after claiming the reclaim marker."""
        content = read_afresh(self.home, self.home.lock)
        holder = content.record
        if holder is None:
            return stopped_by_lock(content)
        is_ours = is_own(holder, self.me)
        if not is_ours:
            judgement = judge(holder, self.me, self.home.procs.start_of)
            if not judgement.dead:
                return Blocked(End.HELD, judgement.why, holder, holder, judgement.proof)
        reach("lock.judged")
        chain = self._walk(holder, "a thread of this process left it" if is_ours else "it is dead")
        if isinstance(chain, Blocked):
            return chain
        reach("lock.marked")
        self.home.clock.sleep(SETTLE_S)
        reach("lock.settled")
        content = read_afresh(self.home, self.home.lock)
        if content.record == holder:
            reach("lock.reread")
            try:
                self.home.disk.unlink(self.home.lock)
            except FileNotFoundError:
                pass  # NFS can report this for a retried unlink; continuing is safe, as a link replaces nothing
            except OSError as error:
                why = f"{chain.dead}, but the lock could not be removed ({error_text(error)})"
                return Blocked(End.HELD, why, holder, holder, None)
        elif content.state is not LockIs.FREE:
            return self._taken_meanwhile(content)
        if chain.records == [self.me]:
            # This is the only marker that is ever removed (RCL-06). Remove it before acquiring the lock again, since a
            # holder that dies with a marker naming itself wedges the lock.
            unlink_quietly(self.home, marker_path(self.home, self.me))
        if content.state is LockIs.FREE:
            return Blocked(End.NOT_TAKEN, RELEASED)
        return _Removed(holder)

    def _walk(self, holder: Record, stale_reason: str) -> _Walked | Blocked:
        """Create the reclaim marker for a dead holder, following the chain of any earlier reclaimers that also died.

        If an earlier attempt left a marker that names this process, that marker is reused.
        """
        visited, vanished = [holder], 0
        while True:
            marker = marker_path(self.home, visited[-1])
            link = link_record(self.home, self.own, marker)
            if link.made:
                return _Walked(visited, stale_reason)
            if not link.exists:
                return Blocked(
                    End.HELD, f"{stale_reason}, but its reclaim marker could not be taken ({link.fault})", holder
                )
            content = read_afresh(self.home, marker)
            if content.state is LockIs.FREE and vanished < VANISHED_TRIES:
                vanished += 1  # its creator is alive and has removed it, so the name is free again
                continue
            if content.record is None:
                return stopped_by_marker(content, marker, holder, stale_reason)
            if is_own(content.record, self.me):
                return _Walked(visited, stale_reason)
            if content.record in visited:
                named = content.record.line.rstrip("\n")
                why = f"its reclaim marker {marker} names {named}, which its reclaim chain already holds, so no reclaim"
                return Blocked(End.UNPASSABLE, f"{why} can pass it", holder)
            judgement = judge(content.record, self.me, self.home.procs.start_of)
            if not judgement.dead:
                who = f"{content.record.name} pid {content.record.pid}"
                why = f"{stale_reason}, but its reclaim by {who} did not finish: {judgement.why}"
                return Blocked(End.HELD, why, holder, content.record, judgement.proof)
            visited.append(content.record)
            if self._is_late():
                why = f"{stale_reason}, but its reclaim chain was still being walked at the deadline"
                return Blocked(End.HELD, why, holder, content.record, judgement.proof)

    def _taken_meanwhile(self, content: Content) -> Blocked:
        if content.record is None:
            return stopped_by_lock(content)
        return Blocked(End.HELD, "it took the lock during the reclaim", content.record, content.record, None)

    def _is_late(self) -> bool:
        return self.home.clock.monotonic() >= self.deadline

    def _not_taken(self, blocked: Blocked) -> NotTaken:
        """Build the failure result from the last attempt, rereading the lock in case its holder has changed."""
        home = self.home
        if blocked.end is End.FAULT:
            return NotTaken(f"registry lock {home.lock} was not taken: {blocked.why}")
        content = read_afresh(home, home.lock)
        age = age_of_lock(home)
        if content.state is LockIs.FREE or age is None:
            return NotTaken(failed_line(home, blocked, None), blocked.holder)
        if content.record is not None and content.record != blocked.holder:
            blocked = Blocked(End.HELD, "it took the lock just then", content.record, content.record, None)
        elif content.record is None and blocked.holder is not None:
            blocked = stopped_by_lock(content)
        return NotTaken(failed_line(home, blocked, age), blocked.holder)


class _Walked(NamedTuple):
    """A chain of reclaim markers whose last marker names this process, which may therefore remove the lock."""

    records: list[Record]
    """The lock's holder, followed by each dead reclaimer in the chain."""
    dead: str


def _take_turn(home: Home, deadline: float) -> bool:
    while not _turn.acquire(blocking=False):
        remaining = deadline - home.clock.monotonic()
        if remaining <= 0:
            return False
        home.clock.sleep(min(POLL_S, remaining))
    return True


def _cleared(home: Home) -> Cleared | Free | NotCleared:
    acquirer = _Waiter(home, float("inf"))
    deadline = home.clock.monotonic() + OVERTAKEN_S
    first = read_afresh(home, home.lock)
    if first.state is LockIs.FREE:
        return Free(f"registry lock {home.lock} is free")
    while True:
        result = acquirer.reclaim()
        if isinstance(result, _Removed):
            return Cleared(f"cleared registry lock {home.lock}, held by {result.holder.name} pid {result.holder.pid}")
        other_is_reclaiming = result.proof is Proof.RUNNING and result.blocker != result.holder
        if not other_is_reclaiming or home.clock.monotonic() >= deadline:
            break
        home.clock.sleep(POLL_S)  # let the other reclaimer finish its one-second wait
    released = result.end is End.NOT_TAKEN and result.why == RELEASED
    if first.record is not None and (released or result.holder != first.record) and _was_reclaimed(home, first.record):
        holder_note = (
            "" if released or not result.holder else f"; {result.holder.name} pid {result.holder.pid} holds it now"
        )
        return Cleared(f"registry lock {home.lock} was cleared by another writer{holder_note}", by_another=True)
    if released:
        return Free(f"registry lock {home.lock} is free")
    return NotCleared(f"NOT cleared: registry lock {home.lock}: {result.why}. {clear_recovery(home, result)}")


def _was_reclaimed(home: Home, record: Record) -> bool:
    """Return whether some process has proved this holder dead, which leaves a permanent reclaim marker."""
    return identity_of(home, marker_path(home, record)) is not None
