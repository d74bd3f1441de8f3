"""What b35f239 stored is all there, and can be worked with."""

import subprocess

import pytest

from tests.compat.packed_home import wait_for_agent, wait_for_fleet_field
from tests.compat.release import document, run
from tests.compat.release_59f187a import read_agent_start
from tests.compat.release_b35f239 import COUPONS, DOCS, TAX
from tests.compat.stored.test_stored_59f187a import installed
from tests.support.approvals import approve_commands


@pytest.mark.slow
def test_daemon_resumes_the_stored_agents_with_their_prompts(shop):
    shop.start()
    sessions = shop.ids["sessions"]
    start = read_agent_start(shop, "shop-wt-coupons")
    assert f"--resume {sessions[COUPONS]}" in start
    assert "--model opus" in start
    assert f"resume {sessions[DOCS]}" in read_agent_start(shop, "shop-wt-docs")
    assert shop.ask("tui.project", folder=str(shop.project))["arguments"] == {"claude": ["--model", "opus"]}

    coupons = wait_for_agent(shop, COUPONS, lambda agent: agent["state"] == "interrupted" and agent["queue"]["paused"])
    key = f"row:{coupons['row']}"
    prompts = wait_for_fleet_field(shop, "queues")[key]["prompts"]
    assert [prompt["text"] for prompt in prompts] == ["then let them expire", "and count\nthem"]
    assert shop.run_engine_command("send_prompt", to=key, text="again", id="23282656dfdd3fa1")["delivered"]
    (draft,) = shop.run_engine_command("load_drafts")["drafts"]
    assert (draft["text"], draft["left"]) == ("a draft\nof two lines", [key])


@pytest.mark.as_user
def test_daemon_keeps_the_stored_merges_reviews_and_feedback(shop):
    shop.start()
    login, tax = wait_for_fleet_field(shop, "merges").values()
    assert (login["branch"], login["state"], tax["branch"], tax["state"]) == ("wt/login", "merged", "wt/tax", "failed")
    output = shop.run_engine_command("read_merge_output", id=tax["id"])
    assert output["lines"] == ["the tax is nosmad"]
    assert "the tax is nosmad" in output["fix_prompt"]

    folder = f"{shop.home}/src/worktrees/shop-wt-coupons"
    review, changes = (shop.run_engine_command(name, folder=folder) for name in ("load_review", "read_diff"))
    assert [(comment["text"], bool(comment["sent"])) for comment in review["comments"]] == [("Say which jam", True)]
    assert review["viewed"] == [file["fingerprint"] for file in changes["diff"]["files"]] != []
    assert (review["seen"]["tree"], changes["status"]["base"]) == (changes["shown"]["tree"], "v2")

    wait_for_agent(shop, DOCS, lambda agent: agent["needs_you"] == "feedback")
    pull = document(f"changes @{DOCS}", "shop")["pull_request"]
    assert (pull["number"], pull["state"], pull["new_feedback"]) == (1, "open", 1)


def test_stored_merge_and_discard_can_both_be_undone(shop):
    assert (shop.project / "login.txt").exists()
    # A merge that was pushed, or that a branch builds on, is never undone.
    assert run("git remote remove origin", "shop")[0] == run("git reset --hard v2", "worktrees/shop-wt-docs")[0] == 0
    shop.run("merge", "--undo", "--yes")
    assert not (shop.project / "login.txt").exists()
    assert subprocess.check_output(["git", "show", "wt/login:login.txt"], cwd=shop.project) == b"quince\n"
    shop.run("worktree-new", "scrap", "--restore")
    assert (shop.home / "src/worktrees/shop-wt-scrap/scrap.txt").read_text() == "medlar\n"


def test_merge_checks_and_lands_with_the_stored_scratch_checkout(shop):
    approve_commands(shop.project)  # that release stored no approval for a check
    code, output = run(f"sot-tui merge @{TAX} --keep --yes", "shop", both=True)
    assert (code, "the tax is nosmad" in output) == (1, True), output
    shop.run("merge", f"@{TAX}", "--keep", "--no-check", "--yes")
    assert (shop.project / "tax.txt").read_text() == "damson\n"


@pytest.mark.slow
def test_search_finds_both_agents_with_the_stored_index(shop):
    for word, handle in (("marmalade", COUPONS), ("rhubarb", DOCS)):
        assert [hit["session_id"] for hit in document(f"find {word}", "shop")["hits"]] == [shop.ids["sessions"][handle]]


@pytest.mark.slow
def test_removing_the_setup_leaves_only_the_files_of_the_user(shop):
    ours = [shop.home / name for name in (".claude/skills/sot-tui", ".codex/hooks.json", ".sot-comm/bin")]
    assert all(path.exists() for path in ours)
    shop.run("setup", "--remove", "--yes")
    assert [path for path in ours if path.exists()] == []
    assert installed(shop, "claude") == [("Stop", None, "true own-hook")]


def test_dashboard_works_with_the_stored_names_machines_drafts_and_rebound_keys(shop):
    shop.start()
    dashboard = shop.start_in_tmux("sot-tui")
    for text in ("Spring sale", "mill@atlas", "Old mill *", "2 queued, paused", "not merged", "PR #1", "1 draft"):
        dashboard.wait_for_text(text)
    dashboard.type("/Spring\ro")
    dashboard.wait_for_text("then let them expire")
    dashboard.type("\x1b[27ur")  # Escape, in the form that cannot join the next key
    dashboard.wait_for_text("of two lines")
    dashboard.type("\rand a third\x13")  # Ctrl+S
    dashboard.wait_for_text("3 queued")
    (queue,) = wait_for_fleet_field(shop, "queues").values()
    assert "a draft\nof two lines\nand a third" in [prompt["text"] for prompt in queue["prompts"]]
