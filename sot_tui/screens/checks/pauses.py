"""Notices that the user left a dashboard open and went away. No I/O."""

from sot_tui.fleet.checks.morning import LONG_ABSENCE_SECS
from sot_tui.fleet.values.attention import Absence


class InputPauses:
    """The last long pause between the user's keys and clicks."""

    def __init__(self) -> None:
        self._input_at = 0.0
        self._last = Absence()

    def note_input(self, now: float) -> None:
        pause = self.find_last(now)
        if pause != self._last:
            self._last = pause.replace(until=now)
        self._input_at = now

    def find_last(self, now: float) -> Absence:
        """Return the pause that is still going on, if it is long enough, or else the last one that ended."""
        if not self._input_at:
            self._input_at = now  # until the first key, a pause counts from when the window opened
        return Absence(self._input_at) if now - self._input_at >= LONG_ABSENCE_SECS else self._last
