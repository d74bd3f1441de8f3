"""A scarce allowance of pushes is kept for needs, and the rest comes in a digest."""

import pytest

from sot_tui.comm.home import CommHome
from sot_tui.notify.decide import BLOCKED, DONE, PushNotification
from sot_tui.notify.decision_log import OVER_LIMIT, PushSendResult
from sot_tui.notify.phone import budget
from sot_tui.notify.rate_limit import RateLimitPause
from tests.support.fake_system import JumpingClock

pytestmark = pytest.mark.guard


class Server:
    """A sender that records its pushes, with a limiter in front of it."""

    def __init__(self, folder):
        self.clock = JumpingClock()
        self.sent = []
        self.pause = RateLimitPause()
        self.limiter = budget.PushRateLimiter(CommHome(str(folder), clock=self.clock), str(folder), self)

    def current_rate_limit_pause(self):
        return self.pause

    def send(self, notice):
        self.sent.append(notice)
        return PushSendResult(not self.pause.refusals)


def test_scarce_allowance_is_saved_for_needs_and_never_exceeded(tmp_path, monkeypatch):
    server = Server(tmp_path)
    use = server.limiter.try_use_push_allowance
    server.limiter.needs_wait = True
    assert not use(need=False)
    server.limiter.needs_wait = False
    monkeypatch.setattr(budget, "DAILY_LIMIT", 1)
    assert [use(need=False), use(need=False)] == [True, False]
    assert sum(use(need=True) for _ in range(budget.BURST)) == budget.BURST - 1
    server.clock.advance(60)
    server.pause = RateLimitPause(server.clock.now() + 5, 1)
    assert not use(need=True)


def test_pushes_come_as_a_digest_at_most_once_a_minute_at_the_servers_limit(tmp_path):
    server = Server(tmp_path)
    for urgency in (BLOCKED, DONE):
        server.pause = RateLimitPause(0.0, 1)
        assert server.limiter.send_or_queue(PushNotification("api", "text", urgency)).postponed == OVER_LIMIT
        server.pause = RateLimitPause()
        server.limiter.send_digest("box")
    assert sum("held back" in notice.title for notice in server.sent) == 1
