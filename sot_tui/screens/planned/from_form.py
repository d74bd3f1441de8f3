"""Decides whether the start form's text is one task or a list, and takes it to its plan."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from sot_tui.base.errors import RefusedError
from sot_tui.fleet.planned import task_list
from sot_tui.screens.dialogs.confirm import ChoiceDialog, ConfirmDialog
from sot_tui.screens.dialogs.project import ask_if_due
from sot_tui.screens.planned.plan_dialog import PlanDialog, Unplanned

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.engine.client import PlanTasks
    from sot_tui.screens.base_screen import BaseScreen


async def plan_from_form(screen: BaseScreen[Any], request: PlanTasks) -> str | Unplanned:
    """Return the id to select, or `ONE_TASK` for a task that starts now. Raises RefusedError."""
    text, machine, outcome = request.tasks[0].text, screen.window_state, Unplanned.ONE_TASK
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
        if not (choice := await screen.push_screen_and_await_result(dialog)):
            return Unplanned.CANCELLED
        is_list = choice == 2
    if is_list:
        source = task_list.TaskList(path=path) if path else task_list.TaskList(text)
        try:
            listed = await _show_plan(screen, replace(request, tasks=(), source=source))
        except RefusedError as error:
            question = ConfirmDialog(
                machine, "This list cannot be planned. Make it one task?", (("Why", error.message),), "One task"
            )
            listed = outcome if await screen.push_screen_and_await_result(question) else Unplanned.CANCELLED
        if listed is not outcome:
            return listed
    return await _show_plan(screen, request) if request.when.kind or request.tries or request.review else outcome


async def _show_plan(screen: BaseScreen[Any], request: PlanTasks) -> str | Unplanned:
    machine, is_list = screen.window_state, request.source is not None
    has_worktree = is_list or not request.in_place
    if (
        has_worktree
        and await ask_if_due(screen, machine, request.root, for_new_worktree=True, needs_check=True) is False
    ):
        return Unplanned.CANCELLED
    plan = await machine.client.run_command(replace(request, preview=True))
    if not (plan.good and (plan.tasks or (plan.reading and plan.reading.lines))):
        raise RefusedError(plan.sentence)
    if not screen.is_open:
        return Unplanned.CANCELLED
    return await screen.push_screen_and_await_result(PlanDialog(machine, request, plan, may_be_one=is_list))
