"""A person's review of one checkout: the three comparisons, what they saw last, and their comments.

It lies under the state root, in `tui/reviews/`. Each comment is a file of its own, so two windows lose nothing of each
other's. A read-only review keeps its trees in a temporary folder and writes nothing else.
"""

from __future__ import annotations

import hashlib
import os
import time
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import Unreadable
from sot_tui.base.json_file import JsonFile
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import visible, visible_lines
from sot_tui.work import changes, diff
from sot_tui.work.timed_process import Look

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from tempfile import TemporaryDirectory
    from typing import Any

    from sot_tui.work.changes import Facts, File

SINCE_SEEN, SINCE_BASE, UNCOMMITTED = range(3)
_KEPT_S = 30 * 86400
_MOST_QUOTED = 40


class Comment(NamedTuple):
    """A comment on some lines."""

    id: str = ""
    path: str = ""
    first: int = 0
    last: int = 0
    removed: bool = False
    """Whether all its lines were removed, so that the numbers are those of the old file."""
    quote: str = ""
    """The lines, each behind its sign."""
    text: str = ""
    draft: bool = True
    sent: str = ""
    """Identifies the prompt or message that carried it."""

    @property
    def lines(self) -> str:
        """Say which lines it is about."""
        span = f"line {self.first}" if self.first == self.last else f"lines {self.first}-{self.last}"
        return "removed " * self.removed + span


class Seen(NamedTuple):
    """What the person saw last."""

    tree: str = ""
    fork: str = ""
    branch: str = ""
    at: float = 0.0


class Compared(NamedTuple):
    """One comparison."""

    facts: Facts
    old: str
    files: tuple[File, ...]
    rows: dict[str, list[diff.Row]]
    note: str = ""


def comment_on(path: str, rows: Sequence[diff.Row]) -> Comment:
    """Return an empty comment on some lines of code."""
    new = [row.new for row in rows if row.new]
    numbers, quoted = new or [row.old for row in rows], [row.sign + row.text[:500] for row in rows]
    if len(quoted) > _MOST_QUOTED:
        quoted[_MOST_QUOTED - 2 : -1] = [f" ({len(quoted) - _MOST_QUOTED + 1} more lines)"]
    return Comment(str(time.time_ns()), path, numbers[0], numbers[-1], not new, "\n".join(quoted))


def anchor(comment: Comment, rows: Sequence[diff.Row]) -> int | None:
    """Return the row that a comment stands under: the nearest that reads like its last line."""
    last = comment.quote.rpartition("\n")[2]
    signs = (diff.REMOVED,) if last.startswith(diff.REMOVED) else (diff.ADDED, diff.SAME)
    alike = [at for at, row in enumerate(rows) if row.text[:500] == last[1:] and row.sign in signs]
    return min(alike, key=lambda at: abs((rows[at].new or rows[at].old) - comment.last), default=None)


def message(comments: Sequence[Comment]) -> str:
    """Return comments as one message. Every line of code is quoted, so none can pass for the person's words."""
    parts = [f"{len(comments)} comment{'s' * (len(comments) > 1)} on your changes."]
    for one in sorted(comments, key=lambda one: (one.path, one.first)):
        place = f"{visible(one.path)}:{one.first}" + f"-{one.last}" * (one.last != one.first)
        quoted = (f"> {line}" for line in visible_lines(one.quote).split("\n"))
        parts.append("\n".join((place + " (in the old file)" * one.removed, *quoted, one.text.strip())))
    return "\n\n".join(parts)


def digest(text: str) -> str:
    """Return a short name for a text."""
    return hashlib.sha256(text.encode("utf-8", "backslashreplace")).hexdigest()[:16]


class Review:
    """The review of one folder, for as long as its screen is open. Its methods block, and raise OSError."""

    def __init__(self, environ: Mapping[str, str], folder: str, *, writes: bool) -> None:
        root = f"{paths.own_state(environ)}/reviews"
        self._disk, self._folder, self._writes = Disk(), folder, writes
        self._own, self._objects = f"{root}/{digest(folder)}", f"{root}/objects"
        self._scratch: TemporaryDirectory[str] | None = None
        self._store, self._is_closed = self._objects, False
        self.seen = Seen()
        """What was seen before this review was opened."""

    def open(self) -> tuple[list[Comment], list[str]]:
        """Return the comments, and the files of those that cannot be read, which are left alone."""
        import tempfile  # noqa: PLC0415  (slow to import)

        with suppress(OSError):  # the first write will tell
            if self._writes:
                paths.make_folder(self._disk, self._objects)
        if not (self._writes and os.access(self._objects, os.W_OK)):
            self._scratch = tempfile.TemporaryDirectory(prefix="sot-changes-", ignore_cleanup_errors=True)
            self._store = self._scratch.name
        self.seen = self._read("seen.json", Seen()) or Seen()
        return self._comments()

    def unsent(self) -> int:
        """Return how many comments were never sent, as far as they can be read."""
        with suppress(OSError):
            return sum(not one.sent for one in self._comments()[0])
        return 0

    def _comments(self) -> tuple[list[Comment], list[str]]:
        names = sorted(os.listdir(self._own)) if os.path.isdir(self._own) else []
        found = {name: self._read(name, Comment()) for name in names if name.removesuffix(".json").isdecimal()}
        good = [one._replace(id=name.removesuffix(".json")) for name, one in found.items() if one]
        return good, [f"{self._own}/{name}" for name, one in found.items() if not one]

    def close(self) -> None:
        """Remove the temporary folder, or else the objects that no look has used for a month."""
        self._is_closed = True
        if self._scratch:
            self._scratch.cleanup()
        for folder, _, names in os.walk(self._objects) if self._writes else ():
            for name in names:
                with suppress(OSError):
                    if time.time() - os.lstat(f"{folder}/{name}").st_mtime > _KEPT_S:
                        os.unlink(f"{folder}/{name}")

    def read(self, last: Facts | None = None) -> Facts:
        """Read the folder, and keep its tree."""
        facts = changes.read(self._folder, store=self._store, last=last)
        if self._scratch and self._is_closed:  # closing does not wait for git, which may have written since
            self._scratch.cleanup()
        return facts

    def compare(self, facts: Facts, view: int) -> Compared:
        """Return one of the three comparisons; raises Unreadable."""
        if facts.files is None:
            raise Unreadable(facts.notes[-1])
        look, seen, old, files, note = self._look(facts), self.seen, facts.fork, facts.files, ""
        if view == SINCE_SEEN and seen.branch == facts.where.branch and seen.tree.isalnum() and seen.fork.isalnum():
            try:
                new = changes.between(look, seen.tree, facts.tree, facts.unread)
                if seen.fork != facts.fork and facts.where.base:  # what came with the base is not the agent's work
                    own = {one.path for one in (*files, *changes.between(look, seen.fork, seen.tree))}
                    new = tuple(one for one in new if one.path in own)
                    note = f"Changes that are in {facts.base} by now are left out, except in the agent's files"
                return Compared(facts, seen.tree, new, diff.read(look, seen.tree, facts.tree, new), note)
            except Unreadable:
                note = "What you saw last is no longer stored, so this is everything"
        elif view == UNCOMMITTED and facts.where.head:
            old = facts.where.head
            files = changes.between(look, old, facts.tree, facts.unread)
        return Compared(facts, old, files, diff.read(look, old, facts.tree, files), note)

    def lines(self, facts: Facts, blob: str) -> list[str]:
        """Return the lines of one version of a file; raises Unreadable."""
        return self._look(facts).ask("cat-file", "blob", blob).decode("utf-8", "replace").removesuffix("\n").split("\n")

    def saw(self, facts: Facts) -> None:
        """Note what is shown, for the next review."""
        if self._writes:
            self._write("seen", Seen(facts.tree, facts.fork, facts.where.branch, time.time())._asdict())

    def keep(self, comment: Comment) -> None:
        """Save a comment; one without text is removed."""
        if comment.text.strip():
            self._write(comment.id, comment._asdict())
        else:
            with suppress(FileNotFoundError):
                self._disk.unlink(f"{self._own}/{comment.id}.json")

    def _look(self, facts: Facts) -> Look:
        look = Look(facts.where.top, changes.BOUND_S)
        changes.use_store(look, facts.where, self._store, *filter(os.path.isdir, [self._objects]))
        return look

    def _read(self, name: str, empty: Any) -> Any:
        fields = JsonFile(self._disk, f"{self._own}/{name}").fields_or_empty()
        if all(type(fields.get(key)) is type(value) for key, value in empty._asdict().items()):
            return type(empty)(*(fields[key] for key in empty._fields))
        return None

    def _write(self, name: str, fields: Mapping[str, object]) -> None:
        JsonFile(self._disk, f"{self._own}/{name}.json").write(fields)
