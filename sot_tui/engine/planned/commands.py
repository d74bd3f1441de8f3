"""Handlers for the commands that plan, change and cancel tasks, and the service that starts them."""

from __future__ import annotations

import os
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.agents import catalog
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.text import sanitize_line
from sot_tui.engine.client import (
    CancelTask,
    ChangeTask,
    CommandOutcome,
    EnterTask,
    EventTopic,
    PlanTasks,
    ResumeRow,
    TaskPlan,
)
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.conditions.judge import ConditionJudge
from sot_tui.engine.features import add_service
from sot_tui.engine.fleet_events import LogOnlyEvent
from sot_tui.engine.machines.caller_environments import CallerEnvironmentResolver
from sot_tui.engine.planned import stay_awake
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.rows import launch, planned_environment
from sot_tui.fleet.planned.task_file import FAILED, WAITING, StoredTask
from sot_tui.fleet.planned.task_list import begins_with_command, quote_command
from sot_tui.fleet.planned.values import (
    DOUBTS,
    MACHINE,
    TITLE_CHARS,
    PlannedTask,
    PlanWarning,
    check_limits,
    parse_tries,
)
from sot_tui.fleet.usage import UsagePlan

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Mapping

    from sot_tui.engine.core import EngineCore


@asynccontextmanager
async def _open_store(context: CommandContext) -> AsyncIterator[TaskStore]:
    store = context.get(TaskStore)
    try:
        async with store:
            yield store
    except (SotError, OSError) as error:
        raise RefusedError(describe_error(error)) from error


@command_handler(PlanTasks, rescan=False)
async def _plan_tasks(context: CommandContext, command: PlanTasks) -> TaskPlan:
    from sot_tui.engine.planned import obstacles, planning  # noqa: PLC0415  (not needed to draw the first list)

    core = context.core
    read_shell = context.get(CallerEnvironmentResolver).read_shell
    shell = await read_shell(command.asker, command.root, command.agent, preview=command.preview)
    environ = launch.choose_account(catalog.get_agent_definition(command.agent), shell.call.environ, command.account)
    async with _open_store(context) as store:
        if command.id in store.contents.plans:
            return TaskPlan(good=True, sentence="These tasks were already planned")
        parse_tries(str(command.tries))
        if command.time_limit is None:
            command = replace(command, time_limit=int(core.settings.config.get_seconds("time_limit")))
        login = _find_login_folder(command, environ)
        when = await context.get(ConditionJudge).resolve(
            command.when, plan=UsagePlan(command.agent, login), preview=command.preview
        )
        draft = await context.in_thread(
            partial(planning.draft_plan, core, environ, replace(command, when=when), store.contents)
        )
        if not (tasks := draft.tasks):
            return TaskPlan(command.preview, draft.why_empty, reading=draft.reading)
        check_limits([task.text for task in (*core.fleet.planned.values(), *tasks)])
        warnings = draft.warnings + await context.in_thread(partial(obstacles.list_obstacles, core, environ, tasks[0]))
        warnings += tuple(PlanWarning("shell", note, "Otherwise the tasks go without") for note in shell.notes)
        if not command.preview:
            if doubt := next((one for one in warnings if one.topic in DOUBTS), None):
                raise RefusedError(doubt.problem)
            pairs = zip(tasks, draft.keys, strict=True)
            stored = [StoredTask(task, login=login, size=command.size, keys=keys) for task, keys in pairs]
            with planned_environment.keep_environment(core.environ, shell.variables, stored) as kept:
                await store.save(*kept, plan=command.id)
            core.apply_event(LogOnlyEvent(EventTopic.ROW, f"planned {len(tasks)} in {tasks[0].project}"))
    stays_awake = await context.in_thread(partial(stay_awake.can_prevent_sleep, core.environ))
    survives_reboot = all(warning.topic != MACHINE for warning in warnings)
    how = (
        f"Up to {core.settings.config.values['max_working']} agents work at a time, and go on after a usage limit"
        f"{', an overload or a reboot' if survives_reboot else ' or an overload'}. "
        f"{'This machine is kept' if stays_awake else 'You must keep this machine'} awake. "
        "Nothing is merged."
    )
    if command.tries > 1:
        how += f" Each task has up to {command.tries} tries."
    if command.review:
        how += " After a pass, the task and its code go to the reviewer's provider."
    shown = tasks[command.shown - 1].text if 0 < command.shown <= len(tasks) else ""
    titled = tuple(task._replace(text=task.title) for task in tasks)
    return TaskPlan(True, how, titled, warnings, draft.reading, shown, tasks[0].time_limit)


def _find_login_folder(command: PlanTasks, environ: Mapping[str, str]) -> str:
    """Return what the agent's session will report as its account."""
    table = catalog.get_agent_definition(command.agent)
    folder = os.path.normpath(table.config_folder(environ))
    return "" if folder == os.path.normpath(table.config_folder({**environ, table.folder_variable: ""})) else folder


@command_handler(ChangeTask, rescan=False)
async def _change_task(context: CommandContext, command: ChangeTask) -> CommandOutcome:
    async with _open_store(context) as store:
        stored = store.require_unstarted(command.id)
        task = _replace_text(stored.task, command.text.strip() or stored.task.text)
        check_limits([one.text for one in {**context.core.fleet.planned, task.id: task}.values()])
        if command.when is not None:
            plan = UsagePlan(task.agent, stored.login)
            task = task._replace(when=await context.get(ConditionJudge).resolve(command.when, task.folder, plan))
        if not command.step:
            stored = stored._replace(stage=WAITING)
            task = task._replace(note="", is_held=False, held_since=0.0)
        # Tasks that need the user are listed elsewhere, so a move passes over them.
        order = [one for one in store.tasks.values() if one.task.id == task.id or _is_in_line(one)]
        positions = [one.task.position for one in order]
        del order[index := positions.index(task.position)]
        order.insert(min(len(order), max(0, index + command.step)), stored._replace(task=task))
        pairs = zip(order, positions, strict=True)
        await store.save(*(one._replace(task=one.task._replace(position=position)) for one, position in pairs))
    return CommandOutcome(good=True)


def _replace_text(task: PlannedTask, text: str) -> PlannedTask:
    """The title follows an edited first line. A text is a command only if it was confirmed as one."""
    is_same_line = text.partition("\n")[0] == task.text.partition("\n")[0]
    title = (
        task.list_title if is_same_line or not task.list_title else sanitize_line(text.partition("\n")[0], TITLE_CHARS)
    )
    return task._replace(text=text if begins_with_command(task.text) else quote_command(text), list_title=title)


def _is_in_line(stored: StoredTask) -> bool:
    return stored.stage == WAITING and not stored.task.held_since


@command_handler(CancelTask, log=EventTopic.ROW, rescan=False)
async def _cancel_task(context: CommandContext, command: CancelTask) -> CommandOutcome:
    async with _open_store(context) as store:
        task = store.require_unstarted(command.id).task
        waiting = (one.task for one in store.tasks.values() if one.stage in {WAITING, FAILED})
        ids = [other.id for other in waiting if other.is_in_list_of(task)] if command.whole_list else [task.id]
        await store.save(removed=ids)
    what = f"{len(ids)} planned tasks" if ids[1:] else f"the planned task {task.listed_as}"
    return CommandOutcome(good=True, sentence=f"Cancelled {what}")


@command_handler(EnterTask, rescan=False)
async def _enter_task(context: CommandContext, command: EnterTask) -> CommandOutcome:
    if (row := context.core.fleet.rows.get(command.row)) and row.last_session:
        outcome = await context.run_command(ResumeRow(command.row))
        if not outcome.good:
            return outcome
    async with _open_store(context) as store:
        await store.mark_entered(command.row)
    return CommandOutcome(good=True)


async def _run_planned_tasks(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    store = core.get(TaskStore)
    async with store:
        mark_healthy()
    await store.has_had_tasks.wait()
    from sot_tui.engine.planned.scheduler import TaskScheduler  # noqa: PLC0415  (as above)

    await TaskScheduler(core).run(mark_healthy)


async def _enforce_time_limits(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    mark_healthy()
    await core.get(TaskStore).has_had_tasks.wait()
    from sot_tui.engine.planned.time_limits import TimeLimits  # noqa: PLC0415  (as above)

    await TimeLimits(core).run(mark_healthy)


async def _stop_finished_agents(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    mark_healthy()
    await core.get(TaskStore).has_had_tasks.wait()
    from sot_tui.engine.planned.resting import FinishedAgentStopper  # noqa: PLC0415  (as above)

    await FinishedAgentStopper(core).run(mark_healthy)


add_service("planned tasks", _run_planned_tasks)
add_service("time limits", _enforce_time_limits)
add_service("finished tasks", _stop_finished_agents)
