"""Builds event log lines for refused callers, rate-limited so that a flood cannot push out other events. No I/O."""

from __future__ import annotations

from sot_tui.engine.client import CommandOrigin, EventTopic
from sot_tui.engine.event_log import EventLogLineContent, describe_command_origin

BURST, REFILL_SECS = 20, 600.0
"""`BURST` refusals are logged in a row, and after that one every `REFILL_SECS`."""


class RefusalLogRateLimiter:
    """Builds the log lines for refused callers, with a rate limit (a token bucket).

    Lines over the limit are dropped, and the next logged line says how many.
    """

    def __init__(self) -> None:
        self._tokens, self._updated, self._omitted = float(BURST), 0.0, 0

    def build_refusal_log_line(
        self, action: str, origin: CommandOrigin, reason: str, now: float
    ) -> EventLogLineContent | None:
        """Return the log line for a refused request, or None if the rate limit is reached.

        Skipped refusals are counted, and the next line reports the count. `now` is a time on the monotonic clock.
        """
        self._tokens, self._updated = min(BURST, self._tokens + (now - self._updated) / REFILL_SECS), now
        if self._tokens < 1:
            self._omitted += 1
            return None
        self._tokens -= 1
        notes = [f"{self._omitted:,} earlier refusals were not logged"] if self._omitted else []
        if self._tokens < 1:
            notes.append("further refusals are only counted for a while")
        self._omitted = 0
        text = "; ".join((f"{describe_command_origin(origin)}: refused {action}: {reason}", *notes))
        return EventLogLineContent(EventTopic.WIRE, text, good=False)
