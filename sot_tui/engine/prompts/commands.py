"""Handlers of the commands that change a queue or stop a turn. `prompt_intake.py` takes new prompts."""

from sot_tui.engine.client import (
    CommandOutcome,
    EditPrompt,
    EventTopic,
    InterruptTurn,
    RemovePrompt,
    ReorderQueuedPrompt,
    SetPromptQueuePaused,
)
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.prompts.dispatcher import PromptDispatcher, QueueNotChanged, validate_prompt_text
from sot_tui.engine.prompts.interrupting import TurnInterrupter


@command_handler(EditPrompt, log=EventTopic.ROW)
async def _edit_prompt(context: CommandContext, command: EditPrompt) -> CommandOutcome:
    try:
        async with context.get(PromptDispatcher).open_queues_for_editing() as queues:
            await queues.edit_prompt(command.id, text=validate_prompt_text(command.text))
    except QueueNotChanged as refused:
        return CommandOutcome(succeeded=False, message=refused.message, refusal=refused.reason)
    return CommandOutcome(succeeded=True, message="Changed the queued prompt")


@command_handler(ReorderQueuedPrompt)
async def _move_prompt(context: CommandContext, command: ReorderQueuedPrompt) -> CommandOutcome:
    async with context.get(PromptDispatcher).open_queues_for_editing() as queues:
        await queues.edit_prompt(command.id, position=command.position)
    return CommandOutcome(succeeded=True)


@command_handler(RemovePrompt, log=EventTopic.ROW)
async def _remove_prompt(context: CommandContext, command: RemovePrompt) -> CommandOutcome:
    async with context.get(PromptDispatcher).open_queues_for_editing() as queues:
        await queues.edit_prompt(command.id)
    return CommandOutcome(succeeded=True, message="Removed the queued prompt")


@command_handler(SetPromptQueuePaused, log=EventTopic.ROW)
async def _pause_queue(context: CommandContext, command: SetPromptQueuePaused) -> CommandOutcome:
    dispatcher = context.get(PromptDispatcher)
    async with dispatcher.open_queues_for_editing():
        return await dispatcher.set_queue_paused(command.to, paused=command.paused)


@command_handler(InterruptTurn, log=EventTopic.ROW)
async def _interrupt_turn(context: CommandContext, command: InterruptTurn) -> CommandOutcome:
    return await context.get(TurnInterrupter).interrupt(command.to)
