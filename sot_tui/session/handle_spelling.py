"""Resolves a handle that was typed with `@` or in a different letter case (decision 0043).

Handles are case-sensitive (NAM-03), so `Docs` and `docs` can be two agents. A spelling that is or was in use is never
corrected to another.
"""

from __future__ import annotations

import os

from sot_tui.base import typed_values
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm.registry import Registry
from sot_tui.session import identity

if TYPE_CHECKING:
    from sot_tui.comm.home import Home
    from sot_tui.comm.registry import Unread
    from sot_tui.session.identity import Context


def listed(home: Home, snapshot: Registry | Unread, text: str) -> str:
    """Return a handle as it is spelled in the registry. Raises UsageError if several match."""
    name = typed_values.handle(text)
    if not isinstance(snapshot, Registry) or name in snapshot.agents:
        return name
    try:  # compare with the folder listing, because some file systems ignore case
        was_used = os.path.basename(home.inbox(name)) in home.disk.listdir(home.inboxes)
    except OSError as error:
        was_used = not isinstance(error, FileNotFoundError)
    return name if was_used else typed_values.handle(text, snapshot.agents)


def to_join(home: Home, context: Context, text: str) -> tuple[str, tuple[str, ...]]:
    """Return the handle to join as, and any warning. Taking another project's handle requires its exact spelling."""
    name = typed_values.handle(text) or text
    known = listed(home, context.book, text) if text and not context.row else name
    if not known or known == name or not isinstance(context.book, Registry):
        return name, ()
    if identity.root_of(context.book, known) == context.project.root:
        return known, ()
    return name, (f"comm-join.sh: WARNING — @{name} differs only in letter case from another project's @{known}",)
