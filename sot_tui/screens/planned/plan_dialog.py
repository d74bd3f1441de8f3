"""Shows a plan and what would stop it, and stores it once the user agrees."""

from __future__ import annotations

import os
from dataclasses import replace
from enum import Enum, auto
from typing import TYPE_CHECKING

from sot_tui.agents import catalog
from sot_tui.base.errors import RefusedError, UsageError
from sot_tui.engine.client import CreateRow, OpenShell, PlanTasks
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.planned.conditions import format_condition
from sot_tui.fleet.planned.task_list import looks_like_task_list, parse_task_list
from sot_tui.fleet.planned.values import MODE, TRUST, check_limits
from sot_tui.screens import show
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.dialogs.project import ask_if_due

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.engine.client import TaskPlan
    from sot_tui.fleet.planned.values import PlanWarning
    from sot_tui.screens.base_screen import BaseScreen

_YES, _OTHER = 1, 2


class Unplanned(Enum):
    """Why the form's task was not planned."""

    CANCELLED = auto()
    STARTS_NOW = auto()
    """It is one ordinary task."""


async def plan_from_form(screen: BaseScreen[Any], request: PlanTasks) -> str | Unplanned:
    """Plan the request's one text, as several tasks if it is a list. Return the id to select. Raises RefusedError."""
    text, outcome = request.tasks[0].text, Unplanned.STARTS_NOW
    if looks_like_task_list(text):
        try:
            listed = await _confirm_and_plan(screen, replace(request, tasks=tuple(parse_task_list(text))), "One task")
        except (UsageError, RefusedError) as error:
            lines = (("Why", error.message),)
            dialog = ConfirmDialog(
                screen.window_state, "This list cannot be planned. Make it one task?", lines, "One task"
            )
            listed = outcome if await screen.push_screen_and_await_result(dialog) else Unplanned.CANCELLED
        if listed is not outcome:
            return listed
    return await _confirm_and_plan(screen, request) if request.when.kind or request.tries or request.review else outcome


async def _confirm_and_plan(screen: BaseScreen[Any], request: PlanTasks, alternative: str = "") -> str | Unplanned:
    machine, count = screen.window_state, show.pluralize(len(request.tasks), "task")
    check_limits([task.text for task in request.tasks])
    has_worktree = not request.in_place or len(request.tasks) > 1
    if (
        has_worktree
        and await ask_if_due(screen, machine, request.root, for_new_worktree=True, needs_check=True) is False
    ):
        return Unplanned.CANCELLED
    plan = await _send(screen, replace(request, preview=True))
    if not screen.is_open:
        return Unplanned.CANCELLED
    lines = [("Warning", f"{one.problem}. {_describe_remedy(one, request)}") for one in plan.warnings]
    lines.append(("How", plan.sentence))
    numbers = {task.folder: str(number) for number, task in enumerate(plan.tasks, 1)}
    for task in plan.tasks:
        when = task.when._replace(name=numbers.get(task.when.folder, task.when.name))
        lines.append((numbers[task.folder], f"{task.title} ({format_condition(when, machine.now())})"))
    question = f"Plan {count} in {os.path.basename(plan.tasks[0].project)}?"
    dialog = ConfirmDialog(machine, question, tuple(lines), "Plan", alternative, focus_confirm=True)
    if (choice := await screen.push_screen_and_await_result(dialog)) != _YES:
        return Unplanned.STARTS_NOW if choice == _OTHER else Unplanned.CANCELLED
    if detour := await _offer_to_settle_trust(screen, request, plan):
        return detour
    first = (await _send(screen, request)).tasks[0].id
    machine.form = None
    await machine.poll_briefly_until_true(lambda: first in machine.fleet.planned)
    machine.show_success(f"Planned {count}. They need no open dashboard" if request.tasks[1:] else "Planned the task")
    return first


async def _offer_to_settle_trust(screen: BaseScreen[Any], request: PlanTasks, plan: TaskPlan) -> str | Unplanned:
    """Offer to open the agent at its own question of trust, which we never answer. Return "" to go on planning."""
    machine, warning = screen.window_state, next((one for one in plan.warnings if one.topic == TRUST), None)
    if warning is None:
        return ""
    way_back = f"then press {key_label_for('new_agent')}: your tasks are kept in the form"
    lines = (("Open it", f"Answer it once for all worktrees, {way_back}"), ("Plan anyway", "Each task may stop there"))
    dialog = ConfirmDialog(machine, warning.problem, lines, "Open it", "Plan anyway", focus_confirm=True)
    if (choice := await screen.push_screen_and_await_result(dialog)) != _YES:
        return "" if choice else Unplanned.CANCELLED
    start = CreateRow("", plan.tasks[0].project, request.agent, account=request.account, size=request.size)
    result = await machine.client.run_command(replace(start, arguments=request.arguments or ()))
    if not result.good:
        result = await machine.client.run_command(OpenShell(start.root, request.size))
        way_back = f"after you run {request.agent} in this shell; {way_back}"
    if not result.good:
        raise RefusedError(result.sentence)
    await machine.wait_until_terminal_listed(result.row)
    machine.show_success(f"Answer its question, {way_back}")
    return make_terminal_agent_id(result.row)


async def _send(screen: BaseScreen[Any], request: PlanTasks) -> TaskPlan:
    plan = await screen.window_state.client.run_command(request)
    if not (plan.good and plan.tasks):
        raise RefusedError(plan.sentence)
    return plan


def _describe_remedy(warning: PlanWarning, request: PlanTasks) -> str:
    if warning.topic == TRUST:
        return "You can answer it in the next step"
    if warning.topic == MODE:
        modes = [
            name for name, _ in catalog.get_agent_definition(request.agent).start_modes[:1] if name != request.mode
        ]
        return f'Cancel and choose the Mode "{modes[0]}", or change its settings' if modes else "Check its own settings"
    return warning.remedy or f"To set it up, press {key_label_for('set_up_project')} in the list"
