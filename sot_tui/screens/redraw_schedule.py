"""Decides how often to redraw times such as an agent's age while the user is idle."""

ACTIVE_SECS = 11
"""After input or a message, the screen is redrawn every second for this long. Messages expire by then."""
IDLE_SECS = 5
"""After that, it is redrawn at this interval while something on it changes."""
STILL_SECS = 15
"""The interval after a redraw that changed nothing. No age on the screen is counted in seconds then."""


class RedrawSchedule:
    """Decides when to redraw text that changes with time, such as ages: less often while the user is idle."""

    def __init__(self) -> None:
        self._active_secs_left = IDLE_SECS
        self._secs_since_redraw = 0
        self._has_painted = False

    def record_activity(self) -> None:
        """Switch to redrawing every second for a while. Called when the user does something or is shown a message."""
        self._active_secs_left = ACTIVE_SECS

    def record_that_screen_was_painted(self) -> None:
        self._has_painted = True

    def count_second_and_check_redraw_due(self) -> bool:
        """Record that one second has passed, and return whether time-dependent text should be redrawn now."""
        self._active_secs_left -= 1
        self._secs_since_redraw += 1
        if self._active_secs_left <= 0 and self._secs_since_redraw < (IDLE_SECS if self._has_painted else STILL_SECS):
            return False
        self._secs_since_redraw = 0
        self._has_painted = False
        return True
