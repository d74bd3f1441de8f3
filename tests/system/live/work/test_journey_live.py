"""The shortest way from a plan to its landing, with real Claude Code and Codex in their sandboxes."""

import pytest

from tests.planned.night import git
from tests.support.polling import until
from tests.system.live.work.test_sandboxes_live import prepare

pytestmark = [pytest.mark.live, pytest.mark.quick, pytest.mark.timeout(900)]


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_planned_task_and_its_follower_are_done_checked_and_landed(machine, subscribe, agent):
    night, _ = prepare(machine, subscribe)
    machine.project = night.project
    start = git(night.project, "rev-parse", "main").strip()
    machine.start()

    night.plan_list("- job0\n  - job1\n", "--nested", "followers", "--mode", "sandbox", "--agent", agent)

    def read_phases():
        return [line["phase"] for name, line in night.lines().items() if name.startswith("shop/job")]

    until(lambda: read_phases() == ["to_review", "to_review"], night.describe, 240)
    assert night.states() == {"job0": "passed", "job1": "passed"}
    assert (night.tree("job1") / "job0.py").exists()
    assert git(night.project, "rev-parse", "main").strip() == start

    machine.run("merge", "--passed", "--yes")
    landed = git(night.project, "diff", "--name-only", start, "main").split()
    assert landed == ["job0.log", "job0.py", "job1.log", "job1.py"]
    for name in ("job0", "job1"):
        assert (night.project / f"{name}.log").read_text() == "tested\n"  # it also logs each way out of the sandbox
        assert not night.tree(name).exists()
