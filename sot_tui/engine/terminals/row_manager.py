"""Creates, finds, stops and removes this machine's terminals. See docs/reference/socket.md.

`capsule_manager` handles each row's process, `row_monitor` polls it, and `row_restarts` starts its agent again. Every
change to a row is made under that row's lock. The registry lock is only taken inside it, never the other way round.
"""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from sot_tui.agents import catalog, custom_agents
from sot_tui.agents.definition import AgentDefinition
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.client.terminal_requests import SIDE_SHELL_HAS_NO_HANDLE
from sot_tui.comm import names, registry
from sot_tui.engine.mail import earlier_mail
from sot_tui.engine.terminals import row_handles, start_checks
from sot_tui.engine.terminals.capsule import capsule_start, side_shells
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleClient, CapsuleUnreachable
from sot_tui.engine.terminals.capsule.capsule_manager import CapsuleManager
from sot_tui.engine.terminals.row import (
    FINAL_PHASES,
    NewTerminalSpec,
    Row,
    TerminalRequestRefused,
    build_unknown_terminal_refusal,
)
from sot_tui.engine.terminals.row_monitor import RowMonitor
from sot_tui.engine.terminals.row_restarts import RowRestarts
from sot_tui.engine.terminals.row_screens import RowScreens
from sot_tui.engine.terminals.row_table import ManagedTerminal, RowTable
from sot_tui.engine.terminals.store import TerminalRecordStore, resolve_duplicate_addresses
from sot_tui.history import removed_agents
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.executors import ThreadRunner
lazy from sot_tui.engine.terminals.environment import agent_environment
lazy from sot_tui.engine.terminals.environment.agent_shell import AgentShell


class RowManager:
    """Manages this machine's terminals.

    Call `load_saved_terminals` and `start_monitoring` first, and `close` last.
    """

    def __init__(
        self,
        home: CommHome,
        environ: Mapping[str, str],
        engine_info: agent_environment.EngineLocations,
        *,
        blocking: ThreadRunner,
        starting: ThreadRunner,
        log: Callable[[str, bool], None],
    ) -> None:
        self._home = home
        self._environ = dict(environ)
        self._blocking = blocking
        self._log = log
        self.engine_info = engine_info.replace(path=environ.get("PATH", ""))
        self._store = TerminalRecordStore(home, environ, engine_info.host)
        self._table = RowTable(self._store, blocking)
        self.capsules = CapsuleManager(
            home, environ, self.engine_info, self._table, blocking=blocking, starting=starting, log=log
        )
        self.restarts = RowRestarts(home, self._table, self.capsules, blocking)
        self._monitor = RowMonitor(self._table, self.capsules, self.stop_and_remove_terminal)
        self.addresses = row_handles.RowAddresses(home, self.engine_info, self._table.by_id, blocking)
        self.screens = RowScreens(self._table.find, home.clock)
        self._create_lock = asyncio.Lock()
        self._loaded = False
        self.hidden_ids: set[str] = set()
        """As in `Fleet.hidden_rows`."""
        self.definitions = custom_agents.LoadedAgentDefinitions().tables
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
        self.hidden_ids = await self._blocking(self._store.list_all_ids) - {row.id for row in rows}
        registered = await self._blocking(
            lambda: row_handles.read_registered_terminal_ids(self._home, self.engine_info.host, rows)
        )
        for row in resolve_duplicate_addresses(rows, registered):
            self._table.by_id[row.id] = ManagedTerminal(row)
        await self.addresses.reload()
        await self.reload_definitions()
        self._loaded = True

    async def reload_definitions(self) -> custom_agents.LoadedAgentDefinitions:
        """Read the agents' files again. An agent that runs keeps its definition if its file has gone or is broken."""
        loaded = await self._blocking(custom_agents.load_agent_definitions, self._home.disk, self._environ)
        # A broken override is loaded as the built-in agent.
        intact = {key: definition for key, definition in loaded.tables.items() if key not in loaded.errors}
        self.definitions = {**loaded.tables, **self.definitions, **intact}
        return loaded

    async def start_monitoring(self) -> None:
        """Reconnect to every agent that is still running and restart the interrupted ones, a few at a time."""
        if not self._loaded:
            await self.load_saved_terminals()
        await self._monitor.start()
        self.has_finished_startup_checks = True

    async def close(self) -> None:
        """Stop monitoring the agent terminals and disconnect from them. They keep running."""
        await self._monitor.close()

    def subscribe_to_changes(self, callback: Callable[[str, Row], None]) -> Callable[[], None]:
        """Register a callback for changes to agent terminals, and return an unsubscribe function.

        The callback gets the name of the change, as listed in docs/reference/socket.md, and the terminal.
        """
        self._table.listeners.append(callback)
        return lambda: self._table.listeners.remove(callback)

    # -- queries -------------------------------------------------------------------------------------------------------

    def list_rows(self) -> tuple[Row, ...]:
        """Return all agent terminals, sorted by slug."""
        return tuple(sorted((managed.row for managed in self._table.by_id.values()), key=lambda row: row.slug))

    def find_terminal(self, key: str) -> Row | None:
        """Return the agent terminal with this id or slug."""
        managed = self._table.find(key)
        return managed.row if managed else None

    def get_definition(self, agent: str) -> AgentDefinition:
        """Return an agent's definition with the user's changes. An unknown agent gets one that can do nothing."""
        return self.definitions.get(agent) or AgentDefinition(agent, agent)

    def get_start_environment(self, key: str) -> Mapping[str, str]:
        """Return the environment of a terminal's last start; empty if that is unknown."""
        managed = self._table.find(key)
        return managed.environ if managed else {}

    async def require_environment(self, key: str) -> Mapping[str, str]:
        """Return the environment for a check or a reviewer of a terminal's agent. Raises RefusedError."""
        managed = self._table.find(key)
        if managed is None:
            raise RefusedError("that agent is gone")
        return await self.capsules.require_environment(managed)

    def get_capsule_client(self, key: str) -> CapsuleClient | None:
        managed = self._table.find(key)
        return managed.client if managed else None

    # -- creating and stopping -----------------------------------------------------------------------------------------

    async def create_terminal(
        self, spec: NewTerminalSpec, caller_env: Mapping[str, str] | None = None
    ) -> Row | TerminalRequestRefused:
        """Create a terminal and start its agent. A refused request changes nothing (docs/reference/socket.md)."""
        environ = caller_env or await self.capsules.resolve_agent_environment(spec.caller_pid)
        if not spec.agent:
            definition = catalog.DEFAULT if spec.autostart_claude else catalog.SHELL
            spec = spec.replace(agent=definition.key)
        shell = await self.capsules.read_shell(environ, spec)
        await self.reload_definitions()
        # One creation at a time, or two requests could pass the checks for the same folder or address.
        async with self._create_lock:
            present = self.list_rows()
            checked = await self._blocking(
                lambda: start_checks.validate_new_terminal(self._home, shell, self.engine_info, present, spec)
            )
            if isinstance(checked, TerminalRequestRefused):
                return checked
            ended = await self._blocking(lambda: start_checks.find_ended_terminal_of_project(present, spec.root))
            if spec.replaces_ended and ended:
                refused = await self._remove_ended_terminal(ended)
                if refused:
                    return refused
            if refused := await self._settle_earlier_mail(checked):
                return refused
            before = self._table.by_id.get(checked.id)
            managed = before or ManagedTerminal(checked)
            async with managed.lock:
                previous = managed.row
                managed.row = checked
                managed.environ = environ
                managed.size = spec.size
                self._table.by_id[checked.id] = managed
                refused = await self._save_and_start_terminal(managed, shell)
                if refused is not None:
                    await self._undo_terminal_creation(managed, previous if before else None)
                    return refused
        self._monitor.watch(managed)
        self._table.notify_listeners("created", managed.row)
        # The shells of the replaced terminal now belong to the new one.
        for side in self.list_rows():
            if spec.replaces_ended and ended and side.beside == ended.cwd:
                await self.change_launch_settings(side.id, beside=checked.id)
        return managed.row

    async def _settle_earlier_mail(self, row: Row) -> TerminalRequestRefused | None:
        """Keep a predecessor's mail from a new agent. A resumed conversation is no new agent."""
        is_resumed = row.past is not None and not row.past.fork
        if is_resumed or not row.agent_name or self.addresses.find_row_id_by_handle(row.agent_name):
            return None
        started_at = {self.addresses.get_mail_address(other): other.created for other in self.list_rows()}
        try:
            await self._blocking(
                lambda: earlier_mail.settle_earlier_mail(self._home, self._environ, row.agent_name, started_at)
            )
        except SotError as error:
            return TerminalRequestRefused("persist_failed", error.message)
        return None

    async def _remove_ended_terminal(self, old: Row) -> TerminalRequestRefused | None:
        """Remove the terminal of an agent that has ended.

        A shell that was opened next to the agent may hold unsaved work. It is kept, and linked to the agent's folder.
        """
        for shell in self.list_rows():
            if shell.beside == old.id:
                refused = await self.change_launch_settings(shell.id, beside=old.cwd)
                if refused:
                    return refused
        result = await self.stop_and_remove_terminal(old.id, only_if_ended=True)
        return result if isinstance(result, TerminalRequestRefused) else None

    async def stop_and_remove_terminal(self, key: str, *, only_if_ended: bool = False) -> Row | TerminalRequestRefused:
        """Stop an agent, verify that it has exited, and remove its terminal with its recordings and notes."""
        managed = self._table.find(key)
        if managed is None:
            return build_unknown_terminal_refusal(key)
        async with managed.lock:
            row = managed.row
            if row.id not in self._table.by_id:  # removed while this call waited for the lock
                return row
            if only_if_ended and row.phase not in FINAL_PHASES:
                return TerminalRequestRefused("duplicate_root", f"agent '{row.slug}' has just been started again")
            stop_error = await self.capsules.stop_agent_and_verify_exit(managed, f"workspace '{row.slug}' deleted")
            if stop_error:
                return TerminalRequestRefused(
                    "capsule_end_not_reached", f"capsule workspace could not be safely deleted: {stop_error}"
                )
            refused = await self._link_busy_shells_to_folder(row)
            if refused:
                return refused
            if not row.beside:  # a side shell has no address
                registry_error = await self._blocking(
                    lambda: row_handles.remove_terminal_registry_entries(self._home, self.engine_info.host, row)
                )
                if registry_error:
                    self._log(f"row {row.id}: its registry entry stays: {registry_error}", False)
            try:
                await self._blocking(lambda: self._store.remove(row))
            except OSError as error:
                return TerminalRequestRefused(
                    "persist_failed", f"the file of agent '{row.slug}' could not be removed: {error.strerror}"
                )
            self._table.by_id.pop(row.id, None)
            self.addresses.forget(row.id)
            try:
                await self._blocking(removed_agents.delete_remains, self._environ, row.id)
            except OSError as error:
                self._log(f"row {row.id}: its recordings could not be deleted: {describe_error(error)}", False)
        if managed.monitor_task:
            managed.monitor_task.cancel()
        self._table.notify_listeners("destroyed", row)
        await self._close_idle_shells(row.id)
        return row

    async def stop_agent(self, key: str, reason: str, *, keeps_shells: bool = False) -> Row | TerminalRequestRefused:
        """Stop an agent but keep its terminal in the list. Its busy shells always keep running."""
        managed = self._table.find(key)
        if managed is None:
            return build_unknown_terminal_refusal(key)
        async with managed.lock:
            stop_error = await self.capsules.stop_agent_and_verify_exit(managed, reason)
            if stop_error:
                return TerminalRequestRefused(
                    "capsule_end_not_reached", f"agent '{managed.row.slug}' has not ended: {stop_error}"
                )
        if not keeps_shells:
            await self._close_idle_shells(managed.row.id)
        return managed.row

    async def _close_idle_shells(self, beside: str) -> None:
        for shell in self.list_rows():
            if shell.beside == beside and not await side_shells.may_be_busy(self.screens, shell):
                await self.stop_and_remove_terminal(shell.id)

    async def _link_busy_shells_to_folder(self, agent: Row) -> TerminalRequestRefused | None:
        """Let an agent's busy shells outlive its terminal. The monitor closes a shell whose agent is gone."""
        for shell in self.list_rows():
            if shell.beside == agent.id and await side_shells.may_be_busy(self.screens, shell):
                refused = await self.change_launch_settings(shell.id, beside=agent.cwd)
                if refused and self.find_terminal(shell.id):
                    return refused
        return None

    async def change_launch_settings(self, key: str, **changes: Any) -> TerminalRequestRefused | None:
        """Change and save the settings that an agent uses at its next start."""
        managed = self._table.find(key)
        if managed is None:
            return build_unknown_terminal_refusal(key)
        async with managed.lock:
            try:
                await self._table.save_changes(managed, **changes)
            except OSError as error:
                return TerminalRequestRefused(
                    "persist_failed", f"agent '{managed.row.slug}' could not be saved: {error.strerror}"
                )
        return None

    # -- requests from sessions and screens ----------------------------------------------------------------------------

    async def assign_mail_address(self, row_id: str, handle: str) -> TerminalRequestRefused | None:
        """Assign a mail address to an agent terminal, and take it away from any other terminal that has it.

        See docs/reference/socket.md.
        """
        if not names.is_file_safe_handle(handle):
            return TerminalRequestRefused("bad_handle", f'invalid handle: "{handle}"')
        managed = self._table.by_id.get(row_id)
        if managed is None:
            return TerminalRequestRefused("unknown_workspace", f'unknown workspace: "{row_id}"')
        if managed.row.beside:
            return TerminalRequestRefused("bad_handle", SIDE_SHELL_HAS_NO_HANDLE)
        async with managed.lock:
            if managed.row.agent_handle == handle:
                return None
            try:
                await self._table.save_changes(managed, agent_handle=handle)
                for other in list(self._table.by_id.values()):
                    # The handle's previous row gets no notice (DEL-07); only its file is updated.
                    if other is not managed and other.row.agent_handle == handle:
                        await self._table.save_changes(other, agent_handle="")
                        await self.addresses.reload()
            except OSError as error:
                return TerminalRequestRefused("persist_failed", error.strerror or "the terminal could not be saved")
        self._table.notify_listeners("agent_joined", managed.row)
        return None

    async def mark_turn_seen(self, key: str) -> str:
        """Clear the `done` state of an agent that the user is viewing. Return its terminal id, or "" if unknown.

        See docs/reference/socket.md.
        """
        managed = self._table.find(key)
        if managed is None:
            return ""
        handle = self.addresses.get_mail_address(managed.row)
        host = self.engine_info.host
        if handle:
            await self._blocking(lambda: registry.clear_done_flag(self._home, handle, host))
        if managed.client is not None:
            with suppress(CapsuleUnreachable):
                await managed.client.mark_status_viewed()
        self.on_seen(managed.row.id)
        return managed.row.id

    # -- starting ------------------------------------------------------------------------------------------------------

    async def _save_and_start_terminal(
        self, managed: ManagedTerminal, shell: AgentShell
    ) -> TerminalRequestRefused | None:
        row = managed.row
        try:
            await self._blocking(lambda: self._store.save(row))
        except OSError as error:
            return TerminalRequestRefused("persist_failed", f"agent '{row.slug}' could not be saved: {error.strerror}")
        return await self.capsules.start_capsule(managed, resumes=False, shell=shell, is_chosen=True)

    async def _undo_terminal_creation(self, managed: ManagedTerminal, previous: Row | None) -> None:
        row = managed.row
        with suppress(OSError):
            if previous is None:
                self._table.by_id.pop(row.id, None)
                await self._blocking(lambda: self._store.remove(row))
                await self._blocking(
                    lambda: capsule_start.remove_unused_terminal_folder(
                        self._home.disk, paths.row_folder(self._environ, row.id)
                    )
                )
            else:
                managed.row = previous
                await self._blocking(lambda: self._store.save(previous))
