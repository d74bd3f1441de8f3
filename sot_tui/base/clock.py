"""An injectable clock, and the messaging protocol's timestamps.

A timestamp is `YYYY-MM-DDTHH:MM:SSZ`: UTC, whole seconds. A timestamp's age is measured with the wall clock of the
machine that reads it (LIV-08). Waits use the monotonic clock. Nothing in this module sleeps unless asked to.
"""

import time
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import NewType, Protocol
lazy from datetime import datetime

from sot_tui.base.errors import UsageError

MAX_ENV_SECS = 86400.0
"""The longest timeout or lifetime that an environment variable may set. Over a day is probably a typo."""

CLOCK_SLACK_SECS = 5
"""How far a timestamp may be in the future. Machines that use network time differ by less than a second."""

_TIMESTAMP_CHARS = len("YYYY-MM-DDTHH:MM:SSZ")

Timestamp = NewType("Timestamp", str)
"""A time in the protocol's format, such as `2026-05-29T18:04:00Z`."""


class Clock(Protocol):
    """The source of time. Tests pass a fake clock that advances without waiting."""

    def now(self) -> float:
        """Return the wall clock in seconds since the epoch."""

    def monotonic(self) -> float:
        """Return seconds on a clock that cannot be set. Only differences are meaningful."""

    def sleep(self, seconds: float) -> None: ...


class SystemClock:
    """The real `Clock`."""

    def now(self) -> float:
        return time.time()

    def monotonic(self) -> float:
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds)


def wait_until[T](clock: Clock, probe: Callable[[], T], secs: float, pause_secs: float = 0.05) -> T:
    """Call `probe` until its result is true or `secs` have passed, and return its last result."""
    deadline = clock.monotonic() + secs
    while not (result := probe()) and clock.monotonic() < deadline:
        clock.sleep(pause_secs)
    return result


def is_within(now: float, moment: float | None, secs: float) -> bool:
    """Return whether a short wait that began at `moment` still lasts. A clock that is set back does not stretch it."""
    return moment is not None and abs(now - moment) < secs


def format_timestamp(seconds: float) -> Timestamp:
    """Format epoch seconds as a UTC timestamp, dropping the fraction."""
    return _format_timestamp_cached(int(seconds // 1))


def parse_timestamp(text: object) -> float | None:
    """Convert a timestamp to epoch seconds; None if it is malformed or the date is invalid."""
    return _parse_timestamp_cached(text) if isinstance(text, str) and len(text) == _TIMESTAMP_CHARS else None


def has_timestamp_format(text: object) -> bool:
    """Return whether `text` has the form `YYYY-MM-DDTHH:MM:SSZ`, without checking that the date is valid."""
    return isinstance(text, str) and len(text) == _TIMESTAMP_CHARS and _matches_timestamp_template(text)


def is_last_seen_recent(last_seen: object, now: float, secs: float) -> bool:
    """Return whether an agent's `last_seen` timestamp is less than `secs` seconds old.

    This is the only test for whether a registered agent counts as live. Timestamps are compared as strings, as the
    protocol's daemon and shell scripts do, so an impossible date such as month 99 is not rejected.
    """
    return isinstance(last_seen, str) and has_timestamp_format(last_seen) and last_seen > format_timestamp(now - secs)


_TIMESTAMP_TEMPLATE = "9999-99-99T99:99:99Z"
_DIGITS_TO_NINES = str.maketrans("012345678", "9" * 9)

# Cached because each fleet scan needs the same few thousand timestamps again, once per line and rule.


@lru_cache(maxsize=4096)
def _matches_timestamp_template(text: str) -> bool:
    return text.translate(_DIGITS_TO_NINES) == _TIMESTAMP_TEMPLATE


@lru_cache(maxsize=16)
def _format_timestamp_cached(seconds: int) -> Timestamp:
    return Timestamp(time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds)))


@lru_cache(maxsize=2048)
def _parse_timestamp_cached(text: str) -> float | None:
    if not has_timestamp_format(text):
        return None
    second = int(text[17:19])
    # Python accepts the hour 24 and refuses a leap second. The protocol does the opposite.
    if text[11:13] == "24" or second > 60:
        return None
    try:
        return datetime.fromisoformat(f"{text[:16]}Z").timestamp() + second
    except ValueError:
        return None


def format_age(seconds: float) -> str:
    """Format an age in a single unit: `12s`, `3m`, `2h`, `4d`. A negative age gives `0s`."""
    whole_seconds = max(0, int(seconds))
    for unit, size in (("d", 86400), ("h", 3600), ("m", 60)):
        if whole_seconds >= size:
            return f"{whole_seconds // size}{unit}"
    return f"{whole_seconds}s"


def format_time(timestamp: float, pattern: str = "%Y-%m-%d %H:%M") -> str:
    """Format a Unix timestamp in local time, or return "" if it is unknown."""
    return time.strftime(pattern, time.localtime(timestamp)) if 0 < timestamp < 1 << 35 else ""


def format_duration(secs: float) -> str:
    """Format seconds as a short duration, such as `45s`, `12m` or `1h 05m`."""
    minutes = int(secs // 60)
    if minutes >= 60:
        return f"{minutes // 60}h {minutes % 60:02}m"
    return f"{minutes}m" if minutes else f"{int(secs)}s"


def get_day_and_week_start_times(now: float) -> tuple[float, float]:
    """Return the timestamps at which the current day and the current week (from Monday) began, in local time."""
    day = time.localtime(now)

    def midnight(days_back: int) -> float:
        # `mktime` accepts a day before the first of the month, and with -1 works out daylight saving time itself.
        return time.mktime((day.tm_year, day.tm_mon, day.tm_mday - days_back, 0, 0, 0, 0, 0, -1))

    return midnight(0), midnight(day.tm_wday)


def read_env_seconds(environ: Mapping[str, str], name: str, default: float) -> float:
    """Read a duration in seconds from an environment variable; `default` if it is unset or empty.

    Raises UsageError unless the value is a plain number from 0 to 86400 (a day), so that a typo cannot cause an
    unintended wait.
    """
    text = environ.get(name, "")
    if not text:
        return default
    integer_part, _, fraction = text.partition(".")
    if text.isascii() and integer_part.isdigit() and (fraction.isdigit() or "." not in text):
        seconds = float(text)
        if seconds <= MAX_ENV_SECS:
            return seconds
    raise UsageError(f"{name} is not a number of seconds from 0 to {MAX_ENV_SECS:.0f}: {text!r}")
