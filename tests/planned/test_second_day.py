"""The days after the first night: a list that is planned again, the week's record, and leaving a project."""

import re
import subprocess
import time
from copy import replace
from pathlib import Path

import pytest

from sot_tui.cli.shared.planned.plan_text import print_plan
from sot_tui.engine.client import PlanTasks
from sot_tui.fleet.planned.task_list import TaskList
from sot_tui.fleet.planned.warnings.lists import RESEMBLES
from sot_tui.screens.answers.guards import PAUSE_SECS
from sot_tui.screens.planned.plan_dialog import PlanDialog
from tests.planned.night import git
from tests.planned.short_waits import NO_PLUGIN
from tests.planned.stand_ins import engine
from tests.planned.test_planning import plan, shop
from tests.planned.test_task_dialogs import REQUEST, make_scene
from tests.support.polling import until
from tests.support.screens.pilot import patient_pilot
from tests.support.screens.scenes import open_scene

__all__ = ["engine", "patient_pilot", "plan", "shop"]

pytestmark = NO_PLUGIN

FIRST_LIST = "- [ ] Round the tax per line\n- [ ] Let coupons expire\n"
GUIDE = Path(__file__).parents[2] / "docs/guide/getting-started.md"


@pytest.mark.parametrize("key", ["l", "enter"])
@pytest.mark.usefixtures("shop")
async def test_lines_of_an_earlier_plan_fold_into_one_that_can_be_opened(plan, key):
    await plan(tasks=(), source=TaskList(FIRST_LIST))
    source = TaskList(f"{FIRST_LIST}- [ ] Add refunds")
    shown = await plan(tasks=(), source=source, preview=True)
    scene = make_scene()
    scene.answers[PlanTasks] = shown
    async with open_scene(scene, (80, 24)) as opened:
        request = replace(REQUEST, source=source)
        await opened.app.push_screen(PlanDialog(opened.app.machine_state, request, shown, may_be_one=False))
        await opened.until(lambda: "from earlier plans: 2 planned" in opened.screen_text())
        assert "1 Add refunds" in opened.screen_text()
        assert "Let coupons" not in opened.screen_text()
        await opened.pilot.press("j", key)
        await opened.until(lambda: "Let coupons" in opened.screen_text())
        assert all(command.preview for command in scene.commands_of_type(PlanTasks))


@pytest.mark.parametrize("will_ask", [True, False])
@pytest.mark.usefixtures("shop")
async def test_command_folds_earlier_lines_only_for_a_user_whom_it_asks(plan, capfd, will_ask):
    await plan(tasks=(), source=TaskList(FIRST_LIST))
    shown = await plan(tasks=(), source=TaskList(f"{FIRST_LIST}- [ ] Add refunds"), preview=True)
    print_plan(shown, 0, "", will_ask=will_ask)
    text = capfd.readouterr().out
    assert ("from earlier plans: 2 planned" in text, "Let coupons" in text) == (will_ask, not will_ask)


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        ("- [ ] Add refunds\n- [ ] Round the taxes per line.", [2]),
        ("- [ ] Add refunds\n- [ ] Round the total", []),
        # The old line is still there, so the similar one is no edit of it.
        (f"{FIRST_LIST}- [ ] Round the tip per line", []),
    ],
)
@pytest.mark.usefixtures("shop")
async def test_plan_warns_of_an_edited_line(plan, text, lines):
    await plan(tasks=(), source=TaskList(FIRST_LIST))
    shown = await plan(tasks=(), source=TaskList(text), preview=True)
    assert [warning.line for warning in shown.warnings if RESEMBLES.covers(warning)] == lines


@pytest.mark.usefixtures("shop")
async def test_no_break_spaces_hide_no_box_and_stay_in_the_words(plan):
    text = "-_[x]_Round tax\n-_[_]_Charge 5_EUR\n-_[_]_Add refunds".replace("_", "\N{NO-BREAK SPACE}")
    shown = await plan(tasks=(), source=TaskList(text), preview=True)
    assert [task.text.splitlines()[0] for task in shown.tasks] == ["Charge 5\N{NO-BREAK SPACE}EUR", "Add refunds"]


@pytest.mark.slow
def test_morning_is_decided_with_a_shell_and_the_week_remembers_it(night, open_dashboard):
    for name in ("good", "bad", "later", "more"):
        night.plan(name, f"echo {name} | rev > {name}")
    night.wait_for(good="passed", bad="passed", later="passed", more="passed")
    night.plan("idle", "echo rev > idle; rm idle")
    night.wait_for(idle="no_changes")
    dashboard = open_dashboard(120, 40)
    dashboard.wait_for_text("1 needs you   4 to review")  # `idle` gave no report, so it comes first
    for key, text in (("f", "1 of 5"), ("a", "2 of 5"), ("a", "3 of 5"), ("!", "back to the review")):
        dashboard.press(key)
        dashboard.wait_for_text(text)
    dashboard.type("echo found-$(cat bad)")
    dashboard.press("Enter")
    dashboard.wait_for_text("found-dab")
    dashboard.press("C-d")
    dashboard.wait_for_text("3 of 5")
    time.sleep(PAUSE_SECS)  # until then, keys count as meant for the closed shell
    for key, text in (
        ("x", "4 of 5"),
        ("Space", "5 of 5"),
        ("a", "the last task"),
        ("Escape", "Accepted ─"),
    ):
        dashboard.press(key)
        dashboard.wait_for_text(text)
    dashboard.wait_for_text("1 to review   2 accepted")
    for key, text in (("W", "1 no change, 3 open, 1 rejected"), ("Escape", "Accepted ─")):
        dashboard.press(key)
        dashboard.wait_for_text(text)
    dashboard.press("M")
    dashboard.confirm_merge()
    until(lambda: not night.tree("idle").exists(), dashboard.text)
    dashboard.wait_for_text("n new agent")
    night.machine.run("despawn", "shop/bad")
    night.machine.run("worktree-clean", "--discard", "bad", cwd=night.project)

    dashboard.press("W")
    dashboard.wait_for_text("2 landed, 1 no change, 1 open, 1 rejected")
    outcomes = re.findall(r"rev > (\w+) +(landed|rejected|open)", dashboard.text())
    assert sorted(outcomes) == [("bad", "rejected"), ("good", "landed"), ("later", "open"), ("more", "landed")]


@pytest.mark.slow
def test_guides_commands_clear_a_project(night):
    def list_traces():
        names = [path.name for path in (night.project / ".git").glob("sot*")]
        lines = git(night.project, "config", "--local", "--list") + git(night.project, "for-each-ref")
        return names + re.findall("sot.*|wt/.*", lines)

    for name in ("good", "bad"):
        night.plan(name, f"touch {name}")
    night.wait_for(good="passed", bad="passed")
    night.machine.run("merge", "@good", "--squash", "--commit", "--yes")
    night.machine.run("despawn", "shop/bad")
    night.machine.run("worktree-clean", "--discard", "bad", cwd=night.project)
    assert list_traces()
    commands = re.search(r"(?s)## Clear a project.*?```sh(.*?)```", GUIDE.read_text())[1]
    subprocess.run(["sh", "-ec", commands], cwd=night.project, check=True)
    assert list_traces() == []
    assert "good" in git(night.project, "ls-files")
