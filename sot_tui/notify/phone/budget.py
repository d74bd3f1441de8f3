"""Keeps pushes within ntfy's limits: a burst of 60, then one per 5 seconds, and 250 a day on ntfy.sh.

Pushes about agents that need the user may use nearly all of this allowance. Less urgent pushes get a smaller share;
those over it are sent later as one summary. Only this process's pushes are counted. If other processes exceed the
limit, the server answers HTTP 429 and sending pauses (see `rate_limit`).
"""

from threading import Lock

from sot_tui.notify import engine_pushes
from sot_tui.notify.decide import BLOCKED, PushNotification
from sot_tui.notify.decision_log import OVER_LIMIT, PushSendResult
from sot_tui.notify.quiet import HeldPushQueue
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.notify.sender import PushSender

BURST = 50
REFILL_SECS = 5.0
"""Ten below the server's burst limit, because taps and the listener may come from the same IP address."""
RESERVED_FOR_NEEDS = 25
DAILY_LIMIT = 150
"""After this many pushes in a day, everything except needs goes into an hourly digest."""
DIGEST_SECS = 60
HOUR_SECS = 3600
DAY_SECS = 86400


class PushRateLimiter:
    """A token bucket for pushes, with a queue for those over the limit. Thread-safe, and may block."""

    def __init__(self, home: CommHome, state_dir: str, sender: PushSender) -> None:
        self._clock = home.clock
        self._sender = sender
        self._lock = Lock()
        self._held = HeldPushQueue(home, state_dir, None, "held-for-limit.jsonl")
        self._tokens = float(BURST)
        self._refilled_at = home.clock.now()
        self._sent_today = 0
        self._digest_at = 0.0
        self.needs_wait = False

    def try_use_push_allowance(self, *, need: bool, digest: bool = False) -> bool:
        """Use up the allowance for one push, and return True. Return False if the rate limit allows none now."""
        with self._lock:
            now = self._clock.now()
            if now // DAY_SECS != self._refilled_at // DAY_SECS:  # a new day, in UTC
                self._sent_today = 0
            # The clock may have been set back, which must not take tokens away.
            self._tokens = min(BURST, self._tokens + max(0.0, now - self._refilled_at) / REFILL_SECS)
            self._refilled_at = now
            is_spare = (
                self._tokens > RESERVED_FOR_NEEDS and not self.needs_wait and (digest or self._sent_today < DAILY_LIMIT)
            )
            if self._tokens < 1 or not (need or is_spare) or self._sender.current_rate_limit_pause().seconds_left(now):
                return False
            self._tokens -= 1
            self._sent_today += 1
            return True

    def send_or_queue(self, notice: PushNotification) -> PushSendResult:
        """Send a push, or queue it for the digest if the rate limit is reached."""
        sent = self._sender.send(notice) if self.try_use_push_allowance(need=notice.urgency == BLOCKED) else None
        # A push that the server refused because of its limit goes into the digest too.
        if sent and (sent.delivered or not self._sender.current_rate_limit_pause().refusals):
            return sent
        return PushSendResult(delivered=False, postponed=OVER_LIMIT if self._held.queue_for_digest(notice) else "")

    def send_digest(self, host: str) -> None:
        """Send the queued pushes as one summary, if there are any and the rate limit allows. Raises OSError."""
        now = self._clock.now()
        interval = HOUR_SECS if self._sent_today >= DAILY_LIMIT else DIGEST_SECS
        if (
            abs(now - self._digest_at) >= interval
            and self._held.count_held_pushes()
            and self.try_use_push_allowance(need=False, digest=True)
        ):
            self._digest_at = now
            self._held.send_digest(host, self._sender.send, engine_pushes.LIMITED)
