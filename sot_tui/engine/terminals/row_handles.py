"""Reads and removes the mail addresses of this machine's terminals.

They are stored in the registry and in one file per agent (its identity file). The functions block on disk I/O, so
they are called in a thread.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress

from sot_tui.base.errors import SotError
from sot_tui.comm import names, registry
from sot_tui.comm.registry_json import Registry
from sot_tui.comm.registry_lock import RegistryLockTimeout
from sot_tui.engine.terminals.environment import agent_environment
from sot_tui.engine.terminals.row import FINAL_PHASES, RUNNING_PHASES, Row
from sot_tui.identity import session_identity
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.executors import ThreadRunner
lazy from sot_tui.engine.terminals.row_table import ManagedTerminal


class RowAddresses:
    """Decides which address each row has. `rows` is the row manager's live table, which is only read here."""

    def __init__(
        self,
        home: CommHome,
        engine_info: agent_environment.EngineLocations,
        rows: Mapping[str, ManagedTerminal],
        blocking: ThreadRunner,
    ) -> None:
        self._home = home
        self._engine_info = engine_info
        self._rows = rows
        self._blocking = blocking
        self._self_file_handles: dict[str, str] = {}

    def forget(self, row_id: str) -> None:
        self._self_file_handles.pop(row_id, None)

    def get_mail_address(self, row: Row) -> str:
        """Return an agent's mail address.

        In order of preference: the address that the agent declared, the one in its identity file, or the one assigned
        when its terminal was created.
        """
        if row.agent_handle:
            return row.agent_handle
        name = self._self_file_handles.get(row.id, "") or row.agent_name
        others = (managed.row for managed in self._rows.values() if managed.row.id != row.id)
        # Another terminal may have declared that address since.
        return "" if any(other.agent_handle == name for other in others) else name

    def find_row_id_by_handle(self, handle: str) -> str:
        """Return the id of the agent terminal that uses a mail address, or "" (docs/reference/socket.md).

        A terminal that was loaded from disk but not polled yet counts too, because its agent may still be running.
        """
        for managed in self._rows.values():
            if managed.row.phase not in FINAL_PHASES and handle and self.get_mail_address(managed.row) == handle:
                return managed.row.id
        return ""

    async def read_running_agent_addresses(self) -> tuple[str, ...]:
        """Return the mail addresses of the running agents, after rereading the files that store them.

        See docs/reference/socket.md.
        """
        await self.reload()
        running = [managed.row for managed in self._rows.values() if managed.row.phase in RUNNING_PHASES]
        handles = (self.get_mail_address(row) for row in running)
        return tuple(sorted({handle for handle in handles if handle}))

    async def reload(self) -> None:
        """Reread the files that store the agents' mail addresses (identity files).

        Agents that have declared an address are skipped, because a declared address overrides the file.
        """
        ids = [row_id for row_id, managed in self._rows.items() if not managed.row.agent_handle]
        if ids:
            handles = await self._blocking(lambda: read_identity_file_addresses(self._home, self._engine_info, ids))
            # A terminal may have been removed during the read.
            self._self_file_handles |= {row_id: handles.get(row_id, "") for row_id in ids if row_id in self._rows}


def read_identity_file_addresses(
    home: CommHome, engine_info: agent_environment.EngineLocations, ids: Iterable[str]
) -> dict[str, str]:
    """Return the mail address stored in each agent's identity file, keyed by terminal id."""
    handles: dict[str, str] = {}
    for row_id in ids:
        with suppress(SotError):
            handle = session_identity.read_self_file_handle(
                home, agent_environment.get_address_file_path(engine_info, row_id)
            )
            if names.is_file_safe_handle(handle):
                handles[row_id] = handle
    return handles


def read_registered_terminal_ids(home: CommHome, host: str, rows: Iterable[Row]) -> dict[str, str]:
    """Map each of these terminals' mail addresses to the terminal id that the registry records for it.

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
