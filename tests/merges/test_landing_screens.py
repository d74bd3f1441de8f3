"""What the landing's dialogs say about tasks with titles, from the plan to an undo."""

import asyncio
from copy import replace

import pytest

from sot_tui.engine.client import MergePreviews, PreviewMerges, QueueMerges
from sot_tui.engine.merges import undone_tasks
from sot_tui.fleet import labels
from sot_tui.fleet.lifecycle.records import StartedTask
from sot_tui.fleet.merges import MergeQueueEntry, MergeState
from sot_tui.fleet.queries.branch_titles import omit_own_title, replace_branches
from sot_tui.git.checks.results import CheckState
from sot_tui.git.decisions.values import Decision
from sot_tui.git.merges.pending.expectation import LandingForecast
from sot_tui.screens.dialogs import yes_no
from sot_tui.screens.merges.plan_dialog import MergeDialog
from sot_tui.screens.merges.progress_text import format_merge_queue_status
from tests.merges.test_merge_queue_dialog import sees, wait_for_plan_of
from tests.support.screens.fleets import NOW
from tests.support.screens.merge_scene import MergeScene, forecast_all_methods, preview
from tests.support.screens.night import Night
from tests.support.screens.real_engine import joined_dashboard
from tests.support.screens.scenes import open_scene

pytestmark = pytest.mark.usefixtures("forked_subprocesses")


@pytest.mark.parametrize(
    ("text", "in_full", "on_its_line"),
    [
        ("Merged wt/tax into main.", "Merged “Round tax” into main.", "Merged into main."),
        ("wt/tax conflicts in wt/tax/a", "“Round tax” conflicts in wt/tax/a", "It conflicts in wt/tax/a"),
        ("It follows wt/tax-2, which stays", "It follows “Add VAT”, which stays", "It follows “Add VAT”, which stays"),
        ("Branch wt/tax and refs/wt/tax", "Branch wt/tax and refs/wt/tax", "Branch wt/tax and refs/wt/tax"),
        ("The check failed", "The check failed", "The check failed"),
    ],
)
def test_branch_is_called_by_its_title_unless_the_branch_itself_is_meant(text, in_full, on_its_line):
    assert replace_branches(text, {"wt/tax": "Round tax", "wt/tax-2": "Add VAT", "check": "Check"}) == in_full
    assert omit_own_title(MergeQueueEntry("", "", "", "wt/tax", "main", text=in_full, title="Round tax")) == on_its_line


def test_status_line_says_what_was_cleaned_up_and_what_is_not_pushed():
    texts = ("Merged it. Not pushed: main is 9 commits ahead of origin/main", "It has no commits to merge into main")
    done = MergeQueueEntry("", "", "", "", "main", state=MergeState.MERGED, since=NOW)
    fleet = MergeScene().fleet.replace(merges={text: done.replace(text=text) for text in texts})
    expected = "1 merged, 1 cleaned up · Not pushed: main is 9 commits ahead of origin/main"
    assert format_merge_queue_status(fleet, NOW, lambda _: None).message == expected


async def test_y_that_meets_the_plan_as_it_appears_must_be_pressed_again(monkeypatch):
    async def plan(command):
        await is_planned.wait()
        return MergePreviews(tuple(replace(preview(key), commit_message="") for key in command.agents))

    is_planned = asyncio.Event()
    scene = MergeScene()
    scene.answers[PreviewMerges] = plan
    monkeypatch.setattr(yes_no, "REACTION_SECS", 3600.0)
    async with open_scene(scene, (80, 24)) as opened:
        await opened.app.push_screen(MergeDialog(opened.app.machine_state, "row:shop-wt-ledger"))
        await sees(opened, "Trying the merge")
        await opened.pilot.press("y")
        is_planned.set()
        await sees(opened, "Yes, merge (y)")
        await opened.pilot.press("y")
        await sees(opened, "Typed ahead? Press y again")
        assert not scene.commands_of_type(QueueMerges)
        monkeypatch.setattr(yes_no, "REACTION_SECS", 0.0)
        await opened.pilot.press("y")
        await opened.until(lambda: scene.commands_of_type(QueueMerges))


async def test_queue_closes_after_a_clean_landing_and_names_no_branch_and_shows_an_undo_while_it_runs(
    project, comm_home, monkeypatch
):
    async def resume_slowly(*_):
        while not may_finish:  # noqa: ASYNC110  (the engine has a loop of its own)
            await asyncio.sleep(0.05)
        return 0

    may_finish = False
    monkeypatch.setattr(undone_tasks, "resume_undone_tasks", resume_slowly)
    monkeypatch.setattr(labels, "_find_title", lambda agent: f"Task {agent.address}")
    for name in "ab":
        project.agent(name)
    async with joined_dashboard(comm_home, (100, 30)) as opened:
        await wait_for_plan_of(opened, "ab")
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: opened.app.screen is opened.nav and "2 merged" in opened.screen_text())
        await opened.pilot.press("L")
        await sees(opened, "2 merged", "Merged into main. Removed", "“Task b” into main", "undo")
        assert "wt/" not in opened.screen_text()
        await opened.pilot.press("backspace")
        await sees(opened, "Restores “Task a”, “Task b”, with their worktrees")
        await opened.pilot.press("right", "enter")
        await sees(opened, "2 being undone", "Undoing: the work is back")
        assert "undo" not in opened.widget_text("#keys")
        may_finish = True
        await sees(opened, "2 undone")


async def test_landing_of_several_also_cleans_up_an_accepted_task_that_changed_nothing():
    async def plan(command):
        *others, idle = map(preview, command.agents)
        assert idle.agent == "row:shop-wt-report"
        variants = tuple(replace(variant, has_commits=False) for variant in idle.descriptions)
        nothing = LandingForecast(has_changes=False)
        idle = replace(idle, descriptions=variants, method_forecasts=forecast_all_methods(nothing))
        return MergePreviews((*others, replace(idle, shown=replace(idle.shown, commit_count=0))))

    scene = Night([(name, name.title(), "+ Done.", "") for name in ("ledger", "search", "report", "unread")])
    scene.answers[PreviewMerges] = plan
    checks = dict(scene.fleet.checks)
    for key in ("row:shop-wt-report", "row:shop-wt-unread"):
        checks[key] = checks[key].replace(state=CheckState.NO_CHANGES)
    started = {key: StartedTask(key.replace("row:shop-wt-", "task:")) for key in checks}
    accepted = Decision(accepted_version="report", version="report", decided_at=NOW, read_at=NOW)
    scene.show(scene.fleet.replace(checks=checks, started_tasks=started, decisions={"task:report": accepted}))
    async with open_scene(scene, (80, 24)) as opened:
        await opened.app.push_screen(MergeDialog(opened.app.machine_state, "row:shop-wt-ledger", "row:shop-wt-search"))
        await sees(opened, "Merge 2 tasks into main?", "1 has nothing to merge", "removes 3 worktrees")
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: scene.commands_of_type(QueueMerges))
        assert len(scene.commands_of_type(QueueMerges)[0].requests) == 3
