"""The ways in which a prompt queue is paused and resumed. No I/O."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.engine.prompts import route
from sot_tui.engine.prompts.route import DeliveryStatus
from sot_tui.fleet.queue_file import AGENT_ENDED, INTERRUPTED, UNDELIVERED

if TYPE_CHECKING:
    from sot_tui.engine.prompts.route import DeliveryResult
    from sot_tui.fleet.queue_file import StoredPrompt, StoredPromptQueue

OVERTAKEN = "you typed in its terminal while a prompt waited, so that was not sent"


def hold_queue(queue: StoredPromptQueue, hold: str, reason: str) -> StoredPromptQueue:
    """Pause all of a queue's prompts, including those that were to go ahead of an earlier pause."""
    prompts = tuple(prompt._replace(skips_pause=False) for prompt in queue.prompts)
    return queue._replace(prompts=prompts, hold=hold, paused=reason, awaits_typing=False)


def hold_after_interrupt(queue: StoredPromptQueue) -> StoredPromptQueue:
    return queue if queue.hold == UNDELIVERED else hold_queue(queue, INTERRUPTED, route.ESC)


def hold_after_agent_ended(queue: StoredPromptQueue) -> StoredPromptQueue:
    return hold_queue(queue, queue.hold or AGENT_ENDED, queue.paused if queue.hold else "the agent was ended")


def hold_after_failed_delivery(queue: StoredPromptQueue, delivery: DeliveryResult) -> StoredPromptQueue:
    return hold_queue(queue, UNDELIVERED, describe_failed_delivery(delivery))


def resume_after_delivery(queue: StoredPromptQueue, prompt: StoredPrompt, stopped_turn: str) -> StoredPromptQueue:
    # A slash command may begin no turn, and then the old stop is still the last one.
    queue = queue._replace(acknowledged=stopped_turn if prompt.text.startswith("/") else "", awaits_typing=False)
    return hold_queue(queue, "", "") if queue.hold in {"", AGENT_ENDED} and not queue.continuation else queue


def describe_failed_delivery(delivery: DeliveryResult) -> str:
    outcome = "may or may not have arrived" if delivery.status is DeliveryStatus.UNKNOWN else "was not delivered"
    return f"a prompt {outcome}: {delivery.reason or 'the agent gave no reason'}"
