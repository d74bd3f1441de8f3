"""The result of one attempt to deliver a prompt to an agent, by any route."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum


class DeliveryStatus(Enum):
    """The outcome of an attempt to deliver a prompt. It decides whether the queue moves on, retries or pauses."""

    DELIVERED = "the agent has taken it"
    NOT_NOW = "nothing was sent, and a later attempt may work"
    FAILED = "nothing was submitted, and the user has to act"
    UNKNOWN = "it may have been submitted, so it must not be sent again unasked"


@dataclass(frozen=True, slots=True)
class DeliveryResult:
    status: DeliveryStatus
    reason: str = ""
    """A clause that completes a message to the user, such as "there is a draft in its input box"."""
