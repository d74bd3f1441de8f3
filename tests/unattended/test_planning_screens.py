"""Planning in the start form, and a planned task's keys, in a real terminal."""

import time

import pytest

from tests.support.machine import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(300)]


def test_pasted_list_is_shown_first_and_its_tasks_can_be_changed_in_the_list(night, open_dashboard):
    night.plan("late", "touch late", "at", at=time.time() + 9000)
    window = open_dashboard(80, 24)
    window.wait_for_text("enter edit")
    window.press("n")
    window.wait_for_text("Start an agent in shop")
    window.send("\x1b[200~- touch a\r  - echo [b]x[/b] $(id)\r - oops\x1b[201~")
    window.wait_for_text("● a new worktree")
    window.press("C-s")
    window.wait_for_text("line 3 ('- oops')")
    window.press("n")
    window.wait_for_text_gone("line 3")
    window.wait_for_text_gone("Starting")
    window.press(*["BSpace"] * 8)
    window.wait_for_text_gone("oops")
    window.click("now; or in turn")
    window.wait_for_text("▌ now")
    window.type("after late")
    window.wait_for_text("after shop/late is merged")
    window.press("C-s")
    window.wait_for_text("echo [b]x[/b] $(id) (after 1)")
    assert list(night.states()) == ["late"]
    window.press("y")
    window.wait_for_text("Plan anyway")
    window.press("A")
    window.wait_for_text("▌◌ shop/touch")

    window.press("K")
    until(lambda: next(iter(night.states())) == "touch", night.states)
    window.press("Enter")
    window.wait_for_text("tab: when to start")
    window.type("b")
    window.press("Tab", "C-u")
    window.wait_for_text("▌ now")
    window.type("in turn")
    window.press("Enter")
    night.wait_for(touch="passed")
    assert night.heard()[0] == "touch ab"


@pytest.mark.parametrize(("key", "question", "left"), [("x", "Remove 1", {}), ("a", "late now?", {"late": "passed"})])
def test_planned_task_is_removed_or_started_after_a_confirmation(night, open_dashboard, key, question, left):
    night.plan("late", "touch late", "at", at=time.time() + 9000)
    window = open_dashboard(80, 24)
    window.wait_for_text("enter edit")
    window.press(key)
    window.wait_for_text(question)
    window.press("y")
    until(lambda: night.states() == left, night.states)


def test_failed_work_is_marked_in_the_list_and_in_the_merge_dialog(night, open_dashboard):
    night.plan("a", "echo /a/long/path/tests/tax.js >broken")
    night.wait_for(a="failed")
    window = open_dashboard(80, 24)
    window.wait_for_text("✗ shop/a")
    window.wait_for_text("FAILED …/tests/tax.js")
    window.press("M")
    window.wait_for_text("Its last check failed")
