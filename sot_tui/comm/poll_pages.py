"""Cuts a poll's output into pages that an agent shows its model in full. Pure.

A page holds whole messages. A message that is too large for one is shown in parts, one for each poll, and only its last
part counts it as shown.
"""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Sequence

PAGE_BYTES = 16_000
PAGE_LINES = 1_500
"""pi and opencode cut a tool's output at 2,000 lines."""
_FOOTER_BYTES = 200
_CONTINUED = b"[sot-comm] The long message continues: "
"""On the same line as the text, so that no cut makes a message's words look like another message's header."""


class Page(NamedTuple):
    """What one poll prints."""

    text: bytes
    entries: int
    """How many entries count as shown afterwards."""
    offset: int = 0
    """Bytes of the next entry that have been shown."""


def fits(text: bytes, room: int = PAGE_BYTES) -> bool:
    """Tell whether a text needs no cutting."""
    return len(text) <= room and text.count(b"\n") <= PAGE_LINES


def next_page(entries: Sequence[bytes], offset: int = 0, room: int = PAGE_BYTES) -> Page:
    """Return the page that starts `offset` bytes into the first entry.

    An entry is a message as it is printed, or empty for an inbox line that holds none.
    """
    if offset:
        entries = [_CONTINUED + entries[0][offset:], *entries[1:]]
    if fits(whole := b"".join(entries), room):
        return Page(whole, len(entries))
    room -= _FOOTER_BYTES
    text, count = b"", 0
    while fits(text + entries[count], room):
        text += entries[count]
        count += 1
    remaining = sum(map(bool, entries[count:]))
    if text:
        left = "1 more message remains" if remaining == 1 else f"{remaining} more messages remain"
        return Page(text + _footer(left), count)
    message = entries[count]
    end = _cut(message, room)
    left = f"This message goes on for {len(message) - end:,} more bytes"
    left += f", and {remaining - 1} more after it" if remaining > 1 else ""
    part = message[:end].removesuffix(b"\n") + b"\n"
    return Page(part + _footer(left), count, offset + end - len(_CONTINUED) if offset else end)


def _footer(left: str) -> bytes:
    return f"[sot-comm] {left}. Run sot-tui poll again before you act.\n".encode()


def _cut(message: bytes, room: int) -> int:
    """Return where a part ends: after a line if that wastes little room, else between two characters."""
    end = len(b"\n".join(message[:room].split(b"\n")[:PAGE_LINES]))
    if (line_end := message.rfind(b"\n", 0, min(end + 1, len(message) - 1)) + 1) > end // 2:
        return line_end
    while message[end] & 0xC0 == 0x80:
        end -= 1
    return end
