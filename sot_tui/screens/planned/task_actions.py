"""What the list's keys do on a planned task's line: edit it, start it now, move it or cancel it."""

from collections.abc import Sequence

from sot_tui.base.plurals import pluralize
from sot_tui.engine.client import CancelTask, ChangeTask
from sot_tui.fleet.planned.conditions import NOW
from sot_tui.screens.dialogs.confirm import ConfirmDialog, Dangerous
from sot_tui.screens.planned.edit_dialog import EditTaskDialog
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.fleet.planned.values import PlannedTask
lazy from sot_tui.screens.base_screen import BaseScreen
lazy from sot_tui.screens.window_state import MachineState


async def run_action(screen: BaseScreen[None], name: str, lines: Sequence[AgentListEntry]) -> None:
    """Run one of `wording.ACTION_LABELS` on planned tasks. Only "end" takes several."""
    tasks = [
        (screen.machine_state.dashboard.get_machine(line), task) for line in lines if (task := line.agent.planned_task)
    ]
    machine, task = tasks[0]
    if name == "end":
        await _cancel(screen, tasks)
    elif name == "run_again":
        await _start_now(screen, machine, task)
    elif name in {"move_up", "move_down"}:
        outcome = await machine.client.run_command(ChangeTask(task.id, step=-1 if name == "move_up" else 1))
        machine.show_command_result(outcome)
    else:
        await screen.push_screen_and_await_result(EditTaskDialog(machine, task))


async def _start_now(screen: BaseScreen[None], machine: MachineState, task: PlannedTask) -> None:
    facts = [("Task", task.title), ("Instead of", task.describe_wait(machine.now()))]
    if task.when.folder:
        facts.append(("Base", f"{task.base or 'Its folder'}, without any unmerged work of {task.when.name}"))
    dialog = ConfirmDialog(machine, f"Start {task.listed_as} now?", tuple(facts), "Start", focus_confirm=True)
    if await screen.push_screen_and_await_result(dialog):
        outcome = await machine.client.run_command(ChangeTask(task.id, when=NOW))
        machine.show_success_or_error(outcome, f"Starting {task.listed_as}")


async def _cancel(screen: BaseScreen[None], tasks: Sequence[tuple[MachineState, PlannedTask]]) -> None:
    facts = [("Task", task.title) for _, task in tasks]
    ids = {task.id for _, task in tasks}
    for machine, task in tasks:
        followers = (other for other in machine.fleet.planned_tasks.values() if other.when.folder == task.folder)
        facts += [("Needed by", other.listed_as) for other in followers if other.id not in ids]
    machine, first = tasks[0]
    count = pluralize(len(tasks), "planned task")
    # For a single task, offer to remove the whole list that it belongs to.
    listed = sum(other.is_in_list_of(first) for other in machine.fleet.planned_tasks.values()) if len(tasks) == 1 else 0
    whole = Dangerous(f"Whole list of {listed}") if listed > 1 else ""
    dialog = ConfirmDialog(screen.machine_state, f"Remove {count}?", tuple(facts), Dangerous("Remove"), whole)
    choice = await screen.push_screen_and_await_result(dialog)
    if choice:
        outcomes = [await machine.client.run_command(CancelTask(task.id, choice == 2)) for machine, task in tasks]
        count = pluralize(listed, "planned task") if choice == 2 else count
        worst = min(outcomes, key=lambda outcome: outcome.succeeded)
        screen.machine_state.show_success_or_error(worst, f"Removed {count}")
