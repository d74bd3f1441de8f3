"""Where an open plan's tasks will run, and what is asked when the user chooses a server."""

import os
from collections.abc import Callable
from typing import Any

from sot_tui.base.records import Record
from sot_tui.engine.client import CompareWithClone, LocateCopy, PlanTasks, ReadProjectQuestion, TaskPlan
from sot_tui.screens.dialogs.project import ask_if_due, open_project_dialog
from sot_tui.screens.merges.target_picker import MachinePicker
from sot_tui.screens.servers import sending
lazy from sot_tui.fleet.planned.warnings.values import PlanWarning
lazy from sot_tui.git.working_copy.values import ProjectQuestion
lazy from sot_tui.screens.base_screen import BaseScreen
lazy from sot_tui.screens.window_state import MachineState


class PlanLocation(Record):
    """The machine on which a plan's tasks run, and their folder there."""

    machine: MachineState
    root: str


def find_location(asked: MachineState, request: PlanTasks, plan: TaskPlan) -> PlanLocation:
    """`asked` is the machine whose engine gets the request. It passes on one that names a server."""
    server = asked.dashboard.machines.get(request.machine) if request.machine and plan.tasks else None
    return PlanLocation(server, plan.tasks[0].root) if server else PlanLocation(asked, request.root)


def list_servers(asked: MachineState, plan: TaskPlan) -> list[str]:
    """List the machines to which a plan could be sent. Only a project of this machine can be, and only to worktrees."""
    can_be_sent = not asked.name and all(task.has_worktree for task in plan.tasks)
    return [name for name in asked.dashboard.machines if name] if can_be_sent else []


async def choose_machine(screen: BaseScreen[Any], servers: list[str], current: str) -> str | None:
    """Return a server's name, "" for this machine, or None if the user goes back. With one server, nothing is asked."""
    if len(servers) == 1:
        return "" if current else servers[0]
    chosen: str | None = await screen.push_screen_and_await_result(MachinePicker(screen.machine_state, servers))
    return chosen


async def prepare_server(screen: BaseScreen[Any], request: PlanTasks, show_step: Callable[[str], None]) -> bool:
    """Ask what the request's server needs before its plan. Return False if the user goes back. Raises RefusedError."""
    folder = await sending.prepare_copy(screen, LocateCopy(request.root, request.machine, request.base), show_step)
    server = screen.dashboard.machines.get(request.machine)
    if folder is None or server is None:
        return False
    own = await _read_own_question(screen, request)
    answer = await ask_if_due(screen, server, folder, for_new_worktree=True, needs_check=True, own=own)
    return answer is not False


async def offer_own_settings(screen: BaseScreen[Any], request: PlanTasks, location: PlanLocation) -> None:
    """Ask whether the project's copy may have the settings that the project has here."""
    await open_project_dialog(screen, location.machine, location.root, own=await _read_own_question(screen, request))


async def _read_own_question(screen: BaseScreen[Any], request: PlanTasks) -> ProjectQuestion | None:
    result = await screen.dashboard.local.client.run_command(ReadProjectQuestion(request.root))
    return result.question


async def compare_with_own_project(asked: MachineState, request: PlanTasks, plan: TaskPlan) -> tuple[PlanWarning, ...]:
    """Say what a server's own folder lacks, if it is a clone of the project in which the dashboard was started."""
    if not (asked.name and plan.tasks and plan.tasks[0].has_worktree):
        return ()
    task = plan.tasks[0]
    query = CompareWithClone(os.getcwd(), asked.name, task.project, task.base)
    if request.source and request.source.path:
        path = os.path.join(task.root, request.source.path).removeprefix(f"{task.project}/")
        query = query.replace(list_path=path)
    return (await asked.dashboard.local.client.run_command(query)).warnings
