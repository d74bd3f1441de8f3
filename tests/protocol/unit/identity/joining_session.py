"""A session that is about to join, beside other agents that hold addresses."""

import pytest

from sot_tui.agents.sessions import handle_links
from sot_tui.base import processes
from tests.support.fake_session import FakeSession


@pytest.fixture(autouse=True)
def others(monkeypatch):
    """The addresses that other running agents use. No real ancestor counts as an agent."""
    handles = set()
    monkeypatch.setattr(processes, "iter_ancestors", lambda _: iter(()))
    monkeypatch.setattr(handle_links, "is_handle_used_by_other_agent", lambda _home, _env, handle: handle in handles)
    return handles


@pytest.fixture
def session(private_folder):
    session = FakeSession(private_folder).write_registry({})
    session.who_am_i()
    return session


def run_by_claude(session):
    session.environ |= {"CLAUDE_PID": str(session.home.procs.pid()), "CLAUDE_CODE_SESSION_ATTENDED": "1"}
    return session.home, session.environ, str(session.cwd)
