"""The engine's commands for diffs, comments and the project's question, and the end of a review."""

import os
from unittest.mock import AsyncMock, Mock

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.engine.checks.base_trial import BaseTrials
from sot_tui.engine.checks.service import CheckService
from sot_tui.engine.client import AnswerProjectQuestion, ReadDiff, ReadProjectQuestion
from sot_tui.engine.git import status
from sot_tui.engine.mail.user_store import open_user_store
from sot_tui.engine.reviews import commands, service as reviews
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.git.changes import GitSnapshot
from sot_tui.git.reviews.objects import ReviewDiffReader
from sot_tui.git.reviews.store import ReviewStore
from sot_tui.git.reviews.values import ReviewComment
from sot_tui.git.working_copy import question
from sot_tui.git.working_copy.values import ProjectQuestion, ProjectRecipe
from tests.reviews.service_scene import core, folder, raise_disk_error, replace_worktree

__all__ = ["core", "folder"]
pytestmark = pytest.mark.guard


async def test_comments_of_a_removed_worktree_are_deleted_only_once_they_are_a_draft(core, folder):
    save_draft = core.provide(open_user_store, Mock()).save_draft
    service = reviews.ReviewService(core)
    store = ReviewStore(os.environ, folder)
    store.save_comment(ReviewComment("1", text="Unsent"))
    store.save_comment(ReviewComment("2", text="Delivered", sent="p1"))
    await service._end_review(store)
    replace_worktree(folder)
    core.update_fleet(role=EngineRole.READ_ONLY)
    assert (await service.load_review(folder)).comments == ()
    core.update_fleet(role=EngineRole.HOST)
    save_draft.return_value = "disk full"
    with pytest.raises(RefusedError, match="could not be saved"):
        await service.load_review(folder)
    assert (len(store.load_comments().comments), save_draft.call_count) == (2, 1)
    save_draft.return_value = ""
    await service.load_review(folder)
    text = save_draft.call_args.args[0].text
    assert ("Unsent" in text, "Delivered" in text, store.load_comments().comments) == (True, False, ())


async def test_review_that_cannot_be_written_is_refused(core, folder):
    with pytest.raises(RefusedError, match="absolute path"):
        await reviews.ReviewService(core).update_review("relative", Mock())
    with pytest.raises(RefusedError, match="disk error"):
        await reviews.ReviewService(core).update_review(folder, raise_disk_error)


async def test_diff_is_left_out_only_if_the_dashboard_has_this_version(core, folder, monkeypatch):
    snapshot = GitSnapshot(1, files=())
    monkeypatch.setattr(ReviewDiffReader, "take_snapshot", lambda *_: snapshot)
    monkeypatch.setattr(ReviewDiffReader, "build_diff", lambda *_: "the diff")
    for version, is_sent in (("older", True), (snapshot.content_hash, False)):
        result = await reviews.ReviewService(core).read_diff(ReadDiff(folder, known_version=version))
        assert ("the diff" in repr(result)) is is_sent
    monkeypatch.setattr(ReviewDiffReader, "build_diff", raise_disk_error)
    assert "disk error" in (await reviews.ReviewService(core).read_diff(ReadDiff(folder))).error


async def test_project_answer_is_tried_only_when_saved_and_new(core, folder, monkeypatch):
    core.provide(BaseTrials, Mock())
    recipe = ProjectRecipe(check="make test")
    monkeypatch.setattr(question, "read_question", lambda *_, **__: ProjectQuestion(folder, recipe, recipe))
    monkeypatch.setattr(question, "save_answer", lambda *_, **__: [])
    monkeypatch.setattr("sot_tui.git.working_copy.isolation.predict_refusal", lambda *_: "")

    async def answer(place, given):
        return (await commands._answer_project_question(core.context, AnswerProjectQuestion(place, given))).succeeded

    assert not await answer("relative", recipe)
    assert await answer(folder, recipe)
    monkeypatch.setattr(question, "save_answer", raise_disk_error)
    assert not await answer(folder, ProjectRecipe(check="other"))
    core.get(BaseTrials).start.assert_not_called()
    core.get(CheckService).note_project_change.assert_called_once()
    monkeypatch.setattr(question, "read_question", raise_disk_error)
    assert "disk error" in repr(await commands._read_project_question(core.context, ReadProjectQuestion(folder)))


async def test_sweep_ends_the_review_of_a_removed_worktree(core, folder):
    store = ReviewStore(os.environ, folder)
    store.save_comment(ReviewComment("1", text="Delivered", sent="p1"))
    replace_worktree(folder)
    core.provide(status.GitStatusService, Mock(pool=core.pool, watched=AsyncMock()))
    with pytest.raises(EOFError):
        await reviews.ReviewService(core).end_reviews_of_removed_worktrees(Mock(side_effect=EOFError))
    assert store.load_comments().comments == ()
