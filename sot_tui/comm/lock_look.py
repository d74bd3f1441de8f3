"""What can be said about the registry lock and its reclaim markers without taking or writing anything."""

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
    """What a look found; it took nothing and wrote nothing, and may be outdated already."""

    state: LockIs
    record: Record | None = None
    """The holder, where one is named."""
    age_s: float = 0.0
    """Seconds since the lock was taken, by the file's own time; never negative."""
    verdict: str = ""
    """The proof in plain words; empty for a free lock."""
    provable: bool = False
    """Whether this box proves the holder dead, so that `clear` may remove the lock."""
    recovery: str = ""
    """What a person can do: the last sentence of the FAILED line."""
    sentence: str = ""
    """The whole FAILED line, without a prefix."""


class Marker(NamedTuple):
    """One reclaim marker: a process said that it clears the lock of a dead one."""

    path: str
    of: Record
    """Whose death it marks."""
    state: LockIs
    """What stands there."""
    by: Record | None = None
    """Who made it, where that is named."""
    verdict: str = ""
    """What this box can say about its maker, in words."""


class Markers(NamedTuple):
    """The reclaim markers of a comm home."""

    chain: tuple[Marker, ...] = ()
    """Those of the lock as it stands: its holder's, the one of that one's maker, and so on."""
    others: int | None = 0
    """How many more there are, kept for good (RCL-06); None when the folder could not be listed."""


def look(home: Home) -> LockLook:
    """Look at the lock: its holder, its age and what this box can say about it."""
    at = read_afresh(home, home.lock)
    age = None if at.state is LockIs.FREE else age_of_lock(home)
    if age is None:
        return LockLook(LockIs.FREE)
    if at.record is None:
        blocked = stopped_by_lock(at)
        verdict = {
            LockIs.OLDER_VERSION: "cannot be proved anywhere: an older version's lock names no holder",
            LockIs.UNPARSABLE: "cannot be proved anywhere: the record names no holder",
        }.get(at.state, "cannot be proved: the record could not be read")
        return LockLook(
            at.state, None, age, verdict, False, recovery_for(home, blocked), failed_line(home, blocked, age)
        )
    me = taker_on(home).record
    judged = judge(at.record, me, home.procs.start_of)
    blocked = Blocked(End.HELD, judged.why, at.record, at.record, judged.proof)
    left = is_own(at.record, me) and not turn_is_taken()
    return LockLook(
        LockIs.HELD,
        at.record,
        age,
        "left by a thread of this process" if left else judged.words,
        judged.dead or left,
        recovery_for(home, blocked),
        failed_line(home, blocked, age),
    )


def markers(home: Home, holder: Record | None) -> Markers:
    """Look at the reclaim markers that stand between a taker and the lock of `holder`."""
    me = taker_on(home).record
    passed, chain = [], []
    while holder is not None and holder not in passed:
        passed.append(holder)
        path = marker_path(home, holder)
        at = read_afresh(home, path)
        if at.state is LockIs.FREE:
            break
        verdict = judge(at.record, me, home.procs.start_of).words if at.record else marker_of_nobody(at)
        chain.append(Marker(path, holder, at.state, at.record, verdict))
        holder = at.record
    try:
        marked = [name for name in home.disk.listdir(home.path) if name.startswith(MARKER_PREFIX)]
    except OSError:
        return Markers(tuple(chain), None)
    known = {os.path.basename(marker.path) for marker in chain}
    return Markers(tuple(chain), len([name for name in marked if name not in known]))
