"""Whether a target holds a branch's work, after everything that people do to a target."""

import pytest

from tests.changes.repos import files_below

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
def test_branch_when_the_target_changes_then_it_is_judged_by_what_is_there_now(branch, on_main, unmerged, reverted):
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
def test_squash_when_the_change_is_not_plain_text_then_it_and_its_revert_are_seen(shop, change):
    shop.sh(f"git switch -qc a; {change}; git add -A; git commit -qm Change; git switch -q main; squash a")
    assert shop.compare("a").is_merged
    shop.sh(SILENT_REVERT)
    assert not shop.compare("a").is_merged


@pytest.mark.slow
def test_squash_when_work_goes_on_then_only_the_later_commits_are_unmerged(branch):
    first = branch.sh("squash a; edit 5 later; git rev-parse a")
    branch.sh("git switch -q a; save fix 1; git switch -q main")
    found = branch.compare("a")
    assert (found.unmerged, found.fork, found.squashed) == ((branch.sh("git rev-parse a"),), first, (first,))
    branch.sh("git reset -q --hard HEAD~; " + REVERT)
    assert (len(branch.compare("a").unmerged), branch.compare("a").squashed) == (3, ())


@pytest.mark.slow
def test_squash_when_it_differs_from_the_branch_then_only_a_trailer_or_the_server_identifies_it(branch):
    tip = branch.sh("git rev-parse a")
    copy = branch.sh("git merge -q --squash a >/dev/null; save new formatted; git rev-parse HEAD").split()[-1]
    assert not branch.compare("a").is_merged
    assert branch.compare("a", known_squashes={copy: tip}).is_merged
    branch.sh(f"git commit -q --amend -m Squash -m 'Squashed-from: {tip}'")
    assert branch.compare("a").is_merged
    branch.sh(REVERT)
    assert not branch.compare("a").is_merged


@pytest.mark.slow
def test_branch_when_it_merged_its_own_squash_then_it_is_merged_but_an_empty_commit_is_not(branch):
    branch.sh("git switch -qc empty; git commit -q --allow-empty -m Note; git switch -q main")
    branch.sh("squash a; git switch -q a; git merge -q --no-edit main; git switch -q main")
    assert (branch.compare("a").is_merged, branch.compare("empty").is_merged) == (True, False)


def test_stacked_branch_when_its_parent_went_on_and_was_squashed_then_the_shared_commits_are_merged(shop):
    shop.sh("git switch -qc low; save low 1; git switch -qc up; save up 1; git switch -q low; save low 2")
    shop.sh("git switch -q main; squash low")
    assert shop.compare("up").unmerged == (shop.sh("git rev-parse up"),)


@pytest.mark.slow
def test_commits_when_they_came_from_the_remote_target_then_they_are_not_the_branchs(shop):
    shop.add_origin()
    theirs = shop.sh("save theirs 1; git push -q; git rev-parse HEAD", "team")
    mine = shop.sh("git fetch -q; git switch -qc a origin/main >/dev/null; save mine 1; git rev-parse HEAD")
    found = shop.compare("a")
    assert (found.unmerged, found.fork, found.from_remote) == ((mine,), theirs, theirs)
    shop.sh("git switch -q main; git pull -q")
    assert not shop.compare("a").from_remote


@pytest.mark.slow
def test_squash_when_only_fetched_then_it_counts_until_either_side_reverts_it(branch):
    branch.add_origin()
    branch.sh("squash origin/a; git push -q; save later 1", "team")
    branch.sh("git fetch -q")
    assert branch.compare("a").is_merged
    branch.sh(f"git pull -q; {REVERT}")
    branch.sh("git push -q", "team")
    branch.sh("git fetch -q")
    assert not branch.compare("a").is_merged
