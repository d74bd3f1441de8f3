"""Reads the record of the messages that a dashboard has shown to the user. `engine/mail/user_store.py` writes it.

The user reads one conversation at a time, but their inbox has one cursor, which never passes a line that was not shown.
So a message can be opened although the cursor is still before it. Such a message is no longer news.
"""

import hashlib
import os
import re
from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import NamedTuple

from sot_tui.base.errors import UnreadableError
from sot_tui.base.records import Record
from sot_tui.comm import cursor, frames, inbox, names
lazy from sot_tui.comm.home import CommHome

_FILE_BYTES = 1 << 23
_MAX_LINE_DIGITS = 18
"""No real line number is longer, and `int` refuses huge ones."""


class OpenedMark(NamedTuple):
    inbox: str
    line: int
    checksum: str

    @property
    def is_well_formed(self) -> bool:
        return bool(re.fullmatch(rf"[!-~]{{1,255}} \d{{1,{_MAX_LINE_DIGITS}}} [!-~]{{1,40}}\n", self.format()))

    def format(self) -> str:
        return f"{self.inbox} {self.line} {self.checksum}\n"


class ReadAhead(Record):
    """What the user has read beyond their cursor."""

    lines: frozenset[int] = frozenset()
    """The messages that the protocol still counts as unread."""
    oldest_left: str = ""
    """The timestamp of the oldest unread message apart from those."""


def name_state_file(text: str) -> str:
    return hashlib.sha256(text.encode("utf-8", "surrogateescape")).hexdigest()[:16]


def user_mail_folder(home: CommHome, own_state: str) -> str:
    """Return where the user's drafts and marks for a mail folder are. Every symlink to that folder gives the same."""
    return f"{own_state}/{name_state_file(home.disk.real_path(home.path))}"


def read_marks_file(home: CommHome, folder: str) -> str:
    """Return the text of the record. If it cannot be read, messages only look new again."""
    try:
        with home.disk.opened(f"{folder}/opened", os.O_RDONLY) as descriptor:
            return home.disk.read_at(descriptor, _FILE_BYTES, 0).decode("utf-8", "replace")
    except OSError:
        return ""


def parse_marks(text: str) -> Iterable[OpenedMark]:
    """Yield the marks, oldest first, without the damaged ones."""
    for line in text.split("\n"):
        handle, _, rest = line.partition(" ")
        number, _, checksum = rest.partition(" ")
        if handle and checksum and number.isdecimal() and len(number) <= _MAX_LINE_DIGITS:
            yield OpenedMark(handle, int(number), checksum)


def read_marks(home: CommHome, own_state: str) -> set[OpenedMark]:
    return set(parse_marks(read_marks_file(home, user_mail_folder(home, own_state))))


def find_read_ahead(home: CommHome, handle: str, marks: Collection[OpenedMark], ignored: Collection[int]) -> ReadAhead:
    """Find the unread messages that have one of the marks. Raises UnreadableError.

    The lines in `ignored` are not taken for the oldest.
    """
    marked_lines = {mark.line for mark in marks if mark.inbox == handle}
    if not (marked_lines or ignored):
        return ReadAhead()
    batch = _read_beyond_cursor(home, handle)
    opened = set()
    oldest_left = None
    for number, line in enumerate(batch.lines, batch.start + 1):
        if number in marked_lines and OpenedMark(handle, number, cursor.compute_line_checksum(line)) in marks:
            if frames.is_message_addressed_to(line, handle):
                opened.add(number)
        elif oldest_left is None and number not in ignored and frames.is_message_addressed_to(line, handle):
            oldest_left = frames.parse_inbox_line(line)
    return ReadAhead(frozenset(opened), oldest_left.ts if oldest_left else "")


def select_dispensable(home: CommHome, marks: Collection[OpenedMark]) -> set[OpenedMark]:
    """Return those of the marks without which no message would count as new again."""
    dispensable = set(marks)
    for handle in filter(names.is_file_safe_handle, {mark.inbox for mark in marks}):
        needed = {mark for mark in marks if mark.inbox == handle}
        with suppress(UnreadableError):  # then any of them may be needed
            batch = _read_beyond_cursor(home, handle)
            needed = {mark for mark in needed if batch.start < mark.line <= batch.total}
        dispensable -= needed
    return dispensable


def _read_beyond_cursor(home: CommHome, handle: str) -> inbox.UnreadMessageBatch:
    batch = inbox.read_unread_batch(home, handle, manager="")  # no lock: a line that is cut back again has no mark
    if not isinstance(batch, inbox.UnreadMessageBatch):
        raise UnreadableError(f"the inbox of @{handle} could not be read")
    return batch
