"""Writes a session's status, and other fields that its hooks set, to its entry in the agent registry.

All updates go through one writer (WRI-01), which only merges fields (WRK-05). A process may update only its own entry.
This is checked again under the registry lock, so an entry that was removed or taken by another terminal is not written.
"""

from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from sot_tui.base.clock import Timestamp, format_timestamp
from sot_tui.base.records import Record
from sot_tui.comm import facts, registry
from sot_tui.comm.facts import StatusSubcommand
from sot_tui.comm.registry import Registry, RegistryWriteFailed
from sot_tui.identity import session_identity
from sot_tui.identity.session_identity import HandleOwnerKind, SessionIdentity
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.comm.registry_lock import RegistryLockTimeout

type EntryEditor = Callable[[dict[str, Any], Timestamp], dict[str, Any] | None]
"""Takes the current entry and time, and returns the new entry, or None to leave it unchanged."""


class EntryUpdated(Record):
    """The result of an update that succeeded: the registry entry is up to date."""


class EntryUpdateDiscarded(Record):
    """The registry was not updated, because the entry is missing or belongs to another terminal."""

    reason: str


class StatusUpdate(NamedTuple):
    """One change to a session's status. `verb` is the kind of change, and `origin` says who started a new turn."""

    verb: StatusSubcommand
    text: str | None = None
    origin: str = ""


def get_own_registry_entry(context: SessionIdentity) -> dict[str, Any] | None:
    """Return this session's registry entry; None if it has not joined."""
    if context.name and isinstance(context.registry_snapshot, Registry):
        return context.registry_snapshot.entry(context.name)
    return None


def apply_status_updates(
    home: CommHome, handle: str, row: str | None, updates: Sequence[StatusUpdate], wait: RegistryLockTimeout
) -> EntryUpdated | EntryUpdateDiscarded | RegistryWriteFailed:
    """Apply status updates to the registry entry of the address `handle`, in a single write.

    The updates are discarded if the entry belongs to an agent terminal other than `row`. `row` is the terminal that
    this process is verified to run in, or empty outside any. The daemon passes None to skip this check.
    """

    def apply_updates_to_entry(entry: dict[str, Any], now: Timestamp) -> dict[str, Any]:
        for verb, text, origin in updates:
            entry = facts.apply_status_to_registry_entry(entry, verb, text, origin, now)
        return entry

    return edit_registry_entry(home, handle, row, apply_updates_to_entry, wait)


def edit_registry_entry(
    home: CommHome, handle: str, row: str | None, edit: EntryEditor, wait: RegistryLockTimeout
) -> EntryUpdated | EntryUpdateDiscarded | RegistryWriteFailed:
    """Edit the registry entry of the address `handle`, under the registry lock.

    The edit is discarded if the entry belongs to an agent terminal other than `row`. None skips this check.
    """
    discarded = ""

    def apply_edit_to_registry(snapshot: Registry) -> bool:
        nonlocal discarded
        entry = snapshot.entry(handle)
        if entry is None:
            discarded = f"no registry row for @{handle}; stamp discarded"
            return False
        if row is not None:
            binding, other_row = session_identity.classify_handle_ownership(snapshot, handle, row)
            if binding is HandleOwnerKind.OTHER:
                discarded = f"@{handle} belongs to row {other_row}; stamp discarded"
                return False
        updated = edit(entry, format_timestamp(home.clock.now()))
        if updated is None:
            return False
        snapshot.entries_by_handle[handle] = updated
        return True

    written = registry.update_registry(home, apply_edit_to_registry, wait)
    if isinstance(written, RegistryWriteFailed):
        return written
    return EntryUpdateDiscarded(discarded) if discarded else EntryUpdated()
