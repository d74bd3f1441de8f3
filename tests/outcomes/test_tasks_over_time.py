"""Planned tasks on a real engine, while their folders are deleted, their project moves and their agents talk."""

import json
import os
import shutil
import time

import pytest

from sot_tui.base import paths
from sot_tui.git import side_folders
from sot_tui.git.changes import read_git_snapshot
from sot_tui.git.outcomes.known_repositories import remember_repository
from sot_tui.git.reviews.store import ReviewStore
from sot_tui.git.reviews.values import ReviewComment
from sot_tui.git.working_copy import approval
from sot_tui.screens.answers.guards import PAUSE_SECS
from tests.compat.packed_home import read_fleet_field
from tests.planned.night import GATE, git
from tests.support.forking import preloaded
from tests.support.polling import until
from tests.support.sweeps import sweep

pytestmark = pytest.mark.e2e

LIST = "- [ ] touch apples\n- [ ] touch pears\n"


def read_lines(night):
    return {name.partition("/")[2]: line for name, line in night.lines().items() if "/" in name}


def wait_for_phases(night, **phases):
    def read():
        return {name: line["phase"] for name, line in read_lines(night).items()}

    until(lambda: read().items() >= phases.items(), read)


def decide(night, command, name):
    line = read_lines(night)[name]
    fields = {"agent": f"row:{line['row']}"}
    if command == "accept_task":
        fields["version"] = read_git_snapshot(line["root"]).require_version()
    outcome = night.machine.run_engine_command(command, **fields)
    assert outcome.get("good", True), outcome
    assert not outcome.get("fault"), outcome


def run_sotd(night, *args, **environ):
    command = [night.machine.commands / "sotd", *args]
    result = preloaded.run(command, capture_output=True, text=True, check=False, env=os.environ | environ)
    return result.returncode, result.stdout + result.stderr


def read_doctors_steps(night):
    command = [night.machine.commands / "sot-tui", "doctor", "--json"]
    report = preloaded.run(command, cwd=night.project, capture_output=True, check=False).stdout
    return [finding["step"] for finding in json.loads(report)["findings"] if finding["what"] == "left behind"]


def test_task_whose_folder_is_deleted_says_so_and_one_key_brings_it_back(night, open_dashboard):
    night.plan("a", "echo work > a")
    night.wait_for(a="passed")
    decide(night, "accept_task", "a")
    reviews = ReviewStore(os.environ, str(night.tree("a")))
    reviews.save_comment(ReviewComment(id="1", path="a", text="Why?"))
    shutil.rmtree(night.tree("a"))
    git(night.project, "worktree", "prune")
    git(night.project, "gc", "-q", "--prune=now")

    with pytest.raises(AssertionError, match="left out wt/a: its folder is gone"):
        night.machine.run("merge", "--passed", "--yes", cwd=night.project)
    dashboard = open_dashboard(80, 24)
    dashboard.wait_for_text("no folder")
    dashboard.wait_for_text("restore")
    dashboard.press("E")
    wait_for_phases(night, a="accepted")
    assert reviews.count_unsent_comments() == 1
    night.wait_for(a="passed")
    night.machine.run("merge", "--passed", "--yes", cwd=night.project)
    assert (night.project / "a").read_text() == "work\n"


@pytest.mark.stress
def test_task_without_a_folder_is_discarded_from_the_list(night, open_dashboard):
    night.plan("a", "echo work > a")
    night.wait_for(a="passed")
    shutil.rmtree(night.tree("a"))
    git(night.project, "worktree", "prune")
    dashboard = open_dashboard(80, 24)
    dashboard.wait_for_text("E restore")
    dashboard.press("x")
    dashboard.wait_for_text("Discard")
    time.sleep(PAUSE_SECS)  # until then, keys count as typed ahead
    dashboard.press("D")
    dashboard.wait_for_text("Discarded wt/a")
    night.machine.run("worktree-new", "a", "--restore", cwd=night.project)
    assert (night.tree("a") / "a").read_text() == "work\n"


def test_task_that_was_merged_and_removed_with_git_has_landed_and_its_follower_starts(night):
    night.plan("a", "echo work > a")
    night.plan("b", "cp a b", kind="merged", after="shop/a")
    night.wait_for(a="passed")
    night.machine.stop()
    for words in ("add a", "commit -qm Work"):
        git(night.tree("a"), *words.split())
    for words in ("merge -q wt/a", f"worktree remove {night.tree('a')}", "branch -d wt/a", "branch -m trunk"):
        git(night.project, *words.split(" ", 2))
    night.machine.start()
    wait_for_phases(night, a="landed", b="to_review")
    assert (night.tree("b") / "b").exists()
    assert read_lines(night)["a"]["handle"] not in str(night.machine.list_json()["needs_you"])


@pytest.mark.stress
def test_rejection_outlasts_a_question_and_ends_with_a_change(night):
    night.plan("a", "echo work > a")
    night.wait_for(a="passed")
    decide(night, "reject_task", "a")
    night.machine.run("prompt", "shop/a", f"{GATE} # why?")
    wait_for_phases(night, a="working")
    night.machine.write("go", "")
    wait_for_phases(night, a="rejected")
    with pytest.raises(AssertionError, match="was rejected"):
        night.machine.run("merge", "shop/a", "--commit", "--yes", cwd=night.project)

    night.machine.run("prompt", "shop/a", "echo better > a")
    wait_for_phases(night, a="to_review")
    night.machine.run("merge", "--passed", "--yes", cwd=night.project)
    assert (night.project / "a").read_text() == "better\n"


@pytest.mark.as_user
@sweep(with_worktrees=[False, True], in_gate=[(True,)])
def test_moved_project_names_one_step_after_which_all_is_as_before(night, with_worktrees):
    night.allow(3)
    night.plan_list(LIST, "--yes")
    night.plan("later", "touch later", kind="at", at=time.time() + 3600)
    wait_for_phases(night, **{"touch-apples": "to_review", "touch-pears": "to_review"})
    decide(night, "accept_task", "touch-apples")
    decide(night, "reject_task", "touch-pears")
    ReviewStore(os.environ, str(night.tree("touch-apples"))).save_comment(ReviewComment(id="1", path="a", text="Why?"))
    side_folders.create(side_folders.REVIEWED, str(night.tree("touch-apples")))
    night.machine.stop()

    old = night.project
    parent = old.parent / "code" if with_worktrees else old.parent
    parent.mkdir(exist_ok=True)
    night.project = old.rename(parent / "store")
    if with_worktrees:
        (old.parent / "worktrees").rename(parent / "worktrees")
    night.machine.start()  # a start before the step must forget nothing
    assert "sotd moved" in night.preview()["warnings"][0]["remedy"]
    assert night.plan_list(f"{LIST}- [ ] touch plums", "--dry-run").count("already started") == 2
    until(lambda: f"sotd moved {old} NEW" in night.machine.ask("tui.state")["json"])
    assert read_doctors_steps(night) == [f"sotd stop; sotd moved {old} {night.project}"]
    night.machine.stop()
    assert run_sotd(night, "moved", str(old), str(night.project))[0] == 0
    assert read_doctors_steps(night) == []

    night.machine.start()
    until(
        lambda: {"accepted", "rejected", "planned"} <= {line["phase"] for line in night.lines().values()}, night.lines
    )
    (waiting,) = read_fleet_field(night.machine, "planned").values()
    assert waiting["folder"] == f"{parent}/worktrees/store-wt-later"
    assert ReviewStore(os.environ, f"{parent}/worktrees/shop-wt-touch-apples").count_unsent_comments() == 1
    assert f"{parent}/worktrees/shop-wt-touch-apples" in side_folders.read_owners(side_folders.REVIEWED).values()
    until(lambda: "passed" in night.states().values(), night.states)
    night.machine.run("merge", "--passed", "--yes", cwd=night.project)
    assert git(night.project, "ls-files").split() == [".gitignore", "apples"]
    assert os.listdir(parent / "worktrees") == ["shop-wt-touch-pears"]


@pytest.mark.as_user
def test_copy_beside_its_original_gets_neither_agents_nor_approvals(night):
    night.plan("a", "echo work > a")
    night.wait_for(a="passed")
    night.machine.stop()
    original = night.project
    night.project = shutil.copytree(original, original.with_name("copy"), symlinks=True)
    assert read_doctors_steps(night) == []
    assert run_sotd(night, "moved", str(original), str(night.project))[0] == 1
    assert [approval.is_approved(f"{folder}/.git", "touch installed") for folder in (original, night.project)] == [
        True,
        False,
    ]
    assert git(night.tree("a"), "rev-parse", "--git-common-dir").strip() == f"{original}/.git"

    remember_repository(os.environ, f"{night.project}/.git")
    renamed = night.project.rename(original.with_name("renamed"))
    assert run_sotd(night, "moved", str(night.project), str(renamed))[0] == 0
    assert git(night.tree("a"), "rev-parse", "--git-common-dir").strip() == f"{original}/.git"
    shutil.rmtree(renamed)
    night.project = original
    assert read_doctors_steps(night) == []


@sweep(cause=["other host", "damaged file"], in_gate=[("damaged file",)])
def test_terminal_that_cannot_be_seen_keeps_its_task_check_and_prompts(night, monkeypatch, cause):
    task_id = night.plan("a", "echo work > a")
    night.wait_for(a="passed")
    night.machine.run(
        "prompt", "shop/a", "--when", time.strftime("at %H:%M", time.localtime(time.time() + 7200)), "touch more"
    )
    night.machine.stop()
    folder = paths.row_config_folder(os.environ, "box")
    (file,) = (night.machine.folder / folder / name for name in os.listdir(folder))
    text = file.read_text()
    with monkeypatch.context() as patch:
        if cause == "other host":
            patch.setenv("SOT_SELF_HOST", "newbook")
        else:
            file.write_text(f"{text}[[[")
        night.machine.start()
        night.plan("b", "echo work > b")
        until(lambda: "passed" in night.states().values(), night.states)  # every service has had its rounds
        night.machine.stop()
    file.write_text(text)
    night.machine.start()
    night.wait_for(a="passed")
    line = read_lines(night)["a"]
    assert (line["task_id"], line["queue"]["count"]) == (task_id, 1)
