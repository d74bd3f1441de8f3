"""An upgrade from 473d09c with tasks in every phase and many past ones changes no phase and no outcome."""

import re

import pytest

from sot_tui.fleet.lifecycle.phases import Phase
from tests.compat.old_daemons.test_running_2d6cb4a import add_tasks_in_the_other_phases
from tests.compat.packed_home import read_tasks, wait_for_phases
from tests.compat.release import install
from tests.compat.release_2d6cb4a import PHASES
from tests.compat.release_b0aee30 import git

pytestmark = pytest.mark.e2e

ENDINGS = ("--merge", "--squash", "--rebase", "by hand", "discarded", "rejected")


def end_task(machine, project, name, ending):
    folder = project.parent / f"worktrees/shop-wt-{name}"
    if ending.startswith("--"):
        machine.run("merge", f"@shop/{name}", ending, "--commit", "--yes")
        return
    if ending == "rejected":
        agent = f"row:{read_tasks(machine)[name]['row']}"
        assert machine.run_engine_command("reject_task", agent=agent)["good"]
    machine.run("despawn", f"@shop/{name}")
    if ending == "by hand":
        git(folder, "add", ".")
        git(folder, "commit", "-qm", name)
        git(project, "merge", "-q", "--no-edit", f"wt/{name}")
    machine.run("worktree-clean", *([] if ending == "by hand" else ["--discard"]), name, cwd=project)


def add_past_tasks(machine, project, count):
    """Run tasks and end them in turn in each way. Return their list."""
    names = [f"past{number}" for number in range(count)]
    for first in range(0, count, len(ENDINGS)):
        batch = names[first : first + len(ENDINGS)]
        for name in batch:
            plan = {"root": str(project), "tasks": [{"text": name}], "worktree": name, "when": {}}
            assert machine.run_engine_command("plan_tasks", **plan)["good"]
        wait_for_phases(machine, to_review=batch)
        for name, ending in zip(batch, ENDINGS, strict=True):
            end_task(machine, project, name, ending)
    return "".join(f"- [ ] {name}\n" for name in names)


def read_history(machine, project, text):
    """Return the outcomes in `W`, and why a new plan leaves out each line."""
    week = machine.run_engine_command("list_finished_work", today_start=0.0, week_start=0.0)
    plan = machine.run_engine_command("plan_tasks", root=str(project), tasks=[], source={"text": text}, preview=True)
    outcomes = sorted((task["folder"], task["outcome"]) for task in week["past_tasks"])
    return outcomes, re.findall(r"already \w+ as [\w/]+", str(plan["reading"]))


@pytest.mark.timeout(3600)
@pytest.mark.parametrize("count", [6, pytest.param(150, marks=pytest.mark.stress)])
def test_upgrade_changes_no_phase_or_outcome(decided, tmp_path, count):
    new_commands = decided.commands
    decided.commands = install("473d09c", tmp_path)
    decided.start()
    wait_for_phases(decided, **PHASES)
    add_tasks_in_the_other_phases(decided)
    project = decided.home / "other/shop"
    text = add_past_tasks(decided, project, count)
    phases = PHASES | {"working": ["slow"], "to_review": ["ready"], "landed": ["merged"]}
    assert phases.keys() == {phase.value for phase in Phase}
    wait_for_phases(decided, **phases)
    outcomes, left_out = before = read_history(decided, project, text)
    assert {"landed", "open", "rejected", "removed"} <= {outcome for _, outcome in outcomes}
    assert len(left_out) == count - count // len(ENDINGS)

    decided.commands = new_commands
    decided.run("list")
    assert decided.daemon.wait() == 0
    wait_for_phases(decided, **phases)
    assert read_history(decided, project, text) == before

    (project / ".git/sot-tui/merges.json").unlink()
    git(project, "gc", "-q", "--prune=now")
    assert read_history(decided, project, text) == before
