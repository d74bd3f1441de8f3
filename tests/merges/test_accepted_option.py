"""`sot-tui merge --accepted` lands the tasks that `M` would, and no others."""

import pytest

from sot_tui.git import changes
from tests.merges.decisions.people import User, list_files, read_phases, start_chain
from tests.planned.night import Night
from tests.planned.short_waits import NO_PLUGIN
from tests.support.polling import until
from tests.support.sweeps import sweep

pytestmark = pytest.mark.e2e


@pytest.fixture
def user(project, machine):
    machine.start()
    return User(project, machine)


def merge_accepted(project, *args, code=0):
    return " ".join("".join(project.run("merge", "--accepted", *args, code=code)).split())


@sweep(has_daemon=[True, False], in_gate=[(False,)])
def test_only_accepted_tasks_land_with_their_uncommitted_files(project, machine, user, has_daemon):
    for name in ("a", "b", "undecided", "rejected"):
        project.agent(name)
    assert "No accepted work" in merge_accepted(project, code=1)
    project.write(project.tree("b"), {"loose": "x\n"})
    user.accept("a", "b")
    user.reject("rejected")
    if not has_daemon:
        machine.stop()
    assert "Merge 2 tasks into main" in merge_accepted(project, "--dry-run")
    assert list_files(project) == []
    merge_accepted(project)
    assert list_files(project) == ["a", "b", "loose"]


def change_after_acceptance(project, name):
    project.write(project.tree(name), {"late": "x\n"})
    project.merge(name, code=1)  # this tells the engine
    until(lambda: read_phases(project)[name] != "accepted")


def test_task_that_changed_since_its_acceptance_is_named_and_stays(project, user):
    for name in "ab":
        project.agent(name)
    user.accept("a", "b")
    change_after_acceptance(project, "b")
    assert "left out b: it has changed since you accepted it" in merge_accepted(project)
    assert list_files(project) == ["a"]


def test_accepted_follower_is_not_merged_into_the_task_before_it(project, user):
    start_chain(project, "ab")
    user.accept("a", "b")
    change_after_acceptance(project, "a")
    before = project.tip("wt/a")
    assert "It follows wt/a" in merge_accepted(project, code=1)
    assert (project.tip("wt/a"), list_files(project)) == (before, [])
    user.accept("a")
    merge_accepted(project)
    assert list_files(project) == ["a", "b", "late"]


@NO_PLUGIN
def test_landing_removes_accepted_tasks_without_changes_and_leaves_other_projects_alone(machine):
    night = Night(machine)
    night.use_script_with_conversation()
    other = night.add_project("blog")
    machine.project = night.project
    machine.start()
    for name, command in {"a": "touch a", "b": "touch b", "idle": "true"}.items():
        night.plan(name, f"Task {name}. Please run: {command}")
    machine.run_engine_command(
        "plan_tasks", root=str(other), tasks=[{"text": "touch post"}], worktree="post", when={"kind": "turn"}
    )
    night.wait_for(a="passed", b="passed", idle="no_changes", post="passed")
    folders = {f"shop/{name}": night.tree(name) for name in ("a", "b", "idle")}
    folders["blog/post"] = night.tree("a").with_name("blog-wt-post")
    for name, folder in folders.items():
        version = changes.read_git_snapshot(str(folder)).require_version()
        machine.run_engine_command("accept_task", agent=night.lines()[name]["handle"], version=version)
    machine.run("merge", "--accepted", "--yes")
    assert [(night.project / name).exists() for name in "ab"] == [True, True]
    assert not night.tree("idle").exists()
    assert not (other / "post").exists()
