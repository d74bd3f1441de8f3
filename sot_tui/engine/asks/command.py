"""What every command is, and the simplest outcome."""

from __future__ import annotations

from typing import Generic, TypeVar

from sot_tui.engine.asks.frozen_dataclass import frozen

T = TypeVar("T")


class Command(Generic[T]):
    """Something a person asked for; the parameter is the outcome it has."""

    __slots__ = ()


class AboutRows:
    """Marks a command that concerns the rows of this box; `engine.row_commands` carries it out."""


@frozen
class Outcome:
    """What came of a command, in one sentence; an empty one has nothing to tell."""

    good: bool
    sentence: str = ""
