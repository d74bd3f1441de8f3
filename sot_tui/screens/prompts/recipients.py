"""Who gets a text from the user. Pure.

A recipient is a queue key (`fleet.prompts.target_of`) for an agent that takes prompts, and a handle for one that only
has an inbox. A queue key belongs to one agent, whereas a handle passes on to the next agent in the same folder.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.comm.names import is_handle
from sot_tui.fleet.prompts import target_of

if TYPE_CHECKING:
    from collections.abc import Iterable

    from sot_tui.fleet.glance import Line
    from sot_tui.fleet.values import Fleet
    from sot_tui.screens.desk import Desk


def recipient_of(fleet: Fleet, line: Line) -> str:
    """Return the recipient for a line, or an empty string if neither a prompt nor mail can reach it."""
    return target_of(fleet, line.one) or ("" if line.one.label else line.one.handle)


def gets_mail(recipient: str) -> bool:
    """Tell a handle from a queue key, which always contains a colon."""
    return is_handle(recipient)


def find_line(desk: Desk, recipient: str) -> Line | None:
    """Return a recipient's line, or None if it has left the list."""
    return desk.line(recipient) or next(
        (line for line in desk.glance.lines.values() if target_of(desk.fleet, line.one) == recipient), None
    )


def names_of(desk: Desk, recipients: Iterable[str]) -> str:
    """Return the names of the recipients that are still in the list."""
    return ", ".join(sorted(line.name for recipient in recipients if (line := find_line(desk, recipient))))
