"""What the screens say about a queue of prompts. Pure."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sot_tui.fleet.values import PromptQueue


def queue_count(queue: PromptQueue, *, narrow: bool) -> str:
    """Return the count for an agent's line in the list."""
    count = len(queue.prompts)
    if queue.paused:
        return f"{count} paused" if narrow else f"{count} queued, paused"
    return f"{count} queued"


def queue_delay(queue: PromptQueue) -> str:
    """Return why the next prompt is held back, or an empty string if it only waits for its turn."""
    if queue.paused:
        return f"Paused: {queue.paused}"
    return f"Waiting: {queue.waiting}" if queue.waiting else ""
