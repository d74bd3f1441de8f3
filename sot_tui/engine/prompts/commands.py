"""Handlers of the commands that send a prompt or change a queue."""

from __future__ import annotations

from sot_tui.engine.client import (
    EditPrompt,
    MovePrompt,
    Outcome,
    PauseQueue,
    PromptOutcome,
    RemovePrompt,
    SendPrompt,
    What,
)
from sot_tui.engine.commands import Context, handles
from sot_tui.engine.prompts.dispatcher import validate_text


@handles(SendPrompt, log=What.ROW)
async def _send(context: Context, command: SendPrompt) -> PromptOutcome:
    return await (context.first_tasks.give if command.first_task else context.running.prompts().send)(command)


@handles(EditPrompt, log=What.ROW)
async def _edit(context: Context, command: EditPrompt) -> Outcome:
    async with context.running.prompts().editing() as queues:
        await queues.rearrange(command.id, text=validate_text(command.text))
    return Outcome(good=True, sentence="Changed the queued prompt")


@handles(MovePrompt)
async def _move(context: Context, command: MovePrompt) -> Outcome:
    async with context.running.prompts().editing() as queues:
        await queues.rearrange(command.id, position=command.position)
    return Outcome(good=True)


@handles(RemovePrompt, log=What.ROW)
async def _remove(context: Context, command: RemovePrompt) -> Outcome:
    async with context.running.prompts().editing() as queues:
        await queues.rearrange(command.id)
    return Outcome(good=True, sentence="Removed the queued prompt")


@handles(PauseQueue, log=What.ROW)
async def _pause(context: Context, command: PauseQueue) -> Outcome:
    dispatcher = context.running.prompts()
    async with dispatcher.editing():
        return await dispatcher.pause(command.to, paused=command.paused)
