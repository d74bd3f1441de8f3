"""What d538620 stored is all there, in formats 23 to 32, and what it installed for the agents still works."""

import json
import re
import subprocess
import time
from pathlib import Path
from uuid import uuid4

import pytest

from tests.answers.scripted_claude import wait_for_file_text
from tests.compat.packed_home import read_tasks, wait_for_fleet_field, wait_for_phases
from tests.compat.release import document, run
from tests.compat.release_b0aee30 import git, wait_for_merges
from tests.compat.release_d538620 import PHASES, unpack
from tests.compat.stored.test_stored_59f187a import HOOK_FILES, installed
from tests.support.polling import until


@pytest.fixture
def running(whole_day):
    whole_day.start()
    wait_for_phases(whole_day, **PHASES)
    return whole_day


def assert_tasks_keep_their_ids_and_no_file_is_damaged(running):
    tasks = read_tasks(running)
    for name in ("banner", "coupons", "footer", "tax"):
        assert tasks[name]["task_id"] == running.ids["tasks"][name]
    assert not list(running.home.rglob("*.damaged-*"))


def assert_drafts_keep_their_condition_and_their_merge(running):
    loaded = running.run_engine_command("load_drafts")
    drafts = {draft["text"]: draft for draft in loaded["drafts"]}
    assert loaded["faults"] == []
    assert drafts["Add the address too"]["when"]["kind"] == "at"
    assert drafts["Add a feed"]["merge_batch"] == "evening"


def assert_both_agents_run_again_and_share_their_checkout(running):
    def read_phases():
        rows = wait_for_fleet_field(running, "rows")
        return [rows[row]["phase"] for row in running.ids["rows"].values()]

    until(lambda: read_phases() == ["ready", "ready"], read_phases)
    rows = wait_for_fleet_field(running, "rows")
    assert {row for row in rows if rows[row].get("is_shared")} == set(running.ids["rows"].values())


def assert_record_of_tasks_keeps_landed_lines_out_of_a_plan():
    # Only the record knows of a task that ran on the server.
    output = run("sot-tui plan ~/night.md --dry-run", "shop", both=True)[1]
    assert "already merged" in output
    assert "shop/ship@atlas" in output


def assert_unread_resolution_needs_a_new_acceptance():
    code, output = run("sot-tui merge @shop/tax --dry-run", "shop", both=True)
    assert code == 1
    assert "has changed since you accepted it" in output


def assert_landing_from_the_server_is_known_to_its_undo():
    assert "On atlas: “Stock”" in run("sot-tui merge --undo --dry-run", "shop", both=True)[1]


def assert_proposal_waits_for_the_user(running):
    proposal = wait_for_fleet_field(running, "proposals")["shop-fixbox"]
    assert (proposal["text"], proposal["run"]) == ("- Tulips\n- Roses\n", "in-order")
    until(lambda: "proposal" in {need["kind"] for need in document("needs", "shop")["needs"]})


def assert_file_that_was_left_out_stays_out_of_the_next_commit(running):
    def has_files_to_commit():
        agent = f"row:{running.ids['rows']['first']}"
        (preview,) = running.run_engine_command("plan_merges", agents=[agent])["previews"]
        return preview["has_files_to_commit"]

    assert has_files_to_commit()
    (running.project / "prices.txt").unlink()
    assert not has_files_to_commit()


def assert_only_the_task_that_was_shown_can_be_accepted(running):
    assert run("sot-tui accept shop/footer", "shop")[0] == 1
    running.run("accept", "shop/coupons")
    wait_for_phases(running, accepted=["coupons"])


def assert_kept_text_of_a_finished_task_stays_out_of_its_commit(running):
    running.run("merge", "@shop/coupons", "--commit", "--squash", "--yes")
    assert "One coupon for each order." not in git(running.project, "log", "-1", "--format=%B")


def test_daemon_takes_over_the_stored_day(running):
    assert_tasks_keep_their_ids_and_no_file_is_damaged(running)
    assert_drafts_keep_their_condition_and_their_merge(running)
    assert_both_agents_run_again_and_share_their_checkout(running)
    assert_record_of_tasks_keeps_landed_lines_out_of_a_plan()
    assert_unread_resolution_needs_a_new_acceptance()
    assert_landing_from_the_server_is_known_to_its_undo()
    assert_proposal_waits_for_the_user(running)
    assert_file_that_was_left_out_stays_out_of_the_next_commit(running)
    assert_only_the_task_that_was_shown_can_be_accepted(running)
    assert_kept_text_of_a_finished_task_stays_out_of_its_commit(running)


def test_interrupted_merge_lands_without_its_stored_task_text(whole_day):
    (whole_day.home / "hold").unlink()
    whole_day.start()
    wait_for_merges(whole_day, feed="merged")
    message = git(whole_day.home / "src/blog", "log", "-1", "--format=%B")
    assert message[0] == "Add blog-wt-feed"
    assert "List the ten newest posts." not in message


def test_agent_is_resumed_with_the_model_that_was_chosen(whole_day):
    row = whole_day.ids["rows"]["second"]
    for path in whole_day.home.glob(f".local/state/sot/workspaces/{row}/conversation-arguments.*"):
        path.unlink()  # they name the model too
    whole_day.start()
    assert "--model opus" in whole_day.run_engine_command("resume_line", row=row)["text"]


def test_new_terminal_reports_the_stored_background_colour(whole_day):
    ask_for_background = r"stty raw -echo; printf '\033]11;?\007'; exec cat -v"
    whole_day.project = whole_day.home / "src/blog"  # it has no agent yet
    whole_day.start_row("none", "sh", "-c", ask_for_background).wait_for_text("rgb:fdfd/f6f6/e3e3")


def test_uncommitted_work_is_restored_from_the_ref_of_its_turn(whole_day):
    worktree = whole_day.home / "src/worktrees/shop-wt-coupons"
    worktree.rename(whole_day.folder / "deleted")
    whole_day.run("worktree-new", "coupons", "--restore")
    assert (worktree / "coupons.txt").read_text() == "plum\n"


def test_project_that_has_moved_is_recognized_by_its_id(whole_day):
    whole_day.project.rename(whole_day.home / "src/store")
    assert "sotd moved" in run("sot-tui doctor", "store", both=True)[1]


def test_every_installed_hook_entry_is_still_recognized(whole_day):
    files = [whole_day.home / name for name in HOOK_FILES.values()]
    files += whole_day.home.glob(".claude/skills/sot-tui/hooks/hooks.json")
    files += whole_day.home.glob(".local/state/sot/tui/agent-setup/*/hooks/hooks.json")
    arguments = {words for file in files for words in re.findall(r'/sot-tui hook ([^"]+)', file.read_text())}
    assert {"model", "session-end", "stop-gently"} <= arguments
    payload = json.dumps({"session_id": "s", "cwd": "/", "prompt": "go"})
    for words in arguments:
        _, output = run(f"sot-tui hook {words}", "shop", payload, both=True)
        assert "sot-tui hook" not in output, words


def test_first_command_removes_the_codex_rules(whole_day):
    rules = whole_day.home / ".codex/rules/sot-tui.rules"
    assert rules.exists()
    whole_day.run("list")
    assert not rules.parent.exists()


@pytest.mark.needs("node")
def test_installed_plugin_takes_prompts(machine, tmp_path):
    unpack(tmp_path)
    for module in tmp_path.glob("home/.claude/skills/sot-tui/hooks/*.ts"):  # they are plain JavaScript
        source = module.read_text().replace(f"{tmp_path}/home/.local/bin/sot-tui", str(machine.commands / "sot-tui"))
        (tmp_path / f"{module.stem}.mjs").write_text(source.replace('.ts"', '.mjs"'))
    machine.start()
    command = ["claude", Path(__file__).with_name("plugin_host.mjs"), tmp_path]
    log = tmp_path / "log"
    with log.open("w") as output, subprocess.Popen(command, executable="node", stdout=output) as claude:
        try:
            session = {"sessionId": str(uuid4()), "cwd": str(machine.project), "status": "idle"}
            machine.write(f".claude/sessions/{claude.pid}.json", session | {"statusUpdatedAt": int(time.time() * 1000)})
            until(lambda: machine.ask("tui.fleet")["sessions"])
            for text in ("one", "two"):
                fields = {"to": f"session:claude:{session['sessionId']}", "text": text, "id": text}
                until(lambda fields=fields: machine.run_engine_command("send_prompt", **fields)["delivered"])
            assert wait_for_file_text(log) == "prompted: one\nprompted: two\n"
        finally:
            claude.kill()


def test_removing_the_setup_leaves_only_the_files_of_the_user(whole_day):
    folders = (".claude/skills", ".codex", ".copilot", ".gemini", ".sot-comm/bin")

    def list_files():
        return [path for name in folders for path in (whole_day.home / name).rglob("*") if path.is_file()]

    assert whole_day.home / ".codex/hooks.json" in list_files()
    whole_day.run("setup", "--remove", "--yes")
    assert list_files() == []
    assert installed(whole_day, "claude") == [("Stop", None, "true own-hook")]
