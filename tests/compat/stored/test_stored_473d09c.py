"""What 473d09c stored is all there: the work of decisions, numbered turns, allowed checks and trials."""

import json
import os

from sot_tui.comm.home import CommHome
from sot_tui.spawn.start_defaults import read_start_defaults
from tests.compat.packed_home import read_tasks, wait_for_fleet_field, wait_for_phases
from tests.compat.release import run
from tests.compat.release_473d09c import PHASES
from tests.compat.release_b0aee30 import git
from tests.planned.night import find_trial_warning
from tests.support.polling import until


def assert_tasks_keep_their_ids_and_allowed_check(tried):
    tasks = read_tasks(tried)
    assert {name: tasks[name]["task_id"] for name in tried.ids["tasks"]} == tried.ids["tasks"]
    gifts = wait_for_fleet_field(tried, "planned")[tried.ids["tasks"]["gifts"]]
    assert gifts["allowed_check"] == "sh check"
    assert "stray.txt" in str(wait_for_fleet_field(tried, "checks"))
    assert not list(tried.home.glob(".local/state/sot/tui/*.damaged-*"))


def assert_accepted_and_moved_work_lands_without_the_rejected_work(tried):
    tried.run("merge", "@shop/coupons", "@shop/footer", "--squash", "--yes")
    assert git(tried.project, "ls-files") == ["check", "coupons.txt", "footer.txt"]
    assert "Coupons" in git(tried.project, "log", "--format=%s")


def test_tasks_are_kept_and_only_the_accepted_ones_land(tried):
    tried.start()
    wait_for_phases(tried, **PHASES)
    assert_tasks_keep_their_ids_and_allowed_check(tried)
    assert_accepted_and_moved_work_lands_without_the_rejected_work(tried)


def test_acceptance_holds_only_for_the_stored_tree(tried):
    tried.write("src/worktrees/shop-wt-coupons/coupons.txt", "pear\n")
    code, output = run("sot-tui merge @shop/coupons --commit --yes", "shop", both=True)
    assert code == 1
    assert "accepted" in output


def test_next_turn_is_numbered_after_the_stored_ones(tried):
    file = tried.home / ".local/state/sot/tui/turn-numbers.json"
    last = json.loads(file.read_text())["last_turn_number"]

    def read_number():
        turns = json.loads(file.read_text())["turns"]
        (number,) = (turn["mark"]["number"] for agent, turn in turns.items() if "login" in agent)
        return number or 0

    tried.start()
    wait_for_phases(tried, **PHASES)
    tried.run("prompt", "@shop/login", "Once more")
    until(lambda: read_number() > last, file.read_text)


def test_passed_trial_still_counts_and_the_one_that_was_cut_off_is_removed(tried):
    (tried.home / "hold").unlink()
    tried.start()
    until(lambda: not git(tried.project, "branch", "--list", "wt/trial-*"))
    plan = {"root": str(tried.project), "tasks": [{"text": "Seeds"}], "preview": True}
    # Tasks have run in this mode too, which alone would remove the warning. So look at the stored trial itself.
    defaults = read_start_defaults(CommHome(str(tried.home / ".sot-comm")), os.environ, str(tried.project))
    assert defaults.passed_trials == ("claude edits and check",)
    assert not find_trial_warning(tried.run_engine_command("plan_tasks", **plan, mode="edits and check"))
    assert find_trial_warning(tried.run_engine_command("plan_tasks", **plan, mode="auto"))
