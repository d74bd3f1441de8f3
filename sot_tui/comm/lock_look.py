"""Read-only inspection of the registry lock and its reclaim markers."""

from __future__ import annotations

import os

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.process_proof import Record, is_own, judge
from sot_tui.comm.lock_files import MARKER_PREFIX, LockIs, age_of_lock, marker_path, read_afresh, taker_on
from sot_tui.comm.lock_sentences import Blocked, End, failed_line, marker_of_nobody, recovery_for, stopped_by_lock
from sot_tui.comm.registry_lock import turn_is_taken

if TYPE_CHECKING:
    from sot_tui.comm.home import Home


class LockLook(NamedTuple):
    """A snapshot of the registry lock. It is taken without locking, so it may already be out of date."""

    state: LockIs
    record: Record | None = None
    """The holder, if the lock file names one."""
    age_s: float = 0.0
    """Seconds since the lock was acquired, from the file's mtime. Never negative."""
    verdict: str = ""
    """A description of whether the holder is alive. Empty if the lock is free."""
    provable: bool = False
    """Whether this machine can prove the holder dead, so that `registry_lock.clear_stale_lock` may remove the lock."""
    recovery: str = ""
    """What the user can do: the last sentence of the FAILED line."""
    sentence: str = ""
    """The complete FAILED line, without a prefix."""


class Marker(NamedTuple):
    """A reclaim marker: a file by which a process claims the right to remove a dead process's lock."""

    path: str
    of: Record
    """The dead process."""
    state: LockIs
    by: Record | None = None
    """The process that created the marker, if the file names one."""
    verdict: str = ""
    """A description of whether the marker's creator is alive."""


class Markers(NamedTuple):
    """The reclaim markers of a comm home."""

    chain: tuple[Marker, ...] = ()
    """The current lock's markers: the one for its holder, the one for that marker's creator, and so on."""
    others: int | None = 0
    """The number of other markers, which are kept forever (RCL-06). None if the folder could not be listed."""


def look(home: Home) -> LockLook:
    """Return the registry lock's holder and age, and whether this machine can prove the holder dead."""
    content = read_afresh(home, home.lock)
    age = None if content.state is LockIs.FREE else age_of_lock(home)
    if age is None:
        return LockLook(LockIs.FREE)
    if content.record is None:
        blocked = stopped_by_lock(content)
        verdict = {
            LockIs.OLDER_VERSION: "cannot be proved anywhere: an older version's lock names no holder",
            LockIs.UNPARSABLE: "cannot be proved anywhere: the record names no holder",
        }.get(content.state, "cannot be proved: the record could not be read")
        return LockLook(
            content.state, None, age, verdict, False, recovery_for(home, blocked), failed_line(home, blocked, age)
        )
    own_record = taker_on(home).record
    judgement = judge(content.record, own_record, home.procs.start_of)
    blocked = Blocked(End.HELD, judgement.why, content.record, content.record, judgement.proof)
    leaked = is_own(content.record, own_record) and not turn_is_taken()
    return LockLook(
        LockIs.HELD,
        content.record,
        age,
        "left by a thread of this process" if leaked else judgement.words,
        judgement.dead or leaked,
        recovery_for(home, blocked),
        failed_line(home, blocked, age),
    )


def markers(home: Home, holder: Record | None) -> Markers:
    """Return the chain of reclaim markers that a process must follow to reclaim the lock of `holder`."""
    own_record = taker_on(home).record
    visited, chain = [], []
    while holder is not None and holder not in visited:
        visited.append(holder)
        path = marker_path(home, holder)
        content = read_afresh(home, path)
        if content.state is LockIs.FREE:
            break
        verdict = (
            judge(content.record, own_record, home.procs.start_of).words
            if content.record
            else marker_of_nobody(content)
        )
        chain.append(Marker(path, holder, content.state, content.record, verdict))
        holder = content.record
    try:
        marker_names = [name for name in home.disk.listdir(home.path) if name.startswith(MARKER_PREFIX)]
    except OSError:
        return Markers(tuple(chain), None)
    known = {os.path.basename(marker.path) for marker in chain}
    return Markers(tuple(chain), len([name for name in marker_names if name not in known]))
