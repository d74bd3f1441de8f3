"""Stores the user's code review of a folder: comments, the version last seen, and the files marked as viewed.

Each review is a folder in `tui/reviews/`, and each comment a separate file in it. A review also records which worktree
it is about, so that a later worktree at the same path does not inherit it.
"""

import os
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.records import Record
from sot_tui.base.text import short_hash
from sot_tui.git import repos
from sot_tui.git.outcomes.folder_ids import ensure_folder_id, read_folder_id
from sot_tui.git.outcomes.task_records import read_task_records
from sot_tui.git.reviews.values import ReviewComment, ReviewedVersion
lazy from sot_tui.base.json_values import encode_value

MAX_VIEWED_MARKS = 10_000
_SEEN = "seen.json"
_VIEWED = "viewed.json"
_WORKTREE = "worktree.json"


class StoredComments(NamedTuple):
    """A review's comments, oldest first, and the paths of the comment files that could not be read."""

    comments: tuple[ReviewComment, ...] = ()
    damaged_paths: tuple[str, ...] = ()


class _WorktreeIdentity(Record):
    """Tells a worktree from an earlier or later one at the same path.

    It records the modification time of a file that git writes only when it creates a worktree. A backup or a restore
    changes that time, but keeps the worktree's id.
    """

    folder: str
    marker: str
    """The path of that file. Empty if the folder was already gone."""
    modified_ns: str
    worktree_id: str | None = None

    def is_outdated(self) -> bool:
        """Return whether the worktree is known to have been removed. False if it is only unreadable or unmounted."""
        if not self.marker:
            return True
        try:
            has_same_id = bool(self.worktree_id) and self.worktree_id == read_folder_id(os.path.dirname(self.marker))
            return str(os.stat(self.marker).st_mtime_ns) != self.modified_ns and not has_same_id
        except FileNotFoundError:
            repository, is_linked, _ = self.marker.rpartition("/worktrees/")
            is_pruned = self.marker.endswith("/commondir") and bool(is_linked) and os.path.isdir(repository)
            return is_pruned and not self._can_be_restored(repository)
        except OSError:
            return False

    def _can_be_restored(self, common: str) -> bool:
        try:
            record = read_task_records(common).find_in_worktree(self.worktree_id) if self.worktree_id else None
        except UnreadableError:
            return True
        return record is not None and record.has_kept_work and not os.path.lexists(self.folder)


def reviews_folder(environ: Mapping[str, str]) -> str:
    return f"{paths.tui_state_folder(environ)}/reviews"


def list_reviews_of_removed_worktrees(environ: Mapping[str, str]) -> list[ReviewStore]:
    """Return the stored reviews whose worktree no longer exists. Runs no git. May raise OSError."""
    root = reviews_folder(environ)
    names = os.listdir(root) if os.path.isdir(root) else []
    stamps = (_read_record(f"{root}/{name}/{_WORKTREE}", _WorktreeIdentity) for name in names)
    reviews = (ReviewStore(environ, stamp.folder) for stamp in stamps if stamp)
    return [review for review in reviews if review.is_worktree_removed()]


class ReviewStore:
    """The stored code review of one folder. The methods block, and may raise OSError."""

    def __init__(self, environ: Mapping[str, str], folder: str) -> None:
        self.folder = folder
        self._disk = Disk()
        self._review_folder = f"{reviews_folder(environ)}/{short_hash(folder)}"

    def is_worktree_removed(self) -> bool:
        """Return whether the reviewed worktree is gone, even if another has been created at its path."""
        stamp = _read_record(f"{self._review_folder}/{_WORKTREE}", _WorktreeIdentity)
        return stamp is not None and stamp.is_outdated()

    def load_comments(self) -> StoredComments:
        comments = []
        damaged_paths = []
        for name in self._list_comment_files():
            path = f"{self._review_folder}/{name}"
            comment = _read_record(path, ReviewComment)
            if comment and comment.text:  # one without text is never stored
                comments.append(comment.replace(id=name.removesuffix(".json")))
            else:
                damaged_paths.append(path)
        return StoredComments(tuple(comments), tuple(damaged_paths))

    def count_unsent_comments(self) -> int:
        """Return the number of readable comments on the current worktree that have not been sent."""
        with suppress(OSError):
            comments = () if self.is_worktree_removed() else self.load_comments().comments
            return sum(not (comment.sent or comment.is_undecided) for comment in comments)
        return 0

    def count_open_findings(self) -> int:
        """Return the number of readable findings that the user has neither sent nor dropped."""
        with suppress(OSError):
            return sum(bool(comment.severity) and not comment.sent for comment in self.load_comments().comments)
        return 0

    def replace_findings(self, comments: Sequence[ReviewComment]) -> None:
        """Save a reviewer's comments in place of the earlier ones that the user has neither kept nor edited."""
        earlier = self.load_comments().comments
        for number, comment in enumerate(comments, time.time_ns()):
            self.save_comment(comment.replace(id=str(number)))
        for comment in earlier:
            if comment.is_undecided:
                self._remove_review_file(f"{comment.id}.json")

    def read_worktree_id(self) -> str | None:
        """Return what tells this worktree from others at the same path: "" if it is missing, None if unreadable."""
        identity = self._identify_current_worktree()
        return identity.modified_ns if identity else None

    def save_comment(self, comment: ReviewComment) -> None:
        """Save a comment, or delete it if its text is empty. Raises RefusedError for an invalid id."""
        if not (comment.id.isascii() and comment.id.isdecimal()):
            raise RefusedError("a comment's id must be a number")
        if comment.text.strip():
            self._write_review_file(f"{comment.id}.json", encode_value(comment))
        else:
            self._remove_review_file(f"{comment.id}.json")

    def load_last_reviewed_version(self) -> ReviewedVersion:
        return _read_record(f"{self._review_folder}/{_SEEN}", ReviewedVersion) or ReviewedVersion()

    def save_last_reviewed_version(self, version: ReviewedVersion) -> None:
        """Record what the user has looked at, so that the next review can show only what is new."""
        self._write_review_file(_SEEN, encode_value(version))

    def load_viewed_marks(self) -> tuple[str, ...]:
        """Return the fingerprints of the file changes that the user has marked as viewed, oldest first."""
        file = JsonFile(self._disk, f"{self._review_folder}/{_VIEWED}")
        return file.read_or_default(stored_as(tuple[str, ...], "fingerprints"), ())

    def set_viewed_mark(self, fingerprint: str, *, viewed: bool) -> None:
        marks = [mark for mark in self.load_viewed_marks() if mark != fingerprint]
        if viewed:
            marks.append(fingerprint)
        self._write_review_file(_VIEWED, {"fingerprints": marks[-MAX_VIEWED_MARKS:]})

    def delete_review(self) -> None:
        """Delete this folder's stored code review, except for comment files that cannot be read."""
        for comment in self.load_comments().comments:
            self._remove_review_file(f"{comment.id}.json")
        for name in (_SEEN, _VIEWED, _WORKTREE):  # the stamp last, so that an interrupted deletion is taken up again
            self._remove_review_file(name)
        with suppress(OSError):
            os.rmdir(self._review_folder)

    def _list_comment_files(self) -> list[str]:
        names = os.listdir(self._review_folder) if os.path.isdir(self._review_folder) else []
        return sorted(name for name in names if name.removesuffix(".json").isdecimal())

    def _write_review_file(self, name: str, fields: Mapping[str, object]) -> None:
        path = f"{self._review_folder}/{_WORKTREE}"
        stamp = None if os.path.exists(path) else self._identify_current_worktree()
        if stamp and stamp.marker.endswith("/commondir"):
            with suppress(OSError):
                stamp = stamp.replace(worktree_id=ensure_folder_id(os.path.dirname(stamp.marker)))
        if stamp:
            JsonFile(self._disk, path).write(encode_value(stamp))
        JsonFile(self._disk, f"{self._review_folder}/{name}").write(fields)

    def _remove_review_file(self, name: str) -> None:
        with suppress(FileNotFoundError):
            self._disk.unlink(f"{self._review_folder}/{name}")

    def _identify_current_worktree(self) -> _WorktreeIdentity | None:
        """Return a value that tells the worktree now in the reviewed folder from earlier ones at the same path.

        Returns None if the worktree is unreadable.
        """
        if not os.path.lexists(self.folder):
            return _WorktreeIdentity(self.folder, "", "")
        git_folder = repos.find_git_folder(self.folder)
        if not git_folder:
            return None
        for name in ("commondir", "description"):  # of a linked worktree, and of a main one
            marker = f"{git_folder}/{name}"
            with suppress(OSError):
                return _WorktreeIdentity(self.folder, marker, str(os.stat(marker).st_mtime_ns))
        return None


def _read_record[T](path: str, kind: type[T]) -> T | None:
    return JsonFile(Disk(), path).read_or_default(stored_as(kind), None)
