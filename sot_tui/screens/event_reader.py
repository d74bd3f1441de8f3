"""Reads the engine's event log incrementally, and detects when the engine has been replaced.

When its engine exits, a dashboard connects to a new one, which has its own log. That log may be longer or shorter, so
its length proves nothing. Instead, the last event read is requested again, to see if it is still the same.
"""

from collections.abc import Sequence

from sot_tui.base.records import Record
from sot_tui.engine.client import EngineClient, EventLogEntry, ReadEventLog


class NewLogEvents(Record):
    """The events added to the log since the previous read."""

    lines: Sequence[EventLogEntry]
    file: str
    is_reset: bool
    """Whether this is a complete log: a different engine's, or the same one after it dropped the last event read."""


class EventLogReader:
    """Remembers the last event that a window has read, and fetches those after it."""

    def __init__(self, client: EngineClient) -> None:
        self._client = client
        self._last: EventLogEntry | None = None

    async def read_new_events(self) -> NewLogEvents:
        """Return the events since the last call, or the whole log if the last event read is no longer in it."""
        last = self._last
        # The request overlaps the previous one by one event. That event proves that the log is the same, and is then
        # dropped from the result.
        events = await self._client.run_command(ReadEventLog(last.number - 1 if last is not None else 0))
        lines = events.lines
        is_reset = last is not None and events.lines[:1] != (last,)
        if is_reset:
            events = await self._client.run_command(ReadEventLog())
            lines = events.lines
        elif last is not None:
            lines = lines[1:]
        if lines:
            self._last = lines[-1]
        elif is_reset:
            self._last = None
        return NewLogEvents(lines, events.file, is_reset)
