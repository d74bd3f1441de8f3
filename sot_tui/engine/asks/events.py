"""The event log, and the command that reads it."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

from sot_tui.engine.asks.command import READS, Command, Result
from sot_tui.engine.asks.frozen_dataclass import frozen


class What(Enum):
    """The topic of an event log line; the value is the word in the line."""

    ENGINE = "engine"
    """The engine started, took over, became read-only, or began to serve the hooks' pushes."""
    OPERATOR = "operator"
    """The user's own handle: a join, or a failed stamp."""
    REGISTRY = "registry"
    """The registry became unreadable or readable again, or an entry was removed."""
    LOCK = "lock"
    """A lock was stuck, became free or was reclaimed."""
    MAIL = "mail"
    """A message was sent from here, or could not be."""
    DONE = "done"
    """A finished turn was marked as seen, or could not be."""
    ASIDE = "aside"
    """A need was snoozed, or its snooze ended."""
    ROW = "row"
    """A row was created, adopted, resumed, abandoned or ended, or its handle's stamp failed."""
    ANSWER = "answer"
    """A request of an agent was answered."""
    WAKE = "wake"
    """A row was woken or could not be for a minute, or its dialog was stamped."""
    WIRE = "wire"
    """The control socket: a client's message could not be filed, or a client was refused or dropped."""
    PUSH = "push"
    """A push was sent, held back or not delivered, for a hook or by the engine itself."""
    UNPUSHED = "unpushed"
    """A hook's event did not call for a push."""
    NOTICE = "notice"
    """A notice for every window, which is not mail (`relay send --all`)."""
    DUTY = "duty"
    """A service failed, was restarted or recovered, or the file watch began again."""


@dataclass(frozen=True, slots=True)
class Happening:
    """One line of the event log. Its text may quote untrusted text."""

    number: int
    """Its position in this engine's log, from 1."""
    at: float
    what: What
    text: str
    good: bool = True
    """False when something failed or was refused."""


@frozen
class Events(Result):
    """A part of the event log, oldest first."""

    lines: tuple[Happening, ...]
    file: str = ""
    """The path of the log file; empty if this engine writes none."""


@frozen
class ReadEvents(Command[Events], name="read_events", access=READS):
    """Return the lines after the given number that are still in memory; 0 returns all."""

    after: int = 0
