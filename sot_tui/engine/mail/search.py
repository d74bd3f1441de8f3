"""Searches all inboxes incrementally, newest lines first, scanning a limited number of bytes per call.

Each result includes the position at which to continue, so the engine keeps no search state, hits appear as they are
found, and a caller cancels by not asking again. The search takes no lock and moves no cursor. An inbox that is
unreadable, or has more hits than are shown, is reported in a note.
"""

from collections.abc import Callable

from sot_tui.base.text import compose
from sot_tui.comm import frames, inbox_pages, names
from sot_tui.comm.inbox import InboxReadFailed
from sot_tui.engine.client import InboxMessage, MailSearchPosition, MailSearchResult, SearchMail
from sot_tui.engine.mail.earlier_mail import mark_if_skipped
from sot_tui.engine.mail.mail_service import parse_message
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.mail.user_store import UserMailStore

PART_BYTES = 1 << 20
"""Approximate bytes scanned per call: a few milliseconds of CPU, or tens if every line is a hit."""
PART_INBOXES = 64
"""Maximum inboxes scanned per call."""
MAX_HITS_PER_INBOX = 500
"""Maximum hits shown per inbox."""
_INBOX_SUFFIX = ".jsonl"


def search_next_mail_chunk(home: CommHome, store: UserMailStore, command: SearchMail) -> MailSearchResult:
    """Scan the next chunk of the inboxes, and return its hits and the position at which to continue."""
    position = command.position
    if position is None:
        try:
            position = MailSearchPosition(tuple(_order_inboxes(home, command.owner)))
        except OSError as error:
            return MailSearchResult(notes=(f"the folder of the inboxes could not be read: {error.strerror}",))
    hits: list[InboxMessage] = []
    notes: list[str] = []
    bytes_left = PART_BYTES
    inboxes_left = PART_INBOXES
    while position.left and bytes_left > 0 and inboxes_left:
        handle = position.left[0]
        rest = MailSearchPosition(position.left[1:], seen=position.seen + 1)
        scanned = inbox_pages.search_inbox_backwards(
            home, handle, position.end, bytes_left, _build_line_filter(command, handle)
        )
        if isinstance(scanned, InboxReadFailed):
            notes.append(f"the inbox of @{handle} could not be read: {scanned.why}")
            position = rest
            inboxes_left -= 1
            continue
        room = MAX_HITS_PER_INBOX - position.hits
        lines = scanned.lines[max(0, len(scanned.lines) - room) :]
        messages = (parse_message(store, handle, line.number, line.line, read=line.read) for line in reversed(lines))
        hits += (mark_if_skipped(home, message) for message in messages)
        may_have_more = scanned.start > 0 or len(lines) < len(scanned.lines)
        if len(scanned.lines) >= room and may_have_more:
            notes.append(f"@{handle}: only the newest {MAX_HITS_PER_INBOX} are shown")
            position = rest
            inboxes_left -= 1
        elif scanned.start:  # the bytes ran out before the start of this inbox
            position = MailSearchPosition(position.left, scanned.start, position.seen, position.hits + len(lines))
            bytes_left = 0
        else:
            position = rest
            inboxes_left -= 1
            if position.left:
                bytes_left -= _inbox_size(home, handle)
    return MailSearchResult(tuple(hits), position if position.left else None, tuple(notes))


def list_inboxes(home: CommHome) -> list[str]:
    """Return the addresses that have an inbox."""
    file_names = home.disk.listdir(home.inbox_folder)
    handles = (name.removesuffix(_INBOX_SUFFIX) for name in file_names if name.endswith(_INBOX_SUFFIX))
    return list(filter(names.is_file_safe_handle, handles))


def _order_inboxes(home: CommHome, first: str) -> list[str]:
    """Return the addresses that have an inbox, most recently changed first, but with `first` at the front."""
    return sorted(list_inboxes(home), key=lambda handle: (handle != first, -_inbox_mtime(home, handle), handle))


def _build_line_filter(command: SearchMail, inbox: str) -> Callable[[bytes], bool]:
    """Return a predicate that tests whether an inbox line matches the search."""
    words = [compose(word).lower() for word in command.words]
    sender = command.sender
    if not sender and command.owner != inbox:
        sender = command.owner  # in the other inboxes, only what the owner has sent is wanted
    needles = [word.encode() for word in words if _appears_literally_in_json(word)]

    def line_matches_query(line: bytes) -> bool:
        # Reject most lines without parsing them. Lines with a \u escape or a NUL byte may match only after parsing, so
        # they skip this test.
        if b"\\u" not in line and b"\0" not in line:
            lowered = line.lower()
            if any(needle not in lowered for needle in needles) or (sender and sender.encode() not in line):
                return False
        frame = frames.parse_inbox_line(line)
        if frame is None:
            return not sender and all(word in compose(line.decode("utf-8", "replace")).lower() for word in words)
        if sender and frame.sender != sender:
            return False
        text = compose("\n".join((frame.sender, frame.to or inbox, frame.repo, frame.msg))).lower()
        return all(_matches_search_term(word, frame, inbox, text) for word in words)

    return line_matches_query


def _matches_search_term(word: str, frame: frames.ParsedInboxMessage, inbox: str, text: str) -> bool:
    if word.startswith("from:"):
        return word.removeprefix("from:").removeprefix("@") in frame.sender.lower()
    if word.startswith("to:"):
        return word.removeprefix("to:").removeprefix("@") in (frame.to or inbox).lower()
    return word in text


def _appears_literally_in_json(word: str) -> bool:
    """Return whether a word has only ASCII letters and digits, so that raw JSON can be searched for it."""
    return word.isalnum() and word.isascii()


def _inbox_mtime(home: CommHome, handle: str) -> float:
    try:
        return home.disk.stat(home.inbox_path(handle)).st_mtime
    except OSError:
        return 0.0  # sorts last; the read error is reported later


def _inbox_size(home: CommHome, handle: str) -> int:
    try:
        return home.disk.stat(home.inbox_path(handle)).st_size
    except OSError:
        return 0
