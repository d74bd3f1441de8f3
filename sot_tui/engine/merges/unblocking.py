"""Handles the one key that leads on from a task that cannot land. The merge worker runs git for it."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from sot_tui.base.errors import RefusedError
from sot_tui.engine.checks.service import CheckService
from sot_tui.engine.client import EventTopic, TaskToSendBack, UnblockResult, UnblockTask
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.git.status import GitStatusService
from sot_tui.engine.lifecycle.commands import find_task_agent
from sot_tui.engine.lifecycle.followers import FollowerTracker
from sot_tui.engine.lifecycle.versions import VersionTracker
from sot_tui.engine.merges.queue import MergeQueue
from sot_tui.engine.outcomes.tracker import OutcomeTracker
from sot_tui.fleet.checks.current import has_local_work
from sot_tui.fleet.lifecycle.phases import Step
from sot_tui.fleet.lifecycle.status import decide_agent_phase
from sot_tui.fleet.merges import find_unresolved_merge
from sot_tui.fleet.queries.branch_titles import name_branch
from sot_tui.fleet.roster import get_roster
from sot_tui.work.decisions.obstacles import Remedy
from sot_tui.work.project_environment import find_checkout_above

if TYPE_CHECKING:
    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.fleet.values import Fleet


@command_handler(UnblockTask)
async def _unblock_task(context: CommandContext, command: UnblockTask) -> UnblockResult:
    core = context.core
    agent = find_task_agent(context, command.agent)
    status = decide_agent_phase(core.fleet, agent, context.home.clock.now())
    if not status.is_blocked:
        raise RefusedError(f"Nothing was done, since {status.reason}")
    workers = context.get(MergeQueue).workers
    if status.step is Step.RESTORE:
        task = {"task": "restore", "folder": agent.work_folder}
        message = await workers.run(str, await workers.read_environment(command.caller_pid), task)
        core.log_event(EventTopic.MERGE, f"{agent.work_folder} was restored", succeeded=True)
        await context.get(OutcomeTracker).catch_up()
        return UnblockResult(message)
    task = {"task": "unblock", "folder": agent.work_folder}
    remedy = await workers.run(Remedy, await workers.read_environment(command.caller_pid), task)
    agents = await context.in_thread(_index_by_checkout, core.fleet, agent)

    for moved in remedy.moved:
        text = f"{moved.folder} was moved off rejected work, onto {moved.base}. Its old state is in {moved.saved_as}"
        core.log_event(EventTopic.MERGE, text, succeeded=True)
        owner = agents.get(moved.folder)
        if owner:
            await context.get(VersionTracker).keep_through_move(owner, moved.old_version, moved.new_version)
            await _look_again(context, owner)

    if remedy.prompt:
        owner = agents.get(remedy.folder or "")
        if owner is None:
            raise RefusedError(f"The work in {remedy.folder} must be moved first, and that needs an agent there")
        return UnblockResult(send_back=TaskToSendBack(owner.id, remedy.prompt, remedy.is_conflict))
    if not remedy.moved:
        await _look_again(context, agent)
        return UnblockResult("Nothing keeps it from landing any more")
    base = name_branch(core.fleet, agent, remedy.moved[-1].base)
    return UnblockResult(f"Moved its own change onto {base}. Its old state is under refs/sot-tui/moved")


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
