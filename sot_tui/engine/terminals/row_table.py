"""This machine's terminals as the engine holds them in memory, and who listens for their changes."""

import asyncio
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

lazy from sot_tui.engine.executors import ThreadRunner
lazy from sot_tui.engine.terminals.capsule.capsule_client import CapsuleClient, CapsuleStatus
lazy from sot_tui.engine.terminals.row import Row
lazy from sot_tui.engine.terminals.store import TerminalRecordStore
lazy from sot_tui.engine.terminals.typist import Typist


@dataclass(slots=True)
class ManagedTerminal:
    """A terminal, with the engine's runtime state for the process that owns it."""

    row: Row
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    client: CapsuleClient | None = None
    status: CapsuleStatus | None = None
    failures: int = 0
    """How many polls in a row have failed."""
    crashes: deque[float] = field(default_factory=deque)
    """The monotonic times of the recent crashes, which limit the restarts."""
    poll_now: asyncio.Event = field(default_factory=asyncio.Event)
    monitor_task: asyncio.Task[None] | None = None
    environ: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The environment of the last start, reused for a restart after a crash."""
    size: tuple[int, int] | None = None
    typist: Typist | None = None


class RowTable:
    """The terminals by id. It applies changes to them, in memory or also on disk, and notifies the listeners."""

    def __init__(self, store: TerminalRecordStore, blocking: ThreadRunner) -> None:
        self._store = store
        self._blocking = blocking
        self.by_id: dict[str, ManagedTerminal] = {}
        self.listeners: list[Callable[[str, Row], None]] = []

    def find(self, key: str) -> ManagedTerminal | None:
        """Return the terminal with this id or slug."""
        by_slug = (managed for managed in self.by_id.values() if managed.row.slug == key)
        return self.by_id.get(key) or next(by_slug, None)

    async def save_changes(self, managed: ManagedTerminal, **changes: Any) -> None:
        """Save changes to an agent terminal's settings, and apply them in memory only if that succeeds."""
        updated = managed.row.replace(**changes)
        await self._blocking(lambda: self._store.save(updated))
        # Other fields may have changed during the save, so `updated` itself could be out of date.
        managed.row = managed.row.replace(**changes)

    def update(self, managed: ManagedTerminal, **changes: Any) -> None:
        """Change fields of a terminal in memory, and notify the listeners if anything changed."""
        updated = managed.row.replace(**changes)
        if updated != managed.row:
            managed.row = updated
            if self.by_id.get(updated.id) is managed:
                self.notify_listeners("run_changed", updated)

    def notify_listeners(self, action: str, row: Row) -> None:
        for listener in tuple(self.listeners):
            listener(action, row)
