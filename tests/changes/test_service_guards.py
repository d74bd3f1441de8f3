"""The engine publishes no outdated git status, pays for each review once, and loses no comment."""

import asyncio
import os
from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from sot_tui.agents import conversations
from sot_tui.base.errors import RefusedError
from sot_tui.base.git.check import CheckState
from sot_tui.engine.checks.base_trial import BaseTrials
from sot_tui.engine.checks.service import CheckService
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.client import AnswerProjectQuestion, ReadDiff, ReadProjectQuestion, SaveReviewComment
from sot_tui.engine.git import commands, reviewer_start, reviewers, reviews, status
from sot_tui.engine.rows import agent_shell, launch
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.engine.window_state_store import open_window_store
from sot_tui.fleet.status.reviews import AFTER_CHECK, FAILED, RUNNING, read_reviews
from sot_tui.fleet.values import EngineRole, State
from sot_tui.work import changes
from sot_tui.work.changes import GitSnapshot
from sot_tui.work.review.objects import ReviewDiffReader
from sot_tui.work.review.reviewer_run import ReviewResult, ReviewTask
from sot_tui.work.review.store import ReviewStore
from sot_tui.work.review.values import ReviewComment
from sot_tui.work.working_copy import question
from sot_tui.work.working_copy.values import ProjectQuestion, ProjectRecipe
from tests.changes.stub_core import InlinePool, StubCore, raise_disk_error, run_ready_tasks

pytestmark = pytest.mark.guard


@pytest.fixture
def folder(tmp_path):
    (tmp_path / ".git").mkdir()
    for name in ("HEAD", "description"):
        (tmp_path / ".git" / name).touch()
    return str(tmp_path)


@pytest.fixture
def core(folder, monkeypatch):
    for module in (reviews, status):
        monkeypatch.setattr(module, "GrowingThreadPool", InlinePool)
    return StubCore(folder)


def replace_worktree(folder):
    os.utime(f"{folder}/.git/description", (1, 1))


# -- git status -------------------------------------------------------------------------------------------------------


def test_status_is_published_only_if_it_is_the_newest_of_a_local_agent(core, folder):
    service = status.GitStatusService(core)
    service._update_folders()
    for place, at in ((folder, 2), (folder, 1), ("/away", 1)):
        service.store_and_publish_git_status(place, GitSnapshot(at))
    assert {place: shown.at for place, shown in core.fleet.git.items()} == {folder: 2}
    core.get(CheckService).note_possible_edits.assert_called_once_with(folder)
    core.update_fleet(agents={})
    service._update_folders()
    assert core.fleet.git == {}


@pytest.mark.shorten(status, SETTLE_SECS=0, STAT_SECS=0)
async def test_status_is_read_after_a_turn_or_a_commit_but_not_without_a_dashboard(core, folder, monkeypatch):
    marker, turns, polls, reads = f"{folder}/.git/HEAD", asyncio.Queue(), asyncio.Queue(), []

    def read_snapshot(_):
        reads.append(GitSnapshot(len(reads), fingerprints=((marker, changes.fingerprint_file(marker)),)))
        return reads[-1]

    monkeypatch.setattr(changes, "read_git_snapshot", read_snapshot)
    monkeypatch.setattr(status, "wait_for_next_poll", lambda _: polls.get())
    core.turns, core.listening = SimpleNamespace(listen=lambda _: nullcontext(turns)), nullcontext
    service, agent = status.GitStatusService(core), Mock(work_folder=folder)
    agent.status.return_value.state = State.IDLE
    running = asyncio.create_task(service.run(Mock()))
    service.set_dashboard_open(watched=True)
    await run_ready_tasks()
    turns.put_nowait(SimpleNamespace(agent=agent, previous=agent))
    await run_ready_tasks()
    os.utime(marker, (1, 1))
    polls.put_nowait(None)
    await run_ready_tasks()
    assert core.fleet.git[folder].at == 2
    service.request_refresh(folder)
    service.set_dashboard_open(watched=False)
    await run_ready_tasks()
    running.cancel()
    await asyncio.wait([running])
    assert (len(reads), core.fleet.git) == (3, {})


# -- comments ---------------------------------------------------------------------------------------------------------


async def test_comments_of_a_removed_worktree_are_deleted_only_once_they_are_a_draft(core, folder):
    service, store, save_draft = (
        reviews.ReviewService(core),
        ReviewStore(os.environ, folder),
        core.get(open_window_store).save_draft,
    )
    store.save_comment(ReviewComment("1", text="Unsent"))
    store.save_comment(ReviewComment("2", text="Delivered", sent="p1"))
    await service._end_review(store)
    replace_worktree(folder)
    core.update_fleet(stance=EngineRole.READ_ONLY)
    assert (await service.load_review(folder)).comments == ()
    core.update_fleet(stance=EngineRole.HOST)
    save_draft.return_value = "disk full"
    with pytest.raises(RefusedError, match="could not be saved"):
        await service.load_review(folder)
    assert (len(store.load_comments().comments), save_draft.call_count) == (2, 1)
    save_draft.return_value = ""
    await service.load_review(folder)
    text = save_draft.call_args.args[0].text
    assert ("Unsent" in text, "Delivered" in text, store.load_comments().comments) == (True, False, ())


async def test_review_when_it_cannot_be_written_then_it_is_refused(core, folder):
    with pytest.raises(RefusedError, match="absolute path"):
        await reviews.ReviewService(core).update_review("relative", Mock())
    with pytest.raises(RefusedError, match="disk error"):
        await reviews.ReviewService(core).update_review(folder, raise_disk_error)


async def test_diff_is_left_out_only_if_the_dashboard_has_this_version(core, folder, monkeypatch):
    snapshot, core.get(status.GitStatusService).pool = GitSnapshot(1, files=()), core.pool
    monkeypatch.setattr(ReviewDiffReader, "take_snapshot", lambda *_: snapshot)
    monkeypatch.setattr(ReviewDiffReader, "build_diff", lambda *_: "the diff")
    for version, is_sent in (("older", True), (snapshot.content_hash, False)):
        result = await reviews.ReviewService(core).read_diff(ReadDiff(folder, known_version=version))
        assert ("the diff" in repr(result)) is is_sent
    monkeypatch.setattr(ReviewDiffReader, "build_diff", raise_disk_error)
    assert "disk error" in (await reviews.ReviewService(core).read_diff(ReadDiff(folder))).fault


async def test_project_answer_is_tried_only_when_saved_and_new(core, folder, monkeypatch):
    recipe = ProjectRecipe(check="make test")
    monkeypatch.setattr(question, "read_question", lambda *_, **__: ProjectQuestion(folder, recipe, recipe))
    monkeypatch.setattr(question, "save_answer", lambda *_, **__: [])

    async def answer(place, given):
        return (await commands._answer_project_question(core.context, AnswerProjectQuestion(place, given))).good

    assert not await answer("relative", recipe)
    assert await answer(folder, recipe)
    monkeypatch.setattr(question, "save_answer", raise_disk_error)
    assert not await answer(folder, ProjectRecipe(check="other"))
    core.get(BaseTrials).start.assert_not_called()
    core.get(CheckService).note_project_change.assert_called_once()
    monkeypatch.setattr(question, "read_question", raise_disk_error)
    assert "disk error" in repr(await commands._read_project_question(core.context, ReadProjectQuestion(folder)))


# -- reviewers --------------------------------------------------------------------------------------------------------


@pytest.fixture
async def service(core, monkeypatch):
    """Return the reviewer service. Each review appends a future to its `runs`, and waits for its result."""
    monkeypatch.setattr(launch, "find_installed_program", lambda table, _: "/codex" * (table.key == "codex"))
    monkeypatch.setattr(
        reviewers, "WorkerLauncher", lambda *_: AsyncMock(**{"read_environment.return_value": os.environ})
    )
    core.services |= {
        TerminalServices: AsyncMock(),
        CheckStore: AsyncMock(),
        reviews.ReviewService: reviews.ReviewService(core),
    }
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
    await run_ready_tasks()


async def test_request_when_it_cannot_be_served_then_it_is_refused(service, folder, monkeypatch):
    for place, name, reason in (("a", "", "absolute"), (folder, "x", "must be"), (folder, "claude", "not installed")):
        with pytest.raises(RefusedError, match=reason):
            await service.request(place, name)
    monkeypatch.setattr(launch, "find_installed_program", lambda *_: "")
    with pytest.raises(RefusedError):
        await service.request(folder)
    monkeypatch.setattr(reviewers, "_LOAD_SECS", 0.001)
    service._loaded.clear()
    with pytest.raises(RefusedError, match="not available"):
        await service.request(folder)


async def test_review_is_stored_runs_once_and_stops_when_cancelled(service, core, folder):
    await service.request(folder)
    assert read_reviews(core.home, os.environ)[folder].state == RUNNING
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
async def test_review_when_it_fails_then_it_is_not_repeated_and_findings_stay(
    service, core, folder, monkeypatch, fails
):
    store = ReviewStore(os.environ, folder)
    store.save_comment(ReviewComment("1", text="Earlier", author="codex", severity="high"))
    await service.request(folder)
    await scan(service)
    if fails == "saving":
        monkeypatch.setattr(ReviewStore, "replace_findings", raise_disk_error)
        service.runs[0].set_result(ReviewResult())
    else:
        service.runs[0].set_exception(RefusedError("disk error"))
    await run_ready_tasks()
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


async def test_request_when_it_cannot_be_stored_then_it_is_refused(service, core, folder, monkeypatch):
    monkeypatch.setattr(reviewers.JsonFile, "write", raise_disk_error)
    with pytest.raises(RefusedError, match="could not be saved"):
        await service.request(folder)
    assert (core.fleet.reviews, service._find_author("/away")) == ({}, None)


async def test_open_findings_are_those_of_this_worktree_that_the_user_has_not_dropped(service, core, folder):
    store, finding = ReviewStore(os.environ, folder), ReviewComment("1", text="Bad", author="codex", severity="high")
    store.save_comment(finding)
    assert (await service.request(folder, after_check=True)).open_findings == 1
    core.services[reviewers.ReviewerService] = service
    await commands._save_review_comment(core.context, SaveReviewComment(folder, finding._replace(text="")))
    assert core.fleet.reviews[folder].open_findings == 0
    store.save_comment(finding)
    replace_worktree(folder)
    assert (await service.request(folder)).open_findings == 0


async def test_service_removes_leftover_copies_and_stops_its_reviews_when_it_ends(service, core, folder):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ReviewStore, "read_worktree_id", lambda _: "")  # as before the worktree is made
        await service.request(folder)
    os.makedirs(service._scratch)
    core.subscribe_to_changes = Mock()
    running = asyncio.create_task(service.run(Mock()))
    await run_ready_tasks()
    assert core.fleet.reviews[folder].worktree
    running.cancel()
    await run_ready_tasks()
    assert (running.done(), service.runs[0].cancelled(), os.path.exists(service._scratch)) == (True, True, False)


async def test_sweep_ends_the_review_of_a_removed_worktree(core, folder):
    (store := ReviewStore(os.environ, folder)).save_comment(ReviewComment("1", text="Delivered", sent="p1"))
    replace_worktree(folder)
    core.services[status.GitStatusService] = Mock(pool=core.pool, watched=AsyncMock())
    with pytest.raises(EOFError):
        await reviews.ReviewService(core).end_reviews_of_removed_worktrees(Mock(side_effect=EOFError))
    assert store.load_comments().comments == ()


async def test_predicted_conflicts_are_published(core, folder, monkeypatch):
    forecast = status.ConflictForecast(error="not known")
    monkeypatch.setattr(status.ConflictForecaster, "predict_conflicts", lambda *_: {folder: forecast})
    service = status.GitStatusService(core)
    service.snapshots[folder] = GitSnapshot(1, work_tree=changes.NO_CHECKOUT._replace(top=folder, common="/git"))
    await service._predict_repository_conflicts("/git")
    assert core.fleet.git[folder].conflicts_error == "not known"
