"""The words in which agents say that a limit has stopped them, and the reset that they name in them."""

from __future__ import annotations

import re
from functools import lru_cache

DIALOG = "limit"
"""The kind of the dialog that offers to wait for the reset."""

_OPENING = (
    r"(?i)You.ve (?:hit|reached) your [^.?·]{0,40}limit|You.re out of (?:extra )?usage"
    r"|(?:Claude (?:AI )?)?(?:usage|5-hour|session|weekly) limit reached"
    r"|(?:API Error: (?:Request rejected \()?|exceeded retry limit, last status: )(?:429\b|rate.limit)|rate_limit$"
)
_MONTHS = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
_RESET = (
    r"(?i)(?:resets?|try again) (?:at |on )?(?:([a-z]{3}) (\d\d?)(?:st|nd|rd|th)?,? (?:\d{4},? )?(?:at )?)?"
    r"(\d\d?)(?=:|\s?[ap]m)(?::(\d\d))?\s?([ap]m)?(?: \(([\w/+-]{1,40})\))?"
)
_JUST_PAST_SECS = 120
"""Words name no seconds, so a reset that seems just past is not tomorrow's."""
_HALF_YEAR_SECS = 183 * 86400


def is_limit(words: str) -> bool:
    """Tell whether words begin as such a refusal does, and ask nothing: `continue` must never answer a question."""
    return re.match(_OPENING, words) is not None and not re.search(r"\?(?!\w)", words)


@lru_cache(256)
def reset_in(words: str, said_at: float) -> float:
    """Return the moment that `resets 7pm (Europe/Berlin)` or `try again at Dec 28th, 2026 7:05 PM` means, else 0."""
    from datetime import datetime, timedelta  # noqa: PLC0415  (only a limit needs them)
    from zoneinfo import ZoneInfo  # noqa: PLC0415

    found = re.search(_RESET, words)
    if not found or not said_at:
        return 0.0
    month, day, hour, minute, half, zone = found.groups("")
    try:
        reset = datetime.fromtimestamp(said_at, ZoneInfo(zone) if zone else None).replace(
            hour=int(hour) % 12 + 12 * (half.lower() == "pm") if half else int(hour),
            minute=int(minute or 0),
            second=0,
            microsecond=0,
        )
        if month:
            reset = reset.replace(month=_MONTHS.index(month.lower()) + 1, day=int(day))
        if reset.timestamp() < said_at - (_HALF_YEAR_SECS if month else _JUST_PAST_SECS):
            reset = reset.replace(year=reset.year + 1) if month else reset + timedelta(days=1)
        return reset.timestamp()
    except (ValueError, LookupError, OSError, OverflowError):
        return 0.0
