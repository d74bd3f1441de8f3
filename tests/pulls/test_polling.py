"""When the engine looks up a branch's pull request, and how it learns of one that an agent has opened."""

import asyncio
import os
from contextlib import nullcontext, suppress
from unittest.mock import AsyncMock, Mock

import pytest

from sot_tui.agents.report import FILE, StatusReport
from sot_tui.agents.sessions.discovery import SessionScanner
from sot_tui.agents.sessions.session import Session
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine import folder_changes
from sot_tui.engine.pulls import polling
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.git import gh
from sot_tui.git.changes import GitSnapshot
from sot_tui.git.pulls import matching, remotes
from sot_tui.git.pulls.cache import PullRequestCache
from tests.pulls.local_github import let_a_minute_pass
from tests.pulls.scripted_github import CHECKOUT, PROJECT, hub
from tests.reviews.service_scene import core
from tests.support.screens.real_engine import joined_dashboard

__all__ = ["core", "hub"]


@pytest.mark.usefixtures("forked_subprocesses")
async def test_pull_request_is_looked_up_again_when_an_answer_mentions_one(shop, github, comm_home, monkeypatch):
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
        session = session.replace(answer="I opened a pull request.", finished=2.0)
        await opened.until(lambda: any(status.pull for status in opened.fleet.pull_requests.values()))


@pytest.mark.guard
async def test_pushed_branch_is_looked_up_once_by_the_host_and_again_after_a_failure(core, hub, tmp_path, monkeypatch):
    monkeypatch.setattr(remotes, "read_repository_remotes", lambda _: remotes.RepositoryRemotes((), PROJECT, "", {}))
    monkeypatch.setattr(matching, "list_possible_remote_branch_names", lambda _: ["wt/a"])
    monkeypatch.setattr(matching, "fingerprint_pushed_state_of_branch", lambda _: "pushed")
    poller = polling.PullRequestPoller(core)
    poller._has_gh = True

    async def is_due_after_status(*, seconds=0):
        core.home.clock.advance(seconds)
        poller._queue_pull_request_lookup(str(tmp_path), GitSnapshot(0, work_tree=CHECKOUT))
        await poller._match_folders_to_pull_requests()
        return bool(poller._find_clone_due_for_poll())

    hub.error = gh.OFFLINE
    assert await is_due_after_status()
    await poller._poll_pull_requests_of_clone(CHECKOUT.common)
    core.update_fleet(role=EngineRole.READ_ONLY)
    before = poller._tracker.cache.fingerprint()
    poller._queue_pull_request_lookup("/", GitSnapshot(0, work_tree=CHECKOUT))
    await poller._match_folders_to_pull_requests()
    assert poller._tracker.cache.fingerprint() == before
    core.update_fleet(role=EngineRole.HOST)
    assert not await is_due_after_status()
    assert await is_due_after_status(seconds=60)
    core.update_fleet(role=EngineRole.READ_ONLY)
    assert not await is_due_after_status()
    core.update_fleet(role=EngineRole.HOST)
    hub.error = ""
    await poller._poll_pull_requests_of_clone(CHECKOUT.common)
    assert not await is_due_after_status(seconds=60)
    agent = Mock(work_folder=str(tmp_path), session=Mock(answer="I opened a pull request", finished=1))
    core.turns = Mock(listen=lambda _: nullcontext(AsyncMock(**{"get.side_effect": [Mock(agent=agent), EOFError]})))
    with suppress(EOFError):
        await poller._look_up_mentioned_pull_requests()
    assert await is_due_after_status()


@pytest.mark.guard
async def test_ended_folder_watch_closes_its_descriptors_once(tmp_path, monkeypatch):
    stops = []

    def watch(*_, stop_event, **__):
        stops.append(stop_event)
        yield set()

    monkeypatch.setattr(folder_changes, "watch", watch)
    monkeypatch.setattr(folder_changes, "_open_inotify", lambda _: None)
    monkeypatch.setattr(folder_changes, "os", Mock(wraps=os))
    assert [
        paths async for paths in folder_changes.watch_folders([str(tmp_path)], None, secs=1, step_ms=1, debounce_ms=1)
    ] == [set()]
    assert stops[0].is_set()
    stops[0].set()
    assert folder_changes.os.close.call_count == 2
