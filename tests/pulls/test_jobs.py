"""The engine runs one pull request step at a time, and reports how it ended."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import MarkPullRequestFeedbackHandled, PullRequestJobProgress, RunPlannedPullRequestStep
from sot_tui.engine.pulls import commands, polling
from sot_tui.git.pulls.cache import PullRequestCache
from tests.reviews.service_scene import core, raise_disk_error
from tests.support.simulated_engine import settle

__all__ = ["core"]
pytestmark = pytest.mark.guard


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
    await settle()
    ended = await jobs.wait_for_change(job.id)
    assert (ended.done, ended.succeeded, ended.message) == (True, False, "Cancelled")
    with pytest.raises(RefusedError, match="not known how that ended"):
        await jobs.wait_for_change("earlier")
    jobs.start(0, {}, on_done := AsyncMock(), "/a")
    await settle()
    jobs.close()
    await settle()
    assert not on_done.call_args.args[0].succeeded


async def test_marking_feedback_is_refused_if_the_agent_is_elsewhere_or_the_disk_fails(core, monkeypatch):
    monkeypatch.setattr(PullRequestCache, "mark_feedback_handled", raise_disk_error)
    for agent, reason in (("away", "no folder on this machine"), ("here", "could not be marked")):
        with pytest.raises(RefusedError, match=reason):
            await commands._mark_feedback_handled(core.context, MarkPullRequestFeedbackHandled(agent, ()))


async def test_step_is_logged_with_its_result(core, monkeypatch):
    monkeypatch.setattr(commands.event_log, "describe_command_origin", lambda _: "the dashboard")
    core.provide(commands.PullRequestJobs, Mock())
    await commands._run_pull_request_step(core.context, RunPlannedPullRequestStep("here", "f"))
    core.provide(polling.PullRequestPoller, AsyncMock())
    on_done = core.get(commands.PullRequestJobs).start.call_args.args[2]
    await on_done(PullRequestJobProgress.failure("Refused"))
    assert core.log.endswith(": Refused")
