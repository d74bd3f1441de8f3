"""A task's outcome is recorded once, and git judges only what happened behind our back."""

import json
import os
import shutil
import subprocess
import time
from pathlib import Path

import pytest

from sot_tui.base.errors import UnreadableError
from sot_tui.engine.history.past_tasks import list_past_tasks
from sot_tui.engine.planned.earlier import EarlierTasks
from sot_tui.engine.planned.lists.reading import ReadTask
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.git.branches.ref_storage import has_ref_files
from sot_tui.git.merges import moving
from sot_tui.git.outcomes import recording
from sot_tui.git.outcomes.task_records import get_records_path, read_task_records
from sot_tui.history.merge_status import NOT_COMMITTED
from sot_tui.history.recorded_status import RecordedTurns
from tests.merges.decisions.people import start_task
from tests.merges.project import land_in_process, plan_task as plan_landing
from tests.outcomes.history import (
    end_turn,
    finish_task,
    get_common,
    label,
    list_turn_refs,
    plan_task,
    read_plan,
    read_records,
    read_week,
)
from tests.support.sweeps import sweep

pytestmark = pytest.mark.usefixtures("forked_subprocesses")


def commit_all(project, folder):
    project.git("add", "--all", at=folder)
    project.git("commit", "-qm", "By hand", at=folder)


def test_landed_line_stays_landed_without_git_after_every_other_trace_is_gone(project, monkeypatch):
    finish_task(project, "a")
    project.merge("a", "--commit", "--squash")
    (project.work / ".git/sot-tui/merges.json").unlink()
    project.git("branch", "-m", "trunk")
    project.git("gc", "-q", "--prune=now")
    if not has_ref_files(get_common(project)):
        read_plan(project, "a")  # git is asked for the reflog once
    monkeypatch.setattr(subprocess, "Popen", None)
    assert (read_plan(project, "a"), read_week()) == ("merged", [("A", "landed")])


@sweep(
    how=["merge", "squash", "with more"],
    removes=[True, False],
    in_gate=[("merge", False), ("squash", True), ("with more", True)],
)
def test_task_that_the_user_merged_with_git_has_landed(project, how, removes):
    folder = finish_task(project, "a")
    if how == "with more":
        project.write(folder, {"more": "more\n"})
    commit_all(project, folder)
    project.commit("news")
    project.git("merge", "-q", "--no-edit", *(["--squash"] if how == "squash" else []), "wt/a")
    if how == "squash":
        project.git("commit", "-qm", "Squashed")
    if removes:
        project.git("worktree", "remove", str(folder))
        project.git("branch", "-D", "wt/a")
    assert (read_plan(project, "a"), read_week(), list_turn_refs(project)) == ("merged", [("A", "landed")], [])


@pytest.mark.parametrize("leaves_a_file", [False, True])
def test_landing_that_is_noticed_before_it_records_itself_counts_once(project, monkeypatch, leaves_a_file):
    folder = finish_task(project, "a", commits=True)
    move_target = moving.move_target

    def move_and_notice(*arguments):
        move_target(*arguments)
        if leaves_a_file:
            project.write(folder, {"later": "later\n"})
        recording.record_work(str(folder))

    monkeypatch.setattr(moving, "move_target", move_and_notice)
    assert land_in_process(plan_landing(project, "a")) == [None]
    landed, *others = read_records(project)
    assert (landed.title, landed.outcome.value, landed.is_own_landing) == ("A", "landed", True)
    assert [record.outcome.value for record in others] == (["open"] if leaves_a_file else [])


def test_recording_writes_nothing_that_would_obstruct_the_removal_of_the_worktree(project, tmp_path):
    folder = finish_task(project, "a")
    git_folder = project.work / ".git/worktrees" / folder.name
    before = set(os.listdir(git_folder))
    # Git runs the filter while the recording is under way.
    listing = tmp_path / "listing"
    project.git("config", "filter.listing.clean", f"ls '{git_folder}' >> '{listing}'; cat")
    project.write(folder, {".gitattributes": "a filter=listing\n", "a": "edited\n"})
    end_turn(project, "a")
    assert set(listing.read_text().split()) == before


@pytest.mark.guard
def test_task_whose_uncommitted_files_were_not_merged_has_not_landed(project):
    folder = finish_task(project, "a", commits=True)
    project.write(folder, {"rest": "rest\n"})
    end_turn(project, "a")
    project.git("merge", "-q", "wt/a")
    project.git("worktree", "remove", "--force", str(folder))
    project.git("branch", "-d", "wt/a")
    assert read_week() == [("A", "open")]
    project.run("worktree-new", "a", "--restore")
    assert (folder / "rest").exists()


@pytest.mark.as_user
def test_later_work_in_the_same_folder_is_another_task(project):
    folder = finish_task(project, "a")
    project.merge("a", "--commit", "--keep")
    project.write(folder, {"later": "later\n"})
    end_turn(project, "a")
    first, second = read_records(project)
    assert (first.task_id, second.keys) == (second.task_id, ())
    assert read_week() == [("A", "landed"), ("A", "open")]
    project.run("worktree-clean", "--discard", "a")
    assert (read_plan(project, "a"), read_week()) == ("merged", [("A", "landed"), ("A", "removed")])


@sweep(options=[(), ("--keep",)], in_gate=[((),)])
def test_undo_opens_the_task_again_also_after_its_target_was_renamed(project, options):
    finish_task(project, "a")
    project.merge("a", "--commit", *options)
    project.git("branch", "-m", "trunk")
    project.run("merge", "--undo", "--yes")
    assert (read_plan(project, "a"), read_week()) == ("started", [("A", "open")])
    assert list_turn_refs(project) == [project.tip("wt/a")]
    project.merge("a")
    assert read_week() == [("A", "landed")]


@pytest.mark.parametrize(("is_committed_again", "state"), [(False, None), (True, "merged")])
def test_reset_of_the_target_takes_a_landing_back(project, is_committed_again, state):
    finish_task(project, "a")
    project.merge("a", "--commit")
    project.git("reset", "-q", "--soft" if is_committed_again else "--hard", "HEAD~")
    if is_committed_again:
        project.git("commit", "-qm", "In better words")
    assert read_plan(project, "a") == state


@pytest.mark.as_user
def test_follower_that_was_merged_only_into_discarded_work_can_be_planned_again(project):
    finish_task(project, "a", commits=True)
    project.save(plan_task(project, "b", after="a"), {"b": "b\n"})
    project.merge("b")
    assert read_plan(project, "b") == "merged"
    project.run("worktree-clean", "--discard", "a")
    assert read_plan(project, "b") is None


def test_new_worktree_of_the_same_name_inherits_no_task(project):
    folder = finish_task(project, "a")
    shutil.rmtree(folder)
    project.git("worktree", "prune")
    project.git("branch", "-D", "wt/a")
    project.save(start_task(project, "a"), {"other": "other\n"})
    project.merge("a")
    assert read_plan(project, "a") == "started"
    assert len(list_turn_refs(project)) == 1


def test_line_whose_agent_and_folder_were_both_removed_is_planned_again_with_a_warning(project):
    shutil.rmtree(finish_task(project, "a"))
    earlier = EarlierTasks(str(project.work), (), read_task_records(get_common(project)), ())
    assert earlier.find("line of a") is None
    (warning,) = earlier.list_warnings([ReadTask("A", title="A", keys=("line of a",))])
    assert "worktree-new a --restore" in warning.problem


@pytest.mark.as_user
def test_copy_knows_what_has_landed_but_not_the_originals_open_tasks(project):
    finish_task(project, "a")
    project.merge("a", "--commit")
    folder = finish_task(project, "b", commits=True)
    project.git("merge", "-q", "wt/b")
    copy = shutil.copytree(project.work, project.work.with_name("alpha2"), symlinks=True)
    assert [read_plan(project, name, copy) for name in "ab"] == ["merged", None]
    assert "of which this project is a copy" in project.run("worktree-clean", at=copy)[0]
    assert "of which this project is a copy" in project.run("worktree-clean", "--discard", "b", at=copy, code=1)[0]
    assert folder.exists()


def test_undo_in_a_copy_makes_no_worktree_in_the_originals_place(project):
    finish_task(project, "a")
    project.merge("a", "--commit")
    copy = shutil.copytree(project.work, project.work.with_name("alpha2"), symlinks=True)
    project.run("merge", "--undo", "--yes", at=copy)
    assert project.git("show", "wt/a:a", at=copy) == "a\n"
    assert not project.tree("a").exists()


def test_each_turn_keeps_its_files_after_the_folder_is_gone(project):
    began = time.time()
    folder = finish_task(project, "a")
    project.write(folder, {"a": "better\n"})
    recording.record_work(str(folder), label("a").replace(finished_at=began + 200))
    shutil.rmtree(folder)
    turns = [(began, time.time()), (began + 100, began + 110), (began + 190, began + 200)]
    statuses = [RecordedTurns(os.environ).find_status(str(folder), (), *turn) for turn in turns]
    assert [status.files for status in statuses] == [("a",), (), ("a",)]
    assert statuses[0].state == NOT_COMMITTED


@pytest.mark.guard
@pytest.mark.parametrize(
    "damage",
    [
        b"",
        b"{",
        b"\xff\0",
        b"[]",
        b'{"id": "--all", "outcome": "open", "changed_at": 1, "folder": "x"}',
        b"[" * 100_000,
    ],
    ids=["empty", "cut", "binary", "list", "option", "deep"],
)
def test_damaged_record_is_reported_and_kept(project, damage):
    finish_task(project, "a")
    path = Path(get_records_path(get_common(project)))
    path.write_bytes(damage)
    finish_task(project, "b", commits=True)
    project.merge("b")

    assert path.read_bytes().startswith(damage + b"\n")
    assert read_plan(project, "b") == "merged"
    (warning,) = EarlierTasks(str(project.work), (), read_task_records(get_common(project)), ()).list_warnings([])
    assert "not known" in warning.problem
    assert f"1 of {path} is damaged" in warning.remedy
    assert str(path) in list_past_tasks(os.environ, Fleet(), 0.0, 0.0).damage
    assert "is damaged" in project.box.run("doctor")[1].decode()


def test_record_that_cannot_be_opened_is_not_an_empty_one(project):
    Path(get_records_path(get_common(project))).mkdir(parents=True)
    with pytest.raises(UnreadableError, match="could not be read"):
        read_plan(project, "a")


def test_record_that_an_editor_has_saved_is_whole(project):
    finish_task(project, "a")
    path = Path(get_records_path(get_common(project)))
    path.write_bytes(b"\xef\xbb\xbf" + path.read_bytes().replace(b"\n", b"\r\n\r\n"))
    assert (read_task_records(get_common(project)).damage, read_plan(project, "a")) == (None, "started")


@pytest.mark.guard
def test_forged_record_restores_nothing_outside_the_usual_place(project, tmp_path):
    folder = finish_task(project, "a")
    shutil.rmtree(folder)
    project.git("worktree", "prune")
    path = Path(get_records_path(get_common(project)))
    path.write_text(json.dumps({**json.loads(path.read_text()), "folder": str(tmp_path / "autostart-wt-a")}))
    project.run("worktree-new", "a", "--restore")
    assert ((tmp_path / "autostart-wt-a").exists(), (folder / "a").exists()) == (False, True)
