"""Decides whether the start form's text is one task or a list, and takes it to its plan."""

from typing import Any

from sot_tui.agents.permission_modes import SANDBOX
from sot_tui.base.errors import RefusedError
from sot_tui.fleet.planned import task_list
from sot_tui.screens.dialogs.confirm import ChoiceDialog, ConfirmDialog
from sot_tui.screens.dialogs.project import ask_if_due
from sot_tui.screens.planned.plan_dialog import PlanDialog, Unplanned
from sot_tui.screens.servers.sending import find_sent_project
lazy from sot_tui.engine.client import PlanTasks
lazy from sot_tui.screens.base_screen import BaseScreen


async def plan_from_form(screen: BaseScreen[Any], request: PlanTasks) -> str | Unplanned:
    """Ask whether the text is a list if that is unclear, and show its plan if it needs one.

    Returns the id of the planned task to select, `ONE_TASK` if the caller should start the text as one agent now, or
    `CANCELLED`. Raises RefusedError.
    """
    text = request.tasks[0].text
    machine = screen.machine_state
    path = task_list.parse_list_path(text)
    is_list = bool(path) or task_list.is_clearly_list(text)
    if not is_list and task_list.may_be_list(text):
        lines = (
            ("One task", "One agent gets the whole text"),
            ("Several", "You see how it is split before anything starts"),
        )
        dialog = ChoiceDialog(
            machine, "Is this one task, or several?", lines, "One task", "Several", focus_confirm=True
        )
        choice = await screen.push_screen_and_await_result(dialog)
        if not choice:
            return Unplanned.CANCELLED
        is_list = choice == 2
    if is_list:
        source = task_list.TaskList(path=path) if path else task_list.TaskList(text)
        try:
            listed = await _show_plan(screen, request.replace(tasks=(), source=source))
        except RefusedError as error:
            question = ConfirmDialog(
                machine, "This list cannot be planned. Make it one task?", (("Why", error.message),), "One task"
            )
            is_one_task = await screen.push_screen_and_await_result(question)
            listed = Unplanned.ONE_TASK if is_one_task else Unplanned.CANCELLED
        if listed is not Unplanned.ONE_TASK:
            return listed
    # A single task needs a plan only if it waits, if the engine has to follow it up, or to get the sandbox.
    if request.when.kind or request.tries or request.review or request.mode == SANDBOX:
        return await _show_plan(screen, request)
    return Unplanned.ONE_TASK


async def _show_plan(screen: BaseScreen[Any], request: PlanTasks) -> str | Unplanned:
    """Ask the project's open question, preview the plan and show it. The results are those of `plan_from_form`."""
    machine = screen.machine_state
    is_list = request.source is not None
    has_worktree = is_list or not request.in_place
    if (
        has_worktree
        and await ask_if_due(screen, machine, request.root, for_new_worktree=True, needs_check=True) is False
    ):
        return Unplanned.CANCELLED
    # A copy has neither the newest commits nor the list as it is now, so its own project is planned and sent.
    if has_worktree and (own_folder := await find_sent_project(machine, request.root)):
        request = request.replace(root=own_folder, machine=machine.name)
        machine = machine.dashboard.local
    plan = await machine.client.run_command(request.replace(preview=True))
    if not (plan.succeeded and (plan.tasks or (plan.reading and plan.reading.lines))):
        raise RefusedError(plan.message)
    if not screen.is_open:
        return Unplanned.CANCELLED
    return await screen.push_screen_and_await_result(PlanDialog(machine, request, plan, may_be_one=is_list))
