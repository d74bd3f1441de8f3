"""The event log, and the command that reads it."""

from enum import Enum

from msgspec import field

from sot_tui.base.records import Record
from sot_tui.client.command import READS, Command, CommandResult


class EventTopic(Enum):
    """The topic of an event log line. The value is the word that appears in the log file."""

    ENGINE = "engine"
    """The engine started, took over, became read-only, or began to accept push requests from hooks."""
    OPERATOR = "operator"
    """The user's own handle joined, or its `last_seen` could not be updated."""
    REGISTRY = "registry"
    """The registry became unreadable or readable again, or an entry was removed."""
    LOCK = "lock"
    """A lock was stuck, became free or was reclaimed."""
    MAIL = "mail"
    """A message was sent from this machine, or sending failed."""
    DONE = "done"
    """A finished turn was marked as seen, or that failed."""
    ASIDE = "aside"
    """A need was snoozed, or its snooze ended."""
    ROW = "row"
    """A row was created, adopted, resumed, abandoned or ended, or its `last_seen` could not be updated."""
    MERGE = "merge"
    """A merge was queued, landed, failed, cancelled or undone, and who asked for it."""
    ANSWER = "answer"
    """An agent's request was answered."""
    WAKE = "wake"
    """A row was woken, could not be woken for a minute, or had its dialog recorded in the registry."""
    WIRE = "wire"
    """The control socket: a client's message could not be filed, or a client was refused or dropped."""
    PUSH = "push"
    """A push notification, from a hook or from the engine, was sent, delayed or not delivered."""
    UNPUSHED = "unpushed"
    """A hook's event needed no push notification."""
    NOTICE = "notice"
    """A notice for every window, which is not mail (`relay send --all`)."""
    DUTY = "duty"
    """A service failed, restarted or recovered, or the file watcher restarted."""


class EventLogEntry(Record):
    """One line of the event log. Its text may quote untrusted text."""

    number: int
    """The line's position in this engine's log, starting at 1."""
    at: float
    topic: EventTopic = field(name="what")
    text: str
    succeeded: bool = field(default=True, name="good")
    """False when something failed or was refused."""


class EventLogPage(CommandResult):
    """A part of the event log, oldest first."""

    lines: tuple[EventLogEntry, ...]
    file: str = ""
    """The path of the log file; empty if this engine writes none."""


class ReadEventLog(Command[EventLogPage], name="read_events", access=READS):
    """Return the event log's lines after line number `after`. Old lines that have left memory are omitted."""

    after: int = 0
