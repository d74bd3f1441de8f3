"""An upgrade from 2d6cb4a, with decided tasks, an open pull request and a running check."""

import pytest

from tests.compat.packed_home import read_tasks, wait_for_phases
from tests.compat.release import install
from tests.compat.release_2d6cb4a import PHASES
from tests.compat.release_b0aee30 import read_prompts

pytestmark = pytest.mark.e2e


def test_upgrade_keeps_each_phase_and_finishes_the_running_check(decided, tmp_path):
    new_commands = decided.commands
    decided.commands = install("2d6cb4a", tmp_path)
    decided.start()
    wait_for_phases(decided, **PHASES)

    decided.commands = new_commands
    decided.run("list")
    assert decided.daemon.wait() == 0
    wait_for_phases(decided, **PHASES)

    (decided.home / "hold").unlink()
    wait_for_phases(decided, to_review=["cart"])
    assert read_tasks(decided)["cart"]["task_id"] == decided.ids["tasks"]["cart"]
    assert read_prompts(decided, "shop-wt-cart") == []
