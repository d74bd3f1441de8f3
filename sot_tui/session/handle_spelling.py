"""Which handle is meant by one typed with `@` or in another letter case (decision 0043).

Handles keep their case (NAM-03), so `Docs` and `docs` can be two agents. A spelling that has, or once had, an owner of
its own is never taken for another.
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


def listed(home: Home, book: Registry | Unread, text: str) -> str:
    """Return a handle as the registry spells it; raises Misuse if it could be several."""
    name = typed_values.handle(text)
    if not isinstance(book, Registry) or name in book.agents:
        return name
    try:  # listed, not opened: some file systems ignore case
        was_used = os.path.basename(home.inbox(name)) in home.disk.listdir(home.inboxes)
    except OSError as error:
        was_used = not isinstance(error, FileNotFoundError)
    return name if was_used else typed_values.handle(text, book.agents)


def to_join(home: Home, here: Context, text: str) -> tuple[str, tuple[str, ...]]:
    """Return the handle to join as, and any warning. Only its exact spelling takes over another project's handle."""
    name = typed_values.handle(text) or text
    known = listed(home, here.book, text) if text and not here.row else name
    if not known or known == name or not isinstance(here.book, Registry):
        return name, ()
    if identity.root_of(here.book, known) == here.project.root:
        return known, ()
    return name, (f"comm-join.sh: WARNING — @{name} differs only in letter case from another project's @{known}",)
