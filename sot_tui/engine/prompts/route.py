"""The interface for ways (routes) to deliver prompts, and the rules for pausing a queue after an agent's turn."""

from collections.abc import Iterable
from enum import Enum
from typing import Protocol

from sot_tui.base.records import Record
lazy from sot_tui.fleet.queue_file import StoredPrompt

ESC = "you stopped its turn"
ERROR = "its turn failed"
LIMIT = "a usage limit has stopped it"
QUESTION = "it has asked you a question"
CUT_OFF = "its turn was cut off"
"""The reasons for which a turn pauses the queue."""


class PromptReadiness(Record):
    """Whether an agent can accept a prompt now."""

    busy: bool = False
    obstacle: str = ""
    """What blocks a prompt although the agent is idle, such as a draft in its input box."""
    stop: str = ""
    """Why the agent's last turn pauses the queue; empty if it finished normally."""
    turn: str = ""
    """An id for that turn; empty if the route has none."""
    needs_user: bool = False
    """The obstacle will not pass unless the user acts."""
    needs_typing: bool = False
    """The obstacle is that, after Esc, the agent takes its next prompt only in its own terminal."""
    unknown_screen: str | None = None
    """The last words of a screen that has neither an input box nor a menu."""


class DeliveryStatus(Enum):
    """The outcome of an attempt to deliver a prompt. It decides whether the queue moves on, retries or pauses."""

    DELIVERED = "the agent has taken it"
    NOT_NOW = "nothing was sent, and a later attempt may work"
    FAILED = "nothing was submitted, and the user has to act"
    UNKNOWN = "it may have been submitted, so it must not be sent again unasked"


class DeliveryResult(Record):
    status: DeliveryStatus
    reason: str = ""
    """A clause that completes a message to the user, such as "there is a draft in its input box"."""


class PromptRoute(Protocol):
    """A way to deliver prompts to one agent, such as its plugin, its server or its terminal."""

    @property
    def route_id(self) -> str:
        """The id of this delivery method.

        It is saved with a prompt before sending, to look up the result after a crash.
        """
        ...

    async def check_readiness(self) -> PromptReadiness:
        """Return whether the agent can accept a prompt now, without side effects."""
        ...

    async def deliver(self, prompt: StoredPrompt) -> DeliveryResult: ...


def check_idle_agent_readiness(turns: Iterable[tuple[str, str, str]]) -> PromptReadiness:
    """Decide whether an idle agent should get its next queued prompt, or its queue should pause.

    The queue pauses if a turn in `turns` was cut short, or ended with a question (the agent would take the next prompt
    as the answer).

    `turns` holds the agent's last turn and the last turn that the user started, each as (id, stop reason, answer). Both
    are checked, so that a later turn started by mail or a background task does not end the pause.
    """
    for turn, stop, answer in turns:
        if stop or answer.rstrip("*_`\"')” \n").endswith(("?", "？", "؟")):
            return PromptReadiness(stop=stop or QUESTION, turn=turn)
    return PromptReadiness()
