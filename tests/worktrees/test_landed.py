"""Whether a target holds a branch's work, after everything that people do to a target."""

import pytest

from sot_tui.base.errors import UnreadableError
from sot_tui.git.branches import landed, patches, stacked
from sot_tui.git.runner import GitReader
from tests.merges.prepared import repo
from tests.reviews.repos import files_below

__all__ = ["repo"]

REVERT = "git revert --no-edit HEAD"
SILENT_REVERT = "git revert -n HEAD; git commit -qm Undo"
REBASE = "git cherry-pick main..a"
MERGE = "git merge -q --no-edit a"


@pytest.fixture
def branch(shop):
    """The branch `a` has two commits, and main has since changed another line of the same file."""
    shop.sh("git switch -qc a; save new 1; edit 5 mine; git switch -q main; edit 8 theirs")
    return shop


@pytest.mark.parametrize(
    ("on_main", "unmerged", "reverted"),
    [
        (":", 2, 0),
        ("squash a", 0, 0),
        ("squash a; git reset -q --hard HEAD~", 2, 0),
        (f"squash a; {REVERT}", 2, 0),
        (f"squash a; {SILENT_REVERT}; edit 20 later", 2, 0),
        (f"squash a; {REVERT}; save new other; edit 5 other", 2, 0),
        (f"squash a; {REVERT}; {REVERT}; edit 5 later", 0, 0),
        (f"squash a; {SILENT_REVERT}; squash a; edit 5 later", 0, 0),
        ("squash a; edit 5 later; save new 2", 0, 0),
        ("squash a; git mv new moved; git commit -qm Move", 0, 0),
        ("squash a; git rm -q new; git commit -qm Drop", 2, 0),
        ("git merge -q --squash a; save other 1; edit 5 later", 0, 0),
        ("edit 5 mine; save new 1", 0, 0),
        ("save new ' 1'; edit 5 mine", 2, 0),
        ("save new 1; edit 25 mine", 1, 0),
        (f"{REBASE}; edit 5 later", 0, 0),
        (f"{REBASE}; {REVERT}", 1, 0),
        (MERGE, 0, 0),
        (f"{MERGE}; edit 5 later; git rm -q new; git commit -qm Drop", 0, 0),
        (f"{MERGE}; git reset -q --hard HEAD~", 2, 0),
        (f"{MERGE}; {REVERT} -m1", 0, 2),
        (f"{MERGE}; {REVERT} -m1; edit 5 other", 0, 2),
        (f"{MERGE}; {REVERT} -m1; {REVERT}", 0, 0),
        (f"{MERGE}; git revert -n -m1 HEAD; git commit -qm Undo", 0, 2),
        (f"{MERGE}; git revert --no-edit a", 0, 1),
    ],
)
@pytest.mark.slow
def test_branch_is_judged_by_the_current_content_of_a_changed_target(branch, on_main, unmerged, reverted):
    branch.sh(on_main)
    before = files_below(branch.top / ".git")
    found = branch.compare("a")
    assert (len(found.unmerged), len(found.reverted)) == (unmerged, reverted)
    assert files_below(branch.top / ".git") == before


@pytest.mark.parametrize(
    "change",
    [
        "git mv long 'läng \"er'",
        "chmod +x long",
        "printf '\\0\\1' >blob",
        "touch empty",
        "rm long",
        "rm one; ln -s long one",
        "printf 'no newline' >>long",
    ],
)
@pytest.mark.slow
def test_squash_and_revert_of_a_change_that_is_not_plain_text_are_detected(shop, change):
    shop.sh(f"git switch -qc a; {change}; git add -A; git commit -qm Change; git switch -q main; squash a")
    assert shop.compare("a").is_merged
    shop.sh(SILENT_REVERT)
    assert not shop.compare("a").is_merged


@pytest.mark.slow
def test_only_the_commits_after_a_squash_are_unmerged(branch):
    first = branch.sh("squash a; edit 5 later; git rev-parse a")
    branch.sh("git switch -q a; save fix 1; git switch -q main")
    found = branch.compare("a")
    assert (found.unmerged, found.fork, found.squashed) == ((branch.sh("git rev-parse a"),), first, (first,))
    branch.sh("git reset -q --hard HEAD~; " + REVERT)
    assert (len(branch.compare("a").unmerged), branch.compare("a").squashed) == (3, ())


@pytest.mark.slow
def test_only_a_trailer_or_the_server_identifies_a_squash_that_differs_from_the_branch(branch):
    tip = branch.sh("git rev-parse a")
    copy = branch.sh("git merge -q --squash a >/dev/null; save new formatted; git rev-parse HEAD").split()[-1]
    assert not branch.compare("a").is_merged
    assert branch.compare("a", known_squashes={copy: tip}).is_merged
    branch.sh(f"git commit -q --amend -m Squash -m 'Squashed-from: {tip}'")
    assert branch.compare("a").is_merged
    branch.sh(REVERT)
    assert not branch.compare("a").is_merged


@pytest.mark.slow
def test_branch_that_merged_its_own_squash_is_merged_but_an_empty_commit_is_not(branch):
    branch.sh("git switch -qc empty; git commit -q --allow-empty -m Note; git switch -q main")
    branch.sh("squash a; git switch -q a; git merge -q --no-edit main; git switch -q main")
    assert (branch.compare("a").is_merged, branch.compare("empty").is_merged) == (True, False)


def test_shared_commits_of_a_stacked_branch_are_merged_once_its_parent_is_squashed(shop):
    shop.sh("git switch -qc low; save low 1; git switch -qc up; save up 1; git switch -q low; save low 2")
    shop.sh("git switch -q main; squash low")
    assert shop.compare("up").unmerged == (shop.sh("git rev-parse up"),)


@pytest.mark.slow
def test_commits_from_the_remote_target_do_not_belong_to_the_branch(shop):
    shop.add_origin()
    theirs = shop.sh("save theirs 1; git push -q; git rev-parse HEAD", "team")
    mine = shop.sh("git fetch -q; git switch -qc a origin/main >/dev/null; save mine 1; git rev-parse HEAD")
    found = shop.compare("a")
    assert (found.unmerged, found.fork, found.from_remote) == ((mine,), theirs, theirs)
    shop.sh("git switch -q main; git pull -q")
    assert not shop.compare("a").from_remote


@pytest.mark.slow
def test_squash_that_was_only_fetched_counts_until_either_side_reverts_it(branch):
    branch.add_origin()
    branch.sh("squash origin/a; git push -q; save later 1", "team")
    branch.sh("git fetch -q")
    assert branch.compare("a").is_merged
    branch.sh(f"git pull -q; {REVERT}")
    branch.sh("git push -q", "team")
    branch.sh("git fetch -q")
    assert not branch.compare("a").is_merged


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
@pytest.mark.guard
def test_work_is_not_merged_after_its_squash_is_reset_or_reverted(repo, is_recorded):
    commit = squash(repo, of=repo.head() * is_recorded)
    assert compare(repo).is_merged
    assert not compare(repo, branch="wt/b", target=repo.base).is_merged
    assert not compare(repo, target=repo.commit(repo.main, {"a": None})).is_merged
    reverting = revert(repo, commit, {"a": "partly\n"})
    assert not compare(repo).is_merged
    revert(repo, reverting, {"a": "restored\n"})
    assert compare(repo).is_merged


@pytest.mark.guard
def test_other_edits_to_the_same_file_on_the_target_are_not_a_squash(repo):
    squash(repo, {"a": "other\n"})
    assert not compare(repo).is_merged
    with pytest.raises(UnreadableError, match="no branch next"):
        compare(repo, target="next")


@pytest.mark.parametrize("is_recorded", [True, False])
@pytest.mark.guard
def test_part_of_a_squash_that_the_branch_takes_back_later_is_not_merged(repo, is_recorded):
    second = repo.commit(repo.a, {"more": "more\n"})
    squash(repo, {"a": "a\n", "more": "more\n"}, of=second * is_recorded)
    retraction = repo.commit(repo.a, {"more": None}, "Take back")
    assert compare(repo, retraction).unmerged == (retraction,)


@pytest.mark.guard
def test_taking_back_a_squashed_edit_that_the_target_has_built_on_is_not_merged(repo):
    squash(repo, {"a": "a\n", "one": "edited\n"}, of=repo.commit(repo.a, {"one": "edited\n"}))
    repo.commit(repo.main, {"one": "edited further\n"})
    assert not compare(repo, repo.commit(repo.a, {"one": "one\n"}, "Take back")).is_merged


@pytest.mark.guard
def test_work_in_a_merge_commit_after_a_squash_is_not_merged(repo):
    commit = squash(repo)
    merge = repo.create_commit(repo.commit(repo.a, {"fix": ""}), repo.head(), commit)
    assert compare(repo, merge).unmerged == (merge,)


@pytest.mark.guard
def test_merged_commits_reverted_in_any_way_count_as_reverted_until_restored(repo):
    def find_reverted(head):
        return landed.find_reverted_commits(GitReader(str(repo.main)), head, own)

    own = [repo.head(), repo.commit(repo.a, {"more": "more\n"})]
    repo.git("reset", "--hard", merge := repo.create_commit("wt/a", "main", "wt/a"))
    assert find_reverted(repo.commit(repo.main, {"a": None, "more": None})) == own
    assert not compare(repo, own[1]).is_merged
    assert find_reverted(revert(repo, own[0], {"more": "more\n"})) == own[:1]
    assert find_reverted(revert(repo, merge, {"a": "partly\n"})) == own
    assert find_reverted(repo.commit(repo.main, {"a": "a\n"})) == []


@pytest.mark.guard
def test_follower_of_a_squashed_or_rewritten_base_has_borrowed_commits_and_loses_none(repo):
    repo.git("reset", "--hard", "wt/a", at=repo.b)
    dropped = repo.commit(repo.b, {"dropped": ""})
    own = repo.commit(repo.b, {"own": ""})
    assert compare(repo, own, "wt/b", dropped=[dropped]).unmerged == (repo.head(), dropped, own)
    squash(repo, of=repo.head())
    comparison = compare(repo, own, "wt/b")
    assert (comparison.unmerged, comparison.has_borrowed) == ((dropped, own), True)


@pytest.mark.guard
def test_patch_that_is_empty_or_has_other_binary_content_is_not_included():
    def binary(blob):
        return patches.Patch(b"diff --git a/x b/x\nindex 1111..%s 100644\nBinary files a/x and b/x differ\n" % blob)

    patch = binary(b"2222")
    others = (patch, binary(b"3333"), patches.Patch(b""))
    assert list(map(patch.includes_all_edits_of, others)) == [True, False, False]
