"""Tracks which mail a session has been notified of, so that each batch is announced only once.

All notification channels share the end-of-turn check's file `state/mail-<session>.tick`, which holds the inbox length
at the last notice. A notifier first claims the batch under a lock.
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
"""The only text that a mail notification contains. It never includes any part of a message."""
_WAIT_SECS = 0.05


def mark_of(session: str) -> str:
    """Return the name of the file that records the last mail notice to a session."""
    return f"mail-{scratch.key(session)}.tick"


def is_news(home: Home, session: str, count: inbox.Count) -> bool:
    """Return whether any unread mail arrived after the last notice."""
    announced = scratch.read(home, mark_of(session))[:18]
    return bool(count.unread) and not (announced.isdecimal() and count.newest <= int(announced) <= count.total)


def untold(home: Home, handle: str, session: str) -> inbox.Count | None:
    """Return the inbox count if there is unannounced mail; None if there is none or the inbox is busy."""
    count = inbox.unread(home, handle, wait_s=_WAIT_SECS)
    return count if isinstance(count, inbox.Count) and is_news(home, session, count) else None


def claim(home: Home, session: str, count: inbox.Count) -> bool:
    """Mark this mail as announced. Returns True if the caller won the claim and should send the notice."""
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


def hand_on(home: Home, previous_session: str, session: str) -> None:
    """Copy the record of announced mail from a previous session to its successor."""
    if announced := scratch.read(home, mark_of(previous_session)):
        scratch.write(home, mark_of(session), announced)


def take_back(home: Home, session: str) -> None:
    """Forget the last notice, for example if it could not be delivered, so that the mail is announced again."""
    scratch.remove(home, mark_of(session))
