"""Updates a session's own registry entry under the lock, with status facts and the marks that hooks store.

All updates go through one writer (WRI-01), which only merges (WRK-05). A process may update only its own entry.
Ownership is checked again under the lock, so an entry that was removed or taken by another row is not written.
"""

from __future__ import annotations

from sot_tui.base.clock import stamp
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm import facts, registry
from sot_tui.comm.registry import NotWritten, Registry
from sot_tui.session import identity
from sot_tui.session.identity import Binding

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from typing import Any

    from sot_tui.base.clock import Stamp
    from sot_tui.comm.facts import Verb
    from sot_tui.comm.home import Home
    from sot_tui.comm.registry_lock import Wait
    from sot_tui.session.identity import Context

    Edit = Callable[[dict[str, Any], Stamp], dict[str, Any] | None]
    """Takes the current entry and time, and returns the new entry, or None to leave it unchanged."""


class Stamped(NamedTuple):
    """The registry entry is up to date."""


class Discarded(NamedTuple):
    """Nothing was written, because the entry is missing or belongs to another row."""

    why: str


class Said(NamedTuple):
    """A status verb with its text and, for a prompt, who started the turn."""

    verb: Verb
    text: str | None = None
    origin: str = ""


def entry_of(context: Context) -> dict[str, Any] | None:
    """Return this session's registry entry; None if it has not joined."""
    return context.book.entry(context.name) if context.name and isinstance(context.book, Registry) else None


def say(
    home: Home, handle: str, row: str | None, updates: Sequence[Said], wait: Wait
) -> Stamped | Discarded | NotWritten:
    """Apply status updates to the registry entry of `handle` in a single write.

    `row` is the row that this process is verified to run in, or empty outside any. The daemon passes None, which skips
    the ownership check.
    """

    def edit(entry: dict[str, Any], now: Stamp) -> dict[str, Any]:
        for verb, text, origin in updates:
            entry = facts.apply(entry, verb, text, origin, now)
        return entry

    return write(home, handle, row, edit, wait)


def write(home: Home, handle: str, row: str | None, edit: Edit, wait: Wait) -> Stamped | Discarded | NotWritten:
    """Edit the registry entry of `handle` under the lock. `row` is the same as in `apply_status_updates`."""
    discarded = ""

    def change(snapshot: Registry) -> bool:
        nonlocal discarded
        entry = snapshot.entry(handle)
        if entry is None:
            discarded = f"no registry row for @{handle}; stamp discarded"
            return False
        if row is not None:
            binding, other_row = identity.row_binding(snapshot, handle, row)
            if binding is Binding.OTHER:
                discarded = f"@{handle} belongs to row {other_row}; stamp discarded"
                return False
        updated = edit(entry, stamp(home.clock.now()))
        if updated is None:
            return False
        snapshot.agents[handle] = updated
        return True

    written = registry.replace(home, change, wait)
    if isinstance(written, NotWritten):
        return written
    return Discarded(discarded) if discarded else Stamped()
