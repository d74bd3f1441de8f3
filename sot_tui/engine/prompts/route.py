"""What every way to an agent has to offer, and how an agent's last turn ended."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from collections.abc import Iterable

    from sot_tui.engine.prompts.delivery import Delivery
    from sot_tui.fleet.queue_file import Prompt

ESC = "you stopped its turn"
ERROR = "its turn failed"
LIMIT = "a usage limit has stopped it"
QUESTION = "it has asked you a question"
CUT_OFF = "its turn was cut off"
"""The reasons for which a turn pauses the queue."""


@dataclass(frozen=True, slots=True)
class Readiness:
    """Whether an agent can take a prompt now."""

    busy: bool = False
    obstacle: str = ""
    """What is in the way although no turn runs, such as a draft."""
    stop: str = ""
    """Why its last turn pauses the queue; empty if it finished normally."""
    turn: str = ""
    """Identifies that turn; empty if the route cannot."""


class Route(Protocol):
    """One way to one agent."""

    @property
    def attempt(self) -> str:
        """Return what is saved with a prompt before it takes this way."""
        ...

    async def look(self) -> Readiness:
        """Return the agent's state now, without changing anything."""
        ...

    async def deliver(self, prompt: Prompt) -> Delivery:
        """Hand a prompt over."""
        ...


def after(turns: Iterable[tuple[str, str, str]]) -> Readiness:
    """Judge an idle agent by the id, the stop and the answer of its last turn, and of the last that the user began.

    A turn that mail or a background task has begun does not end a pause. An answer that ends with a question is a
    stop too, because the agent would take the next prompt as the reply.
    """
    for turn, stop, answer in turns:
        if stop or answer.rstrip("*_`\"')” \n").endswith(("?", "？", "؟")):
            return Readiness(stop=stop or QUESTION, turn=turn)
    return Readiness()
