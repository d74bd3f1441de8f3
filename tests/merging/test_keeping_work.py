"""Removing a worktree, copying into one and pushing lose nobody's work. Real git, in this process."""

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.work import discard_worktree, git, ignored_files, new_worktree
from sot_tui.work.checkout import find_checkout
from sot_tui.work.merge.cleanup import find_reason_to_keep_worktree
from sot_tui.work.pulls import push
from sot_tui.work.pulls.remotes import GitRemote
from sot_tui.work.remove_worktree import NO_CONSENT


def test_worktree_when_merged_then_it_stays_for_edits_that_git_does_not_show(project):
    def find_reason():
        repo = git.find_repository(str(tree))
        return find_reason_to_keep_worktree(get_current_comm_home(), repo, repo.linked[0], "main")

    tree = project.agent("a")
    project.git("merge", "-q", "wt/a")
    assert find_reason() == ""
    project.git("update-index", "--assume-unchanged", "a", at=tree)
    project.write(tree, {"a": "edited\n"})
    assert "told not to look at 1 of its files" in find_reason()
    project.write(project.work, {".git/info/exclude": "notes.txt\n"})
    project.write(tree, {"notes.txt": "mine\n"})
    assert "ignored files that exist only there: notes.txt" in find_reason()


def test_worktree_when_discarded_then_its_files_and_amended_commits_can_be_had_back(project):
    tree, amended = project.agent("a"), project.tip("wt/a")
    project.git("commit", "-q", "--amend", "-m", "Reworded", at=tree)
    project.write(tree, {"loose": "x\n"})
    discard_worktree.discard_worktree_of_removed_agent(get_current_comm_home(), str(tree), NO_CONSENT)
    assert (tree.exists(), bool(project.git("for-each-ref", "--contains", amended))) == (False, True)
    discard_worktree.restore_worktree(str(project.work), "a", "")
    assert [(tree / name).read_text() for name in ("a", "loose")] == ["a\n", "x\n"]


def test_ignored_file_when_the_branch_links_its_folder_elsewhere_then_it_is_not_copied(project, tmp_path):
    tree, files = project.agent("a"), {"keys/.gitignore": "*\n", "keys/key.o": "x", "plain.o": "x"}
    project.write(project.work, files)
    (tree / "keys").symlink_to(tmp_path)
    assert ignored_files.copy_ignored_files(str(project.work), str(tree), list(files)) == ()
    assert (list(tmp_path.iterdir()), (tree / "plain.o").exists()) == ([], True)


def test_push_when_it_needs_force_then_it_may_replace_only_the_agents_own_commits(project):
    def may_replace(remote_tip):
        remote, refs = GitRemote("origin", url, (url,), None, None), {"refs/heads/wt/a": remote_tip}
        tips = push.TargetRepositoryBranchTips(base, {base})
        return push.plan_push(find_checkout(str(tree)), remote, "wt/a", refs, tips).may_replace

    tree, url, base, own = project.agent("a"), str(project.work), project.tip("main"), project.tip("wt/a")
    colleagues = project.git("commit-tree", "-p", own, "-m", "Fix a typo", f"{own}^{{tree}}").strip()
    project.git("commit", "-q", "--amend", "-m", "Reworded", at=tree)
    assert (may_replace(own), may_replace(colleagues)) == (True, False)


def test_new_worktree_when_its_branch_exists_then_that_is_left_alone(project):
    project.git("branch", "wt/a")
    before = project.refs()
    with pytest.raises(new_worktree.NameTakenError, match="there is a branch wt/a already"):
        new_worktree.create_worktree(str(project.work), "a")
    assert project.refs() == before
