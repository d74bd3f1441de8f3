"""Reads snapshots, diffs and file contents for code reviews, and stores uncommitted work as git objects.

The objects are kept outside the repository, so that a later review can compare with what the user saw. Those of a
worktree go with it, and all others are in `tui/reviews/objects/`. A read-only dashboard uses a temporary folder.
"""

import os
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
lazy import tempfile
lazy from tempfile import TemporaryDirectory

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError
from sot_tui.git import changes, diff, repos, runner, side_folders, tree_edits
from sot_tui.git.changes import GitSnapshot
from sot_tui.git.reviews import views
from sot_tui.git.reviews.store import reviews_folder
from sot_tui.git.runner import GitReader
lazy from sot_tui.git.checkout import Checkout
lazy from sot_tui.git.reviews.values import DiffRange, ReviewDiff, ReviewedVersion
lazy from sot_tui.git.status import ChangedFile

_OBJECT_EXPIRY_S = 30 * 86400
_EXPORT_TIMEOUT_S = 600


class ReviewDiffReader:
    """Runs git for code reviews without writing to any repository. The methods block, and may run in parallel."""

    def __init__(self, environ: Mapping[str, str], *, writes: bool) -> None:
        self._shared_folder = f"{reviews_folder(environ)}/objects"
        self._may_write = writes
        self._temp_folder: TemporaryDirectory[str] | None = None
        self._temp_folder_lock = threading.Lock()
        self._is_closed = False

    def take_snapshot(self, folder: str, last: GitSnapshot | None = None) -> GitSnapshot:
        """Take a snapshot of a folder's git state, and store its files as a git tree.

        `last` is the previous snapshot. If `.git` has not changed since then, only the files that `last` lists as
        changed are read again.
        """
        snapshot = changes.read_git_snapshot(folder, store=self._choose_object_folder(folder), last=last)
        # `close` may have run while git was writing, and git may have recreated the folder since.
        if self._temp_folder and self._is_closed:
            self._temp_folder.cleanup()
        return snapshot

    def build_diff(self, snapshot: GitSnapshot, diff_range: DiffRange, seen: ReviewedVersion) -> ReviewDiff:
        """Compare a snapshot from `take_snapshot` with an earlier version. Raises UnreadableError if git fails."""
        return views.build_review_diff(self._create_git_reader(snapshot.work_tree), snapshot, diff_range, seen)

    def list_changes_since(self, snapshot: GitSnapshot, tree: str) -> tuple[ChangedFile, ...]:
        """List the files in which a snapshot differs from an earlier one's tree. Raises UnreadableError."""
        return changes.diff_trees(self._create_git_reader(snapshot.work_tree), tree, snapshot.tree, snapshot.omitted)

    def does_base_contain(self, snapshot: GitSnapshot, fork: str, tree: str) -> bool:
        """Return whether a snapshot's base has the whole change from `fork` to `tree`. Raises UnreadableError."""
        reader = self._create_git_reader(snapshot.work_tree)
        base = snapshot.base_commit or snapshot.fork
        merged = tree_edits.merge_trees(reader, fork, base, tree)
        return not merged.conflicts and not changes.diff_trees(reader, base, merged.tree)

    def read_blob_lines(self, work_tree: Checkout, blob: str) -> list[str]:
        """Return the lines of a git blob. Raises UnreadableError if git fails, and RefusedError for a bad id."""
        # Git could read anything else as an option or a revision expression.
        if not (blob.isascii() and blob.isalnum()):
            raise RefusedError("that is not the id of a file in git")
        content = self._create_git_reader(work_tree).read_output_bytes("cat-file", "blob", blob)
        return diff.decode_file_content(content).removesuffix("\n").split("\n")

    def export_files(self, snapshot: GitSnapshot, target: str, is_wanted: Callable[[str], bool]) -> None:
        """Write a snapshot's files to the new folder `target`. Symlinks become text files, so none points outside."""
        reader = self._create_git_reader(snapshot.work_tree, _EXPORT_TIMEOUT_S)
        # A private index leaves the user's untouched. LFS files are not downloaded.
        index_path = f"{target}.index"
        reader.environ |= {"GIT_INDEX_FILE": index_path, "GIT_LFS_SKIP_SMUDGE": "1"}
        options = ("-c", "core.symlinks=false", "-c", "core.sparseCheckout=false")
        reader.read_output_bytes(*options, "read-tree", "--no-recurse-submodules", snapshot.tree)
        listing = os.fsdecode(reader.read_output_bytes(*options, "ls-files", "-z"))
        names = listing.split("\0")[:-1]  # every name ends with NUL
        wanted = filter(is_wanted, names)
        # A sparse clone may not have the contents of the files that it leaves out.
        present = runner.join_with_nul(name for name in wanted if os.path.lexists(f"{reader.folder}/{name}"))
        os.mkdir(target)
        reader.read_output_bytes(*options, "checkout-index", f"--prefix={target}/", "-z", "--stdin", stdin=present)
        os.unlink(index_path)

    def remove_expired_objects(self) -> None:
        """Remove the stored git objects whose worktree is gone, or that have not been used for a month."""
        if not self._may_write:
            return
        side_folders.delete_orphans(side_folders.REVIEWED)
        of_worktrees = (f"{path}/objects" for path in side_folders.read_owners(side_folders.REVIEWED))
        for store in (self._shared_folder, *of_worktrees):
            _remove_unused_files(store)

    def close(self) -> None:
        """Remove the temporary object folder, if one was used."""
        self._is_closed = True
        if self._temp_folder:
            self._temp_folder.cleanup()

    def _get_stored_folder(self, folder: str) -> str:
        worktree = _find_worktree(folder)
        return f"{side_folders.get_path(side_folders.REVIEWED, worktree)}/objects" if worktree else self._shared_folder

    def _choose_object_folder(self, folder: str) -> str:
        """Create and return the folder for new objects: the stored one if it is writable, or else a temporary one."""
        if self._may_write:
            stored = self._get_stored_folder(folder)
            with suppress(OSError):  # the user learns of a disk error on saving a comment or a mark
                if worktree := _find_worktree(folder):
                    side_folders.create(side_folders.REVIEWED, worktree)
                paths.make_folder(Disk(), stored)
            if os.access(stored, os.W_OK):
                return stored
        with self._temp_folder_lock:
            if self._temp_folder is None:
                self._temp_folder = tempfile.TemporaryDirectory(prefix="sot-changes-", ignore_cleanup_errors=True)
            return self._temp_folder.name

    def _create_git_reader(self, work_tree: Checkout, timeout: float = 0) -> GitReader:
        reader = GitReader(work_tree.top, timeout or changes.TIMEOUT_S)
        new_objects = self._choose_object_folder(work_tree.top)
        stored = dict.fromkeys((self._get_stored_folder(work_tree.top), self._shared_folder))
        also_readable = filter(os.path.isdir, stored)
        changes.redirect_git_object_writes(reader, work_tree, new_objects, *also_readable)
        return reader


def _find_worktree(folder: str) -> str:
    """Return the top of the linked worktree that contains `folder`, or "" if there is none."""
    top = repos.find_checkout_root(folder)
    return top if os.path.isfile(f"{top}/.git") else ""


def _remove_unused_files(store: str) -> None:
    for folder, _, names in os.walk(store):
        for name in names:
            path = f"{folder}/{name}"
            with suppress(OSError):
                age = time.time() - os.lstat(path).st_mtime
                if age > _OBJECT_EXPIRY_S:
                    os.unlink(path)
