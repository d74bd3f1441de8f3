"""Converts inbox lines into messages for display.

A line is a direct message if its `to` is the address of the inbox's owner, and a broadcast copy if `to` is "" (FRM-11).
Any other line, even a malformed one, is displayed but never counts as unread (FRM-12). Only the beginning of a long
text is included.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.text import sanitize_lines
from sot_tui.comm import cursor, frames
from sot_tui.engine.client import HEAD_CHARS, InboxMessage, MessageKind

if TYPE_CHECKING:
    from sot_tui.comm.frames import ParsedInboxMessage
    from sot_tui.engine.window_state_store import WindowStateStore


def parse_message(store: WindowStateStore, inbox: str, number: int, line: bytes, *, read: bool) -> InboxMessage:
    """Parse line `number` of an inbox into a message for display."""
    frame = frames.parse_inbox_line(line)
    line_hash = cursor.compute_line_checksum(line)
    opened = store.is_message_opened(inbox, number, line_hash)
    if frame is None:
        text = line.decode("utf-8", "replace")
        kind, sender, to, repo, timestamp = MessageKind.UNPARSED, "", "", "", ""
    else:
        text = frame.msg
        kind = classify_message(frame, inbox)
        sender = frame.sender
        to = frame.to or ""
        repo = frame.repo
        timestamp = frame.ts
    return InboxMessage(
        number, kind, sender, to, repo, text[:HEAD_CHARS], timestamp, read, inbox, line_hash, len(text), opened=opened
    )


def classify_message(frame: ParsedInboxMessage, inbox: str) -> MessageKind:
    """Classify a message as a broadcast, as addressed to the inbox's owner, or as neither."""
    if frame.to == "":
        return MessageKind.BROADCAST
    return MessageKind.DIRECTED if frame.to == inbox and frame.sender != inbox else MessageKind.OTHER


def extract_message_text(line: bytes) -> str:
    """Return the full message text of an inbox line, or the raw line if it cannot be parsed."""
    frame = frames.parse_inbox_line(line)
    return line.decode("utf-8", "replace") if frame is None else frame.msg


def format_for_editor(message: InboxMessage, text: str) -> str:
    """Format a message, with its headers, as a text file to open in an editor.

    Control characters are escaped, because an editor may send them to the terminal.
    """
    headers = [
        ("from", f"{message.sender} ({message.repo})" if message.repo else message.sender),
        ("to", message.to or ("all" if message.kind is MessageKind.BROADCAST else "not said")),
        ("sent", message.at),
        ("inbox", f"{message.inbox}, line {message.line}"),
    ]
    head = "\n".join(f"{label + ':':7}{sanitize_lines(value)}" for label, value in headers)
    return f"{head}\n\n{sanitize_lines(text, 4 * len(text) + 1)}\n"
