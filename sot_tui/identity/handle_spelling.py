"""Resolves an address that was typed with `@` or in a different letter case (docs/internals/departures.md).

Handles are case-sensitive (NAM-03), so `Docs` and `docs` can be two agents. A spelling that is or was in use is never
corrected to another.

On a disk that ignores letter case, as a Mac's does by default, two such addresses would share one inbox file. Addresses
are ASCII, so letter case is the only way in which two can name the same file.
"""

import os
from collections.abc import Iterable

from sot_tui.base import user_input
from sot_tui.comm.registry import Registry, RegistryReadFailed
from sot_tui.identity import session_identity
from sot_tui.identity.session_identity import SessionIdentity
lazy from sot_tui.comm.home import CommHome


def resolve_handle_spelling(home: CommHome, snapshot: Registry | RegistryReadFailed, text: str) -> str:
    """Return a typed address as it is spelled in the registry. Raises UsageError if several match."""
    name = user_input.parse_handle(text)
    if not isinstance(snapshot, Registry) or name in snapshot.entries_by_handle:
        return name
    try:  # compare with the folder listing, because some file systems ignore case
        was_used = os.path.basename(home.inbox_path(name)) in home.disk.listdir(home.inbox_folder)
    except OSError as error:
        was_used = not isinstance(error, FileNotFoundError)
    return name if was_used else user_input.parse_handle(text, snapshot.entries_by_handle)


def resolve_handle_spelling_for_join(
    home: CommHome, context: SessionIdentity, text: str
) -> tuple[str, tuple[str, ...]]:
    """Return the address to register for the name `text` that was typed, and any warnings.

    If one of this project's addresses differs from it only in letter case, that address is used. If another project's
    address does, `text` is kept and a warning is added.
    """
    name = user_input.parse_handle(text) or text
    if not text or context.row:
        return name, ()
    known = resolve_handle_spelling(home, context.registry_snapshot, text)
    if not known or known == name or not isinstance(context.registry_snapshot, Registry):
        return name, ()
    if session_identity.get_registered_project_root(context.registry_snapshot, known) == context.project.root:
        return known, ()
    return name, (f"comm-join.sh: WARNING — @{name} differs only in letter case from another project's @{known}",)


def find_handles_sharing_inbox(home: CommHome, handle: str, others: Iterable[str]) -> list[str]:
    """Return the addresses in `others` that differ from `handle` but have the same inbox file on this disk."""
    spellings = [other for other in others if other != handle and other.lower() == handle.lower()]
    return spellings if spellings and _disk_ignores_case(home) else []


def format_shared_inbox_error(handle: str, other: str) -> str:
    return f"@{handle} would share its inbox with @{other}, because this disk ignores letter case"


def _disk_ignores_case(home: CommHome) -> bool:
    """Return whether the disk ignores letter case, by looking up the inbox folder's name in capitals.

    Returns True if the lookup fails, because a wrong False could let two addresses share one inbox.
    """
    folder, name = os.path.split(home.inbox_folder)
    try:
        return home.disk.exists(f"{folder}/{name.upper()}")
    except OSError:
        return True
