"""The registry keeps a declared wait until its agent reports otherwise, so the hooks note when the user answers it."""

import os

import pytest

from sot_tui.agents.sessions import handle_links
from tests.support.joined_session import JoinedSession


@pytest.fixture
def session(comm_home):
    joined = JoinedSession(comm_home.parent)
    joined.register(waiting="for CI")
    handle_links.link_handle_to_session(joined.home, os.environ, "h", "s1")
    return joined


def read_answered_wait(session):
    return handle_links.read_address_to_session_links(session.home, os.environ, {"h": None})["h"].answered_wait


def test_wait_is_answered_by_the_users_prompt_until_it_is_declared_again(session):
    session.prompt("CI is green, go on")
    assert read_answered_wait(session) == "for CI"
    session.write_transcript("SITREP-WAITING: for CI")
    session.assert_turn_ends()
    assert read_answered_wait(session) is None


def test_wait_is_not_answered_by_a_turn_that_mail_begins(session):
    session.prompt("[sot-comm] you have mail: run comm-poll.sh")
    assert read_answered_wait(session) is None
