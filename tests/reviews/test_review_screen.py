"""The changes screen, on a real engine and repository, and on a scripted engine."""

import asyncio
import json
import os
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from sot_tui.base import json_values, paths
from sot_tui.comm import cursor
from sot_tui.engine.client import (
    AcceptTask,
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
from sot_tui.git import diff
from sot_tui.git.checks.results import Hunk, PassEvidence, UntestedSearch
from sot_tui.screens.list import accepted
from sot_tui.screens.reviews import availability, editor_command
from sot_tui.screens.reviews.diff_view import DiffScreenRow
from sot_tui.screens.reviews.review_pass import ReviewPass
from sot_tui.screens.reviews.screen import ChangesScreen
from tests.reviews.repos import CODE, commit, open_review, wait_for_texts
from tests.reviews.review_scene import AGENT, FINDING, FOLDER, OWN, list_saved, make_diff, make_scene
from tests.support.screens.real_engine import joined_dashboard, put_entries
from tests.support.screens.scenes import open_scene

CHANGED = CODE.replace("= 20\n", "= twenty()\nextra = '[b]\x1b[2J'\n")
LONG = FINDING.replace(author="Co\x1bdex", text="Wrong\n" * 40, blob="new")
SHORT = LONG.replace(id="3", text="Odd", quote="-vat = 19")
UNTESTED = PassEvidence(search=UntestedSearch(False, (Hunk("tax.py", 0, 1, 0, 1),)))


async def test_comments_are_sent_as_one_message_that_quotes_the_code_and_is_shown_as_read(comm_home, repo):
    commit(repo, cart=CHANGED)
    async with open_review(comm_home, repo) as opened:
        await wait_for_texts(opened, "16 unchanged lines", "'[b]␛[2J'")
        await opened.pilot.press("c", "q", "enter", "j", "V", "j", "c", "a", "alt+enter", "b", "enter")
        await opened.pilot.press("j", "c", "x", "escape", "ctrl+s")
        await wait_for_texts(opened, "lines 20-21 · Delivered, not read yet", "line 22 · Draft")
        (line,) = Path(opened.home.inbox_path("shop")).read_bytes().splitlines()
        assert json.loads(line)["msg"].split("\n\n")[1:] == [
            "cart.py:20 (in the old file)\n> -value_20 = 20\nq",
            "cart.py:20-21\n> +value_20 = twenty()\n> +extra = '[b]␛[2J'\na\nb",
        ]
        Path(opened.home.cursor_path("shop")).write_text(cursor.format_cursor(1, line))
        await wait_for_texts(opened, "lines 20-21 · Delivered, read")


async def test_file_mention_in_a_comment_is_completed_and_esc_closes_only_the_list(comm_home, repo):
    commit(repo, cart=CHANGED)
    async with open_review(comm_home, repo, (80, 24)) as opened:
        await wait_for_texts(opened, "16 unchanged lines")
        await opened.pilot.press("c", *"@c")
        await wait_for_texts(opened, "▌@cart.py")
        await opened.pilot.press("escape", "a")
        await wait_for_texts(opened, "▌@cart.py")
        await opened.pilot.press("tab", *"too", "enter")
        await wait_for_texts(opened, "Not sent yet", "@cart.py too")


async def test_comment_is_kept_if_the_window_closes_or_the_send_fails(comm_home, repo):
    commit(repo, cart=CHANGED)
    async with open_review(comm_home, repo, (50, 20)) as opened:
        await opened.pilot.press("j", "c", *"Why")
    (kept,) = Path(paths.tui_state_folder(os.environ)).glob("reviews/*/[0-9]*.json")
    kept.with_name("1.json").write_text("{")
    async with open_review(comm_home, repo) as opened:
        await wait_for_texts(opened, "No new changes since you last looked", "line 20 · Draft", "Why")
        assert "1.json" in opened.app.dashboard.last_outcome.message
        put_entries(comm_home, shop={"root": str(repo), "last_seen": "2020-01-01T00:00:00Z"})
        await opened.pilot.press("tab")
        await wait_for_texts(opened, "line 20 · Draft")
        await opened.pilot.press("j", "c", "ctrl+s")
        await opened.until(lambda: "Your comments are kept" in opened.app.dashboard.last_outcome.message)
        await wait_for_texts(opened, "line 20 · Not sent yet")
        await opened.app.screen.open_task.comments.save_pending_comments()
        await opened.pilot.press("M")
        await wait_for_texts(opened, "Merge work into main", "1 comment of yours not sent yet")
    assert kept.with_name("1.json").read_text() == "{"


async def test_clicks_open_folds_and_a_long_file_is_shown_to_its_end(comm_home, repo):
    commit(repo, cart=CHANGED, long="x\n" * 49_999 + "项" * 60 + " the_end\n")
    async with open_review(comm_home, repo, (80, 24)) as opened:
        screen = opened.app.screen
        await opened.click_list_line(screen.diff, "2")
        await wait_for_texts(opened, "value_1 = 1")
        await opened.click_list_line(screen.files, "file:1")
        await wait_for_texts(opened, "long.py  new")
        await opened.pilot.press("right", "G")
        await wait_for_texts(opened, "50000 +", "the_end")
        await opened.pilot.click("#changes-views", offset=(opened.widget_text("#changes-views").index("Not") + 2, 0))
        await wait_for_texts(opened, "Everything is committed")
        await opened.pilot.press("c", "o", "enter", "V", "D", "]")
        assert opened.app.dashboard.last_outcome.message == "There are no changes here"


async def test_git_status_is_read_at_a_turn_end_a_git_change_or_a_selection(comm_home, repo):
    put_entries(comm_home, shop={"root": str(repo), "state": "working"}, zoo={"state": "idle"})
    async with joined_dashboard(comm_home, (200, 50), reads_git=True) as opened:
        opened.nav.select("shop")
        await wait_for_texts(opened, "work · no changes")
        (repo / "one.py").write_text("1\n")
        put_entries(comm_home, shop={"root": str(repo), "state": "idle"})
        await wait_for_texts(opened, "1 file changed +1", "not committed", "one.py")
        assert "+1" in opened.line_of("shop")
        (repo / "two.py").write_text("2\n")
        await opened.pilot.press("j", "k")
        await wait_for_texts(opened, "2 files changed +2")
        await opened.pilot.press("f")
        await wait_for_texts(opened, "two.py  new")
        commit(repo, three="3\n")
        await wait_for_texts(opened, "1 ahead of main · all committed", "three.py  new")


@pytest.mark.parametrize(
    ("editor", "viewer", "words"),
    [
        ("vim", "", ["vim", "+7", "FILE"]),
        ("code -w", "", ["code", "-w", "--goto", "FILE:7"]),
        ("vim", "lazygit", ["lazygit"]),
        ("vim", "show {base} {file}", ["show", "abc", "FILE"]),
    ],
)
def test_file_name_stays_one_argument_when_opened_in_another_program(tmp_path, editor, viewer, words):
    file = tmp_path / "$(x) {line}'"
    file.touch()
    found = editor_command.build_open_in_editor_command(
        editor, viewer, file=str(file), line="7", base="abc", folder="/"
    )
    assert found == [word.replace("FILE", str(file)) for word in words]


class JsonClient:
    """An engine's client as another machine has it: every command and result crosses as JSON text."""

    def __init__(self, engine):
        self._engine = engine
        self.now = engine.now
        self.is_lost = False
        self.subscribe_to_changes = engine.subscribe_to_changes

    @property
    def fleet(self):
        return self._engine.fleet

    async def run_command(self, command):
        def cross(kind, value):
            return json_values.decode_value(kind, json.loads(json.dumps(json_values.encode_value(value))))

        if self.is_lost:
            return command.build_refusal("atlas is offline")
        return cross(command.spec.result, await self._engine.run_command(cross(type(command), command)))


async def test_screen_works_for_an_agent_on_another_machine_and_survives_an_outage(comm_home, repo):
    commit(repo, cart=CHANGED)
    put_entries(comm_home, shop={"root": str(repo), "state": "idle"})
    async with joined_dashboard(comm_home, (120, 40)) as opened:
        client = JsonClient(opened.engine)
        window = opened.app.machine_state
        line = window.dashboard.add_machine("atlas", client).find_agent_list_entry("shop")
        screen = ChangesScreen(window, line, ReviewPass(window, list, lambda _: None, lambda *_: None))
        await opened.app.push_screen(screen)
        await wait_for_texts(opened, "twenty()")
        await opened.click_list_line(screen.diff, "2")
        await wait_for_texts(opened, "value_1 = 1")
        await opened.pilot.press("o")
        await wait_for_texts(opened, "That file is on atlas")
        await screen.open_task.comments.save_pending_comments()
        client.is_lost = True
        await opened.pilot.press("R")
        await wait_for_texts(opened, "could not be read: atlas is offline", "twenty()")
        await opened.pilot.press("c", *"Why", "enter")
        await wait_for_texts(opened, "Not saved: atlas is offline")
        client.is_lost = False
        await screen.open_task.comments.save_pending_comments()
        assert [comment.text for comment in (await client.run_command(LoadReview(str(repo)))).comments] == ["Why"]


class ScriptedReview:
    def __init__(self, opened):
        self.opened = opened
        self.state = opened.app.machine_state
        self.scene = opened.engine
        self.screen = ChangesScreen(
            self.state, self.line, ReviewPass(self.state, lambda: [AGENT], lambda _: None, lambda *_: None)
        )

    @property
    def line(self):
        return self.state.find_agent_list_entry(AGENT)

    @property
    def texts(self):
        return [comment.text for comment in self.screen.open_task.comments.by_id.values()]

    async def act(self, name):
        """Run an action, and return the message that it leaves."""
        self.state.dashboard.last_outcome = None
        await self.screen.action_act(name)
        await self.opened.pilot.pause()
        return self.state.dashboard.last_outcome.message if self.state.dashboard.last_outcome else ""

    async def show(self, **fields):
        self.scene.show(self.scene.fleet.replace(**fields))
        self.screen.refresh_from_agent_snapshot()
        await self.opened.pilot.pause()

    def go_to(self, comment):
        self.screen.diff.move_cursor(self.screen.diff.find_screen_rows_of_comment(comment.id)[0])


@asynccontextmanager
async def open_scripted_review(scene):
    async with open_scene(scene, (60, 20)) as opened:
        review = ScriptedReview(opened)
        await opened.app.push_screen(review.screen)
        await opened.until(lambda: len(scene.commands_of_type(ReadDiff)) > 1)
        yield review


@pytest.mark.guard
async def test_comments_are_saved_as_they_are_typed_deleted_only_when_confirmed_and_sent_once(monkeypatch):
    async def send(_command):
        await may_answer.wait()
        return SendPromptResult(True, id="p1")

    scene = make_scene(monkeypatch)
    may_answer = asyncio.Event()
    own = OWN.replace(text="Why\x1b?", blob="new")
    scene.answers |= {LoadReview: SavedCodeReview((own,)), SendPrompt: send}
    async with open_scripted_review(scene) as review:
        screen = review.screen
        app = review.opened.app
        editor = review.screen.open_task.editor
        monkeypatch.setattr(screen.open_task.decisions, "go_on", lambda *_: None)  # stay after sending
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
        assert (await review.act("send"), accepted.list_accepted(review.state.dashboard)) == (
            "Your comments are being sent",
            [],
        )
        may_answer.set()
        await screen.open_task.comments.send_task
        assert (await review.act("send")).startswith("No comment is ready")

        review.go_to(own)
        await review.act("comment")
        assert editor.editing_id != own.id, "a sent comment stays as it is"
        screen.action_typed("accept")
        assert review.texts == ["Why␛?!"]
        screen.diff.move_cursor(len(screen.diff.page) + 1)
        await review.act("comment")
        editor.field.insert("Half")
        screen.action_typed("back")
        assert (review.texts[-1], screen.open_task.comments.comments_ready_to_send) == ("Half", [])
        screen.open_task.comments.by_id.popitem()
        screen.diff.move_cursor(len(screen.diff.page) + 2)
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


@pytest.mark.guard
async def test_review_follows_the_work_and_refuses_what_it_cannot_do(monkeypatch):
    scene = make_scene(monkeypatch)
    status = scene.fleet.git[FOLDER]
    check = scene.fleet.checks[AGENT]
    scene.answers |= {ReadDiff: make_diff(status, ""), LoadReview: SavedCodeReview((SHORT, LONG))}
    monkeypatch.setattr(editor_command, "open_line_at_cursor", lambda *_: asyncio.sleep(0))
    async with open_scripted_review(scene) as review:
        screen = review.screen
        view = review.screen.diff
        monkeypatch.setattr(screen.open_task.decisions, "go_on", lambda *_: None)  # stay after accepting
        review.go_to(SHORT)
        await review.opened.pilot.pause()
        assert "Co␛dex" in review.opened.screen_text()
        await review.act("fold")
        review.go_to(LONG)
        await review.act("comment")
        assert (screen.open_task.editor.editing_id, screen.open_task.comments.comments_ready_to_send) == (
            "",
            [SHORT.replace(draft=False)],
        )
        scene.answers[LoadReview] = SavedCodeReview((SHORT.replace(id="4", text="New"),))
        await review.show(reviews={FOLDER: AgentReview("r1", DONE)})
        assert review.texts == ["New", "Odd"]
        assert "was not read" in await review.act("mark")
        view.move_cursor(len(view.page))
        assert "Select lines" in await review.act("comment")
        view.range_from = DiffScreenRow(1, 0)
        view.move_cursor(len(view.page) + 1)
        assert not view.selected_code_rows(), "a range lies in one file"
        view.range_from = None
        view.rows["tax.py"][0] = diff.DiffLine(diff.FOLD, "", 1, 1, 1)
        scene.answers[ReadFileLinesForDiff] = FileLinesResult(error="no answer")
        assert (await review.act("fold")).startswith("Those lines could not be read")

        assert await review.act("untested") == "No change is known to be untested"
        screen.open_task.comments.by_id.clear()
        newer = status.replace(version="second", contents="second", at=status.at + 1)
        scene.answers[ReadDiff] = make_diff(newer)
        await review.show(checks={AGENT: check.replace(evidence=UNTESTED)}, git={FOLDER: newer})
        assert screen.open_task.diffs.shown.version.tree == "second"
        assert [(await review.act("untested"))[:7] for _ in range(2)] == ["Added 1", "Added 0"]
        await review.act("open_editor")
        assert {command.version.tree for command in scene.commands_of_type(MarkChangesReviewed)} == {"tax"}

        await review.act("accept_task")
        assert [command.version for command in scene.commands_of_type(AcceptTask)] == ["second"]
        monkeypatch.setattr(availability, "explain_why_cannot_write_to", lambda _: "It cannot get messages")
        assert "cannot get messages" in await review.act("send")
        review.state.name = "atlas"
        assert "is on atlas" in screen.explain_why_action_unavailable("open_editor")
        review.state.name = ""
        scene.answers[ReadDiff] = DiffResult(newer, error="bad object")
        await review.act("reload")
        assert "have not been read" in await review.act("accept_task")
        assert await review.act("comment") == "There are no changes here"
        await review.show(rows={}, registry_entries={}, sessions={})
        assert "no longer in the list" in await review.act("accept_task")
        assert "no longer in the list" in await review.act("merge")
