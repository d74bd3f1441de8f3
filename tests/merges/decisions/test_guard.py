"""What the stored decisions allow a checkout to land, without a daemon."""

import os
import shutil
from pathlib import Path

import pytest

from sot_tui.git.checkout import find_checkout
from sot_tui.git.decisions import guard, recording
from sot_tui.git.decisions.decision_file import DECISION_FILE
from sot_tui.git.decisions.values import Decision
from sot_tui.git.outcomes.folder_ids import read_folder_id, write_folder_id
from sot_tui.git.outcomes.lost_folders import restore_folder
from sot_tui.git.outcomes.recording import record_work
from sot_tui.git.outcomes.task_records import read_task_records

pytestmark = pytest.mark.guard


def decide(repo, folder, *, is_rejected=False, **work_facts):
    snapshot = recording.take_snapshot(os.environ, str(folder))
    work = recording.describe_work(snapshot, is_rejected=is_rejected).replace(**work_facts)
    version = {"rejected_version" if is_rejected else "accepted_version": snapshot.require_version()}
    DECISION_FILE.save(repo.home.disk, os.environ, {"task": Decision(work=work, **version)})


def read(repo, folder, target="main", only=None):
    return guard.read_clearance(repo.home.disk, find_checkout(str(folder)), target, only)


def follow_a(repo):
    repo.git("reset", "--hard", "wt/a", at=repo.b)
    repo.set_origin("b", "wt/a", repo.head("a"))
    return repo.commit(repo.b, {"b": "b\n"})


def test_accepted_work_may_land_until_a_file_changes(repo):
    decide(repo, repo.a)
    assert read(repo, repo.a).is_accepted
    assert read(repo, repo.a).explain_refusal([repo.base, repo.head()]) is None
    repo.write(repo.a, {"late": "\n"})
    assert "since you accepted it: late. " in read(repo, repo.a).explain_refusal([])


def test_late_change_is_still_refused_after_the_folder_was_pruned_and_restored(repo):
    decide(repo, repo.a)
    repo.write(repo.a, {"late": "\n"})
    record_work(str(repo.a))
    shutil.rmtree(repo.a)
    repo.git("worktree", "prune")
    (record,) = read_task_records(str(repo.git_folder))
    restore_folder(str(repo.git_folder), record, str(repo.a))
    assert "since you accepted it: late. " in read(repo, repo.a).late_change


def test_worktree_gains_no_acceptance_by_taking_the_id_of_another(repo):
    decide(repo, repo.a)
    repo.git("reset", "--hard", "wt/a", at=repo.b)
    own, other = (find_checkout(str(folder)).git_folder for folder in (repo.b, repo.a))
    write_folder_id(own, read_folder_id(other))
    assert not read(repo, repo.b).is_accepted


def test_copy_of_a_project_is_not_held_to_its_acceptances(repo):
    decide(repo, repo.a)
    main, folder = (shutil.copytree(path, f"{path}-copy", symlinks=True) for path in (repo.main, repo.a))
    Path(folder, ".git").write_text(f"gitdir: {main}/.git/worktrees/{repo.a.name}\n")
    assert not read(repo, folder).is_accepted
    Path(folder, "late").write_text("\n")
    assert read(repo, folder).late_change is None


def test_refusal_names_no_file_that_came_from_the_base(repo):
    decide(repo, repo.a)
    repo.commit(repo.main, {"news": "\n"})
    repo.git("merge", "--no-edit", "main", at=repo.a)
    repo.write(repo.a, {"late": "\n"})
    assert "accepted it: late. " in read(repo, repo.a).late_change


def test_changed_work_is_refused_even_if_the_accepted_files_are_not_stored(repo):
    decide(repo, repo.a, tree=None)
    repo.write(repo.a, {"late": "\n"})
    assert "since you accepted it. " in read(repo, repo.a, only=["a"]).late_change


def test_commit_in_the_main_checkout_is_refused_only_for_a_late_change_of_a_chosen_file(repo):
    repo.write(repo.main, {"one": "accepted\n"})
    decide(repo, repo.main)
    repo.write(repo.main, {"two": "late\n"})
    assert read(repo, repo.main, only=["one"]).is_accepted
    assert "accepted it: two. " in read(repo, repo.main, only=["one", "two"]).late_change


def test_accepted_follower_does_not_take_the_task_below_along(repo):
    own = follow_a(repo)
    decide(repo, repo.b)
    assert read(repo, repo.b).explain_refusal([own]) is None
    assert "It follows wt/a" in read(repo, repo.b).explain_refusal([repo.head("a"), own])


def test_rejection_of_a_branch_outlasts_an_edit_but_that_of_a_shared_checkout_does_not(repo):
    for folder, stays in ((repo.a, True), (repo.main, False)):
        repo.write(folder, {"one": "rejected\n"})
        decide(repo, folder, is_rejected=True)
        assert "was rejected" in read(repo, folder).explain_refusal([])
        repo.write(folder, {"one": "other work\n"})
        assert bool(read(repo, folder).rejection) is stays


def test_nothing_is_merged_into_a_rejected_task(repo):
    decide(repo, repo.a, is_rejected=True)
    assert "would be merged into wt/a" in read(repo, repo.b, "wt/a").rejection
    assert read(repo, repo.b).rejection is None
    repo.git("worktree", "remove", repo.a)
    assert "would be merged into wt/a" in read(repo, repo.b, "wt/a").rejection


def test_rebased_copy_of_rejected_work_is_refused(repo):
    follow_a(repo)
    decide(repo, repo.a, is_rejected=True)
    repo.commit(repo.main, {"news": "\n"})
    repo.git("rebase", "--quiet", "main", at=repo.b)
    assert "builds on wt/a" in read(repo, repo.b).rejection
    repo.git("rebase", "--quiet", "--onto", "main", "HEAD^", at=repo.b)
    assert read(repo, repo.b).rejection is None
