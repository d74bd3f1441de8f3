"""The result of one attempt to hand a prompt to an agent, whichever way it took."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum


class Status(Enum):
    """What the queue does next depends on this alone."""

    DELIVERED = "the agent has taken it"
    NOT_NOW = "nothing was sent, and a later attempt may work"
    FAILED = "nothing was submitted, and the user has to act"
    UNKNOWN = "it may have been submitted, so it must not be sent again unasked"


@dataclass(frozen=True, slots=True)
class Delivery:
    """One attempt."""

    status: Status
    reason: str = ""
    """For the user, as the end of a sentence: "there is a draft in its input box"."""
