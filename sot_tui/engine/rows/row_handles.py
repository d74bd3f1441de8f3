"""Reads and removes the handles of this machine's rows in the comm home: self files and registry entries.

Every function blocks on disk I/O, so `RowManager` calls them in a thread.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.base.errors import SotError
from sot_tui.comm import names, registry
from sot_tui.comm.registry_lock import Wait
from sot_tui.comm.registry_text import Registry
from sot_tui.engine.rows import launch
from sot_tui.session import identity

if TYPE_CHECKING:
    from collections.abc import Iterable

    from sot_tui.comm.home import Home
    from sot_tui.engine.rows.row import Row


def in_slots(home: Home, engine_info: launch.Place, ids: Iterable[str]) -> dict[str, str]:
    """Return the handle in each row's self file, by row id."""
    handles: dict[str, str] = {}
    for row_id in ids:
        with suppress(SotError):
            handle = identity.handle_in_slot(home, launch.self_file(engine_info, row_id))
            if names.is_file_safe(handle):
                handles[row_id] = handle
    return handles


def in_registry(home: Home, host: str, rows: Iterable[Row]) -> dict[str, str]:
    """Return the row id that the registry stores for each handle declared by these rows on this host."""
    current = registry.read(home)
    if not isinstance(current, Registry):
        return {}
    entries = {row.agent_handle: current.entry(row.agent_handle) or {} for row in rows if row.agent_handle}
    return {
        handle: str(entry.get("workspace_id", ""))
        for handle, entry in entries.items()
        if registry.is_of_host(entry, host)
    }


def prune(home: Home, host: str, row: Row) -> str:
    """Remove a row's entries from the registry. Return an error message, or "" on success."""
    written = registry.replace(
        home, lambda current: registry.forget_row(current, row.id, row.agent_name, host), Wait.RULED
    )
    return written.sentence if isinstance(written, registry.NotWritten) else ""
