"""The event log: what the engine did and decided, in order.

Every event passes through `EngineCore.apply_event`, and `describe_event` decides which ones get a line. The newest
lines stay in memory, and all are appended to a private file under the state root that is rotated at a fixed size. Lines
are plain text, never markup.
"""

from collections import deque
from collections.abc import Iterable, Mapping
from typing import Any

from sot_tui.base import log_file, paths
from sot_tui.base.clock import format_age, format_timestamp
from sot_tui.base.errors import UnreadableError
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.engine.client import (
    BroadcastResult,
    Command,
    CommandOrigin,
    CommandOriginChannel,
    CommandOutcome,
    EventLogEntry,
    EventTopic,
    LockRecoveryResult,
    LockRecoveryStatus,
    SendPromptResult,
    StartRowResult,
)
from sot_tui.engine.fleet_events import (
    EngineRoleDecided,
    FleetEvent,
    LogOnlyEvent,
    RegistryLoaded,
    RegistryLoadFailed,
    RegistryLockInspected,
    ServiceFailed,
    ServiceRecovered,
)
from sot_tui.fleet.values.registry import RegistryReadStatus
from sot_tui.fleet.values.registry_lock import RegistryLockPhase
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.values.fleet import Fleet

MEMORY_LINES = 2000
"""How many lines are kept in memory. Also limits the unwritten lines while the disk is failing."""

_ORIGINS = {
    CommandOriginChannel.HOST: "in the first dashboard",
    CommandOriginChannel.WINDOW: "in another window",
    CommandOriginChannel.SOCKET: "by a command",
    CommandOriginChannel.PHONE: "by a push button",
}
BURST = 20
REFILL_SECS = 600.0
"""`BURST` refusals are logged in a row, and after that one every `REFILL_SECS`."""


class EventLogLineContent(Record):
    """The content of an event log line, before the log gives it a number and timestamp."""

    topic: EventTopic
    text: str
    succeeded: bool = True
    """False if the line reports a failure or a refusal."""


def describe_event(before: Fleet, event: FleetEvent, after: Fleet) -> EventLogLineContent | None:
    """Return the log line for an event, given the state before and after it, or None if it needs no line."""
    match event:
        case LogOnlyEvent(topic, text, succeeded):
            return EventLogLineContent(topic, text, succeeded)
        case ServiceFailed(service, message):
            # A service that is retried fails again and again, but each message is logged once.
            known = any((failure.service, failure.message) == (service, message) for failure in before.service_failures)
            return None if known else EventLogLineContent(EventTopic.DUTY, f"{service}: {message}", succeeded=False)
        case ServiceRecovered(service):
            failed = any(failure.service == service for failure in before.service_failures)
            return EventLogLineContent(EventTopic.DUTY, f"{service}: it works again") if failed else None
        case RegistryLoadFailed() | RegistryLoaded():
            return _describe_registry_read(before, event)
        case RegistryLockInspected():
            return _describe_registry_lock_change(before, after)
        case EngineRoleDecided(role, reason) if (role, reason) != (before.role, before.read_only_reason):
            return EventLogLineContent(EventTopic.ENGINE, reason or f"started, watching {after.home}")
        case _:
            return None


def _describe_registry_read(before: Fleet, event: RegistryLoadFailed | RegistryLoaded) -> EventLogLineContent | None:
    """Return a line only if the outcome differs from that of the last read, since the registry is polled."""
    was_unreadable = before.registry.status is RegistryReadStatus.UNREADABLE
    if isinstance(event, RegistryLoaded):
        return EventLogLineContent(EventTopic.REGISTRY, "it can be read again") if was_unreadable else None
    if was_unreadable and before.registry.error == event.reason:
        return None
    return EventLogLineContent(EventTopic.REGISTRY, f"it could not be read: {event.reason}", succeeded=False)


def _describe_registry_lock_change(before: Fleet, after: Fleet) -> EventLogLineContent | None:
    """Return a line if the registry lock has become stuck, is stuck with a new holder, or has recovered; else None."""
    previous = before.lock
    current = after.lock
    if current.is_stuck and (not previous.is_stuck or previous.record != current.record):
        who = f" by {current.holder}" if current.holder else ""
        age = format_age(current.held_seconds(current.inspected_at))
        verdict = current.verdict or current.phase.description
        return EventLogLineContent(
            EventTopic.LOCK, f"the registry lock is {current.status_label} for {age}{who}: {verdict}", succeeded=False
        )
    if previous.is_stuck and not current.is_stuck:
        free = current.phase is RegistryLockPhase.FREE
        then = "is free again" if free else f"is held by {current.holder or 'someone else'} now"
        by = f" by {previous.holder or 'an unknown holder'}" if previous.status_label == "held" else ""
        return EventLogLineContent(EventTopic.LOCK, f"the registry lock that was {previous.status_label}{by} {then}")
    return None


def describe_command_origin(origin: CommandOrigin) -> str:
    """Return where a command came from, such as "by a command (pid 4242, pts/3)"."""
    pid = f"pid {origin.pid}" if origin.pid else ""
    process = ", ".join(filter(None, (pid, origin.terminal)))
    source = f"{_ORIGINS[origin.via]} on {origin.machine}, over ssh" if origin.machine else _ORIGINS[origin.via]
    return f"{source} ({process})" if process else source


def describe_command_result(
    command: Command[Any], result: object, topic: EventTopic | None, origin: CommandOrigin
) -> tuple[EventLogLineContent, ...]:
    """Return the event log lines for a command's result.

    If the command is one that only the user may run, the log also says which process sent it.
    """
    if topic is None:
        return ()
    prefix = f"{describe_command_origin(origin)}: " if command.is_user_only() else ""
    match result:
        case BroadcastResult(succeeded, message, failed):
            return (
                EventLogLineContent(topic, prefix + message, succeeded),
                *(EventLogLineContent(topic, line, succeeded=False) for line in failed),
            )
        case LockRecoveryResult(status, message):
            return (EventLogLineContent(topic, prefix + message, status is not LockRecoveryStatus.REFUSED),)
        case (
            CommandOutcome(succeeded, message)
            | StartRowResult(succeeded, message)
            | SendPromptResult(succeeded, message)
        ) if message:
            return (EventLogLineContent(topic, prefix + message, succeeded),)
        case _:
            return ()


class EventLogBuffer:
    """Holds an engine's newest log lines, and those not yet written to the file."""

    def __init__(self) -> None:
        self._lines: deque[EventLogEntry] = deque(maxlen=MEMORY_LINES)
        self._unwritten: deque[EventLogEntry] = deque(maxlen=MEMORY_LINES)
        self.last_number = 0
        """The number of the newest line."""

    def add(self, message: EventLogLineContent, at: float) -> None:
        self.last_number += 1
        line = EventLogEntry(self.last_number, at, message.topic, message.text, message.succeeded)
        self._lines.append(line)
        self._unwritten.append(line)

    def get_lines_after(self, number: int) -> tuple[EventLogEntry, ...]:
        """Return the lines after the given line number that are still in memory."""
        return tuple(line for line in self._lines if line.number > number)

    def get_unwritten_lines(self) -> tuple[EventLogEntry, ...]:
        return tuple(self._unwritten)

    def mark_lines_written_to_file(self, number: int) -> None:
        """Record that all lines up to this number have been written to the file."""
        while self._unwritten and self._unwritten[0].number <= number:
            self._unwritten.popleft()


def append_to_event_log(home: CommHome, environ: Mapping[str, str], lines: Iterable[EventLogEntry]) -> None:
    """Append lines to the event log file. Raises UnreadableError if they could not all be written."""
    append_to_log_file(home, paths.events_log_path(environ), lines)


def append_to_log_file(home: CommHome, path: str, lines: Iterable[EventLogEntry]) -> None:
    """Append lines to the log file at `path`. Raises UnreadableError if they could not all be written."""
    data = "".join(
        f"{format_timestamp(line.at)} {line.topic.value} {sanitize_line(line.text)}\n" for line in lines
    ).encode()
    try:
        log_file.append_with_rotation(home.disk, path, data)
    except OSError as error:
        raise UnreadableError(f"the event log {path} could not be written: {error.strerror}") from error


class RefusalLogRateLimiter:
    """Builds the log lines for refused callers, with a rate limit (a token bucket).

    Lines over the limit are dropped, so that a flood cannot push out other events. The next logged line says how many.
    """

    def __init__(self) -> None:
        self._tokens = float(BURST)
        self._updated = 0.0
        self._omitted = 0

    def build_refusal_log_line(
        self, action: str, origin: CommandOrigin, reason: str, now: float
    ) -> EventLogLineContent | None:
        """Return the log line for a refused request, or None if the rate limit is reached.

        Skipped refusals are counted, and the next line reports the count. `now` is a time on the monotonic clock.
        """
        self._tokens = min(BURST, self._tokens + (now - self._updated) / REFILL_SECS)
        self._updated = now
        if self._tokens < 1:
            self._omitted += 1
            return None
        self._tokens -= 1
        notes = [f"{self._omitted:,} earlier refusals were not logged"] if self._omitted else []
        if self._tokens < 1:
            notes.append("further refusals are only counted for a while")
        self._omitted = 0
        text = "; ".join((f"{describe_command_origin(origin)}: refused {action}: {reason}", *notes))
        return EventLogLineContent(EventTopic.WIRE, text, succeeded=False)
