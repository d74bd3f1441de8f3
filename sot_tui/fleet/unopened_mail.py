"""Tracks messages to the user that `sot-tui poll` has listed but the user has not opened yet.

The inbox's cursor cannot track this, because it moves past all messages as soon as they are listed. So a JSON file
lists their inbox lines, grouped by the mail folder's real path and then by recipient address. The file is in sot-tui's
state folder, outside the mail folder. If it is unreadable, mail is still accessible.
"""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from sot_tui.base.json_file import JsonFile, decode_intact_entries
from sot_tui.base.json_values import decode_stored_or_none
from sot_tui.comm import cursor, frames
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.comm.inbox import UnreadMessageBatch
lazy from sot_tui.fleet import opened_mail

FILE = "waiting.json"
"""The file's name within `paths.tui_state_folder`."""
FILE_LIMIT = 1 << 22
"""The maximum file size in bytes. One message takes about 50."""
MAX_MESSAGES = 5000
"""Only this many of the newest messages are tracked per handle."""


class UnopenedMessage(NamedTuple):
    """A reference to an inbox message that was listed but not opened."""

    line: int
    mark: str
    """`<crc>-<len>` of the line. In a recreated or truncated inbox, the same line number is a different message."""
    at: str
    """The sender's timestamp."""


def read_unopened_messages(home: CommHome, own_state: str) -> dict[str, tuple[UnopenedMessage, ...]]:
    """Read the messages that were listed but not opened, by recipient address and in inbox order."""
    stored = _unopened_file(home, own_state).read_fields_or_empty().get(home.disk.real_path(home.path))
    by_handle = decode_intact_entries(tuple[object, ...], stored)
    return {handle: tuple(filter(None, map(_parse_unopened_message, rows))) for handle, rows in by_handle.items()}


def write_unopened_messages(home: CommHome, own_state: str, by_handle: Mapping[str, Sequence[UnopenedMessage]]) -> None:
    """Store the messages that were listed but not opened. Raises UnreadableError.

    Those stored for other comm homes are preserved.
    """
    file = _unopened_file(home, own_state)
    unopened = {
        handle: [list(message) for message in rows[-MAX_MESSAGES:]] for handle, rows in by_handle.items() if rows
    }
    by_home = file.read_fields_or_empty() | {home.disk.real_path(home.path): unopened}
    file.write_or_raise_user_error({home_path: rows for home_path, rows in by_home.items() if rows})


def record_messages_as_unopened(home: CommHome, own_state: str, handle: str, batch: UnreadMessageBatch) -> None:
    """Record the messages that `poll` has just listed for the user as unopened. Raises UnreadableError."""
    opened = opened_mail.read_marks(home, own_state)
    unopened = read_unopened_messages(home, own_state)
    fresh = set()
    for number, line in enumerate(batch.lines, batch.start + 1):
        frame = frames.parse_inbox_line(line) if frames.is_message_addressed_to(line, handle) else None
        checksum = cursor.compute_line_checksum(line)
        if frame and opened_mail.OpenedMark(handle, number, checksum) not in opened:
            fresh.add(UnopenedMessage(number, checksum, frame.ts))
    if fresh:
        write_unopened_messages(home, own_state, {**unopened, handle: sorted(fresh.union(unopened.get(handle, ())))})


def with_unopened_message_count(mail: InboxSummary, messages: Sequence[UnopenedMessage]) -> InboxSummary:
    """Return `mail` with the number of messages that were listed but not opened filled in.

    Messages that are no longer in the inbox are not counted.
    """
    present = [
        message
        for message in messages
        if mail.count_status is not MailCountStatus.COUNTED or message.line <= mail.total
    ]
    return mail.replace(waiting=len(present), waiting_since=present[0].at if present else "")


def _unopened_file(home: CommHome, own_state: str) -> JsonFile:
    return JsonFile(home.disk, f"{own_state}/{FILE}", FILE_LIMIT)


def _parse_unopened_message(stored: Any) -> UnopenedMessage | None:
    parts = decode_stored_or_none(tuple[int, str, str], stored)
    return UnopenedMessage(*parts) if parts and parts[0] > 0 else None
