"""Sends the user's text to agents: as a prompt, or as a message if the agent only has an inbox."""

from __future__ import annotations

import asyncio
import hashlib
from collections import defaultdict
from typing import TYPE_CHECKING

from sot_tui.base.errors import SotError
from sot_tui.engine.client import Outcome, PromptOutcome, Send, SendPrompt
from sot_tui.screens import show
from sot_tui.screens.prompts.recipients import find_line, gets_mail

if TYPE_CHECKING:
    from sot_tui.screens.desk import Desk
    from sot_tui.screens.messages.drafts import Draft

GONE = "it is no longer in the list"


async def send_text(desk: Desk, recipient: str, text: str, source: str) -> PromptOutcome:
    """Send text to one recipient. The outcome has an id only if the text was sent as a prompt.

    `source` identifies the text's origin, such as a draft. The same text from the same source reaches an agent only
    once, so it is safe to retry after a lost reply.
    """
    try:
        if gets_mail(recipient):
            mailed = await desk.client.do(Send(recipient, text))
            return PromptOutcome(mailed.good, mailed.sentence)
        line = find_line(desk, recipient)
        if line is None:
            return PromptOutcome(good=False, sentence=GONE)
        prompt_id = hashlib.sha256(ascii((source, recipient, text)).encode()).hexdigest()[:16]
        key = recipient if desk.line(recipient) else line.one.handle
        outcome = await desk.client.do(SendPrompt(key, text, prompt_id))
    except SotError as error:
        return PromptOutcome(good=False, sentence=error.sentence)
    if outcome.good:
        return PromptOutcome(good=True, id=outcome.id or prompt_id, delivered=outcome.delivered)
    return PromptOutcome(good=False, sentence=outcome.sentence.removeprefix("Not sent: "))


def describe_sent(outcome: PromptOutcome, subject: str, name: str) -> str:
    """Describe a successful send, for example "Queued 2 comments for api"."""
    if not outcome.id:
        return f"Sent {subject} to {name} as a message"
    return f"Sent {subject} to {name}" if outcome.delivered else f"Queued {subject} for {name}"


class PromptSender:
    """Sends prompt drafts in the background. A draft stays on disk until every recipient has received it."""

    def __init__(self, desk: Desk) -> None:
        self._desk = desk
        self._tasks: set[asyncio.Task[bool]] = set()
        self._order: defaultdict[tuple[str, ...], asyncio.Lock] = defaultdict(asyncio.Lock)

    def send(self, draft: Draft) -> asyncio.Task[bool]:
        """Start sending a draft. The task's result is whether every recipient received it."""
        draft.sending = True
        task = asyncio.create_task(self._send_in_order(draft))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def settle(self) -> None:
        """Wait for all sends in progress."""
        if self._tasks:
            await asyncio.wait(self._tasks)

    async def _send_in_order(self, draft: Draft) -> bool:
        try:
            async with self._order[draft.left]:
                outcome = await self._send(draft)
        except SotError as error:
            draft.refused = f"Not sent: {error.sentence}"
            outcome = Outcome(good=False, sentence=draft.refused)
        finally:
            draft.sending = False
        self._desk.say(outcome)
        return outcome.good

    async def _send(self, draft: Draft) -> Outcome:
        desk = self._desk
        if await desk.drafts.was_handled_elsewhere(draft):
            return Outcome(good=False, sentence=draft.refused)
        draft.refused = ""
        await desk.drafts.keep(draft)
        names = {key: line.name if (line := find_line(desk, key)) else "an agent" for key in draft.left}
        sent = await asyncio.gather(*(send_text(desk, key, draft.text, draft.source) for key in draft.left))
        outcomes = dict(zip(draft.left, sent, strict=True))
        if failed := {key: outcome.sentence for key, outcome in outcomes.items() if not outcome.good}:
            draft.left = tuple(failed)
            draft.refused = "\n".join(f"Not sent to {names[key]}: {reason}" for key, reason in failed.items())
            await desk.drafts.keep(draft)
            summary = draft.refused if len(sent) == 1 else f"Not sent to {len(failed)} of {len(sent)} agents"
            return Outcome(good=False, sentence=f"{summary.rstrip('.')}. Your text is kept in the drafts (u)")
        await desk.drafts.drop(draft)
        if len(sent) == 1:
            return Outcome(good=True, sentence=describe_sent(sent[0], "your prompt", names[draft.left[0]]))
        return Outcome(good=True, sentence=_describe_several(sent))


def _describe_several(outcomes: list[PromptOutcome]) -> str:
    queued = sum(bool(outcome.id) and not outcome.delivered for outcome in outcomes)
    mailed = sum(not outcome.id for outcome in outcomes)
    details = ", ".join([f"{queued} queued"] * bool(queued) + [f"{mailed} as a message"] * bool(mailed))
    return f"Sent your prompt to {show.counted(len(outcomes), 'agent')}" + (f" ({details})" if details else "")
