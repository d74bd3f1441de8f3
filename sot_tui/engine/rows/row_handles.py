"""Reads and removes the mail addresses (handles) of this machine's agent terminals (rows).

They are stored in the registry and in one file per agent (its identity file). Every function blocks on disk I/O, so
`RowManager` calls them in a thread.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.base.errors import SotError
from sot_tui.comm import names, registry
from sot_tui.comm.registry_json import Registry
from sot_tui.comm.registry_lock import RegistryLockTimeout
from sot_tui.engine.rows import launch
from sot_tui.session import identity

if TYPE_CHECKING:
    from collections.abc import Iterable

    from sot_tui.comm.home import CommHome
    from sot_tui.engine.rows.row import Row


def read_identity_file_addresses(
    home: CommHome, engine_info: launch.EngineLocations, ids: Iterable[str]
) -> dict[str, str]:
    """Return the mail address (handle) stored in each agent's identity file, keyed by terminal id."""
    handles: dict[str, str] = {}
    for row_id in ids:
        with suppress(SotError):
            handle = identity.read_self_file_handle(home, launch.get_address_file_path(engine_info, row_id))
            if names.is_file_safe_handle(handle):
                handles[row_id] = handle
    return handles


def read_registered_terminal_ids(home: CommHome, host: str, rows: Iterable[Row]) -> dict[str, str]:
    """Map each of these terminals' mail addresses (handles) to the terminal id that the registry records for it.

    Registry entries of other hosts are left out.
    """
    current = registry.read_registry(home)
    if not isinstance(current, Registry):
        return {}
    entries = {row.agent_handle: current.entry(row.agent_handle) or {} for row in rows if row.agent_handle}
    return {
        handle: str(entry.get("workspace_id", ""))
        for handle, entry in entries.items()
        if registry.entry_belongs_to_host(entry, host)
    }


def remove_terminal_registry_entries(home: CommHome, host: str, row: Row) -> str:
    """Remove an agent terminal's entries from the session registry. Return an error message, or "" on success."""
    written = registry.update_registry(
        home,
        lambda current: registry.remove_row_entries(current, row.id, row.agent_name, host),
        RegistryLockTimeout.RULED,
    )
    return written.message if isinstance(written, registry.RegistryWriteFailed) else ""
