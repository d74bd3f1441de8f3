"""What git knows of a past turn: its project, more files that it changed, and whether they were merged.

Git is asked once for each folder and branch. A branch that is gone counts as merged only where something says so.
"""

from __future__ import annotations

import os
import re
from contextlib import suppress
from functools import partial

from sot_tui.base.errors import SotError, Unreadable
from sot_tui.base.light_typing import NamedTuple
from sot_tui.work import checkout, git, remove_worktree
from sot_tui.work.merge import dry_run

MERGED, NOT_MERGED, UNKNOWN = "merged", "not merged", "not known"
COMMITTED, NOT_COMMITTED = "committed", "not committed"


class _Commit(NamedTuple):
    id: str
    at: int
    origin: str
    """When it was authored, and its subject: a rebase keeps both."""
    paths: list[str]


def removed_worktree(folder: str) -> tuple[str, str]:
    """Return the top of a worktree that is gone and its repository, by where we or Claude Code put worktrees."""
    found = re.match(r"(/.*)/\.claude/worktrees/[^/]+|(.*)/worktrees(/[^/]+?)-wt-[^/]+", folder)
    if found and not os.path.isdir(folder) and os.path.isdir(repository := "".join(found.groups(""))):
        return found[0], repository
    return "", ""


class Branch:
    """The branch that some turns worked on, from a moment on."""

    def __init__(self, folder: str, name: str, since: float) -> None:
        gone, repository = removed_worktree(folder)
        self.top, self.project = gone or folder, repository or folder
        self._base, self._state = "", UNKNOWN
        self._dirty: dict[str, float] = {}
        self._commits: list[_Commit] = []
        self._made_here: list[_Commit] = []
        self._unmerged: set[str] = set()
        try:
            here = checkout.of(self.project)
            self.top, self.project = gone or here.top, git.repository(here.top).project
            if not gone and name in {"", "HEAD", here.branch}:
                name = here.branch
                self._find_dirty()
            self._base = here.base or here.branch
            self._state = self._look(here.top, name, f"--since=@{int(since)}")
        except SotError as error:
            self._commits, self._state = [], "" if error.sentence == checkout.NO_REPOSITORY else UNKNOWN

    def _find_dirty(self) -> None:
        for entry in _ask(self.top, "status", "--porcelain", "-z", "--no-renames", "-uall").split("\0")[:-1]:
            self._dirty[entry[3:]] = 0
            with suppress(OSError):
                self._dirty[entry[3:]] = int(os.lstat(f"{self.top}/{entry[3:]}").st_mtime)

    def _look(self, top: str, name: str, since: str) -> str:
        """Read the branch's commits, and return how it stands as a whole."""
        refs = _ask(top, "for-each-ref", "--format=%(refname)", "refs/heads", remove_worktree.MERGED).split("\n")
        ref, base = f"refs/heads/{name}", f"refs/heads/{self._base}"
        squashed = [one for one in refs if one.rpartition("/")[0] == f"{remove_worktree.MERGED}/{name}"]
        if ref in refs:
            self._commits = _commits(top, since, ref, *squashed)
            self._made_here = _commits(top, since, "-g", "--grep-reflog=^commit", ref)
        if name == self._base:
            self._base = ""
            return ""
        merges = _merges(top, name, base, since) + [f"{base}..{one}" for one in squashed]
        if ref not in refs:
            self._commits = self._made_here = [commit for one in merges for commit in _commits(top, since, one)]
            return MERGED if merges else UNKNOWN
        # Commits that came in from the base may touch the same files, and are merged by nature.
        ahead = set(_ask(top, "rev-list", ref, *squashed, "--not", base, "--").split())
        own = {one.origin for one in self._made_here}
        self._commits = [one for one in self._commits if one.id in ahead or one.origin in own]
        tips = dry_run.squashed(partial(git.text, top), base, ref)  # squashed, and not cleaned up yet
        self._unmerged = set(_ask(top, "rev-list", ref, "--not", base, *squashed, *tips, "--").split())
        return NOT_MERGED if self._unmerged else MERGED if merges or tips else ""

    def judge(self, edited: tuple[str, ...], began: float, ended: float) -> tuple[tuple[str, ...], str]:
        """Return the files of a turn and what became of them; empty where there is nothing to merge."""
        files = {path.removeprefix(f"{self.top}/") for path in edited}
        files |= {path for path, written in self._dirty.items() if began <= written <= ended}
        files |= {path for one in self._made_here if began <= one.at <= ended for path in one.paths}
        first = {path: one.id for one in self._commits if one.at >= began for path in one.paths if path in files}
        state = self._state
        if any(path not in first or 0 < self._dirty[path] <= ended for path in files & self._dirty.keys()):
            state = NOT_COMMITTED
        elif first:
            state = (MERGED if self._unmerged.isdisjoint(first.values()) else NOT_MERGED) if self._base else COMMITTED
        elif files and state == MERGED:
            state = UNKNOWN  # the branch was merged without them
        return tuple(sorted(files)), state


def _ask(folder: str, *words: str) -> str:
    ran = git.run(folder, "-c", "log.showSignature=false", *words)
    if not ran.ok:
        raise Unreadable(ran.why)
    return os.fsdecode(ran.out)


def _merges(top: str, name: str, base: str, since: str) -> list[str]:
    """Return the commits that each merge of a branch brought, as a range; a fast-forward shows in the reflog alone."""
    told = _ask(top, "log", "-g", "-n5000", "--format=%H %gs", base, "--")
    forwards = re.findall(rf"(?m)^(\w+) merge {re.escape(name)}(?::.*)?\n(?=(\w+))", told)
    told = _ask(top, "log", "--merges", since, "--format=%P %s", base, "--")
    merges = re.findall(rf"(?m)^(\w+) (\w+) Merge (?:branch '|pull request [^/\n]+/){re.escape(name)}(?:'|$)", told)
    return [f"{old}..{new}" for new, old in forwards] + [f"{old}..{new}" for old, new in merges]


def _commits(top: str, *which: str) -> list[_Commit]:
    """Return some commits, the newest first. No path begins with the slash that parts them."""
    said = _ask(top, "log", "-z", "--name-only", "--no-renames", "--no-merges", "--format=/%H %ct %at%f", *which, "--")
    found = re.finditer(r"/([0-9a-f]{40,}) (\d+) ([^\0]*)\0\n((?:[^/\0][^\0]*\0)*)", said)
    return [_Commit(one[1], int(one[2]), one[3], one[4].split("\0")[:-1]) for one in found]
