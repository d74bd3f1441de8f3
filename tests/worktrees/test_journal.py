"""The journal of a worktree's creation or removal, and clearing up after an interruption without deleting work."""

import fcntl
import os
import shutil

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.git import remove_worktree, repos, worktree_journal, worktree_state
from sot_tui.git.worktree_journal import CREATION, REMOVAL, WorktreeJournalEntry, lock_journal
from tests.worktrees.linked import interrupt, list_unfinished, process_in, tree

__all__ = ["tree"]
pytestmark = pytest.mark.guard


def clear_up(repo):
    with lock_journal(repo, "a") as journal:
        journal.discard_interrupted_worktree()


@pytest.mark.parametrize(
    ("operation", "script", "reason"),
    [
        (REMOVAL, "save a 1", "wt/a has other commits now"),
        (REMOVAL, "git switch -q --detach; git commit -q --allow-empty -m X", "on another commit"),
        (REMOVAL, "echo x >new; git add new; rm new", "new is staged"),
        (REMOVAL, "mv $PWD ../moved; ln -s moved ../shop-wt-a", "something else"),
        (REMOVAL, "rm .git; mkdir .git", "something else"),
        (REMOVAL, "echo x >one", "only there: one"),
        (REMOVAL, "touch -t 200001010000 old.o", "only there: old.o"),
        (REMOVAL, "touch -t 209901010000 agreed.o", "only there: agreed.o"),
        (CREATION, "echo x >one; : >.gitignore; echo x >notes", "only there: one, notes"),
    ],
)
def test_leftovers_stay_if_somebody_has_worked_there_since(tree, operation, script, reason):
    repo = interrupt(tree, operation, disposable=("agreed.o",))
    tree.sh(f"{script}; rm long")
    assert worktree_state.find_interrupted_operation(repo, tree.path) == ""
    with pytest.raises(RefusedError, match=reason):
        clear_up(repo)
    assert (tree.folder / "one").exists()


def test_leftovers_go_only_once_unused_and_what_they_link_to_is_left_alone(tree, monkeypatch):
    outside = tree.shop.parent / "outside"
    outside.mkdir(mode=0o500)
    tree.sh(f"rm long; mkdir cache; ln -s {outside} cache/link")
    os.utime(tree.folder / "cache/link", (0, 0), follow_symlinks=False)
    repo = interrupt(tree, disposable=("cache/",))
    assert worktree_state.find_interrupted_operation(repo, tree.path) == REMOVAL
    assert worktree_state.find_interrupted_operation(repo, "/elsewhere/shop-wt-a") == ""
    with process_in(tree.folder) as pid, pytest.raises(RefusedError, match=f"process {pid} works in it"):
        clear_up(repo)
    monkeypatch.setattr(os, "access", lambda *_: False)  # root has access to everything
    clear_up(repo)
    assert (tree.folder.exists(), outside.stat().st_mode & 0o777) == (False, 0o500)
    assert tree.shop.sh("git branch --list wt/a") == ""


@pytest.mark.parametrize(
    ("script", "reason"),
    [("save a 1", "merge has been undone"), ("git -C ../../shop symbolic-ref HEAD refs/heads/wt/a", "checked out")],
)
def test_leftover_branch_stays_if_it_is_needed_again(tree, script, reason):
    head = tree.sh(f"{script}; git rev-parse HEAD")
    repo = interrupt(tree, commit=head)
    shutil.rmtree(tree.folder)
    with pytest.raises(RefusedError, match=reason):
        clear_up(repo)
    assert (tree.shop.sh("git rev-parse wt/a"), list_unfinished(tree.main)) == (head, [])


def test_usual_rules_apply_to_a_recorded_worktree_that_is_complete(tree):
    repo = interrupt(tree)
    common = f"{tree.main}/.git"
    assert worktree_state.find_interrupted_operation(repo, tree.path) == ""
    assert not worktree_journal.is_worktree_half_removed(tree.path)
    assert worktree_journal.find_unfinished_operation(common, tree.path, tree.start) == REMOVAL
    assert worktree_journal.find_unfinished_operation(common, tree.path, "another commit") == ""
    tree.write({"notes": "x"})
    with pytest.raises(RefusedError, match="not committed"):
        remove_worktree.remove_worktree_and_branch(*tree.find())
    with pytest.raises(RefusedError, match="only there: notes"):
        clear_up(repo)
    assert list_unfinished(tree.main) == []


def test_journal_admits_one_process_and_trusts_only_a_whole_record(shop, monkeypatch):
    repo = repos.find_repository(str(shop.top))
    entry = WorktreeJournalEntry(REMOVAL, "wt/a", "c")
    with lock_journal(repo, "a") as journal:
        with pytest.raises(RefusedError, match="right now"):
            clear_up(repo)
        for text in (b"removal\0wt/a\0c\0build/\0", b"later\0wt/a\0c\0\n"):
            with open(journal.path, "wb") as file:
                file.write(text)
            assert journal.read_entry() is None
        monkeypatch.setattr(os, "fsync", (flushed := []).append)
        journal.begin_operation(entry)
    assert (journal.read_entry(), flushed) == (entry, [journal.lock])
    with pytest.raises(RefusedError, match="disk error"), lock_journal(repo, "a"):
        raise OSError(5, "disk error")

    def replace_file(*_):
        os.unlink(journal.path)
        open(journal.path, "wb").close()

    monkeypatch.setattr(fcntl, "flock", replace_file)
    with pytest.raises(RefusedError, match="right now"):
        clear_up(repo)
