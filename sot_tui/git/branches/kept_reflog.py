"""Keeps the evidence of which commits a worktree has taken from other branches.

To purge a secret, a user rewrites a branch and expires all reflogs. A task that was rebased onto the old commit would
then seem to have made it, and would bring it back.

Git appends to a reflog in place, but expires it by replacing the file. So a hard link keeps all that it has held, also
while sot-tui is not running. With reftable there is no such file, and the entries are copied whenever they are seen.
Neither keeps a commit from being pruned.
"""

import os
import re
from contextlib import suppress

from sot_tui.base.disk import Disk
from sot_tui.base.records import Record
from sot_tui.git.branches import refs
lazy from sot_tui.git.runner import GitReader

FOLDER = "sot-tui-reflogs"
"""In a worktree's git folder. Its files have lines as in git's reflogs: `OLD NEW WHO<tab>ACTION`."""
_TAKING_ACTION = re.compile(r"(?:rebase|pull)[^:]* \(start\): |(?:merge|pull)\b[^:]*: Fast-forward|reset: moving to ")
_LINE = re.compile(r"(?m)^\w+ (\w+) [^\t\n]*\t(.*)$")


class TakenCommit(Record):
    """A commit that a worktree was rebased onto, fast-forwarded to or reset to."""

    commit: str
    action: str

    def is_from(self, branch: str) -> bool:
        """Return whether the command named this branch or a remote copy, as in `rebase (start): checkout main`."""
        return re.search(rf"[ /]{re.escape(branch)}(?:$|[ :])", self.action) is not None


def link_reflog(git_folder: str) -> None:
    """Keep the present file of a worktree's reflog. `git gc` replaces it too, so this is repeated at every look."""
    reflog = f"{git_folder}/logs/HEAD"
    with suppress(OSError):  # it is kept already, or the folder is read-only
        _make_folder(git_folder)
        os.link(reflog, f"{git_folder}/{FOLDER}/{os.stat(reflog).st_ino}")


def list_taken_commits(reader: GitReader, git_folder: str) -> list[TakenCommit]:
    """Keep what the reflog of one of our worktrees has now, and return all that it has had. Raises UnreadableError."""
    if os.path.isdir(f"{git_folder}/reftable"):
        _copy_entries(reader, git_folder)
    else:
        link_reflog(git_folder)
    folder = f"{git_folder}/{FOLDER}"
    entries: set[tuple[str, str]] = set()
    with suppress(OSError):
        for name in os.listdir(folder):
            entries.update(_LINE.findall(os.fsdecode(Disk().read(f"{folder}/{name}"))))
    return [TakenCommit(commit, action) for commit, action in entries if _TAKING_ACTION.match(action)]


def _copy_entries(reader: GitReader, git_folder: str) -> None:
    for entry in refs.read_reflog(reader, "HEAD", git_folder):
        if _TAKING_ACTION.match(entry.action):
            with suppress(OSError):  # as in `link_reflog`
                _make_folder(git_folder)
                with open(f"{git_folder}/{FOLDER}/{entry.commit}-{entry.at}", "xb") as file:
                    file.write(os.fsencode(f"0 {entry.commit} \t{entry.action}\n"))


def _make_folder(git_folder: str) -> None:
    """Unlike `os.makedirs`, this does not bring back the git folder of a worktree that has just been removed."""
    with suppress(FileExistsError):
        os.mkdir(f"{git_folder}/{FOLDER}")
