"""Planning in the start form, and a planned task's keys, in a real terminal."""

import json
import os
import time

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet.planned.task_file import TASK_FILE
from tests.planned.short_waits import NO_PLUGIN
from tests.support.polling import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(300), NO_PLUGIN]


@pytest.fixture(autouse=True)
def opened_in_project(night, monkeypatch):
    monkeypatch.chdir(night.project)


def test_pasted_list_is_shown_first_and_its_tasks_can_be_changed_in_the_list(night, open_dashboard):
    night.plan("late", "touch late", "at", at=time.time() + 9000)
    trusted = {"hasSeenAutoDefaultNudge": True, "projects": {str(night.project): {"hasTrustDialogAccepted": True}}}
    night.machine.write(".claude.json", json.dumps(trusted))
    window = open_dashboard(80, 24)
    window.wait_for_text("enter edit")
    window.press("n")
    window.wait_for_text("Start an agent in shop")
    window.send("\x1b[200~- touch a\r  - echo [b]x[/b] $(id)\r- git push\x1b[201~")
    window.wait_for_text("from main · a plan first")
    window.press(*["Tab"] * 5, "Enter", *["Tab"] * 4)
    window.wait_for_text("▌ now")
    window.type("after late")
    window.wait_for_text("after shop/late is merged")
    window.press("C-s")
    window.wait_for_text("Plan 3 tasks in shop?")
    window.wait_for_text("Press s to leave it out")
    window.press("s")
    window.wait_for_text("left out: by you")
    window.press("d")
    window.wait_for_text("Plan 1 task in shop?")
    window.wait_for_text("1h for each task")
    window.press("w", "d", "m", "r")
    window.wait_for_text("in order, each on top")
    window.wait_for_text("auto mode")
    window.press("PgUp", "Down", "t")
    window.wait_for_text_gone("left out: by you")
    window.wait_for_text("echo [b]x[/b] $(id)")
    assert list(night.states()) == ["late"]
    window.press("Escape")
    window.wait_for_text("after 1")
    window.press("y")
    night.wait_for(touch="after shop/late")
    assert list(night.states()) == ["late", "touch", "echo-b-x"]
    window.wait_for_text("enter edit")
    planned = TASK_FILE.load(get_current_comm_home().disk, os.environ).planned
    assert {task.time_limit_secs for task in planned.values()} == {0, 7200}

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


@pytest.mark.parametrize(
    ("key", "question", "left"),
    [("x", "Remove 1", {}), pytest.param("a", "late now?", {"late": "passed"}, marks=pytest.mark.stress)],
)
def test_planned_task_is_removed_or_started_after_a_confirmation(night, open_dashboard, key, question, left):
    night.plan("late", "touch late", "at", at=time.time() + 9000)
    window = open_dashboard(80, 24)
    window.wait_for_text("enter edit")
    window.press(key)
    window.wait_for_text(question)
    window.press("y")
    until(lambda: night.states() == left, night.states)


def test_form_asks_whether_a_text_is_a_list_or_a_command_and_a_whole_list_is_removed(night, open_dashboard):
    night.plan_list("- touch a\n- touch b", "--when", time.strftime("%H:%M", time.localtime(time.time() + 9000)))
    window = open_dashboard(80, 24)
    window.wait_for_text("enter edit")
    window.press("n")
    window.wait_for_text("Start an agent in shop")
    window.send("\x1b[200~/clear the cart, and mind this:\r- tax\r- coupons\x1b[201~")
    window.press("C-s")
    window.wait_for_text("one task, or several?")
    window.press("Enter")
    window.wait_for_text("Send /clear as text, or as a command?")
    window.press("Enter")
    until(lambda: "`/clear` the cart" in "".join(night.heard()), night.heard)
    window.wait_for_text("1 finished")
    window.click_line("touch b", "enter edit")
    window.press("x")
    window.wait_for_text("Whole list of 2")
    window.click("Whole list of 2")
    until(lambda: not night.states(), night.states)
