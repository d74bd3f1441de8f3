"""The round: every task that waits is in it, reads as one page, and is decided there."""

import asyncio
from contextlib import asynccontextmanager

import pytest
from textual._xterm_parser import XTermParser

from sot_tui.base.task_text import CONTEXT_START
from sot_tui.engine.client import (
    AcceptTask,
    AnswerDialog,
    CheckOutput,
    DiffResult,
    DiscardPreview,
    FileLinesResult,
    LoadReview,
    MergeOutputTail,
    PlanDiscard,
    ReadCheckOutput,
    ReadDiff,
    ReadFileLinesForDiff,
    ReadMergeOutput,
    RejectTask,
    ReopenTask,
    SavedCodeReview,
    SaveReviewComment,
    SendPrompt,
    SendPromptResult,
)
from sot_tui.fleet.lifecycle.records import StartedTask
from sot_tui.fleet.merges import MergeQueueEntry, MergeState
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.prompts import PromptQueue, QueuedPrompt
from sot_tui.git.checks.results import CheckState, CheckStep, TurnEnd
from sot_tui.git.decisions.values import Decision
from sot_tui.git.reviews.values import ReviewDiff, ReviewedVersion
from sot_tui.git.status import PredictedConflict
from sot_tui.screens.results.page import PagePart, lay_out_page
from sot_tui.screens.reviews import screen as review_screen
from tests.reviews.repos import commit, review_folder, wait_for_texts
from tests.reviews.review_scene import make_diff
from tests.support.screens.night import Night, find_folder
from tests.support.screens.scenes import open_scene, press


class Morning(Night):
    """Tasks that are called `Task NAME`, on an engine that has a diff for each."""

    def __init__(self, **activities):
        super().__init__([(name, f"Task {name}", activity, "") for name, activity in activities.items()])
        self.statuses = dict(self.fleet.git)
        self.unchanged = set()
        self.answers |= {
            ReadDiff: self._read_diff,
            LoadReview: SavedCodeReview(),
            ReadFileLinesForDiff: FileLinesResult(("vat = 20",)),
            ReadCheckOutput: CheckOutput("pytest", "", ("1 failed",), "Please fix it"),
        }

    async def _read_diff(self, command):
        status = self.statuses[command.folder]
        self.show(self.fleet.replace(git={**self.fleet.git, command.folder: status}))
        if command.folder in self.unchanged:
            return DiffResult(status, ReviewedVersion(status.version), ReviewDiff())
        return make_diff(status)

    def get_status(self, folder):
        return self.statuses[folder]

    def change_check(self, name, **fields):
        key = f"row:shop-wt-{name}"
        self.show(self.fleet.replace(checks={**self.fleet.checks, key: self.fleet.checks[key].replace(**fields)}))

    def change_nothing(self, name):
        folder = find_folder(name)
        check = self.fleet.checks[f"row:shop-wt-{name}"]
        self.unchanged.add(folder)
        self.statuses[folder] = self.statuses[folder].replace(can_merge=False, totals=None, largest_files=())
        self.show(self.fleet.replace(git={**self.fleet.git, folder: self.statuses[folder]}))
        self.change_check(name, state=CheckState.NO_CHANGES, doubts=check.doubts.replace(is_untouched=True))

    @property
    def prompts(self):
        return [command.text for command in self.commands_of_type(SendPrompt)]


@asynccontextmanager
async def open_round(scene, size=(120, 40)):
    async with open_scene(scene, size) as opened:
        await press(opened, "f")
        yield opened


async def expect_title(opened, start, progress=""):
    def is_shown():
        title = opened.widget_text("#changes-title").strip()
        return title.startswith(start) and title.endswith(progress)

    await opened.until(is_shown, f"{start} {progress}")


def flatten(opened):
    return " ".join(opened.screen_text().split())


async def test_every_decision_opens_the_next_task_and_the_end_sums_them_up():
    scene = Morning(
        good="+ Done", idle="+ Right", bad="+ Done", odd="+ Done", later="+ Done", red="! Done", ask="+ Which?"
    )
    scene.change_check("ask", turn_end=TurnEnd(0, "Which?", True))
    scene.change_nothing("idle")
    # Right after the dashboard has opened, git has not been asked about any folder.
    scene.show(scene.fleet.replace(git={}))
    async with open_round(scene) as opened:
        for title, progress, keys in (
            ("Task ask", "1 of 7", ("r", *"Both", "enter")),
            ("Task red", "2 of 7", ("E",)),
            ("Task good", "3 of 7", ("a",)),
            ("Task idle", "4 of 7", ("a",)),
            ("Task bad", "5 of 7", ("x",)),
            ("Task odd", "6 of 7", ("]", "c", *"Why", "ctrl+s")),
            ("Task later", "7 of 7", ("space",)),
        ):
            await expect_title(opened, title, progress)
            if keys == ("E",):
                await wait_for_texts(opened, "Output       $ pytest", "1 failed", "E send back")
            await press(opened, *keys)
        await expect_title(opened, "That was the last task")
        assert (
            "Accepted 1 task to merge, and 1 that changed nothing Sent back Task ask Task red Task odd "
            "Rejected Task bad Skipped Task later"
        ) in flatten(opened)
        assert "Press M to merge what you accepted" in flatten(opened)
        assert [text.split("\n")[-1] for text in scene.prompts] == ["Both", "Please fix it", "Why"]
        await press(opened, "x")
        assert (opened.widget_text("#message"), len(scene.commands_of_type(RejectTask))) == (
            "That was the last task",
            1,
        )

        scene.change_check("red", state=CheckState.PASSED, summary="")
        await wait_for_texts(opened, "Ready now", "Press space to read what is ready")
        await press(opened, "space")
        await expect_title(opened, "Task red", "8 of 8")
        await press(opened, "a", "space")
        await expect_title(opened, "Task later", "9 of 9")


async def test_marking_neither_accepts_a_task_nor_takes_an_acceptance_back():
    scene = Morning(tax="+ Done", vat="+ Done")
    async with open_round(scene) as opened:
        await expect_title(opened, "Task tax")
        await press(opened, "a", "escape")
        for name in ("tax", "vat"):
            opened.nav.select(f"row:shop-wt-{name}")
            await press(opened, "plus")
        await wait_for_texts(opened, "2 marked", "1 to review", "1 accepted")
        assert [line.title for line in opened.nav.selection.entries_to_merge] == ["Task tax"]
        assert len(scene.commands_of_type(AcceptTask)) == 1
        assert not scene.commands_of_type(ReopenTask)


async def test_comments_on_the_only_task_stay_in_view_once_sent():
    scene = Morning(tax="+ Done")
    async with open_round(scene) as opened:
        await wait_for_texts(opened, "vat = 20")
        await press(opened, "]", "c", *"Why", "ctrl+s")
        await wait_for_texts(opened, "1 comment", "Your comment on", "Why")
        await expect_title(opened, "Task tax")
        await press(opened, "space")
        await wait_for_texts(opened, "That was the last task", "Sent back")


@pytest.mark.parametrize("keys", [("r", *"Why", "enter"), ("]", "c", *"Why", "ctrl+s"), ("E",)], ids="-".join)
async def test_next_task_opens_once_a_prompt_is_queued_and_not_if_it_is_refused(keys):
    async def deliver_slowly(command):
        queue = PromptQueue((QueuedPrompt(command.id, command.text),))
        scene.show(scene.fleet.replace(queues={"row:shop-wt-red": queue}))
        await delivered.wait()
        return SendPromptResult(succeeded=True, id=command.id, delivered=True)

    scene = Morning(red="! Done", good="+ Done")
    delivered = asyncio.Event()
    scene.answers[SendPrompt] = SendPromptResult(succeeded=False, message="no room")
    async with open_round(scene) as opened:
        await wait_for_texts(opened, "vat = 20")
        await press(opened, *keys)
        await wait_for_texts(opened, "no room")
        await expect_title(opened, "Task red")

        scene.answers[SendPrompt] = deliver_slowly
        await press(opened, keys[-1])
        try:
            await expect_title(opened, "Task good")
            assert opened.widget_text("#message") == "Sending to “Task red” …"
        finally:
            delivered.set()
        await opened.until(lambda: opened.widget_text("#message").startswith("Sent"))


async def test_key_typed_while_a_failure_is_sent_does_not_accept_the_next_task():
    scene = Morning(red="! Done", good="+ Done")
    async with open_round(scene) as opened:
        await wait_for_texts(opened, "vat = 20", "E send back")
        for event in list(XTermParser().feed("Ea")):
            opened.app.post_message(event)
        await wait_for_texts(opened, "before this task was shown")
        await expect_title(opened, "Task good")
        assert scene.commands_of_type(AcceptTask) == []

        await press(opened, "a")
        await opened.until(lambda: scene.commands_of_type(AcceptTask))


@pytest.mark.shorten(review_screen, _SLOW_PAGE_SECS=0.1)
async def test_key_typed_while_a_page_loads_slowly_does_not_accept_it():
    async def read_slowly(command):
        if command.folder == find_folder("two"):
            await may_answer.wait()
        return await scene._read_diff(command)

    may_answer = asyncio.Event()
    scene = Morning(one="+ Done", two="+ Done")
    scene.answers[ReadDiff] = read_slowly
    async with open_round(scene) as opened:
        await wait_for_texts(opened, "vat = 20")
        for event in list(XTermParser().feed("aa")):
            opened.app.post_message(event)
        await wait_for_texts(opened, "Reading the changes")
        await asyncio.sleep(0.2)
        may_answer.set()
        await wait_for_texts(opened, "before this task was shown")
        assert len(scene.commands_of_type(AcceptTask)) == 1


async def test_next_task_has_the_same_screen_and_nothing_of_the_last():
    scene = Morning(one="+ Done", two="+ Done")
    scene.conversations["one"] = ["First", "Long\n\n" * 40]
    async with open_round(scene, (80, 24)) as opened:
        screen = opened.app.screen
        await wait_for_texts(opened, "Long")
        await press(opened, "]", "c", *"Why", "enter", "V", "/", *"vat", "enter", "a")
        await expect_title(opened, "Task two")
        await wait_for_texts(opened, "You asked", "vat = 20", "1 comment for “Task one” not sent yet")
        assert opened.app.screen is screen
        assert (screen.open_task.comments.by_id, screen.diff.range_from, screen.search.display) == ({}, None, False)
        await press(opened, "]", "c", *"How", "enter", "escape")
        saved = {command.comment.text: command.folder for command in scene.commands_of_type(SaveReviewComment)}
        assert (saved["Why"], saved["How"]) == (find_folder("one"), find_folder("two"))


async def test_x_in_the_list_rejects_a_planned_task_and_then_ends_it():
    scene = Morning(red="! Done", own="+ Done")
    scene.show(scene.fleet.replace(started_tasks={"row:shop-wt-red": StartedTask("task:red")}))
    scene.answers[PlanDiscard] = DiscardPreview()
    async with open_scene(scene, (200, 40)) as opened:
        await wait_for_texts(opened, "Needs you", "x reject")
        await press(opened, "x")
        await wait_for_texts(opened, "Rejected “Task red”", "x end")
        assert "Needs you" not in opened.screen_text()
        await press(opened, "x")
        await wait_for_texts(opened, "End “Task red”?")

        await press(opened, "escape")
        opened.nav.select("row:shop-wt-own")
        await press(opened, "x")
        await wait_for_texts(opened, "End “Task own”?")
        assert len(scene.commands_of_type(RejectTask)) == 1


async def test_list_says_what_each_check_waits_for_and_why_none_could_run():
    scene = Morning(one="+ Done", two="+ Done", three="+ Done", four="+ Done")
    scene.change_check("one", state=CheckState.CHECKING, step=CheckStep.BASE_TESTS)
    scene.change_check("two", state=CheckState.CHECKING, step=CheckStep.WAITING)
    for name in ("three", "four"):
        scene.change_check(name, state=CheckState.NOT_RUN, summary="The check was refused")
    async with open_scene(scene) as opened:
        await wait_for_texts(opened, "2 tasks could not be checked. The check was refused")
        assert "base's tests" in opened.line_of("row:shop-wt-one")
        assert "check waits" in opened.line_of("row:shop-wt-two")
        opened.nav.select("row:shop-wt-two")
        await wait_for_texts(opened, "waits in line")


async def test_checked_task_says_conflicts_only_of_its_base():
    scene = Morning(one="+ Done", two="+ Done")
    for name, branch in (("one", "wt/two"), ("two", "main")):
        conflicts = (PredictedConflict(branch, branch == "main", ("tax.py",), 1),)
        scene.statuses[find_folder(name)] = scene.statuses[find_folder(name)].replace(conflicts=conflicts)
    scene.show(scene.fleet.replace(git=dict(scene.statuses)))
    async with open_scene(scene, (80, 24)) as opened:
        assert "passed" in opened.line_of("row:shop-wt-one")
        assert "conflicts" in opened.line_of("row:shop-wt-two")
        await press(opened, "f")
        await wait_for_texts(opened, "with “Task two” in tax.py, if both are merged")


async def test_backspace_takes_back_a_rejection_or_an_acceptance():
    scene = Morning(one="+ Done", two="+ Done", three="+ Done")
    async with open_round(scene, (80, 24)) as opened:
        await press(opened, "a", "x")
        await expect_title(opened, "Task three", "3 of 3")
        await press(opened, "backspace")
        await expect_title(opened, "Task two", "2 of 3")
        await press(opened, "backspace")
        await expect_title(opened, "Task one", "1 of 3")
        await press(opened, "backspace")
        assert (opened.widget_text("#message"), scene.fleet.decisions) == ("There is nothing to undo", {})

        await press(opened, "x", "escape")
        opened.nav.select("row:shop-wt-one")
        await wait_for_texts(opened, "rejected", "reopen")
        await press(opened, "backspace")
        await opened.until(lambda: not scene.fleet.decisions)


@pytest.mark.slow
async def test_permission_is_answered_in_the_round():
    scene = Morning(good="+ Done", ask="? rm -r build")
    scene.show(scene.fleet.replace(started_tasks={"row:shop-wt-ask": StartedTask("task:ask")}))
    async with open_round(scene) as opened:
        await wait_for_texts(opened, "It waits for your answer: Run rm -r build?", "r answer")
        await press(opened, "a")
        assert opened.widget_text("#message") == "Only a finished task can be accepted"
        await press(opened, "r")
        await wait_for_texts(opened, "Do you want to proceed?")
        await opened.pilot.pause(1.2)  # an answer that follows its question at once is refused
        await press(opened, "1")
        await expect_title(opened, "Task good")
        assert len(scene.commands_of_type(AnswerDialog)) == 1


async def test_page_has_the_users_own_words_and_the_whole_answer_above_the_diff():
    answer = "## Result\n\n" + "".join(f"Point **{number}** is `fine`.\n\n" for number in range(30)) + "But beware."
    scene = Morning(tax="+ Done")
    scene.conversations["tax"] = [f"Round tax{CONTEXT_START}TODO.md. Do only this task.", answer]
    async with open_round(scene, (80, 24)) as opened:
        await wait_for_texts(opened, "You asked    Round tax", "Claude Code  Result", "Point 1 is fine.")
        assert "TODO.md" not in opened.screen_text()
        await press(opened, "pagedown", "pagedown", "pagedown")
        await wait_for_texts(opened, "But beware.", "Check        passed", "+ vat = 20")
        await press(opened, "G", "t")
        await wait_for_texts(opened, "You asked")
        await press(opened, "c")
        assert opened.widget_text("#message").startswith("A comment is about a line of code")


async def test_page_stays_at_its_top_when_the_window_shrinks():
    scene = Morning(tax="+ Done")
    scene.conversations["tax"] = ["Round tax", "A line.\n\n" * 9]
    async with open_round(scene) as opened:
        await wait_for_texts(opened, "You asked", "vat = 20")
        diff = opened.app.screen.diff
        await opened.until(lambda: diff.screen_row_at_cursor)
        await opened.pilot.resize_terminal(80, 24)
        await opened.until(lambda: diff.size.height < 24)
        await opened.pilot.pause()
        assert "You asked" in opened.screen_text()
        await press(opened, "]")
        await wait_for_texts(opened, "vat = 20")


@pytest.mark.parametrize(
    ("keys", "is_offered"), [((), False), (("/", *"good", "enter"), True)], ids=["all", "filtered"]
)
async def test_top_bar_offers_the_next_agent_only_if_the_round_lacks_it(keys, is_offered):
    async with open_scene(Morning(good="+ Done", red="! Done"), (120, 40)) as opened:
        opened.nav.select("row:shop-wt-good")
        await press(opened, *keys, "f")
        await expect_title(opened, "Task good")
        assert ("F9 next agent" in opened.widget_text("#top")) is is_offered


async def test_rejected_task_is_promised_no_landing():
    scene = Morning(one="+ Done", two="+ Done")
    scene.change_check("one", has_base_moved=True)
    async with open_round(scene, (200, 40)) as opened:
        await wait_for_texts(opened, "It is checked again when you merge")
        await press(opened, "x", "escape")
        opened.nav.select("row:shop-wt-one")
        await wait_for_texts(opened, "rejected", "reopen")
        assert "its landing" not in flatten(opened)
        await press(opened, "E")
        await wait_for_texts(opened, "$ pytest")
        assert "its landing" not in flatten(opened)
        assert "has moved" not in opened.widget_text("#check-title")


async def test_page_of_an_unchecked_task_does_not_say_not_run_yet_while_its_landing_checks_it():
    scene = Morning(tax="+ Done")
    scene.show(scene.fleet.replace(checks={}, started_tasks={"row:shop-wt-tax": StartedTask("task:tax")}))
    merge = MergeQueueEntry("1", "row:shop-wt-tax", "tax", "wt/tax", "main", state=MergeState.RUNNING, text="Building")
    async with open_round(scene) as opened:
        await wait_for_texts(opened, "not run yet")
        scene.show(scene.fleet.replace(merges={"1": merge}))
        await wait_for_texts(opened, "Building")
        assert "not run yet" not in flatten(opened)


async def test_queue_says_that_a_task_is_fixed_once_a_later_turn_has_passed_without_conflicts():
    scene = Morning(tax="+ Done")
    key = "row:shop-wt-tax"
    sent_at = scene.fleet.checks[key].turn_ended_at + 1
    merge = MergeQueueEntry("1", key, "tax", "wt/tax", "main", state=MergeState.HANDED_BACK, text="No", since=sent_at)
    scene.show(scene.fleet.replace(merges={"1": merge}))
    scene.answers[ReadMergeOutput] = MergeOutputTail()
    async with open_scene(scene, (120, 40)) as opened:
        await press(opened, "L")
        await wait_for_texts(opened, "1 asked to fix", "Asked to fix: No")
        scene.change_check("tax", turn_ended_at=sent_at + 1, conflicts=())
        await wait_for_texts(opened, "1 fixed", "Fixed. Press M to merge it")
        task_id = get_roster(scene.fleet).find(key).task_id
        scene.show(scene.fleet.replace(decisions={task_id: Decision("before the fix", version="after it")}))
        await wait_for_texts(opened, "1 fixed", "Fixed. Press f to review what has changed", "f changes")
        scene.change_check("tax", conflicts=("tax.py",))
        await wait_for_texts(opened, "1 asked to fix")
        await press(opened, "f")
        await wait_for_texts(opened, "Its files are no longer those that you accepted", "vat = 20")


async def test_status_line_counts_a_fixed_task_as_the_queue_does():
    scene = Morning(tax="+ Done", vat="+ Done")
    sent_at = scene.fleet.checks["row:shop-wt-tax"].turn_ended_at + 1
    merges = {
        name: MergeQueueEntry(name, f"row:shop-wt-{name}", name, f"wt/{name}", "main", state=state, since=sent_at)
        for name, state in (("tax", MergeState.HANDED_BACK), ("vat", MergeState.FAILED))
    }
    scene.show(scene.fleet.replace(merges=merges))
    async with open_scene(scene, (120, 40)) as opened:
        await wait_for_texts(opened, "1 not merged, 1 asked to fix · L shows why")
        scene.change_check("tax", turn_ended_at=sent_at + 1, conflicts=())
        await wait_for_texts(opened, "1 not merged, 1 fixed · L shows why")


@pytest.mark.parametrize("width", [20, 60])
def test_page_keeps_to_its_width_and_lets_no_control_character_through(width):
    text = "# A \x1b[2J&#x202e;\n\n| a | b |\n|---|---|\n| 1 | 2 |\n\n```py\nif x: pass\n```\n\n" + "word " * 40
    rows = lay_out_page([PagePart("Co\x1bdex", text, is_markdown=True), PagePart("Check", text)], width)
    lines = ["".join(span.text for span in row) for row in rows]
    assert max(map(len, lines)) <= width
    assert not {"\x1b", "\u202e"} & set("".join(lines))
    assert ("if", "keyword") in [span for row in rows for span in row]


def test_diff_shows_source_first_and_then_tests_the_changelog_and_generated_files(repo):
    (repo / "tests").mkdir()
    for name in ("CHANGELOG.md", "Cargo.lock", "tests/test_a.py"):
        (repo / name).write_text("x\n")
    (repo / "web").mkdir()
    commit(repo, **{"web/page": "x\n"})
    assert list(review_folder(repo).entries) == ["web/page.py", "tests/test_a.py", "CHANGELOG.md", "Cargo.lock"]
