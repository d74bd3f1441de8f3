"""Removing or discarding a worktree loses no work, and is refused where that is not known."""

import os
import shutil

import pytest

from sot_tui.base import processes
from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import RefusedError
from sot_tui.git import discard_worktree, project, removal, remove_worktree, worktree_journal, worktree_state, worktrees
from sot_tui.git.branches import base_branch
from sot_tui.git.merges.pending.shell_landings import announce_landing
from sot_tui.git.remove_worktree import NO_CONSENT, RemovalConsent
from sot_tui.git.working_copy import disposable, teardown
from tests.reviews.service_scene import raise_disk_error
from tests.worktrees.linked import LinkedWorktree, fail_git, list_unfinished, process_in, tree

__all__ = ["tree"]
pytestmark = pytest.mark.guard


def test_clean_worktree_stays_if_git_status_cannot_see_everything(tree, monkeypatch):
    find_reason = remove_worktree.find_hidden_reason_to_keep_worktree
    assert find_reason(tree.path) == ""
    with process_in(tree.folder, SOT_SETUP="1") as pid:
        assert find_reason(tree.path) == f"process {pid} works in it"
    monkeypatch.setattr(processes, "find_processes_in_folder", lambda _: processes.UNKNOWN)
    assert "does not tell" in find_reason(tree.path)
    (tree.git_folder / "modules").mkdir()
    assert "submodules" in find_reason(tree.path)
    tree.sh("git update-index --skip-worktree one")
    assert "not to look at 1 of its files" in find_reason(tree.path)
    (tree.git_folder / "index").write_text("damaged")
    assert "did not say" in find_reason(tree.path)


def test_partly_unreadable_state_has_an_error(tree, monkeypatch):
    tree.write({"notes": "x"})
    repo, state = tree.read_state()
    assert (state.error, state.changes.untracked) == ("", 1)
    assert "registry" in worktree_state.read_worktree_state(repo, state.tree, None, 0, as_merged=True).error
    fail_git(monkeypatch, "config")
    assert tree.read_state()[1].error == "disk error"
    fail_git(monkeypatch, "status")
    assert "disk error" in tree.read_state()[1].error


def test_worktree_that_has_left_its_branch_is_not_ours_to_clean(tree):
    tree.sh("git switch -qc mine")
    assert tree.read_state()[1].shortname == ""
    tree.sh("git switch -q wt/a; git branch -m renamed")
    (tree.git_folder / worktrees.ORIGIN_FILE).unlink()
    assert tree.read_state()[1].shortname == ""
    assert worktrees.list_created_worktrees(tree.main) == []


def test_removal_saves_every_commit_and_set_up_file_that_only_the_worktree_has(tree):
    amended, head = tree.sh("save a 1; git rev-parse HEAD; git commit -q --amend -m New; git rev-parse HEAD").split()
    tree.write({"generated": "by the set-up"})
    (tree.git_folder / disposable.RECORD_FILE).write_text(
        f"{disposable.hash_file(f'{tree.path}/generated')} generated\0"
    )
    assert remove_worktree.remove_worktree_and_branch(*tree.find()) == ""
    saved = tree.list_saved_commits()
    (files,) = set(saved) - {amended, head}
    assert len(saved) == 3
    assert tree.shop.sh(f"git show {files}:generated; git branch --list wt/a") == "by the set-up"
    assert (tree.folder.exists(), list_unfinished(tree.main)) == (False, [])


def test_removal_saves_a_commit_made_on_a_detached_head(tree):
    lost = tree.sh("git switch -q --detach; save a 1; git rev-parse HEAD; git switch -q wt/a")
    assert remove_worktree.remove_worktree_and_branch(*tree.find()) == ""
    assert lost in tree.list_saved_commits()


def test_removal_keeps_the_worktree_if_a_file_or_a_lock_has_appeared(tree):
    found = tree.find()
    tree.sh("git config status.showUntrackedFiles no; echo x >notes")
    with pytest.raises(RefusedError, match="not committed"):
        remove_worktree.remove_worktree_and_branch(*found)
    tree.sh("rm notes; git worktree lock .")
    with pytest.raises(RefusedError, match="locked"):
        remove_worktree.remove_worktree_and_branch(*found)
    with pytest.raises(RefusedError, match="locked"):
        remove_worktree.remove_folder_only(*found, "wt/a")
    assert ((tree.folder / "one").exists(), list_unfinished(tree.main)) == (True, [])


def test_removal_keeps_a_branch_that_has_moved(tree):
    found = tree.find()
    head = tree.sh("save a 1; git rev-parse HEAD")
    assert "but expected" in remove_worktree.remove_worktree_and_branch(*found)
    assert tree.shop.sh("git rev-parse wt/a") == head


def test_nothing_is_removed_if_a_backup_cannot_be_written(tree):
    tree.sh("save a 1; git update-ref refs/sot-tui HEAD~")
    with pytest.raises(RefusedError, match="could not be written"):
        remove_worktree.remove_worktree_and_branch(*tree.find())
    assert (tree.folder / "a").exists()


def test_removal_that_git_stops_halfway_is_finished_and_the_child_gets_a_new_base(tree, monkeypatch):
    child = LinkedWorktree(tree.shop, "b", "wt/a")
    fail_git(monkeypatch, "worktree", "remove", before=(tree.folder / "one").unlink)
    assert remove_worktree.remove_worktree_and_branch(*tree.find()) == ""
    assert not tree.folder.exists()
    assert base_branch.read_worktree_origin(str(child.git_folder)).base == "main"


def test_parent_stays_if_another_worktree_is_or_may_be_based_on_it(tree, monkeypatch):
    tree.sh("save a 1")
    child = LinkedWorktree(tree.shop, "b", "wt/a")
    repo, state = tree.read_state()
    assert (
        removal.find_reason_to_keep(repo, state, removal.RemovalTerms(discards=True, deletes_ignored=True))
        == f"{child.path} is based on it"
    )

    def refuse(*_):
        raise RefusedError("disk error")

    monkeypatch.setattr(worktree_state, "find_base_branch", refuse)
    assert "may be based on it" in remove_worktree.find_reason_to_keep_parent_worktree(repo, state.tree, "main")


def test_worktree_stays_if_its_teardown_cannot_run_or_leaves_a_process(tree, monkeypatch):
    tree.configure(teardown="true")
    monkeypatch.setattr(remove_worktree, "_EXIT_POLLS", 1)
    with process_in(tree.folder) as pid, pytest.raises(RefusedError, match=f"process {pid} still works"):
        remove_worktree.tear_down(tree.home.clock, tree.path, "true")
    monkeypatch.setattr(project, "run_program", lambda *_, **__: raise_disk_error())
    with pytest.raises(RefusedError, match="teardown could not run"):
        remove_worktree.tear_down(tree.home.clock, tree.path, "true")


def test_discard_is_refused_if_something_could_not_be_saved(tree, monkeypatch):
    repo, state = tree.read_state()

    def find_reason(**changes):
        return removal.find_reason_to_keep(
            repo, state.replace(**changes), removal.RemovalTerms(discards=True, deletes_ignored=False)
        )

    assert find_reason() == ""
    assert find_reason(live=("h",)) == "@h is running there"
    assert find_reason(tree=state.tree.replace(missing=True)) == ""
    with process_in(tree.folder):
        assert "works in it" in find_reason()
    tree.sh("git init -q --template= inner")
    assert find_reason() == "inner/ in it is another repository"
    fail_git(monkeypatch, "status")
    assert "could not be read" in find_reason()


def test_restore_after_a_discard_brings_back_commits_and_uncommitted_files(tree):
    head = tree.sh("save a 1; echo staged >one; git add one; echo later >one; echo x >notes; git rev-parse HEAD")
    restore, error = discard_worktree.save_work_and_remove_worktree(*tree.read_state())
    assert (restore, error, tree.folder.exists()) == ("sot-tui worktree-new a --restore", "", False)
    assert tree.shop.sh("git branch --list wt/a") == ""
    discard_worktree.restore_worktree(tree.main, "a", "")
    assert tree.sh("git rev-parse HEAD; cat one notes; git for-each-ref refs/sot-tui/discarded").split() == [
        head, "later", "x"
    ]  # fmt: skip
    assert "staged" in tree.sh(f"for commit in {' '.join(tree.list_saved_commits())}; do git show $commit:one; done")
    with pytest.raises(RefusedError, match="no worktree named a was deleted or discarded"):
        discard_worktree.restore_worktree(tree.main, "a", "")


@pytest.mark.parametrize(
    "script",
    [
        'rm "$(git rev-parse --git-dir)/sot-tui-worktree"',
        "git switch -qc mine; git -C ../../shop switch -q wt/a; touch notes",
    ],
    ids=["made by hand", "checked out elsewhere"],
)
def test_discard_keeps_a_branch_that_is_not_only_the_worktrees(tree, script):
    lost = tree.sh("git switch -q --detach; save a 1; git rev-parse HEAD; git switch -q wt/a")
    before = tree.sh(f"{script}; touch .coverage; git for-each-ref refs/heads")
    discard_worktree.save_work_and_remove_worktree(*tree.read_state())
    assert not tree.folder.exists()
    assert tree.shop.sh("git for-each-ref refs/heads") == before
    assert lost in tree.list_saved_commits()


def test_discard_from_the_dashboard_is_refused_unless_everything_was_agreed_to(tree):
    def refusal(consent=NO_CONSENT, folder=tree.path):
        with pytest.raises(RefusedError) as refused:
            removal.discard_worktree_of_removed_agent(tree.home, folder, consent)
        return refused.value.message

    assert "not a linked worktree" in refusal(folder=tree.main)
    tree.register({"h": {"root": tree.path, "last_seen": format_timestamp(tree.home.clock.now())}})
    assert refusal() == "@h is running there"
    assert removal.plan_discard(tree.home, tree.path, "other", ())[0] == "@h is running there"
    tree.register({})
    tree.write({"data.o": "x"})
    tree.configure(teardown="true")
    assert "exist only there: data.o" in refusal()
    assert refusal(RemovalConsent(("data.o",))) == teardown.find_blocker(tree.path) != ""
    shutil.rmtree(tree.home.path)
    assert "registry could not be read" in refusal()
    assert (tree.folder / "data.o").exists()


def test_next_removal_finishes_one_that_could_not_be_finished(tree, monkeypatch):
    child = LinkedWorktree(tree.shop, "b", "wt/a")
    found = tree.find()
    with monkeypatch.context() as patch:
        fail_git(patch, "worktree", "remove", before=(tree.folder / "one").unlink)
        patch.setattr(shutil, "rmtree", raise_disk_error)
        patch.setattr(worktree_journal.WorktreeJournal, "describe_work_at_risk", lambda *_: "")
        patch.setattr(base_branch, "write_worktree_origin", raise_disk_error)
        with pytest.raises(RefusedError, match="partly removed"):
            remove_worktree.remove_worktree_and_branch(*found)
    assert remove_worktree.remove_worktree_and_branch(*found) == ""
    assert base_branch.read_worktree_origin(str(child.git_folder)).base == "main"


def test_removal_gives_processes_a_moment_to_leave(tree, monkeypatch):
    monkeypatch.setattr(
        remove_worktree, "find_process_in_folder", lambda *_, **__: "" if tree.home.clock.slept else "7"
    )
    monkeypatch.setattr(teardown, "tear_down_worktree", lambda *_: True)
    monkeypatch.setattr(discard_worktree, "save_work_and_remove_worktree", lambda *_: ("", ""))
    remove_worktree.tear_down(tree.home.clock, tree.path)
    tree.home.clock.slept.clear()
    tree.register({})
    assert removal.discard_worktree_of_removed_agent(tree.home, tree.path, NO_CONSENT) == "Discarded wt/a"


def test_worktree_is_not_discarded_while_a_command_lands_it(tree):
    with announce_landing(os.environ, [f"{tree.path}/src"]), pytest.raises(RefusedError, match="being merged"):
        removal.discard_worktree_of_removed_agent(tree.home, tree.path, NO_CONSENT)


def test_work_that_is_discarded_after_an_undo_can_be_restored(tree):
    tree.sh("touch new; git add new; git commit -qm New; git update-ref refs/sot-tui/undone/main/1 HEAD")
    repo, state = tree.read_state()
    discard_worktree.save_work_and_remove_worktree(repo, state)
    assert os.path.exists(f"{discard_worktree.restore_worktree(repo.main.path, 'a', '').path}/new")
