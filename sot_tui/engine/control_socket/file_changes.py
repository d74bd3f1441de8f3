"""Tells the control socket's clients when the agent registry or hosts.toml changes (docs/reference/socket.md)."""

import asyncio
from collections.abc import Callable, Mapping

from sot_tui.comm import registry
from sot_tui.engine.control_socket.ops.about import hash_hosts_file
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.executors import ThreadRunner

POLL_SECS = 1.5
"""How often the registry is polled for changes to broadcast to clients (docs/reference/socket.md)."""
_DISPLAYED_KEYS = ("state", "summary", "status_at", "host")
"""The keys of a registry entry that other clients display (docs/reference/socket.md)."""


class FileChangeBroadcaster:
    """Polls the agent registry and hosts.toml, and broadcasts an event when either changes."""

    def __init__(
        self,
        home: CommHome,
        environ: Mapping[str, str],
        in_thread: ThreadRunner,
        broadcast: Callable[[str, Mapping[str, object]], None],
    ) -> None:
        self._home = home
        self._environ = environ
        self._in_thread = in_thread
        self._broadcast = broadcast
        self._registry = _RegistryChangeDetector(home)
        self._hosts_hash = ""

    def read_initial_contents(self) -> None:
        """Read both files before any client connects, so that only changes are broadcast. Call it in a thread."""
        self._registry.has_changed_since_last_read()
        self._hosts_hash = hash_hosts_file(self._home, self._environ)

    async def poll_for_changes(self, has_clients: asyncio.Event) -> None:
        """Poll the agent registry and hosts.toml until cancelled, and broadcast an event when either changes.

        Polling pauses while no client is connected. Changes made during the pause are broadcast once a client connects.
        """
        while True:
            await asyncio.sleep(POLL_SECS)
            await has_clients.wait()
            if await self._in_thread(self._registry.has_changed_since_last_read):
                self._broadcast("workspace.changed", {"action": "agent_state", "slug": "", "workspace_id": ""})
            new_hash = await self._in_thread(lambda: hash_hosts_file(self._home, self._environ))
            if new_hash != self._hosts_hash:
                self._broadcast("topology.changed", {"hash": new_hash})
            self._hosts_hash = new_hash


class _RegistryChangeDetector:
    """Detects changes in the registry fields that other clients display. A failed read is ignored."""

    def __init__(self, home: CommHome) -> None:
        self._home = home
        self._data = b""
        self._seen: dict[str, tuple[object, ...]] | None = None

    def has_changed_since_last_read(self) -> bool:
        """Read the registry and return whether it has changed. The first call only records it."""
        try:
            data = self._home.disk.read_with_size_limit(self._home.registry_path, registry.MAX_REGISTRY_BYTES)
        except OSError:
            return False
        if data == self._data:
            return False
        parsed = registry.parse_registry(data)
        if parsed is None:
            return False
        previous = self._seen
        self._data = data
        entries = {handle: parsed.entry(handle) or {} for handle in parsed.entries_by_handle}
        self._seen = {handle: tuple(entry.get(key) for key in _DISPLAYED_KEYS) for handle, entry in entries.items()}
        return previous is not None and previous != self._seen
