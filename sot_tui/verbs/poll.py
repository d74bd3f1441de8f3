"""`sot-tui poll`: print the mail not yet shown, then move the cursor (VRB-10, FRM-03).

The batch is read once under the shared lock; it is shown after the lock is let go, and the cursor is written from the
bytes that were read, and only when all of them were shown. Agents cut long output, so an agent gets one page at a
time, and the cursor moves only behind that page.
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
    """Show new mail; the exit code is 0, 1 (nothing was read) or 75 (the inbox is being written, try again)."""
    given = options.read(argv, USAGE)
    if given.stray:
        return misused(USAGE, f"comm-poll: {given.stray}")
    home = home_here()
    here = who_am_i(home)
    if here.refusal:
        return failed(f"comm-poll: {here.refusal}")
    if not here.name:
        tell("comm-poll: this session is not joined, so it has no inbox; nothing was read. Join first: sot-tui join")
        return Exit.FAILED
    if isinstance(here.book, Unread):
        return failed("FAILED: the registry could not be read; nothing was read")
    batch = inbox.read_batch(home, here.name)
    if isinstance(batch, inbox.Busy):
        answer(batch.sentence)
        return Exit.BUSY
    if isinstance(batch, inbox.Failed):
        return failed(inbox.read_failed(here.name, batch))
    code = _show(home, here.name, batch, pages=not given.has("--all"))
    registry.touch(home, here.name)
    return code


def _show(home: Home, handle: str, batch: inbox.Batch, *, pages: bool) -> Exit:
    """Show a batch; the cursor moves only behind what stdout has taken whole."""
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
    room = poll_pages.PAGE_BYTES - sum(len(frames.utf8(line)) + 1 for line in (batch.note, batch.warning) if line)
    if pages and not poll_pages.fits(b"".join(entries), room) and _is_run_by_agent(home):
        return _show_page(home, handle, batch, entries, room)
    say(b"".join(entries))
    if operators.has(home, handle):
        from sot_tui.fleet import unopened_mail  # noqa: PLC0415  (no session needs it)

        try:
            unopened_mail.keep(home, paths.own_state(os.environ), handle, batch)
        except Unreadable as error:
            return failed(f"comm-poll: {error.sentence}; these messages stay unread")
    return _move_cursor(home, handle, batch)


def _is_run_by_agent(home: Home) -> bool:
    from sot_tui.session import paged_poll  # noqa: PLC0415  (only long output needs it)

    return paged_poll.is_run_by_agent(home, os.environ)


def _show_page(home: Home, handle: str, batch: inbox.Batch, entries: list[bytes], room: int) -> Exit:
    from sot_tui.session import paged_poll  # noqa: PLC0415  (as above)

    page = paged_poll.next_page(home, os.environ, handle, batch.start, entries, room)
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
