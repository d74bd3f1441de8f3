"""Checks at a turn's end in a real daemon, with no dashboard."""

import os

import pytest

from sot_tui.engine.checks import lapses
from tests.checks.workshop import wait_for_check
from tests.merges.queue.test_merge_queue import wait_until_gone
from tests.merges.queue_driver import restart_after_kill
from tests.support.polling import until


def read_listed_check(machine, name):
    return next(agent["check"] for agent in machine.list_json()["agents"] if agent["handle"] == name)


def test_each_turn_is_checked_and_the_commands_report_it(project, shop, machine):
    tree = shop.add("a", {"broken": "test_tax\n"})
    shop.report("a", "idle")
    machine.start()
    wait_for_check("a", "after_turn")
    shop.report("a")
    assert "check failed: FAILED test_tax" in project.run("wait", "@a", "--check", code=1, SOT_SELF_HOST="box")[0]
    assert read_listed_check(machine, "a")["summary"] == "FAILED test_tax"
    assert machine.run_engine_command("read_check", agent="a")["lines"] == ["started", "FAILED test_tax", "1 failed"]
    daemon_niceness = os.getpriority(os.PRIO_PROCESS, machine.daemon.pid)
    assert int(shop.runs()[0][1]) >= min(19, daemon_niceness + 10)
    assert "done" in machine.run("wait", "@a")

    shop.report("a", "working")
    assert read_listed_check(machine, "a")["state"] == "after_turn"
    (tree / "broken").rename(tree / "mended")
    shop.report("a")
    assert "check passed" in machine.run("wait", "@a", "--check")


def test_project_that_did_not_choose_it_is_checked_only_on_request(project, shop, machine):
    shop.choose(check_turns=False)
    for name in "ab":
        shop.add(name, {name: "x\n"})
        shop.report(name)
    machine.start()
    until(lambda: machine.run_engine_command("run_check", agent="b")["good"])
    wait_for_check("b", "passed")
    assert (read_listed_check(machine, "a"), len(shop.runs())) == (None, 1)
    assert "not checked" in project.run("wait", "@a", "--check", code=1, SOT_SELF_HOST="box")[0]

    answer = {"folder": str(project.work), "answer": {"check": shop.command}, "check_turns": True}
    assert machine.run_engine_command("save_project_settings", **answer)["good"]
    wait_for_check("a", "passed")


def test_killed_service_stops_its_check_runs_it_again_and_keeps_results(shop, machine):
    shop.add("a", {"a": "x\n"})
    shop.add("b", {"b": "x\n"})
    shop.gate.touch()
    shop.report("a")
    machine.start()
    pid = int(until(shop.runs)[0][0])
    restart_after_kill(machine)
    wait_until_gone(pid)
    shop.gate.unlink()
    passed = wait_for_check("a", "passed")

    machine.stop()
    shop.report("b")
    machine.start()
    wait_for_check("b", "passed")
    assert (wait_for_check("a", "passed"), len(shop.runs())) == (passed, 3)


@pytest.mark.stress
def test_check_gives_way_to_a_merge_and_to_a_new_turn(project, shop, machine):
    shop.add("a", {"a": "x\n"})
    project.agent("merged")
    shop.gate.touch()
    shop.report("a")
    machine.start()
    until(shop.runs)

    project.merge("merged", "--no-check", "--yes")
    second = until(lambda: shop.runs()[1:])[0]
    assert "merged" in second
    shop.report("a", "working")
    wait_until_gone(int(second[0]))
    wait_for_check("a", "after_turn")


@pytest.mark.shorten(lapses, FILES_SECS=0.1)
def test_result_lapses_when_its_files_or_its_command_change(project, shop, machine):
    tree = shop.add("a", {"broken": "x\n"})
    shop.report("a")
    machine.start()
    wait_for_check("a", "failed")
    (tree / "broken").rename(tree / "mended")
    wait_for_check("a", "passed")
    project.save(project.work, {"broken": "x\n", "mended": "other\n"})
    wait_for_check("a", "passed", has_base_moved=True, conflicts=("mended",))
    project.git("config", "sot-tui.check", "true")
    assert "not approved" in wait_for_check("a", "not_run").summary
    machine.run_engine_command("save_project_settings", folder=str(project.work), answer={"check": "true"})
    wait_for_check("a", "passed")


@pytest.mark.usefixtures("machine")
def test_list_shows_which_check_is_setting_up_and_which_waits(shop, open_dashboard):
    shop.use(setup=f"while [ -e {shop.gate} ]; do sleep 0.05; done", check="true")
    shop.gate.touch()
    for name in "ab":
        shop.add(name, {name: "x\n"})
        shop.report(name)
    window = open_dashboard(80, 24)
    window.wait_for_text("setting up")
    window.wait_for_text("check waits")
    shop.gate.unlink()
    window.wait_for_text("2 to review")
