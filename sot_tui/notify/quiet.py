"""Quiet hours: which pushes are held back, and the digest that summarises them afterwards.

Held pushes are sent as one digest when the hours end, because a pause in delivery must be temporary and visible to the
user (NFA-01). The settings can let pushes about blocked agents through. The functions are pure: the caller supplies the
time and stores the held pushes.
"""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.notify import text
from sot_tui.notify.decide import BLOCKED, DONE, INFO, PushNotification

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.base.config import Config

DIGEST_LINES = 12
"""A digest lists this many of the newest pushes, and only counts the rest."""
LINE_BYTES = 120
"""The size limit of each digest line, which keeps a digest well under ntfy's 4096 bytes."""

_URGENCY_ORDER = (BLOCKED, DONE, INFO)


class QuietHours(NamedTuple):
    """The user's quiet hours, in minutes since midnight."""

    start: int
    end: int
    """Exclusive. If it is less than `start`, the period ends on the next day."""
    blocked_passes: bool
    """Whether pushes about a blocked agent are still sent."""


def read_quiet_hours(settings: Config) -> QuietHours | None:
    """Return the quiet hours from the settings, or None if there are none."""
    span = settings.get_time_range("quiet_hours")
    return QuietHours(*span, settings.get_bool("quiet_blocked")) if span else None


def is_quiet_time(hours: QuietHours | None, minute: int) -> bool:
    """Return whether a minute of the day is within quiet hours. The start is inclusive and the end exclusive."""
    if hours is None:
        return False
    if hours.start < hours.end:
        return hours.start <= minute < hours.end
    return minute >= hours.start or minute < hours.end


def should_hold_for_quiet_hours(hours: QuietHours | None, urgency: str, minute: int) -> bool:
    """Return whether quiet hours hold back a push of this urgency at this minute of the day."""
    passes = hours is not None and hours.blocked_passes and urgency == BLOCKED
    return is_quiet_time(hours, minute) and not passes


def to_minutes_since_local_midnight(seconds: float) -> int:
    """Convert a Unix time to minutes since local midnight."""
    import time  # noqa: PLC0415  (only needed with quiet hours)

    shown = time.localtime(seconds)
    return shown.tm_hour * 60 + shown.tm_min


def format_quiet_hours(hours: QuietHours) -> str:
    """Format quiet hours as `HH:MM-HH:MM`."""
    return "-".join(f"{minute // 60:02}:{minute % 60:02}" for minute in (hours.start, hours.end))


def build_digest_of_held_pushes(held: Sequence[PushNotification], host: str, reason: str = "") -> PushNotification:
    """Summarise the held pushes in one notification, with the highest urgency among them."""
    lines = [text.truncate_end(f"{push.title}: {push.body}", LINE_BYTES) for push in held[-DIGEST_LINES:]]
    omitted = len(held) - len(lines)
    if omitted:
        lines.insert(0, f"and {omitted} before these")
    urgency = next((level for level in _URGENCY_ORDER if any(push.urgency == level for push in held)), INFO)
    count = "1 notification" if len(held) == 1 else f"{len(held)} notifications"
    return PushNotification(f"{count} held back {reason or 'in quiet hours'} · {host}", "\n".join(lines), urgency)
