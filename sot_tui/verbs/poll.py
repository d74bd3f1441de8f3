"""`sot-tui poll`: print unread messages, then advance the read cursor (VRB-10, FRM-03).

The batch is read once under the shared lock and printed after the lock is released. The cursor is computed from the
bytes read, and written only if all were printed. Agents truncate long output, so an agent gets one page at a time, and
the cursor advances only past that page.
"""

from __future__ import annotations

import os

from sot_tui.base import options, paths
from sot_tui.base.errors import Exit, Unreadable
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import printable_entry
from sot_tui.comm import frames, inbox, poll_pages, registry
from sot_tui.comm.home import home_here
from sot_tui.comm.registry import Unread
from sot_tui.session import operators
from sot_tui.verbs.shared.console import answer, failed, misused, say, tell, who_am_i

if TYPE_CHECKING:
    from sot_tui.comm.home import Home

USAGE = """\
Examples:
  sot-tui poll          show new messages and mark them as read
  sot-tui poll --all    the same without pages, for a script that an agent runs

Usage: sot-tui poll [--all]

Run by an agent, it prints at most 16,000 bytes and says how many messages remain unread. A larger message comes in
parts, one for each poll. People and scripts get everything at once.

Exit code 75 means that a message is being delivered right now; run it again.
"""


def main(argv: list[str]) -> int:
    """Print new messages. Exit codes: 0, 1 (nothing read), 75 (inbox being written; try again)."""
    args = options.read(argv, USAGE)
    if args.stray:
        return misused(USAGE, f"comm-poll: {args.stray}")
    home = home_here()
    caller = who_am_i(home)
    if caller.refusal:
        return failed(f"comm-poll: {caller.refusal}")
    if not caller.name:
        tell("comm-poll: this session is not joined, so it has no inbox; nothing was read. Join first: sot-tui join")
        return Exit.FAILED
    if isinstance(caller.book, Unread):
        return failed("FAILED: the registry could not be read; nothing was read")
    batch = inbox.read_batch(home, caller.name)
    if isinstance(batch, inbox.Busy):
        answer(batch.sentence)
        return Exit.BUSY
    if isinstance(batch, inbox.Failed):
        return failed(inbox.read_failed(caller.name, batch))
    code = _show(home, caller.name, batch, pages=not args.has("--all"))
    registry.touch(home, caller.name)
    return code


def _show(home: Home, handle: str, batch: inbox.Batch, *, pages: bool) -> Exit:
    """Print the messages, and advance the read cursor only past those that were fully written to stdout."""
    if batch.note:
        tell(batch.note)
    if batch.warning:
        say(batch.warning + "\n")
    if not batch.lines:
        say("No messages.\n" if batch.missing else "No new messages.\n")
        return Exit.OK
    entries = [
        printable_entry(shown.decode()).encode() if (shown := frames.shown(line)) else b"" for line in batch.lines
    ]
    max_bytes = poll_pages.PAGE_BYTES - sum(len(frames.utf8(line)) + 1 for line in (batch.note, batch.warning) if line)
    if pages and not poll_pages.fits(b"".join(entries), max_bytes) and _is_run_by_agent(home):
        return _show_page(home, handle, batch, entries, max_bytes)
    say(b"".join(entries))
    if operators.has(home, handle):
        from sot_tui.fleet import unopened_mail  # noqa: PLC0415  (only needed for the user's own inbox)

        try:
            unopened_mail.keep(home, paths.own_state(os.environ), handle, batch)
        except Unreadable as error:
            return failed(f"comm-poll: {error.sentence}; these messages stay unread")
    return _move_cursor(home, handle, batch)


def _is_run_by_agent(home: Home) -> bool:
    from sot_tui.session import paged_poll  # noqa: PLC0415  (only long output needs it)

    return paged_poll.is_run_by_agent(home, os.environ)


def _show_page(home: Home, handle: str, batch: inbox.Batch, entries: list[bytes], max_bytes: int) -> Exit:
    from sot_tui.session import paged_poll  # noqa: PLC0415  (as above)

    page = paged_poll.next_page(home, os.environ, handle, batch.start, entries, max_bytes)
    say(page.text)
    if not paged_poll.remember(home, os.environ, handle, batch.start, entries, page):
        return failed(
            f"comm-poll: {home.scratch} cannot be written, so this part will show again; use poll --all > FILE"
        )
    return _move_cursor(home, handle, batch._replace(lines=batch.lines[: page.entries]))


def _move_cursor(home: Home, handle: str, batch: inbox.Batch) -> Exit:
    moved = inbox.write_cursor(home, handle, batch)
    if isinstance(moved, inbox.CursorStays):
        return failed(moved.sentence)
    return Exit.OK
