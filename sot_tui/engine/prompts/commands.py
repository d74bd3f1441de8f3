"""Handlers of the commands that send a prompt or change a queue."""

from __future__ import annotations

from sot_tui.engine.client import (
    CommandOutcome,
    EditPrompt,
    EventTopic,
    InterruptTurn,
    RemovePrompt,
    ReorderQueuedPrompt,
    SendPrompt,
    SendPromptResult,
    SetPromptQueuePaused,
)
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.prompts.dispatcher import PromptDispatcher, validate_prompt_text
from sot_tui.engine.prompts.first_task import FirstTaskSender
from sot_tui.engine.prompts.interrupting import TurnInterrupter


@command_handler(SendPrompt, log=EventTopic.ROW)
async def _send_prompt(context: CommandContext, command: SendPrompt) -> SendPromptResult:
    return await (
        context.get(FirstTaskSender).send_task if command.first_task else context.get(PromptDispatcher).send_prompt
    )(command)


@command_handler(EditPrompt, log=EventTopic.ROW)
async def _edit_prompt(context: CommandContext, command: EditPrompt) -> CommandOutcome:
    async with context.get(PromptDispatcher).open_queues_for_editing() as queues:
        await queues.edit_prompt(command.id, text=validate_prompt_text(command.text))
    return CommandOutcome(good=True, sentence="Changed the queued prompt")


@command_handler(ReorderQueuedPrompt)
async def _move_prompt(context: CommandContext, command: ReorderQueuedPrompt) -> CommandOutcome:
    async with context.get(PromptDispatcher).open_queues_for_editing() as queues:
        await queues.edit_prompt(command.id, position=command.position)
    return CommandOutcome(good=True)


@command_handler(RemovePrompt, log=EventTopic.ROW)
async def _remove_prompt(context: CommandContext, command: RemovePrompt) -> CommandOutcome:
    async with context.get(PromptDispatcher).open_queues_for_editing() as queues:
        await queues.edit_prompt(command.id)
    return CommandOutcome(good=True, sentence="Removed the queued prompt")


@command_handler(SetPromptQueuePaused, log=EventTopic.ROW)
async def _pause_queue(context: CommandContext, command: SetPromptQueuePaused) -> CommandOutcome:
    dispatcher = context.get(PromptDispatcher)
    async with dispatcher.open_queues_for_editing():
        return await dispatcher.set_queue_paused(command.to, paused=command.paused)


@command_handler(InterruptTurn, log=EventTopic.ROW)
async def _interrupt_turn(context: CommandContext, command: InterruptTurn) -> CommandOutcome:
    return CommandOutcome(good=True, sentence=await context.get(TurnInterrupter).interrupt(command.to))
