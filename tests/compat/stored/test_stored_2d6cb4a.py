"""What 2d6cb4a stored is all there: decisions, task ids, shared lists, sandboxes and combined pull requests."""

import json
import time

from sot_tui.agents.sandboxes.claude import ClaudeSandbox
from sot_tui.agents.sandboxes.codex import CodexSandbox
from tests.compat.packed_home import read_tasks, wait_for_agent, wait_for_fleet_field, wait_for_phases
from tests.compat.release import run
from tests.compat.release_2d6cb4a import PHASES
from tests.compat.release_b0aee30 import git, read_prompts, wait_for_merges
from tests.support.polling import until


def has_passed(agent):
    return agent["check"] and agent["check"]["state"] == "passed"


def assert_tasks_keep_their_ids_phases_and_results(decided):
    wait_for_phases(decided, **PHASES)
    wait_for_merges(decided, login="merged", tax="merged")
    tasks = read_tasks(decided)
    for names in PHASES.values():
        for name in names:
            assert tasks[name]["task_id"] == decided.ids["tasks"][name]
    assert tasks["coupons"]["check"]["base_moved"]
    assert tasks["prices"]["phase_reason"] == "it asks a question: Should I remove both?"
    assert not (decided.home / "checked").exists()
    assert not list(decided.home.glob(".local/state/sot/tui/*.damaged-*"))


def assert_shared_list_keeps_its_time_and_both_sandboxes(decided, started):
    wait_for_fleet_field(decided, "planned")
    decided.run("despawn", "shop/audit")  # so that today's code writes the file
    (gifts,) = wait_for_fleet_field(decided, "planned").values()
    assert (gifts["agent"], gifts["other_agent"]) == ("claude", "codex")
    assert started + 7 * 3600 < gifts["when"]["at"] < started + 8 * 3600
    assert ClaudeSandbox().is_in(gifts["arguments"])
    stored = json.loads((decided.home / ".local/state/sot/tui/tasks.json").read_text())["tasks"]
    (other,) = [entry["other"] for entry in stored if entry["task"]["id"] == gifts["id"]]
    assert CodexSandbox().is_in(other["arguments"])


def assert_next_plan_asks_for_the_sandbox():
    _, output = run("sot-tui spawn --task Seeds --when 'in turn' --dry-run", "shop", both=True)
    assert "Mode: sandbox" in output


def test_daemon_takes_over_the_stored_decisions_and_plans(decided):
    started = time.time()
    decided.start()
    assert_tasks_keep_their_ids_phases_and_results(decided)
    assert_shared_list_keeps_its_time_and_both_sandboxes(decided, started)
    assert_next_plan_asks_for_the_sandbox()


def assert_check_runs_again_without_a_new_turn(decided):
    wait_for_agent(decided, "shop-wt-cart-fixbox", has_passed)
    wait_for_phases(decided, to_review=["cart"])
    assert read_prompts(decided, "shop-wt-cart") == []


def assert_prompt_is_found_in_the_log_and_not_sent_again(decided, file, prompt):
    """Only the time of the attempt tells this prompt from an earlier one with the same text."""
    until(lambda: prompt["id"] in json.loads(file.read_text())["delivered"], file.read_text)
    assert prompt["text"] not in read_prompts(decided, "shop-wt-ship")


def assert_task_that_was_reading_its_mail_is_to_review_again(decided):
    wait_for_agent(decided, "shop-wt-stock-fixbox", has_passed)
    wait_for_phases(decided, to_review=["stock"])


def test_prompt_check_and_turn_that_were_cut_off_go_on(decided):
    file = decided.home / ".local/state/sot/tui/prompts.json"
    (queue,) = json.loads(file.read_text())["queues"].values()
    (prompt,) = queue["prompts"]
    (decided.home / "hold").unlink()
    decided.start()
    assert_check_runs_again_without_a_new_turn(decided)
    assert_prompt_is_found_in_the_log_and_not_sent_again(decided, file, prompt)
    assert_task_that_was_reading_its_mail_is_to_review_again(decided)


def test_tasks_of_the_combined_pull_request_are_cleaned_up_once_it_is_merged(decided):
    origin = decided.home / "origin.git"
    (branch,) = git(origin, "for-each-ref", "--format=%(refname)", "refs/heads/tasks")
    git(origin, "update-ref", "refs/heads/main", branch)
    decided.start()
    until(lambda: not git(decided.project, "branch", "--list", "wt/vat", "wt/refunds"))
    for name in ("vat", "refunds"):
        assert not (decided.home / f"src/worktrees/shop-wt-{name}").exists()


def test_undo_brings_back_the_landed_tasks_and_the_one_that_changed_nothing(decided):
    cart = decided.home / "src/worktrees/shop-wt-cart"
    git(cart, "reset", "--hard", "main@{1}")  # it began on the landing, which rules out an undo
    (decided.home / "hold").unlink()
    decided.start()
    wait_for_merges(decided, login="merged", tax="merged")
    decided.run("merge", "--undo", "--yes")
    assert git(decided.project, "log", "--format=%s") == ["Shop"]
    landed = ("login", "tax", "rounding")
    wait_for_phases(decided, accepted=landed)
    tasks = read_tasks(decided)
    for name in landed:
        assert tasks[name]["task_id"] == decided.ids["tasks"][name]
