"""Splits the output of `sot-tui poll` into pages small enough that a coding agent does not truncate them.

A page contains complete messages. A message that is larger than a page is shown in parts, one per poll, and counts as
read only after its last part.
"""

from collections.abc import Sequence

from sot_tui.base.records import Record

PAGE_BYTES = 8_000
"""The lowest limit is Codex's, for a model that it does not know: 10,000 bytes of UTF-8.

The rest is for notes on stderr, and for the carriage return that a terminal adds to each line.
"""
PAGE_LINES = 900
"""Qwen Code documents a limit of 1,000 lines. pi and opencode keep 2,000."""
_FOOTER_BYTES = 200
_CONTINUED = b"[sot-comm] The long message continues: "
"""Goes on the same line as the text, so that a split cannot make part of a message look like another's header."""


class PollOutputPage(Record):
    """The page of messages that one run of `sot-tui poll` prints."""

    text: bytes
    entries: int
    """How many entries count as shown afterwards."""
    offset: int = 0
    """How many bytes of the next entry have been shown."""


def fits_on_page(text: bytes, max_bytes: int = PAGE_BYTES) -> bool:
    """Return whether `text` fits on one page, in both bytes and lines."""
    return len(text) <= max_bytes and text.count(b"\n") <= PAGE_LINES


def build_next_page(entries: Sequence[bytes], offset: int = 0, max_bytes: int = PAGE_BYTES) -> PollOutputPage:
    """Return the next page of unread messages to print: as many as fit in `max_bytes`, or part of a long one.

    `entries` has the printable text of each unread inbox line, and is empty for a line that is not a message. `offset`
    is how many bytes of the first message were printed on earlier pages.
    """
    if offset:
        entries = [_CONTINUED + entries[0][offset:], *entries[1:]]
    combined = b"".join(entries)
    if fits_on_page(combined, max_bytes):
        return PollOutputPage(combined, len(entries))
    max_bytes -= _FOOTER_BYTES
    text = b""
    count = 0
    while fits_on_page(text + entries[count], max_bytes):
        text += entries[count]
        count += 1
    remaining = sum(1 for entry in entries[count:] if entry)
    if text:
        notice = "1 more message remains" if remaining == 1 else f"{remaining} more messages remain"
        return PollOutputPage(text + _format_footer(notice), count)
    # Not even one message fits, so it is shown in parts.
    message = entries[count]
    end = _find_message_split_offset(message, max_bytes)
    notice = f"This message goes on for {len(message) - end:,} more bytes"
    if remaining > 1:
        notice += f", and {remaining - 1} more after it"
    part = message[:end].removesuffix(b"\n") + b"\n"
    next_offset = offset + end - len(_CONTINUED) if offset else end  # our prefix is no part of the message
    return PollOutputPage(part + _format_footer(notice), count, next_offset)


def _format_footer(notice: str) -> bytes:
    return f"[sot-comm] {notice}. Run sot-tui poll again before you act.\n".encode()


def _find_message_split_offset(message: bytes, max_bytes: int) -> int:
    """Return the byte offset at which to split a message that is too long for one page.

    The split is after the last line that fits. If that would leave half of the page or more empty, the page is filled
    instead, up to a UTF-8 character boundary.
    """
    end = len(b"\n".join(message[:max_bytes].split(b"\n")[:PAGE_LINES]))
    line_end = message.rfind(b"\n", 0, min(end + 1, len(message) - 1)) + 1
    if line_end > end // 2:
        return line_end
    while message[end] & 0xC0 == 0x80:  # a UTF-8 continuation byte
        end -= 1
    return end
