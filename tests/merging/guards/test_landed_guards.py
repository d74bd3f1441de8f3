"""Work counts as merged only while its target holds it, and a task's base and own commits are not mistaken."""

import pytest

from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.work.branches import base_branch, landed, patches, refs, stacked, start_point
from sot_tui.work.timed_process import GitReader
from sot_tui.work.worktrees import ORIGIN_FILE, WorktreeOrigin
from tests.merging.guards.prepared import repo

pytestmark = pytest.mark.guard
__all__ = ["repo"]


def compare(repo, tip="", branch="wt/a", target="main", **options):
    return landed.compare_commit_with_target_branch(
        GitReader(str(repo.main)), target, tip or repo.head(), branch, **options
    )


def squash(repo, files=None, *, of=""):
    """Commit the work of `a` on main, and record that as the landing of the commit `of`, if any."""
    commit = repo.commit(repo.main, files or {"a": "a\n"}, "Squash")
    stacked.record_landings(str(repo.main), {of: commit} if of else {})
    return commit


def revert(repo, commit, files):
    return repo.commit(repo.main, files, f"Revert\n\nThis reverts commit {commit}.")


@pytest.mark.parametrize("is_recorded", [True, False])
def test_squash_when_it_is_reset_or_reverted_then_the_work_is_not_merged(repo, is_recorded):
    commit = squash(repo, of=repo.head() * is_recorded)
    assert compare(repo).is_merged
    assert not compare(repo, branch="wt/b", target=repo.base).is_merged
    assert not compare(repo, target=repo.commit(repo.main, {"a": None})).is_merged
    reverting = revert(repo, commit, {"a": "partly\n"})
    assert not compare(repo).is_merged
    revert(repo, reverting, {"a": "restored\n"})
    assert compare(repo).is_merged


def test_squash_when_the_target_has_other_edits_to_the_same_file_then_it_is_none(repo):
    squash(repo, {"a": "other\n"})
    assert not compare(repo).is_merged
    with pytest.raises(UnreadableError, match="no branch next"):
        compare(repo, target="next")


@pytest.mark.parametrize("is_recorded", [True, False])
def test_squash_when_the_branch_then_takes_part_of_it_back_then_that_is_not_merged(repo, is_recorded):
    second = repo.commit(repo.a, {"more": "more\n"})
    squash(repo, {"a": "a\n", "more": "more\n"}, of=second * is_recorded)
    retraction = repo.commit(repo.a, {"more": None}, "Take back")
    assert compare(repo, retraction).unmerged == (retraction,)


def test_squash_when_the_branch_takes_back_an_edit_that_the_target_has_built_on_then_that_is_not_merged(repo):
    squash(repo, {"a": "a\n", "one": "edited\n"}, of=repo.commit(repo.a, {"one": "edited\n"}))
    repo.commit(repo.main, {"one": "edited further\n"})
    assert not compare(repo, repo.commit(repo.a, {"one": "one\n"}, "Take back")).is_merged


def test_squash_when_a_later_merge_commit_has_work_of_its_own_then_that_is_not_merged(repo):
    commit = squash(repo)
    merge = repo.create_commit(repo.commit(repo.a, {"fix": ""}), repo.head(), commit)
    assert compare(repo, merge).unmerged == (merge,)


def test_merged_commits_when_reverted_in_any_way_then_they_count_as_reverted_until_restored(repo):
    def find_reverted(head):
        return landed.find_reverted_commits(GitReader(str(repo.main)), head, own)

    own = [repo.head(), repo.commit(repo.a, {"more": "more\n"})]
    repo.git("reset", "--hard", merge := repo.create_commit("wt/a", "main", "wt/a"))
    assert find_reverted(repo.commit(repo.main, {"a": None, "more": None})) == own
    assert not compare(repo, own[1]).is_merged
    assert find_reverted(revert(repo, own[0], {"more": "more\n"})) == own[:1]
    assert find_reverted(revert(repo, merge, {"a": "partly\n"})) == own
    assert find_reverted(repo.commit(repo.main, {"a": "a\n"})) == []


def test_follower_when_its_base_was_squashed_or_dropped_work_then_it_has_borrowed_but_loses_none(repo):
    repo.git("reset", "--hard", "wt/a", at=repo.b)
    dropped, own = repo.commit(repo.b, {"dropped": ""}), repo.commit(repo.b, {"own": ""})
    assert compare(repo, own, "wt/b", dropped=[dropped]).unmerged == (repo.head(), dropped, own)
    squash(repo, of=repo.head())
    comparison = compare(repo, own, "wt/b")
    assert (comparison.unmerged, comparison.has_borrowed) == ((dropped, own), True)


def test_patch_when_it_is_empty_or_has_other_binary_content_then_it_is_not_included():
    def binary(blob):
        return patches.Patch(b"diff --git a/x b/x\nindex 1111..%s 100644\nBinary files a/x and b/x differ\n" % blob)

    patch = binary(b"2222")
    others = (patch, binary(b"3333"), patches.Patch(b""))
    assert list(map(patch.includes_all_edits_of, others)) == [True, False, False]


def find_base(repo, origin, branch="wt/b", head=""):
    finder = base_branch.BaseBranchFinder(GitReader(str(repo.main)), str(repo.git_folder))
    return finder.find_base(branch, head or repo.tip(branch), origin)


def test_base_when_it_is_a_task_then_it_is_skipped_only_once_its_work_has_landed(repo):
    head, on_a = repo.create_commit("wt/b", "wt/a"), WorktreeOrigin("wt/a", repo.head())
    origins = (on_a, WorktreeOrigin("main", repo.base, builds_on="wt/a"))
    assert [find_base(repo, origin, head=head).name for origin in origins] == ["wt/a"] * 2
    assert find_base(repo, on_a, head=repo.head("b")).name == "wt/a"  # it started before that had any work
    repo.git("update-ref", "refs/heads/main", "wt/a")
    assert [find_base(repo, origin, head=head).name for origin in origins] == ["main"] * 2
    repo.git("branch", "--move", "wt/a", "release/2")
    assert find_base(repo, on_a, head=head).name == "release/2"


def test_base_when_two_tasks_are_based_on_each_other_then_the_search_ends(repo):
    repo.set_origin("a", "wt/b")
    repo.set_origin("b", "wt/a")
    assert find_base(repo, WorktreeOrigin("wt/a", repo.base), head=repo.head("b")).name == "wt/a"


def test_base_when_it_has_dropped_a_commit_then_that_is_not_the_followers_work(repo):
    repo.git("reset", "--hard", "wt/a", at=repo.b)
    own = repo.commit(repo.b, {"own": ""})
    for commit in (own, repo.base):  # a merge of the follower, which is undone together with the base's commit
        repo.git("update-ref", "refs/heads/wt/a", commit)
    assert find_base(repo, WorktreeOrigin("wt/a", repo.head()), head=own).dropped == (repo.head(),)


def test_base_when_only_the_reflog_tells_then_a_tag_an_option_or_an_unrelated_branch_is_none(repo):
    repo.git("tag", "v1")
    finder = base_branch.BaseBranchFinder(GitReader(str(repo.main)), str(repo.git_folder))
    for source, parent in (("main", "main"), ("v1", ""), ("--all", ""), (repo.head("b"), "")):
        entry = f"{'0' * 40} {repo.head('b')} a <a@b> 1700000000 +0000\tbranch: Created from {source}\n"
        repo.write(repo.git_folder, {"logs/refs/heads/wt/b": entry})
        assert finder._find_parent_branch_in_reflog("wt/b") == parent
    repo.git("switch", "-c", "topic")
    assert find_base(repo, None, "main").name == ""


def test_origin_when_it_cannot_be_read_then_that_is_not_taken_for_none(tmp_path):
    (tmp_path / ORIGIN_FILE).mkdir()
    with pytest.raises(UnreadableError):
        base_branch.read_worktree_origin(str(tmp_path))


def test_refs_when_names_are_alike_then_no_other_branch_stands_in(repo):
    reader = GitReader(str(repo.main))
    repo.configure('remote "origin"', url="none", fetch="+refs/heads/*:refs/remotes/origin/*")
    repo.configure('branch "wt/a"', remote="origin", merge="refs/heads/main")
    repo.git("update-ref", "refs/remotes/origin/main", "main")
    assert refs.read_branch_refs(reader, "wt/a").remotes == {}
    repo.git("branch", "master/old")
    assert refs.find_default_branch(reader) == "main"
    repo.git("branch", "--move", "master/old", "master")
    assert refs.find_default_branch(reader) == ""
    repo.git("branch", "--copy", "master", "copy")
    assert refs.find_name_after_branch_rename(reader, "master/old") == "master"


def test_snapshot_when_a_task_starts_from_it_then_only_the_owners_full_merge_replaces_it(repo):
    top, other_tree = str(repo.main), repo.tip(repo.commit(repo.b, {"x\x1b": ""}, "Odd name") + "^{tree}")
    for branch, commit in (("wt/a", "main"), ("wt/a", "1" * 40), ("wt/gone", repo.head())):
        with pytest.raises(RefusedError, match="nothing was made"):
            stacked.prepare_stacking(top, branch, commit)
    snapshot, on_branch = (stacked.create_snapshot(top, head, other_tree) for head in (repo.head(), repo.base))
    of_earlier_branch = stacked.create_snapshot(top, repo.head("b"), other_tree)
    assert "\x1b" not in repo.git("log", "-1", "--format=%s", snapshot)
    repo.git("update-ref", "refs/heads/wt/a", on_branch)
    for commit in (snapshot, on_branch, of_earlier_branch, repo.head("b")):
        stacked.prepare_stacking(top, "wt/a", commit)
    assert set(stacked.read_records(GitReader(top)).owners) == {snapshot, of_earlier_branch}
    assert stacked.list_superseded_snapshots(top, "wt/a", ()) == [snapshot]
    assert stacked.list_superseded_snapshots(top, "wt/a", ["b"]) == []
    assert stacked.list_superseded_snapshots(top, "wt/b", ()) == []


def test_start_when_the_name_is_no_branch_or_commit_then_it_is_refused(repo):
    repo.configure('remote "origin"', url=repo.main)
    for name in ("1" * 40, "missing", "origin/*"):
        with pytest.raises(start_point.NoBaseError):
            start_point.choose_start_point(str(repo.main), name)
    repo.git("branch", "right\u202eleft")
    assert sorted(start_point.list_base_choices(str(repo.main))[1]) == ["main", "wt/a", "wt/b"]


def test_start_when_the_remote_differs_then_no_local_commit_is_left_out_and_doubts_are_named(repo):
    repo.configure('remote "origin"', url=repo.root / "gone")
    repo.git("update-ref", "refs/remotes/origin/main", "wt/a")
    start = start_point.choose_start_point(str(repo.main), "main")
    assert (start.commit, "could not fetch" in start.warnings[0]) == (repo.head(), True)
    repo.configure(fetch="false")
    repo.git("update-ref", "refs/heads/main", "wt/b")
    start = start_point.choose_start_point(str(repo.main), "main")
    assert (start.commit, start.warnings) == (
        repo.head("b"), ("main is 1 ahead of origin/main and 1 behind; starting from main",)
    )  # fmt: skip
