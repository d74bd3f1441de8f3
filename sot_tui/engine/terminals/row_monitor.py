"""Keeps polling the process of each terminal, from the engine's start until the terminal is removed."""

import asyncio
from collections.abc import Awaitable, Callable

from sot_tui.base.errors import SotError
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_event, wait_for_next_poll
from sot_tui.engine.terminals.row import STARTUP_CONCURRENCY, TerminalPhase
lazy from sot_tui.engine.terminals.capsule.capsule_manager import CapsuleManager
lazy from sot_tui.engine.terminals.row_table import ManagedTerminal, RowTable

POLL_SECS = 2.0
"""Interval between polls of a row's capsule (docs/reference/socket.md)."""
STARTING_POLL_SECS = 0.1
"""Nothing is typed until a poll finds the agent ready, which takes two seconds at most."""
HEALTHY_POLL_SECS = 6.0
"""The longer poll interval for a healthy, connected capsule. An exit or crash closes the socket immediately."""
HEALTHY_POLLS_PER_SEC = 2
"""The most polls of all healthy capsules together. They only find a capsule that hangs."""


class RowMonitor:
    """Runs one polling task for each terminal, which restarts a crashed capsule and removes an unneeded shell."""

    def __init__(self, table: RowTable, capsules: CapsuleManager, remove: Callable[[str], Awaitable[object]]) -> None:
        self._table = table
        self._capsules = capsules
        self._remove = remove

    async def start(self) -> None:
        semaphore = asyncio.Semaphore(STARTUP_CONCURRENCY)

        async def reconnect_or_resume_agent(managed: ManagedTerminal) -> None:
            async with semaphore:
                await self._capsules.reconnect_or_resume_agent(managed)

        await asyncio.gather(*(reconnect_or_resume_agent(managed) for managed in self._table.by_id.values()))
        for managed in self._table.by_id.values():
            self.watch(managed)

    async def close(self) -> None:
        await cancel_and_wait(*(managed.monitor_task for managed in self._table.by_id.values() if managed.monitor_task))
        for managed in self._table.by_id.values():
            await self._capsules.disconnect(managed)

    def watch(self, managed: ManagedTerminal) -> None:
        if managed.monitor_task is None or managed.monitor_task.done():
            managed.monitor_task = asyncio.create_task(
                self._monitor_terminal(managed), name=f"sot-row-{managed.row.slug}"
            )

    async def _monitor_terminal(self, managed: ManagedTerminal) -> None:
        """Poll an agent terminal's process until the terminal is removed. Errors are reported and polling continues."""
        while True:
            steady = managed.client is not None and managed.row.phase is TerminalPhase.READY
            if steady:
                healthy_secs = max(HEALTHY_POLL_SECS, len(self._table.by_id) / HEALTHY_POLLS_PER_SEC)
                await wait_for_next_poll(healthy_secs, managed.poll_now)
            else:
                is_starting = managed.client is not None and managed.row.phase is TerminalPhase.STARTING
                await wait_for_event(managed.poll_now, STARTING_POLL_SECS if is_starting else POLL_SECS)
            managed.poll_now.clear()
            try:
                pause = await self._capsules.poll_capsule_health(managed)
                if managed.row.is_unneeded_companion_shell(self._table.by_id):
                    await self._remove(managed.row.id)
                elif pause is not None:
                    await asyncio.sleep(pause)
                    await self._capsules.restart_capsule(managed)
            except SotError as error:
                self._capsules.record_terminal_error(managed, error.message)
            except Exception as error:  # noqa: BLE001  (top level of the row's task: report any error to the user)
                message = (error.strerror if isinstance(error, OSError) else "") or f"{type(error).__name__}: {error}"
                self._capsules.record_terminal_error(managed, message)
