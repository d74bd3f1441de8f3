"""Staying within ntfy's limits: 60 requests at once, then one every five seconds, and on ntfy.sh 250 messages a day.

Needs may use nearly all of that. Everything else stops well before, and goes out later as one digest. The count is this
process's own; what it misses, the pause after a 429 makes up for.
"""

from __future__ import annotations

from threading import Lock
from typing import TYPE_CHECKING

from sot_tui.notify import engine_pushes
from sot_tui.notify.decide import BLOCKED
from sot_tui.notify.decision_log import OVER_LIMIT, Sent
from sot_tui.notify.quiet_queue import Gate

if TYPE_CHECKING:
    from sot_tui.comm.home import Home
    from sot_tui.notify.decide import Notice
    from sot_tui.notify.sender import Sender

BURST, REFILL_SECS = 50, 5.0
"""Ten short of the server's: taps and the listener may come from the same address."""
FOR_NEEDS = 25
DAILY = 150
"""After this many pushes in a day, all but needs come in an hourly digest."""
DIGEST_SECS, HOUR_SECS, DAY_SECS = 60, 3600, 86400


class Budget:
    """What is left, and what was held back; safe to call from any thread, and may block."""

    def __init__(self, home: Home, base: str, sender: Sender) -> None:
        self._clock, self._sender, self._lock = home.clock, sender, Lock()
        self._held = Gate(home, base, None, "held-for-limit.jsonl")
        self._left, self._at = float(BURST), home.clock.now()
        self._today, self._digest_at = 0, 0.0
        self.needs_wait = False

    def spend(self, *, need: bool, digest: bool = False) -> bool:
        """Count one push, if it may go out now."""
        with self._lock:
            now = self._clock.now()
            self._today *= now // DAY_SECS == self._at // DAY_SECS
            self._left, self._at = min(BURST, self._left + max(0.0, now - self._at) / REFILL_SECS), now
            is_spare = self._left > FOR_NEEDS and not self.needs_wait and (digest or self._today < DAILY)
            if self._left < 1 or not (need or is_spare) or self._sender.pause().left(now):
                return False
            self._left, self._today = self._left - 1, self._today + 1
            return True

    def post(self, notice: Notice) -> Sent:
        """Send a push, or keep it for the digest if the server's limit leaves no room."""
        sent = self._sender.send(notice) if self.spend(need=notice.urgency == BLOCKED) else None
        if sent and (sent.delivered or not self._sender.pause().refusals):
            return sent
        return Sent(delivered=False, postponed=OVER_LIMIT if self._held.hold(notice) else "")

    def release(self, host: str) -> None:
        """Send the digest, if there is one and room for it; raises OSError."""
        now, apart = self._clock.now(), HOUR_SECS if self._today >= DAILY else DIGEST_SECS
        if abs(now - self._digest_at) >= apart and self._held.count() and self.spend(need=False, digest=True):
            self._digest_at = now
            self._held.release(host, self._sender.send, engine_pushes.LIMITED)
