"""Rejected work lands by no route, and its followers are moved off it."""

import re
import subprocess

import pytest

from tests.merges.decisions.people import list_files, read_phases, start_chain, start_task
from tests.merges.project import land_in_process, plan_task
from tests.support.polling import until
from tests.support.sweeps import sweep

CHANGELOG = "# Changelog\n\n## Unreleased\n\n- Old\n"


def test_rejection_reaches_every_follower_at_once_until_it_is_taken_back(project, user):
    start_chain(project, "abcd")
    user.accept("a", "c", "d")
    user.reject("b")
    assert [read_phases(project)[name] for name in "abcd"] == ["accepted", "rejected", "needs_you", "needs_you"]
    user.reopen("b")
    assert [read_phases(project)[name] for name in "cd"] == ["accepted", "accepted"]


@pytest.mark.usefixtures("colleague")
def test_no_target_or_method_lands_rejected_work(project, user):
    start_chain(project, "ab")
    project.agent("other")
    user.reject("a")
    until(lambda: "refs/sot-tui/turns" in project.refs())
    before = project.refs()

    for options in (["--merge"], *([f"--{how}", "--into=main"] for how in ("merge", "squash", "rebase", "together"))):
        assert "wt/a, which you rejected" in project.merge("b", *options, code=1)
    assert "wt/a was rejected" in project.merge("a", code=1)
    assert "into wt/a, which you rejected" in project.merge("other", "--into=wt/a", code=1)
    assert project.refs() == before


@sweep(
    disguise=["its branch is deleted", "the follower is rebased", "it was amended"],
    in_gate=[("the follower is rebased",)],
)
def test_rejected_work_is_recognised_in_another_form(project, user, disguise):
    start_chain(project, "ab")
    project.save(project.work, {"news": "x\n"})
    if disguise == "it was amended":
        project.git("commit", "--amend", "-qm", "Better", at=project.tree("a"))
    user.reject("a")
    if disguise == "its branch is deleted":
        project.git("worktree", "remove", str(project.tree("a")))
        project.git("branch", "-D", "wt/a")
    elif disguise == "the follower is rebased":
        project.git("rebase", "main", at=project.tree("b"))

    assert "which you rejected" in project.merge("b", "--into=main", code=1)
    user.unblock("b")
    project.merge("b")
    assert list_files(project) == ["b", "news"]


def test_rejection_after_the_plan_stops_the_landing(project, user):
    project.agent("a")
    shown = plan_task(project, "a")
    user.reject("a")
    assert land_in_process(shown) != [None]
    assert list_files(project) == []


def test_move_keeps_commits_uncommitted_files_the_acceptance_and_the_old_state(project, user):
    project.save(project.work, {"CHANGELOG.md": CHANGELOG})
    project.save(start_task(project, "a"), {"a": "a\n", "CHANGELOG.md": f"{CHANGELOG}- A\n"})
    folder = start_task(project, "b", "a")
    project.save(folder, {"b": "b\n"})
    project.save(folder, {"CHANGELOG.md": f"{CHANGELOG}- A\n- B\n"})
    project.write(folder, {"draft": "x\n"})
    user.accept("b")
    user.reject("a")

    assert user.unblock("b")["sentence"].startswith("Moved its own change onto main")

    assert project.git("log", "--format=%s", "main..wt/b").splitlines() == ["Write CHANGELOG.md", "Write b"]
    assert project.git("status", "--short", at=folder) == "?? draft\n"
    assert (folder / "CHANGELOG.md").read_text() == f"{CHANGELOG}- B\n"
    saved = project.git("for-each-ref", "--format=%(refname)", "refs/sot-tui/moved/wt/b").strip()
    assert list_files(project, saved) == ["CHANGELOG.md", "a", "b", "draft"]
    assert read_phases(project)["b"] == "accepted"


@sweep(commits=[True, False], in_gate=[(False,)])
def test_change_that_does_not_apply_goes_to_its_agent_with_a_command_that_works(project, user, commits):
    start_chain(project, "ab", commits=commits)
    folder = start_task(project, "c", "b")
    project.save(folder, {"b": "b, extended\n", "c": "c\n"})
    tip = project.tip("wt/c")
    user.reject("b")

    prompt = user.unblock("c")["send_back"]["prompt"]

    assert (project.tip("wt/c"), read_phases(project)["c"]) == (tip, "needs_you")
    assert "which you rejected" in project.merge("c", "--into=main", code=1)
    command = re.search("`(git rebase .*?)`", prompt)[1]
    subprocess.run(f"{command}; git rm -q b; GIT_EDITOR=true git rebase --continue", shell=True, cwd=folder, check=True)
    project.merge("a", "@c", "--commit")
    assert list_files(project) == ["a", "c"]


def test_rejection_holds_for_changed_files_until_a_daemon_has_seen_them(project, machine, user):
    project.agent("a")
    user.reject("a")
    machine.stop()
    project.save(project.tree("a"), {"late": "x\n"})
    assert "wt/a was rejected" in project.merge("a", code=1)
