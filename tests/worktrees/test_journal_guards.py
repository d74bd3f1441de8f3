"""Creating a worktree overwrites nothing, and clearing up after an interruption deletes no work."""

import fcntl
import os
import shutil

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.work import git, new_worktree, remove_worktree, worktree_journal, worktree_state, worktrees
from sot_tui.work.working_copy import setup_command
from sot_tui.work.worktree_journal import CREATION, REMOVAL, WorktreeJournalEntry, lock_journal
from tests.worktrees.linked import fail_git, process_in, tree

__all__ = ["tree"]
pytestmark = pytest.mark.guard


def interrupt(tree, operation=REMOVAL, commit="", disposable=()):
    """Leave the record of an unfinished operation, and return the repository."""
    repo = git.find_repository(tree.main)
    with lock_journal(repo, "a") as journal:
        journal.begin_operation(WorktreeJournalEntry(operation, "wt/a", commit or tree.start, disposable))
    return repo


def clear_up(repo):
    with lock_journal(repo, "a") as journal:
        journal.discard_interrupted_worktree()


def list_unfinished(top):
    return worktree_journal.list_journaled_worktree_names(f"{top}/.git")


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
def test_leftovers_when_somebody_has_worked_there_since_then_they_stay(tree, operation, script, reason):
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
def test_leftover_branch_when_it_is_needed_again_then_it_stays(tree, script, reason):
    head = tree.sh(f"{script}; git rev-parse HEAD")
    repo = interrupt(tree, commit=head)
    shutil.rmtree(tree.folder)
    with pytest.raises(RefusedError, match=reason):
        clear_up(repo)
    assert (tree.shop.sh("git rev-parse wt/a"), list_unfinished(tree.main)) == (head, [])


def test_record_when_the_worktree_is_whole_then_the_usual_rules_apply(tree):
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
    repo, entry = git.find_repository(str(shop.top)), WorktreeJournalEntry(REMOVAL, "wt/a", "c")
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


def test_creation_when_the_name_is_bad_or_taken_then_nothing_is_made(tree):
    tree.sh(f"git branch wt/b; mkdir ../shop-wt-c; git branch -m other; rm -r {tree.path}")
    for name, reason in {"../x": "40 letters", "a": "still lists", "b": "branch wt/b already", "c": "there al"}.items():
        with pytest.raises(RefusedError, match=reason):
            new_worktree.create_worktree(tree.main, name)


def test_creation_when_an_earlier_one_was_killed_then_it_starts_afresh(tree):
    interrupt(tree, CREATION)
    (tree.git_folder / "index").unlink()
    assert worktree_state.find_interrupted_operation(git.find_repository(tree.main), tree.path) == CREATION
    assert new_worktree.create_worktree(tree.main, "a").errors == ()
    assert setup_command.is_pending(tree.path)
    assert (worktrees.list_created_worktrees(tree.main), list_unfinished(tree.main)) == ([tree.path], [])


@pytest.mark.parametrize("words", [("worktree", "add"), ("branch", "--no-track")])
def test_creation_when_git_fails_then_nothing_is_left(shop, monkeypatch, words):
    fail_git(monkeypatch, *words)
    with pytest.raises(RefusedError, match="disk error; nothing was made"):
        new_worktree.create_worktree(str(shop.top), "a")
    assert (shop.sh("git branch --list wt/a"), list_unfinished(shop.top)) == ("", [])


def test_creation_when_the_checkout_hook_fails_then_the_worktree_stays_with_a_warning(shop):
    shop.sh("mkdir .git/hooks; printf '#!/bin/sh\\nexit 1' >.git/hooks/post-checkout; chmod +x .git/hooks/*")
    made = new_worktree.create_worktree(str(shop.top), "a")
    assert "post-checkout hook failed" in made.errors[0]
    assert os.path.exists(f"{made.path}/one")


def test_stacking_when_the_checked_work_is_gone_then_nothing_is_made(shop):
    with pytest.raises(RefusedError):
        new_worktree.create_worktree(str(shop.top), "a", "gone", stack_on=shop.sh("git rev-parse HEAD"))


def test_creation_when_its_marks_cannot_be_written_then_it_succeeds_with_warnings(shop, monkeypatch):
    monkeypatch.setattr(worktrees, "ORIGIN_FILE", "missing/origin")
    monkeypatch.setattr(setup_command, "PENDING_FILE", "missing/pending")
    warnings = new_worktree.create_worktree(str(shop.top), "a").errors
    assert warnings == ("its set-up will not run by itself", new_worktree.ORIGIN_NOT_RECORDED)


def test_creation_when_its_rollback_fails_too_then_both_errors_are_told(shop, monkeypatch):
    fail_git(monkeypatch, "worktree", "add", before=lambda: shop.sh("save a 1; git branch -f wt/a"))
    with pytest.raises(RefusedError, match=r"disk error; .* other commits"):
        new_worktree.create_worktree(str(shop.top), "a")
