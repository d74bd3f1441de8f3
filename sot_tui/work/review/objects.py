"""Reads snapshots, diffs and file contents for code reviews, and stores uncommitted work as git objects.

The objects are kept outside the repository, in `tui/reviews/objects/`, so that a later review can compare with what the
user saw. A read-only dashboard writes its objects to a temporary folder instead.
"""

from __future__ import annotations

import os
import threading
import time
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work import changes, diff, git
from sot_tui.work.review import views
from sot_tui.work.review.store import reviews_folder
from sot_tui.work.timed_process import GitReader

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from tempfile import TemporaryDirectory

    from sot_tui.work.changes import GitSnapshot
    from sot_tui.work.checkout import Checkout
    from sot_tui.work.review.values import DiffRange, ReviewDiff, ReviewedVersion

_OBJECT_EXPIRY_S = 30 * 86400
_EXPORT_TIMEOUT_S = 600


class ReviewDiffReader:
    """Runs git for code reviews without writing to any repository. The methods block, and may run in parallel."""

    def __init__(self, environ: Mapping[str, str], *, writes: bool) -> None:
        self._objects, self._writes = f"{reviews_folder(environ)}/objects", writes
        self._scratch: TemporaryDirectory[str] | None = None
        self._scratch_lock = threading.Lock()
        self._is_closed = False

    def take_snapshot(self, folder: str, last: GitSnapshot | None = None) -> GitSnapshot:
        """Take a snapshot of a folder's git state, and store its files as a git tree.

        `last` is the previous snapshot. If `.git` has not changed since then, only the files that `last` lists as
        changed are read again.
        """
        snapshot = changes.read_git_snapshot(folder, store=self._choose_object_folder(), last=last)
        if self._scratch and self._is_closed:  # close() does not wait for git, which may have written since
            self._scratch.cleanup()
        return snapshot

    def build_diff(self, snapshot: GitSnapshot, diff_range: DiffRange, seen: ReviewedVersion) -> ReviewDiff:
        """Compare a snapshot from `take_snapshot` with an earlier version. Raises UnreadableError if git fails."""
        return views.build_review_diff(self._create_git_reader(snapshot.work_tree), snapshot, diff_range, seen)

    def read_blob_lines(self, work_tree: Checkout, blob: str) -> list[str]:
        """Return the lines of a git blob. Raises UnreadableError if git fails, and RefusedError for a bad id."""
        if not (blob.isascii() and blob.isalnum()):
            raise RefusedError("that is not the id of a file in git")
        content = self._create_git_reader(work_tree).read_output_bytes("cat-file", "blob", blob)
        return diff.decode_file_content(content).removesuffix("\n").split("\n")

    def export_files(self, snapshot: GitSnapshot, target: str, is_wanted: Callable[[str], bool]) -> None:
        """Write a snapshot's files to a new folder. A link becomes a text file, so that none leads out of it."""
        reader = self._create_git_reader(snapshot.work_tree, _EXPORT_TIMEOUT_S)
        reader.environ |= {"GIT_INDEX_FILE": f"{target}.index", "GIT_LFS_SKIP_SMUDGE": "1"}
        options = ("-c", "core.symlinks=false", "-c", "core.sparseCheckout=false")
        reader.read_output_bytes(*options, "read-tree", "--no-recurse-submodules", snapshot.tree)
        names = os.fsdecode(reader.read_output_bytes(*options, "ls-files", "-z")).split("\0")[:-1]
        # A sparse clone may not have the contents of the files that it leaves out.
        present = git.join_with_nul(
            name for name in filter(is_wanted, names) if os.path.lexists(f"{reader.folder}/{name}")
        )
        os.mkdir(target)
        reader.read_output_bytes(*options, "checkout-index", f"--prefix={target}/", "-z", "--stdin", stdin=present)
        os.unlink(f"{target}.index")

    def remove_expired_objects(self) -> None:
        """Remove the stored git objects that have not been used for a month."""
        for folder, _, names in os.walk(self._objects) if self._writes else ():
            for name in names:
                with suppress(OSError):
                    if time.time() - os.lstat(f"{folder}/{name}").st_mtime > _OBJECT_EXPIRY_S:
                        os.unlink(f"{folder}/{name}")

    def close(self) -> None:
        """Remove the temporary object folder, if one was used."""
        self._is_closed = True
        if self._scratch:
            self._scratch.cleanup()

    def _choose_object_folder(self) -> str:
        import tempfile  # noqa: PLC0415  (slow to import)

        with suppress(OSError):  # saving a comment or a mark reports the error
            if self._writes:
                paths.make_folder(Disk(), self._objects)
        if self._writes and os.access(self._objects, os.W_OK):
            return self._objects
        with self._scratch_lock:
            if self._scratch is None:
                self._scratch = tempfile.TemporaryDirectory(prefix="sot-changes-", ignore_cleanup_errors=True)
            return self._scratch.name

    def _create_git_reader(self, work_tree: Checkout, timeout: float = 0) -> GitReader:
        reader = GitReader(work_tree.top, timeout or changes.TIMEOUT_S)
        stored = filter(os.path.isdir, [self._objects])
        changes.redirect_git_object_writes(reader, work_tree, self._choose_object_folder(), *stored)
        return reader
