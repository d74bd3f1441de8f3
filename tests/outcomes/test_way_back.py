"""Every command says how to get a deleted worktree back, also one that no engine has seen, and the advice works."""

import json
import shlex
import shutil

import pytest

from tests.merges.decisions.people import list_files, read_phases, start_task
from tests.merges.project import LONG_AGO
from tests.merges.queue_driver import wait_until_listed
from tests.outcomes.history import finish_task, read_records
from tests.support.polling import until
from tests.support.screens.real_engine import put_entries
from tests.support.sweeps import sweep

pytestmark = pytest.mark.usefixtures("forked_subprocesses")

ADVICE = "its folder is gone, but git has kept its branch; to get it back: sot-tui worktree-new a --restore"
pruned_or_not = pytest.mark.parametrize("prunes", [False, True])


def delete_folder(project, folder, *, prunes):
    shutil.rmtree(folder)
    if prunes:
        project.git("worktree", "prune")


def read_output(project, *args):
    _, out, err = project.box.run(*args)
    return " ".join((out + err).decode().split())


@pytest.mark.as_user
@sweep(prunes=[False, True], in_gate=[(True,)])
def test_every_command_tells_the_way_back_without_a_record(project, prunes):
    folder = project.agent("a")
    delete_folder(project, folder, prunes=prunes)
    commands = [
        *(f"{verb} a" for verb in ("show", "changes", "explain", "accept", "reject", "merge")),
        *(f"worktree-{words}" for words in ("status", "status --json", "clean", "clean a", "new a")),
        "merge a --pr",
        "wait a --timeout 0",
        f"spawn {folder}",
    ]
    assert [command for command in commands if ADVICE not in read_output(project, *command.split())] == []
    assert "sot-tui worktree-new a --restore" in read_output(project, "doctor")
    assert read_records(project) == []

    assert "never added to git are not back" in project.run("worktree-new", "a", "--restore")[1]
    project.merge("a")
    assert (list_files(project), folder.exists()) == (["a"], False)


def test_commands_for_messages_tell_the_way_back(project):
    delete_folder(project, project.agent("a"), prunes=False)
    project.run("join")
    for command in ("send @a hello", "ask @a why", "worktree-sync"):
        assert ADVICE in read_output(project, *command.split()), command


@pruned_or_not
def test_worktree_that_never_had_an_agent_is_found_by_its_name(project, prunes):
    project.run("worktree-new", "a", "--no-row")
    project.save(project.tree("a"), {"a": "a\n"})
    delete_folder(project, project.tree("a"), prunes=prunes)
    for command in ("show a", "merge wt/a"):
        assert ADVICE in read_output(project, *command.split()), command


def test_advice_names_the_project_outside_it(project):
    delete_folder(project, project.agent("a"), prunes=True)
    output = project.run("changes", "a", code=1, at=project.work.parent)[1]
    assert "to get it back, run in " in output
    assert f"{project.work.name}: sot-tui worktree-new a --restore" in output


def test_staged_files_and_the_base_come_back_while_git_lists_the_worktree(project):
    project.git("branch", "next")
    project.run("worktree-new", "a", "--no-row", "--base", "next")
    project.write(project.tree("a"), {"staged": "staged\n"})
    project.git("add", "staged", at=project.tree("a"))
    delete_folder(project, project.tree("a"), prunes=False)
    assert "its base is next" in project.run("worktree-new", "a", "--restore")[1]
    assert project.git("status", "--porcelain", at=project.tree("a")) == "A  staged\n"


@pytest.mark.parametrize(("options", "base"), [((), "main"), (("--base", "next"), "next")])
def test_base_of_a_pruned_worktree_is_worked_out_or_given(project, options, base):
    folder = project.agent("a")
    start_task(project, "follower", after="a")
    project.git("branch", "next")
    delete_folder(project, folder, prunes=True)
    assert f"its base is {base}" in project.run("worktree-new", "a", "--restore", *options)[1]
    worktrees = json.loads(project.run("worktree-status", "--json")[0])["worktrees"]
    assert [(item["base"], item["ahead"]) for item in worktrees if item["shortname"] == "a"] == [(base, 1)]


def test_worktree_that_git_made_comes_back_with_git(project):
    folder = project.work.parent / "feature"
    project.git("worktree", "add", "-qb", "feature", str(folder))
    project.save(folder, {"new": "new\n"})
    put_entries(project.box.comm, feature={"root": str(folder), "state": "idle", "last_seen": LONG_AGO})
    delete_folder(project, folder, prunes=False)
    program, *args = shlex.split(read_output(project, "changes", "feature").partition("to get it back: ")[2])
    assert program == "git"
    project.git(*args)
    assert (folder / "new").exists()


@sweep(prunes=[False, True], is_recorded=[False, True], in_gate=[(False, False), (True, True)])
def test_work_that_was_merged_by_hand_gets_no_advice(project, is_recorded, prunes):
    folder = finish_task(project, "a", commits=True) if is_recorded else project.agent("a")
    project.git("merge", "-q", "wt/a")
    delete_folder(project, folder, prunes=prunes)
    for command in ("worktree-status", "changes a", "worktree-clean a"):
        assert "--restore" not in read_output(project, *command.split()), command
    project.run("worktree-new", "a", "--restore", code=1)


def test_name_that_has_landed_before_is_restored_with_its_new_work(project):
    finish_task(project, "a", commits=True)
    project.merge("a")
    delete_folder(project, project.agent("a", {"second": "second\n"}), prunes=True)
    assert ADVICE in read_output(project, "changes", "a")
    project.run("worktree-new", "a", "--restore")
    assert (project.tree("a") / "second").exists()


@pytest.mark.guard
def test_branch_that_is_checked_out_elsewhere_has_lost_no_folder(project):
    delete_folder(project, project.agent("a"), prunes=True)
    project.git("switch", "-q", "wt/a")
    assert "--restore" not in read_output(project, "worktree-status")
    project.run("worktree-new", "a", "--restore", code=1)


@pytest.mark.as_user
@pruned_or_not
def test_discarding_without_a_record_saves_the_commits(project, prunes):
    delete_folder(project, project.agent("a"), prunes=prunes)
    project.run("worktree-clean", "--discard", "a")
    assert "wt/a" not in project.git("branch")
    project.run("worktree-new", "a", "--restore")
    assert (project.tree("a") / "a").exists()


@pytest.mark.e2e
@sweep(prunes=[False, True], in_gate=[(False,)])
def test_engine_lists_a_worktree_that_it_never_saw_and_one_key_brings_it_back(project, request, prunes):
    folder = project.agent("a")
    delete_folder(project, folder, prunes=prunes)
    delete_folder(project, start_task(project, "empty"), prunes=prunes)
    user = request.getfixturevalue("user")
    machine = request.getfixturevalue("machine")
    wait_until_listed(machine, "a")
    until(lambda: read_phases(project) == {"a": "needs_you", "empty": None})
    for command, fields in (
        ("reject_task", {"agent": "a"}),
        ("run_check", {"agent": "a"}),
        ("request_review", {"folder": str(folder)}),
        ("read_diff", {"folder": str(folder)}),
        ("open_shell", {"beside": str(folder)}),
    ):
        assert "sot-tui worktree-new a --restore" in str(machine.run_engine_command(command, **fields)), command
    user.unblock("a")
    assert (folder / "a").exists()
