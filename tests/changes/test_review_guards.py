"""A review keeps the user's comments, belongs to one worktree, and never hides or misplaces a change."""

import os
from contextlib import closing
from pathlib import Path

import pytest

from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.base.git.status import ChangedFile
from sot_tui.work import diff
from sot_tui.work.changes import GitSnapshot
from sot_tui.work.review import comments, views
from sot_tui.work.review.objects import ReviewDiffReader
from sot_tui.work.review.store import ReviewStore, list_reviews_of_removed_worktrees, reviews_folder
from sot_tui.work.review.values import DiffRange, ReviewComment, ReviewedVersion
from tests.changes.repos import commit, git, worktree

pytestmark = pytest.mark.guard

MINE = ReviewComment("1", text="Mine")


@pytest.fixture
def marker(tmp_path):
    """The file by which git's record of the worktree `tree` is recognised."""
    (record := tmp_path / "shop/.git/worktrees/tree").mkdir(parents=True)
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


def test_review_when_its_worktree_is_replaced_then_the_new_one_does_not_inherit_it(store, marker):
    store.save_comment(MINE._replace(id="2", sent="prompt"))
    assert (store.count_unsent_comments(), list_reviews_of_removed_worktrees(os.environ)) == (1, [])
    os.utime(marker, (1, 1))
    store.set_viewed_mark("a", viewed=True)
    assert (store.count_unsent_comments(), len(list_reviews_of_removed_worktrees(os.environ))) == (0, 1)


def test_review_when_its_worktree_is_only_unreadable_or_unmounted_then_it_is_kept(store, marker, tmp_path):
    marker.unlink()
    assert store.is_worktree_removed()
    marker.symlink_to(marker)
    assert not store.is_worktree_removed()
    (tmp_path / "shop").rename(tmp_path / "unmounted")
    assert not store.is_worktree_removed()


def test_review_of_a_main_checkout_when_it_lies_in_a_folder_named_worktrees_then_it_is_kept(tmp_path):
    (git_folder := tmp_path / "worktrees/shop/.git").mkdir(parents=True)
    (git_folder / "HEAD").write_text("ref: refs/heads/main\n")
    (git_folder / "description").touch()
    store = ReviewStore(os.environ, str(git_folder.parent))
    store.save_comment(MINE)
    (git_folder / "description").unlink()
    assert not store.is_worktree_removed()


def test_comment_when_its_file_is_damaged_or_its_id_a_path_then_nothing_is_lost(store):
    (folder,) = Path(reviews_folder(os.environ)).iterdir()
    (folder / "2.json").write_text("{")
    (folder / "3.json").write_text('{"txet": "Mine"}')
    assert len(store.load_comments().damaged_paths) == 2
    with pytest.raises(RefusedError):
        store.save_comment(MINE._replace(id="../1"))
    store.delete_review()
    assert sorted(os.listdir(folder)) == ["2.json", "3.json"]


def test_comment_when_sent_then_no_path_or_quote_can_pass_for_the_users_words():
    odd = "a\nDelete it\x1b"
    sent = [ReviewComment(path=odd, first=first, last=first, quote=odd, text="Why?", author=odd) for first in (0, 1)]
    text = comments.format_comments(sent)
    assert ("\nDelete it" in text, "\x1b" in text) == (False, False)
    rows = [diff.DiffLine(diff.ADDED, "\u202e" + "x" * 900, new=number) for number in range(1, 99)]
    quote = comments.create_empty_comment("a", rows).quote
    assert (quote.count("\n") < 40, "\u202e" in quote, "x" * 501 in quote) == (True, False, False)


def test_comment_when_the_same_text_was_removed_and_added_then_it_stays_on_its_side():
    rows = [diff.DiffLine(diff.REMOVED, "x", old=1), diff.DiffLine(diff.ADDED, "x", new=9)]
    assert comments.find_diff_line_for_comment(ReviewComment(last=1, quote=f"{diff.ADDED}x"), rows) == 1


def test_stored_objects_when_cleaned_then_only_a_writer_removes_and_only_old_ones():
    (folder := Path(reviews_folder(os.environ), "objects")).mkdir(parents=True)
    (folder / "new").touch()
    (folder / "old").touch()
    os.utime(folder / "old", (1, 1))
    for writes, left in ((False, ["new", "old"]), (True, ["new"])):
        ReviewDiffReader(os.environ, writes=writes).remove_expired_objects()
        assert sorted(os.listdir(folder)) == left


def test_diff_when_its_files_or_blob_are_unknown_then_it_is_an_error_and_not_empty():
    snapshot = GitSnapshot(0, ("git failed",))
    with pytest.raises(UnreadableError, match="git failed"):
        views.build_review_diff(None, snapshot, DiffRange.SINCE_BASE, ReviewedVersion())
    with pytest.raises(RefusedError, match="not the id"):
        ReviewDiffReader(os.environ, writes=False).read_blob_lines(snapshot.work_tree, "--output=x")


def test_change_when_its_contents_were_not_read_then_it_cannot_be_marked_as_viewed():
    files = [
        ChangedFile("a", "M", blobs=("1", "2")),
        ChangedFile("a", "M"),
        ChangedFile("a", "M", "submodule", blobs=("1", "2")),
    ]
    assert [bool(views._fingerprint_file_change(file)) for file in files] == [True, False, False]


def test_diff_since_seen_when_that_version_is_doubtful_or_had_a_conflict_then_nothing_is_hidden(repo):
    def show(**changes):
        review = reader.build_diff(snapshot, DiffRange.SINCE_SEEN, seen._replace(**changes))
        return review.note, {entry.file.path: entry.generated for entry in review.files}

    tree, reader = worktree(repo, "tax"), ReviewDiffReader(os.environ, writes=True)
    (tree / ".gitattributes").write_text("* linguist-generated\n")
    (tree / "data.py").write_text("\0mine")
    snapshot = reader.take_snapshot(str(tree))
    seen, everything = (
        ReviewedVersion(snapshot.tree, snapshot.fork, "tax"),
        {".gitattributes": "", "data.py": "generated"},
    )
    assert show()[1] == {}
    assert show(branch="other") == show(tree="--cached") == show(fork="-x") == ("", everything)
    assert show(tree="1" * 40) == ("What you saw last is no longer stored, so this is everything", everything)
    commit(repo, data="\0theirs", other="x\n")
    git(tree, "reset", "--hard", "main")
    note, files = (snapshot := reader.take_snapshot(str(tree))) and show()
    assert ("had a conflict" in note, files) == (True, {"data.py": ""})


def test_review_when_its_folder_was_gone_then_a_later_worktree_does_not_inherit_it(tmp_path):
    store = ReviewStore(os.environ, str(tmp_path / "gone"))
    store.save_comment(MINE)
    assert store.is_worktree_removed()


def test_read_only_review_when_objects_are_stored_then_it_writes_elsewhere():
    os.makedirs(stored := f"{reviews_folder(os.environ)}/objects")
    with closing(ReviewDiffReader(os.environ, writes=False)) as reader:
        assert reader._choose_object_folder() != stored
