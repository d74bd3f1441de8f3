"""Handlers of the commands that accept and reject a task, and take that back."""

from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import AcceptTask, CommandOutcome, EventTopic, RejectTask, ReopenTask, StopAgentTerminal
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.git.status import GitStatusService
from sot_tui.engine.lifecycle.followers import FollowerTracker
from sot_tui.engine.lifecycle.versions import VersionTracker, describe_work, take_snapshot
from sot_tui.engine.outcomes.missing_folders import refuse_if_folder_is_lost
from sot_tui.fleet import labels
from sot_tui.fleet.checks.current import has_local_work
from sot_tui.fleet.lifecycle.phases import Cause, Phase
from sot_tui.fleet.lifecycle.status import decide_agent_phase
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.last_turn import mark_present
from sot_tui.git.decisions.values import Decision
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.git.changes import GitSnapshot


def find_task_agent(context: CommandContext, key: str) -> AgentView:
    agent = get_roster(context.core.fleet).find(key)
    if agent is None:
        raise RefusedError("That task is no longer listed")
    if agent.planned_task:
        raise RefusedError("That task has not started")
    if not has_local_work(agent):
        raise RefusedError("That agent has no folder on this machine")
    return agent


async def _require_snapshot(context: CommandContext, agent: AgentView) -> GitSnapshot:
    await refuse_if_folder_is_lost(context.core, agent.work_folder)
    if agent.work_folder in context.core.fleet.missing_folders:
        raise RefusedError("Its folder is gone, and git has no unmerged work of it")
    snapshot = await take_snapshot(context.core, agent.work_folder)
    if not snapshot.tree:
        raise RefusedError(f"Git cannot read the files in {agent.work_folder}")
    return snapshot


async def _save(context: CommandContext, agent: AgentView, decision: Decision | None, verb: str) -> CommandOutcome:
    await context.get(FollowerTracker).save({agent.task_id: decision})
    context.get(VersionTracker).read_again(agent.task_id)
    return CommandOutcome.about_agent(f"{verb} ", labels.display_name(context.core.fleet, agent), "", succeeded=True)


def _stamp(context: CommandContext, fleet: Fleet, agent: AgentView, decision: Decision) -> Decision:
    """Add what the user has decided about: the last turn in `fleet`, and what has come of it."""
    now = context.home.clock.now()
    turn = mark_present(fleet, agent, now)
    events = [merge.since for merge in fleet.merges.values() if merge.agent_id == agent.id]
    if agent.check:
        events.append(agent.check.result_stamp)
    if agent.pull_request.returned:
        events.append(agent.pull_request.returned.at)
    return decision.replace(decided_at=now, read_at=now, turn=turn, read_turn=turn, known_events=tuple(events))


@command_handler(AcceptTask, log=EventTopic.MERGE, rescan=False)
async def _accept_task(context: CommandContext, command: AcceptTask) -> CommandOutcome:
    agent = find_task_agent(context, command.agent)
    fleet = context.core.fleet  # a turn that ends while git runs is not accepted
    shown = fleet.git.get(agent.work_folder)
    snapshot = await _require_snapshot(context, agent)
    git = snapshot.to_git_status_summary()
    work = await describe_work(context.core, snapshot, is_rejected=False)
    if git.has_work_version(command.version):
        decision = Decision(accepted_version=git.work_version, version=git.work_version, work=work)
    elif shown and shown.has_work_version(command.version):
        # The dashboard counts it as accepted already, and may be about to merge it. This record stops that.
        decision = Decision(accepted_version=shown.work_version, version=git.work_version, work=work.replace(tree=None))
        context.get(GitStatusService).request_refresh(agent.work_folder)
    else:
        raise RefusedError("Its files have changed since you saw them")
    return await _save(context, agent, _stamp(context, fleet, agent, decision), "Accepted")


@command_handler(RejectTask, log=EventTopic.MERGE)
async def _reject_task(context: CommandContext, command: RejectTask) -> CommandOutcome:
    """Reject the current version of a task's work, first stopping its agent if that could still change it."""
    core = context.core
    agent = find_task_agent(context, command.agent)
    now = context.home.clock.now()
    status = decide_agent_phase(core.fleet, agent, now)
    if status.cause is Cause.MERGE:
        raise RefusedError("Its merge is queued or running; cancel that first")
    if status.cause is Cause.MERGED:
        raise RefusedError("It has been merged; undo the merge first")
    snapshot = await _require_snapshot(context, agent)
    has_tries = agent.check and agent.check.max_tries
    is_at_rest = not has_tries if status.is_being_checked else status.is_finished
    if agent.row and not (is_at_rest or agent.end_reason):
        ended = await context.run_command(StopAgentTerminal(agent.row.id, remove=False))
        if not ended.succeeded:
            return ended
        snapshot = await _require_snapshot(context, agent)
    elif not agent.row and (status.phase is Phase.WORKING or agent.status(now).is_mid_turn):
        raise RefusedError("It has not finished; stop it in its own terminal first")
    version = snapshot.require_version()
    decision = Decision(
        rejected_version=version, version=version, work=await describe_work(core, snapshot, is_rejected=True)
    )
    agent = get_roster(core.fleet).refresh(agent)
    return await _save(context, agent, _stamp(context, core.fleet, agent, decision), "Rejected")


@command_handler(ReopenTask, log=EventTopic.MERGE, rescan=False)
async def _reopen_task(context: CommandContext, command: ReopenTask) -> CommandOutcome:
    return await _save(context, find_task_agent(context, command.agent), None, "Reopened")
