"""The unread mail of two hundred handles, in inboxes of a hundred thousand lines each, by the one rule.

The least that could do it is to read the bytes and count the newlines: a cursor is a number of lines, so no rule can do
with less. All inboxes are one file with two hundred names: what is read is as much, and the disk is spared.
"""

from __future__ import annotations

import os
from functools import partial
from typing import TYPE_CHECKING

from bench.shared.measure import Figure
from sot_tui.comm import cursor, frames, inbox, mounts, unread_cache
from sot_tui.comm.home import CommHome, ensure_comm_home

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

_HANDLES, _LINES, _UNREAD = 200, 100_000, 3
_BLOCK = 1 << 20


def figures(folder: Path) -> Iterator[Figure]:
    """Yield a first count, with three unread messages in each inbox; then one message more where all are unread."""
    folder.mkdir()
    home = CommHome(str(folder / "comm"))
    ensure_comm_home(home)
    mounts.record_lock_manager(home, named_hub=True)
    line = frames.encode_frame("writer", "reader", "writer", "x" * 60, "2026-05-29T18:04:00Z")
    handles = [f"reader{number}" for number in range(_HANDLES)]
    first = home.inbox(handles[0])
    with open(first, "wb") as file:
        file.write(line * _LINES)
    for handle in handles:
        if handle != handles[0]:
            os.link(first, home.inbox(handle))
        with open(home.cursor(handle), "w", encoding="ascii") as file:
            file.write(cursor.format_cursor(_LINES - _UNREAD, line))
    megabytes = _HANDLES * _LINES * len(line) / 1e6
    name = f"first count of {_HANDLES} inboxes of {_LINES:,} lines, {megabytes:,.0f} MB"
    forget = unread_cache._cache.clear  # noqa: SLF001  (else only the warm-up would read the inboxes)
    yield Figure(name, partial(_counted, home, handles), partial(_newlines, home, handles), 1, "<= 2", forget, 2)
    os.link(first, home.inbox("reader"))
    counts = iter(range(_LINES + 1, 2 * _LINES))

    def file_one() -> None:
        assert isinstance(inbox.append_lines(home, "reader", line), inbox.MessagesAppended)

    def count_again() -> None:
        found = inbox.count_unread(home, "reader")
        assert isinstance(found, inbox.UnreadCount), found
        assert found.unread == next(counts)

    name, bare = f"counting one message more, {_LINES:,} unread", partial(_newlines, home, ["reader"])
    yield Figure(name, count_again, bare, 1, "<= 0.1", file_one, peer="counting all newlines")


def _counted(home: CommHome, handles: list[str]) -> None:
    for handle in handles:
        count = inbox.count_unread(home, handle)
        assert isinstance(count, inbox.UnreadCount), count


def _newlines(home: CommHome, handles: list[str]) -> None:
    for handle in handles:
        with open(home.inbox(handle), "rb", buffering=0) as file:
            while block := file.read(_BLOCK):
                block.count(b"\n")
