"""What every command is, and the simplest outcome."""

from __future__ import annotations

from typing import Generic, TypeVar

from sot_tui.engine.asks.frozen_dataclass import frozen

T = TypeVar("T")


class Command(Generic[T]):
    """Something a person asked for; the parameter is the outcome it has."""

    __slots__ = ()


@frozen
class Outcome:
    """What came of a command, in one sentence; an empty one has nothing to tell."""

    good: bool
    sentence: str = ""
