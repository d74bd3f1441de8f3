"""When a task or a prompt may start, and how the user writes that. No I/O.

The sender parses the text, so that a time is in the user's zone. The engine then looks up the agent that it names.
"""

import re
import time

from sot_tui.base.errors import UsageError
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line

IN_TURN = "turn"
AFTER = "after"
MERGED = "merged"
AT = "at"
RESET = "reset"
NEXT_TURN = "next"
"""Like `AFTER`, but only for a turn that ends after the wait began."""
KINDS = ("", IN_TURN, AFTER, MERGED, AT, RESET, NEXT_TURN)
EXAMPLES = "now, in turn, after @NAME, after @NAME is merged, at 02:00, or when the limit resets"

_WORDS = {"": "now", IN_TURN: "in turn", RESET: "when the limit resets"}
_TIME = (
    r"(?:at )?"
    r"(?:(?P<year>\d{4})-(?P<month>\d\d)-(?P<day>\d\d)[ t])?"
    r"(?P<hour>\d\d?)(?:[:.](?P<minute>[0-5]\d))? ?(?P<am_or_pm>[ap]m)?"
)
DAY_SECS = 86400


class StartCondition(Record):
    """When a planned task or a queued prompt may start."""

    kind: str = ""
    """One of `KINDS`. It is empty for "now"."""
    at: float = 0.0
    """The time for `AT` and `RESET`. For `AFTER` and `MERGED`, when the wait began.

    For `NEXT_TURN`, it identifies the predecessor's answer that is to be replaced (`WorkCheck.turn_ended_at`).
    """
    name: str = ""
    """The agent or planned task to wait for, its predecessor."""
    folder: str = ""
    """The predecessor's work folder, which identifies it before it starts and after it is removed."""


NOW = StartCondition()


class ConditionVerdict(Record):
    """Whether a start condition is met, what is in its way if not, and which work a follower starts from."""

    is_met: bool = False
    obstacle: str = ""
    """What is in the way, such as "shop/tax failed its check". Empty if it only takes time."""
    needs_user: bool = False
    """Only the user can remove the obstacle, and no other line of the list asks them to."""
    repository: str = ""
    """The shared git folder of a predecessor. A follower in the same repository starts from `base` and `stack_on`."""
    base: str = ""
    stack_on: str = ""
    """The commit with the predecessor's checked work; empty once that is merged into `base`."""


def parse_condition(text: str, now: float) -> StartCondition:
    """Parse one of `EXAMPLES`. Raises UsageError."""
    text = " ".join(text.split())
    words = text.lower()
    if words in {"", "now"}:
        return NOW
    if words in {"in turn", "in-turn", "turn"}:
        return StartCondition(IN_TURN)
    if re.fullmatch(r"(?:when )?(?:the )?(?:limit )?resets?", words):
        return StartCondition(RESET)
    if match := re.fullmatch(r"(?i)(?:after|when) @?(.+?)(?: is)? merged", text):
        return StartCondition(MERGED, name=match[1])
    match = re.fullmatch(_TIME, words.removeprefix("after "))
    # A bare number could be an agent's name, so a time needs its minutes, or am or pm.
    if match and (match["minute"] or match["am_or_pm"]):
        return StartCondition(AT, _find_next_time(match, now))
    if match := re.fullmatch(r"(?i)after @?([^@].*)", text):
        return StartCondition(AFTER, name=match[1])
    raise UsageError(f"'{sanitize_line(text, 60)}' does not say when to start; write {EXAMPLES}")


def _find_next_time(match: re.Match[str], now: float) -> float:
    """Return the time that a match of `_TIME` means. Raises UsageError if it is invalid, or a date in the past.

    A time without a date that has passed today means tomorrow.
    """
    hour = int(match["hour"])
    minute = int(match["minute"] or 0)
    am_or_pm = match["am_or_pm"]
    has_date = bool(match["year"])
    if has_date:
        year, month, day = map(int, match.group("year", "month", "day"))
    else:
        year, month, day = time.localtime(now)[:3]
    invalid = UsageError(f"'{match[0]}' is not a valid time")
    if hour > (12 if am_or_pm else 23):
        raise invalid
    if am_or_pm == "am":
        hour %= 12
    elif am_or_pm == "pm":
        hour = hour % 12 + 12
    try:
        at, next_day = (time.mktime((year, month, day + days, hour, minute, 0, 0, 0, -1)) for days in (0, 1))
    except OverflowError:
        raise invalid from None
    # `mktime` turns a date such as February 30 into one in the next month.
    if time.localtime(at)[:3] != (year, month, day):
        raise invalid
    if at + 60 > now:  # the current minute means now, not tomorrow
        return at
    if has_date:
        raise UsageError(f"'{match[0]}' is in the past")
    return next_day


def format_condition(condition: StartCondition, now: float) -> str:
    """Return a condition in the words that `parse_condition` reads."""
    if condition.kind == AT:
        is_near = abs(condition.at - now) < DAY_SECS
        return time.strftime("at %H:%M" if is_near else "at %Y-%m-%d %H:%M", time.localtime(condition.at))
    if condition.kind in {AFTER, MERGED, NEXT_TURN}:
        return f"after {condition.name} is merged" if condition.kind == MERGED else f"after {condition.name}"
    return _WORDS.get(condition.kind, "on a condition that this version does not know")


def format_condition_in_plan(when: StartCondition, now: float) -> str:
    """Return what a task waits for besides a free place. On every row, "in turn" would read as one after another."""
    return "" if when.kind == IN_TURN else format_condition(when, now)
