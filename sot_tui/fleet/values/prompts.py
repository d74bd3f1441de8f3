"""The prompts that wait to be sent to an agent."""

from msgspec import field

from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.base.records import Record
from sot_tui.fleet.planned.conditions import NOW, StartCondition

CONTINUE_PROMPT = "continue"
"""What an agent is sent to go on with a turn that was stopped."""


class Continuation(Record):
    """Marks a queued "continue" for a stopped turn. It lapses if the agent goes on without it."""

    at: float = 0.0
    session: str = ""
    retry: int = 0
    """Counts from 1 after an error; 0 if it waits for a limit's reset."""
    max_retries: int = 0
    stopped_turn: TurnMark | None = None


class QueuedPrompt(Record):
    """A prompt from the user that has not been delivered to its agent yet."""

    id: str
    text: str
    queued_at: float = 0.0
    is_sending: bool = field(default=False, name="sending")
    """Delivery has begun, so it can no longer be changed."""
    when: StartCondition = NOW
    is_first_task: bool = False
    """It is the task that the agent was started with."""


class SentPrompt(Record):
    """An agent's latest delivered prompt. The agent may look idle for a while before its turn shows."""

    sent_at: float = 0.0
    expires_at: float = 0.0
    """When no turn is expected any more. A command or a hook may have dealt with the prompt."""

    def is_current(self, now: float) -> bool:
        return self.sent_at <= now < self.expires_at


class PromptQueue(Record):
    """The prompts queued for one agent, in delivery order."""

    prompts: tuple[QueuedPrompt, ...] = ()
    pause_reason: str = field(default="", name="paused")
    """Why nothing is sent until the user acts, such as "you pressed Esc"; empty if the queue runs."""
    wait_reason: str = field(default="", name="waiting")
    """What delays the next prompt although the agent is idle, such as a draft in its input box."""
    stuck_agent_key: str = field(default="", name="stuck_line")
    """The agent's `wire_key` if a prompt could not be delivered and the user must act."""
    continuation: Continuation | None = None
    """Set if a "continue" is queued, and no pause holds it."""

    @property
    def holds_only_first_task(self) -> bool:
        """Whether nothing waits but the task that the agent was started with, which the user never chose to queue."""
        return len(self.prompts) == 1 and self.prompts[0].is_first_task

    @property
    def due_prompts(self) -> tuple[QueuedPrompt, ...]:
        """The prompts that do not wait for a start condition."""
        return tuple(prompt for prompt in self.prompts if not prompt.when.kind)


NO_QUEUE = PromptQueue()
