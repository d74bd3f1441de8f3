"""Of which mail a session was told: one mark that every way goes by, so that a batch is told once.

The mark is the end-of-turn check's own `state/mail-<session>.tick`, the length of the inbox at the last notice. Whoever
wants to tell claims the batch first, under a lock.
"""

from __future__ import annotations

import fcntl
import os

from sot_tui.base import paths
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import inbox
from sot_tui.session import scratch

if TYPE_CHECKING:
    from sot_tui.comm.home import Home

NOTICE = "[sot-comm] You have new mail. Run sot-tui poll (or comm-poll.sh) and act on it."
"""All that a door ever says; nothing of a message is in it."""
_WAIT_SECS = 0.05


def mark_of(session: str) -> str:
    """Return the name of a session's mark."""
    return f"mail-{scratch.key(session)}.tick"


def is_news(home: Home, session: str, count: inbox.Count) -> bool:
    """Tell whether some of the unread mail came after the last notice."""
    said = scratch.read(home, mark_of(session))[:18]
    return bool(count.unread) and not (said.isdecimal() and count.newest <= int(said) <= count.total)


def untold(home: Home, handle: str, session: str) -> inbox.Count | None:
    """Return the count of a handle's mail, if a session has news in it; a busy inbox waits for the next look."""
    count = inbox.unread(home, handle, wait_s=_WAIT_SECS)
    return count if isinstance(count, inbox.Count) and is_news(home, session, count) else None


def claim(home: Home, session: str, count: inbox.Count) -> bool:
    """Tell whether the caller is the one to tell of this mail; from now on it counts as told."""
    try:
        paths.make_folder(home.disk, home.scratch)
        descriptor = home.disk.open(f"{home.scratch}/{mark_of(session)}", os.O_RDWR | os.O_CREAT)
        try:
            home.disk.lock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return is_news(home, session, count) and scratch.write(home, mark_of(session), str(count.total))
        finally:
            home.disk.close(descriptor)
    except OSError:
        return False


def hand_on(home: Home, before: str, session: str) -> None:
    """Let a session count as told of all that the one before it was."""
    if said := scratch.read(home, mark_of(before)):
        scratch.write(home, mark_of(session), said)


def take_back(home: Home, session: str) -> None:
    """Give up a claim whose notice did not go out."""
    scratch.remove(home, mark_of(session))
