"""An agent's reported model, context usage and plan usage. No I/O. An unreported figure is None, never 0."""

from sot_tui.base.records import Record

FIVE_HOURS = 300
WEEK = 10080
"""The usual lengths of rate-limit windows, in minutes."""


class RateLimitWindow(Record):
    """The usage within one rate-limit window of a plan, such as five hours or a week."""

    minutes: int
    """The window's length; 0 if unknown."""
    used: float
    """Percent."""
    resets: float
    """Seconds since the epoch; 0 when that is not known."""
    at: float
    """When the agent reported this figure."""

    def has_not_reset_yet(self, now: float) -> bool:
        """Return whether this usage figure is still valid: the rate limit has not reset since it was reported."""
        if self.resets:
            return now < self.resets
        # Without a reset time, the figure is kept for the length of its window.
        return now < self.at + 60 * (self.minutes or FIVE_HOURS)


class SessionUsage(Record):
    """A session's latest model, context usage and plan usage."""

    model: str = ""
    context: float | None = None
    """Percent of the context window."""
    at: float = 0.0
    windows: tuple[RateLimitWindow, ...] = ()
    refused_until: float = 0.0
    """The reset time reported when a usage limit rejected the last turn."""
    continues_at_reset: bool = False
    """The agent has set its own timer, to continue that turn."""
    cost: float | None = None
    """What the agent says that the conversation has cost, in dollars."""


NO_USAGE = SessionUsage()


def compute_capped_percent(part: object, total: object = 100) -> float | None:
    """Return `part` as a percentage of `total`, capped at 100, or None if either is not a valid number."""
    if isinstance(part, bool) or not isinstance(part, int | float) or not isinstance(total, int):
        return None
    return min(100.0, round(100 * part / total, 1)) if 0 <= part < 1 << 40 and 0 < total < 1 << 40 else None
