"""Lists the changed files of a checkout without writing to its repository (docs/internals/merging.md).

The working files are saved as a git tree, using a small temporary index and an object folder outside the repository.
Every comparison is then between two trees. None of the repository's locks is taken, which rules out `git diff`: it
rewrites the index in spite of GIT_OPTIONAL_LOCKS=0.
"""

import os
import stat
import time
from collections.abc import Callable, Collection, Iterator
lazy import tempfile

from sot_tui.agents.sessions.linked_worktrees import find_linked_worktree
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError, UnreadableError, describe_error
from sot_tui.base.records import Record
from sot_tui.base.text import short_hash
from sot_tui.git import checkout, runner, tree_edits
from sot_tui.git.branches import landed, patches, refs
from sot_tui.git.earlier_changes import find_earlier_changes
from sot_tui.git.left_out_files import has_files_to_commit
from sot_tui.git.runner import BackgroundGitRead, GitReader
from sot_tui.git.status import NO_BASE, ChangedFile, GitStatus, sum_changed_files_and_lines

TIMEOUT_S = 20.0
"""The time limit for one `read_git_snapshot` call."""
MAX_FILE_BYTES = 10 << 20
MAX_TOTAL_BYTES = 100 << 20
MAX_FILES = 3000
"""Limits on how much uncommitted work is read. Files beyond them are listed without their lines."""
NO_CHECKOUT = checkout.Checkout(top="", git_folder="", common="", branch="", head="", base="", notes=())
SQUASHED = "squashed"
"""The note for a branch whose earlier commits are in its base as a squash commit."""
_NOT_KNOWN = "changes not known"
_SUMMARY_FILES = 4
_STATUS = {"A": "added", "D": "deleted", "R": "renamed", "?": "added"}
_STATUS_ARGS = ("status", "--porcelain=2", "-z", "-uall", "--no-renames", "--ignore-submodules=none")
_MODE_NOTES = {"160000": "submodule", "120000": "link"}
_WATCHED_GIT_FILES = ("HEAD", "index", "logs/HEAD", "rebase-merge", "rebase-apply", "MERGE_HEAD", "reftable")


def fingerprint_file(path: str) -> object:
    return Disk().fingerprint(path)


class GitSnapshot(Record):
    """A snapshot of a folder's git state: its branch, its base and its changed files. None means unknown."""

    at: float
    notes: tuple[str, ...] = ()
    work_tree: checkout.Checkout = NO_CHECKOUT
    base: str = ""
    """The checkout's base branch, or else the branch's upstream."""
    ahead: int | None = None
    behind: int | None = None
    clean: bool | None = None
    files: tuple[ChangedFile, ...] | None = None
    """The files that differ between `fork` and `tree`, plus `omitted`."""
    fork: str = ""
    """The merge base with `base`, or the head if there is no base."""
    tree: str = ""
    omitted: tuple[ChangedFile, ...] = ()
    """Uncommitted changes that are not in `tree`."""
    fingerprints: tuple[tuple[str, object], ...] = ()
    """The paths and fingerprints of files in `.git`, taken before the snapshot."""
    status: bytes = b""
    status_secs: float = 0.0
    """The output of `git status`, and how many seconds it took."""
    base_commit: str = ""
    """The tip of the base branch, if it has commits that this checkout lacks, or has dropped some that it has."""
    has_landed: bool = False
    """Whether commits were made on the branch, and its base holds them all."""
    earlier_files: int = 0
    """How many uncommitted files are not in `files`, because they are as they were before the agent started."""
    is_stacked: bool = False
    """Whether the branch's history has a snapshot or dropped commits of another checkout."""
    dropped: tuple[str, ...] = ()
    """As in `BranchComparison`."""
    head_tree: str = ""
    """The tree of the checked-out commit. If nothing is uncommitted, `tree` holds that commit's id instead."""
    has_files_to_commit: bool = False
    """Whether this is a main checkout with uncommitted files that the user has not left out."""

    def is_outdated(self, fingerprint: Callable[[str], object] = fingerprint_file) -> bool:
        """Return whether `.git` has changed since this snapshot, without running git."""
        return any(fingerprint(path) != previous for path, previous in self.fingerprints)

    @property
    def is_unreadable(self) -> bool:
        """Whether git failed or took too long. A folder that is gone, or is no repository, is not unreadable."""
        return any(note.startswith(_NOT_KNOWN) for note in self.notes)

    @property
    def content_hash(self) -> str:
        """A hash that changes whenever any diff of this checkout does."""
        return short_hash(repr((self.tree, self.fork, self.work_tree.head, self.omitted)))

    def require_version(self) -> str:
        """Return the version that a decision about these files has. Raises UnreadableError if they were not read."""
        if not self.tree:
            raise UnreadableError(self.notes[-1])
        return self.to_git_status_summary().work_version

    def to_git_status_summary(self) -> GitStatus:
        """Return a summary of this snapshot for the agent list and headers, without the full list of files."""
        work_tree = self.work_tree
        files = self.files or ()
        largest = sorted(files, key=lambda file: -(file.added or 0) - (file.removed or 0))[:_SUMMARY_FILES]
        can_commit = (
            work_tree.git_folder == work_tree.common
            and bool(work_tree.head and work_tree.branch and files)
            and not self.clean
        )
        is_committed = self.head_tree and self.tree == work_tree.head
        return GitStatus(
            at=self.at,
            top=work_tree.top,
            common=work_tree.common,
            branch=work_tree.branch,
            head=work_tree.head,
            base=self.base,
            can_merge=bool(self.ahead or files) if work_tree.base else can_commit,
            is_merged=self.has_landed and self.files == (),
            earlier_files=self.earlier_files,
            has_files_to_commit=self.has_files_to_commit,
            ahead=self.ahead,
            behind=self.behind,
            clean=self.clean,
            notes=self.notes,
            totals=None if self.files is None else sum_changed_files_and_lines(files),
            largest_files=tuple(file.replace(blobs=("", "")) for file in largest),
            version=self.content_hash,
            work=short_hash(repr((self.tree, self.omitted))),
            contents=short_hash(repr((self.head_tree if is_committed else self.tree, self.omitted))),
        )


def read_git_snapshot(
    folder: str, timeout: float = TIMEOUT_S, store: str = "", last: GitSnapshot | None = None
) -> GitSnapshot:
    """Take a snapshot of a folder's git state and changed files.

    The working files are written as a git tree, whose objects are kept in the folder `store` if one is given. If the
    previous snapshot `last` is still valid, only the files that it lists as changed are read again.
    """
    reader = GitReader(folder, timeout)
    snapshot = GitSnapshot(time.time())
    try:
        if last and last.tree and not last.is_outdated():
            snapshot = last.replace(files=None, tree="")
            reader.folder = snapshot.work_tree.top
        else:
            located = checkout.locate_checkout(folder, reader)
            reader.folder = located.top
            fingerprints = _fingerprint_files(located.git_folder, _WATCHED_GIT_FILES)
            with BackgroundGitRead(reader, *_STATUS_ARGS) as status_read:  # in a large repository it takes longest
                work_tree = checkout.add_base_branch_and_status_notes(located, reader)
                snapshot = snapshot.replace(
                    work_tree=work_tree,
                    notes=work_tree.notes,
                    base=work_tree.base,
                    fingerprints=fingerprints + _fingerprint_refs(work_tree),
                )
                snapshot = _compare_with_base_branch(reader, snapshot)
            status = _omit_nested_worktrees(work_tree.top, status_read.get_output())
            snapshot = snapshot.replace(clean=not status, status=status, status_secs=status_read.seconds)
        with tempfile.TemporaryDirectory(prefix="sot-changes-", ignore_cleanup_errors=True) as scratch:
            redirect_git_object_writes(reader, snapshot.work_tree, store or scratch)
            tree, omitted = _write_working_files_as_git_tree(reader, snapshot, f"{scratch}/index")
            left_over = _list_files_left_by_dropped_commits(reader, snapshot, tree)
            files = diff_trees(reader, snapshot.fork, tree, omitted)
            files = tuple(file for file in files if file.path not in left_over or file in omitted)
            uncommitted = [path for _, _, path in _parse_git_status(snapshot.status)]
            if snapshot.work_tree.git_folder == snapshot.work_tree.common:
                snapshot = snapshot.replace(has_files_to_commit=has_files_to_commit(reader.folder, uncommitted))
            earlier = set(find_earlier_changes(snapshot.work_tree.top, uncommitted).untouched)
            if earlier and snapshot.ahead:  # what would land is always shown
                earlier -= {file.path for file in diff_trees(reader, snapshot.fork, snapshot.work_tree.head)}
            own = tuple(file for file in files if file.path not in earlier)
            return snapshot.replace(files=own, earlier_files=len(files) - len(own), tree=tree, omitted=omitted)
    except RefusedError as refused:
        # Watching for `.git` makes the snapshot outdated once the folder becomes a repository.
        watched = [f"{folder}/.git"] if isinstance(refused, checkout.NoRepositoryError) else []
        return GitSnapshot(
            snapshot.at, (refused.message,), fingerprints=tuple((path, fingerprint_file(path)) for path in watched)
        )
    except (UnreadableError, OSError) as error:
        return snapshot.replace(notes=(*snapshot.notes, f"{_NOT_KNOWN}: {describe_error(error)}"))


def redirect_git_object_writes(reader: GitReader, work_tree: checkout.Checkout, store: str, *others: str) -> None:
    """Make `reader` write new git objects to the folder `store` instead of the repository.

    Objects are still read from the repository, and also from `store` and the folders in `others`.
    """
    escaped = (path.replace("\\", "\\\\").replace('"', '\\"') for path in (f"{work_tree.common}/objects", *others))
    reader.environ["GIT_ALTERNATE_OBJECT_DIRECTORIES"] = ":".join(f'"{path}"' for path in escaped)
    reader.environ["GIT_OBJECT_DIRECTORY"] = store


def _fingerprint_files(folder: str, names: tuple[str, ...]) -> tuple[tuple[str, object], ...]:
    return tuple((f"{folder}/{name}", fingerprint_file(f"{folder}/{name}")) for name in names)


def _fingerprint_refs(work_tree: checkout.Checkout) -> tuple[tuple[str, object], ...]:
    compared = work_tree.related_refs if work_tree.base else (f"refs/remotes/origin/{work_tree.branch}",)
    return _fingerprint_files(
        work_tree.common, ("packed-refs", "reftable", f"refs/heads/{work_tree.branch}", *compared)
    )


def _compare_with_base_branch(reader: GitReader, snapshot: GitSnapshot) -> GitSnapshot:
    """Return the snapshot with its fork point, and its counts of commits ahead and behind.

    A checkout without a base is compared with its upstream, and one without either with its own head.
    """
    work_tree = snapshot.work_tree
    head, _, head_tree = reader.read_output_text("rev-parse", "--revs-only", "HEAD", "HEAD^{tree}").partition("\n")
    if head == work_tree.head:
        snapshot = snapshot.replace(head_tree=head_tree)
    else:
        # HEAD moved before the fingerprints were taken.
        snapshot = snapshot.replace(fingerprints=((work_tree.git_folder, "moved"),))
    if not work_tree.head:
        # Before the first commit, the files are compared with the empty tree.
        return snapshot.replace(fork=reader.read_output_text("hash-object", "-t", "tree", "--stdin"))
    ref = work_tree.base_ref
    if not ref and work_tree.branch:
        ref = reader.read_output_text("for-each-ref", "--format=%(upstream)", f"refs/heads/{work_tree.branch}")
        ref = ref if ref.startswith("refs/") and reader.read_output_text("rev-parse", "-q", "--verify", ref) else ""
    if not ref:
        return snapshot.replace(fork=work_tree.head)
    notes = tuple(note for note in snapshot.notes if note != NO_BASE)
    commit = "" if work_tree.base else reader.read_output_text("rev-parse", "--verify", ref)
    comparison = landed.compare_commit_with_target_branch(
        reader, work_tree.base or commit, work_tree.head, work_tree.branch, dropped=work_tree.dropped
    )
    snapshot = snapshot.replace(base=work_tree.base or ref.split("/", 2)[-1])
    if not comparison.fork:
        return snapshot.replace(fork=work_tree.head, notes=(*notes, "no common history"))
    merged = "" if work_tree.base else _find_last_merge(reader, work_tree.branch, comparison.unmerged)
    if merged:
        own = reader.read_output_text("rev-list", f"{merged}..{work_tree.head}", "--").split()
        comparison = comparison.replace(fork=merged, unmerged=tuple(own))
    if comparison.squashed and not comparison.has_borrowed:
        notes += (SQUASHED,)
    if comparison.reverted:
        notes += (f"reverted in {snapshot.base}",)
    has_base_moved = bool(comparison.behind or comparison.dropped)
    return snapshot.replace(
        fork=comparison.fork,
        notes=notes,
        ahead=len(comparison.unmerged),
        behind=comparison.behind,
        has_landed=bool(work_tree.base) and comparison.is_merged and _has_own_commit(reader, work_tree),
        is_stacked=comparison.has_borrowed,
        base_commit=(commit or reader.read_output_text("rev-parse", "--verify", ref)) if has_base_moved else "",
        dropped=comparison.dropped,
    )


def _list_files_left_by_dropped_commits(reader: GitReader, snapshot: GitSnapshot, tree: str) -> set[str]:
    """Return the files that differ from the fork only because of dropped commits, and so will not land.

    There are such files once a branch has merged its rewritten base: that merge takes nothing out.
    """
    if not snapshot.dropped or snapshot.dropped[-1] == snapshot.fork:
        return set()
    newest = snapshot.dropped[-1]
    shared = reader.read_output_text("merge-base", newest, snapshot.fork)
    if not shared:
        return set()
    ranges = [(shared, newest), (shared, snapshot.fork)]
    by_dropped, by_base = patches.read_changed_paths(reader, ranges)
    by_task = {path for file in diff_trees(reader, newest, tree) for path in (file.path, file.old_path)}
    return by_dropped - by_base - by_task


def _has_own_commit(reader: GitReader, work_tree: checkout.Checkout) -> bool:
    if not landed.has_commit_made_on_branch(reader, work_tree.branch):
        return False
    # An agent's first commit may have come after its head was read. The older head would then look merged.
    return reader.read_output_text("rev-parse", "HEAD") == work_tree.head


def _find_last_merge(reader: GitReader, branch: str, unpushed: Collection[str]) -> str:
    """Return the commit that the last unpushed merge moved the main checkout to, or "".

    What came with that merge is other agents' work, so the checkout's own changes are counted from there.
    """
    reflog = refs.read_reflog(reader, refs.HEADS + branch) if unpushed else []
    return next(
        (entry.commit for entry in reflog if entry.action.startswith("merge ") and entry.commit in unpushed), ""
    )


def _write_working_files_as_git_tree(
    reader: GitReader, snapshot: GitSnapshot, index: str
) -> tuple[str, tuple[ChangedFile, ...]]:
    """Write the working files as a git tree. Return its id and the changed files left out, such as oversized ones."""
    head = snapshot.work_tree.head or snapshot.fork
    if snapshot.clean:
        return head, ()
    reader.environ["GIT_INDEX_FILE"] = index
    entries = list(_parse_git_status(snapshot.status))
    removed, to_add, omitted = _group_status_entries_by_index_action(snapshot.work_tree.top, entries)
    # The staged entries also tell git how to treat each file's mode and line endings.
    staged_entries = [f"{staged}\t{path}" for _, staged, path in entries if staged and path not in removed]
    if staged_entries:
        reader.read_output_bytes("update-index", "-z", "--index-info", stdin=runner.join_with_nul(staged_entries))
    reader.read_output_bytes(
        "update-index", "--add", "--remove", "--replace", "-z", "--stdin", stdin=runner.join_with_nul(to_add)
    )
    files = {path: "" for code, _, path in entries if code != "?"}
    for line in reader.read_output_text("ls-files", "--stage", "-z").split("\0")[:-1]:
        mode, blob, _ = line.split(" ", 2)
        files[line.partition("\t")[2]] = f"{mode} {'commit' if mode == '160000' else 'blob'} {blob}"
    return tree_edits.replace_files_in_tree(reader, head, files), tuple(omitted)


def _omit_nested_worktrees(top: str, status: bytes) -> bytes:
    """Drop the repository's own worktrees, such as those in `.claude/worktrees`, which git lists as untracked."""
    if b"/\0" not in status:
        return status

    def is_nested_worktree(entry: bytes) -> bool:
        if not entry.endswith(b"/"):
            return False
        path = f"{top}/{os.fsdecode(entry[2:-1])}"
        return find_linked_worktree(path, top) == path

    return b"".join(entry + b"\0" for entry in status.split(b"\0")[:-1] if not is_nested_worktree(entry))


def _parse_git_status(status: bytes) -> Iterator[tuple[str, str, str]]:
    """Parse `git status --porcelain=2 -z`.

    Yields each file's status against the index (`U` for a conflict), its staged `MODE ID` if any, and its path.
    """
    for line in os.fsdecode(status).split("\0")[:-1]:
        if line[0] == "?":
            yield "?", "", line[2:].removesuffix("/")
            continue
        # A conflict:       u XY SUB MODE1 MODE2 MODE3 MODE ID1 ID2 ID3 PATH      (stage 2 is our side)
        # Any other change: 1 XY SUB HEAD_MODE INDEX_MODE MODE HEAD_ID INDEX_ID PATH
        # Y compares the file with the index.
        if line[0] == "u":
            fields = line.split(" ", 10)
            code = "U"
            blob = fields[8]
        else:
            fields = line.split(" ", 8)
            xy = fields[1]
            code = xy[1]
            blob = fields[7]
        mode = fields[4]
        yield code, f"{mode} {blob}" if int(mode) else "", fields[-1]


def _group_status_entries_by_index_action(
    top: str, entries: list[tuple[str, str, str]]
) -> tuple[set[str], list[str], list[ChangedFile]]:
    """Sort `git status` entries into three groups: deleted paths, paths to add to the index, and omitted files.

    Omitted files, such as oversized ones and submodules, are listed as changed, but their contents are not stored.
    """
    removed: set[str] = set()
    to_add: list[str] = []
    omitted = []
    bytes_left = MAX_TOTAL_BYTES
    for code, _, path in entries:
        full_path = f"{top}/{path}"
        note = ""
        if code == ".":  # the file on disk is as it is staged
            continue
        try:
            status = os.lstat(full_path)
        except FileNotFoundError, NotADirectoryError:
            status = None
        if status is None or code == "D":
            removed.add(path)
            continue
        if stat.S_ISDIR(status.st_mode):
            note = "repository" if code == "?" else "submodule"
        elif status.st_size > min(MAX_FILE_BYTES, bytes_left) or len(to_add) >= MAX_FILES:
            note = "too large" if status.st_size > MAX_FILE_BYTES else "not read"
        elif not stat.S_ISLNK(status.st_mode) and not (stat.S_ISREG(status.st_mode) and os.access(full_path, os.R_OK)):
            note = "unreadable"
        if note:
            omitted.append(ChangedFile(path, _STATUS.get(code, "modified"), note))
        if code == "U" or note in {"", "submodule"}:
            to_add.append(path)
            bytes_left -= status.st_size
    return removed, to_add, omitted


def diff_trees(reader: GitReader, old: str, new: str, omitted: tuple[ChangedFile, ...] = ()) -> tuple[ChangedFile, ...]:
    """Return the files that differ between two git trees, sorted by folder."""
    output = reader.read_output_bytes(
        "diff-tree", "-r", "-M", "-z", "--raw", "--numstat", "--ignore-submodules=none", old, new, "--"
    )
    fields = iter(os.fsdecode(output).split("\0")[:-1])
    files = {}
    # Git prints a raw record for each file, and then the line counts of all of them.
    for field in fields:
        if field.startswith(":"):
            old_mode, mode, before, after, code = field[1:].split()
            old_path = next(fields) if code[0] == "R" else ""
            path = next(fields)
            note = _MODE_NOTES.get(old_mode if code == "D" else mode, "")
            if {old_mode, mode} == {"100644", "100755"}:
                note = "mode +x" if mode == "100755" else "mode -x"
            files[path] = ChangedFile(
                path,
                _STATUS.get(code[0], "modified"),
                note,
                added=None,
                removed=None,
                old_path=old_path,
                blobs=(before, after),
            )
            continue
        added, removed, path = field.split("\t", 2)
        if not path:  # for a rename, the old and the new path follow as fields of their own
            next(fields)
            path = next(fields)
        file = files[path]
        files[file.path] = (
            file.replace(note="binary") if added == "-" else file.replace(added=int(added), removed=int(removed))
        )
    files |= {file.path: file for file in omitted if file.note != "submodule" or file.path not in files}
    return tuple(sorted(files.values(), key=lambda file: os.path.split(file.path)))
