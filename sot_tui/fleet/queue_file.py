"""The prompt queues on disk: `tui/prompts.json`. The engine writes it; commands only read it."""

from collections.abc import Mapping
from typing import Any

from msgspec import field

from sot_tui.base.json_file import StateFile
from sot_tui.base.records import Record
from sot_tui.fleet.planned.conditions import NOW, StartCondition
from sot_tui.fleet.values.prompts import Continuation, PromptQueue, QueuedPrompt, SentPrompt

BY_USER = "user"
AGENT_ENDED = "ended"
UNDELIVERED = "undelivered"
INTERRUPTED = "interrupted"
"""The values of `StoredPromptQueue.hold`."""


class StoredPrompt(Record):
    """One queued prompt as stored on disk, with the state of its delivery."""

    id: str
    text: str
    queued_at: float = 0.0
    attempt: str = ""
    """The id of a delivery in progress. It is saved before sending, so a restarted engine can check the outcome."""
    skips_pause: bool = False
    """The user sent this prompt to an idle agent while the queue was paused."""
    first_task: bool = False
    when: StartCondition = NOW
    """What the prompt waits for; `NOW` once that is met. Prompts without a condition go ahead of it."""
    obstacle: str = ""
    needs_user: bool = False
    """`obstacle` and `needs_user` are from the last `ConditionVerdict` on `when`."""
    continuation: Continuation | None = None
    ignores_limit: bool = False
    """The user wants the prompt sent although the agent is at a usage limit."""
    attach: bool = False
    """The user wrote the prompt, including its attachments, mentions or quotations."""
    attempted_at: float | None = None
    """When `attempt` began. In the agent's log, only its time tells a prompt from an earlier one with the same text."""

    NONE_AS_ZERO = ("attempted_at",)


class StoredPromptQueue(Record):
    """One agent's prompt queue, as stored on disk."""

    prompts: tuple[StoredPrompt, ...] = ()
    name: str = ""
    """The agent's display name, used to label drafts that remain after it ends."""
    owner: str = ""
    """Distinguishes this agent from a later one with the same key; empty if unknown."""
    acknowledged: str | None = None
    """The stopped turn that the user has acknowledged, which no longer pauses the queue. None before the first poll."""
    hold: str = ""
    """The cause of a pause that only the user can end."""
    pause_reason: str = field(default="", name="paused")
    """The displayed reason for the pause, whether it comes from `hold` or from a stopped turn."""
    stuck_reason: str = field(default="", name="stuck")
    """What keeps the next prompt from the agent until the user acts, without a pause. `sot-tui list` reads it here."""
    awaits_typing: bool = False
    """After Esc, the next prompt cannot be sent until the user has acted in the agent's terminal."""

    @property
    def continuation(self) -> Continuation | None:
        running = (prompt for prompt in self.prompts if prompt.skips_pause or not self.pause_reason)
        return next((prompt.continuation for prompt in running if prompt.continuation), None)

    def with_hold(self, hold: str, reason: str) -> StoredPromptQueue:
        """Pause all of its prompts, including those that were to go ahead of an earlier pause."""
        prompts = tuple(prompt.replace(skips_pause=False) for prompt in self.prompts)
        return self.replace(prompts=prompts, hold=hold, pause_reason=reason, awaits_typing=False)

    def to_prompt_queue(self, waiting: str = "", line: str = "") -> PromptQueue:
        """Convert to a `PromptQueue`, the read-only form that the dashboard shows.

        `waiting` is what delays the next prompt. `line` is the agent's wire key, which is passed on only if the queue
        is stuck and needs the user.
        """
        prompts = tuple(
            QueuedPrompt(prompt.id, prompt.text, prompt.queued_at, bool(prompt.attempt), prompt.when, prompt.first_task)
            for prompt in self.prompts
        )
        if self.hold == UNDELIVERED:
            return PromptQueue(prompts, self.pause_reason, stuck_agent_key=line)
        if self.stuck_reason:
            return PromptQueue(prompts, self.pause_reason, wait_reason=self.stuck_reason, stuck_agent_key=line)
        continuation = self.continuation
        paused = "" if continuation and not self.hold else self.pause_reason  # that pause ends without the user
        obstacle = next((prompt.obstacle for prompt in self.prompts if prompt.needs_user), "")
        if obstacle:
            return PromptQueue(prompts, paused, wait_reason=obstacle, stuck_agent_key=line, continuation=continuation)
        if self.prompts and not waiting:
            waiting = self.prompts[0].obstacle
        return PromptQueue(prompts, paused, wait_reason=waiting, continuation=continuation)


class QueueFileContents(Record):
    """The contents of `tui/prompts.json`."""

    queues: Mapping[str, StoredPromptQueue]
    delivered: tuple[str, ...] = ()
    """The ids of the latest delivered prompts, so that a repeated command is recognised."""
    sent: Mapping[str, SentPrompt] = frozendict()
    """By queue key."""


class _QueueFile(StateFile[QueueFileContents]):
    def decode(self, fields: dict[str, Any]) -> QueueFileContents:
        """Leave out empty queues. A file without `delivered`, or a queue without `prompts`, is damaged, not empty."""
        stored = super().decode(fields)
        queues = {key: queue for key, queue in stored.queues.items() if fields["queues"][key]["prompts"]}
        return stored.replace(queues=queues, delivered=tuple(fields["delivered"]))


QUEUE_FILE = _QueueFile("prompts.json", QueueFileContents, empty=QueueFileContents({}), max_bytes=1 << 26)
