"""Starts an agent or a shell in the selected agent's project, or runs an ended agent again."""

import os
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from sot_tui.base.paths import home_folder, split_worktree_path
from sot_tui.engine.client import GetResumeCommand, OpenShell, ResumeCommandLine, ResumeRow
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.values.states import State
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.list import wording
from sot_tui.screens.list.focus.terminal_focus import TerminalFocusController, TerminalLeaveDestination
from sot_tui.screens.start_form.dialog import StartAgentDialog
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.fleet.values.terminals import RowSnapshot
lazy from sot_tui.git.status import GitStatus
lazy from sot_tui.screens.base_screen import BaseScreen
lazy from sot_tui.screens.list.selection import AgentSelection
lazy from sot_tui.screens.window_state import DashboardState, MachineState


async def start_agent(
    screen: BaseScreen[None], selection: AgentSelection, size: tuple[int, int], machine: MachineState | None = None
) -> None:
    """Open the "Start an agent" form, and then select the new agent.

    It proposes the folder in which the dashboard was opened, until the user selects an agent.
    """
    dashboard = screen.machine_state.dashboard
    default_machine = machine or dashboard.get_machine(None)
    is_picked = selection.picked_key == selection.selected_entry_key
    if is_picked or default_machine.name or not _is_opened_in_project():
        dialog = StartAgentDialog(*choose_start_folder(dashboard, selection, machine), size)
    else:
        dialog = StartAgentDialog(default_machine, "", size)
    started = await screen.push_screen_and_await_result(dialog)
    if started:
        selection.select_entry(dialog.machine_state.prefix_key_with_machine(started))


def _is_opened_in_project() -> bool:
    """Return False for the home folder and those above it, where a new window opens without the user's choice."""
    try:
        return not Path(home_folder(os.environ)).resolve().is_relative_to(Path.cwd())
    except OSError:  # the working directory was deleted
        return False


async def open_shell(
    dashboard: DashboardState,
    line: AgentListEntry,
    focus: TerminalFocusController,
    size: tuple[int, int],
    return_to_round: Callable[[], None] | None = None,
) -> None:
    """Open a shell in an agent's folder, and focus it."""
    agent = line.agent
    origin = TerminalLeaveDestination(line=line.identity, return_to_round=return_to_round)
    row = agent.row
    # From a side shell, the new shell opens beside the same agent.
    beside = (row.beside or row.id) if row else agent.work_folder
    await _enter_new_shell(dashboard.get_machine(line), OpenShell(beside, size), focus, origin)


async def open_shell_for_selection(
    dashboard: DashboardState, selection: AgentSelection, focus: TerminalFocusController, size: tuple[int, int]
) -> None:
    """Open a shell in the selected agent's folder. Without one, open it in the project."""
    line = selection.selected_entry
    if line and _has_own_folder(line):
        await open_shell(dashboard, line, focus, size)
        return
    machine, folder = choose_start_folder(dashboard, selection)
    command = OpenShell(folder or _find_default_folder(machine), size)
    await _enter_new_shell(machine, command, focus, TerminalLeaveDestination())


def _has_own_folder(line: AgentListEntry) -> bool:
    agent = line.agent
    return not (agent.is_user or agent.planned_task) and bool(agent.row or agent.root)


def _find_default_folder(machine: MachineState) -> str:
    """Return the folder in which the dashboard was opened, or on another machine the home folder."""
    if not machine.name:
        with suppress(OSError):  # the working directory was deleted
            return os.getcwd()
    return machine.fleet.user_home or "/"


async def _enter_new_shell(
    machine_state: MachineState, command: OpenShell, focus: TerminalFocusController, origin: TerminalLeaveDestination
) -> None:
    outcome = await machine_state.client.run_command(command)
    if outcome.succeeded and outcome.row in machine_state.fleet.rows:
        focus.enter_shell(machine_state.prefix_key_with_machine(make_terminal_agent_id(outcome.row)), origin)
    else:
        # What the user typed ahead was meant for the shell, and must not act on the list.
        focus.ignore_keys_until_typing_stops()
        machine_state.show_error(outcome.message)


async def restart_ended_agent(
    screen: BaseScreen[None], line: AgentListEntry, size: Callable[[], tuple[int, int]]
) -> None:
    """Restart an agent that has ended. The user first confirms any other command, or a change of its variables.

    `size` is called afterwards for the terminal size, because the window may be resized during the confirmation.
    """
    machine_state = screen.machine_state.dashboard.get_machine(line)
    row = line.agent.row
    if row:
        command = await machine_state.client.run_command(GetResumeCommand(row.id))
        if command.error:
            machine_state.show_error(f"{line.caption}: {command.error}")
            return
        if command.obstacle or not row.is_agent:
            dialog = _build_restart_dialog(machine_state, line.caption, row, command)
            if not await screen.push_screen_and_await_result(dialog):
                return
        resume = ResumeRow(row.id, size(), accepted=command.obstacle)
        await machine_state.run_and_report(resume, f"{line.caption} is running again")


def _build_restart_dialog(
    machine_state: MachineState, caption: str, row: RowSnapshot, command: ResumeCommandLine
) -> ConfirmDialog:
    title = f"Run {caption} again?"
    folder = ("Folder", row.folder or row.root)
    if not command.obstacle:
        facts = (("Command", command.text), folder, ("Last run", wording.describe_how_agent_exited(row)))
        return ConfirmDialog(machine_state, title, facts, "Run", focus_confirm=True)
    warnings = (
        ("Held", command.obstacle),
        ("Unknown", "Whether the agent, or a command that it runs, uses these variables"),
        ("Risk", "If they choose its account or provider, its conversation may go to another"),
        ("Instead", "Export the same values in a shell, open sot-tui there, and run it again"),
        folder,
    )
    return ConfirmDialog(machine_state, title, warnings, "Run anyway")


def choose_start_folder(
    dashboard: DashboardState, selection: AgentSelection, machine: MachineState | None = None
) -> tuple[MachineState, str]:
    """Return the machine and project folder of the selected agent, to propose for a new one.

    An empty folder means that the form should use its default. If `machine` is given, that machine is always returned,
    and the folder is empty unless the selected agent runs on it.
    """
    entry = selection.selected_entry
    machine = machine or dashboard.get_machine(entry)
    if entry is None or dashboard.get_machine(entry) is not machine:
        return machine, ""
    if entry.state is State.YOU or not entry.agent.is_local:
        return machine, ""
    if entry.agent.planned_task:
        return machine, entry.agent.planned_task.root
    return machine, _find_main_checkout(entry.agent.root, machine.fleet.git.get(entry.agent.root))


def _find_main_checkout(folder: str, status: GitStatus | None) -> str:
    """Return the main checkout of the repository if `folder` is in one of its worktrees, and otherwise `folder`."""
    main = split_worktree_path(folder)[1]
    if status is not None:
        parent, name = os.path.split(status.common)
        if name == ".git" and parent != status.top:
            return parent
        if status.common == f"{main}.git":  # a bare clone has no main checkout
            return folder
    return main or folder
