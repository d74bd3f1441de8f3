"""A stored review belongs to one worktree, and keeps the user's comments as long as that exists."""

import os
from contextlib import closing
from pathlib import Path

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.git.reviews.objects import ReviewDiffReader
from sot_tui.git.reviews.store import ReviewStore, list_reviews_of_removed_worktrees, reviews_folder
from sot_tui.git.reviews.values import ReviewComment

pytestmark = pytest.mark.guard

MINE = ReviewComment("1", text="Mine")


@pytest.fixture
def marker(tmp_path):
    """The file by which git's record of the worktree `tree` is recognised."""
    record = tmp_path / "shop/.git/worktrees/tree"
    record.mkdir(parents=True)
    (tmp_path / "tree").mkdir()
    (tmp_path / "tree/.git").write_text(f"gitdir: {record}\n")
    (record / "HEAD").write_text("ref: refs/heads/tree\n")
    (record / "commondir").write_text("../..\n")
    return record / "commondir"


@pytest.fixture
def store(marker):
    store = ReviewStore(os.environ, str(marker.parents[4] / "tree"))
    store.save_comment(MINE)
    return store


def test_replacement_worktree_does_not_inherit_the_review(store, marker):
    store.save_comment(MINE.replace(id="2", sent="prompt"))
    assert (store.count_unsent_comments(), list_reviews_of_removed_worktrees(os.environ)) == (1, [])
    os.utime(marker, (1, 1))
    assert store.count_unsent_comments() == 1, "a backup has changed only the time"
    marker.with_name("sot-tui-id").unlink()
    store.set_viewed_mark("a", viewed=True)
    assert (store.count_unsent_comments(), len(list_reviews_of_removed_worktrees(os.environ))) == (0, 1)


def test_review_is_kept_if_its_worktree_is_only_unreadable_or_unmounted(store, marker, tmp_path):
    marker.unlink()
    assert store.is_worktree_removed()
    marker.symlink_to(marker)
    assert not store.is_worktree_removed()
    (tmp_path / "shop").rename(tmp_path / "unmounted")
    assert not store.is_worktree_removed()


def test_review_of_a_main_checkout_in_a_folder_named_worktrees_is_kept(tmp_path):
    git_folder = tmp_path / "worktrees/shop/.git"
    git_folder.mkdir(parents=True)
    (git_folder / "HEAD").write_text("ref: refs/heads/main\n")
    (git_folder / "description").touch()
    store = ReviewStore(os.environ, str(git_folder.parent))
    store.save_comment(MINE)
    (git_folder / "description").unlink()
    assert not store.is_worktree_removed()


def test_no_comment_is_lost_if_its_file_is_damaged_or_its_id_is_a_path(store):
    (folder,) = Path(reviews_folder(os.environ)).iterdir()
    (folder / "2.json").write_text("{")
    (folder / "3.json").write_text('{"txet": "Mine"}')
    assert len(store.load_comments().damaged_paths) == 2
    with pytest.raises(RefusedError):
        store.save_comment(MINE.replace(id="../1"))
    store.delete_review()
    assert sorted(os.listdir(folder)) == ["2.json", "3.json"]


def test_only_a_writer_cleans_up_stored_objects_and_it_removes_only_old_ones():
    folder = Path(reviews_folder(os.environ), "objects")
    folder.mkdir(parents=True)
    (folder / "new").touch()
    (folder / "old").touch()
    os.utime(folder / "old", (1, 1))
    for writes, left in ((False, ["new", "old"]), (True, ["new"])):
        ReviewDiffReader(os.environ, writes=writes).remove_expired_objects()
        assert sorted(os.listdir(folder)) == left


def test_later_worktree_does_not_inherit_the_review_of_a_folder_that_was_gone(tmp_path):
    store = ReviewStore(os.environ, str(tmp_path / "gone"))
    store.save_comment(MINE)
    assert store.is_worktree_removed()


def test_read_only_review_stores_its_objects_elsewhere():
    os.makedirs(stored := f"{reviews_folder(os.environ)}/objects")
    with closing(ReviewDiffReader(os.environ, writes=False)) as reader:
        assert reader._choose_object_folder("/") != stored
