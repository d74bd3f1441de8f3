"""Handles the keys that lead on from a task that cannot land, or needs another's work. The merge worker runs git."""

import os
from collections.abc import Sequence

from sot_tui.base.errors import RefusedError
from sot_tui.engine.checks.service import CheckService
from sot_tui.engine.client import EventTopic, FollowTasks, TaskToSendBack, UnblockResult, UnblockTask
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.git.status import GitStatusService
from sot_tui.engine.lifecycle.commands import find_task_agent
from sot_tui.engine.lifecycle.followers import FollowerTracker
from sot_tui.engine.lifecycle.versions import VersionTracker
from sot_tui.engine.merges.commands import run_merge_job
from sot_tui.engine.merges.queue import MergeQueue
from sot_tui.engine.merges.worker_jobs import GoOnFrom, RemoveObstacle, RestoreFolder
from sot_tui.engine.outcomes.tracker import OutcomeTracker
from sot_tui.fleet import labels
from sot_tui.fleet.checks.current import has_local_work
from sot_tui.fleet.lifecycle.facts import list_conflicts_with_sent_tasks
from sot_tui.fleet.lifecycle.phases import Cause, Step
from sot_tui.fleet.lifecycle.status import decide_agent_phase
from sot_tui.fleet.merges import find_unresolved_merge
from sot_tui.fleet.overview import quote_title
from sot_tui.fleet.queries.branch_titles import get_title, name_branch, name_tasks_in
from sot_tui.fleet.roster import get_roster
from sot_tui.git.decisions.obstacles import Remedy
from sot_tui.git.merges import prompts
from sot_tui.git.project_environment import find_checkout_above
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

_IN_MOTION = frozenset({Cause.MERGE, Cause.MERGED, Cause.RETRY, Cause.PROMPT})
"""A task with one of these causes is not chained: its files are about to change, or its work has gone."""


@command_handler(UnblockTask)
async def _unblock_task(context: CommandContext, command: UnblockTask) -> UnblockResult:
    core = context.core
    agent = find_task_agent(context, command.agent)
    status = decide_agent_phase(core.fleet, agent, context.home.clock.now())
    if not status.is_blocked:
        raise RefusedError(f"Nothing was done, since {status.reason}")
    if status.step is Step.RESTORE:
        message = await run_merge_job(context, str, command.caller_pid, RestoreFolder(agent.work_folder))
        core.log_event(EventTopic.MERGE, f"{agent.work_folder} was restored", succeeded=True)
        await context.get(OutcomeTracker).catch_up()
        return UnblockResult(message)
    rivals = list_conflicts_with_sent_tasks(core.fleet, agent) if status.cause is Cause.CONFLICT else {}
    if rivals:
        return await _go_on_from(context, agent, list(rivals), command.caller_pid)
    remedy = await run_merge_job(context, Remedy, command.caller_pid, RemoveObstacle(agent.work_folder))
    agents = await _follow_moves(context, agent, remedy)
    if remedy.prompt:
        owner = agents.get(remedy.folder or "")
        if owner is None:
            raise RefusedError(f"The work in {remedy.folder} must be moved first, and that needs an agent there")
        return UnblockResult(send_back=TaskToSendBack(owner.id, remedy.prompt))
    if not remedy.moved:
        await _look_again(context, agent)
        return UnblockResult("Nothing keeps it from landing any more")
    base = name_branch(core.fleet, agent, remedy.moved[-1].base)
    return UnblockResult(f"Moved its own change onto {base}. Its old state is under refs/sot-tui/moved")


@command_handler(FollowTasks)
async def _follow_tasks(context: CommandContext, command: FollowTasks) -> UnblockResult:
    if not (command.predecessors or command.without):
        raise RefusedError("Name at least one task to build on")
    agent, *others = (find_task_agent(context, key) for key in (command.agent, *command.predecessors))
    unwanted = [find_task_agent(context, key) for key in command.without]
    fleet = context.core.fleet
    for task in (agent, *others):
        status = decide_agent_phase(fleet, task, context.home.clock.now())
        if status.cause in _IN_MOTION:
            raise RefusedError(f"Nothing was done, since {_name_task(fleet, task)} {status.cause.value}")
    return await _go_on_from(context, agent, others, command.caller_pid, unwanted)


async def _go_on_from(
    context: CommandContext,
    agent: AgentView,
    others: Sequence[AgentView],
    caller_pid: int,
    unwanted: Sequence[AgentView] = (),
) -> UnblockResult:
    """Chain the tasks, and return the prompt for `agent`, or for a task below it that has to resolve a conflict."""
    core = context.core
    status = decide_agent_phase(core.fleet, agent, context.home.clock.now())
    job = GoOnFrom(
        agent.work_folder,
        other_folders=tuple(other.work_folder for other in others),
        unwanted_folders=tuple(other.work_folder for other in unwanted),
    )
    try:
        remedy = await run_merge_job(context, Remedy, caller_pid, job)
    except RefusedError as error:
        raise RefusedError(name_tasks_in(core.fleet, agent, error.message)) from error
    agents = await _follow_moves(context, agent, remedy)
    if remedy.refusal:
        raise RefusedError(name_tasks_in(core.fleet, agent, remedy.refusal))
    names = " and ".join(_name_task(core.fleet, other) for other in others or unwanted)
    if not (others or remedy.prompt):
        return UnblockResult(f"It no longer builds on {names}, and is checked again")
    owner = agents.get(remedy.folder) if remedy.folder else agent
    if owner is None:
        raise RefusedError(f"The work in {remedy.folder} has a conflict, and that needs an agent there")
    if remedy.prompt and owner.id != agent.id:
        message = f"{_name_task(core.fleet, owner)} has to resolve a conflict first. Try again when it has"
        return UnblockResult(message, TaskToSendBack(owner.id, remedy.prompt))
    if remedy.prompt and not others:
        message = "Its agent has to resolve a conflict with the work that stays below it"
        return UnblockResult(message, TaskToSendBack(agent.id, remedy.prompt))
    if remedy.prompt and status.is_sound:  # it lacks nothing, so the conflict is all that its agent has to do
        message = f"{_name_task(core.fleet, agent)} builds on {names}, once its agent has resolved the conflict"
        return UnblockResult(message, TaskToSendBack(agent.id, remedy.prompt))
    titles = [get_title(other) or labels.display_name(core.fleet, other) for other in others]
    prompt = prompts.build_go_on_prompt(titles, remedy.prompt)
    return UnblockResult(f"It builds on {names}, and its agent is notified", TaskToSendBack(agent.id, prompt))


def _name_task(fleet: Fleet, agent: AgentView) -> str:
    title = get_title(agent)
    return quote_title(title) if title else labels.display_name(fleet, agent)


async def _follow_moves(context: CommandContext, agent: AgentView, remedy: Remedy) -> dict[str, AgentView]:
    """Keep the acceptances of the tasks that were moved, and have them checked. Return the agents by checkout."""
    core = context.core
    agents = await context.in_thread(_index_by_checkout, core.fleet, agent)
    for moved in remedy.moved:
        text = f"{moved.folder} was moved onto {moved.base}. Its old state is in {moved.saved_as}"
        core.log_event(EventTopic.MERGE, text, succeeded=True)
        owner = agents.get(moved.folder)
        if owner:
            await context.get(VersionTracker).keep_through_move(owner, moved.old_version, moved.new_version)
            await _look_again(context, owner)
    return agents


def _index_by_checkout(fleet: Fleet, preferred: AgentView) -> dict[str, AgentView]:
    """Return one agent for each checkout's top folder: `preferred`, or else a planned task's, or else any."""
    agents = sorted(filter(has_local_work, get_roster(fleet)), key=lambda agent: agent.task is not None)
    return {os.path.realpath(find_checkout_above(agent.work_folder) or "/"): agent for agent in (*agents, preferred)}


async def _look_again(context: CommandContext, agent: AgentView) -> None:
    """Replace all that is known about a task's old files."""
    await context.get(CheckService).check_now(agent)
    context.get(GitStatusService).request_refresh(agent.work_folder)
    followers = context.get(FollowerTracker)
    followers.read_again(agent)
    await followers.save({})
    merge = find_unresolved_merge(context.core.fleet.merges, agent.id)
    if merge and not merge.is_pending:
        await context.get(MergeQueue).dismiss_finished_merge(merge.id, handed_back=False)
