"""Keeps one connection open to each of the user's machines, and tells the window when one is lost or restored."""

import asyncio
from collections.abc import Callable, Mapping
from importlib import import_module

from sot_tui.base.errors import SotError
from sot_tui.engine.client import CommandOutcome
from sot_tui.screens.prompts.sending import update_drafts_after_late_success
lazy from sot_tui.client.machines import stored
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.machines.client import LateCommandResultNotice, RemoteEngineClient
lazy from sot_tui.screens.machines.status import OUTAGE_WORDS, MachineOutage
lazy from sot_tui.screens.window_state import MachineState

POLL_SECS = 5.0
"""How often the list is read again, to pick up `sot-tui machine add` and `remove`."""


class MachineConnections:
    """The window's connections to other machines. `changed` is called when their agents or their status change."""

    def __init__(
        self,
        machine_state: MachineState,
        home: CommHome,
        environ: Mapping[str, str],
        changed: Callable[[], None],
        *,
        readonly: bool = False,
        why_not_user: Callable[[CommHome, int], str] | None = None,
    ) -> None:
        """Start with no connections.

        `why_not_user` lets tests replace the check that the user, and not an agent, started this process.
        """
        self._machine_state = machine_state
        self.home = home
        self.environ = environ
        self._changed = changed
        self._readonly = readonly
        self._why_not_user = why_not_user
        self.clients: dict[str, RemoteEngineClient] = {}
        machine_state.dashboard.is_loading_machines = True
        self._reloading = asyncio.Lock()
        self._draft_tasks: set[asyncio.Task[None]] = set()

    def show_only_one_machine(self, host: str) -> None:
        """Show one machine's agents and no others, even if it is not in the user's machine list. Raises SotError."""
        machine = stored.find_machine(stored.list_machines(self.home, self.environ), host) or stored.parse_machine(host)
        self._add_client_for_remote_machine(machine)
        self._machine_state.dashboard.only_machine = machine.name
        self._machine_state.dashboard.is_loading_machines = False

    async def keep_in_sync_with_machine_list(self, after: asyncio.Event) -> None:
        """Wait for the event `after`, then poll the user's list of machines and connect or disconnect to match it.

        Runs until cancelled, and then closes all connections.
        """
        try:
            await after.wait()
            while True:
                if not self._machine_state.dashboard.only_machine:
                    await self.reload_machine_list()
                await asyncio.sleep(POLL_SECS)
        finally:
            await asyncio.gather(*(client.close() for client in self.clients.values()))

    async def reload_machine_list(self) -> None:
        state = self._machine_state
        async with self._reloading:
            before = self._summarize_machine_list()
            try:
                machines, state.dashboard.machines_not_shown = await asyncio.to_thread(self._read_machine_list)
            except SotError as error:
                state.dashboard.machine_list_error = error.message
            else:
                state.dashboard.machine_list_error = ""
                # A machine whose settings have changed is removed here too, and added again below.
                for name in [name for name, client in self.clients.items() if client.machine not in machines]:
                    state.dashboard.remove_machine(name)
                    await self.clients.pop(name).close()
                for machine in machines:
                    if machine.name not in self.clients:
                        self._add_client_for_remote_machine(machine)
            state.dashboard.is_loading_machines = False
            if before != self._summarize_machine_list():
                self._changed()

    def _summarize_machine_list(self) -> tuple[object, ...]:
        state = self._machine_state
        return (
            state.dashboard.is_loading_machines,
            state.dashboard.machine_list_error,
            state.dashboard.machines_not_shown,
            tuple(self.clients),
        )

    def _read_machine_list(self) -> tuple[tuple[RemoteMachine, ...], tuple[str, ...]]:
        machines = stored.list_machines(self.home, self.environ)
        if machines:
            import_module("sot_tui.engine.machines.client")  # slow, so not on the thread that handles keys
        return machines, stored.list_hosts_toml_machines_not_added(self.home, self.environ)

    def _add_client_for_remote_machine(self, machine: RemoteMachine) -> None:
        client = RemoteEngineClient(
            self.home, self.environ, machine, readonly=self._readonly, why_not_user=self._why_not_user
        )
        self.clients[machine.name] = client
        state = self._machine_state.dashboard.add_machine(machine.name, client)

        def update_outage_from_connection_status() -> None:
            status = client.status
            if status.is_connected:
                state.outage = None
            else:
                # The two machines' clocks may differ, so convert the time to the other machine's.
                since_there = status.since + client.now() - self.home.clock.now()
                words = OUTAGE_WORDS[status.state]
                state.outage = MachineOutage(client.machine.name, words, status.reason, status.since, since_there)
            self._changed()

        client.subscribe_to_changes(update_outage_from_connection_status)
        client.subscribe_to_late_command_results(lambda notice: self._show_interrupted_command_result(state, notice))
        update_outage_from_connection_status()
        client.start()

    def _show_interrupted_command_result(self, state: MachineState, notice: LateCommandResultNotice) -> None:
        """Show the result of a command that was interrupted by a lost connection."""
        state.show_command_result(CommandOutcome(notice.succeeded, notice.text))
        if notice.ran and notice.succeeded:
            task = asyncio.create_task(
                update_drafts_after_late_success(state.dashboard.drafts, state.name, notice.command)
            )
            self._draft_tasks.add(task)
            task.add_done_callback(self._draft_tasks.discard)
