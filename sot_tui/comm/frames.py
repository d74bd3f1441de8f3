"""Encodes and parses message frames, the JSON lines of an inbox. Parsing never raises.

Each line is one object, `{"from","to","repo","msg","ts"}`, written as `jq -c` writes it (FRM-01). A line counts as
unread mail only if it is addressed to the inbox's owner and was sent by someone else.

`sot-tui poll` also shows the other lines, but does not count them. These are broadcast copies, whose `to` is ""
(FRM-11), the owner's own messages, and lines whose `to` is missing, not a string, or another address (FRM-12).
"""

import re
from typing import Any

from sot_tui.base.jsonline import StrictJsonError, decode_leniently_like_jq, decode_object, encode_compact
from sot_tui.base.records import Record

PROMPT_COPY = "(prompt)"
"""The `to` of an answer that the inbox's owner has got as a prompt. It is kept for the thread and for `wait`."""
_SURROGATE = re.compile("[\ud800-\udfff]")


class ParsedInboxMessage(Record):
    """A parsed inbox line. Each field is a string, empty if the line lacks it."""

    sender: str
    """The `from` field."""
    to: str | None
    """The recipient's handle: "" for a broadcast copy, None if the field is absent or not a string."""
    repo: str
    """The sender's project."""
    msg: str
    """The message body. It may contain any character but NUL."""
    ts: str
    """The time at which the message was filed, as written in the line."""


def encode_frame(sender: str, to: str, repo: str, msg: str, ts: str) -> bytes:
    """Encode a message as one newline-terminated inbox line.

    An empty `to` makes a broadcast copy. Lone surrogates and invalid UTF-8 bytes become U+FFFD.
    """
    return encode_utf8(_encode_compact_json({"from": sender, "to": to, "repo": repo, "msg": msg, "ts": ts})) + b"\n"


def parse_inbox_line(line: bytes) -> ParsedInboxMessage | None:
    """Parse an inbox line, with or without its newline. Return None if it is not a JSON object.

    Parsing is as lenient as jq's and drops NUL bytes, so every line that counts as unread can be shown. A missing, null
    or false field becomes "", and any other non-string field becomes compact JSON.
    """
    fields = decode_leniently_like_jq(line.replace(b"\0", b""))
    if not isinstance(fields, dict):
        return None
    to = fields.get("to")
    return ParsedInboxMessage(
        _field_to_string(fields.get("from")),
        _field_to_string(to) if isinstance(to, str) else None,
        _field_to_string(fields.get("repo")),
        _field_to_string(fields.get("msg")),
        _field_to_string(fields.get("ts")),
    )


def format_message_for_poll(line: bytes) -> bytes | None:
    """Format an inbox line as `poll` prints it, ending in one newline. Return None if the line is not mail."""
    message = parse_inbox_line(line)
    if message is None or message.to == PROMPT_COPY:
        return None
    text = f"[{message.ts}] [{message.sender}:{message.repo}] {message.msg}"
    return encode_utf8(text.rstrip("\n")) + b"\n"


def is_message_addressed_to(line: bytes, handle: str) -> bool:
    """Return whether an inbox line is valid strict JSON and was sent to the address `handle` by someone else."""
    # With a `\u` escape, a line can name the handle without containing its bytes.
    if handle.encode() not in line and b"\\u" not in line:
        return False  # rules out most other lines without parsing them
    try:
        fields = decode_object(line)
    except StrictJsonError:
        return False
    return fields.get("to") == handle and fields.get("from") != handle


def _encode_compact_json(value: Any) -> str:
    # jq escapes DEL like the other control characters, but the standard encoder does not.
    return encode_compact(value).replace("\x7f", "\\u007f")


def _field_to_string(value: Any) -> str:
    if isinstance(value, str):
        return value.replace("\0", "")
    if value is None or value is False:
        return ""
    return _encode_compact_json(value)


def encode_utf8(text: str) -> bytes:
    """Encode `text` as UTF-8, replacing lone surrogates (such as undecodable input bytes) with U+FFFD."""
    try:
        return text.encode("utf-8")
    except UnicodeEncodeError:
        return _SURROGATE.sub("\ufffd", text).encode("utf-8")
