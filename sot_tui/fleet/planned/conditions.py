"""When a task or a prompt may start, and how the user writes that. No I/O.

The sender parses the text, so that a time is in the user's zone. The engine then looks up the agent that it names.
"""

from __future__ import annotations

import re
import time

from sot_tui.base.errors import UsageError
from sot_tui.base.light_typing import NamedTuple
from sot_tui.base.text import sanitize_line

IN_TURN, AFTER, MERGED, AT, RESET = "turn", "after", "merged", "at", "reset"
NEXT_TURN = "next"
"""Like `AFTER`, but only for a turn that ends after the wait began."""
KINDS = ("", IN_TURN, AFTER, MERGED, AT, RESET, NEXT_TURN)
EXAMPLES = "now, in turn, after @NAME, after @NAME is merged, at 02:00, or when the limit resets"

_WORDS = {"": "now", IN_TURN: "in turn", RESET: "when the limit resets"}
_TIME = r"(?:at )?(?:(\d{4})-(\d\d)-(\d\d)[ t])?(\d\d?)(?:[:.]([0-5]\d))? ?([ap]m)?"
DAY_SECS = 86400


class StartCondition(NamedTuple):
    kind: str = ""
    """Empty for "now"."""
    at: float = 0.0
    """The time for `AT` and `RESET`. For `AFTER` and `MERGED`, when the wait began."""
    name: str = ""
    """The agent or planned task to wait for, its predecessor."""
    folder: str = ""
    """The predecessor's work folder, which identifies it before it starts and after it is removed."""


NOW = StartCondition()


class ConditionVerdict(NamedTuple):
    is_met: bool = False
    obstacle: str = ""
    """What is in the way, such as "shop/tax failed its check". Empty if it only takes time."""
    needs_user: bool = False
    """Only the user can remove the obstacle, and no other line of the list asks them to."""
    repository: str = ""
    """The shared git folder of a predecessor. A follower in the same repository starts from the next two."""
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
    if (match := re.fullmatch(_TIME, words.removeprefix("after "))) and (match[5] or match[6]):
        return StartCondition(AT, _find_next_time(match, now))
    if match := re.fullmatch(r"(?i)after @?([^@].*)", text):
        return StartCondition(AFTER, name=match[1])
    raise UsageError(f"'{sanitize_line(text, 60)}' does not say when to start; write {EXAMPLES}")


def _find_next_time(match: re.Match[str], now: float) -> float:
    hour, minute = int(match[4]), int(match[5] or 0)
    year, month, day = map(int, match.group(1, 2, 3)) if match[1] else time.localtime(now)[:3]
    invalid = UsageError(f"'{match[0]}' is not a valid time")
    if hour > (12 if match[6] else 23):
        raise invalid
    if match[6]:
        hour = hour % 12 + 12 * (match[6] == "pm")
    try:
        at, next_day = (time.mktime((year, month, day + days, hour, minute, 0, 0, 0, -1)) for days in (0, 1))
    except OverflowError:
        raise invalid from None
    if time.localtime(at)[:3] != (year, month, day):
        raise invalid
    if at + 60 > now:  # the current minute means now, not tomorrow
        return at
    if match[1]:
        raise UsageError(f"'{match[0]}' is in the past")
    return next_day


def format_condition(condition: StartCondition, now: float) -> str:
    """Return a condition in the words that `parse_condition` reads."""
    if condition.kind == AT:
        is_near = abs(condition.at - now) < DAY_SECS
        return time.strftime("at %H:%M" if is_near else "at %Y-%m-%d %H:%M", time.localtime(condition.at))
    if condition.kind in {AFTER, MERGED, NEXT_TURN}:
        return f"after {condition.name}" + " is merged" * (condition.kind == MERGED)
    return _WORDS.get(condition.kind, "on a condition that this version does not know")
