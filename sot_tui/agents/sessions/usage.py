"""What an agent tells of its model, its context and its plan. Pure; a figure that was not told is None, never 0."""

from __future__ import annotations

from sot_tui.base.light_typing import NamedTuple

FIVE_HOURS, WEEK = 300, 10080
"""The usual windows of a plan, in minutes."""


class Window(NamedTuple):
    """One span of time in which a plan allows so much."""

    minutes: int
    """0 when its length is not known."""
    used: float
    """Percent."""
    resets: float
    """Seconds since the epoch; 0 when that is not known."""
    at: float
    """When the agent said so."""

    def holds_at(self, now: float) -> bool:
        """Tell whether the figure still says anything: after a reset it does not."""
        return now < (self.resets or self.at + 60 * (self.minutes or FIVE_HOURS))


class Usage(NamedTuple):
    """The newest figures of one session."""

    model: str = ""
    context: float | None = None
    """Percent of the context window."""
    at: float = 0.0
    windows: tuple[Window, ...] = ()
    refused_until: float = 0.0
    """The reset that came with the refusal of its last turn."""


NO_USAGE = Usage()


def percent(part: object, whole: object = 100) -> float | None:
    """Return a share in percent, at most 100; None unless both are sensible numbers."""
    if isinstance(part, bool) or not isinstance(part, int | float) or not isinstance(whole, int):
        return None
    return min(100.0, round(100 * part / whole, 1)) if 0 <= part < 1 << 40 and 0 < whole < 1 << 40 else None
