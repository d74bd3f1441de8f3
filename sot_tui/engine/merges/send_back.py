"""Sends the tasks that did not land back to their agents, as prompts that wait for one another."""

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.client import CommandOutcome, EventTopic, MarkTurnSeen, SendBackTasks, SendPrompt
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.merges.queue import MergeQueue
from sot_tui.fleet import labels
from sot_tui.fleet.checks.current import get_current_check
from sot_tui.fleet.merges import find_unresolved_merge
from sot_tui.fleet.planned.conditions import NEXT_TURN, NOW, StartCondition
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.last_turn import get_turn
from sot_tui.git.conflicts.send_back import ReturningTask, prepare_round
lazy from sot_tui.fleet.agent_view import AgentView


def _wait_for_next_turn(predecessor: AgentView, now: float) -> StartCondition:
    check = get_current_check(predecessor, now)
    last_answer = check.answer_mark if check else get_turn(predecessor, now).mark
    return StartCondition(NEXT_TURN, last_answer.stamp, predecessor.id)


@command_handler(SendBackTasks, log=EventTopic.MERGE)
async def _send_back(context: CommandContext, command: SendBackTasks) -> CommandOutcome:
    """Send each task its prompt, and dismiss its failed merge.

    `prepare_round` decides which tasks get a prompt, and which of them wait for another task's next turn. If one prompt
    cannot be queued, the later ones are not sent either.
    """
    core = context.core
    queue = context.get(MergeQueue)
    began = context.home.clock.now()
    agents = list(filter(None, (get_roster(core.fleet).find(task.agent) for task in command.tasks)))
    if not agents or len(agents) < len(command.tasks) or not all(agent.accepts_prompts for agent in agents):
        raise RefusedError("one of those agents can no longer be prompted")
    merges = [find_unresolved_merge(core.fleet.merges, agent.id) for agent in agents]
    methods = (queue.get_job(merge.id).request.choices.method for merge in merges if merge)
    tasks = [
        ReturningTask(agent.work_folder, task.prompt, task.is_conflict)
        for agent, task in zip(agents, command.tasks, strict=True)
    ]
    # `steps` maps a task's position to its prompt and to the position of the task that it waits for, or None.
    try:
        steps = await context.in_thread(prepare_round, core.environ, tasks, command.method or next(methods, ""))
    except (SotError, OSError) as error:
        raise RefusedError(describe_error(error)) from error
    # The prompts go first, in their order. The agents that get none follow, since their merges are dismissed too.
    unprompted = [position for position in range(len(agents)) if position not in steps]
    for position in (*steps, *unprompted):
        agent = agents[position]
        merge = merges[position]
        if position in steps:
            prompt, after = steps[position]
            when = NOW if after is None else _wait_for_next_turn(agents[after], began)
            if agent.has_unseen_result(began):  # before sending, because it may finish again at once
                await context.run_command(MarkTurnSeen(agent.id))
            await context.get(CheckStore).request_checks(agent.work_folder)
            sent = await context.run_command(SendPrompt(agent.id, prompt, f"{command.id}-{position}", when=when))
            if not sent.succeeded:
                name = labels.display_name(core.fleet, agent)
                return CommandOutcome.failure(f"{name} and those after it were not prompted: {sent.reason}")
        if merge and not merge.is_pending:
            await queue.dismiss_finished_merge(merge.id, handed_back=position in steps)
    waiting = sum(after is not None for _, after in steps.values())
    message = f"Sent {len(steps)} back"
    if waiting:
        verb = "waits" if waiting == 1 else "wait"
        message += f"; {waiting} {verb} for the one before"
    return CommandOutcome(succeeded=True, message=message)
