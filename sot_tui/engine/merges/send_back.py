"""Sends the tasks that did not land back to their agents, as prompts that wait for one another."""

from __future__ import annotations

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.client import CommandOutcome, EventTopic, MarkTurnSeen, SendBackTasks, SendPrompt
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.merges.queue import MergeQueue
from sot_tui.fleet import labels
from sot_tui.fleet.merges import find_unresolved_merge
from sot_tui.fleet.planned.conditions import NEXT_TURN, NOW, StartCondition
from sot_tui.fleet.roster import get_roster
from sot_tui.work.conflicts.send_back import ReturningTask, prepare_round


@command_handler(SendBackTasks, log=EventTopic.MERGE)
async def _send_back(context: CommandContext, command: SendBackTasks) -> CommandOutcome:
    core, queue, began = context.core, context.get(MergeQueue), context.home.clock.now()
    agents = list(filter(None, (get_roster(core.fleet).find(task.agent) for task in command.tasks)))
    if not agents or len(agents) < len(command.tasks) or not all(agent.accepts_prompts for agent in agents):
        raise RefusedError("one of those agents can no longer be prompted")
    merges = [find_unresolved_merge(core.fleet.merges, agent.id) for agent in agents]
    methods = (queue.get_job(merge.id).request.choices.method for merge in merges if merge)
    tasks = [
        ReturningTask(agent.work_folder, task.prompt, task.is_conflict)
        for agent, task in zip(agents, command.tasks, strict=True)
    ]
    try:
        steps = await context.in_thread(prepare_round, core.environ, tasks, command.method or next(methods, ""))
    except (SotError, OSError) as error:
        raise RefusedError(describe_error(error)) from error
    for position in dict.fromkeys((*steps, *range(len(agents)))):
        agent, merge = agents[position], merges[position]
        if position in steps:
            prompt, after = steps[position]
            when = NOW if after is None else StartCondition(NEXT_TURN, began, agents[after].id)
            if agent.has_unseen_result(began):  # before sending, because it may finish again at once
                await context.run_command(MarkTurnSeen(agent.id))
            await context.get(CheckStore).request_checks(agent.work_folder)
            sent = await context.run_command(SendPrompt(agent.id, prompt, f"{command.id}-{position}", when=when))
            if not sent.good:
                name = labels.display_name(core.fleet, agent)
                return CommandOutcome.failure(f"{name} and those after it were not prompted: {sent.reason}")
        if merge and not merge.is_pending:
            await queue.dismiss_finished_merge(merge.id, handed_back=position in steps)
    waiting = sum(after is not None for _, after in steps.values())
    order = f"; {waiting} wait{'s' * (waiting == 1)} for the one before" * bool(waiting)
    return CommandOutcome(good=True, sentence=f"Sent {len(steps)} back{order}")
