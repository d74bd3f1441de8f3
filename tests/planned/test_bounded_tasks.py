"""Time limits, slow set-ups and the agents of finished tasks, in a real service with a script as the agent."""

import json
import os
import re
from pathlib import Path

import pytest

from sot_tui.base import processes
from sot_tui.engine.planned import judge, missing_programs, places, resting
from sot_tui.engine.terminals.environment import planned_environment
from sot_tui.fleet.planned import task_file
from sot_tui.git.working_copy import question
from sot_tui.git.working_copy.values import ProjectRecipe
from tests.planned.night import GATE, Night
from tests.planned.short_waits import SHORT_WAITS
from tests.support.forking import preloaded
from tests.support.machine import AgentInRow, until
from tests.support.programs import QUOTED_PYTHON

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.timeout(400),
    *SHORT_WAITS,
    pytest.mark.shorten(resting, GRACE_SECS=1, RETRY_SECS=1),
    pytest.mark.shorten(planned_environment, KEEPER_POLL_SECS=0.5),
]


@pytest.fixture
def night(machine):
    made = Night(machine)
    made.drop_setup()
    made.use_script_with_conversation()
    made.allow(1)
    machine.start()
    return made


def is_running(night, name):
    return night.lines()[f"shop/{name}"]["run"]["phase"] != "ended_no_respawn"


def accept(night, name):
    run = night.machine.run_engine_command
    version = run("read_diff", folder=str(night.tree(name)))["status"]["work"]
    outcome = run("accept_task", agent=night.lines()[f"shop/{name}"]["handle"], version=version)
    assert outcome["good"], outcome


def wait_until_half_done(night, name):
    """Wait until a task has made the file `half`, and the service knows that its prompt has arrived."""
    until((night.tree(name) / "half").exists, night.describe)
    until(lambda: night.lines()[f"shop/{name}"]["queue"]["count"] == 0, night.describe)


def use_up_time(machine):
    """Leave the first task one second of its time.

    On a slow machine, a short limit would stop it before its command has begun, and would stop its next attempt too.
    """
    file = Path(task_file.TASK_FILE.get_path(os.environ))
    until(lambda: json.loads(file.read_text())["tasks"][0]["stage"] == task_file.RUNNING)
    machine.stop()
    contents = json.loads(file.read_text())
    first = contents["tasks"][0]
    first["worked"] = first["task"]["time_limit"] - 1
    file.write_text(json.dumps(contents))
    machine.start()


@pytest.mark.shorten(judge, SETTLE_SECS=3)
def test_task_at_its_time_limit_is_stopped_frees_its_place_and_can_continue(night, machine):
    machine.write(".local/bin/continue", "#!/bin/sh\ntouch rest\n").chmod(0o755)
    night.plan("loop", "echo $$ >~/pid; touch half; exec sleep 600", time_limit=600)
    night.plan("follower", "touch follower", "after", "loop")
    night.plan("other", "touch other")
    wait_until_half_done(night, "loop")
    use_up_time(machine)
    night.wait_for(loop="interrupted", other="passed", follower="held: shop/loop was stopped at its time limit")
    until(lambda: processes.read_process_status(int((machine.home / "pid").read_text())) is None)
    night.kill_service()
    machine.start()
    night.wait_for(loop="interrupted")
    assert night.lines()["shop/loop"]["summary"] == "stopped at its time limit of 10m"
    assert is_running(night, "loop")
    assert machine.run_engine_command("continue_limited")["good"]
    night.wait_for(loop="passed", follower="passed")
    assert night.heard()[1:] == ["touch other", "continue", "touch follower"]


@pytest.mark.stress
def test_stopped_task_that_goes_on_by_itself_is_stopped_again_unless_the_user_typed(night, machine):
    machine.write("next", "exec sleep 601")
    night.plan("loop", "touch half; exec sleep 600", time_limit=600)
    wait_until_half_done(night, "loop")
    use_up_time(machine)
    (log,) = machine.home.glob(".claude/projects/*/*.jsonl")
    until(lambda: log.read_text().count("interrupted by user") == 2, night.describe)
    assert night.heard()[1:] == ["exec sleep 601"]
    assert night.states() == {"loop": "interrupted"}
    AgentInRow(machine, night.lines()["shop/loop"]["row"]).submit_prompt("true")
    night.wait_for(loop="passed")


@pytest.mark.stress
@pytest.mark.shorten(places, RESERVATION_SECS=3)
def test_set_up_keeps_its_slot_until_the_time_limit_and_is_then_run_again(night, machine):
    setup = f"case $PWD in *slow) {GATE};; esac"
    question.save_answer(str(night.project), ProjectRecipe("", setup, "true"))
    night.plan("slow", "touch slow", time_limit=600)
    night.plan("other", "touch other")
    until(lambda: night.lines()["shop/slow"]["summary"] == "setting up", night.describe)
    assert (night.states()["other"], night.lines()["shop/slow"]["needs_you"]) == ("in turn, next", None)
    use_up_time(machine)
    night.wait_for(other="passed")
    assert night.lines()["shop/slow"]["summary"] == "its set-up was stopped at its time limit of 10m"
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


@pytest.mark.stress
@pytest.mark.shorten(missing_programs, RETRY_SECS=0.5)
def test_tasks_wait_while_their_program_is_missing_and_start_when_it_is_back(night, machine, monkeypatch):
    machine.stop()
    folders = os.environ["PATH"].split(":")  # the first has the script, and another may have the real program
    others = [folder for folder in folders[1:] if not os.path.exists(f"{folder}/claude")]
    monkeypatch.setenv("PATH", ":".join((folders[0], *others)))
    machine.start()
    night.plan("first", GATE)
    night.plan("a", "touch a")
    night.plan("b", "touch b")
    night.wait_for(first="working")
    program = machine.home / ".local/bin/claude"
    aside = program.rename(program.with_name("aside"))
    machine.write("go", "")
    held = "held: claude is not installed; it starts once that is back"
    night.wait_for(a=held, b=held)
    assert not night.tree("b").exists()
    aside.rename(program)
    night.wait_for(a="passed", b="passed")
    assert night.heard()[1:] == ["touch a", "touch b"]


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
    names = set(night.states())
    window = open_dashboard(120, 30)
    window.wait_for_text("You asked")
    window.press("M")
    window.wait_for_text("lands them too")
    window.press("+")
    window.wait_for_text("Merge 2 tasks")
    window.wait_for_text("Then removes 2 worktrees")
    window.confirm_merge()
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


@pytest.mark.stress
def test_finished_agent_keeps_running_only_if_it_was_entered_and_enter_resumes(night, open_dashboard):
    night.plan("entered", f"{GATE}; touch a")
    night.wait_for(entered="working")
    window = open_dashboard(100, 30)
    window.wait_for_text("enter type")
    window.press("Enter")
    window.wait_for_text("F12")
    window.press("F12")
    night.machine.write("go", "")
    night.plan("server", f"touch a; {QUOTED_PYTHON} -m http.server -b 127.0.0.1 0 & echo $! >~/pid")
    night.plan("plain", "touch plain")
    night.wait_for(entered="passed", server="passed", plain="passed")
    until(lambda: not is_running(night, "plain"), night.describe)
    until(lambda: not is_running(night, "server"), night.describe)
    assert is_running(night, "entered")
    assert processes.read_process_status(int((night.machine.home / "pid").read_text())) is None
    assert re.match(r"Ended \S+ -m http.server", night.lines()["shop/server"]["summary"])

    window.press("/")
    window.type("plain")
    window.wait_for_text_gone("touch a")
    window.press("Enter", "Enter")
    until(lambda: night.lines()["shop/plain"]["run"]["phase"] == "ready", window.text)
    window.wait_for_text("❯")
    window.type("true")
    window.wait_for_text("❯\u00a0true")


@pytest.mark.slow
def test_merge_of_passed_tasks_does_not_put_a_lone_follower_into_its_predecessor(night, machine):
    night.plan("tax", "touch tax; git add tax; git commit -m Tax")
    night.plan("refunds", "touch refunds", "after", "tax")
    night.wait_for(tax="passed", refunds="passed")
    assert machine.run_engine_command("reject_task", agent=night.lines()["shop/tax"]["handle"])["good"]
    merge = [machine.commands / "sot-tui", "merge", "--passed", "--yes"]
    result = preloaded.run(merge, cwd=night.project, capture_output=True, text=True, check=False)
    assert (result.returncode, "(wt/tax), which is not in this landing" in result.stderr) == (1, True), result
    assert not (night.tree("tax") / "refunds").exists()

    follower = night.lines()["shop/refunds"]["handle"]

    def list_blockers(**fields):
        (preview,) = machine.run_engine_command("plan_merges", agents=[follower], **fields)["previews"]
        return {variant["blocker"] for variant in preview["descriptions"] if variant["commits_leftovers"]}

    (refusal,) = list_blockers(into="wt/tax")
    assert "which you rejected" in refusal
    assert machine.run_engine_command("reopen_task", agent=night.lines()["shop/tax"]["handle"])["good"]
    assert list_blockers() == {""}  # the user has selected this one task
    accept(night, "refunds")
    (blocker,) = list_blockers()
    assert re.fullmatch("It follows “touch tax.*”, which is not in this landing", blocker)
    assert list_blockers(into="wt/tax") == {""}
    assert "Merged “touch refunds” (wt/refunds) into “" in machine.run("merge", follower, "--commit", "--yes")
    assert (night.tree("tax") / "refunds").exists()


@pytest.mark.slow
def test_follower_is_not_merged_into_a_predecessor_whose_agent_was_removed(night, machine):
    night.plan("tax", "touch tax; git add tax; git commit -m Tax")
    night.plan("refunds", "touch refunds; git add refunds; git commit -m Refunds", "after", "tax")
    night.wait_for(tax="passed", refunds="passed")
    machine.run("despawn", "shop/tax")
    until(lambda: "shop/tax" not in night.lines(), night.describe)
    accept(night, "refunds")

    merge = [machine.commands / "sot-tui", "merge", "--passed", "--yes"]
    result = preloaded.run(merge, cwd=night.project, capture_output=True, text=True, check=False)
    assert "It follows wt/tax, which is not in this landing" in result.stderr, result
    assert not (night.tree("tax") / "refunds").exists()

    follower = night.lines()["shop/refunds"]["handle"]
    (preview,) = machine.run_engine_command("plan_merges", agents=[follower])["previews"]
    blockers = {variant["blocker"] for variant in preview["descriptions"]}
    assert blockers == {"It follows wt/tax, which is not in this landing"}

    (machine.folder / "state/sot/tui/tasks.json").write_text('{"tasks": [')
    (preview,) = machine.run_engine_command("plan_merges", agents=[follower])["previews"]
    blockers = {variant["blocker"] for variant in preview["descriptions"]}
    assert blockers == {"It would be merged into wt/tax, which may be a task's branch: tasks.json cannot be read"}
    result = preloaded.run(merge, cwd=night.project, capture_output=True, text=True, check=False)
    assert result.returncode == 1, result
    assert "tasks.json" in result.stderr
    assert not (night.tree("tax") / "refunds").exists()


@pytest.mark.stress
def test_undo_lists_an_accepted_task_that_changed_nothing_again(night, machine):
    def list_phases():
        return {name: line["phase"] for name, line in night.lines().items() if name.startswith("shop/")}

    night.plan("tax", "touch tax; git add tax; git commit -m Tax")
    night.plan("report", "true")
    until(lambda: list_phases() == {"shop/tax": "to_review", "shop/report": "to_review"}, night.describe)
    accept(night, "tax")
    accept(night, "report")
    machine.run("merge", "@shop/tax", "@shop/report", "--yes")
    until(lambda: not list_phases(), night.describe)
    command = [machine.commands / "sot-tui", "merge", "--undo", "--yes"]
    undo = preloaded.run(command, cwd=night.project, capture_output=True, text=True, check=False)
    assert "2 tasks are listed again" in undo.stdout, undo
    until(lambda: list_phases() == {"shop/tax": "accepted", "shop/report": "accepted"}, night.describe)
