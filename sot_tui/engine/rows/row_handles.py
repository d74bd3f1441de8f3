"""What the comm home says about the handles of this machine's rows: their self files and registry entries.

Every function here blocks on the disk, so the supervisor calls it in a thread.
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


def in_slots(home: Home, here: launch.Place, ids: Iterable[str]) -> dict[str, str]:
    """Return the handle in each row's self file, by the row's id."""
    found: dict[str, str] = {}
    for row_id in ids:
        with suppress(SotError):
            handle = identity.handle_in_slot(home, launch.self_file(here, row_id))
            if names.is_file_safe(handle):
                found[row_id] = handle
    return found


def in_registry(home: Home, host: str, rows: Iterable[Row]) -> dict[str, str]:
    """Return which row the registry binds each declared handle of this host to."""
    book = registry.read(home)
    if not isinstance(book, Registry):
        return {}
    entries = {row.agent_handle: book.entry(row.agent_handle) or {} for row in rows if row.agent_handle}
    return {
        handle: str(entry.get("workspace_id", ""))
        for handle, entry in entries.items()
        if registry.is_of_host(entry, host)
    }


def prune(home: Home, host: str, row: Row) -> str:
    """Remove a row's entries from the registry; return why that failed."""
    written = registry.replace(home, lambda book: registry.forget_row(book, row.id, row.agent_name, host), Wait.RULED)
    return written.sentence if isinstance(written, registry.NotWritten) else ""
