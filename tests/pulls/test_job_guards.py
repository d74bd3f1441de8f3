"""The engine runs one pull request step at a time, reports how it ended, and asks GitHub only when it should."""

import asyncio
import os
from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.engine import folder_changes
from sot_tui.engine.client import MarkPullRequestFeedbackHandled, PullRequestJobProgress, RunPlannedPullRequestStep
from sot_tui.engine.pulls import commands, polling
from sot_tui.fleet.values import EngineRole
from sot_tui.github.cache import PullRequestCache
from sot_tui.work import gh
from sot_tui.work.changes import GitSnapshot
from sot_tui.work.pulls import matching, remotes
from tests.changes.stub_core import InlinePool, StubCore, raise_disk_error, run_ready_tasks
from tests.pulls.scripted_github import CHECKOUT, PROJECT, hub

__all__ = ["hub"]
pytestmark = pytest.mark.guard


@pytest.fixture
def core(tmp_path):
    return StubCore(tmp_path)


async def test_job_excludes_others_and_ends_when_cancelled_or_closed(core, monkeypatch):
    reports = asyncio.Queue()

    async def run(*_, progress):
        while True:
            await progress(await reports.get())

    monkeypatch.setattr(commands, "WorkerLauncher", lambda *_: SimpleNamespace(read_environment=AsyncMock(), run=run))
    jobs = commands.PullRequestJobs(core)
    job = jobs.start(0, {}, AsyncMock(), "/a")
    with pytest.raises(RefusedError, match="Another dashboard"):
        jobs.start(0, {}, AsyncMock(), "/a")
    jobs.cancel(job.id)
    reports.put_nowait({"step": "Checking", "output": None})
    await run_ready_tasks()
    ended = await jobs.wait_for_change(job.id)
    assert (ended.done, ended.good, ended.sentence) == (True, False, "Cancelled")
    with pytest.raises(RefusedError, match="not known how that ended"):
        await jobs.wait_for_change("earlier")
    jobs.start(0, {}, on_done := AsyncMock(), "/a")
    await run_ready_tasks()
    jobs.close()
    await run_ready_tasks()
    assert not on_done.call_args.args[0].good


async def test_marking_feedback_when_the_agent_is_elsewhere_or_the_disk_fails_then_it_is_refused(core, monkeypatch):
    monkeypatch.setattr(PullRequestCache, "mark_feedback_handled", raise_disk_error)
    for agent, reason in (("away", "no folder on this machine"), ("here", "could not be marked")):
        with pytest.raises(RefusedError, match=reason):
            await commands._mark_feedback_handled(core.context, MarkPullRequestFeedbackHandled(agent, ()))


async def test_pushed_branch_is_looked_up_once_by_the_host_and_again_after_a_failure(core, hub, tmp_path, monkeypatch):
    monkeypatch.setattr(polling, "GrowingThreadPool", InlinePool)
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
    core.update_fleet(stance=EngineRole.READ_ONLY)
    before = poller._tracker.cache.fingerprint()
    poller._queue_pull_request_lookup("/", GitSnapshot(0, work_tree=CHECKOUT))
    await poller._match_folders_to_pull_requests()
    assert poller._tracker.cache.fingerprint() == before
    core.update_fleet(stance=EngineRole.HOST)
    assert not await is_due_after_status()
    assert await is_due_after_status(seconds=60)
    core.update_fleet(stance=EngineRole.READ_ONLY)
    assert not await is_due_after_status()
    core.update_fleet(stance=EngineRole.HOST)
    hub.error = ""
    await poller._poll_pull_requests_of_clone(CHECKOUT.common)
    assert not await is_due_after_status(seconds=60)
    agent = Mock(work_folder=str(tmp_path), session=Mock(answer="I opened a pull request", finished=1))
    core.turns = Mock(listen=lambda _: nullcontext(AsyncMock(**{"get.side_effect": [Mock(agent=agent), None]})))
    await poller._look_up_mentioned_pull_requests()
    assert await is_due_after_status()


async def test_folder_watch_when_it_ends_then_its_descriptors_are_closed_once(tmp_path, monkeypatch):
    stops = []

    async def awatch(*_, stop_event, **__):
        stops.append(stop_event)
        yield set()

    monkeypatch.setattr("watchfiles.awatch", awatch)
    monkeypatch.setattr(folder_changes, "_open_inotify", lambda _: None)
    monkeypatch.setattr(folder_changes, "os", Mock(wraps=os))
    assert [
        paths async for paths in folder_changes.watch_folders([str(tmp_path)], None, secs=1, step_ms=1, debounce_ms=1)
    ] == [set()]
    assert stops[0].is_set()
    stops[0].set()
    assert folder_changes.os.close.call_count == 2


async def test_step_is_logged_with_its_result(core, monkeypatch):
    monkeypatch.setattr(commands.event_log, "describe_command_origin", lambda _: "the dashboard")
    await commands._run_pull_request_step(core.context, RunPlannedPullRequestStep("here", "f"))
    core.services[polling.PullRequestPoller] = AsyncMock()
    on_done = core.get(commands.PullRequestJobs).start.call_args.args[2]
    await on_done(PullRequestJobProgress.failure("Refused"))
    assert core.log_event.call_args.args[1].endswith(": Refused")
