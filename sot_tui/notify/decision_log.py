"""The log of push decisions: one JSON line per event, to show the user why a push was or was not sent.

An entry holds validated metadata, ids, and outcomes from a fixed vocabulary. Secrets, prompts, hook payloads and error
texts are left out (NFA-09). The text of the push is logged; the user's own text never is. Delivery continues if the log
cannot be written.
"""

import time

from sot_tui.base import log_file
from sot_tui.base.jsonline import encode_compact
from sot_tui.base.records import Record
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.notify import decide, engine_pushes
lazy from sot_tui.notify.decide import PushNotification
lazy from sot_tui.notify.event import NotifyEvent

FILE_NAME = "notify-decisions.jsonl"
"""The log's file name in the state folder."""
ROTATE_BYTES = 5 * 1024 * 1024
"""The size at which the log is rotated. One old log is kept."""

NOT_SENT = " (send failed)"
"""The suffix of the reason when the server did not accept the push."""
CAUSE_PREFIX = "; cause: "
"""Precedes the cause of a failed send, if it is known."""
HELD_BACK = " (held back: quiet hours)"
"""The suffix of the reason when the push was queued for the digest after quiet hours."""
OVER_LIMIT = " (held back: the server's limit)"
"""The suffix of the reason when the push was queued to leave the rate limit to needs."""
NOT_AUTHORISED = "not authorised"
_REFUSALS = {401: NOT_AUTHORISED, 403: NOT_AUTHORISED, 407: "not authorised by the proxy"}
DRY_RUN_REASON = "dry run"
"""The composition error of a dry run. Only completions have it, since no other event is composed."""
DRY_RUN = "dry_run"
"""The key that marks every entry of a dry run. It has the same name in the request frame."""


class PushSendResult(Record):
    """The result of trying to send a push notification."""

    delivered: bool
    status: int = 0
    """The last HTTP status, or 0 if there was no response."""
    held: bool = False
    """Whether sending was skipped because of a rate limit pause."""
    postponed: str = ""
    """`HELD_BACK` or `OVER_LIMIT` if the push was queued for a digest."""
    connection_error: str = ""
    """A fixed message that describes an error of the certificate, the handshake or the proxy."""

    @property
    def user_fixable_failure_cause(self) -> str:
        """Why a push could not be sent, if it needs the user to fix it (such as a TLS error); otherwise ""."""
        return self.connection_error or _REFUSALS.get(self.status, "")

    @property
    def failure_description(self) -> str:
        """Why the push was not delivered, for the user."""
        answer = f"the server answered {self.status}" if self.status else ""
        return ", ".join(filter(None, (answer, self.user_fixable_failure_cause))) or "no answer"

    @property
    def decision_log_suffix(self) -> str:
        """The text that says in the log why a push was postponed or not sent. It is appended to the logged reason."""
        if self.delivered or self.postponed:
            return self.postponed
        if self.user_fixable_failure_cause:
            return f"{CAUSE_PREFIX}{self.user_fixable_failure_cause}{NOT_SENT}"
        return NOT_SENT


class DecisionLogEntry(Record):
    """A log entry that records whether an event was pushed, and why."""

    outcome: str
    reason: str
    urgency: str = ""
    title: str = ""
    body: str = ""
    composition_outcome: str = ""
    composition_error: str = ""
    dry_run: bool = False


def append_decision_log_entry(home: CommHome, state_dir: str, event: NotifyEvent, entry: DecisionLogEntry) -> bool:
    """Append an entry to the log of push decisions. Return whether that succeeded."""
    line = _encode_entry(home, event, entry)
    try:
        log_file.append_with_rotation(home.disk, f"{state_dir}/{FILE_NAME}", line, ROTATE_BYTES)
    except OSError:
        return False
    return True


def log_engine_push_result(
    home: CommHome, state_dir: str, about: str, notice: PushNotification, sent: PushSendResult, key: str = ""
) -> bool:
    """Log the result of a push that did not come from a hook. Return whether that succeeded."""
    reason = engine_pushes.REASONS[about] + sent.decision_log_suffix
    entry = DecisionLogEntry(decide.SEND, reason, notice.urgency or decide.INFO, notice.title, notice.body)
    return append_decision_log_entry(home, state_dir, engine_pushes.make_placeholder_event_for_log(about, key), entry)


def _encode_entry(home: CommHome, event: NotifyEvent, entry: DecisionLogEntry) -> bytes:
    fields = {
        "time": _format_timestamp(home.clock.now()),
        "session_id": event.session_id,
        "event": event.source_event,
        "harness": event.harness,
        "outcome": entry.outcome,
        "reason": entry.reason,
    }
    optional = {
        "completion_id": event.completion_id,
        "urgency": entry.urgency,
        "title": entry.title,
        "body": entry.body,
        "composition_outcome": entry.composition_outcome,
        "composition_error": entry.composition_error,
    }
    record: dict[str, object] = {**fields, **{name: value for name, value in optional.items() if value}}
    if entry.dry_run:
        record[DRY_RUN] = True
    return encode_compact(record).encode("utf-8") + b"\n"


def _format_timestamp(seconds: float) -> str:
    micros = round(seconds * 1_000_000)
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(micros // 1_000_000)) + f".{micros % 1_000_000:06d}Z"
