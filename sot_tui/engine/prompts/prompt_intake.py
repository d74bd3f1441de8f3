"""Takes in the command that sends a prompt: now, once a condition is met, or as a new agent's first task.

The user has no other copy of a first task, so one that cannot be queued at once is saved as a draft.
"""

import asyncio
import os
from typing import Any

from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import (
    UNSENT_PROMPT,
    Command,
    CommandOutcome,
    DeleteDraft,
    EventTopic,
    SavedDraft,
    SaveDraft,
    SendMessage,
    SendPrompt,
    SendPromptResult,
)
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.fleet_events import LogOnlyEvent
from sot_tui.engine.outcomes.missing_folders import explain_missing_folder
from sot_tui.engine.prompts.attaching import open_attachment_store
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.engine.prompts.waiting_prompts import resolve_condition
from sot_tui.fleet.agent_keys import parse_terminal_id
from sot_tui.fleet.roster import get_roster
lazy from sot_tui.engine.core import EngineCore

JOIN_SECS = 90.0
POLL_SECS = 0.2
SESSION_SECS = 5.0
"""How long to wait for a user-defined agent to show that it accepts prompts, before falling back to mail."""


async def send_first_task(context: CommandContext, agent_id: str, text: str, prompt_id: str = "") -> SendPromptResult:
    """Give a new agent its task. It is checked and logged as a command of whoever started the agent."""
    return await context.run_command(SendPrompt(agent_id, text, prompt_id, first_task=True))


@command_handler(SendPrompt, log=EventTopic.ROW)
async def _send_prompt(context: CommandContext, command: SendPrompt) -> SendPromptResult:
    dispatcher = context.get(PromptDispatcher)
    fleet = context.core.fleet
    agent = get_roster(fleet).find(command.to) if fleet.missing_folders else None
    if agent and agent.is_resting and agent.work_folder in fleet.missing_folders:
        advice = await context.in_thread(explain_missing_folder, agent.work_folder)
        return command.build_refusal(advice or "Its folder is gone, so its agent cannot be resumed")
    if command.when.kind:
        try:
            when = await resolve_condition(context.core, command.when, await dispatcher.find_agent(command.to))
        except RefusedError as refused:
            return command.build_refusal(refused.message)
        return await dispatcher.accept(command.replace(when=when))
    if command.first_task:
        return await context.get(FirstTaskSender).send_task(command)
    return await dispatcher.accept(command, wait=True)


class FirstTaskSender:
    """Sends new agents their first task. A task that cannot be queued at once is stored as a draft until it is sent."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._run_command = CommandContext(core).run_command
        self._dispatcher = core.get(PromptDispatcher)
        self._waiting: dict[str, asyncio.Task[None]] = {}

    def close(self) -> None:
        """Cancel the pending sends. Their drafts are kept."""
        for task in self._waiting.values():
            task.cancel()

    async def send_task(self, command: SendPrompt) -> SendPromptResult:
        """Queue a new agent's first task as a prompt.

        If that fails, save it as a draft. An agent that cannot take prompts gets it as mail once it has registered an
        address.
        """
        prompt = command.replace(id=command.id or os.urandom(16).hex())
        outcome = await self._dispatcher.accept(prompt)
        if outcome.succeeded:
            return SendPromptResult(succeeded=True, message=outcome.message, id=prompt.id)
        row = self._core.fleet.rows.get(parse_terminal_id(command.to))
        draft = SavedDraft(
            UNSENT_PROMPT + prompt.id, to="", text=prompt.text, about="First task", refused=outcome.message
        )
        draft_outcome = await self._run_command(SaveDraft(draft))
        if row is None or not row.is_agent or self._can_agent_accept_prompts(prompt.to):
            return self._report_failure(outcome.message, draft_outcome)
        if prompt.id not in self._waiting:
            self._waiting[prompt.id] = asyncio.create_task(
                self._send_once_agent_registers(row.id, prompt, draft.slot, draft_outcome)
            )
        return SendPromptResult(
            succeeded=True, message="It cannot be prompted, so the task is sent as a message", id=prompt.id
        )

    async def _send_once_agent_registers(
        self, row: str, prompt: SendPrompt, slot: str, draft_outcome: CommandOutcome
    ) -> None:
        """Send a first task as soon as the new agent accepts prompts or has a mail address.

        A prompt is preferred, so mail is considered only after `SESSION_SECS`. The draft in `slot` is deleted once the
        task is sent, and kept if that fails.
        """
        clock = self._core.home.clock
        began = clock.monotonic()
        handle = ""
        while not self._can_agent_accept_prompts(prompt.to):
            waited = clock.monotonic() - began
            if waited >= JOIN_SECS:
                break
            if waited > SESSION_SECS:
                handle = get_roster(self._core.fleet).find_live_address_in_terminal(row, clock.now())
                if handle:
                    break
            await asyncio.sleep(POLL_SECS)
        attachments = open_attachment_store(self._core)
        await self._core.pool.run(attachments.record_user, prompt.text, row)
        mail = SendMessage(handle, attachments.expand(prompt.text).texts[0])
        command: Command[Any] = mail if handle else prompt.replace(first_task=False, attach=True)
        outcome = await self._run_command(command)
        if outcome.succeeded:
            await self._run_command(DeleteDraft(slot))
        else:
            self._report_failure(outcome.message, draft_outcome)

    def _can_agent_accept_prompts(self, key: str) -> bool:
        agent = get_roster(self._core.fleet).find(key)
        return agent is not None and agent.accepts_prompts

    def _report_failure(self, reason: str, draft_outcome: CommandOutcome) -> SendPromptResult:
        message = f"{reason}. {'The task is kept as a draft' if draft_outcome.succeeded else draft_outcome.message}"
        self._core.apply_event(LogOnlyEvent(EventTopic.NOTICE, message, succeeded=False))
        return SendPromptResult(succeeded=False, message=message)
