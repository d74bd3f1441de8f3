"""Backs off after the push server responds with HTTP 429.

ntfy sends no Retry-After and bans clients that keep trying, so each consecutive refusal makes the pause longer. Every
hook is a new process, so the pause is shared through a file. If that cannot be written, the pause applies to this
process only.
"""

from contextlib import suppress
lazy from email.utils import parsedate_to_datetime
lazy from zlib import crc32

from sot_tui.base.clock import format_age
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.records import Record
lazy from sot_tui.base.json_values import encode_value
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.notify.settings import PushTarget

PAUSES = (5.0, 30.0, 120.0, 600.0, 1800.0, 3600.0)
"""Seconds after the first refusal, the second, and so on. The last also caps Retry-After."""
LIMITED = "the push server's limit is reached (HTTP 429; ntfy.sh has a daily limit of 250 messages, and 60 at once)"


class RateLimitPause(Record):
    """When pushes may resume after HTTP 429, and the number of consecutive refusals."""

    until: float = 0.0
    refusals: int = 0

    def seconds_left(self, now: float) -> float:
        """Return the seconds left in the pause, or 0 if it is over.

        A remaining time above the longest possible pause means that the clock was set back, and also gives 0.
        """
        return self.until - now if 0 < self.until - now <= PAUSES[-1] else 0.0

    def extend_after_http_429(self, now: float, retry_after: str) -> RateLimitPause:
        """Return the new pause after the server has answered HTTP 429.

        Each 429 makes the pause one step longer, unless it arrives during a pause that is still running.
        """
        refusals = self.refusals if self.seconds_left(now) else self.refusals + 1
        refusals = max(1, min(refusals, len(PAUSES)))
        seconds = max(PAUSES[refusals - 1], _parse_retry_after(retry_after, now), self.seconds_left(now))
        return RateLimitPause(now + min(seconds, PAUSES[-1]), refusals)

    def format_warning(self, now: float) -> str:
        """Return a rate limit warning for the user, or "" if the server accepted the last push."""
        if not self.refusals:
            return ""
        remaining = self.seconds_left(now)
        if remaining:
            return f"{LIMITED}; notifications are paused for {format_age(remaining)}"
        return f"{LIMITED}; the next notification tries again"


class RateLimitFile:
    """Stores the rate limit pause for one topic and token in the notifier's state folder."""

    def __init__(self, home: CommHome, state_dir: str, target: PushTarget) -> None:
        # The topic and token are secrets, so the name holds only a short checksum of them.
        name = f"pause-{crc32(ascii(tuple(target)).encode()) & 0xFFFF:04x}.json"
        self._file = JsonFile(home.disk, f"{state_dir}/{name}", 256)

    def read(self) -> RateLimitPause:
        """Return the stored rate limit pause. If the file is missing or invalid, the result means "not paused"."""
        return self._file.read_or_default(stored_as(RateLimitPause), RateLimitPause())

    def write(self, pause: RateLimitPause) -> bool:
        """Save the rate limit pause for other processes to read. Return whether that succeeded."""
        with suppress(OSError):
            self._file.write(encode_value(pause))
            return True
        return False


def _parse_retry_after(retry_after: str, now: float) -> float:
    """Convert a Retry-After header, which holds seconds or a date, to seconds from now."""
    if retry_after.isascii() and retry_after.isdigit():
        return float(retry_after[:9])
    try:
        return parsedate_to_datetime(retry_after).timestamp() - now
    except ValueError, OverflowError:
        return 0.0
