"""What b0aee30 stored is all there, and the work that it left goes on."""

import re
import time
from pathlib import Path

from tests.compat.packed_home import has_result, read_fleet_field, wait_for_agent, wait_for_fleet_field
from tests.compat.release import document
from tests.compat.release_59f187a import read_agent_start
from tests.compat.release_b0aee30 import COUPONS, EXPIRY, SHIP, TAX, VAT, git, read_prompts, wait_for_merges
from tests.support.machine import AgentInRow
from tests.support.polling import until


def read_attachment(prompt):
    """Return the contents of the file whose path is in a prompt."""
    return Path(re.search(r"/[^\s\"']+\.(png|csv)", prompt)[0]).read_bytes()


def assert_settings_results_findings_and_plans_are_kept(night, started):
    project = night.run_engine_command("read_project_settings", folder=str(night.project))["question"]
    recipe = {"copy": ".env", "setup": "touch installed", "check": "sh check"}
    assert project["current"].items() >= (recipe | {"teardown": 'echo "${PWD##*/}" >> ~/torn-down'}).items()
    approvals = ("is_setup_approved", "is_check_approved", "is_teardown_approved", "checks_turns")
    assert ([project[name] for name in approvals], project["is_new"]) == ([True] * 4, False)

    merges = wait_for_merges(night, tax="failed", login="merged", cart="running", ship="waiting")
    assert [merges["login"]["commit"]] == git(night.project, "rev-parse", "main")
    output = night.run_engine_command("read_merge_output", id=merges["tax"]["id"])
    assert (output["lines"], "FAILED damson" in output["fix_prompt"]) == (["FAILED damson"], True)

    coupons, expiry = (wait_for_agent(night, handle, has_result) for handle in (COUPONS, EXPIRY))
    checks = read_fleet_field(night, "checks")
    for agent in (coupons, expiry):
        check = checks[f"row:{agent['row']}"]
        assert (check["state"], check["at"] < started) == ("passed", True)
    assert "SOT_PORT=26360\n" in read_agent_start(night, "shop-wt-coupons-run-echo")

    review = wait_for_agent(night, COUPONS, lambda agent: agent["review"])["review"]
    assert (review["state"], review["reviewer"], review["open_findings"]) == ("done", "codex", 2)
    comments = night.run_engine_command("load_review", folder=coupons["work_folder"])["comments"]
    assert [[comment[key] for key in ("author", "severity", "first", "draft", "text")] for comment in comments] == [
        ["Codex", "", 0, True, "Two things"],
        ["Codex", "high", 1, False, "The jam never expires"],
        ["Codex", "low", 0, True, "The jar has no label"],
    ]

    queue = wait_for_fleet_field(night, "queues")[f"row:{coupons['row']}"]
    assert [(prompt["when"]["kind"], prompt["when"]["name"]) for prompt in queue["prompts"]] == [
        ("merged", "shop/ship"),
        ("at", ""),
        ("after", "shop/tax-run-echo"),
    ]
    assert not queue["paused"]  # it is stored as paused, for older releases
    tasks = {task["short_name"]: task for task in wait_for_fleet_field(night, "planned").values()}
    receipts, audit, labels = (tasks[name] for name in ("receipts", "audit", "labels"))
    assert (receipts["when"]["kind"], receipts["when"]["name"]) == ("after", "shop/refunds")
    assert (receipts["tries"], receipts["review"], receipts["arguments"]) == (3, True, ["--model", "opus"])
    assert (labels["when"]["kind"], labels["when"]["name"]) == ("merged", "shop/ship")
    assert (audit["agent"], audit["when"]["kind"]) == ("codex", "at")
    assert started + 7 * 3600 < audit["when"]["at"] == queue["prompts"][1]["when"]["at"] < started + 8 * 3600
    assert (night.home / "heard").read_text() == ""


def assert_right_agents_resume_after_a_finished_and_a_cut_off_hand_over(night):
    assert f"resume {night.ids['sessions'][EXPIRY]}" in read_agent_start(night, "shop-wt-let-expire-run")
    tax = wait_for_agent(night, TAX, lambda agent: agent["agent"] == "codex" and agent["queue"]["count"])
    (prompt,) = wait_for_fleet_field(night, "queues")[f"row:{tax['row']}"]["prompts"]
    (notes,) = night.home.glob(f".local/state/sot/workspaces/{tax['row']}/hand-over/*.md")
    assert (prompt["text"].startswith("Take over"), "FAILED damson" in notes.read_text()) == (True, True)

    read_agent_start(night, "shop-wt-tax-run-echo")
    AgentInRow(night, tax["row"]).type("\x04")  # the successor ends before it has taken its prompt
    resume = f"--resume {night.ids['first_sessions']['tax']}"
    until(lambda: resume in read_agent_start(night, "shop-wt-tax-run-echo"))


def test_daemon_takes_over_the_stored_night(night):
    started = time.time()
    night.start()
    assert_settings_results_findings_and_plans_are_kept(night, started)
    assert_right_agents_resume_after_a_finished_and_a_cut_off_hand_over(night)


def test_overnight_merges_land_once_and_what_waited_for_them_follows(night):
    night.write(".config/sot/tui.toml", "max_working = 9\n")
    (night.home / "hold").unlink()
    (before,) = git(night.project, "rev-parse", "main")
    night.start()
    wait_for_merges(night, tax="failed", login="merged", cart="merged", ship="merged")
    assert sorted(git(night.project, "log", "--no-merges", "--format=%s", f"{before}..")) == [
        "Add cart",
        "Add cart2",
        "Add ship",
    ]
    assert len(git(night.project, "rev-list", "--first-parent", f"{before}..")) == 2
    assert git(night.project, "branch", "--list", "wt/cart", "wt/ship") == []
    assert {"shop-wt-cart", "shop-wt-ship"} <= set((night.home / "torn-down").read_text().split())

    for folder, text in (("shop-wt-coupons-run-echo", "why is the total red?"), ("shop-wt-labels", "Labels")):
        (prompt,) = until(lambda folder=folder: read_prompts(night, folder))
        assert (text in prompt, read_attachment(prompt)[:4]) == (True, b"\x89PNG")
    labels = night.home / "src/worktrees/shop-wt-labels"
    assert {"ship.txt", ".env", "installed"} <= {path.name for path in labels.iterdir()}
    assert "Refunds" in until(lambda: read_prompts(night, "shop-wt-refunds"))[0]
    assert "--model opus" in read_agent_start(night, "shop-wt-refunds")
    assert "audit" in [task["short_name"] for task in read_fleet_field(night, "planned").values()]

    tax = wait_for_agent(night, TAX, lambda agent: agent["check"]["state"] == "failed")["check"]
    assert (tax["summary"], tax["attempt"], tax["tries"], tax["will_retry"]) == ("FAILED damson", 2, 2, False)
    timed, _ = wait_for_agent(night, COUPONS, lambda agent: len(agent["waiting_prompts"]) == 2)["waiting_prompts"]
    assert night.run_engine_command("reschedule_prompt", id=timed["id"])["good"]
    (prompt,) = until(lambda: read_prompts(night, "shop-wt-coupons-run-echo")[1:])
    assert ("use the new prices" in prompt, read_attachment(prompt)) == (True, b"quince 3\n")


def test_merge_that_the_release_landed_can_be_undone(night):
    night.run("merge", "--undo", "--yes")
    assert not (night.project / "login.txt").exists()
    assert (night.home / "src/worktrees/shop-wt-login/login.txt").read_text() == "plum\n"


def test_check_is_not_repeated_for_a_tree_that_passed_in_the_release(night):
    night.run("merge", f"@{SHIP}", "--keep", "--yes")
    assert [path.exists() for path in (night.project / "ship.txt", night.home / "checked")] == [True, False]


def test_only_the_later_commit_lands_from_a_branch_that_the_release_squashed_and_kept(night):
    (night.project / "vat.txt").write_text("changed on main\n")
    git(night.project, "commit", "-qam", "Change the squashed file")
    night.run("merge", f"@{VAT}", "--squash", "--keep", "--yes")
    assert git(night.project, "diff", "--name-only", "main~", "main") == ["vat2.txt"]


def test_worktree_stacked_on_uncommitted_work_lands_after_that_work(night):
    changes = document(f"changes @{EXPIRY}", "shop")
    assert (changes["base"], [file["path"] for file in changes["files"]]) == ("wt/coupons-run-echo", ["expiry.txt"])
    for handle, name in ((COUPONS, "coupons.txt"), (EXPIRY, "expiry.txt")):
        night.run("merge", f"@{handle}", "--squash", "--commit", "--keep", "--yes")
        assert git(night.project, "diff", "--name-only", "main~", "main") == [name]
