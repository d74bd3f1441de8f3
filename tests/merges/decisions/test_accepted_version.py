"""A landing takes the version that was accepted, and names what it leaves out."""

import json
import os
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.git import checkout
from sot_tui.git.decisions import guard
from tests.merges.decisions.people import list_files, read_phases, start_chain
from tests.merges.queue_driver import enqueue, states, wait_for_batch
from tests.support.polling import until
from tests.support.sweeps import sweep


def get_decision_file():
    return Path(paths.tui_state_folder(os.environ), "decisions.json")


def test_accepted_files_land_although_they_are_not_committed(project, user):
    project.write(project.agent("a"), {"a": "corrected\n"})
    user.accept("a")
    project.merge("a")
    assert project.git("show", "main:a") == "corrected\n"


@sweep(has_daemon=[True, False], in_gate=[(True,)])
def test_late_file_is_named_and_refused_each_time_while_the_others_land(project, machine, user, has_daemon):
    for name in "ab":
        project.agent(name)
    user.accept("a", "b")
    if not has_daemon:
        machine.stop()
    project.write(project.tree("a"), {"scratch.txt": "x\n"})
    refusal = "wt/a has changed since you accepted it: scratch.txt"

    assert refusal in project.merge("a", "--dry-run", code=1)
    assert refusal in project.merge("a", "@b", "--commit", "--yes", code=1)

    assert list_files(project) == ["b"]
    until(lambda: read_phases(project)["a"] != "accepted")
    assert refusal in project.merge("a", "--commit", code=1)
    (project.tree("a") / "scratch.txt").unlink()
    project.merge("a")
    assert list_files(project) == ["a", "b"]


def test_refusal_names_what_a_resolution_has_dropped_and_not_what_came_from_the_base(project, user):
    folder = project.agent("a", {"fruit": "pears\n"})
    user.accept("a")
    project.save(project.work, {"fruit": "apples\n", "theirs": "x\n"})
    project.git("merge", "-Xours", "--no-edit", "main", at=folder)
    assert "wt/a has changed since you accepted it: fruit. Accept it again" in project.merge("a", code=1)


def test_queue_refuses_a_late_commit(project, machine, user):
    project.agent("a")
    user.accept("a")
    project.save(project.tree("a"), {"late": "x\n"})
    assert states(wait_for_batch(machine, enqueue(machine, "a"))) == {"a": "failed"}
    until(lambda: read_phases(project)["a"] != "accepted")
    assert list_files(project) == []


def test_acceptance_does_not_bind_a_later_worktree_in_the_same_folder(project, user):
    project.agent("a")
    user.accept("a")
    project.merge("a")
    project.agent("a", {"other": "x\n"})
    project.merge("a")
    assert list_files(project) == ["a", "other"]


def test_accepted_follower_does_not_bring_the_task_before_it(project, user):
    start_chain(project, "ab")
    user.accept("b")
    assert "Land the two together" in project.merge("b", "--into", "main", code=1)
    project.merge("b", "@a", "--into", "main")
    assert list_files(project) == ["a", "b"]


def test_nothing_lands_while_the_decisions_cannot_be_read(project):
    project.agent("a")
    project.write(get_decision_file().parent, {"decisions.json": "{"})
    assert "It is not known what you have accepted or rejected" in project.merge("a", code=1)
    assert list_files(project) == []


def test_decisions_of_the_last_release_hold_once_the_daemon_has_started(project, machine, user):
    start_chain(project, "ab")
    project.agent("c")
    user.reject("a")
    user.accept("c")
    machine.stop()
    stored = json.loads(get_decision_file().read_text())
    for decision in stored["decisions"].values():
        del decision["work"]
        decision.pop("followers", None)
    get_decision_file().write_text(json.dumps(stored))

    machine.start()
    until(lambda: read_phases(project)["b"] == "needs_you")
    project.save(project.tree("c"), {"late": "x\n"})

    project.merge("b", "@c", "--into", "main", code=1)
    assert list_files(project) == []


def test_plan_names_commits_on_another_branch_and_edits_in_a_submodule(project, tmp_path):
    local = ("-c", "protocol.file.allow=always")
    project.git("clone", "-q", ".", str(tmp_path / "library"))
    project.git(*local, "submodule", "add", str(tmp_path / "library"), "my library")
    project.commit("two")
    folder = project.agent("a")
    project.git(*local, "submodule", "update", "--init", at=folder)
    project.write(folder, {"my library/one": "edited\n"})
    for branch in ("taken-over", "try-redis"):
        project.git("switch", "-qc", branch, at=folder)
        project.save(folder, {branch: "x\n"})
        project.git("switch", "-q", "wt/a", at=folder)
    project.git("cherry-pick", "-x", "taken-over", at=folder)

    assert "Left out 1 commit on try-redis; edits in the submodule my library" in project.merge("a", "--dry-run")


@sweep(order=["docs repair bad", "bad docs repair"], in_gate=[("bad docs repair",)])
def test_task_that_repairs_a_failing_main_lands_with_the_harmless_ones(project, order):
    project.save(project.work, {"state": "broken\n"})
    project.git("config", "sot-tui.check", "grep -q sound state && test ! -e bad")
    project.agent("docs")
    project.agent("bad")
    project.agent("repair", {"state": "sound\n"})
    first, *others = order.split()

    output = project.merge(first, *(f"@{name}" for name in others), code=1)

    assert (list_files(project), project.git("show", "main:state")) == (["docs", "state"], "sound\n")
    assert "wt/bad: The check failed" in output


@pytest.mark.parametrize(("landing", "is_refused"), [(["a"], False), (["a", "scratch.txt"], True)])
def test_late_file_stops_a_landing_only_if_it_is_to_land(project, user, landing, is_refused):
    project.agent("a")
    user.accept("a")
    project.write(project.tree("a"), {"scratch.txt": "x\n"})
    clearance = guard.read_clearance(Disk(), checkout.find_checkout(str(project.tree("a"))), "main", landing)
    assert (clearance.is_accepted, bool(clearance.late_change)) == (not is_refused, is_refused)
