"""The merge dialog and the queue's dialog on a scripted engine: what they queue, and which merge their keys act on."""

from contextlib import asynccontextmanager
from copy import replace

import pytest
from textual.widgets import Input

from sot_tui.engine.client import (
    CancelMerges,
    CommandOutcome,
    MergeOutputTail,
    MergePreviews,
    PlanNextPullRequestStep,
    PreviewMerges,
    PullRequestJobProgress,
    QueueMerges,
    SendPrompt,
    SendPromptResult,
    UncommittedFile,
)
from sot_tui.fleet.merges import MergeQueueEntry, MergeState
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.git.merges.pending.expectation import LandingForecast
from sot_tui.screens.merges import landing_dialog, plan_dialog
from sot_tui.screens.merges.file_choice import FileChoice
from sot_tui.screens.merges.plan_dialog import MergeDialog
from sot_tui.screens.merges.queue_dialog import MergeQueueDialog
from sot_tui.screens.merges.target_picker import TargetBranchPicker
from sot_tui.screens.terminals import live
from sot_tui.screens.window_state import DashboardState
from tests.support.screens.fleets import NOW
from tests.support.screens.merge_scene import MergeScene, preview
from tests.support.screens.scenes import open_scene

pytestmark = [
    pytest.mark.guard,
    pytest.mark.shorten(landing_dialog, OUTPUT_POLL_SECS=3600),
    pytest.mark.shorten(live, RETRY_SECS=0),
]

AGENT = "row:shop-wt-coupons"
HOSTILE = "x\x1b[2J"
LOOSE = preview(AGENT)


async def settle(one):
    """Wait for the top screen's workers and messages."""
    await one.pilot.pause()
    while workers := [worker for worker in one.app.workers if worker.node is one.app.screen and not worker.is_finished]:
        await one.app.workers.wait_for_complete(workers)
        await one.pilot.pause()


@asynccontextmanager
async def open_plan(item):
    scene = MergeScene()
    scene.viewers.clear()
    scene.answers[PreviewMerges] = MergePreviews((item,))
    async with open_scene(scene, (80, 24)) as one:
        await one.app.push_screen(dialog := MergeDialog(one.app.machine_state, AGENT))
        await settle(one)
        yield one, scene, dialog


def show_merge(scene, state):
    merge = MergeQueueEntry("job", AGENT, "", "", "", batch=scene.commands_of_type(QueueMerges)[-1].batch, state=state)
    scene.show(scene.fleet.replace(merges={"job": merge.replace(text="Its text")}))


async def test_plan_dialog_queues_exactly_what_the_user_chose_and_confirmed_once():
    async def enqueue(_):
        show_merge(scene, MergeState.RUNNING)
        return CommandOutcome(succeeded=True)

    files = tuple(UncommittedFile(name, is_chosen=name != "mine", is_earlier=False) for name in ("mine", HOSTILE))
    item = replace(LOOSE, shown=replace(LOOSE.shown, target=HOSTILE), files=files, commit_message=HOSTILE)
    async with open_plan(replace(item, unsent_comments=1)) as (one, scene, dialog):
        form = dialog._form
        assert dialog.focused.id == "merge-back"
        assert "1 comment of yours not sent" in one.widget_text("#merge-result")
        form._set_uncommitted_work_choice("leave")
        assert not dialog._model.commits_leftovers
        form._set_uncommitted_work_choice("commit")
        form._set_worktree_clean_up_choice("keep")
        form._set_ignored_files_choice("keep")
        assert dialog.explain_why_action_unavailable("confirm")  # until the new plan is there
        await settle(one)
        choice = dialog.query_one(FileChoice)
        message = dialog.query_one("#merge-commit-messages Input", Input)
        shown = (message.value, dialog.query_one("#merge-target").label, choice.get_option_at_index(1).prompt)
        assert "\x1b" not in "".join(map(str, shown))
        message.value = "Typed"
        choice.highlighted = 1
        choice.action_select()
        await settle(one)
        last = scene.commands_of_type(PreviewMerges)[-1]
        assert (last.files, last.delete_ignored) == ((), False)

        scene.answers[QueueMerges] = CommandOutcome.failure("It is already queued")
        await dialog.action_act("confirm")
        await settle(one)
        assert "already queued" in one.widget_text("#merge-result")
        scene.answers[QueueMerges] = enqueue
        for _ in range(2):
            await dialog.action_act("confirm")
        await settle(one)
        dialog.refresh_from_agent_snapshot()
        _, queued = scene.commands_of_type(QueueMerges)
        choices = queued.requests[0].choices
        assert (choices.clean, choices.commit_message, dialog.is_open) == (False, "Typed", True)
        await dialog.action_act("back")
        await one.until(lambda: scene.commands_of_type(CancelMerges) == [CancelMerges(("job",))])


async def test_plan_dialog_queues_nothing_if_the_plan_cannot_run_as_shown(monkeypatch):
    async def replan(**facts):
        variants = tuple(replace(variant, **facts) for variant in LOOSE.descriptions)
        scene.answers[PreviewMerges] = MergePreviews((replace(LOOSE, descriptions=variants),))
        dialog.action_reload()
        await settle(one)
        return dialog.explain_why_action_unavailable("confirm")

    async with open_plan(LOOSE) as (one, scene, dialog):
        dialog.set_focus(dialog.query_one("#merge-confirm"))
        assert (await replan(blocker="Busy", fix_prompt="Fix it"), dialog.focused) == ("Busy", None)
        scene.answers[SendPrompt] = SendPromptResult(succeeded=False, message="It is gone")
        await dialog.action_act("reply")
        await settle(one)
        assert dialog.is_open
        assert "too long to show" in await replan(facts=(("Check", "make " * 400),))
        assert "nothing to merge" in await replan(has_commits=False, removes_worktree=False)

        dialog._output = MergeOutputTail(("1 failed",))
        scene.answers[PreviewMerges] = MergePreviews((replace(LOOSE, shown=replace(LOOSE.shown, head="new")),))
        dialog._fetch_merge_plans()
        await settle(one)
        assert "make test" in one.widget_text("#merge-facts")
        stance = next(role for role in EngineRole if role is not EngineRole.HOST)
        scene.show(scene.fleet.replace(role=stance, read_only_reason="Read-only"))
        assert dialog.explain_why_action_unavailable("confirm") == "Read-only"

        switched = []
        monkeypatch.setattr(dialog, "_switch_to_pull_request", lambda: switched.append(None))
        scene.answers[PreviewMerges] = MergePreviews((replace(LOOSE, default_method="pr"),))
        dialog._model.method = ""
        dialog.action_reload()
        await settle(one)
        dialog.action_confirm()
        assert (len(switched), scene.commands_of_type(QueueMerges)) == (2, [])

        async def cancel_question(*_, **__):
            return False

        monkeypatch.setattr(plan_dialog.project, "ask_if_due", cancel_question)
        dialog._asked_projects.clear()
        scene.answers[PreviewMerges] = MergePreviews((preview("tax"),))
        dialog.action_reload()
        await settle(one)
        assert (dialog.is_open, dialog._model.previews[0].agent) == (False, AGENT)


async def test_queue_dialog_keys_act_on_the_selected_merge_even_as_the_queue_moves_on():
    def update(**merges):
        changed = {name: scene.fleet.merges[name].replace(**facts) for name, facts in merges.items()}
        scene.show(scene.fleet.replace(merges={**scene.fleet.merges, **changed}))
        dialog.refresh_from_agent_snapshot()

    scene = MergeScene()
    scene.viewers.clear()
    async with open_scene(scene, (80, 24)) as one:
        await one.app.push_screen(dialog := MergeQueueDialog(one.app.machine_state))
        assert dialog.explain_why_action_unavailable("end") == "The merge queue is empty"
        scene.show_running_queue(NOW)
        update(search={"name": HOSTILE, "text": HOSTILE, "branch": HOSTILE})
        await one.until(lambda: "test_totals.py" in one.screen_text())
        picker = TargetBranchPicker(one.app.machine_state, [])
        spans = (*dialog._paint_merge(" search", 80, selected=True), *picker._paint_line(HOSTILE, 80, selected=True))
        assert "\x1b" not in one.widget_text("#merges-rule") + "".join(span.text for span in spans)
        assert all(dialog.explain_why_action_unavailable(name) for name in ("undo", "delete", "merge"))

        await dialog.action_act("cancel_all")
        await settle(one)
        assert scene.commands_of_type(CancelMerges) == [CancelMerges(("search", "tax"))]
        update(search={"state": MergeState.HANDED_BACK}, tax={"state": MergeState.RUNNING})
        assert "asked already" in dialog.explain_why_action_unavailable("reply")

        shown = []
        dialog._viewer.show_text = shown.append
        dialog._list.select_key(" ledger")
        dialog._show_selected_merge_details()
        assert "test_totals.py" not in shown[0]


def test_other_work_that_is_already_queued_is_not_offered(monkeypatch):
    scene = MergeScene()
    scene.show_running_queue(NOW)
    window = DashboardState(scene).local
    passed = [window.find_agent_list_entry(f"row:shop-wt-{name}").agent for name in ("ledger", "search")]
    monkeypatch.setattr(landing_dialog, "list_passed_tasks", lambda *_: passed)
    assert MergeDialog(window, AGENT)._list_others_that_passed() == ["row:shop-wt-ledger"]


async def test_chosen_target_is_kept_on_the_way_back_from_the_pull_request_dialog():
    async with open_plan(LOOSE) as (one, scene, dialog):
        scene.answers[PlanNextPullRequestStep] = PullRequestJobProgress.failure("Not now")
        dialog._into = "release"
        dialog._switch_to_pull_request()
        await one.until(lambda: scene.commands_of_type(PlanNextPullRequestStep))
        one.app.screen.action_merge()
        await one.until(lambda: len(scene.commands_of_type(PreviewMerges)) > 1)
        assert scene.commands_of_type(PreviewMerges)[-1].into == "release"


async def confirm_until_queued(one, scene):
    """Return what was queued, with the screen as it was at each confirmation."""
    scene.answers[QueueMerges] = CommandOutcome.failure("Not now")
    pages = []
    while not scene.commands_of_type(QueueMerges):
        assert len(pages) < 30
        pages.append(one.screen_text())
        await one.pilot.press("ctrl+s")
        await settle(one)
    return scene.commands_of_type(QueueMerges)[0].requests, pages


def add_subject(item, subject):
    return replace(item, descriptions=tuple(replace(variant, added_subject=subject) for variant in item.descriptions))


@pytest.mark.parametrize("count", [3, 10, 20, 150])
async def test_single_merge_shows_every_word_that_it_writes(count):
    message = " ".join(f"word{number}." for number in range(count))
    subject = " ".join(f"title{number}." for number in range(count))
    async with open_plan(add_subject(replace(LOOSE, commit_message_if_shown=message), subject)) as (one, scene, _):
        await one.pilot.press("S")
        await one.until(lambda: "word2." in one.screen_text())
        (request,), pages = await confirm_until_queued(one, scene)
    assert request.choices.commit_message == message
    assert [word for word in f"{message} {subject}".split() if word not in "".join(pages)] == []


async def test_commit_shows_all_of_a_long_message_before_it_is_used():
    message = "\n".join(f"Step {number}." for number in range(30))
    shown = replace(LOOSE.shown, target=LOOSE.shown.branch)
    files = (UncommittedFile(HOSTILE, is_chosen=True, is_earlier=False),)
    async with open_plan(replace(LOOSE, shown=shown, files=files, commit_message=message)) as (one, scene, _):
        await one.until(lambda: "Step 3." in one.screen_text())
        (request,), pages = await confirm_until_queued(one, scene)
    assert request.choices.commit_message == message
    assert [line for line in message.splitlines() if line not in "".join(pages)] == []
    assert "\x1b" not in "".join(pages)


@pytest.mark.parametrize(
    ("size", "count", "keys", "fits"), [((120, 40), 4, "", True), ((80, 24), 14, "", False), ((80, 24), 14, "d", False)]
)
async def test_landing_shows_every_subject_before_it_starts(size, count, keys, fits):
    def build(number):
        key = f"row:shop-wt-{number}"
        message = f"Begin{number}. {'and so on ' * 6}End{number}."
        shown = replace(LOOSE.shown, agent=key)
        item = replace(LOOSE, agent=key, shown=shown, commit_message_if_shown=message, is_accepted=True)
        return add_subject(item, f"Title{number}.")

    previews = [build(number) for number in range(count)]
    previews[0] = replace(previews[0], forecast_if_committed=LandingForecast(problem="It stays, but is tried"))
    scene = MergeScene()
    scene.viewers.clear()
    scene.answers[PreviewMerges] = MergePreviews(tuple(previews))
    async with open_scene(scene, size) as one:
        await one.app.push_screen(MergeDialog(one.app.machine_state, AGENT, "row:shop-wt-tax", follow=False))
        await one.until(lambda: "End1." in one.screen_text())
        await one.pilot.press(*keys)
        await settle(one)
        requests, pages = await confirm_until_queued(one, scene)
    assert [request.choices.commit_message for request in requests] == [
        item.commit_message_if_shown for item in previews
    ]
    words = [f"{word}{number}." for word in ("Begin", "End", "Title") for number in range(count)]
    assert [word for word in words if word not in "".join(pages)] == []
    assert (len(pages) == 1) == fits


async def test_commit_dialog_says_who_edited_a_file_if_that_is_known():
    shown = replace(LOOSE.shown, target=LOOSE.shown.branch)
    editors = {"both.py": (AGENT, "row:shop-wt-tax"), "gone.py": ("row:gone",), "mine.py": ()}
    files = tuple(
        UncommittedFile(name, is_chosen=True, is_earlier=False, edited_by=ids) for name, ids in editors.items()
    )
    async with open_plan(replace(LOOSE, shown=shown, files=files)) as (one, _, _):
        await one.until(lambda: "mine.py" in one.screen_text())
        (line,) = (line for line in one.screen_text().splitlines() if "edited by" in line)
        assert all(word in line for word in ("both.py", "coupons", "tax"))


async def test_queue_offers_undo_only_for_the_last_landing_and_never_for_a_commit():
    def landed(name, at, commit, branch=""):
        facts = {"repository": "/src/shop", "state": MergeState.MERGED, "since": NOW - 60 + at, "commit": commit}
        return MergeQueueEntry(name, name, name, branch or f"wt/{name}", "main", **facts)

    def offers_undo(name):
        dialog._list.select_key(f" {name}")
        return dialog.should_show_key_hint("undo")

    merges = (landed("files", 0, "a", "main"), landed("old", 1, "b"), landed("tax", 2, "c"), landed("vat", 3, "c"))
    scene = MergeScene()
    scene.viewers.clear()
    scene.show(scene.fleet.replace(merges={merge.id: merge for merge in merges}))
    async with open_scene(scene, (80, 24)) as one:
        await one.app.push_screen(dialog := MergeQueueDialog(one.app.machine_state))
        assert [merge.id for merge in merges if offers_undo(merge.id)] == ["tax", "vat"]
        scene.show(scene.fleet.replace(merges={"files": merges[0]}))
        dialog.refresh_from_agent_snapshot()
        assert not offers_undo("files")
        assert "git revert" in dialog.explain_why_action_unavailable("undo")
