"""An upgrade from 049137a, with live agents and with tasks in every phase that it knew."""

import pytest

from sot_tui.base import about
from tests.compat.old_daemons.test_running_b0aee30 import read_daemon_version, read_waiting_work
from tests.compat.packed_home import read_tasks, wait_for_agent, wait_for_phases
from tests.compat.release import install
from tests.compat.release_049137a import SHIP
from tests.compat.release_b0aee30 import git, read_prompts, wait_for_merges
from tests.support.polling import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(400)]

LONG_TURN = "run: until [ -e ~/go ]; do sleep 0.1; done; sh ~/job labels"
PHASES = {
    "planned": ("gifts", "wrap", "audit"),
    "working": ("labels",),
    "checking": ("cart",),
    "needs_you": ("prices", "broken", "prune", "slow-run-sh", "rounding"),
    "to_review": ("vat",),
    "accepted": ("coupons",),
    "landing": ("ship",),
}


def fill_the_remaining_phases(machine):
    """Have the released daemon run a turn, a check and a merge, all of which wait for the test."""
    machine.write("hold", "")
    for name, text in (("labels", LONG_TURN), ("cart", "run: sh ~/job cart")):
        fields = {"root": str(machine.project), "tasks": [{"text": text}], "worktree": name, "when": {"kind": "turn"}}
        assert machine.run_engine_command("plan_tasks", **fields)["good"]
    wait_for_agent(machine, "shop-wt-labels-fixbox", lambda agent: agent["state"] == "working")
    wait_for_agent(machine, "shop-wt-cart-fixbox", lambda agent: (agent["check"] or {}).get("state") == "checking")

    worktree = machine.home / "src/worktrees/shop-wt-ship"
    (worktree / "cart.txt").write_text("plum\n")  # so that its check waits too
    git(worktree, "add", "cart.txt")
    git(worktree, "commit", "-qm", "Ship carts")
    ship = wait_for_agent(machine, SHIP, lambda agent: agent["row"])
    (preview,) = machine.run_engine_command("plan_merges", agents=[f"row:{ship['row']}"])["previews"]
    request = {"shown": preview["shown"], "choices": {"method": "merge", "removal_shown": True}}
    assert machine.run_engine_command("queue_merges", batch="morning", requests=[request])["good"]
    wait_for_merges(machine, ship="running")


def test_upgrade_with_tasks_in_every_phase_loses_no_task_and_no_acceptance(morning, tmp_path):
    new_commands = morning.commands
    morning.commands = install("049137a", tmp_path)
    morning.write(".config/sot/tui.toml", "max_working = 9\n")
    morning.start()
    fill_the_remaining_phases(morning)
    before = read_tasks(morning)
    planned = {key: work for key, work in read_waiting_work(morning).items() if key.startswith("task:")}
    assert "049137a" in read_daemon_version(morning)

    morning.commands = new_commands
    dashboard = morning.start_in_tmux("sot-tui")  # it replaces the daemon, and hands it the user's acceptances
    assert morning.daemon.wait() == 0
    until(lambda: morning.ask("ping"), dashboard.text)
    assert read_daemon_version(morning) == about.get_package_version()
    wait_for_phases(morning, **PHASES)
    wait_for_merges(morning, login="merged", tax="merged")
    after = read_tasks(morning)
    assert {name: line.get("row") for name, line in after.items()} == {
        name: line.get("row") for name, line in before.items()
    }
    assert read_waiting_work(morning).items() >= planned.items()

    dashboard.tmux("kill-server")
    morning.write("go", "")
    (morning.home / "hold").unlink()
    wait_for_merges(morning, ship="merged")
    wait_for_phases(morning, to_review=("labels", "vat"), accepted=("coupons",), needs_you=PHASES["needs_you"])
    assert read_prompts(morning, "shop-wt-labels") == [LONG_TURN]
    assert (morning.home / "src/worktrees/shop-wt-labels/labels.txt").exists()
    assert git(morning.project, "log", "--format=%s", "--grep=^Ship carts", "--no-merges") == ["Ship carts"]
