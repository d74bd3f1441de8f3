"""Handlers for the commands that plan, change and cancel tasks, and the service that starts them."""

from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial

from sot_tui.agents import catalog, permission_modes
from sot_tui.agents.prompts.syntax import list_attachments
from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.base.config import SettingSource
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.text import sanitize_line
from sot_tui.engine.checks.base_trial import BaseTrials
from sot_tui.engine.client import (
    CancelTask,
    ChangeTask,
    CommandOutcome,
    CountTrials,
    EnterTask,
    EventTopic,
    PlanTasks,
    ResumeRow,
    TaskPlan,
    TrialCount,
)
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.features import add_service
from sot_tui.engine.fleet_events import LogOnlyEvent
from sot_tui.engine.outcomes.tracker import OutcomeTracker
from sot_tui.engine.planned import stay_awake
from sot_tui.engine.planned.judge import ConditionJudge
from sot_tui.engine.planned.proposals import ProposalStore
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.servers.copy_check import CopyCheck
from sot_tui.engine.servers.launcher import run_in_worker
from sot_tui.engine.servers.worker_jobs import ForwardPlan
from sot_tui.engine.terminals.environment import kept_environment, planned_environment
from sot_tui.fleet.planned.task_file import FAILED, WAITING, StoredTask
from sot_tui.fleet.planned.task_list import begins_with_command, quote_command
from sot_tui.fleet.planned.values import TITLE_CHARS, PlannedTask, check_limits, parse_tries
from sot_tui.fleet.planned.warnings import machine as machine_warnings
from sot_tui.fleet.planned.warnings.agents import BROKEN_SANDBOX
from sot_tui.fleet.planned.warnings.lists import is_doubt
from sot_tui.fleet.usage import UsagePlan
from sot_tui.spawn import start_defaults
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.planned import agent_choice, obstacles, offline, planning, usual_way
lazy from sot_tui.engine.planned.agent_choice import AgentChoice
lazy from sot_tui.engine.planned.planning import DraftPlan
lazy from sot_tui.engine.planned.resting import FinishedAgentStopper
lazy from sot_tui.engine.planned.scheduler import TaskScheduler
lazy from sot_tui.engine.planned.time_limits import TimeLimits
lazy from sot_tui.engine.planned.trials import agents, base
lazy from sot_tui.engine.planned.trials.agents import AgentTrials
lazy from sot_tui.fleet.planned.proposals import Proposal
lazy from sot_tui.fleet.planned.warnings.values import PlanWarning
lazy from sot_tui.hooks.task_briefing import build_briefing
lazy from sot_tui.servers import links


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
    """Draft a plan and return it with its warnings. Unless it is a preview, also store its tasks, all or none.

    A warning that needs the user's decision refuses a real plan, and is only shown in a preview.
    """
    if command.machine and not command.proposal:
        return await _plan_on_server(context, command)
    core = context.core
    trials = context.get(agents.AgentTrials)
    shells = await usual_way.read_shells(context, command, agent_choice.list_requested_agents(command))
    calls = {key: shell.call for key, shell in shells.items()}
    shell = shells[command.agent]
    environ = agent_choice.choose_environment(command, command.agent, shell.call)
    if command.source is not None:
        await _refresh_earlier_tasks(context, command)
    async with _open_store(context) as store:
        if command.id in store.contents.plans:
            return TaskPlan(succeeded=True, message="These tasks were already planned")
        proposal = await context.get(ProposalStore).check_request(command) if command.proposal else None
        parse_tries(str(command.tries))
        command = _with_time_limit(core, command)
        account = UsagePlan(command.agent, agent_choice.find_login_folder(command.agent, environ))
        when = await context.get(ConditionJudge).resolve(command.when, plan=account, preview=command.preview)
        draft = await context.in_thread(
            partial(planning.draft_plan, core, environ, command.replace(when=when), store.contents)
        )
        if not draft.tasks:
            return TaskPlan(command.preview, draft.why_empty, reading=draft.reading)
        check_limits([task.text for task in (*core.fleet.planned_tasks.values(), *draft.tasks)])
        project = draft.tasks[0].project
        usual = command.usual_way or await usual_way.find_usual_way(context, command, project, shells, proposal)
        choice = await context.in_thread(partial(agent_choice.AgentChoice, core.home, command, calls, project, usual))
        stored = choice.assign(draft.tasks, draft.lines)
        warnings = await context.in_thread(partial(_list_warnings, core, draft, choice, stored))
        warnings += tuple(map(machine_warnings.warn_of_shell, shell.notes))
        if not command.preview:
            _refuse_for(warnings, is_doubt, BROKEN_SANDBOX.covers)
        report = await base.examine_base(context, command, draft.tasks[0], choice)
        if not (command.preview or report.holds_plan):
            _refuse_for(report.warnings, BROKEN_SANDBOX.covers)
            await context.in_thread(choice.remember_mode)
            completed = _complete_tasks(core, command, draft, stored)
            await _save_with_environment(context, store, shell.variables.environ, completed, plan=command.id)
            await _record_plan(core, draft.tasks, proposal)
        elif command.try_agent in choice.agents:
            _refuse_for(warnings, BROKEN_SANDBOX.covers)
            if trial := await context.in_thread(trials.draft_task, command, choice):
                await _save_with_environment(context, store, shell.variables.environ, [trial])
        if draft.tasks[0].has_worktree:
            trials.retire_old_failures(project, report.subject)
            warnings = (*report.warnings, *warnings, *trials.list_warnings(project, choice))
        running_trials = len(trials.list_running(project)) + report.is_on_trial
    await context.in_thread(_remember_machine, core, command, project)
    tasks = [one.task for one in stored]
    shown = tasks[command.shown - 1] if 0 < command.shown <= len(tasks) else None
    return TaskPlan(
        succeeded=True,
        message=await _describe_night(context, command, warnings, list(choice.agents)),
        tasks=tuple(task.replace(text=task.title) for task in tasks),
        warnings=warnings,
        reading=draft.reading,
        shown_text=shown.text if shown else "",
        shown_briefing=await context.in_thread(_build_briefing, shown, tasks) if shown else None,
        time_limit=tasks[0].time_limit_secs,
        is_time_limit_set=core.settings.config.sources["time_limit"] is not SettingSource.DEFAULT,
        agents=tuple(choice.agents.values()),
        installed_agents=choice.installed,
        can_allow_check=choice.can_allow_check,
        base=report.description,
        running_trials=running_trials,
        is_waiting=report.holds_plan,
        last_machine=await context.in_thread(_read_last_machine, core, command, project),
    )


async def _refresh_earlier_tasks(context: CommandContext, command: PlanTasks) -> None:
    """Learn what has become of the lines that ran before, here or on a server."""
    await context.get(OutcomeTracker).catch_up()
    await context.get(CopyCheck).refresh_server_tasks(command)


async def _record_plan(core: EngineCore, tasks: Sequence[PlannedTask], proposal: Proposal | None) -> None:
    core.apply_event(LogOnlyEvent(EventTopic.ROW, f"planned {len(tasks)} in {tasks[0].project}"))
    if proposal:
        await core.get(ProposalStore).record_plan(proposal, tasks)


def _with_time_limit(core: EngineCore, command: PlanTasks) -> PlanTasks:
    if command.time_limit is not None:
        return command
    return command.replace(time_limit=int(core.settings.config.get_seconds("time_limit")))


async def _save_with_environment(
    context: CommandContext, store: TaskStore, environ: Mapping[str, str], tasks: list[StoredTask], plan: str = ""
) -> None:
    record = await context.in_thread(kept_environment.record_environment, context.home, environ, tasks[0].task.root)
    with planned_environment.keep_environment(context.environ, environ, record, tasks) as kept:
        await store.save(*kept, plan=plan)


def _complete_tasks(
    core: EngineCore, command: PlanTasks, draft: DraftPlan, stored: Sequence[StoredTask]
) -> list[StoredTask]:
    """Add what only a stored task needs."""
    last_turn = TurnMark(core.fleet.last_turn_number)
    pairs = zip(stored, draft.keys, strict=True)
    return [task.replace(size=command.size, keys=keys, planned_after=last_turn) for task, keys in pairs]


async def _plan_on_server(context: CommandContext, command: PlanTasks) -> TaskPlan:
    """Read the list here, and have the machine that the command names make the plan."""
    if command.in_place and command.source is None:
        raise RefusedError("a task for another machine needs a new worktree")
    core = context.core
    await context.get(OutcomeTracker).catch_up()
    async with _open_store(context) as store:
        draft = await context.in_thread(partial(planning.draft_plan, core, core.environ, command, store.contents))
    if not draft.tasks:
        return TaskPlan(command.preview, draft.why_empty, reading=draft.reading)
    tasks = tuple(task.replace(text=task.title) for task in draft.tasks)
    here = TaskPlan(succeeded=True, message="", tasks=tasks, warnings=draft.warnings, reading=draft.reading)
    shells = await usual_way.read_shells(context, command, agent_choice.list_requested_agents(command))
    forwarded = command.replace(
        usual_way=await usual_way.find_usual_way(context, command, tasks[0].project, shells, None),
        root=tasks[0].root,
        source=draft.source,
        earlier_lines=draft.earlier_lines,
        attach_files=False,
        attachment_notes=draft.attachment_notes,
    )
    tags = sorted({attachment.tag for task in draft.tasks for attachment in list_attachments(task.text)})
    plan = await run_in_worker(context, TaskPlan, command.caller_pid, ForwardPlan(forwarded, here, tuple(tags)))
    await context.in_thread(_remember_machine, core, command, tasks[0].project)
    return plan


def _remember_machine(core: EngineCore, command: PlanTasks, project: str) -> None:
    if command.source is not None and not command.preview:
        with suppress(SotError):  # the list is planned all the same
            start_defaults.save_machine_choice(core.home, core.environ, project, command.machine)


def _read_last_machine(core: EngineCore, command: PlanTasks, project: str) -> str:
    if command.source is not None:
        with suppress(SotError):  # it is only a default, and the plan shows its machine
            name = start_defaults.read_start_defaults(core.home, core.environ, project).machine
            machine = links.find_present_machine(core.environ, name) if name else None
            return machine.name if machine else ""
    return ""


def _refuse_for(warnings: Sequence[PlanWarning], *refusals: Callable[[PlanWarning], bool]) -> None:
    for is_refusal in refusals:
        for warning in filter(is_refusal, warnings):
            raise RefusedError(warning.problem)


@command_handler(CountTrials, rescan=False)
async def _count_trials(context: CommandContext, command: CountTrials) -> TrialCount:
    base = context.get(BaseTrials).latest.get(command.project)
    is_base_on_trial = base is not None and base.result is None
    return TrialCount(len(context.get(AgentTrials).list_running(command.project)) + is_base_on_trial)


def _build_briefing(task: PlannedTask, tasks: Sequence[PlannedTask]) -> str:
    return build_briefing(task, has_siblings=len(tasks) > 1)


def _list_warnings(
    core: EngineCore, draft: DraftPlan, choice: AgentChoice, stored: Sequence[StoredTask]
) -> tuple[PlanWarning, ...]:
    task = draft.tasks[0]
    sandboxed = [one.task for one in stored if choice.agents[one.task.agent].mode == permission_modes.SANDBOX]
    warnings = [*draft.warnings, *choice.warnings, *offline.list_warnings(sandboxed)]
    for key, agent in choice.agents.items():
        warnings += obstacles.list_questions(agent, choice.environments[key], task.project)
    return (*warnings, *obstacles.list_obstacles(core, task))


async def _describe_night(
    context: CommandContext, command: PlanTasks, warnings: Sequence[PlanWarning], agents: Sequence[str]
) -> str:
    core = context.core
    stays_awake = await context.in_thread(partial(stay_awake.can_prevent_sleep, core.environ))
    survives_reboot = not any(map(machine_warnings.MACHINE.covers, warnings))
    places = core.settings.config.values["max_working"]
    pace = f"Up to {places} agents work at a time, and go on"
    if places == 1:
        pace = "One agent works at a time, and goes on"
    text = (
        f"{pace} after a usage limit"
        f"{', an overload or a reboot' if survives_reboot else ' or an overload'}. "
        f"{'This machine is kept' if stays_awake else 'You must keep this machine'} awake. "
        f"{_describe_allowance(agents)}Nothing is merged."
    )
    if command.review:
        text += " After a pass, the task and its code go to the reviewer's provider."
    return text


def _describe_allowance(agents: Sequence[str]) -> str:
    """Return the sentence about messages that need no approval, with a space after it; "" if no agent gets that."""
    allowed = [table.name for table in catalog.PROTOCOL_AGENTS if table.key in agents]
    if not allowed:
        return ""
    tasks = "Tasks" if len(allowed) == len(agents) else f"Tasks of {' and '.join(allowed)}"
    return f"{tasks} may write to you and to each other without asking. "


@command_handler(ChangeTask, rescan=False)
async def _change_task(context: CommandContext, command: ChangeTask) -> CommandOutcome:
    """Change a task's text or condition, which also lets a failed one try again, or move it in the list."""
    async with _open_store(context) as store:
        stored = store.require_unstarted(command.id)
        task = _replace_text(stored.task, command.text.strip() or stored.task.text)
        check_limits([other.text for other in {**context.core.fleet.planned_tasks, task.id: task}.values()])
        if command.when is not None:
            plan = UsagePlan(task.agent, stored.login)
            task = task.replace(when=await context.get(ConditionJudge).resolve(command.when, task.folder, plan))
        if not command.step:
            stored = stored.replace(stage=WAITING)
            task = task.replace(note="", is_held=False, held_since=None)
        # Tasks that need the user are listed elsewhere, so a move passes over them.
        order = [other for other in store.tasks.values() if other.task.id == task.id or _is_in_line(other)]
        positions = [other.task.position for other in order]
        index = positions.index(task.position)
        del order[index]
        order.insert(min(len(order), max(0, index + command.step)), stored.replace(task=task))
        pairs = zip(order, positions, strict=True)
        await store.save(*(other.replace(task=other.task.replace(position=position)) for other, position in pairs))
    return CommandOutcome(succeeded=True)


def _replace_text(task: PlannedTask, text: str) -> PlannedTask:
    """The title follows an edited first line. A text is a command only if it was confirmed as one."""
    is_same_line = text.partition("\n")[0] == task.text.partition("\n")[0]
    title = (
        task.list_title if is_same_line or not task.list_title else sanitize_line(text.partition("\n")[0], TITLE_CHARS)
    )
    return task.replace(text=text if begins_with_command(task.text) else quote_command(text), list_title=title)


def _is_in_line(stored: StoredTask) -> bool:
    return stored.stage == WAITING and not stored.task.held_since


@command_handler(CancelTask, log=EventTopic.ROW, rescan=False)
async def _cancel_task(context: CommandContext, command: CancelTask) -> CommandOutcome:
    async with _open_store(context) as store:
        task = store.require_unstarted(command.id).task
        waiting = (stored.task for stored in store.tasks.values() if stored.stage in {WAITING, FAILED})
        ids = [other.id for other in waiting if other.is_in_list_of(task)] if command.whole_list else [task.id]
        await store.save(removed=ids)
    what = f"{len(ids)} planned tasks" if ids[1:] else f"the planned task {task.listed_as}"
    return CommandOutcome(succeeded=True, message=f"Cancelled {what}")


@command_handler(EnterTask, rescan=False)
async def _enter_task(context: CommandContext, command: EnterTask) -> CommandOutcome:
    row = context.core.fleet.rows.get(command.row)
    if row and row.last_session:
        outcome = await context.run_command(ResumeRow(command.row))
        if not outcome.succeeded:
            return outcome
    async with _open_store(context) as store:
        await store.mark_entered(command.row)
    return CommandOutcome(succeeded=True)


async def _run_planned_tasks(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    store = core.get(TaskStore)
    async with store:
        mark_healthy()
    await store.has_had_tasks.wait()
    await TaskScheduler(core).run(mark_healthy)


async def _enforce_time_limits(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    mark_healthy()
    await core.get(TaskStore).has_had_tasks.wait()
    await TimeLimits(core).run(mark_healthy)


async def _stop_finished_agents(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    mark_healthy()
    await core.get(TaskStore).has_had_tasks.wait()
    await FinishedAgentStopper(core).run(mark_healthy)


add_service("planned tasks", _run_planned_tasks)
add_service("time limits", _enforce_time_limits)
add_service("finished tasks", _stop_finished_agents)
