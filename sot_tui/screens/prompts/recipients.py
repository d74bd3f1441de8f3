"""Pure functions that map between agents in the list and the recipients of the user's text.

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
    """Return an agent's queue key or handle, or an empty string if it can receive neither prompts nor mail."""
    return target_of(fleet, line.one) or ("" if line.one.label else line.one.handle)


def gets_mail(recipient: str) -> bool:
    """Return whether a recipient is a handle rather than a queue key, which always contains a colon."""
    return is_handle(recipient)


def find_line(desk: Desk, recipient: str) -> Line | None:
    """Return a recipient's entry in the agent list, or None if it has been removed."""
    return desk.line(recipient) or next(
        (line for line in desk.glance.lines.values() if target_of(desk.fleet, line.one) == recipient), None
    )


def names_of(desk: Desk, recipients: Iterable[str]) -> str:
    """Return the comma-separated names of the recipients that are still in the agent list."""
    return ", ".join(sorted(line.name for recipient in recipients if (line := find_line(desk, recipient))))
