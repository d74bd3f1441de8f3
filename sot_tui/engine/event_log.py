"""The event log: what the engine did and decided, in order.

Every event passes through `EngineCore.apply_event`, and `describe_event` decides which ones get a line. The newest
lines stay in memory, and all are appended to a private file under the state root that is rotated at a fixed size. Lines
are plain text, never markup.
"""

from __future__ import annotations

import os
from collections import deque
from typing import TYPE_CHECKING, Any, NamedTuple

from sot_tui.base import paths
from sot_tui.base.clock import age_text, stamp
from sot_tui.base.errors import Unreadable
from sot_tui.base.text import visible
from sot_tui.engine.client import (
    BroadcastDone,
    Command,
    Happening,
    Origin,
    Outcome,
    PromptOutcome,
    Recovered,
    Recovery,
    RowDone,
    Via,
    What,
)
from sot_tui.engine.next_fleet import (
    Event,
    Faulted,
    Happened,
    LockLooked,
    Mended,
    RegistryRead,
    RegistryUnread,
    StanceIs,
)
from sot_tui.fleet.values import LockPhase, Reading

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from sot_tui.comm.home import Home
    from sot_tui.fleet.values import Fleet

MEMORY_LINES = 2000
"""How many lines are kept in memory. Also limits the unwritten lines while the disk is failing."""
FILE_BYTES = 1 << 20
"""The size at which the log file is rotated. One old file is kept, so the log takes at most twice this."""

_ORIGINS = {
    Via.HOST: "in the hosting dashboard",
    Via.WINDOW: "in another window",
    Via.SOCKET: "by a command",
    Via.PHONE: "by a push button",
}


class Said(NamedTuple):
    """A log line before it gets its number and timestamp."""

    what: What
    text: str
    good: bool = True


def told(before: Fleet, event: Event, after: Fleet) -> Said | None:
    """Return the log line for an event, given the fleets before and after it, or None if it needs no line."""
    match event:
        case Happened(topic, text, good):
            return Said(topic, text, good)
        case Faulted(service, message):
            known = any((failure.duty, failure.sentence) == (service, message) for failure in before.faults)
            return None if known else Said(What.DUTY, f"{service}: {message}", good=False)
        case Mended(service):
            failed = any(failure.duty == service for failure in before.faults)
            return Said(What.DUTY, f"{service}: it works again") if failed else None
        case RegistryUnread(_, reason, _):
            known = before.registry.reading is Reading.UNREADABLE and before.registry.why == reason
            return None if known else Said(What.REGISTRY, f"it could not be read: {reason}", good=False)
        case RegistryRead():
            previous = before.registry.reading
            return Said(What.REGISTRY, "it can be read again") if previous is Reading.UNREADABLE else None
        case LockLooked():
            return _lock_line(before, after)
        case StanceIs(role, reason) if (role, reason) != (before.stance, before.stance_why):
            return Said(What.ENGINE, reason or f"started, watching {after.home}")
        case _:
            return None


def _lock_line(before: Fleet, after: Fleet) -> Said | None:
    previous, current = before.lock, after.lock
    if current.wedged and (not previous.wedged or previous.record != current.record):
        who = f" by {current.holder}" if current.holder else ""
        age = age_text(current.held_s(current.looked_at))
        verdict = current.verdict or current.phase.value
        return Said(What.LOCK, f"the registry lock is {current.grip} for {age}{who}: {verdict}", good=False)
    if previous.wedged and not current.wedged:
        free = current.phase is LockPhase.FREE
        then = "is free again" if free else f"is held by {current.holder or 'someone else'} now"
        by = f" by {previous.holder or 'an unknown holder'}" if previous.grip == "held" else ""
        return Said(What.LOCK, f"the registry lock that was {previous.grip}{by} {then}")
    return None


def describe_origin(origin: Origin) -> str:
    """Return where a command came from, such as "by a command (pid 4242, pts/3)"."""
    process = ", ".join(filter(None, (f"pid {origin.pid}" if origin.pid else "", origin.terminal)))
    return f"{_ORIGINS[origin.via]} ({process})" if process else _ORIGINS[origin.via]


def of_command(command: Command[Any], result: object, topic: What | None, origin: Origin) -> tuple[Said, ...]:
    """Return the log lines for a command's result, under the handler's topic. User-only commands name their origin."""
    if topic is None:
        return ()
    prefix = f"{describe_origin(origin)}: " if command.is_user_only() else ""
    match result:
        case BroadcastDone(good, message, failed):
            return (Said(topic, prefix + message, good), *(Said(topic, line, good=False) for line in failed))
        case Recovered(status, message):
            return (Said(topic, prefix + message, status is not Recovery.REFUSED),)
        case Outcome(good, message) | RowDone(good, message) | PromptOutcome(good, message) if message:
            return (Said(topic, prefix + message, good),)
        case _:
            return ()


class Journal:
    """Holds an engine's newest log lines, and those not yet written to the file."""

    def __init__(self) -> None:
        self._lines: deque[Happening] = deque(maxlen=MEMORY_LINES)
        self._unwritten: deque[Happening] = deque(maxlen=MEMORY_LINES)
        self.last = 0
        """The number of the newest line."""

    def add(self, message: Said, at: float) -> None:
        self.last += 1
        line = Happening(self.last, at, message.what, message.text, message.good)
        self._lines.append(line)
        self._unwritten.append(line)

    def after(self, number: int) -> tuple[Happening, ...]:
        """Return the lines after the given line number that are still in memory."""
        return tuple(line for line in self._lines if line.number > number)

    def unwritten(self) -> tuple[Happening, ...]:
        return tuple(self._unwritten)

    def written(self, number: int) -> None:
        """Record that all lines up to this number have been written to the file."""
        while self._unwritten and self._unwritten[0].number <= number:
            self._unwritten.popleft()


def append(home: Home, environ: Mapping[str, str], lines: Iterable[Happening]) -> None:
    """Append lines to the event log file. Raises Unreadable if they could not all be written."""
    append_to(home, paths.events_log(environ), lines)


def append_to(home: Home, path: str, lines: Iterable[Happening]) -> None:
    """Append lines to the log file at `path`. Raises Unreadable if they could not all be written."""
    data = "".join(f"{stamp(line.at)} {line.what.value} {visible(line.text)}\n" for line in lines).encode()
    disk = home.disk
    try:
        paths.make_folder(disk, os.path.dirname(path))
        descriptor = _opened(home, path, len(data))
        try:
            disk.write(descriptor, data)
        finally:
            disk.close(descriptor)
    except OSError as error:
        raise Unreadable(f"the event log {path} could not be written: {error.strerror}") from error


def _opened(home: Home, path: str, extra_bytes: int) -> int:
    """Open the log for appending, rotating it first if `extra_bytes` would not fit."""
    disk = home.disk
    descriptor = disk.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    try:
        full = disk.size(descriptor) + extra_bytes > FILE_BYTES
    except OSError:
        full = False
    if not full:
        return descriptor
    disk.close(descriptor)
    disk.rename(path, f"{path}.1")
    return disk.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
