"""The engine's reviews by an agent: each is stored, runs once, and ends with its worktree."""

import asyncio
import os
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from sot_tui.agents import conversations, reviewers as agent_reviewers
from sot_tui.base.errors import RefusedError
from sot_tui.base.json_file import JsonFile
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.client import SaveReviewComment
from sot_tui.engine.reviews import commands, reviewer_start, reviewers
from sot_tui.engine.terminals.environment import agent_shell
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.status.reviews import AFTER_CHECK, FAILED, REVIEW_FILE, RUNNING
from sot_tui.git.checks.results import CheckState
from sot_tui.git.reviews.reviewer_run import ReviewResult, ReviewTask
from sot_tui.git.reviews.store import ReviewStore
from sot_tui.git.reviews.values import ReviewComment
from tests.reviews.service_scene import core, folder, raise_disk_error, replace_worktree
from tests.support.simulated_engine import settle

__all__ = ["core", "folder"]
pytestmark = pytest.mark.guard


@pytest.fixture
async def service(core, monkeypatch):
    """Return the reviewer service. Each review appends a future to its `runs`, and waits for its result."""
    monkeypatch.setattr(agent_reviewers, "find_installed_program", lambda table, _: "/codex" * (table.key == "codex"))
    monkeypatch.setattr(
        reviewers, "WorkerLauncher", lambda *_: AsyncMock(**{"read_environment.return_value": os.environ})
    )
    core.provide(TerminalServices, AsyncMock())
    core.provide(CheckStore, AsyncMock())
    service = reviewers.ReviewerService(core)
    service.runs = []

    async def run_worker(_):
        service.runs.append(asyncio.get_running_loop().create_future())
        return await service.runs[-1]

    service._run_worker = run_worker
    service._loaded.set()
    yield service
    service._jobs.cancel_all()
    await service._jobs.wait_for_all()


async def scan(service):
    await service._start_due_reviews()
    await settle()


async def test_request_that_cannot_be_served_is_refused(service, folder, monkeypatch):
    for place, name, reason in (("a", "", "absolute"), (folder, "x", "must be"), (folder, "claude", "not installed")):
        with pytest.raises(RefusedError, match=reason):
            await service.request(place, name)
    monkeypatch.setattr(agent_reviewers, "find_installed_program", lambda *_: "")
    with pytest.raises(RefusedError):
        await service.request(folder)
    service._loaded.clear()
    with pytest.raises(RefusedError, match="not available"):
        await service.request(folder)


async def test_review_is_stored_runs_once_and_stops_when_cancelled(service, core, folder):
    await service.request(folder)
    assert REVIEW_FILE.load(core.home.disk, os.environ)[folder].state == RUNNING
    with pytest.raises(RefusedError, match="already reviewing"):
        await service.request(folder)
    await scan(service)
    await scan(service)
    assert await service.cancel(folder)
    assert ([run.cancelled() for run in service.runs], core.fleet.reviews) == ([True], {})
    assert not service._environments  # it may hold secrets


async def test_review_waits_for_a_passed_check_and_ends_with_its_worktree(service, core, folder, monkeypatch):
    check = SimpleNamespace(state=CheckState.FAILED)
    monkeypatch.setattr(reviewers, "get_current_check", lambda *_: check)
    await service.request(folder, after_check=True)
    core.get(CheckStore).request_checks.assert_awaited_once_with(folder)
    with monkeypatch.context() as unreadable:
        unreadable.setattr(ReviewStore, "read_worktree_id", lambda _: None)
        await scan(service)
    assert (core.fleet.reviews[folder].state, service.runs) == (AFTER_CHECK, [])
    check.state = CheckState.PASSED
    await scan(service)
    replace_worktree(folder)
    await scan(service)
    assert ([run.cancelled() for run in service.runs], core.fleet.reviews) == ([True], {})


@pytest.mark.parametrize("fails", ["the reviewer", "saving"])
async def test_failed_review_is_not_repeated_and_its_findings_stay(service, core, folder, monkeypatch, fails):
    store = ReviewStore(os.environ, folder)
    store.save_comment(ReviewComment("1", text="Earlier", author="codex", severity="high"))
    await service.request(folder)
    await scan(service)
    if fails == "saving":
        monkeypatch.setattr(ReviewStore, "replace_findings", raise_disk_error)
        service.runs[0].set_result(ReviewResult())
    else:
        service.runs[0].set_exception(RefusedError("disk error"))
    await settle()
    await scan(service)
    assert (core.fleet.reviews[folder].state, len(service.runs), len(store.load_comments().comments)) == (FAILED, 1, 1)


def test_reviewer_gets_the_authors_account_only_if_it_is_of_the_same_kind(core, folder, monkeypatch):
    def read_shell(_home, environ, *_):
        return agent_shell.AgentShell.without_shell(environ)

    monkeypatch.setattr(agent_shell, "read_agent_shell", read_shell)
    monkeypatch.setattr(conversations, "set_config_folder_variable", lambda _, env, path: env.update(ACCOUNT=path))
    author = SimpleNamespace(kind="claude", session=SimpleNamespace(account="/work", pid=0))
    row = SimpleNamespace(agent="claude", cwd=folder, program="", account="", arguments=("--model", "opus"))
    home = {"HOME": os.environ["HOME"], "SOT_WORKSPACE_ID": "author"}

    def plan(reviewer):
        sender = {**home, "VIRTUAL_ENV": "/other/.venv"}
        task, environ = reviewer_start.plan_start(
            core.home, ReviewTask(folder, reviewer, "", "", ""), author, row, home, sender
        )
        return "opus" in task.arguments, environ.keys() & {"ACCOUNT", "VIRTUAL_ENV", "SOT_WORKSPACE_ID"}

    assert plan("claude") == (True, {"ACCOUNT"})
    assert plan("codex") == (False, set())


async def test_request_that_cannot_be_stored_is_refused(service, core, folder, monkeypatch):
    monkeypatch.setattr(JsonFile, "write", raise_disk_error)
    with pytest.raises(RefusedError, match="could not be saved"):
        await service.request(folder)
    assert (core.fleet.reviews, service._find_author("/away")) == ({}, None)


async def test_open_findings_are_those_of_this_worktree_that_the_user_has_not_dropped(service, core, folder):
    store = ReviewStore(os.environ, folder)
    finding = ReviewComment("1", text="Bad", author="codex", severity="high")
    store.save_comment(finding)
    assert (await service.request(folder, after_check=True)).open_findings == 1
    core.provide(reviewers.ReviewerService, service)
    await commands._save_review_comment(core.context, SaveReviewComment(folder, finding.replace(text="")))
    assert core.fleet.reviews[folder].open_findings == 0
    store.save_comment(finding)
    replace_worktree(folder)
    assert (await service.request(folder)).open_findings == 0


async def test_service_removes_leftover_copies_and_stops_its_reviews_when_it_ends(service, core, folder):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ReviewStore, "read_worktree_id", lambda _: "")  # as before the worktree is made
        await service.request(folder)
    os.makedirs(service._scratch)
    running = asyncio.create_task(service.run(Mock()))
    await settle()
    assert core.fleet.reviews[folder].worktree
    running.cancel()
    await settle()
    assert (running.done(), service.runs[0].cancelled(), os.path.exists(service._scratch)) == (True, True, False)
