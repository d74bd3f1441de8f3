"""Planned tasks in a real service, with real git, and a script as the agent."""

import json
import os
import time
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.engine.planned import judge, places
from sot_tui.git import awaited
from tests.planned.night import GATE, git
from tests.planned.short_waits import SHORT_WAITS
from tests.support.forking import preloaded
from tests.support.polling import until
from tests.support.sweeps import sweep

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.timeout(300),
    *SHORT_WAITS,
    pytest.mark.shorten(judge, SETTLE_SECS=3),
    pytest.mark.shorten(places, RESERVATION_SECS=3),
    pytest.mark.shorten(awaited, FETCH_SECS=1, GONE_SECS=1),
]


def task_file():
    return Path(paths.tui_state_folder(os.environ), "tasks.json")


def test_tasks_start_in_the_order_of_the_list_as_places_become_free(night, machine):
    night.plan("a", f"{GATE}; touch a")
    _, third, _ = (night.plan(name, f"touch {name}") for name in "bcd")
    night.wait_for(a="working", b="in turn, next", c="in turn")
    assert machine.run_engine_command("change_task", id=third, step=-1, text="touch edited")["good"]
    machine.run("despawn", "shop/d")
    night.wait_for(c="in turn, next")
    assert [task["listed_as"] for task in machine.list_json()["planned"]] == ["shop/c", "shop/b"]
    assert not night.tree("c").exists()
    machine.write("go", "")
    assert "check passed" in machine.run("wait", "@shop/b", "--check", "--timeout", "200")  # it has not started yet
    night.wait_for(a="passed", b="passed", c="passed")
    assert night.heard()[1:] == ["touch edited", "touch b"]
    assert git(night.project, "rev-list", "--count", "main") == "1\n"


@sweep(place=["here", "shell", "server", "nowhere"], in_gate=[("server",), ("nowhere",)])
def test_merge_counts_wherever_it_was_made_and_a_discard_needs_the_user(night, machine, place):
    night.plan("a", "echo work >a")
    night.wait_for(a="passed")
    night.plan("b", "cp a b", "merged", "a")
    tree = night.tree("a")
    server = machine.folder / "server"
    if place == "here":
        machine.run("merge", "@shop/a", "--yes", "--commit")
    else:
        night.kill_service()
        git(tree, "add", "a")
        git(tree, "commit", "-qm", "Work")
        if place == "server":
            git(machine.folder, "clone", "-q", night.project, server)
            git(night.project, "remote", "add", "origin", server)
            git(night.project, "push", "-qu", "origin", "main", "wt/a")
        if target := {"server": server, "shell": night.project}.get(place):
            git(target, "merge", "--squash", "wt/a")
            git(target, "commit", "-qm", "Squashed")
        if place != "server":
            git(night.project, "worktree", "remove", "--force", tree)
            git(night.project, "branch", "-D", "wt/a")
        machine.start()
    if place == "nowhere":
        night.wait_for(b="held: shop/a has lost its folder")
        machine.run("worktree-clean", "--discard", "a", cwd=night.project)
        night.wait_for(b="held: shop/a was removed, and no merge of it was found")
        until(lambda: "held" in [need["kind"] for need in machine.list_json()["needs_you"]])
    else:
        night.wait_for(b="passed")
        assert (night.tree("b") / "b").read_text() == "work\n"


def test_time_that_passed_while_nothing_ran_starts_the_task_once(night, machine):
    for _ in range(2):
        night.plan("a", "touch a", "at", at=time.time() + 3600, id="the same plan")
    night.plan("b", "touch b")
    night.wait_for(b="passed")
    night.kill_service()
    stored = json.loads(task_file().read_text())
    stored["tasks"][0]["task"]["when"]["at"] -= 7200
    task_file().write_text(json.dumps(stored))
    machine.start()
    night.wait_for(a="passed")
    assert night.heard() == ["touch b", "touch a"]


def test_start_that_is_killed_in_git_or_before_it_is_recorded_runs_once(night, machine):
    hook = night.project / ".git/hooks/post-checkout"
    hook.write_text(f"#!/bin/sh\ntouch ~/hooked; {GATE}")
    hook.chmod(0o755)
    night.plan("a", "touch a")
    until((machine.home / "hooked").exists)
    night.cut_power()
    while_starting = task_file().read_text()
    hook.unlink()
    for _ in range(2):
        task_file().write_text(while_starting)
        machine.start()
        until(lambda: not json.loads(task_file().read_text())["tasks"], night.states)
        night.wait_for(a="passed")
        night.kill_service()
    assert night.heard() == ["touch a"]


def test_task_that_cannot_start_keeps_its_text_and_can_be_tried_again(night, machine):
    task = night.plan("a", "touch a", "at", at=time.time() + 3600)
    night.tree("a").mkdir(parents=True)
    machine.run_engine_command("change_task", id=task, when={})
    night.wait_for(a=f"could not start: {night.tree('a')} is in use")
    night.tree("a").rmdir()
    machine.run_engine_command("change_task", id=task)
    night.wait_for(a="passed")


def test_bad_plans_are_refused_whole(night, machine):
    first = night.plan("a", "touch a", "at", at=time.time() + 3600)
    night.plan("b", "touch b", "after", "a")
    cycle = machine.run_engine_command("change_task", id=first, when={"kind": "merged", "name": "b"})
    assert "cycle" in cycle["sentence"]
    for text, args, environ, code, cause in (
        ("- Add x\n  - blue", (), {}, 2, "Line 2 ('blue') may be a detail, or a task of its own. Say which: --nested"),
        ("- [x] x", (), {}, 2, "no open task"),
        ("- x", ("--skip", "7"), {}, 2, "no task begins on line 7"),
        ("- x", ("--run", "fast"), {}, 2, "--run takes"),
        ("- x\n" * 499, (), {}, 1, "at most 500"),
        ("- x", ("--when", "after nobody"), {}, 1, "no agent is called"),
        ("- x", ("--tries", "99"), {}, 2, "up to 10"),
        ("- x", (), {"CLAUDECODE": "1"}, 1, "person"),
    ):
        command = [machine.commands / "sot-tui", "spawn", night.project, "--tasks", "-", *args]
        result = preloaded.run(
            command, input=text, env=os.environ | environ, capture_output=True, text=True, check=False
        )
        assert (result.returncode, cause in result.stderr) == (code, True), result
    assert list(night.states()) == ["a", "b"]


def test_preview_names_what_would_stop_the_night_and_stores_nothing(night, machine):
    machine.run("service", "install")  # but it is not enabled
    git(night.project, "config", "sot-tui.setup", "something new")
    git(night.project, "config", "--unset", "sot-tui.check")
    plan = machine.run_engine_command(
        "plan_tasks", root=str(night.project), tasks=[{"text": "x"}], mode="plan", preview=True
    )
    topics = [warning["topic"] for warning in plan["warnings"]]
    assert topics == ["trust", "mode", "set-up", "check", "machine", "trial"]
    assert "reboot" not in plan["sentence"]
    assert plan["tasks"][0]["arguments"] == ["--permission-mode", "plan"]
    assert not task_file().exists()


def test_machine_is_kept_awake_while_a_task_waits_and_not_after_a_kill(night, machine, monkeypatch):
    script = '#!/bin/sh\n[ $1 = --version ] && exec echo systemd 257\nshift 3; touch ~/awake-$1; "$@"; rm -f ~/awake-$1'
    machine.write("tools/systemd-inhibit", script).chmod(0o755)
    monkeypatch.setenv("PATH", f"{machine.home}/tools:{os.environ['PATH']}")
    machine.stop()
    machine.start()
    assert "is kept awake" in night.plan_list(
        "- x", "--when", time.strftime("%H:%M", time.localtime(time.time() + 9000))
    )
    until((machine.home / "awake-cat").exists)
    night.kill_service()
    until(lambda: not (machine.home / "awake-cat").exists())


def test_terminal_settles_the_project_and_asks_before_a_list_is_planned(night, machine):
    git(night.project, "config", "sot-tui.check", "test -e installed")
    tasks = machine.write("tasks.md", "- touch b\n- touch c\n")
    shell = machine.start_in_tmux(f"sot-tui spawn {night.project} --tasks {tasks}; cat")
    shell.wait_for_text("Use these settings")
    assert "test -e installed" in shell.text()
    shell.type("y\r")
    shell.wait_for_text("Go ahead?")
    assert not night.states()
    shell.type("y\r")
    night.wait_for(**{"touch-b": "passed"})


def later():
    return "--when", time.strftime("%H:%M", time.localtime(time.time() + 9000))


def test_task_is_named_and_not_planned_again_until_it_is_cancelled_or_discarded(night, machine):
    night.allow(3)
    night.plan_list("- touch a\n- touch b\n- touch c\n")
    night.wait_for(**{"touch": "passed", "touch-b": "passed", "touch-c": "passed"})
    until(lambda: len(json.loads(task_file().read_text())["finished"]) == 3)
    machine.run("merge", "@shop/touch", "--yes", "--commit")
    machine.run("despawn", "shop/touch-b")
    git(night.project, "worktree", "remove", "--force", night.tree("touch-b"))
    text = "1. touch a\n2. touch b\n3. touch c\n4. touch d\n"
    plan = night.plan_list(text, "--run", "in-order", "--skip", "2", "--dry-run")
    assert "already merged as shop/touch" in plan
    assert "already started as shop/touch-c" in plan
    assert "shop/touch-d, after shop/touch-c" in plan
    assert "Planned 2 tasks" in night.plan_list(text, *later())
    assert "already planned as shop/touch-d" in night.plan_list(text, "--keep", "1", "--dry-run")
    night.plan_list("- touch e", *later())
    assert "2 planned tasks" in machine.run("despawn", "shop/touch-d", "--list")
    assert [task["task"] for task in machine.list_json()["planned"]] == ["touch e"]


def test_plan_names_lacking_files_and_can_attach_them(night, machine):
    (night.project / "spec").mkdir()
    (night.project / "spec/requirements.md").write_text("1.1 Coupons expire")
    (night.project / "installed").write_text("")
    (night.project / "spec/tasks.md").write_text("- [ ] Read .env, .gitignore and ./installed\n  - Requirements: 1.1")
    fields = {"root": str(night.project), "tasks": [], "source": {"path": "spec/tasks.md"}, "preview": True, "shown": 1}
    plan = machine.run_engine_command("plan_tasks", **fields)
    problems = [warning["problem"].partition(": ")[2] for warning in plan["warnings"] if "lack" in warning["problem"]]
    assert problems == ["spec/requirements.md (not committed)", "installed (ignored)"]
    assert "This task is from spec/tasks.md" in plan["shown_text"]
    assert "Your folder may not have that file" in plan["shown_text"]
    plan = machine.run_engine_command("plan_tasks", **fields, attach_files=True)
    assert "A copy: [File requirements.md " in plan["shown_text"]
    assert "files" not in [warning["topic"] for warning in plan["warnings"]]


def test_plan_names_an_edited_file_and_can_attach_it(night, machine):
    (night.project / ".gitignore").write_text(".env\ninstalled\ntonight\n")
    fields = {"root": str(night.project), "tasks": [{"text": "Tidy .gitignore"}], "preview": True, "shown": 1}
    problems = [warning["problem"] for warning in machine.run_engine_command("plan_tasks", **fields)["warnings"]]
    assert "The worktrees will lack your uncommitted edits of .gitignore" in problems
    plan = machine.run_engine_command("plan_tasks", **fields, attach_files=True)
    assert "lacks my latest edits of .gitignore. A copy: [File " in plan["shown_text"]
    assert "files" not in [warning["topic"] for warning in plan["warnings"]]


@pytest.mark.stress
def test_task_holds_no_place_during_its_check_and_goes_first_when_it_is_sent_back(night, machine):
    night.use_script_with_conversation()
    night.set_check("if [ -e a ]; then sh ~/gate; exit 1; fi")
    night.plan("a", "touch a", tries=2)
    night.plan("b", "until [ -e ~/finish ]; do sleep 0.1; done; touch b")
    night.plan("c", "touch c")
    night.wait_for(a="checking", b="working")
    machine.write("go", "")
    until(lambda: night.lines()["shop/a"]["queue"]["count"], night.describe)
    assert len(night.heard()) == 2
    machine.write("finish", "")
    until(lambda: len(night.heard()) == 4, night.describe)
    assert "check failed" in night.heard()[2]
    assert night.heard()[3] == "touch c"


def test_task_that_begins_with_a_slash_is_text_unless_it_is_confirmed(night, machine):
    assert night.plan_list("- /clear the basket", "--show", "1") == "`/clear` the basket\n"
    assert night.plan_list("- /clear the basket", "--show", "1", "--commands") == "/clear the basket\n"
    machine.run_engine_command("change_task", id=night.plan("a", "a", "at", at=time.time() + 3600), text="/exit it")
    assert [task["task"] for task in machine.list_json()["planned"]] == ["`/exit` it"]


def test_chain_goes_on_after_each_turn_in_a_project_with_no_check(night):
    git(night.project, "config", "--unset", "sot-tui.check")
    night.plan_list("- echo work >one\n- cp one two\n", "--run", "in-order")
    until((night.tree("cp-one-two") / "two").exists, night.states)
    night.kill_service()
    night.machine.start()
    until(lambda: night.lines().get("shop/cp-one-two", {}).get("title") == "cp one two", night.lines)


def list_warnings(night, **fields):
    fields |= {"root": str(night.project), "tasks": [{"text": "touch a"}], "preview": True}
    return str(night.machine.run_engine_command("plan_tasks", **fields)["warnings"])


@pytest.mark.stress
def test_damaged_files_of_other_features_do_not_stop_a_task(night, machine):
    machine.stop()
    for name in ("hand-overs", "continuing", "checks"):
        task_file().with_name(f"{name}.json").write_text("")
    machine.start()
    until(lambda: "may fail to start or to be checked" in list_warnings(night))
    night.plan("a", "touch a")
    until((night.tree("a") / "a").exists, night.describe)


def test_plan_says_that_a_folder_is_in_use(night, machine):
    machine.run("spawn", str(night.project))
    assert "Its folder is in use, so it cannot start there" in list_warnings(night, in_place=True)
