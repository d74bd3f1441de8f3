"""Validates generated push bodies and session labels, and stores the labels, which are the titles of pushes.

Only the external summary program generates labels. The daemon runs it once for each finished turn that has a reliable
id (NFA-07). Generated text never affects whether or how urgently a push is sent.

Each session has one small file in a private folder. It is written only when a turn finishes; lookups create nothing. A
file in an unexpected format is never overwritten, and reading it raises `SessionLabelStoreError`.

Generated text is accepted only if it is one line that is safe to show: no control characters, bidirectional overrides,
or Markdown that a phone would show raw. Bodies and labels differ only in their length limits. Text is accepted
unchanged or rejected, never repaired.
"""

import hashlib
import os
import re
import stat
from threading import Lock

from sot_tui.base import jsonline, paths
from sot_tui.base.errors import RefusedError
from sot_tui.base.json_values import JsonDecodingError, decode_value, encode_value
from sot_tui.base.records import Record
from sot_tui.notify import event as events, text
from sot_tui.notify.event import NotifyEvent
lazy from sot_tui.comm.home import CommHome

FOLDER = "session-labels"
"""The name of the label folder inside the state folder."""
MAX_FILE_BYTES = 4096
REFRESH_AFTER = 4
"""A new label is requested this many exchanges after the last one: at 1, 5, 9 and so on."""
MAX_COUNTER = 2**64 - 1
"""Counters are unsigned 64-bit integers, and do not wrap."""

_VERSION = 1
_HEX = frozenset("0123456789abcdef")
BODY_CHARS = 180
"""The maximum length of a body, in code points."""
LABEL_BYTES = 60
"""The maximum size of a session label, in UTF-8."""
LABEL_WORDS = (3, 4)
"""The allowed word counts of a session label. Fewer say too little, and more make a sentence."""

_WHITESPACE = text.WHITESPACE + "\ufeff"
_WORD = re.compile(rf"[^{_WHITESPACE}]+")
_BIDI_CONTROLS = frozenset("\u061c\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069")
_OPENS = r"(?:^|(?<=[\s(\[{\"']))"
_CLOSES = r"(?=$|[\s)\]},.!?;:'\"])"
_MARKUP = tuple(
    re.compile(rule)
    for rule in (
        r"^\s{0,3}(?:```|~~~|>)",  # a code fence or quotation
        r"`[^`]+`",  # inline code
        r"^\s{0,3}(?:#{1,6}(?:[ \t]|$)|[-+*][ \t]|[0-9]+[.)][ \t])",  # a heading or list item
        *(  # emphasis and strikethrough
            rf"{_OPENS}{mark}[^\s{character}](?:.*[^\s{character}])?{mark}{_CLOSES}"
            for mark, character in ((r"\*{1,3}", r"*"), (r"_{1,3}", "_"), ("~~", "~"))
        ),
        r"\[[^\]]+\]\([^)]+\)",  # a link
        r"^ *(?:(?:\* *){3,}|(?:- *){3,}|(?:_ *){3,})$",  # a horizontal rule
        r"^(?: {4,}|\t)\S",  # indented code
        r"<[A-Za-z][A-Za-z0-9+.-]{1,31}:[^<>\s]*>",  # a URL in angle brackets
        r"<[^<>\s@]+@[^<>\s@]+\.[^<>\s@]+>",  # an email address in angle brackets
    )
)


class SessionLabelStoreError(RefusedError):
    """The session labels cannot be read or written safely. Nothing was changed."""

    def __init__(self) -> None:
        super().__init__("labels unavailable")


class SessionLabelRecord(Record):
    """The stored title of a session's push notifications. Its fields are declared in the order saved."""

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


class SessionLabelUpdatePlan(Record):
    """A session's current label, and whether to generate a new one."""

    label: str = ""
    refresh: bool = False
    record: SessionLabelRecord | None = None
    """The stored record; None if it is unavailable."""


def hash_string_pair(first: str, second: str) -> str:
    """Return the SHA-256 hex digest of two strings, each prefixed with its length to avoid ambiguity."""
    hasher = hashlib.sha256()
    for part in (first.encode(), second.encode()):
        hasher.update(len(part).to_bytes(8, "big"))
        hasher.update(part)
    return hasher.hexdigest()


def read_label_record(home: CommHome, state_dir: str, harness: str, session: str) -> SessionLabelRecord | None:
    """Read a session's label record, or return None if it has none. Raises SessionLabelStoreError."""
    try:
        if not _has_private_label_folder(home, state_dir, f"{state_dir}/{FOLDER}"):
            return None
        with home.disk.opened(
            _get_label_record_path(state_dir, harness, session), os.O_RDONLY | os.O_NOFOLLOW
        ) as descriptor:
            status = home.disk.fstat(descriptor)
            if stat.S_IMODE(status.st_mode) != 0o600 or status.st_uid != os.getuid():
                raise SessionLabelStoreError
            data = home.disk.read_all(descriptor, MAX_FILE_BYTES)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise SessionLabelStoreError from error
    return _decode_label_record(data, harness, session)


class SessionLabelStore:
    """Stores each session's label.

    Call `count_turn_and_plan_label_update` before generating a turn's summary, and `save_generated_label` afterwards.
    """

    def __init__(self, home: CommHome, state_dir: str) -> None:
        self._home = home
        self._state_dir = state_dir
        # Held for each read-modify-write, never while the composer runs.
        self._lock = Lock()

    def get_label(self, event: NotifyEvent) -> str:
        """Return the label of an event's session, or "" if it has none. Raises SessionLabelStoreError."""
        if not event.session_id:
            return ""
        record = read_label_record(self._home, self._state_dir, event.harness, event.session_id)
        return record.label if record else ""

    def count_turn_and_plan_label_update(self, event: NotifyEvent) -> SessionLabelUpdatePlan:
        """Count a finished turn, and decide whether its session needs a new label. Raises SessionLabelStoreError.

        If the event repeats the most recently counted turn, nothing is counted and no new label is requested.
        """
        with self._lock:
            previous = read_label_record(self._home, self._state_dir, event.harness, event.session_id)
            if previous is not None and previous.latest_completion_id == event.completion_id:
                return SessionLabelUpdatePlan(previous.label, refresh=False, record=previous)
            fingerprint = hash_string_pair(*text.trim_user_and_assistant_text_to_fit(event.user, event.assistant))
            if previous is None:
                previous = SessionLabelRecord(
                    version=_VERSION,
                    harness=event.harness,
                    session=event.session_id,
                    label="",
                    source_generation=0,
                    latest_completion_id="",
                    exchange_count=0,
                    last_successful_refresh_exchange=0,
                    last_attempted_material_fingerprint="",
                )
            count = previous.exchange_count + 1
            label = previous.label
            if count > MAX_COUNTER:
                raise SessionLabelStoreError
            is_due = not label or count - previous.last_successful_refresh_exchange >= REFRESH_AFTER
            refresh = is_due and fingerprint != previous.last_attempted_material_fingerprint
            record = previous.replace(
                source_generation=count, latest_completion_id=event.completion_id, exchange_count=count
            )
            if refresh:
                record = record.replace(last_attempted_material_fingerprint=fingerprint)
            self._write_record(record)
            return SessionLabelUpdatePlan(label, refresh, record)

    def save_generated_label(self, plan: SessionLabelUpdatePlan, label: str) -> str:
        """Store a session's newly generated push title (`label`), and return the title to use.

        If `label` is empty, the current title is returned. Nothing is written if a later turn has begun its own update
        in the meantime. Raises SessionLabelStoreError.
        """
        label = label or plan.label
        planned = plan.record
        if planned is None:
            raise SessionLabelStoreError
        with self._lock:
            current = read_label_record(self._home, self._state_dir, planned.harness, planned.session)
            turn = (planned.source_generation, planned.latest_completion_id)
            if current is not None and (current.source_generation, current.latest_completion_id) == turn:
                self._write_record(
                    current.replace(label=label, last_successful_refresh_exchange=planned.exchange_count)
                )
        return label

    def _write_record(self, record: SessionLabelRecord) -> None:
        disk = self._home.disk
        procs = self._home.procs
        folder = f"{self._state_dir}/{FOLDER}"
        data = jsonline.encode_compact(encode_value(record)).encode()
        try:
            paths.make_folder(disk, folder)
            if not _has_private_label_folder(self._home, self._state_dir, folder):
                raise SessionLabelStoreError
            temp_path = f"{folder}/.{procs.pid() & 0xFFFFFFFF:08x}{procs.next_temp_file_number() & 0xFFFFFFFF:08x}.tmp"
            disk.replace(temp_path, _get_label_record_path(self._state_dir, record.harness, record.session), data)
            disk.flush_folder(folder)
        except OSError as error:
            raise SessionLabelStoreError from error


def _get_label_record_path(state_dir: str, harness: str, session: str) -> str:
    return f"{state_dir}/{FOLDER}/{hash_string_pair(harness, session)}.json"


def _has_private_label_folder(home: CommHome, state_dir: str, folder: str) -> bool:
    """Return whether the label folder exists. Raises SessionLabelStoreError unless only this user can access it."""
    try:
        if not stat.S_ISDIR(home.disk.stat(state_dir).st_mode):
            raise SessionLabelStoreError
        status = home.disk.stat(folder)
    except FileNotFoundError:
        return False
    if not stat.S_ISDIR(status.st_mode) or stat.S_IMODE(status.st_mode) != 0o700 or status.st_uid != os.getuid():
        raise SessionLabelStoreError
    return True


def _decode_label_record(data: bytes, harness: str, session: str) -> SessionLabelRecord:
    try:
        record: SessionLabelRecord = decode_value(SessionLabelRecord, jsonline.decode_object(data, unique_keys=True))
    except (jsonline.StrictJsonError, JsonDecodingError) as error:
        raise SessionLabelStoreError from error
    if (record.version, record.harness, record.session) != (
        _VERSION,
        harness,
        session,
    ) or not _is_label_record_consistent(record):
        raise SessionLabelStoreError
    return record


def _is_label_record_consistent(record: SessionLabelRecord) -> bool:
    last_refresh = record.last_successful_refresh_exchange
    fingerprint = record.last_attempted_material_fingerprint
    return (
        events.is_valid_event_id(record.session)
        and events.is_valid_event_id(record.latest_completion_id)
        and 1 <= record.source_generation == record.exchange_count <= MAX_COUNTER
        and 0 <= last_refresh <= record.exchange_count
        and len(fingerprint) == 64
        and _HEX.issuperset(fingerprint)
        and bool(record.label) == bool(last_refresh)
        and (not record.label or is_valid_session_label(record.label))
    )


def is_valid_push_body(body: str) -> bool:
    """Return whether generated text is short and plain enough to be a push body."""
    return len(body) <= BODY_CHARS and _is_plain_text(body)


def is_valid_session_label(label: str) -> bool:
    """Return whether generated text is short and plain enough to be a session label."""
    return text.utf8_size(label) <= LABEL_BYTES and len(_WORD.findall(label)) in LABEL_WORDS and _is_plain_text(label)


def _is_plain_text(line: str) -> bool:
    if not line.strip(_WHITESPACE) or text.has_control_chars(line) or set(line) & _BIDI_CONTROLS:
        return False
    return not any(rule.search(line) for rule in _MARKUP)
