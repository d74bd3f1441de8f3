"""Which commits a merge brings, and the trial merge that predicts its result."""

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.git.merges import dry_run
from sot_tui.git.merges.commits import select_commits_to_merge

pytestmark = pytest.mark.guard


def select(repo, head, onto="", **options):
    work_tree = repo.planned().work_tree.replace(head=head)
    return select_commits_to_merge(work_tree, onto or repo.tip(), is_current=not onto, **options)


def test_newer_commits_from_the_remote_do_not_count_as_commits_of_the_branch(repo):
    repo.git("update-ref", "refs/remotes/origin/main", repo.head())
    head = repo.create_commit("wt/b", "wt/a")
    commits = select(repo, head)
    assert (commits.start, len(commits.own), commits.needs_pull) == (repo.head(), 1, False)
    repo.git("update-ref", "refs/heads/main", repo.head("b"))
    commits = select(repo, head)
    assert (commits.start, commits.needs_pull) == (repo.head("b"), True)


def test_pull_is_needed_if_only_the_remote_has_the_squash_of_earlier_commits(repo):
    repo.git("update-ref", "refs/remotes/origin/main", repo.create_commit("wt/a", "main"))
    assert select(repo, repo.commit(repo.a, {"later": ""})).needs_pull


def test_commits_that_an_earlier_task_of_the_landing_brings_do_not_land_twice(repo):
    head = repo.commit(repo.a, {"later": ""})
    assert len(select(repo, head, repo.create_commit("main", "main"), replaced={repo.head()}).own) == 1
    repo.git("update-ref", "refs/remotes/origin/main", repo.head("b"))
    assert len(select(repo, head, repo.head()).own) == 1


def test_commits_reverted_on_the_target_count_as_such_until_the_branch_has_the_revert(repo):
    repo.git("merge", "wt/a")
    repo.git("revert", "--no-edit", "HEAD")
    assert select(repo, repo.head()).reverted == 1
    repo.git("merge", "main", at=repo.a)
    assert select(repo, repo.commit(repo.a, {"later": ""}), repo.create_commit("main", "main")).reverted == 0


def test_trial_merge_with_an_old_git_still_tells_conflicts_from_failures(repo, monkeypatch):
    def run(folder, *args, **options):
        return (
            dry_run.runner.GitResult(ok=False, out=b"", error="failed")
            if broken & {*args}
            else real(folder, *args, **options)
        )

    real = dry_run.runner.run_git
    broken = {"merge-tree"}
    monkeypatch.setattr(dry_run.runner, "run_git", run)
    assert repo.files(dry_run.compute_trial_merge(str(repo.main), repo.head(), repo.head("b"), ()).tree) == ["a", "b"]
    broken.add("merge-recursive")
    with pytest.raises(RefusedError, match="failed"):
        dry_run.compute_trial_merge(str(repo.main), repo.head(), repo.head("b"), ())


def test_trial_merge_does_not_settle_a_file_where_the_branch_keeps_a_borrowed_line(repo):
    borrowed = repo.commit(repo.a, {"one": "borrowed\n"})
    target = repo.commit(repo.b, {"one": "target\n"})
    kept, resolved = (repo.commit(repo.a, {"one": text}) for text in ("target\nborrowed\n", "target\nown\n"))
    reader = dry_run.GitReader(str(repo.main))
    bases = (borrowed, target)
    assert [dry_run._is_settled(reader, "one", bases, target, tip) for tip in (kept, resolved)] == [False, True]
    assert not dry_run._is_settled(reader, "one", bases, resolved, resolved)
