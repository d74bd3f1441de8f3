"""The last unread count of each large inbox, so that the next one reads only what was appended.

An inbox only grows, or is cut back at its end (RT1-04, RT1-05). A tally therefore holds while the file, the cursor and
the last bytes counted are the same. Tallies live in memory; without one, everything is counted again.
"""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from sot_tui.comm.home import Home

TAIL_BYTES = 1 << 16
"""Bytes before the end of a count that are compared. A smaller inbox gets no tally."""
_MOST = 4096


class Tally(NamedTuple):
    """A count of an inbox up to byte `end`; `total` to `newest` are as in `inbox.Count`."""

    proof: tuple[object, ...] = ()
    end: int = 0
    total: int = 0
    unread: int = 0
    oldest: str = ""
    newest: int = 0


_kept: dict[str, Tally] = {}


def proof(home: Home, descriptor: int, cursor: bytes, end: int) -> tuple[object, ...]:
    """Return what has to stay the same for a count up to `end` to hold; nothing for a small inbox."""
    if end < TAIL_BYTES:
        return ()
    tail = home.disk.read_at(descriptor, TAIL_BYTES, end - TAIL_BYTES)
    return home.disk.open_stat(descriptor).st_ino, cursor, hash(tail)


def last(home: Home, handle: str, descriptor: int, cursor: bytes) -> Tally:
    """Return the last tally of an open inbox if it still holds, else an empty one."""
    tally = _kept.get(home.inbox(handle), Tally())
    return tally if tally.proof == proof(home, descriptor, cursor, tally.end) else Tally()


def keep(home: Home, handle: str, tally: Tally) -> None:
    """Remember a tally that has a proof."""
    if len(_kept) >= _MOST:
        _kept.clear()
    if tally.proof:
        _kept[home.inbox(handle)] = tally
