"""Time limits, slow set-ups and the agents of finished tasks, in a real service with a script as the agent."""

import os
import sys
from pathlib import Path

import pytest

from sot_tui.engine.planned import resources, resting, scheduler
from sot_tui.engine.rows import planned_environment
from sot_tui.work.working_copy import question
from sot_tui.work.working_copy.values import ProjectRecipe
from tests.support.machine import AgentInRow, until
from tests.unattended.night import GATE, Night

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.timeout(400),
    pytest.mark.shorten(scheduler, WARM_UP_SECS=1),
    pytest.mark.shorten(resting, GRACE_SECS=1, RETRY_SECS=1),
    pytest.mark.shorten(planned_environment, KEEPER_POLL_SECS=0.5),
]


@pytest.fixture
def night(machine):
    made = Night(machine)
    made.use_script_with_conversation()
    made.allow(1)
    machine.start()
    return made


def is_running(night, name):
    return night.lines()[f"shop/{name}"]["run"]["phase"] != "ended_no_respawn"


def test_task_at_its_time_limit_is_stopped_frees_its_place_and_can_continue(night, machine):
    machine.write(".local/bin/continue", "#!/bin/sh\ntouch rest\n").chmod(0o755)
    night.plan("loop", "touch half; echo $$ >~/pid; exec sleep 600", time_limit=3)
    night.plan("follower", "touch follower", "after", "loop")
    night.plan("other", "touch other")
    night.wait_for(loop="interrupted", other="passed", follower="held: shop/loop was interrupted")
    until(lambda: not os.path.exists(f"/proc/{int((machine.home / 'pid').read_text())}") or sys.platform != "linux")
    night.kill_service()
    machine.start()
    night.wait_for(loop="interrupted")
    assert night.lines()["shop/loop"]["summary"] == "stopped at its time limit of 3s"
    assert is_running(night, "loop")
    assert machine.run_engine_command("continue_limited")["good"]
    night.wait_for(loop="passed", follower="passed")
    assert night.heard()[1:] == ["touch other", "continue", "touch follower"]


def test_stopped_task_that_goes_on_by_itself_is_stopped_again_unless_the_user_typed(night, machine):
    night.plan("loop", "echo 'touch again; exec sleep 600' >~/next; exec sleep 600", time_limit=3)
    until((night.tree("loop") / "again").exists, night.describe)
    (log,) = machine.home.glob(".claude/projects/*/*.jsonl")
    until(lambda: log.read_text().count("interrupted by user") == 2, night.describe)
    assert night.states() == {"loop": "interrupted"}
    AgentInRow(machine, night.lines()["shop/loop"]["row"]).submit_prompt("true")
    night.wait_for(loop="passed")


def test_set_up_keeps_its_place_until_the_time_limit_and_is_then_run_again(night, machine):
    setup = f"case $PWD in *slow) {GATE};; esac"
    question.save_answer(str(night.project), ProjectRecipe("", setup, "true"))
    night.plan("slow", "touch slow", time_limit=20)
    night.plan("other", "touch other")
    until(lambda: night.lines()["shop/slow"]["summary"] == "setting up", night.describe)
    assert (night.states()["other"], night.lines()["shop/slow"]["needs_you"]) == ("in turn, next", None)
    night.wait_for(other="passed")
    assert night.lines()["shop/slow"]["summary"] == "its set-up was stopped at its time limit of 20s"
    machine.write("go", "")
    assert machine.run_engine_command("continue_limited")["good"]
    night.wait_for(slow="passed")
    assert night.heard() == ["touch other", "touch slow"]


def test_plan_names_the_time_limit_of_the_flag_or_the_setting(night, machine):
    assert "There is no time limit" in night.plan_list("- a", "--dry-run")
    assert "after 1h 30m of work" in night.plan_list("- a", "--dry-run", "--time-limit", "1h30m")
    machine.write("../config/sot/tui.toml", 'time_limit = "45m"\n')
    until(lambda: "after 45m of work" in night.plan_list("- a", "--dry-run"))
    assert "There is no time limit" in night.plan_list("- a", "--dry-run", "--time-limit", "none")


@pytest.mark.shorten(resources, MIN_DISK_BYTES=1e18, MIN_SHARE=2)
def test_task_waits_while_the_disk_is_nearly_full_unless_the_user_starts_it(night, machine):
    task = night.plan("a", "touch a")
    night.wait_for(a="held: the disk is nearly full")
    assert machine.run_engine_command("change_task", id=task, when={})["good"]
    night.wait_for(a="passed")


def test_finished_agent_is_stopped_stays_listed_and_a_prompt_resumes_it_with_its_variables(night, machine, monkeypatch):
    monkeypatch.setenv("BY_HAND", "kept")
    night.plan_list("- touch a")
    monkeypatch.delenv("BY_HAND")
    night.wait_for(touch="passed")
    until(lambda: not is_running(night, "touch"), night.describe)
    night.kill_service()
    machine.start()
    night.wait_for(touch="passed")
    (line,) = (line for line in machine.list_json()["agents"] if line["row"])
    assert (line["state"], line["summary"], line["needs_you"]) == ("done", "All done.", "done")

    machine.run("prompt", "@shop/touch", "echo $BY_HAND >broken")
    night.wait_for(touch="failed")
    assert (night.tree("touch") / "broken").read_text() == "kept\n"
    assert len([*Path(machine.home, ".claude/projects").rglob("*.jsonl")]) == 1
    until(lambda: not is_running(night, "touch"), night.describe)


def test_finished_tasks_show_their_result_and_return_when_their_landing_is_undone(night, open_dashboard):
    night.plan_list("- touch same; true one\n- touch same; true two")
    until(lambda: [*night.states().values()] == ["passed"] * 2, night.describe)
    until(lambda: not any(is_running(night, name) for name in night.states()), night.describe)
    names, window = set(night.states()), open_dashboard(120, 30)
    window.wait_for_text("You asked    touch same")
    window.press("M")
    window.wait_for_text("lands them too")
    window.press("+")
    window.wait_for_text("Merge 2 tasks")
    window.wait_for_text("Then removes 2 worktrees")
    window.wait_for_text("Yes, merge (y)")
    window.press("y")
    until(lambda: not night.states(), window.text)
    window.wait_for_text("2 merged")
    window.press("L")
    window.wait_for_text("undo")
    window.press("BSpace")
    window.wait_for_text("2 agents, with no prompt")
    window.wait_for_text("Yes, undo (y)")
    window.press("y")
    until(lambda: night.states() == dict.fromkeys(names, "passed"), night.describe)
    assert (len(night.heard()), (night.project / "same").exists()) == (2, False)


def test_finished_agent_keeps_running_if_it_was_entered_or_serves_a_port_and_enter_resumes(night, open_dashboard):
    night.plan("entered", f"{GATE}; touch a")
    night.wait_for(entered="working")
    window = open_dashboard(100, 30)
    window.wait_for_text("enter type")
    window.press("Enter")
    window.wait_for_text("F12")
    window.press("F12")
    night.machine.write("go", "")
    night.plan("server", f"touch a; {sys.executable} -m http.server -b 127.0.0.1 0 &")
    night.plan("plain", "touch plain")
    night.wait_for(entered="passed", server="passed", plain="passed")
    until(lambda: not is_running(night, "plain"), night.describe)
    assert (is_running(night, "entered"), is_running(night, "server")) == (True, True)

    window.press("/")
    window.type("plain")
    window.wait_for_text_gone("touch a")
    window.press("Enter", "Enter")
    until(lambda: night.lines()["shop/plain"]["run"]["phase"] == "ready", window.text)
    window.wait_for_text("❯")
    window.type("true")
    window.wait_for_text("❯\u00a0true")
