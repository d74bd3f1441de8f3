"""A comm home with a fake clock, and a channel that records its pushes."""

import pytest

from sot_tui.comm.home import CommHome
from sot_tui.notify import decision_log, delivery
from tests.support.fake_system import JumpingClock


@pytest.fixture
def home(tmp_path):
    return CommHome(str(tmp_path), clock=JumpingClock())


def make_channel(home, sent):
    def send(notice):
        sent.append(notice)
        return decision_log.PushSendResult(delivered=True)

    return delivery.PushDeliveryContext(home, home.path, "box", send, print, print)
