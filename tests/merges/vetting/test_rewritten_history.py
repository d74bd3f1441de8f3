"""What the target has lost stays out, and work can still land after a purge."""

import pytest

from sot_tui.git.branches import stacked
from sot_tui.git.outcomes import recording
from sot_tui.git.outcomes.task_records import Outcome, read_task_records
from tests.merges.decisions.people import Colleague, list_files, start_task


@pytest.mark.parametrize("purges", [False, True])
@pytest.mark.parametrize("command", ["merge", "rebase"])
def test_commit_that_another_target_has_lost_does_not_return(project, command, purges):
    project.git("branch", "develop")
    folder = project.agent("a")  # its base is main
    project.git("switch", "-q", "develop")
    project.save(project.work, {"rates": "2\n", "key": "secret\n"})
    project.git(command, "develop", at=folder)
    project.git("rm", "-q", "key")
    project.git("commit", "-q", "--amend", "--no-edit")
    if purges:
        project.git("reflog", "expire", "--expire=now", "--all")
    project.git("switch", "-q", "main")
    project.merge("a", "--into", "develop", "--yes")
    assert project.git("show", "develop:a") == "a\n"
    assert not project.git("log", "--format=%s", "develop", "--", "key")


@pytest.mark.parametrize("command", ["merge", "rebase"])
def test_follower_lands_with_the_task_below_after_a_purge(project, command):
    below = start_task(project, "a")
    project.write(below, {"a": "1\n"})
    project.save(start_task(project, "b", "a"), {"b": "b\n"})
    project.save(below, {"a": "1\n2\n"})
    project.save(project.work, {"news": "news\n"})
    project.git(command, "main", at=below)
    project.git("reflog", "expire", "--expire=now", "--all")
    project.box.run("merge", "@a", "@b", "--squash", "--yes")
    assert "b" in list_files(project)


@pytest.mark.parametrize("more_files", [{}, {"more": "more\n"}])
def test_files_that_are_committed_after_a_purge_and_merged_upstream_are_recorded_as_landed(repo, more_files):
    repo.git("reset", "--quiet", repo.base, at=repo.a)
    recording.record_work(str(repo.a))
    repo.git("reflog", "expire", "--expire=now", "--all")
    head = repo.commit(repo.a, more_files, "Finish")
    reviewed = repo.commit(repo.b, {"a": "a\nas the reviewer suggested\n", **more_files})
    squash = repo.create_commit(reviewed, repo.base)
    repo.git("update-ref", "refs/remotes/origin/main", squash)
    stacked.record_landings(str(repo.main), {head: squash})
    recording.record_work(str(repo.a))
    assert [record.outcome for record in read_task_records(str(repo.git_folder))] == [Outcome.LANDED]


@pytest.mark.parametrize("method", ["--squash", "--rebase"])
def test_reverted_copy_lands_again_with_work_that_was_added_after_a_purge(project, method):
    folder = project.agent("a")
    project.save(project.work, {"news": "news\n"})
    project.merge("a", method, "--keep", "--yes")
    project.git("revert", "--no-edit", "HEAD")
    project.git("reflog", "expire", "--expire=now", "--all")
    project.save(folder, {"more": "more\n"})
    project.merge("a", "--squash", "--yes")
    assert {"a", "more"} <= set(list_files(project))


def test_squash_that_was_undone_by_hand_lands_again_with_its_first_commit(project):
    project.save(project.work, {"notes": "start\nend\n"})
    folder = start_task(project, "a")
    project.save(folder, {"notes": "start\nfirst\nend\n"})
    project.save(folder, {"notes": "start\nfirst\nsecond\nend\n"})
    project.merge("a", "--squash", "--keep", "--yes")
    project.save(project.work, {"notes": "start\nend\n"})
    project.merge("a", "--squash", "--yes")
    assert project.git("show", "main:notes") == "start\nfirst\nsecond\nend\n"


def test_request_is_followed_after_its_pushed_commit_was_pruned(project, tmp_path):
    colleague = Colleague(project, tmp_path)
    project.agent("a")
    project.merge("a", "--together", "--yes")
    colleague.commit("main", {"news": "news\n"})
    colleague.update_branch("rebase")
    project.git("fetch", "-q")
    project.git("reflog", "expire", "--expire=now", "--all")
    project.git("gc", "-q", "--prune=now")
    colleague.merge_request("rebase")
    project.merge("a", "--together", "--yes")
    assert not project.tree("a").exists()
