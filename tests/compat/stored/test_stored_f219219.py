"""What f219219 stored is all there, in formats 33 to 36, and its night goes on here and on the server."""

import json
import os

import pytest

from sot_tui.agents.sandboxes.claude import ClaudeSandbox
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.planned import judge, recovery
from sot_tui.engine.prompts import routes
from sot_tui.fleet.user_marks import UserPreferencesFile
from sot_tui.servers import links
from tests.compat.packed_home import read_tasks, wait_for_agent, wait_for_fleet_field, wait_for_phases
from tests.compat.release import run
from tests.compat.release_b0aee30 import git, read_prompts
from tests.compat.release_f219219 import PHASES
from tests.compat.stored.test_stored_59f187a import installed
from tests.support.polling import until
from tests.support.screens.scenes import open_scene, press


def assert_tasks_keep_their_ids_and_phases(midnight):
    wait_for_phases(midnight, **PHASES)
    assert {name: task["task_id"] for name, task in read_tasks(midnight).items()} == midnight.ids["tasks"]
    assert "Add login" in git(midnight.project, "log", "--format=%s")
    assert "already merged" in run("sot-tui plan ~/TODO.md --dry-run --mode usual", "shop", both=True)[1]


def assert_tasks_keep_their_sandbox_or_its_lack(midnight):
    planned = wait_for_fleet_field(midnight, "planned")
    assert ClaudeSandbox().is_in(planned[midnight.ids["tasks"]["gifts"]]["arguments"])
    midnight.run("despawn", "shop/gifts")  # so that today's code writes the file
    stored = json.loads((midnight.home / ".local/state/sot/tui/tasks.json").read_text())
    tasks = {entry["task"]["id"]: entry for entry in (*stored["tasks"], *stored["finished"])}
    assert ClaudeSandbox().is_in(tasks[midnight.ids["tasks"]["vat"]]["task"]["arguments"])
    assert tasks[midnight.ids["tasks"]["audit"]]["weaker_guards"] == ["It ran without your usual sandbox"]


def assert_mail_is_still_unread(midnight):
    for handle in ("operator-fixbox", "shop-wt-cart-fixbox"):
        wait_for_agent(midnight, handle, lambda agent: agent["mail"]["unread"] == 1)


def assert_check_turn_and_follower_go_on(midnight):
    (midnight.home / "hold").unlink()
    wait_for_phases(midnight, to_review=("stock", "cart", "labels"))
    assert (midnight.home / "src/worktrees/shop-wt-labels/cart.txt").read_text() == "pear\nplum\n"
    assert read_prompts(midnight, "shop-wt-stock") == []


def assert_task_that_the_user_quit_is_not_restarted(midnight):
    assert read_tasks(midnight)["search"]["phase_reason"] == "it was stopped by you"
    assert read_prompts(midnight, "shop-wt-search") == []


def assert_offer_lands_with_its_check_and_its_warning(midnight):
    code, output = run("sot-tui --on atlas merge @shop/ship --yes", "shop", both=True)
    assert code == 0, output
    assert "It ran without your usual sandbox" in output
    assert "ship.txt" in git(midnight.project, "ls-files")


def assert_list_on_the_server_goes_on(midnight):
    copy = midnight.home / "atlas/src/shop"
    until(lambda: {"Add returns", "Add wrap"} <= set(git(copy, "log", "--branches", "--format=%s")))


def assert_hook_that_a_setup_added_is_removed_with_its_worktree(midnight):
    hook = midnight.project / ".git/hooks/post-commit"
    assert hook.exists()
    midnight.run("merge", "@shop/coupons", "--no-check", "--yes")
    assert not hook.exists()
    assert not (midnight.home / "src/worktrees/shop-wt-coupons").exists()


@pytest.mark.shorten(recovery, SETTLE_SECS=0.5)
@pytest.mark.shorten(judge, POLL_SECS=0.2)
@pytest.mark.shorten(routes, CONNECT_SECS=0.2)
def test_daemons_take_over_the_stored_night_and_carry_it_on(midnight):
    (midnight.home / "atlas/hold").unlink()
    midnight.start()
    assert_tasks_keep_their_ids_and_phases(midnight)
    assert_tasks_keep_their_sandbox_or_its_lack(midnight)
    assert_mail_is_still_unread(midnight)
    assert_check_turn_and_follower_go_on(midnight)
    assert_task_that_the_user_quit_is_not_restarted(midnight)
    assert_list_on_the_server_goes_on(midnight)
    assert_offer_lands_with_its_check_and_its_warning(midnight)
    assert_hook_that_a_setup_added_is_removed_with_its_worktree(midnight)
    assert not list(midnight.home.rglob("*.damaged-*"))


def test_link_to_the_server_keeps_what_was_sent_and_declined(midnight):
    (link,) = links.read_links(os.environ)
    assert [link.commits["main"]] == git(midnight.project, "rev-parse", "main")
    assert link.ssh_target == "ann@atlas.example"
    assert link.owner
    assert link.declined_secrets.files == (".env",)


@pytest.mark.usefixtures("midnight")
async def test_divider_is_where_the_user_left_it():
    async with open_scene(size=(160, 45)) as dashboard:
        dashboard.app.dashboard.marks = UserPreferencesFile(get_current_comm_home(), os.environ).read()
        dashboard.app.dashboard.on_marks()
        await press(dashboard)
        assert dashboard.lines.size.width == 66


def test_removing_the_setup_leaves_only_the_files_of_the_user(midnight):
    folders = (".claude/skills", ".codex", ".gemini", ".sot-comm/bin")

    def list_files():
        return [path for name in folders for path in (midnight.home / name).rglob("*") if path.is_file()]

    assert midnight.home / ".codex/hooks.json" in list_files()
    midnight.run("setup", "--remove", "--yes")
    assert list_files() == []
    assert installed(midnight, "claude") == [("Stop", None, "true own-hook")]
