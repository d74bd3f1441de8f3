r"""Names the files that a checkout has changed, without running anything that its repository configures.

`git status` and `git diff` pass working files through the repository's filters, which an agent can define. So git is
asked here only for commits, trees and the index, and this module reads the working files itself. In return, a filtered
file counts as changed once it has been rewritten, and a change of mode alone is not seen.

For example, `git ls-files -z -t --stage --debug` gives this entry. While `cart.py` has that time and size, its blob is
taken from here:

    H 100644 d00491fd7e5bb6fa28c517a0bb32b8b506539d4d 0\tcart.py\0  ctime: 17:5\n  mtime: 17:5\n  dev: 1\tino: 2\n
      uid: 0\tgid: 0\n  size: 2\tflags: 0\n
"""

import hashlib
import os
import re
import stat

from sot_tui.base.errors import UnreadableError, describe_error
from sot_tui.base.records import Record
from sot_tui.git import repos
from sot_tui.git.branches.base_branch import read_worktree_origin
from sot_tui.git.runner import GitReader

_INDEX_ENTRY = re.compile(
    r"(?P<tag>\S) (?P<mode>\d+) (?P<blob>\w+) \d\t(?P<path>[^\0]+)\0"
    r".*\n  mtime: (?P<seconds>\d+):(?P<nanoseconds>\d+)\n.*\n.*\n  size: (?P<size>\d+)\t.*"
)
_OBJECT_ID = re.compile(r"[0-9a-f]{40}|[0-9a-f]{64}")
_SHA1_DIGITS = 40
_SUBMODULE_MODE = "160000"
_SPARSE_TAG = "S"
_MAX_HASHED_BYTES = 1 << 24
"""A larger file counts as changed if its time or size has."""


class _IndexEntry(Record):
    path: str
    blob: str
    mtime_ns: int
    size: int
    has_working_file: bool
    """False for a submodule, and for a file that a sparse checkout leaves out."""


def list_changed_paths(top: str, base: str, timeout: float) -> list[str]:
    """Return the paths that differ from where the checkout left the branch `base`, committed or not.

    Raises UnreadableError.
    """
    if not os.path.lexists(f"{top}/.git"):  # git would look for a repository in the folders above
        raise UnreadableError(f"{top} is no checkout")
    reader = GitReader(top, timeout)
    reader.environ |= {"GIT_WORK_TREE": top, "GIT_NO_LAZY_FETCH": "1"}
    before = _read_tree(reader, _find_fork(reader, base))
    try:
        now = {entry.path: _identify_working_file(top, entry) for entry in _read_index(reader)}
    except OSError as error:
        raise UnreadableError(describe_error(error)) from error
    changed = {path for path in before.keys() | now.keys() if before.get(path) != now.get(path)}
    untracked = reader.read_output_text("ls-files", "-z", "--others", "--exclude-standard").split("\0")
    return sorted(changed.union(filter(None, untracked)))


def _find_fork(reader: GitReader, base: str) -> str:
    """Return the newest commit that the checkout shares with `base`, or with the work that it builds on."""
    branches = {base}
    commits = []
    origin = read_worktree_origin(reader.read_output_text("rev-parse", "--absolute-git-dir"))
    if origin:
        branches |= {origin.base, origin.builds_on, *origin.fallbacks}
        if _OBJECT_ID.fullmatch(origin.start):
            commits.append(origin.start)
    refs = [repos.to_full_ref_name(branch) for branch in branches if branch]
    if refs:
        commits += reader.read_output_text("for-each-ref", "--format=%(objectname)", *refs).split()
    fork = reader.read_output_text("merge-base", "HEAD", *commits) if commits else ""
    return fork or "HEAD"


def _read_tree(reader: GitReader, commit: str) -> dict[str, str]:
    """Return the id of each file in a commit, by its path."""
    blobs = {}
    for line in filter(None, reader.read_output_text("ls-tree", "-r", "-z", commit).split("\0")):
        details, _, path = line.partition("\t")
        blobs[path] = details.split()[-1]
    return blobs


def _read_index(reader: GitReader) -> list[_IndexEntry]:
    listing = reader.read_output_text("ls-files", "-z", "-t", "--stage", "--debug")
    entries = [
        _IndexEntry(
            path=match["path"],
            blob=match["blob"],
            mtime_ns=int(match["seconds"]) * 1_000_000_000 + int(match["nanoseconds"]),
            size=int(match["size"]),
            has_working_file=match["mode"] != _SUBMODULE_MODE and match["tag"] != _SPARSE_TAG,
        )
        for match in _INDEX_ENTRY.finditer(listing)
    ]
    if len(entries) != listing.count("\0"):  # git does not promise to keep this format
        raise UnreadableError("git lists its index in an unknown format")
    return entries


def _identify_working_file(top: str, entry: _IndexEntry) -> str | None:
    """Return the blob id of a tracked file as it is now: None if it is gone, and "" if it cannot have one."""
    if not entry.has_working_file:
        return entry.blob
    path = f"{top}/{entry.path}"
    try:
        status = os.lstat(path)
    except FileNotFoundError, NotADirectoryError:
        return None
    if (status.st_mtime_ns, status.st_size) == (entry.mtime_ns, entry.size):
        return entry.blob
    if stat.S_ISLNK(status.st_mode):
        content = os.fsencode(os.readlink(path))
    elif stat.S_ISREG(status.st_mode) and status.st_size <= _MAX_HASHED_BYTES:
        with open(path, "rb") as file:
            content = file.read(_MAX_HASHED_BYTES)
    else:
        return ""
    algorithm = "sha1" if len(entry.blob) == _SHA1_DIGITS else "sha256"
    return hashlib.new(algorithm, b"blob %d\0%b" % (len(content), content), usedforsecurity=False).hexdigest()
