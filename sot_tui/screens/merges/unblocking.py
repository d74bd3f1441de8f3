"""Takes the step that leads on from a task that cannot land, or that needs the work of others."""

import os

from sot_tui.engine.client import CommandOutcome, FollowTasks, SendBackTasks, TaskToSendBack, UnblockTask
from sot_tui.fleet.lifecycle.phases import Step
from sot_tui.screens.merges import follow_up
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.window_state import MachineState


async def unblock(machine: MachineState, line: AgentListEntry) -> tuple[Step, CommandOutcome]:
    """Have the engine remove a task's obstacle (`MOVE`), or send the task back. Return which, and the outcome."""
    result = await machine.client.run_command(UnblockTask(line.agent.id))
    if result.error:
        return Step.NONE, CommandOutcome.failure(result.error)
    if result.send_back is None:
        return Step.MOVE, CommandOutcome(succeeded=True, message=result.message)
    is_move = line.task_status is not None and line.task_status.step is Step.MOVE
    reason = "It does not apply without the rejected work. " if is_move else ""
    machine.show_success(f"{reason}Sending it back …")  # an agent that rests takes some seconds to resume
    outcome = await _send_back(machine, result.send_back)
    return Step.SEND_BACK, _prefer_message(result.message, CommandOutcome(outcome.succeeded, reason + outcome.message))


async def go_on_from(
    machine: MachineState, line: AgentListEntry, others: tuple[str, ...], without: tuple[str, ...] = ()
) -> CommandOutcome:
    """Make a task follow `others` and no longer those of `without`, and tell the agent whose move it is then."""
    machine.show_success("Moving it …")
    result = await machine.client.run_command(FollowTasks(line.agent.id, others, without))
    if result.error:
        return CommandOutcome.failure(result.error)
    if result.send_back is None:
        return CommandOutcome(succeeded=True, message=result.message)
    return _prefer_message(result.message, await _send_back(machine, result.send_back))


def _prefer_message(message: str, sent: CommandOutcome) -> CommandOutcome:
    """Say what the prompt was for in place of "Sent 1 back", unless it could not be sent."""
    return CommandOutcome(succeeded=True, message=message) if sent.succeeded and message else sent


async def _send_back(machine: MachineState, task: TaskToSendBack) -> CommandOutcome:
    source = os.urandom(8).hex()
    line = machine.find_agent_list_entry(task.agent)
    if line and line.agent.accepts_prompts:  # only this way has the result checked
        return await machine.client.run_command(SendBackTasks(source, (task,)))
    return await follow_up.send_fix_prompt(machine, task.agent, task.prompt, source, from_merge=False)
