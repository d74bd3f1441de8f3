"""The event log, and the command that reads it."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

from sot_tui.engine.asks.command import READS, Command, Result
from sot_tui.engine.asks.frozen_dataclass import frozen


class What(Enum):
    """What a line of the event log is about; the value is the word in the line."""

    ENGINE = "engine"
    """The engine itself: it began, it took the duties over, it only looks, it takes the hooks' pushes."""
    OPERATOR = "operator"
    """The person's own handle: joined, a stamp that failed."""
    REGISTRY = "registry"
    """The registry could not be read, or can again; an entry was removed."""
    LOCK = "lock"
    """A lock was seen wedged, came free, was reclaimed."""
    MAIL = "mail"
    """Mail that was filed from here, or was not."""
    DONE = "done"
    """A `done` was cleared, or was not."""
    ASIDE = "aside"
    """A need was set aside, or taken back."""
    ROW = "row"
    """A row was made, adopted, resumed, given up, has ended; its handle's stamp failed."""
    ANSWER = "answer"
    """A request of an agent was answered."""
    WAKE = "wake"
    """A row was woken, or was not for a minute; a dialog of a row was stamped."""
    WIRE = "wire"
    """The control socket: mail that could not be filed for a client, a client that was turned away or dropped."""
    PUSH = "push"
    """A push was sent, held back or not delivered, for a hook or by the engine itself."""
    UNPUSHED = "unpushed"
    """A hook's event was worth no push."""
    NOTICE = "notice"
    """Words for every window, which somebody had shown and which are nobody's mail (`relay send --all`)."""
    DUTY = "duty"
    """A duty failed, is tried again, works again; the watch began anew."""


@dataclass(frozen=True, slots=True)
class Happening:
    """One line of the event log: something the engine did or decided. Its text may quote foreign text."""

    number: int
    """Its place in the log of this engine, from 1."""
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
    """Where each line also stands; empty where nothing is written."""


@frozen
class ReadEvents(Command[Events], name="read_events", access=READS):
    """Bring the lines of the event log behind one of them, as far as they are still in memory; 0 brings all."""

    after: int = 0
