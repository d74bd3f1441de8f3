"""What 049137a stored is all there: task lists, time limits, evidence, accepted marks and landings."""

import json
import time

from tests.compat.packed_home import has_result, read_fleet_field, wait_for_agent, wait_for_fleet_field
from tests.compat.release import run
from tests.compat.release_049137a import BROKEN, COUPONS, PRUNE, ROUNDING, SHIP, SLOW, VAT
from tests.compat.release_59f187a import read_agent_start
from tests.compat.release_b0aee30 import git, read_prompts, wait_for_merges
from tests.support.polling import until


def assert_results_evidence_and_plans_are_kept(morning, started):
    checks = {
        handle: wait_for_agent(morning, handle, has_result)["check"]
        for handle in (BROKEN, COUPONS, PRUNE, ROUNDING, SHIP, VAT)
    }
    assert [checks[handle]["state"] for handle in (BROKEN, COUPONS, ROUNDING, SHIP)] == [
        "failed",
        "passed",
        "no_changes",
        "passed",
    ]
    assert checks[VAT]["base_tests"]["failed"] == ["test_two (test_cart.CartTest.test_two)"]
    assert checks[PRUNE]["lost_tests"] == ["test_cart.py"]
    assert checks[PRUNE]["held"] == "removed tests"
    wait_for_merges(morning, login="merged", tax="merged")

    tasks = {task["short_name"]: task for task in wait_for_fleet_field(morning, "planned").values()}
    assert {name: task["time_limit"] for name, task in tasks.items()} == {"gifts": 10800, "wrap": 10800, "audit": 10800}
    assert tasks["wrap"]["when"]["name"] == "shop/gifts"
    assert started + 7 * 3600 < tasks["gifts"]["when"]["at"] < started + 8 * 3600
    assert not (morning.home / "checked").exists()


def assert_cut_off_task_continues_and_the_one_at_its_limit_waits(morning):
    assert f"--resume {morning.ids['sessions']['stock-run-sh']}" in read_agent_start(morning, "shop-wt-stock-run-sh")
    assert until(lambda: read_prompts(morning, "shop-wt-stock-run-sh")) == ["continue"]
    slow = wait_for_agent(morning, SLOW, lambda agent: agent["state"] == "interrupted")
    assert slow["summary"] == "stopped at its time limit of 1m"
    assert len((morning.home / "heard").read_text().splitlines()) == 1


def assert_accepted_mark_names_the_same_work(morning, marks):
    """The mark holds a hash of the work, so a change in how that is computed would drop every acceptance."""
    coupons = wait_for_agent(morning, COUPONS, lambda agent: agent["row"])
    diff = morning.run_engine_command("read_diff", folder=coupons["work_folder"])
    assert diff["status"]["work"] == marks[f"row:{coupons['row']}"]["accepted"]


def assert_new_plan_leaves_out_the_tasks_that_the_release_planned(morning):
    wait_for_agent(morning, SHIP, has_result)
    morning.write("TODO.md", (morning.home / "TODO.md").read_text() + "- [ ] Refunds\n")
    lines = run("sot-tui spawn --tasks ~/TODO.md --nested details --dry-run", "shop")[1].splitlines()
    assert sum("already merged" in line for line in lines) == 2
    assert sum("left out" in line for line in lines) == 9
    assert sum("shop/refunds" in line for line in lines) == 1


def assert_planned_list_is_cancelled_as_a_whole(morning):
    wait_for_fleet_field(morning, "planned")
    morning.run("despawn", "shop/audit", "--list")
    assert read_fleet_field(morning, "planned") == {}


def test_daemon_takes_over_the_stored_morning(morning):
    marks = json.loads((morning.home / ".local/state/sot/tui/marks.json").read_text())["marks"]
    started = time.time()
    morning.start()
    assert_results_evidence_and_plans_are_kept(morning, started)
    assert_cut_off_task_continues_and_the_one_at_its_limit_waits(morning)
    assert_accepted_mark_names_the_same_work(morning, marks)
    assert_new_plan_leaves_out_the_tasks_that_the_release_planned(morning)
    assert_planned_list_is_cancelled_as_a_whole(morning)


def test_one_undo_brings_back_both_tasks_that_the_release_landed(morning):
    for name in ("slow-run-sh", "stock-run-sh"):  # they began on the landing, which rules out an undo
        git(morning.home / f"src/worktrees/shop-wt-{name}", "reset", "--hard", "main@{1}")
    morning.start()
    wait_for_merges(morning, login="merged", tax="merged")
    morning.run("merge", "--undo", "--yes")
    assert git(morning.project, "log", "-1", "--format=%s") == ["Shop"]
    for name in ("login", "tax"):
        assert (morning.home / f"src/worktrees/shop-wt-{name}/{name}.txt").read_text() == "plum\n"
        wait_for_agent(morning, f"shop-wt-{name}-fixbox", lambda agent: agent["row"])


def test_merge_of_what_passed_in_the_release_leaves_out_unfinished_work_and_changed_tests(morning):
    morning.start()
    wait_for_agent(morning, SHIP, has_result)
    morning.run("merge", "--passed", "--yes")
    changed = git(morning.project, "diff", "--name-only", "main@{1}", "main")
    assert changed == ["coupons.txt", "ship.txt"]
