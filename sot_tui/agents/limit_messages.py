"""Recognises agents' messages about usage limits, expired logins and passing errors, and parses reset times.

For example:

    You've hit your 5-hour limit · resets 7pm (UTC)    a usage limit, until the next 19:00 UTC
    You've hit your limit. Shall I wait?               none of them, because it asks a question
    Invalid API key · Please run /login                an expired login
    API Error: 529 Overloaded                          a passing error
"""

import re
from functools import lru_cache
lazy from datetime import datetime, timedelta
lazy from zoneinfo import ZoneInfo

DIALOG = "limit"
"""The kind of the dialog that offers to wait for the reset."""

_LIMIT_PATTERN = (
    r"(?i)You.ve (?:hit|reached) your [^.?·]{0,40}limit|You.re out of (?:extra )?usage"
    r"|(?:Claude (?:AI )?)?(?:usage|5-hour|session|weekly) limit reached"
    r"|(?:API Error: (?:Request rejected \()?|exceeded retry limit, last status: )(?:429\b|rate.limit)|rate_limit$"
)
_PASSING_PATTERN = (
    r"(?i)(?:API Error: (?:Repeated )?|unexpected status |exceeded retry limit, last status: "
    r"|Failed to get response .{0,120}Last error: )?5(?:0[0234]|29)\b"
    r"|(?:API Error: )?(?:overloaded|connection (?:error|failed|lost|closed|dropped|refused)|unable to connect"
    r"|request timed out)|selected model is at capacity|we.re currently experiencing high demand"
    r"|stream disconnected before completion|error sending request|server_error$"
)
_LOGIN_PATTERN = (
    r"(?i)please run /login|invalid api key|(?:API Error:|status:?) 401\b|^authentication_failed$"
    r"|access token could not be refreshed"
)
_MONTHS = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
_RESET = (
    r"(?i)(?:resets?|try again) (?:at |on )?(?:([a-z]{3}) (\d\d?)(?:st|nd|rd|th)?,? (?:\d{4},? )?(?:at )?)?"
    r"(\d\d?)(?=:|\s?[ap]m)(?::(\d\d))?\s?([ap]m)?(?: \(([\w/+-]{1,40})\))?"
)
_JUST_PAST_SECS = 120
"""Messages omit seconds, so a reset time this far in the past means today rather than tomorrow."""
_HALF_YEAR_SECS = 183 * 86400


def is_usage_limit_message(message: str) -> bool:
    """Return whether an agent's message says that it has hit a usage limit.

    Returns False if the message also asks a question. sot-tui may send `continue` once a limit resets, and the agent
    would mistake that for the answer to its question.
    """
    return re.match(_LIMIT_PATTERN, message) is not None and not re.search(r"\?(?!\w)", message)


def is_login_message(error: str) -> bool:
    """Return whether a turn failed because the agent's login or API key was refused."""
    return re.search(_LOGIN_PATTERN, error) is not None


def is_passing_error_message(message: str) -> bool:
    """Return whether a turn failed because the API was overloaded or the connection was lost."""
    return re.match(_PASSING_PATTERN, message) is not None


@lru_cache(256)
def parse_usage_limit_reset_time(message: str, sent_at: float) -> float:
    """Parse the reset time in `resets 7pm (Europe/Berlin)` or `try again at Dec 28th, 2026 7:05 PM`; 0 on failure."""
    match = re.search(_RESET, message)
    if not match or not sent_at:
        return 0.0
    month, day, hour, minute, am_pm, zone = match.groups("")
    try:
        hour_of_day = int(hour)
        if am_pm:
            hour_of_day %= 12
            if am_pm.lower() == "pm":
                hour_of_day += 12
        reset = datetime.fromtimestamp(sent_at, ZoneInfo(zone) if zone else None).replace(
            hour=hour_of_day,
            minute=int(minute or 0),
            second=0,
            microsecond=0,
        )
        if month:
            reset = reset.replace(month=_MONTHS.index(month.lower()) + 1, day=int(day))
        # The year, and often the date, is not taken from the message. A time in the past means its next occurrence.
        if reset.timestamp() < sent_at - (_HALF_YEAR_SECS if month else _JUST_PAST_SECS):
            reset = reset.replace(year=reset.year + 1) if month else reset + timedelta(days=1)
        return reset.timestamp()
    except ValueError, LookupError, OSError, OverflowError:
        return 0.0
