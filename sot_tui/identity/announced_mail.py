"""Tracks which mail a session has been notified of, so that it is notified of each message only once.

The file `state/mail-<session>.tick` holds the length of the inbox at the last notification. Every notifier, such as the
hook that runs when an agent's turn ends, updates this same file under a lock before it notifies the session.
"""

import fcntl
import os

from sot_tui.base import paths
from sot_tui.comm import inbox, scratch
lazy from sot_tui.comm.home import CommHome

NOTICE = "[sot-comm] You have new mail. Call the sot tool poll, or without it run sot-tui poll, and act on it."
"""The only text that a mail notification contains. It never includes any part of a message."""
_WAIT_SECS = 0.05


def mail_notice_record_file_name(session: str) -> str:
    """Return the name of the file that records the last mail notice to a session."""
    return f"mail-{scratch.make_id_safe_for_file_name(session)}.tick"


def has_mail_since_last_notice(home: CommHome, session: str, count: inbox.UnreadCount) -> bool:
    """Return whether the session has unread mail that arrived after it was last notified of new mail."""
    announced = scratch.read_file(home, mail_notice_record_file_name(session))[:18]
    # A recorded length beyond the inbox's end cannot describe this inbox, so it counts as no notice.
    is_announced = announced.isdecimal() and count.newest <= int(announced) <= count.total
    return bool(count.unread) and not is_announced


def count_unread_if_not_yet_notified(home: CommHome, handle: str, session: str) -> inbox.UnreadCount | None:
    """Return the inbox's unread count if it has mail that `session` has not been notified of.

    None if there is no such mail, or if the inbox is locked.
    """
    count = inbox.count_unread(home, handle, wait_s=_WAIT_SECS)
    return count if isinstance(count, inbox.UnreadCount) and has_mail_since_last_notice(home, session, count) else None


def try_claim_unread_mail_notice(home: CommHome, session: str, count: inbox.UnreadCount) -> bool:
    """Mark the unread mail as announced, and return whether the caller should now notify the session.

    False if another process marked it first.
    """
    name = mail_notice_record_file_name(session)
    try:
        paths.make_folder(home.disk, home.state_folder)
        with home.disk.opened(f"{home.state_folder}/{name}", os.O_RDWR | os.O_CREAT) as descriptor:
            # No need to wait: whoever holds the lock is about to notify the session.
            home.disk.lock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if not has_mail_since_last_notice(home, session, count):
                return False
            return scratch.write_file(home, name, str(count.total))
    except OSError:
        return False


def copy_last_notice_record(home: CommHome, previous_session: str, session: str) -> None:
    """Copy the record of which mail was announced from an old session id to the session that replaces it."""
    if announced := scratch.read_file(home, mail_notice_record_file_name(previous_session)):
        scratch.write_file(home, mail_notice_record_file_name(session), announced)


def forget_last_mail_notice(home: CommHome, session: str) -> None:
    """Forget the last notice, for example if it could not be delivered, so that the mail is announced again."""
    scratch.remove_file(home, mail_notice_record_file_name(session))
