"""The user's code review of one checkout: three diff views, the last version seen, and comments.

Reviews are stored under the state root, in `tui/reviews/`. Each comment is a separate file, so two windows never
overwrite each other's. A read-only review stores its trees in a temporary folder and writes nothing else.
"""

from __future__ import annotations

import hashlib
import os
import time
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import UnreadableError
from sot_tui.base.json_file import JsonFile
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import sanitize, sanitize_lines
from sot_tui.work import changes, diff
from sot_tui.work.timed_process import GitReader

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from tempfile import TemporaryDirectory
    from typing import Any

    from sot_tui.work.changes import ChangedFile, GitSnapshot

SINCE_SEEN, SINCE_BASE, UNCOMMITTED = range(3)
_OBJECT_EXPIRY_S = 30 * 86400
_MAX_QUOTED_LINES = 40


class ReviewComment(NamedTuple):
    """A review comment on a range of lines in a diff."""

    id: str = ""
    path: str = ""
    first: int = 0
    last: int = 0
    removed: bool = False
    """Whether all its lines were removed, in which case the numbers refer to the old file."""
    quote: str = ""
    """The commented lines, each prefixed with its diff sign."""
    text: str = ""
    draft: bool = True
    sent: str = ""
    """Identifies the prompt or message in which the comment was sent."""

    @property
    def line_range(self) -> str:
        """The comment's line range for display, such as `lines 3-5`."""
        span = f"line {self.first}" if self.first == self.last else f"lines {self.first}-{self.last}"
        return "removed " * self.removed + span


class LastReviewed(NamedTuple):
    """The version of a checkout that the user last reviewed."""

    tree: str = ""
    fork: str = ""
    branch: str = ""
    at: float = 0.0


class ReviewDiff(NamedTuple):
    """The changed files and diff lines that one view of a code review shows."""

    snapshot: GitSnapshot
    old: str
    files: tuple[ChangedFile, ...]
    rows: dict[str, list[diff.DiffLine]]
    note: str = ""


def new_comment(path: str, rows: Sequence[diff.DiffLine]) -> ReviewComment:
    """Return an empty comment on the given diff lines."""
    new = [row.new for row in rows if row.new]
    numbers, quoted = new or [row.old for row in rows], [row.sign + row.text[:500] for row in rows]
    if len(quoted) > _MAX_QUOTED_LINES:
        quoted[_MAX_QUOTED_LINES - 2 : -1] = [f" ({len(quoted) - _MAX_QUOTED_LINES + 1} more lines)"]
    return ReviewComment(str(time.time_ns()), path, numbers[0], numbers[-1], not new, "\n".join(quoted))


def find_comment_anchor(comment: ReviewComment, rows: Sequence[diff.DiffLine]) -> int | None:
    """Return the index of the diff line under which to show a comment: the nearest match for its last quoted line."""
    last = comment.quote.rpartition("\n")[2]
    signs = (diff.REMOVED,) if last.startswith(diff.REMOVED) else (diff.ADDED, diff.SAME)
    matches = [index for index, row in enumerate(rows) if row.text[:500] == last[1:] and row.sign in signs]
    return min(matches, key=lambda index: abs((rows[index].new or rows[index].old) - comment.last), default=None)


def format_comments(comments: Sequence[ReviewComment]) -> str:
    """Format review comments as one message. Every code line is quoted, so none can pass for the user's own words."""
    parts = [f"{len(comments)} comment{'s' * (len(comments) > 1)} on your changes."]
    for comment in sorted(comments, key=lambda comment: (comment.path, comment.first)):
        location = f"{sanitize(comment.path)}:{comment.first}" + f"-{comment.last}" * (comment.last != comment.first)
        quoted = (f"> {line}" for line in sanitize_lines(comment.quote).split("\n"))
        parts.append("\n".join((location + " (in the old file)" * comment.removed, *quoted, comment.text.strip())))
    return "\n\n".join(parts)


def short_hash(text: str) -> str:
    """Return the first 16 hex digits of a string's SHA-256."""
    return hashlib.sha256(text.encode("utf-8", "backslashreplace")).hexdigest()[:16]


class CodeReview:
    """The code review of one folder, while its screen is open. The methods block, and may raise OSError."""

    def __init__(self, environ: Mapping[str, str], folder: str, *, writes: bool) -> None:
        root = f"{paths.tui_state_folder(environ)}/reviews"
        self._disk, self._folder, self._writes = Disk(), folder, writes
        self._review_folder, self._objects = f"{root}/{short_hash(folder)}", f"{root}/objects"
        self._scratch: TemporaryDirectory[str] | None = None
        self._store, self._is_closed = self._objects, False
        self.seen = LastReviewed()
        """The version last seen before this review was opened."""

    def open(self) -> tuple[list[ReviewComment], list[str]]:
        """Open the review. Return its comments, and the paths of unreadable comment files, which are left alone."""
        import tempfile  # noqa: PLC0415  (slow to import)

        with suppress(OSError):  # the first write reports the error
            if self._writes:
                paths.make_folder(self._disk, self._objects)
        if not (self._writes and os.access(self._objects, os.W_OK)):
            self._scratch = tempfile.TemporaryDirectory(prefix="sot-changes-", ignore_cleanup_errors=True)
            self._store = self._scratch.name
        self.seen = self._read_review_json("seen.json", LastReviewed()) or LastReviewed()
        return self._load_comments()

    def count_unsent_comments(self) -> int:
        """Return the number of readable comments that have not been sent."""
        with suppress(OSError):
            return sum(not comment.sent for comment in self._load_comments()[0])
        return 0

    def _load_comments(self) -> tuple[list[ReviewComment], list[str]]:
        names = sorted(os.listdir(self._review_folder)) if os.path.isdir(self._review_folder) else []
        by_name = {
            name: self._read_review_json(name, ReviewComment())
            for name in names
            if name.removesuffix(".json").isdecimal()
        }
        readable = [comment._replace(id=name.removesuffix(".json")) for name, comment in by_name.items() if comment]
        return readable, [f"{self._review_folder}/{name}" for name, comment in by_name.items() if not comment]

    def close(self) -> None:
        """Remove the review's temporary folder and, unless it is read-only, stored git objects unused for a month."""
        self._is_closed = True
        if self._scratch:
            self._scratch.cleanup()
        for folder, _, names in os.walk(self._objects) if self._writes else ():
            for name in names:
                with suppress(OSError):
                    if time.time() - os.lstat(f"{folder}/{name}").st_mtime > _OBJECT_EXPIRY_S:
                        os.unlink(f"{folder}/{name}")

    def take_snapshot(self, last: GitSnapshot | None = None) -> GitSnapshot:
        """Take a snapshot of the folder, and store its git tree."""
        snapshot = changes.read_changes(self._folder, store=self._store, last=last)
        if self._scratch and self._is_closed:  # close() does not wait for git, which may have written since
            self._scratch.cleanup()
        return snapshot

    def build_diff(self, snapshot: GitSnapshot, view: int) -> ReviewDiff:
        """Return the diff for a view: `SINCE_SEEN`, `SINCE_BASE` or `UNCOMMITTED`.

        Raises UnreadableError if git fails.
        """
        if snapshot.files is None:
            raise UnreadableError(snapshot.notes[-1])
        reader, seen, old, files, note = self._git_reader(snapshot), self.seen, snapshot.fork, snapshot.files, ""
        if (
            view == SINCE_SEEN
            and seen.branch == snapshot.work_tree.branch
            and seen.tree.isalnum()
            and seen.fork.isalnum()
        ):
            try:
                new = changes.diff_trees(reader, seen.tree, snapshot.tree, snapshot.omitted)
                if (
                    seen.fork != snapshot.fork and snapshot.work_tree.base
                ):  # changes from the base are not the agent's work
                    agent_paths = {file.path for file in (*files, *changes.diff_trees(reader, seen.fork, seen.tree))}
                    new = tuple(file for file in new if file.path in agent_paths)
                    note = f"Changes that are in {snapshot.base} by now are left out, except in the agent's files"
                return ReviewDiff(snapshot, seen.tree, new, diff.read_diff(reader, seen.tree, snapshot.tree, new), note)
            except UnreadableError:
                note = "What you saw last is no longer stored, so this is everything"
        elif view == UNCOMMITTED and snapshot.work_tree.head:
            old = snapshot.work_tree.head
            files = changes.diff_trees(reader, old, snapshot.tree, snapshot.omitted)
        return ReviewDiff(snapshot, old, files, diff.read_diff(reader, old, snapshot.tree, files), note)

    def read_blob_lines(self, snapshot: GitSnapshot, blob: str) -> list[str]:
        """Return the lines of a git blob. Raises UnreadableError if git fails."""
        return (
            self._git_reader(snapshot)
            .output_bytes("cat-file", "blob", blob)
            .decode("utf-8", "replace")
            .removesuffix("\n")
            .split("\n")
        )

    def mark_seen(self, snapshot: GitSnapshot) -> None:
        """Record a snapshot as seen, so that the next review can show only what is new."""
        if self._writes:
            self._write_record(
                "seen", LastReviewed(snapshot.tree, snapshot.fork, snapshot.work_tree.branch, time.time())._asdict()
            )

    def save_comment(self, comment: ReviewComment) -> None:
        """Save a comment, or delete it if its text is empty."""
        if comment.text.strip():
            self._write_record(comment.id, comment._asdict())
        else:
            with suppress(FileNotFoundError):
                self._disk.unlink(f"{self._review_folder}/{comment.id}.json")

    def _git_reader(self, snapshot: GitSnapshot) -> GitReader:
        reader = GitReader(snapshot.work_tree.top, changes.TIMEOUT_S)
        changes.use_object_store(reader, snapshot.work_tree, self._store, *filter(os.path.isdir, [self._objects]))
        return reader

    def _read_review_json(self, name: str, empty: Any) -> Any:
        fields = JsonFile(self._disk, f"{self._review_folder}/{name}").fields_or_empty()
        if all(type(fields.get(key)) is type(value) for key, value in empty._asdict().items()):
            return type(empty)(*(fields[key] for key in empty._fields))
        return None

    def _write_record(self, name: str, fields: Mapping[str, object]) -> None:
        JsonFile(self._disk, f"{self._review_folder}/{name}.json").write(fields)
