"""Pure functions that format the status of a prompt queue."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.fleet.planned.conditions import format_condition

if TYPE_CHECKING:
    from sot_tui.fleet.values import PromptQueue


def format_queued_prompt_count(queue: PromptQueue, *, narrow: bool) -> str:
    """Format a queue's length for the agent list, such as "2 queued, paused"."""
    count = len(queue.prompts)
    if queue.paused:
        return f"{count} paused" if narrow else f"{count} queued, paused"
    return f"{count} queued"


def explain_why_prompt_queue_is_waiting(queue: PromptQueue, now: float) -> str:
    """Return why a queue's next prompt is not being sent, such as "Paused: …"; empty if there is no special reason."""
    if queue.paused:
        return f"Paused: {queue.paused}"
    if queue.prompts and not (queue.due_prompts or queue.waiting):
        return f"Waiting: {format_condition(queue.prompts[0].when, now)}"
    return f"Waiting: {queue.waiting}" if queue.waiting else ""
