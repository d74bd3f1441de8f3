"""Parses the log of push decisions, follows it like `tail -F`, and describes new entries for the user.

The log names outcomes from a fixed vocabulary (NFA-09). A dry run is never reported as a push. Any process can write to
the log, so invalid lines are ignored and all fields are untrusted.

Entries from before the first poll are skipped. The file is kept open, so a rotated log is read to its end before the
file that replaced it. A truncated log is read from the start. If the log grows too fast, only the newest part is shown
and the gap is reported. A partial line is held until it is complete.
"""

import os
import re
from contextlib import suppress
from enum import Enum
from typing import NamedTuple
lazy from datetime import UTC, datetime

from sot_tui.base import jsonline
from sot_tui.base.errors import UnreadableError
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.notify import decide, decision_log, engine_pushes
from sot_tui.notify.decide import NO_COMPOSER, NO_HELPER
lazy from sot_tui.comm.home import CommHome

_ENRICHMENT_NOTE = re.compile(r" \((?:enriched|enrichment \w+: ([^()]+))\)")
"""Matches the note in a reason that says whether the body was composed, and if not, why."""
_HARMLESS_REASONS = frozenset({NO_COMPOSER, NO_HELPER, decision_log.DRY_RUN_REASON})
"""Reasons for an uncomposed body that are not errors: there is no helper, or it was a dry run."""
MAX_POLL_BYTES = 1 << 16
"""The most that one poll reads from a file: about 200 decisions."""
ENTRIES_LOST = "the log of decisions was put aside more than once since the last look: some may not be shown"
_MAX_FIELD_CHARS = 120
"""The maximum length of each displayed field. Titles are shorter than this."""


class PushOutcome(Enum):
    """What happened to an event's push. The values are shown to the user."""

    UNPUSHED = "no push"
    REHEARSED = "rehearsed"
    SENT = "sent"
    FAILED = "not delivered"
    HELD_BACK = "held back"
    OVER_LIMIT = "held back by the limit"


class LoggedPushDecision(Record):
    """A parsed log entry that says whether an event was pushed, and why."""

    outcome: PushOutcome
    timestamp: str
    """The timestamp as written in the log; empty if missing."""
    harness: str
    event: str
    title: str
    """Empty when nothing was to be pushed."""
    reason: str
    """The reason to show to the user, without the outcome suffix."""


def parse_push_decision(line: bytes) -> LoggedPushDecision | None:
    """Parse a line of the log of push decisions. Return None if it is invalid, such as a partly read line."""
    try:
        fields = jsonline.decode_object(line)
    except jsonline.StrictJsonError:
        return None
    # Any process can write to the log, so no field is assumed to have the right type.
    values = [fields.get(name) for name in ("harness", "event", "outcome", "reason")]
    if not all(isinstance(item, str) for item in values):
        return None
    harness, event, outcome, reason = map(str, values)
    timestamp = fields.get("time")
    title = fields.get("title")
    result, reason = _parse_logged_outcome_and_reason(outcome, reason)
    # The notifier that this one replaces marks a dry run only by the composition error.
    if fields.get(decision_log.DRY_RUN) is True or fields.get("composition_error") == decision_log.DRY_RUN_REASON:
        result = PushOutcome.REHEARSED
    return LoggedPushDecision(
        result,
        timestamp if isinstance(timestamp, str) else "",
        harness,
        event,
        title if outcome == decide.SEND and isinstance(title, str) else "",
        _ENRICHMENT_NOTE.sub(_explain_missing_summary, reason),
    )


def _explain_missing_summary(match: re.Match[str]) -> str:
    reason = match[1]
    if reason and reason not in _HARMLESS_REASONS:
        return f"; in the agent's own words, not in one sentence: {reason}"
    return ""


def parse_timestamp(timestamp: str) -> float | None:
    """Convert a log timestamp to seconds since the epoch. Return None if it is invalid."""
    try:
        parsed = datetime.fromisoformat(timestamp)
        return (parsed if parsed.tzinfo else parsed.replace(tzinfo=UTC)).timestamp()
    except ValueError, OverflowError:
        return None


def _parse_logged_outcome_and_reason(outcome: str, reason: str) -> tuple[PushOutcome, str]:
    if outcome != decide.SEND:
        return PushOutcome.UNPUSHED, reason
    for suffix, result in (
        (decision_log.NOT_SENT, PushOutcome.FAILED),
        (decision_log.HELD_BACK, PushOutcome.HELD_BACK),
        (decision_log.OVER_LIMIT, PushOutcome.OVER_LIMIT),
    ):
        if reason.endswith(suffix):
            return result, reason.removesuffix(suffix)
    return PushOutcome.SENT, reason


class DecisionFeedEntry(Record):
    """A description, for the user, of why one push notification was or was not sent."""

    message: str
    succeeded: bool
    """False when a push was not delivered."""
    pushed: bool
    """Whether the event was meant to be pushed. False for silent events and dry runs."""
    at: float | None = None
    """Seconds since the epoch; None if the entry has no valid time."""


class _OpenLogFile(NamedTuple):
    """An open log file, with its device and inode and the read offset."""

    descriptor: int
    identity: tuple[int, int]
    offset: int


class DecisionLogFollower:
    """Reads the entries added to the log of push decisions since the last poll. The caller must close it."""

    def __init__(self, home: CommHome, state_dir: str) -> None:
        self._home = home
        self._path = f"{state_dir}/{decision_log.FILE_NAME}"
        self._current: _OpenLogFile | None = None
        self._rotated_identity: object = None
        """The identity of the rotated log at the last poll. A change means that the log was rotated again."""
        self._has_polled = False
        self._pending: list[DecisionFeedEntry] = []
        """Entries read but not yet returned, so that a poll that fails halfway loses none."""

    def close(self) -> None:
        self._switch_to_file(None)

    def read_new_entries(self) -> list[DecisionFeedEntry]:
        """Return the entries added since the last call. Raises UnreadableError if the log cannot be read."""
        try:
            self._read_lines_and_follow_rotation()
        except OSError as error:
            raise UnreadableError(f"{self._path} could not be read: {error.strerror or error}") from error
        self._has_polled = True
        entries = self._pending
        self._pending = []
        return entries

    def _read_lines_and_follow_rotation(self) -> None:
        previous = self._current
        self._read_new_lines()
        current = self._open_log(self._path)
        rotated = self._read_rotated_log_fingerprint()
        if not self._has_polled and previous is None:
            # Start at the end: entries from before the first poll are not news.
            if current is not None:
                current = current._replace(offset=self._home.disk.size(current.descriptor))
            self._switch_to_file(current)
        elif previous is None or current is None or current.identity != previous.identity:
            # After two rotations, the current `.1` file lies between the one we were reading and the new log.
            known_files = {log.identity for log in (previous, current) if log is not None}
            if rotated is not None and rotated != self._rotated_identity and rotated[:2] not in known_files:
                self._switch_to_file(self._open_log(f"{self._path}.1"))
                self._pending.append(DecisionFeedEntry(ENTRIES_LOST, succeeded=False, pushed=False))
                self._read_new_lines()
            if current is not None:
                self._switch_to_file(current)
                self._read_new_lines()
        else:
            self._home.disk.close(current.descriptor)  # the same file is already open
        self._rotated_identity = rotated

    def _switch_to_file(self, log: _OpenLogFile | None) -> None:
        previous = self._current
        self._current = log
        if previous is not None:
            with suppress(OSError):
                self._home.disk.close(previous.descriptor)

    def _read_rotated_log_fingerprint(self) -> tuple[int, int, int] | None:
        try:
            status = self._home.disk.stat_following_links(f"{self._path}.1")
        except FileNotFoundError:
            return None
        return status.st_dev, status.st_ino, status.st_ctime_ns

    def _open_log(self, path: str) -> _OpenLogFile | None:
        try:
            descriptor = self._home.disk.open(path, os.O_RDONLY)
        except FileNotFoundError:
            return None
        try:
            status = self._home.disk.fstat(descriptor)
            return _OpenLogFile(descriptor, (status.st_dev, status.st_ino), 0)
        except OSError:
            self._home.disk.close(descriptor)
            raise

    def _read_new_lines(self) -> None:
        """Read the new lines of the current file into the pending entries."""
        if self._current is None:
            return
        descriptor, _, offset = self._current
        size = self._home.disk.size(descriptor)
        if offset > size:  # the file was truncated
            offset = 0
        skipped = max(0, size - offset - MAX_POLL_BYTES)
        data = self._home.disk.read_at(descriptor, MAX_POLL_BYTES, offset + skipped)
        # The offset stops before an unfinished last line, so the next poll reads that line whole.
        complete_bytes = data.rfind(b"\n") + 1
        self._current = self._current._replace(offset=offset + skipped + complete_bytes)
        if skipped:
            message = f"{skipped} bytes of decisions came at once and are not shown: {sanitize_line(self._path)}"
            self._pending.append(DecisionFeedEntry(message, succeeded=False, pushed=False))
        entries = map(parse_decision_feed_entry, data[:complete_bytes].split(b"\n"))
        self._pending += [entry for entry in entries if entry is not None]


def parse_decision_feed_entry(line: bytes) -> DecisionFeedEntry | None:
    """Describe one line of the log of push decisions for the user. Return None if the line is invalid."""
    decision = parse_push_decision(line)
    if decision is None:
        return None
    message, succeeded = _describe_push_decision(decision)
    pushed = decision.outcome not in {PushOutcome.UNPUSHED, PushOutcome.REHEARSED}
    return DecisionFeedEntry(message, succeeded, pushed, parse_timestamp(decision.timestamp))


def _describe_push_decision(decision: LoggedPushDecision) -> tuple[str, bool]:
    """Return the event log's sentence for a push decision, and False if it reports a failed delivery."""
    harness, event, reason, title = (
        sanitize_line(field, _MAX_FIELD_CHARS)
        for field in (decision.harness, decision.event, decision.reason, decision.title)
    )
    reason = reason.replace("root completion", "turn finished")  # the protocol's term stays in the log
    subject = f"“{title}”" if title else f"{harness} {event}"
    match decision.outcome:
        case PushOutcome.UNPUSHED:
            return f"{harness} {event}: no push ({reason})", True
        case PushOutcome.REHEARSED:
            return f"a rehearsal of {subject}: nothing was sent ({reason})", True
        case PushOutcome.FAILED:
            retry_note = (
                "; it is tried again"
                if decision.harness == engine_pushes.HARNESS and decision.event in engine_pushes.RETRIED_KINDS
                else ""
            )
            return f"{subject} was not delivered ({reason}){retry_note}", False
        case PushOutcome.HELD_BACK:
            return f"{subject} is held back until the quiet hours are over ({reason})", True
        case PushOutcome.OVER_LIMIT:
            return f"{subject} will come in a digest, to stay within the server's limit ({reason})", True
        case PushOutcome.SENT:
            return f"{subject} was sent to your phone ({reason})", True
