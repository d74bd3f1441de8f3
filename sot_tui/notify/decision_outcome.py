"""Parses lines of the log of push decisions. Every reader of the log uses this module.

The log names outcomes from a fixed vocabulary (NFA-09). A dry run is never reported as a push. Any process can write to
the log, so invalid lines are ignored and all fields are untrusted.
"""

from __future__ import annotations

import re
from enum import Enum

from sot_tui.base import jsonline
from sot_tui.base.light_typing import NamedTuple
from sot_tui.notify import decide, decision_log
from sot_tui.notify.push_wording import NO_COMPOSER, NO_HELPER

_ENRICHMENT_NOTE = re.compile(r" \((?:enriched|enrichment \w+: ([^()]+))\)")
"""Matches the note in a reason that says whether the body was composed, and if not, why."""
_HARMLESS_REASONS = frozenset({NO_COMPOSER, NO_HELPER, decision_log.DRY_RUN_REASON})
"""Reasons for an uncomposed body that are not errors: there is no helper, or it was a dry run."""


class PushOutcome(Enum):
    """What happened to an event's push. The values are shown to the user."""

    UNPUSHED = "no push"
    REHEARSED = "rehearsed"
    SENT = "sent"
    FAILED = "not delivered"
    HELD_BACK = "held back"
    OVER_LIMIT = "held back by the limit"


class LoggedPushDecision(NamedTuple):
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
    values = [fields.get(name) for name in ("harness", "event", "outcome", "reason")]
    if not all(isinstance(item, str) for item in values):
        return None
    harness, event, outcome, reason = map(str, values)
    at, title = (value if isinstance(value := fields.get(name), str) else "" for name in ("time", "title"))
    result, reason = _parse_logged_outcome_and_reason(outcome, reason)
    # The notifier that this one replaces marks a dry run only by the composition error.
    if fields.get(decision_log.DRY_RUN) is True or fields.get("composition_error") == decision_log.DRY_RUN_REASON:
        result = PushOutcome.REHEARSED
    return LoggedPushDecision(
        result,
        at,
        harness,
        event,
        title if outcome == decide.SEND else "",
        _ENRICHMENT_NOTE.sub(_explain_missing_summary, reason),
    )


def _explain_missing_summary(match: re.Match[str]) -> str:
    reason = match[1]
    return (
        f"; in the agent's own words, not in one sentence: {reason}"
        if reason and reason not in _HARMLESS_REASONS
        else ""
    )


def parse_timestamp(timestamp: str) -> float | None:
    """Convert a log timestamp to seconds since the epoch. Return None if it is invalid."""
    from datetime import UTC, datetime  # noqa: PLC0415  (only needed to follow the log)

    try:
        parsed = datetime.fromisoformat(timestamp)
        return (parsed if parsed.tzinfo else parsed.replace(tzinfo=UTC)).timestamp()
    except (ValueError, OverflowError):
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
