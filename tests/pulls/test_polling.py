"""A real engine learns of a pull request that an agent has opened by itself."""

import asyncio
import os

import pytest

from sot_tui.agents.report import FILE, StatusReport
from sot_tui.agents.sessions.discovery import SessionScanner
from sot_tui.agents.sessions.session import Session
from sot_tui.comm.home import get_current_comm_home
from sot_tui.github.cache import PullRequestCache
from tests.pulls.local_github import let_a_minute_pass
from tests.support.screens.real_engine import joined_dashboard

pytestmark = pytest.mark.usefixtures("forked_subprocesses")


async def test_pull_request_when_an_answer_mentions_one_then_it_is_looked_up_again(
    shop, github, comm_home, monkeypatch
):
    tree = shop.agent("a")
    shop.git("push", "-q", "origin", "HEAD", at=tree)
    session = Session("claude", "s", folder=str(tree), report=StatusReport("idle", "", FILE, 1.0))
    monkeypatch.setattr(SessionScanner, "scan_sessions", lambda _: [session])
    cache = PullRequestCache(get_current_comm_home(), os.environ)
    async with joined_dashboard(comm_home, reads_git=True) as opened:
        await opened.until(lambda: any(cached.fetched_at for cached in cache.read().repositories.values()))
        await asyncio.sleep(0.5)  # nothing marks the end of the first lookup
        github.open_pull("wt/a")
        let_a_minute_pass()
        session = session._replace(answer="I opened a pull request.", finished=2.0)
        await opened.until(lambda: any(status.pull for status in opened.fleet.pull_requests.values()))
