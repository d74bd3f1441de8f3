"""`sot-tui poll`: print the mail not yet shown, then move the cursor (VRB-10, FRM-03).

The batch is read once under the shared lock; it is shown after the lock is let go, and the cursor is written from the
bytes that were read, and only when all of them were shown.
"""

from __future__ import annotations

import os

from sot_tui.base import options, paths
from sot_tui.base.errors import Exit
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import printable_entry
from sot_tui.comm import frames, inbox, registry
from sot_tui.comm.home import home_here
from sot_tui.comm.registry import Unread
from sot_tui.session import operators
from sot_tui.verbs.shared.console import answer, failed, misused, say, tell, who_am_i

if TYPE_CHECKING:
    from sot_tui.comm.home import Home

USAGE = """\
Examples:
  sot-tui poll    show new messages and mark them as read

Usage: sot-tui poll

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
    code = _show(home, here.name, batch)
    registry.touch(home, here.name)
    return code


def _show(home: Home, handle: str, batch: inbox.Batch) -> Exit:
    """Show a batch; the cursor moves only behind what stdout has taken whole."""
    if batch.note:
        tell(batch.note)
    if batch.warning:
        say(batch.warning + "\n")
    if not batch.lines:
        say("No messages.\n" if batch.missing else "No new messages.\n")
        return Exit.OK
    entries = (shown.decode() for line in batch.lines if (shown := frames.shown(line)) is not None)
    say("".join(map(printable_entry, entries)))
    if operators.has(home, handle):
        from sot_tui.fleet import unopened_mail  # noqa: PLC0415  (no session needs it)

        if fault := unopened_mail.keep(home, paths.own_state(os.environ), handle, batch):
            return failed(f"comm-poll: {fault}; these messages stay unread")
    moved = inbox.write_cursor(home, handle, batch)
    if isinstance(moved, inbox.CursorStays):
        return failed(moved.sentence)
    return Exit.OK
