"""Stores session labels: short generated descriptions that are used as push titles.

Labels come only from the composer, which the daemon runs once for each accepted completion with a reliable identity
(NFA-07). Each session has one small file in a private folder. A file that is not exactly in our format is left
untouched and treated as unavailable rather than missing. Only completions write; lookups create nothing. A label never
affects whether or how urgently we push.
"""

from __future__ import annotations

import hashlib
import json
import os
import stat
from threading import Lock

from sot_tui.base import jsonline, paths
from sot_tui.base.errors import Refused
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.notify import event as events, generated_text, text

if TYPE_CHECKING:
    from sot_tui.comm.home import Home
    from sot_tui.notify.event import Event

FOLDER = "session-labels"
"""The name of the label folder inside the state folder."""
FILE_BYTES = 4096
REFRESH_AFTER = 4
"""A new label is requested this many exchanges after the last one: at 1, 5, 9 and so on."""
MOST = 2**64 - 1
"""Counters are unsigned 64-bit integers, and do not wrap."""

_VERSION = 1
_HEX = frozenset("0123456789abcdef")


class Unavailable(Refused):
    """The session labels cannot be read or written safely. Nothing was changed."""

    def __init__(self) -> None:
        super().__init__("labels unavailable")


class Record(NamedTuple):
    """The contents of a session's label file, with the fields in file order."""

    version: int
    harness: str
    session: str
    label: str
    """Empty until a label has been generated."""
    source_generation: int
    """The number of completions so far."""
    latest_completion_id: str
    exchange_count: int
    last_successful_refresh_exchange: int
    """The exchange at which the label was generated; 0 for none."""
    last_attempted_material_fingerprint: str
    """A hash of the last attempt's input, so that the same text is not tried twice."""


class Plan(NamedTuple):
    """A session's current label, and whether to ask the composer for a new one."""

    label: str = ""
    refresh: bool = False
    record: Record | None = None
    """The stored record; None if it is unavailable."""


def digest(first: str, second: str) -> str:
    """Return the SHA-256 hex digest of two strings, each prefixed with its length to avoid ambiguity."""
    hasher = hashlib.sha256()
    for part in (first.encode(), second.encode()):
        hasher.update(len(part).to_bytes(8, "big"))
        hasher.update(part)
    return hasher.hexdigest()


def look(home: Home, state_dir: str, harness: str, session: str) -> Record | None:
    """Read a session's label record, or return None if it has none. Raises LabelsUnavailable."""
    try:
        if not _stands(home, state_dir, f"{state_dir}/{FOLDER}"):
            return None
        descriptor = home.disk.open(_path(state_dir, harness, session), os.O_RDONLY | os.O_NOFOLLOW)
        try:
            status = home.disk.open_stat(descriptor)
            if stat.S_IMODE(status.st_mode) != 0o600 or status.st_uid != os.getuid():
                raise Unavailable
            data = home.disk.read_all(descriptor, FILE_BYTES)
        finally:
            home.disk.close(descriptor)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise Unavailable from error
    return _decoded(data, harness, session)


class Labels:
    """The daemon's store of session labels. Call `begin_update` before composing and `finish_update` after."""

    def __init__(self, home: Home, state_dir: str) -> None:
        self._home = home
        self._base = state_dir
        # Held for each read-modify-write, never while the composer runs.
        self._lock = Lock()

    def of(self, event: Event) -> str:
        """Return the label of an event's session, or "" if it has none. Raises LabelsUnavailable."""
        if not event.session_id:
            return ""
        record = look(self._home, self._base, event.harness, event.session_id)
        return record.label if record else ""

    def plan(self, event: Event) -> Plan:
        """Count a completion and decide whether its session needs a new label. Raises LabelsUnavailable.

        A repeat of the latest completion is not counted and requests no label.
        """
        with self._lock:
            previous = look(self._home, self._base, event.harness, event.session_id)
            if previous is not None and previous.latest_completion_id == event.completion_id:
                return Plan(previous.label, False, previous)
            fingerprint = digest(*text.shared(event.user, event.assistant))
            count = previous.exchange_count if previous else 0
            if count >= MOST:
                raise Unavailable
            count += 1
            label, last_refresh, last_fingerprint = (
                (
                    previous.label,
                    previous.last_successful_refresh_exchange,
                    previous.last_attempted_material_fingerprint,
                )
                if previous
                else ("", 0, "")
            )
            refresh = fingerprint != last_fingerprint and (not label or count - last_refresh >= REFRESH_AFTER)
            record = Record(
                version=_VERSION,
                harness=event.harness,
                session=event.session_id,
                label=label,
                source_generation=count,
                latest_completion_id=event.completion_id,
                exchange_count=count,
                last_successful_refresh_exchange=last_refresh,
                last_attempted_material_fingerprint=fingerprint if refresh else last_fingerprint,
            )
            self._write(record)
            return Plan(label, refresh, record)

    def finish(self, plan: Plan, label: str) -> str:
        """Store and return the new label, or the current one if `label` is empty. Raises LabelsUnavailable.

        Nothing is written if a later completion has begun its own update in the meantime.
        """
        label = label or plan.label
        planned = plan.record
        if planned is None:
            raise Unavailable
        with self._lock:
            current = look(self._home, self._base, planned.harness, planned.session)
            if current is not None and _same_completion(current, planned):
                self._write(current._replace(label=label, last_successful_refresh_exchange=planned.exchange_count))
        return label

    def _write(self, record: Record) -> None:
        disk, procs = self._home.disk, self._home.procs
        folder = f"{self._base}/{FOLDER}"
        data = json.dumps(record._asdict(), ensure_ascii=False, separators=(",", ":")).encode()
        try:
            paths.make_folder(disk, folder)
            if not _stands(self._home, self._base, folder):
                raise Unavailable
            temp_path = f"{folder}/.{procs.pid() & 0xFFFFFFFF:08x}{procs.serial() & 0xFFFFFFFF:08x}.tmp"
            disk.replace(temp_path, _path(self._base, record.harness, record.session), data)
            disk.flush_folder(folder)
        except OSError as error:
            raise Unavailable from error


def _same_completion(first: Record, second: Record) -> bool:
    return (first.source_generation, first.latest_completion_id) == (
        second.source_generation,
        second.latest_completion_id,
    )


def _path(state_dir: str, harness: str, session: str) -> str:
    return f"{state_dir}/{FOLDER}/{digest(harness, session)}.json"


def _stands(home: Home, state_dir: str, folder: str) -> bool:
    """Return whether the label folder exists. Raises LabelsUnavailable if it is not our own private directory."""
    try:
        if not stat.S_ISDIR(home.disk.stat(state_dir).st_mode):
            raise Unavailable
        status = home.disk.stat(folder)
    except FileNotFoundError:
        return False
    if not stat.S_ISDIR(status.st_mode) or stat.S_IMODE(status.st_mode) != 0o700 or status.st_uid != os.getuid():
        raise Unavailable
    return True


def _decoded(data: bytes, harness: str, session: str) -> Record:
    try:
        fields = jsonline.decode_object(data, unique_keys=True)
    except jsonline.NotStrict as error:
        raise Unavailable from error
    if fields.keys() != set(Record._fields):
        raise Unavailable
    record = Record(**fields)
    if not (_has_types(record) and (record.harness, record.session) == (harness, session) and _is_sound(record)):
        raise Unavailable
    return record


def _has_types(record: Record) -> bool:
    numbers = (record.source_generation, record.exchange_count, record.last_successful_refresh_exchange)
    strings = (record.label, record.latest_completion_id, record.last_attempted_material_fingerprint)
    return (
        all(type(value) is int and 0 <= value <= MOST for value in numbers)
        and all(isinstance(value, str) for value in strings)
        and (type(record.version), record.version) == (int, _VERSION)
    )


def _is_sound(record: Record) -> bool:
    last_refresh, fingerprint = record.last_successful_refresh_exchange, record.last_attempted_material_fingerprint
    return (
        events.is_identifier(record.session)
        and events.is_identifier(record.latest_completion_id)
        and 1 <= record.source_generation == record.exchange_count
        and last_refresh <= record.exchange_count
        and len(fingerprint) == 64
        and _HEX.issuperset(fingerprint)
        and bool(record.label) == bool(last_refresh)
        and (not record.label or generated_text.is_label(record.label))
    )
