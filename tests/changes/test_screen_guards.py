"""What the review's screen refuses, asks first and saves. Each test opens it once and tries many things."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from sot_tui.base.git.check import Hunk, PassEvidence, UntestedSearch
from sot_tui.engine.client import (
    CommandOutcome,
    DiffResult,
    FileLinesResult,
    LoadReview,
    MarkChangesReviewed,
    ReadDiff,
    ReadFileLinesForDiff,
    SavedCodeReview,
    SaveReviewComment,
    SendPrompt,
    SendPromptResult,
)
from sot_tui.fleet.status.reviews import DONE, AgentReview
from sot_tui.screens.changes import editor_command, screen as screen_module
from sot_tui.screens.changes.diff_view import DiffScreenRow
from sot_tui.screens.changes.review_pass import ReviewPass
from sot_tui.screens.changes.screen import ChangesScreen
from sot_tui.screens.list import accepted
from sot_tui.screens.window_state import WindowState
from sot_tui.work import diff
from tests.changes.test_comment_guards import AGENT, FINDING, FOLDER, OWN, list_saved, make_diff, make_scene
from tests.support.screens.scenes import open_scene

pytestmark = pytest.mark.guard

LONG = FINDING._replace(author="Co\x1bdex", text="Wrong\n" * 40, blob="new")
SHORT = LONG._replace(id="3", text="Odd", quote="-vat = 19")
UNTESTED = PassEvidence(search=UntestedSearch(False, (Hunk("tax.py", 0, 1, 0, 1),)))


class Review:
    def __init__(self, opened):
        self.opened, self.state, self.scene = opened, opened.app.window_state, opened.engine
        self.screen = ChangesScreen(self.state, self.line, ReviewPass(self.state, [self.line], lambda _: None))

    @property
    def line(self):
        return self.state.find_agent_list_entry(AGENT)

    @property
    def texts(self):
        return [comment.text for comment in self.screen.comments.by_id.values()]

    async def act(self, name):
        """Run an action, and return the message that it leaves."""
        self.state.last_outcome = None
        await self.screen.action_act(name)
        await self.opened.pilot.pause()
        return self.state.last_outcome.sentence if self.state.last_outcome else ""

    async def show(self, **fields):
        self.scene.show(self.scene.fleet._replace(**fields))
        self.screen.refresh_from_agent_snapshot()
        await self.opened.pilot.pause()

    def go_to(self, comment):
        self.screen.diff.move_cursor(self.screen.diff.find_screen_rows_of_comment(comment.id)[0])


@asynccontextmanager
async def open_review(scene):
    async with open_scene(scene, (60, 20)) as opened:
        review = Review(opened)
        await opened.app.push_screen(review.screen)
        await opened.until(lambda: len(scene.commands_of_type(ReadDiff)) > 1)
        yield review


async def test_comments_are_saved_as_they_are_typed_deleted_only_when_confirmed_and_sent_once(monkeypatch):
    async def send(_command):
        await may_answer.wait()
        return SendPromptResult(True, id="p1")

    scene, may_answer = make_scene(monkeypatch), asyncio.Event()
    own = OWN._replace(text="Why\x1b?", blob="new")
    scene.answers |= {LoadReview: SavedCodeReview((own,)), SendPrompt: send}
    async with open_review(scene) as review:
        screen, app, editor = review.screen, review.opened.app, review.screen._editor
        await review.act("copy")
        assert app.clipboard.endswith("Why␛?")
        review.go_to(own)
        await review.act("delete")
        await review.opened.until(lambda: app.screen is not screen)
        app.screen.dismiss(0)
        await review.opened.until(lambda: app.screen is screen)
        await review.act("comment")
        editor.field.insert("!", editor.field.document.end)
        await review.opened.until(lambda: list_saved(scene)[-1].text == "Why␛?!")
        screen.set_focus(screen.diff)
        await review.opened.pilot.pause()
        assert not editor.editing_id

        accepted.accept(review.state, review.line, scene.fleet.git[FOLDER])
        scene.commands.clear()
        await review.act("send")
        assert scene.commands_of_type(MarkChangesReviewed), "the next look shows what the comments have changed"
        assert (await review.act("send"), accepted.list_accepted(review.state)) == ("Your comments are being sent", [])
        may_answer.set()
        await screen.comments.send_task
        assert (await review.act("send")).startswith("No comment is ready")

        review.go_to(own)
        await review.act("comment")
        assert editor.editing_id != own.id, "a sent comment stays as it is"
        screen.action_typed("accept")
        assert review.texts == ["Why␛?!"]
        screen.diff.move_cursor(1)
        await review.act("comment")
        editor.field.insert("Half")
        screen.action_typed("back")
        assert (review.texts[-1], screen.comments.comments_ready_to_send) == ("Half", [])
        screen.comments.by_id.popitem()
        screen.diff.move_cursor(2)
        await review.act("comment")
        scene.answers[SaveReviewComment] = CommandOutcome(False, "no answer")
        editor.field.insert("More")
        screen.action_typed("accept")
        await review.opened.pilot.pause()
        del scene.answers[SaveReviewComment]
        scene.commands.clear()
        assert (await review.act("back")).startswith("1 comment for")
        await review.opened.until(lambda: not screen.is_attached)
        assert [(comment.text, comment.draft) for comment in list_saved(scene)] == [("More", False)]


async def test_review_follows_the_work_and_refuses_what_it_cannot_do(monkeypatch):
    scene = make_scene(monkeypatch)
    status, check = scene.fleet.git[FOLDER], scene.fleet.checks[AGENT]
    scene.answers |= {ReadDiff: make_diff(status, ""), LoadReview: SavedCodeReview((SHORT, LONG))}
    monkeypatch.setattr(editor_command, "open_line_at_cursor", lambda *_: asyncio.sleep(0))
    async with open_review(scene) as review:
        screen, view = review.screen, review.screen.diff
        review.go_to(SHORT)
        await review.opened.pilot.pause()
        assert "Co␛dex" in review.opened.screen_text()
        await review.act("fold")
        review.go_to(LONG)
        await review.act("comment")
        assert (screen._editor.editing_id, screen.comments.comments_ready_to_send) == (
            "",
            [SHORT._replace(draft=False)],
        )
        scene.answers[LoadReview] = SavedCodeReview((SHORT._replace(id="4", text="New"),))
        await review.show(reviews={FOLDER: AgentReview("r1", DONE)})
        assert review.texts == ["New", "Odd"]
        assert "was not read" in await review.act("mark")
        view.move_cursor(0)
        assert "Select lines" in await review.act("comment")
        view.range_from = DiffScreenRow(1, 0)
        view.move_cursor(1)
        assert not view.selected_code_rows(), "a range lies in one file"
        view.range_from, view.rows["tax.py"][0] = None, diff.DiffLine(diff.FOLD, "", 1, 1, 1)
        scene.answers[ReadFileLinesForDiff] = FileLinesResult(fault="no answer")
        assert (await review.act("fold")).startswith("Those lines could not be read")

        assert await review.act("untested") == "No change is known to be untested"
        screen.comments.by_id.clear()
        newer = status._replace(version="second", at=status.at + 1)
        scene.answers[ReadDiff] = make_diff(newer)
        await review.show(checks={AGENT: check._replace(evidence=UNTESTED)}, git={FOLDER: newer})
        assert screen._diffs.shown.version.tree == "second"
        assert [(await review.act("untested"))[:7] for _ in range(2)] == ["Added 1", "Added 0"]
        await review.act("open_editor")
        assert {command.version.tree for command in scene.commands_of_type(MarkChangesReviewed)} == {"tax"}

        review.state.marked.add(review.line.identity)
        await review.act("accept_task")
        assert (review.line.mark.accepted, review.state.marked) == ("second", set())
        monkeypatch.setattr(screen_module, "can_write_to", lambda _: False)
        assert "cannot get messages" in await review.act("send")
        review.state.machine = "atlas"
        assert "is on atlas" in screen.explain_why_action_unavailable("open_editor")
        review.state.machine = ""
        scene.answers[ReadDiff] = DiffResult(newer, fault="bad object")
        await review.act("reload")
        assert "have not been read" in await review.act("accept_task")
        assert await review.act("comment") == "There are no changes here"
        await review.show(rows={}, agents={}, sessions={})
        assert "Only a finished task" in await review.act("accept_task")
        assert "no longer in the list" in await review.act("merge")


async def test_pass_skips_tasks_that_are_accepted_or_have_nothing_left_to_merge(monkeypatch):
    scene = make_scene(monkeypatch, "b", "c")
    state = WindowState(scene)
    first, second, third = lines = [state.find_agent_list_entry(f"row:shop-wt-{name}") for name in ("tax", "b", "c")]
    review_pass = ReviewPass(state, lines, lambda _: None)
    accepted.accept(state, first, scene.fleet.git[FOLDER])
    scene.show(scene.fleet._replace(git={key: git for key, git in scene.fleet.git.items() if key != second.folder}))
    assert review_pass.find_next(first.identity).identity == third.identity
