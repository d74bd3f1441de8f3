"""Lets only one process notify a session of a message (see `engine/wake/`).

Whoever is about to give a notice first claims the unread mail, by writing the inbox's length to
`state/mail-<session>.tick` under a lock.
"""

import fcntl
import os

from sot_tui.base import paths
from sot_tui.comm import inbox, scratch
lazy from sot_tui.comm.home import CommHome

NOTICE = "[sot-comm] You have new mail. Call the sot tool poll, or without it run sot-tui poll, and act on it."
"""The only text that a notice contains. It never includes any part of a message."""
_WAIT_SECS = 0.05


def get_claim_file_name(session: str) -> str:
    return f"mail-{scratch.make_id_safe_for_file_name(session)}.tick"


def has_unclaimed_mail(home: CommHome, session: str, count: inbox.UnreadCount) -> bool:
    """Return whether the session has unread mail that arrived after the last claim."""
    claimed = scratch.read_file(home, get_claim_file_name(session))[:18]
    # A recorded length beyond the inbox's end cannot describe this inbox, so it counts as no claim.
    is_claimed = claimed.isdecimal() and count.newest <= int(claimed) <= count.total
    return bool(count.unread) and not is_claimed


def count_unread_if_unclaimed(home: CommHome, handle: str, session: str) -> inbox.UnreadCount | None:
    """Return the inbox's unread count if it has mail that is not claimed for `session`.

    None if there is no such mail, or if the inbox is locked.
    """
    count = inbox.count_unread(home, handle, wait_s=_WAIT_SECS)
    return count if isinstance(count, inbox.UnreadCount) and has_unclaimed_mail(home, session, count) else None


def try_claim(home: CommHome, session: str, count: inbox.UnreadCount) -> bool:
    """Claim the unread mail, and return whether the caller should now notify the session.

    False if another process claimed it first.
    """
    name = get_claim_file_name(session)
    try:
        paths.make_folder(home.disk, home.state_folder)
        with home.disk.opened(f"{home.state_folder}/{name}", os.O_RDWR | os.O_CREAT) as descriptor:
            # No need to wait: whoever holds the lock is about to notify the session.
            home.disk.lock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if not has_unclaimed_mail(home, session, count):
                return False
            return scratch.write_file(home, name, str(count.total))
    except OSError:
        return False


def copy_claim(home: CommHome, previous_session: str, session: str) -> None:
    """Copy the claim from an old session id to the session that replaces it."""
    if claimed := scratch.read_file(home, get_claim_file_name(previous_session)):
        scratch.write_file(home, get_claim_file_name(session), claimed)


def release_claim(home: CommHome, session: str) -> None:
    """Release the claim, for example if its notice could not be delivered, so that the session is notified again."""
    scratch.remove_file(home, get_claim_file_name(session))
