"""What has changed in a checkout (decision 0049).

The files as they are now become a git tree, by way of a small index and an object folder of our own. Every
comparison is then one of two trees. Nothing is written to the repository and none of its locks is taken, which rules
out `git diff`: it rewrites the index in spite of GIT_OPTIONAL_LOCKS=0.
"""

from __future__ import annotations

import os
import stat
import time

from sot_tui.base.errors import Refused, Unreadable, told_by
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work import checkout, git, tree_edits
from sot_tui.work.merge import dry_run
from sot_tui.work.timed_process import Look

if TYPE_CHECKING:
    from collections.abc import Iterator

BOUND_S = 20.0
"""Seconds for one reading."""
FILE_BYTES, ALL_BYTES, MOST_FILES = 10 << 20, 100 << 20, 3000
"""How much uncommitted work is read. What lies beyond is listed without its lines."""
NOWHERE = checkout.Checkout("", "", "", "", "", "", ())
_STATUS = {"A": "added", "D": "deleted", "R": "renamed", "?": "added"}
_KINDS = {"160000": "submodule", "120000": "link"}
_WATCHED = ("HEAD", "index", "logs/HEAD", "rebase-merge", "rebase-apply", "MERGE_HEAD", "reftable")


class File(NamedTuple):
    """One changed file."""

    path: str
    status: str
    note: str = ""
    """What it is, if not plain text."""
    added: int | None = None
    removed: int | None = None
    old_path: str = ""
    blobs: tuple[str, str] = ("", "")
    """Git's ids of its content before and after; zeros where there is none."""


class Facts(NamedTuple):
    """One reading of a folder. None is what is not known."""

    at: float
    notes: tuple[str, ...] = ()
    where: checkout.Checkout = NOWHERE
    base: str = ""
    """The checkout's base, else the branch's upstream."""
    ahead: int | None = None
    behind: int | None = None
    clean: bool | None = None
    files: tuple[File, ...] | None = None
    """What differs between `fork` and `tree`, and `unread`."""
    fork: str = ""
    """The last commit that it shares with its base; without one, its head."""
    tree: str = ""
    unread: tuple[File, ...] = ()
    """Uncommitted changes that `tree` does not hold."""
    stamps: tuple[tuple[str, object], ...] = ()
    """Files of git as they were before the reading."""
    status: bytes = b""
    took: float = 0.0
    """What `git status` said, and in how many seconds."""

    def is_outdated(self) -> bool:
        """Tell whether `.git` has changed since, without running git."""
        return any(_stamp(path) != was for path, was in self.stamps)


def totals(files: tuple[File, ...]) -> tuple[int, int]:
    """Return the lines added and removed."""
    return sum(one.added or 0 for one in files), sum(one.removed or 0 for one in files)


def read(folder: str, bound: float = BOUND_S, store: str = "", last: Facts | None = None) -> Facts:
    """Read a folder. The new tree is kept if a `store` is named; with `last`, only the files changed then are read."""
    import tempfile  # noqa: PLC0415  (slow to import)

    look, facts = Look(folder, bound), Facts(time.time())
    try:
        if last and last.tree and not last.is_outdated():
            facts = last._replace(files=None, tree="")
            look.folder = facts.where.top
        else:
            where = checkout.of(folder, look)
            look.folder = where.top
            facts = facts._replace(where=where, notes=where.notes, base=where.base, stamps=_stamps(where))
            facts = _with_base(look, facts)
            began = time.monotonic()
            status = look.ask("status", "--porcelain=2", "-z", "-uall", "--no-renames", "--ignore-submodules=none")
            facts = facts._replace(clean=not status, status=status, took=time.monotonic() - began)
        with tempfile.TemporaryDirectory(prefix="sot-changes-", ignore_cleanup_errors=True) as scratch:
            use_store(look, facts.where, store or scratch)
            tree, unread = _snapshot(look, facts, f"{scratch}/index")
            return facts._replace(files=between(look, facts.fork, tree, unread), tree=tree, unread=unread)
    except Refused as refused:
        watched = [f"{folder}/.git"] * (refused.sentence == checkout.NO_REPOSITORY)
        return Facts(facts.at, (refused.sentence,), stamps=tuple((path, _stamp(path)) for path in watched))
    except (Unreadable, OSError) as fault:
        return facts._replace(notes=(*facts.notes, f"changes not known: {told_by(fault)}"))


def use_store(look: Look, where: checkout.Checkout, store: str, *others: str) -> None:
    """Have git write objects to `store`, and find them there, in the repository and in other stores."""
    escaped = (path.replace("\\", "\\\\").replace('"', '\\"') for path in (f"{where.common}/objects", *others))
    look.environ["GIT_ALTERNATE_OBJECT_DIRECTORIES"] = ":".join(f'"{path}"' for path in escaped)
    look.environ["GIT_OBJECT_DIRECTORY"] = store


def _stamp(path: str) -> object:
    try:
        found = os.stat(path)
    except OSError:
        return None
    return found.st_ino, found.st_mtime_ns, found.st_size


def _stamps(where: checkout.Checkout) -> tuple[tuple[str, object], ...]:
    refs = (f"heads/{where.branch}", f"heads/{where.base}" if where.base else f"remotes/origin/{where.branch}")
    paths = [f"{where.git_folder}/{name}" for name in _WATCHED]
    paths += [f"{where.common}/{name}" for name in ("packed-refs", "reftable", *(f"refs/{ref}" for ref in refs))]
    return tuple((path, _stamp(path)) for path in paths)


def _with_base(look: Look, facts: Facts) -> Facts:
    where = facts.where
    if look.line("rev-parse", "-q", "--verify", "HEAD") != where.head:  # it moved before the stamps were taken
        facts = facts._replace(stamps=((where.git_folder, "moved"),))
    if not where.head:
        return facts._replace(fork=look.line("hash-object", "-t", "tree", "--stdin"))
    ref = where.base and f"refs/heads/{where.base}"
    if not ref and where.branch:
        ref = look.line("for-each-ref", "--format=%(upstream)", f"refs/heads/{where.branch}")
        ref = ref if ref.startswith("refs/") and look.line("rev-parse", "-q", "--verify", ref) else ""
    if not ref:
        return facts._replace(fork=where.head)
    notes = tuple(note for note in facts.notes if note != checkout.NO_BASE)
    facts = facts._replace(base=ref.split("/", 2)[-1], notes=notes, fork=look.line("merge-base", ref, where.head))
    if not facts.fork:
        return facts._replace(fork=where.head, notes=(*notes, "no common history"))
    behind, ahead = look.line("rev-list", "--left-right", "--count", f"{ref}...{where.head}", "--").split()
    if int(ahead) and int(behind) and (earlier := dry_run.squashed(look.line, ref, where.head)):
        ahead = look.line("rev-list", "--count", where.head, "--not", ref, *earlier, "--")
        facts = facts._replace(fork=look.line("merge-base", where.head, ref, *earlier), notes=(*notes, "squashed"))
    return facts._replace(ahead=int(ahead), behind=int(behind))


def _snapshot(look: Look, facts: Facts, index: str) -> tuple[str, tuple[File, ...]]:
    """Return the tree of the files as they are, and the changes that it leaves out."""
    head = facts.where.head or facts.fork
    if facts.clean:
        return head, ()
    look.environ["GIT_INDEX_FILE"] = index
    entries = list(_entries(facts.status))
    gone, there, unread = _sorted_out(facts.where.top, entries)
    # What is staged also tells git how to read a file's mode and line ends.
    if known := [f"{staged}\t{path}" for _, staged, path in entries if staged and path not in gone]:
        look.ask("update-index", "-z", "--index-info", feed=git.joined(known))
    look.ask("update-index", "--add", "--remove", "--replace", "-z", "--stdin", feed=git.joined(there))
    files = {path: "" for sign, _, path in entries if sign != "?"}
    for line in look.line("ls-files", "--stage", "-z").split("\0")[:-1]:
        mode, blob, _ = line.split(" ", 2)
        files[line.partition("\t")[2]] = f"{mode} {'commit' if mode == '160000' else 'blob'} {blob}"
    return tree_edits.graft(look, head, files), tuple(unread)


def _entries(status: bytes) -> Iterator[tuple[str, str, str]]:
    """Yield how each file differs from the index (`U` for a conflict), its `MODE ID` there if any, and its path."""
    for line in os.fsdecode(status).split("\0")[:-1]:
        if line[0] == "?":
            yield "?", "", line[2:].removesuffix("/")
        else:
            said = line.split(" ", 10 if line[0] == "u" else 8)
            sign, blob = ("U", said[8]) if line[0] == "u" else (said[1][1], said[7])
            yield sign, f"{said[4]} {blob}" if int(said[4]) else "", said[-1]


def _sorted_out(top: str, entries: list[tuple[str, str, str]]) -> tuple[set[str], list[str], list[File]]:
    """Return the paths to take out of the index, those to read into it, and the files that are only named."""
    gone: set[str] = set()
    there: list[str] = []
    unread, room = [], ALL_BYTES
    for sign, _, path in entries:
        whole, note = f"{top}/{path}", ""
        if sign == ".":
            continue
        try:
            found = os.lstat(whole)
        except (FileNotFoundError, NotADirectoryError):
            found = None
        if found is None or sign == "D":
            gone.add(path)
            continue
        if stat.S_ISDIR(found.st_mode):
            note = "repository" if sign == "?" else "submodule"
        elif found.st_size > min(FILE_BYTES, room) or len(there) >= MOST_FILES:
            note = "too large" if found.st_size > FILE_BYTES else "not read"
        elif not stat.S_ISLNK(found.st_mode) and not (stat.S_ISREG(found.st_mode) and os.access(whole, os.R_OK)):
            note = "unreadable"
        if note:
            unread.append(File(path, _STATUS.get(sign, "modified"), note))
        if sign == "U" or note in {"", "submodule"}:
            there.append(path)
            room -= found.st_size
    return gone, there, unread


def between(look: Look, old: str, new: str, unread: tuple[File, ...] = ()) -> tuple[File, ...]:
    """Return the files that differ between two trees, folder by folder."""
    said = look.ask("diff-tree", "-r", "-M", "-z", "--raw", "--numstat", "--ignore-submodules=none", old, new, "--")
    fields, files = iter(os.fsdecode(said).split("\0")[:-1]), {}
    for field in fields:
        if field.startswith(":"):
            was, mode, before, after, sign = field[1:].split()
            old_path, path = next(fields) if sign[0] == "R" else "", next(fields)
            note = _KINDS.get(was if sign == "D" else mode, "")
            if {was, mode} == {"100644", "100755"}:
                note = "mode +x" if mode == "100755" else "mode -x"
            files[path] = File(path, _STATUS.get(sign[0], "modified"), note, None, None, old_path, (before, after))
            continue
        added, removed, path = field.split("\t", 2)
        one = files[path or (next(fields), next(fields))[1]]
        files[one.path] = (
            one._replace(note="binary") if added == "-" else one._replace(added=int(added), removed=int(removed))
        )
    files |= {one.path: one for one in unread if one.note != "submodule" or one.path not in files}
    return tuple(sorted(files.values(), key=lambda one: os.path.split(one.path)))
