"""Sends a new agent its first task, as a prompt or else as mail. The user has no other copy of the text."""

from __future__ import annotations

import asyncio
import os
from dataclasses import replace
from typing import TYPE_CHECKING

from sot_tui.engine.client import (
    UNSENT_PROMPT,
    DropDraft,
    KeepDraft,
    KeptDraft,
    Outcome,
    PromptOutcome,
    Send,
    SendPrompt,
    What,
)
from sot_tui.engine.next_fleet import Happened
from sot_tui.fleet import prompts, state as rules

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable
    from typing import Any

    from sot_tui.engine.client import Command
    from sot_tui.engine.core import Core
    from sot_tui.engine.prompts.dispatcher import Dispatcher

JOIN_SECS, POLL_SECS = 90.0, 0.2
SESSION_SECS = 5.0
"""How long to wait for a user-defined agent to show that it accepts prompts, before falling back to mail."""


class FirstTasks:
    """Sends new agents their first task. A task that cannot be queued at once is stored as a draft until it is sent."""

    def __init__(self, core: Core, do: Callable[[Command[Any]], Awaitable[Any]], dispatcher: Dispatcher) -> None:
        self._core, self._do, self._dispatcher = core, do, dispatcher
        self._waiting: dict[str, asyncio.Task[None]] = {}

    def close(self) -> None:
        """Cancel the pending sends. Their drafts are kept."""
        for task in self._waiting.values():
            task.cancel()

    async def give(self, command: SendPrompt) -> PromptOutcome:
        """Queue the task as a prompt, or store it as a draft until the agent has joined."""
        prompt = replace(command, id=command.id or os.urandom(16).hex())
        outcome = await self._dispatcher.send(prompt, wait=False)
        if outcome.good:
            return PromptOutcome(good=True, sentence=outcome.sentence, id=prompt.id)
        row = self._core.fleet.rows.get(command.to.removeprefix(rules.row_key("")))
        draft = KeptDraft(UNSENT_PROMPT + prompt.id, "", prompt.text, "First task", outcome.sentence)
        draft_outcome = await self._do(KeepDraft(draft))
        if row is None or not row.is_agent or self._takes_prompts(prompt.to):
            return self._failed(outcome.sentence, draft_outcome)
        if prompt.id not in self._waiting:
            self._waiting[prompt.id] = asyncio.create_task(self._after_join(row.id, prompt, draft.slot, draft_outcome))
        return PromptOutcome(good=True, sentence="It takes no prompts, so the task goes as a message", id=prompt.id)

    async def _after_join(self, row: str, prompt: SendPrompt, slot: str, draft_outcome: Outcome) -> None:
        clock = self._core.home.clock
        began, handle = clock.monotonic(), ""
        while not self._takes_prompts(prompt.to) and (waited := clock.monotonic() - began) < JOIN_SECS:
            if waited > SESSION_SECS and (handle := rules.joined_as(self._core.fleet, row, clock.now())):
                break
            await asyncio.sleep(POLL_SECS)
        outcome = await self._do(Send(handle, prompt.text) if handle else replace(prompt, first_task=False))
        if outcome.good:
            await self._do(DropDraft(slot))
        else:
            self._failed(outcome.sentence, draft_outcome)

    def _takes_prompts(self, key: str) -> bool:
        agent = rules.line_of(self._core.fleet, key)
        return agent is not None and prompts.takes_prompts(self._core.fleet, agent)

    def _failed(self, reason: str, draft_outcome: Outcome) -> PromptOutcome:
        message = (
            f"{reason}. {'The task is kept as a draft; u shows it' if draft_outcome.good else draft_outcome.sentence}"
        )
        self._core.tell(Happened(What.NOTICE, message, good=False))
        return PromptOutcome(good=False, sentence=message)
