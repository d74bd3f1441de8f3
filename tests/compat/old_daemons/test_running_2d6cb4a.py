"""An upgrade from 2d6cb4a or a later release, with decided tasks, an open pull request and a running check."""

import pytest

from sot_tui.fleet.lifecycle.phases import Phase
from tests.compat.packed_home import read_tasks, wait_for_fleet_field, wait_for_phases
from tests.compat.release import install
from tests.compat.release_2d6cb4a import PHASES
from tests.compat.release_b0aee30 import git, read_prompts

pytestmark = pytest.mark.e2e


def add_tasks_in_the_other_phases(machine):
    """The running check of `cart` holds up its project, so these tasks are in a second one of the same name."""
    project = machine.write("other/shop/price.py", "VALUE = 5\n").parent
    for words in (("init", "-qb", "main"), ("add", "."), ("commit", "-qm", "Shop")):
        git(project, *words)
    assert machine.run_engine_command("save_project_settings", folder=str(project), answer={"check": "true"})["good"]
    machine.write("job", 'touch "$1.py"; while [ -e ~/hold ] && [ "$1" = slow ]; do sleep 0.2; done; echo Done.')
    for name in ("slow", "ready", "merged"):
        plan = {"root": str(project), "tasks": [{"text": name}], "worktree": name, "when": {}}
        assert machine.run_engine_command("plan_tasks", **plan)["good"]
    wait_for_phases(machine, to_review=["ready", "merged"])
    machine.run("merge", "@shop/merged", "--commit", "--keep", "--yes")


@pytest.mark.parametrize("release", ["2d6cb4a", "473d09c", "d538620"])
def test_upgrade_keeps_each_phase_and_finishes_the_running_check(decided, tmp_path, release):
    new_commands = decided.commands
    decided.commands = install(release, tmp_path)
    decided.start()
    wait_for_phases(decided, **PHASES)

    add_tasks_in_the_other_phases(decided)
    phases = PHASES | {"working": ["slow"], "to_review": ["ready"], "landed": ["merged"]}
    assert phases.keys() == {phase.value for phase in Phase}
    wait_for_phases(decided, **phases)

    decided.commands = new_commands
    decided.run("list")
    assert decided.daemon.wait() == 0
    wait_for_phases(decided, **phases)
    wait_for_fleet_field(decided, "turns")
    wait_for_phases(decided, **phases)

    (decided.home / "hold").unlink()
    wait_for_phases(decided, to_review=["cart", "slow"])
    assert read_tasks(decided)["cart"]["task_id"] == decided.ids["tasks"]["cart"]
    assert read_prompts(decided, "shop-wt-cart") == []
