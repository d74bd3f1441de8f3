"""The list's actions that start, stop or change agents. Their screens are imported on first use."""

import asyncio
from collections.abc import Callable

from sot_tui.engine.client import AllowRequests, SetAwayMode
from sot_tui.fleet.planned.permissions import list_identical_requests
from sot_tui.fleet.status.attention import is_snoozed
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.base_screen import OPENING, ActionGroup, BaseScreen, in_worker
from sot_tui.screens.list import accepted
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.dialogs import set_up
lazy from sot_tui.screens.dialogs.confirm import ConfirmDialog
lazy from sot_tui.screens.dialogs.project import open_project_dialog
lazy from sot_tui.screens.list import ending, lifecycle, limits
lazy from sot_tui.screens.list.availability import ActionAvailability
lazy from sot_tui.screens.list.focus.terminal_focus import TerminalFocusController
lazy from sot_tui.screens.list.lifecycle import choose_start_folder
lazy from sot_tui.screens.list.selection import AgentSelection
lazy from sot_tui.screens.machines.connections import MachineConnections
lazy from sot_tui.screens.machines.dialog import MachinesDialog


class AgentActions(ActionGroup):
    """Runs the main screen's actions on the selected or marked agents.

    `terminal_size` returns the columns and rows for a terminal that starts now. `connections` is None in a window that
    cannot connect to other machines.
    """

    def __init__(
        self,
        screen: BaseScreen[None],
        selection: AgentSelection,
        terminal: TerminalFocusController,
        availability: ActionAvailability,
        terminal_size: Callable[[], tuple[int, int]],
        connections: MachineConnections | None,
    ) -> None:
        super().__init__(screen)
        self.selection = selection
        self.terminal = terminal
        self._availability = availability
        self.terminal_size = terminal_size
        self.connections = connections

    def action_pin(self) -> None:
        line = self.selection.get_selected_entry_or_raise()
        self.selection.lines.allow_immediate_reordering()
        self.machine_state.update_agent_marks(self.selection.identity, pinned=not line.mark.pinned)
        self.machine_state.show_success(f"{'Unpinned' if line.mark.pinned else 'Pinned'} {line.caption}")

    def action_copy(self) -> None:
        handle = self.selection.get_selected_entry_or_raise().agent.address
        self._screen.copy_with_notice(handle, handle)

    @in_worker("aside")
    async def action_snooze(self) -> None:
        line = self.selection.get_selected_entry_or_raise()
        snooze = not is_snoozed(line.agent)
        success = f"Snoozed {line.caption} until something changes" if snooze else f"{line.caption} needs you again"
        self.machine_state.show_success_or_error(
            await self.selection.selected_agent_machine_state.set_snoozed(line.agent, snoozed=snooze),
            success,
        )

    @in_worker("answer")
    async def action_allow_all(self) -> None:
        """After one confirmation, allow the selected agent's command for every task that asks for the same one."""
        line = self.selection.get_selected_entry_or_raise()
        machine = self.selection.selected_agent_machine_state
        requests = list_identical_requests(machine.fleet, line.agent)
        if not requests:
            return
        _, first = requests[0]
        facts = (
            ("Command", first.command),
            ("Rights", "More than these agents have now" if first.escalates else "Those that these agents have now"),
            ("Then", "They go on as places to work become free"),
        )
        dialog = ConfirmDialog(machine, f"Allow this once for {len(requests)} tasks?", facts, "Allow all")
        if await self._screen.push_screen_and_await_result(dialog):
            ids = tuple(request.id for _, request in requests)
            await machine.run_and_report(AllowRequests(ids))

    @in_worker("away")
    async def action_away(self) -> None:
        """Turn away mode on or off. It is set on every machine, because each one sends its own notifications."""
        command = SetAwayMode(not self.machine_state.fleet.is_away)
        local, *others = self.dashboard.machines.values()
        self.machine_state.show_command_result(await local.client.run_command(command))
        outcomes = await asyncio.gather(*(machine.client.run_command(command) for machine in others))
        failed = [
            f"{machine.name}: {outcome.message}"
            for machine, outcome in zip(others, outcomes, strict=True)
            if not outcome.succeeded
        ]
        if failed:
            self.machine_state.show_error(f"Away mode is unchanged on {'; '.join(failed)}")

    @in_worker("new")
    async def action_new_agent(self) -> None:
        self.terminal.focus_list()
        await lifecycle.start_agent(self._screen, self.selection, self.terminal_size())

    @in_worker(OPENING)
    async def action_machines(self) -> None:
        state = self.machine_state
        if self.connections is None or state.dashboard.only_machine:
            state.show_error("This window shows one machine. Open sot-tui without --on to see them all")
        elif name := await self._screen.push_screen_and_await_result(MachinesDialog(state, self.connections)):
            self.terminal.focus_list()
            await lifecycle.start_agent(
                self._screen, self.selection, self.terminal_size(), state.dashboard.machines[name]
            )

    @in_worker(OPENING)
    async def action_shell(self) -> None:
        dashboard = self.machine_state.dashboard
        await lifecycle.open_shell_for_selection(dashboard, self.selection, self.terminal, self.terminal_size())

    def action_end(self) -> None:
        task = self._availability.find_task_to_reject()
        if task:
            self._reject(task)
        else:
            self._end_agents()

    @in_worker(OPENING)  # the next key waits, since the same one then ends the agent
    async def _reject(self, line: AgentListEntry) -> None:
        self.selection.lines.allow_immediate_reordering()
        if await accepted.reject(self.machine_state, line):
            undo, end = map(key_label_for, ("undo", "end"))
            advice = f"Press {undo} to take that back, or {end} to end or remove its agent"
            self.machine_state.show_success(accepted.describe_rejection(self.machine_state, line, advice))

    @in_worker("leave")
    async def _end_agents(self) -> None:
        await ending.end_agents(
            self._screen,
            self.selection.marked_or_selected_entries,
            self._availability.explain_why_agent_cannot_be_ended,
        )

    @in_worker(OPENING)
    async def action_run_again(self) -> None:
        await lifecycle.restart_ended_agent(
            self._screen, self.selection.get_selected_entry_or_raise(), self.terminal_size
        )

    def action_interrupt(self) -> None:
        line = self.selection.get_selected_entry_or_raise()
        self._screen.start_worker(lambda: limits.interrupt_agent(self._screen, line))

    def action_continue_agents(self) -> None:
        line = self.selection.selected_entry
        identity = self.selection.identity
        self._screen.start_worker(lambda: limits.continue_stopped_agents(self._screen, line, identity))

    @in_worker(OPENING)
    async def action_account(self) -> None:
        await limits.change_agent_account(
            self._screen, self.selection.get_selected_entry_or_raise(), self.selection.identity
        )

    @in_worker(OPENING)
    async def action_set_up_project(self) -> None:
        await open_project_dialog(self._screen, *choose_start_folder(self.machine_state.dashboard, self.selection))

    def action_set_up_terminals(self) -> None:
        self._open_hook_or_push_setup(hooks=True)

    def action_set_up_phone(self) -> None:
        self._open_hook_or_push_setup(hooks=False)

    @in_worker(OPENING)
    async def _open_hook_or_push_setup(self, *, hooks: bool) -> None:
        if self.dashboard.home is None:
            self.machine_state.show_error("Nothing can be set up from this window")
        else:
            confirm_setup = set_up.confirm_hook_setup if hooks else set_up.confirm_push_setup
            await confirm_setup(self._screen.app, self.selection.selected_agent_machine_state)
