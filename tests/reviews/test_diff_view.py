"""Loading, reloading and drawing the diff of a review, and when it counts as seen. No screen is opened."""

import asyncio
from types import SimpleNamespace

import pytest

from sot_tui.base.errors import UnreadableError
from sot_tui.engine.client import (
    DiffResult,
    FileLinesResult,
    LoadReview,
    MarkChangesReviewed,
    ReadDiff,
    ReadFileLinesForDiff,
    SavedCodeReview,
)
from sot_tui.fleet.status.reviews import FAILED, AgentReview
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.git import diff
from sot_tui.git.checks.results import Hunk
from sot_tui.git.reviews.values import DiffRange, FileDiff
from sot_tui.git.status import ChangedFile, GitStatus
from sot_tui.screens.reviews.diff_view import DiffScreenRow, DiffView
from sot_tui.screens.reviews.editor_command import build_open_in_editor_command
from sot_tui.screens.reviews.file_list import ChangedFileList
from sot_tui.screens.reviews.findings import FindingTriage
from sot_tui.screens.reviews.folding import DiffFolding
from sot_tui.screens.reviews.loading import DiffLoader
from sot_tui.screens.reviews.reloading import DiffReloader
from tests.reviews.review_scene import AGENT, FINDING, FOLDER, OWN, list_saved, make_diff, review
from tests.support.simulated_engine import settle

__all__ = ["review"]
pytestmark = pytest.mark.guard


async def test_old_diff_is_not_shown_as_current_when_git_fails(review):
    loader = DiffLoader(review.scene, FOLDER)
    current = await loader.load_diff()
    review.scene.answers[ReadDiff] = DiffResult(current.status, error="bad object")
    review.scene.answers[ReadFileLinesForDiff] = FileLinesResult(error="bad object")
    assert "bad object" in (await loader.load_diff(current=current)).diff.note
    with pytest.raises(UnreadableError):
        await loader.load_file_lines("new", 0, 0)


class Screen:
    """Stands for the review's screen and its widgets around a real `DiffReloader`."""

    def __init__(self, review):
        self.machine_state = review.state
        self.comments = review.comments
        self.scene = review.scene
        self.editor = self.diff = self
        self.findings = FindingTriage(self.comments, self, None)
        self.editing_id = ""
        self.range_from = None
        self.untested = ()
        self.workers = []
        self.refresh_on_clock_tick = self.refresh_from_agent_snapshot = lambda: None
        self.loader = DiffLoader(self.scene, FOLDER)
        folding = SimpleNamespace(show_diff=lambda _: None)
        self.diffs = DiffReloader(
            self, SimpleNamespace(key=AGENT, find_diff=lambda *_: None), self.loader, self, folding
        )

    def run_worker(self, run, **_):
        self.workers.append(asyncio.create_task(run()))

    def close_editor(self, _action):
        self.editing_id = ""

    async def open(self):
        self.diffs.show_diff(await self.diffs.initial_load)
        await self.wait()
        return self

    async def wait(self):
        await asyncio.gather(*self.workers)
        await settle()
        return self.diffs.shown.version.tree

    async def change_files(self, version, result=None):
        status = self.scene.fleet.git[FOLDER].replace(version=version, at=self.diffs.shown.status.at + 1)
        self.scene.answers[ReadDiff] = result or make_diff(status)
        self.scene.show(self.scene.fleet.replace(git={FOLDER: status}))
        self.diffs.follow_git_status()
        return await self.wait()

    @property
    def seen(self):
        return [command.version.tree for command in self.scene.commands_of_type(MarkChangesReviewed)]


async def test_new_changes_are_shown_but_not_marked_as_seen_and_not_while_the_user_writes(review):
    screen = await Screen(review).open()
    assert (await screen.change_files("second"), screen.seen) == ("second", ["tax"])
    screen.editing_id = "1"
    reads = len(review.scene.commands_of_type(ReadDiff))
    assert (await screen.change_files("third"), len(review.scene.commands_of_type(ReadDiff))) == ("second", reads)
    screen.diffs.action_reload()
    assert (await screen.wait(), screen.editing_id) == ("second", "1")
    screen.diffs.action_next_view("3")
    assert (await screen.wait(), screen.editing_id, screen.seen) == ("third", "", ["tax"])


async def test_diff_counts_as_seen_when_the_user_reloads_it_unchanged(review):
    screen = await Screen(review).open()
    await screen.change_files("second")
    review.scene.answers[ReadDiff] = DiffResult(screen.diffs.shown.status, screen.diffs.shown.version)
    screen.diffs.action_reload()
    assert (await screen.wait(), screen.seen) == ("second", ["tax", "second"])


async def test_reload_finds_stored_comments_that_could_not_be_read_at_first(review):
    review.scene.answers[ReadDiff] = DiffResult(error="no answer")
    screen = await Screen(review).open()
    review.scene.answers[LoadReview] = SavedCodeReview((OWN,))
    screen.diffs.action_reload()
    assert (await screen.wait(), review.comments.by_id) == ("", {"1": OWN})


async def test_shown_diff_and_its_tab_stay_if_it_cannot_be_read_again(review):
    screen = await Screen(review).open()
    for _ in range(2):
        assert await screen.change_files("second", DiffResult(error="no answer")) == "tax"
    assert len(review.scene.commands_of_type(ReadDiff)) == 2
    screen.diffs.action_next_view()
    assert (await screen.wait(), screen.loader.range) == ("tax", DiffRange.SINCE_SEEN)
    assert "could not be read: no answer" in review.state.dashboard.last_outcome.message


async def test_review_that_can_read_nothing_says_so_and_marks_nothing_as_seen(review):
    review.scene.answers |= {
        ReadDiff: DiffResult(GitStatus(), error="no answer"),
        LoadReview: SavedCodeReview(error="x"),
    }
    screen = await Screen(review).open()
    assert ("could not be read" in screen.diffs.shown.diff.note, screen.seen) == (True, [])
    assert "Comments could not be read" in review.state.dashboard.last_outcome.message


@pytest.mark.parametrize(("role", "writes"), [(EngineRole.HOST, 1), (EngineRole.READ_ONLY, 0)])
async def test_review_opens_on_all_changes_for_a_finding_and_writes_only_if_it_may(review, role, writes):
    review.scene.show(review.scene.fleet.replace(role=role))
    review.scene.answers[LoadReview] = SavedCodeReview((FINDING.replace(blob=""),))
    screen = await Screen(review).open()
    assert (screen.loader.range, len(screen.seen), len(list_saved(review.scene))) == (
        DiffRange.SINCE_BASE,
        writes,
        writes,
    )


@pytest.mark.parametrize(("rows", "painted", "is_kept"), [([0, 1], 2, True), ([0, 1], 1, False), ([], 0, False)])
async def test_finding_is_kept_only_after_all_of_it_was_on_the_screen(review, rows, painted, is_kept):
    view = SimpleNamespace(find_screen_rows_of_comment=lambda _: rows, move_cursor=lambda *_: None)
    view.painted_comment_rows = {("2", part) for part in range(painted)}
    view.cursor_screen_row_index = 0
    view.screen_row_at_cursor = DiffScreenRow(0, 0, comment="2")
    review.comments.merge_stored([FINDING])
    triage = FindingTriage(review.comments, view, lambda: None)
    triage.toggle_kept(triage.at_cursor)
    assert len(review.comments.comments_ready_to_send) == is_kept
    review.comments.by_id["2"] = FINDING.replace(sent="prompt:p1")
    assert triage.at_cursor is None


async def test_failed_review_is_reported_above_the_diff(review):
    failed = AgentReview("r1", FAILED, error="no answer")
    assert FindingTriage(review.comments, None, None).describe(failed, GitStatus(), None) == "Not reviewed: no answer"


async def test_viewed_or_folded_file_is_shown_again_after_it_changes(review):
    view = SimpleNamespace(collapsed=set())
    folding = DiffFolding(view, review.comments, lambda: None)
    folding.files = make_diff(GitStatus()).diff.files
    review.comments.viewed = {"f1"}
    folding.toggle_file(0)
    folding.apply()
    assert view.collapsed == {"tax.py"}
    folding.files = make_diff(GitStatus(), "f2").diff.files
    folding.apply()
    assert (view.collapsed, view.labels) == (set(), {"tax.py": ""})


HOSTILE = "a\x1b[2J\u200bb"


async def test_diff_and_its_file_list_show_control_and_invisible_characters_as_symbols(review):
    def paint(lines, key):
        return "".join(span.text for span in lines._paint_row(key, 200, False))

    view = DiffView(None, lambda *_: [])
    files = ChangedFileList()
    file = ChangedFile(HOSTILE, "renamed", "x\x1b", old_path=HOSTILE)
    view.files = (file,)
    view.untested = [Hunk(HOSTILE, 0, 0, 0, 1)]
    view.rows = {HOSTILE: [diff.DiffLine(diff.NOTE, "x\x1b"), diff.DiffLine(diff.ADDED, HOSTILE, 0, 1)]}
    view.call_after_refresh = files.set_line_keys = lambda *_: None
    view.wrap_code(200)
    view.screen_rows = view._code_rows
    files.show_files_and_comments((FileDiff(file),), review.comments, "")
    header, note, code, listed = *(paint(view, key) for key in "123"), paint(files, "file:0")
    assert not {"\x1b", "\u200b"} & set(header + note + code + listed)
    assert (header.count("<U+200B>"), "<U+200B>" in code, "<U+200B>" in listed, code[0]) == (2, True, True, "┃")
    view.painted_comment_rows.add(("2", 0))
    view.wrap_code(40)
    assert not view.painted_comment_rows, "a narrower window has rows of a finding that were never shown"


def test_editor_gets_a_file_name_as_one_word_and_is_not_opened_on_a_deleted_file():
    values = {"file": "/src/a b; rm x", "line": "3"}
    assert build_open_in_editor_command("sh", "", **values)[1:] == ["+3", "/src/a b; rm x"]
    assert build_open_in_editor_command("sh", "", is_deleted=True, **values) == "That file no longer exists"
    assert isinstance(build_open_in_editor_command("sh '", "", **values), str)
