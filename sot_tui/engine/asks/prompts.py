"""Commands that give an agent a prompt from the user, and manage its queue."""

from __future__ import annotations

from typing import Self

from sot_tui.engine.asks.command import USER_ONLY, Command, Outcome, Result
from sot_tui.engine.asks.frozen_dataclass import frozen

PROMPT_CHARS = 100_000
"""The longest prompt that is accepted."""

UNSENT_PROMPT = "unsent-prompt:"
"""Slot prefix of the drafts that the engine makes from the queue of an agent that is gone."""


@frozen
class PromptOutcome(Result):
    """The result of `SendPrompt`. If it is good, the prompt is delivered or safely queued."""

    good: bool
    sentence: str = ""
    id: str = ""
    delivered: bool = False

    @classmethod
    def failure(cls, why: str) -> Self:
        """Return a failed outcome."""
        return cls(good=False, sentence=why)


@frozen
class SendPrompt(Command[PromptOutcome], name="send_prompt", access=USER_ONLY):
    """Add a prompt to an agent's queue. An idle agent gets it at once."""

    to: str
    """The key of the agent's line, or `row:<id>`."""
    text: str
    id: str = ""
    """Chosen by the sender, so that repeating a command whose reply was lost does not send the prompt twice."""
    first_task: bool = False
    """If the new agent turns out to have only an inbox, send it as mail; if that fails too, keep it as a draft."""

    def refused(self, why: str) -> PromptOutcome:
        """Say that the prompt was not queued."""
        return self.failed(f"Not sent: {why}")


@frozen
class EditPrompt(Command[Outcome], name="edit_prompt", access=USER_ONLY):
    """Replace the text of a queued prompt. Refused once delivery has begun."""

    id: str
    text: str


@frozen
class MovePrompt(Command[Outcome], name="move_prompt", access=USER_ONLY):
    """Move a queued prompt within its queue."""

    id: str
    position: int
    """Its new place, counted from 0."""


@frozen
class RemovePrompt(Command[Outcome], name="remove_prompt", access=USER_ONLY):
    """Delete a queued prompt. Refused once delivery has begun."""

    id: str


@frozen
class PauseQueue(Command[Outcome], name="pause_queue", access=USER_ONLY):
    """Pause an agent's queue, or resume it whatever had paused it."""

    to: str
    paused: bool = True
