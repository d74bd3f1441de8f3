"""Creates, finds, resumes, stops and removes this machine's agent terminals (rows).

`capsule_manager` handles each row's process. Every change to a row is made under that row's lock. The registry lock is
only taken inside a row's lock, never the other way round. See docs/reference/socket.md.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Any

from sot_tui.base import paths
from sot_tui.base.errors import SotError
from sot_tui.base.race_points import notify_test_of_race_point
from sot_tui.comm import names, registry
from sot_tui.engine.command_types.rows import ResumeCommandLine
from sot_tui.engine.rows import capsule_start, environment_origin, launch, row_handles, start_checks
from sot_tui.engine.rows.capsule_client import CapsuleClient, CapsuleUnreachable
from sot_tui.engine.rows.capsule_manager import CapsuleManager, ManagedTerminal
from sot_tui.engine.rows.row import (
    FINAL_PHASES,
    STARTUP_CONCURRENCY,
    NewTerminalSpec,
    Row,
    TerminalPhase,
    TerminalRequestRefused,
    build_unknown_terminal_refusal,
)
from sot_tui.engine.rows.row_screens import RowScreens
from sot_tui.engine.rows.store import TerminalRecordStore, resolve_duplicate_addresses
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_event, wait_for_next_poll
from sot_tui.session.rows import SIDE_SHELL_HAS_NO_HANDLE

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.comm.home import CommHome
    from sot_tui.engine.executors import ThreadRunner
    from sot_tui.engine.rows.capsule_client import CapsuleStatus

POLL_SECS = 2.0
"""Interval between polls of a row's capsule (docs/reference/socket.md)."""
HEALTHY_POLL_SECS = 6.0
"""The longer poll interval for a healthy, connected capsule. An exit or crash closes the socket immediately."""
HEALTHY_POLLS_PER_SEC = 2
"""The most polls of all healthy capsules together. They only find a capsule that hangs."""
CRASH_PAUSES = (1.0, 3.0, 7.0, 15.0, 30.0)
"""Seconds before each successive restart of a crashed capsule (docs/reference/socket.md)."""


@dataclass(frozen=True, slots=True)
class TerminalRemoved:
    """The result of removing an agent terminal (row)."""

    row: Row


class RowManager(CapsuleManager):
    """Manages this machine's agent terminals (rows).

    Call `load_saved_terminals` and `start_monitoring` first, and `close` last.
    """

    def __init__(
        self,
        home: CommHome,
        environ: Mapping[str, str],
        engine_info: launch.EngineLocations,
        *,
        blocking: ThreadRunner,
        starting: ThreadRunner,
        log: Callable[[str, bool], None],
        crash_pauses: tuple[float, ...] = CRASH_PAUSES,
    ) -> None:
        super().__init__(
            home, environ, engine_info, blocking=blocking, starting=starting, log=log, crash_pauses=crash_pauses
        )
        self._store = TerminalRecordStore(home, environ, engine_info.host)
        self.addresses = row_handles.RowAddresses(home, self.engine_info, self._rows, blocking)
        self.screens = RowScreens(self._find_managed_terminal, home.clock)
        self._create_lock = asyncio.Lock()
        self._loaded = False
        self.on_seen: Callable[[str], None] = lambda _: None
        self.has_finished_startup_checks = False
        """Whether every row has been polled once. Until then, the phase `stopped` may just mean "not polled yet"."""

    # -- lifecycle -----------------------------------------------------------------------------------------------------

    async def load_saved_terminals(self) -> None:
        """Load the saved agent terminals.

        Their mail addresses are reserved at once, without waiting to learn which agents are still running.
        """
        rows, errors = await self._blocking(self._store.load)
        for error in errors:
            self._log(error, False)
        registered = await self._blocking(
            lambda: row_handles.read_registered_terminal_ids(self._home, self.engine_info.host, rows)
        )
        for row in resolve_duplicate_addresses(rows, registered):
            self._rows[row.id] = ManagedTerminal(row)
        await self.addresses.reload()
        self._loaded = True

    async def start_monitoring(self) -> None:
        """Reconnect to every agent that is still running and restart the interrupted ones, a few at a time."""
        if not self._loaded:
            await self.load_saved_terminals()
        semaphore = asyncio.Semaphore(STARTUP_CONCURRENCY)

        async def reconnect_or_resume_agent(managed: ManagedTerminal) -> None:
            async with semaphore:
                await self._reconnect_or_resume_agent(managed)

        await asyncio.gather(*(reconnect_or_resume_agent(managed) for managed in self._rows.values()))
        for managed in self._rows.values():
            self._start_monitoring_terminal(managed)
        self.has_finished_startup_checks = True

    async def close(self) -> None:
        """Stop monitoring the agent terminals and disconnect from them. They keep running."""
        await cancel_and_wait(*(managed.monitor_task for managed in self._rows.values() if managed.monitor_task))
        for managed in self._rows.values():
            await self._disconnect(managed)

    def subscribe_to_changes(self, callback: Callable[[str, Row], None]) -> Callable[[], None]:
        """Register a callback for changes to agent terminals, and return an unsubscribe function.

        The callback gets the name of the change, as listed in docs/reference/socket.md, and the terminal.
        """
        self._listeners.append(callback)
        return lambda: self._listeners.remove(callback)

    # -- queries -------------------------------------------------------------------------------------------------------

    def list_rows(self) -> tuple[Row, ...]:
        """Return all agent terminals, sorted by short name (slug)."""
        return tuple(sorted((managed.row for managed in self._rows.values()), key=lambda row: row.slug))

    def find_terminal(self, key: str) -> Row | None:
        """Return the agent terminal with this id or short name (slug)."""
        managed = self._find_managed_terminal(key)
        return managed.row if managed else None

    def get_start_environment(self, key: str) -> Mapping[str, str]:
        """Return the environment of a terminal's last start; empty if that is unknown."""
        managed = self._find_managed_terminal(key)
        return managed.environ if managed else {}

    def get_last_capsule_status(self, key: str) -> CapsuleStatus | None:
        """Return the last status that an agent terminal's process reported, or None if it did not respond."""
        managed = self._find_managed_terminal(key)
        return managed.status if managed else None

    def get_capsule_client(self, key: str) -> CapsuleClient | None:
        managed = self._find_managed_terminal(key)
        return managed.client if managed else None

    # -- creating and stopping -----------------------------------------------------------------------------------------

    async def create_terminal(
        self, spec: NewTerminalSpec, caller_env: Mapping[str, str] | None = None
    ) -> Row | TerminalRequestRefused:
        """Create a terminal and start its agent. A refused request changes nothing (docs/reference/socket.md)."""
        environ = caller_env or await self._resolve_agent_environment(spec.asker)
        async with self._create_lock:
            present = self.list_rows()
            checked = await self._blocking(
                lambda: start_checks.validate_new_terminal(self._home, environ, self.engine_info, present, spec)
            )
            if isinstance(checked, TerminalRequestRefused):
                return checked
            ended = await self._blocking(lambda: start_checks.find_ended_terminal_of_project(present, spec.root))
            if spec.replaces_ended and ended and (refused := await self._remove_ended_terminal(ended)):
                return refused
            before = self._rows.get(checked.id)
            managed = before or ManagedTerminal(checked)
            async with managed.lock:
                previous = managed.row
                managed.row, managed.environ, managed.size = checked, environ, spec.size
                self._rows[checked.id] = managed
                refused = await self._save_and_start_terminal(managed)
                if refused is not None:
                    await self._undo_terminal_creation(managed, previous if before else None)
                    return refused
        self._start_monitoring_terminal(managed)
        self._notify_listeners("created", managed.row)
        for shell in self.list_rows():
            if spec.replaces_ended and ended and shell.beside == ended.cwd:
                await self.change_launch_settings(shell.id, beside=checked.id)
        return managed.row

    async def _remove_ended_terminal(self, old: Row) -> TerminalRequestRefused | None:
        """Remove the terminal of an agent that has ended.

        A shell that was opened next to the agent may hold unsaved work. It is kept, and linked to the agent's folder.
        """
        for shell in self.list_rows():
            if shell.beside == old.id and (refused := await self.change_launch_settings(shell.id, beside=old.cwd)):
                return refused
        result = await self.stop_and_remove_terminal(old.id, only_if_ended=True)
        return result if isinstance(result, TerminalRequestRefused) else None

    async def stop_and_remove_terminal(
        self, key: str, *, only_if_ended: bool = False
    ) -> TerminalRemoved | TerminalRequestRefused:
        """Stop an agent, verify that it has exited, and remove its terminal (docs/reference/socket.md)."""
        if (managed := self._find_managed_terminal(key)) is None:
            return build_unknown_terminal_refusal(key)
        async with managed.lock:
            row = managed.row
            if row.id not in self._rows:  # removed while this call waited for the lock
                return TerminalRemoved(row)
            if only_if_ended and row.phase not in FINAL_PHASES:
                return TerminalRequestRefused("duplicate_root", f"agent '{row.slug}' has just been started again")
            stop_error = await self._stop_agent_and_verify_exit(managed, f"workspace '{row.slug}' deleted")
            if stop_error:
                return TerminalRequestRefused(
                    "capsule_end_not_reached", f"capsule workspace could not be safely deleted: {stop_error}"
                )
            registry_error = (
                ""
                if row.beside
                else await self._blocking(
                    lambda: row_handles.remove_terminal_registry_entries(self._home, self.engine_info.host, row)
                )
            )
            if registry_error:
                self._log(f"row {row.id}: its registry entry stays: {registry_error}", False)
            try:
                await self._blocking(lambda: self._store.remove(row))
            except OSError as error:
                return TerminalRequestRefused(
                    "persist_failed", f"the file of agent '{row.slug}' could not be removed: {error.strerror}"
                )
            self._rows.pop(row.id, None)
            self.addresses.forget(row.id)
        if managed.monitor_task:
            managed.monitor_task.cancel()
        self._notify_listeners("destroyed", row)
        await self._close_side_shells(row.id)
        return TerminalRemoved(row)

    async def stop_agent(self, key: str, reason: str, *, keeps_shells: bool = False) -> Row | TerminalRequestRefused:
        """Stop an agent but keep its terminal (row) in the list."""
        if (managed := self._find_managed_terminal(key)) is None:
            return build_unknown_terminal_refusal(key)
        async with managed.lock:
            stop_error = await self._stop_agent_and_verify_exit(managed, reason)
            if stop_error:
                return TerminalRequestRefused(
                    "capsule_end_not_reached", f"agent '{managed.row.slug}' has not ended: {stop_error}"
                )
        if not keeps_shells:
            await self._close_side_shells(managed.row.id)
        return managed.row

    async def _close_side_shells(self, beside: str) -> None:
        for shell in self.list_rows():
            if shell.beside == beside:
                await self.stop_and_remove_terminal(shell.id)

    async def restart_agent(
        self, key: str, caller_pid: int = 0, size: tuple[int, int] | None = None
    ) -> Row | TerminalRequestRefused:
        """Restart an agent in its previous conversation, with the environment of process `caller_pid`."""
        if (managed := self._find_managed_terminal(key)) is None:
            return build_unknown_terminal_refusal(key)
        async with managed.lock:
            phase = managed.row.phase
            if phase not in FINAL_PHASES and phase is not TerminalPhase.STOPPED:
                return TerminalRequestRefused(
                    "capsule_not_ready", f"agent '{managed.row.slug}' has not ended (phase: {phase.value})"
                )
            managed.crashes.clear()
            managed.environ, managed.size = await self._resolve_agent_environment(caller_pid), size or managed.size
            refused = await self._start_capsule(managed, resumes=bool(managed.row.run))
        return refused or managed.row

    async def change_account(
        self, key: str, account: str, caller_pid: int, copy_conversation: Callable[[Mapping[str, str]], None]
    ) -> TerminalRequestRefused | None:
        """Stop an agent, copy its conversation to another account, and resume it there.

        If copying or saving fails, the agent is resumed under its old account.
        """
        managed, refused = self._find_managed_terminal(key), None
        if managed is None:
            return build_unknown_terminal_refusal(key)
        async with managed.lock:
            if managed.row.id not in self._rows:
                return build_unknown_terminal_refusal(key)
            if stop_error := await self._stop_agent_and_verify_exit(managed, "moved to another account"):
                return TerminalRequestRefused(
                    "capsule_end_not_reached", f"agent '{managed.row.slug}' has not ended: {stop_error}"
                )
            managed.environ = await self._resolve_agent_environment(caller_pid)
            try:
                await self._blocking(partial(copy_conversation, managed.environ))
                await self._blocking(partial(self._store.save, replace(managed.row, account=account)))
                managed.row = replace(managed.row, account=account)
            except OSError as error:
                refused = TerminalRequestRefused(
                    "persist_failed", f"{managed.row.label} keeps its account: {error.strerror or error}"
                )
            return await self._start_capsule(managed, resumes=True) or refused

    async def replace_agent(
        self, key: str, changes: Mapping[str, Any], caller_pid: int, *, resumes: bool
    ) -> TerminalRequestRefused | None:
        """Stop what runs in a terminal, save other launch settings, and start the agent that they name."""
        if (managed := self._find_managed_terminal(key)) is None:
            return build_unknown_terminal_refusal(key)
        async with managed.lock:
            if managed.row.id not in self._rows:
                return build_unknown_terminal_refusal(key)
            if stop_error := await self._stop_agent_and_verify_exit(managed, "handed over"):
                return TerminalRequestRefused("capsule_end_not_reached", stop_error)
            try:
                await self._save_terminal_changes(managed, **changes)
            except OSError as error:
                return TerminalRequestRefused("persist_failed", f"the terminal could not be saved: {error.strerror}")
            notify_test_of_race_point("row.replaced")
            managed.crashes.clear()
            managed.environ = await self._resolve_agent_environment(caller_pid)
            return await self._start_capsule(managed, resumes=resumes)

    async def change_launch_settings(self, key: str, **changes: Any) -> TerminalRequestRefused | None:
        """Change and save the settings that an agent uses at its next start."""
        if (managed := self._find_managed_terminal(key)) is None:
            return build_unknown_terminal_refusal(key)
        async with managed.lock:
            try:
                await self._save_terminal_changes(managed, **changes)
            except OSError as error:
                return TerminalRequestRefused(
                    "persist_failed", f"agent '{managed.row.slug}' could not be saved: {error.strerror}"
                )
        return None

    def build_resume_command(self, key: str, caller_pid: int = 0) -> ResumeCommandLine:
        """Return the command that would resume an agent, for display, or an error message."""
        if (managed := self._find_managed_terminal(key)) is None:
            return ResumeCommandLine("", build_unknown_terminal_refusal(key).sentence)
        try:
            environ = environment_origin.resolve_agent_environment(self._home, self._environ, caller_pid)
            planned = launch.plan_launch(
                self._home, managed.row, environ, self.engine_info, resumes=bool(managed.row.run)
            )
        except launch.AgentUnavailable as error:
            return ResumeCommandLine("", str(error))
        return ResumeCommandLine(planned.display_command)

    # -- requests from sessions and screens ----------------------------------------------------------------------------

    async def assign_mail_address(self, row_id: str, handle: str) -> TerminalRequestRefused | None:
        """Assign a mail address (handle) to an agent terminal, and take it away from any other terminal that has it.

        See docs/reference/socket.md.
        """
        if not names.is_file_safe_handle(handle):
            return TerminalRequestRefused("bad_handle", f'invalid handle: "{handle}"')
        managed = self._rows.get(row_id)
        if managed is None:
            return TerminalRequestRefused("unknown_workspace", f'unknown workspace: "{row_id}"')
        if managed.row.beside:
            return TerminalRequestRefused("bad_handle", SIDE_SHELL_HAS_NO_HANDLE)
        async with managed.lock:
            if managed.row.agent_handle == handle:
                return None
            try:
                await self._save_terminal_changes(managed, agent_handle=handle)
                for other in list(self._rows.values()):
                    # The handle's previous row gets no notice (DEL-07); only its file is updated.
                    if other is not managed and other.row.agent_handle == handle:
                        await self._save_terminal_changes(other, agent_handle="")
                        await self.addresses.reload()
            except OSError as error:
                return TerminalRequestRefused("persist_failed", error.strerror or "the terminal could not be saved")
        self._notify_listeners("agent_joined", managed.row)
        return None

    async def mark_turn_seen(self, key: str) -> str:
        """Clear the `done` state of an agent that the user is viewing. Return its terminal id, or "" if unknown.

        See docs/reference/socket.md.
        """
        if (managed := self._find_managed_terminal(key)) is None:
            return ""
        handle, host = self.addresses.get_mail_address(managed.row), self.engine_info.host
        if handle:
            await self._blocking(lambda: registry.clear_done_flag(self._home, handle, host))
        if managed.client is not None:
            with suppress(CapsuleUnreachable):
                await managed.client.mark_status_viewed()
        self.on_seen(managed.row.id)
        return managed.row.id

    # -- starting ------------------------------------------------------------------------------------------------------

    async def _save_and_start_terminal(self, managed: ManagedTerminal) -> TerminalRequestRefused | None:
        row = managed.row
        try:
            await self._blocking(lambda: self._store.save(row))
        except OSError as error:
            return TerminalRequestRefused("persist_failed", f"agent '{row.slug}' could not be saved: {error.strerror}")
        return await self._start_capsule(managed, resumes=False)

    async def _undo_terminal_creation(self, managed: ManagedTerminal, previous: Row | None) -> None:
        row = managed.row
        with suppress(OSError):
            if previous is None:
                self._rows.pop(row.id, None)
                await self._blocking(lambda: self._store.remove(row))
                await self._blocking(
                    lambda: capsule_start.remove_unused_terminal_folder(
                        self._home.disk, paths.row_folder(self._environ, row.id)
                    )
                )
            else:
                managed.row = previous
                await self._blocking(lambda: self._store.save(previous))

    # -- monitoring ----------------------------------------------------------------------------------------------------

    def _start_monitoring_terminal(self, managed: ManagedTerminal) -> None:
        if managed.monitor_task is None or managed.monitor_task.done():
            managed.monitor_task = asyncio.create_task(
                self._monitor_terminal(managed), name=f"sot-row-{managed.row.slug}"
            )

    async def _monitor_terminal(self, managed: ManagedTerminal) -> None:
        """Poll an agent terminal's process until the terminal is removed. Errors are reported and polling continues."""
        while True:
            steady = managed.client is not None and managed.row.phase is TerminalPhase.READY
            if steady:
                healthy_secs = max(HEALTHY_POLL_SECS, len(self._rows) / HEALTHY_POLLS_PER_SEC)
                await wait_for_next_poll(healthy_secs, managed.poll_now)
            else:
                await wait_for_event(managed.poll_now, POLL_SECS)
            managed.poll_now.clear()
            try:
                pause = await self._poll_capsule_health(managed)
                if managed.row.is_unneeded_companion_shell(self._rows):
                    await self.stop_and_remove_terminal(managed.row.id)
                elif pause is not None:
                    await asyncio.sleep(pause)
                    await self._restart_capsule(managed)
            except SotError as error:
                self._record_terminal_error(managed, error.message)
            except Exception as error:  # noqa: BLE001  (top level of the row's task: report any error to the user)
                message = (error.strerror if isinstance(error, OSError) else "") or f"{type(error).__name__}: {error}"
                self._record_terminal_error(managed, message)

    # -- row state -----------------------------------------------------------------------------------------------------

    def _find_managed_terminal(self, key: str) -> ManagedTerminal | None:
        return self._rows.get(key) or next(
            (managed for managed in self._rows.values() if managed.row.slug == key), None
        )

    async def _save_terminal_changes(self, managed: ManagedTerminal, **changes: Any) -> None:
        """Save changes to an agent terminal's settings, and apply them in memory only if that succeeds."""
        updated = replace(managed.row, **changes)
        await self._blocking(lambda: self._store.save(updated))
        managed.row = replace(managed.row, **changes)
