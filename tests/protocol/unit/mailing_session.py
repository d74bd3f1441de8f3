"""A session that has joined and can send mail, with a fake clock."""

import pytest

from tests.support.fake_system import JumpingClock
from tests.support.joined_session import JoinedSession


@pytest.fixture
def session(private_folder):
    session = JoinedSession(private_folder)
    session.enable_inbox_locks()
    session.home = session.home.replace(clock=JumpingClock(session.home.clock.now()))
    return session
