"""Asks git about an agent's past turn: its project, the files it changed, and whether they were merged.

It is asked only about work that has no outcome in the repository's records (`recorded_status.py`), and once per folder
and branch. A deleted branch counts as merged only if there is evidence of the merge.
"""

import os
import re
from contextlib import suppress

from sot_tui.base.errors import SotError, UnreadableError
from sot_tui.base.paths import split_worktree_path
from sot_tui.base.records import Record
from sot_tui.git import checkout, repos, runner
from sot_tui.git.branches import landed, refs as branch_refs
from sot_tui.git.runner import GitReader

MERGED = "merged"
NOT_MERGED = "not merged"
UNKNOWN = "not known"
COMMITTED = "committed"
NOT_COMMITTED = "not committed"


class _LoggedCommit(Record):
    id: str
    at: int
    origin: str
    """The author time and subject, which identify the commit even after a rebase."""
    paths: list[str]


def locate_removed_worktree(folder: str) -> tuple[str, str]:
    """For a folder in a deleted worktree, return the paths of the worktree and its repository, else empty strings."""
    top, repository = split_worktree_path(folder)
    if top and not os.path.isdir(folder) and os.path.isdir(repository):
        return top, repository
    return "", ""


class BranchMergeHistory:
    """The commits and uncommitted files of one branch since a given time, used to tell whether a turn was merged."""

    def __init__(self, folder: str, name: str, since: float) -> None:
        """Read the history of the branch `name` in `folder`, which may be a worktree that has been removed.

        A git error leaves the status `UNKNOWN`. A folder outside git has the status "", since it has nothing to merge.
        """
        removed_top, repository = locate_removed_worktree(folder)
        self.top = removed_top or folder
        self.project = repository or folder
        self._base = ""
        self._state = UNKNOWN
        self._dirty: dict[str, float] = {}
        self._commits: list[_LoggedCommit] = []
        self._own_commits: list[_LoggedCommit] = []
        self._unmerged: set[str] = set()
        try:
            work_tree = checkout.find_checkout(self.project)
            self.project = repos.find_repository(work_tree.top).project_path
            self.top = removed_top or work_tree.top
            if not removed_top and name in {"", "HEAD", work_tree.branch}:
                name = work_tree.branch
                self._load_uncommitted_files()
            self._base = work_tree.base or work_tree.branch
            self._state = self._load_commits(work_tree.top, name, f"--since=@{int(since)}")
        except SotError as error:
            self._commits = []
            self._state = "" if isinstance(error, checkout.NoRepositoryError) else UNKNOWN

    def _load_uncommitted_files(self) -> None:
        for entry in _run_git(self.top, "status", "--porcelain", "-z", "--no-renames", "-uall").split("\0")[:-1]:
            path = entry[3:]  # after the two status letters and a space
            self._dirty[path] = 0
            with suppress(OSError):
                self._dirty[path] = int(os.lstat(f"{self.top}/{path}").st_mtime)

    def _load_commits(self, top: str, name: str, since: str) -> str:
        """Load the branch's commits, and return the merge status of the branch as a whole."""
        prefixes = ("refs/heads", landed.SQUASHED_REFS, landed.DISCARDED_REFS)
        refs = _run_git(top, "for-each-ref", "--format=%(refname)", *prefixes).split("\n")
        ref = f"refs/heads/{name}"
        base = f"refs/heads/{self._base}"
        squashed = [item for item in refs if item.rpartition("/")[0] == f"{landed.SQUASHED_REFS}/{name}"]
        if ref in refs:
            self._commits = _read_git_log_commits(top, since, ref, *squashed)
            self._own_commits = _read_git_log_commits(top, since, "-g", "--grep-reflog=^commit", ref)
        if name == self._base:
            self._base = ""
            return ""
        reader = GitReader(top)
        target = branch_refs.read_branch_refs(reader, self._base)
        merges = _find_merged_commit_ranges(top, name, base, since)
        # A deleted branch is judged by the commits that were squashed or merged from it.
        revisions = [ref, *squashed] if ref in refs else [*squashed, *(new for _, new in merges)]
        comparisons = [
            landed.compare_commit_with_target_branch(reader, self._base, tip, name if item == ref else "")
            for item in revisions
            if (tip := reader.read_output_text("rev-parse", "-q", "--verify", item))
        ]
        self._unmerged = {commit for item in comparisons for commit in (*item.unmerged, *item.reverted)}
        if ref not in refs:
            merged = [_read_git_log_commits(top, since, f"{old}..{new}") for old, new in merges]
            for commits in merged:
                ids = [commit.id for commit in reversed(commits) if commit.id not in self._unmerged]
                self._unmerged.update(landed.find_reverted_commits(reader, target.commit, ids))
            merged += [_read_git_log_commits(top, since, item, "--not", base, *target.remotes) for item in squashed]
            self._commits = self._own_commits = [commit for commits in merged for commit in commits]
            if not merged and any(item.startswith(f"{landed.DISCARDED_REFS}/{name}/") for item in refs):
                return NOT_MERGED
            if self._unmerged:
                return NOT_MERGED
            return MERGED if merged else UNKNOWN
        # Exclude commits that came from the base: they may touch the same files, and are always merged.
        ahead = set(_run_git(top, "rev-list", ref, *squashed, "--not", base, *target.remotes, "--").split())
        own_origins = {item.origin for item in self._own_commits}
        self._commits = [item for item in self._commits if item.id in ahead or item.origin in own_origins]
        if not comparisons[0].is_merged:
            return NOT_MERGED
        return MERGED if merges or squashed or comparisons[0].squashed else ""

    def get_turn_files_and_merge_status(
        self, edited: tuple[str, ...], began: float, ended: float
    ) -> tuple[tuple[str, ...], str]:
        """Return the files that a turn changed, and their merge status ("" if there is nothing to merge)."""
        files = {path.removeprefix(f"{self.top}/") for path in edited}
        files |= {path for path, modified_at in self._dirty.items() if began <= modified_at <= ended}
        files |= {path for commit in self._own_commits if began <= commit.at <= ended for path in commit.paths}
        first_commits = {
            path: commit.id for commit in self._commits if commit.at >= began for path in commit.paths if path in files
        }
        state = self._state
        # A changed file is not committed if no later commit has it, or if it was last written before the turn ended.
        if any(path not in first_commits or 0 < self._dirty[path] <= ended for path in files & self._dirty.keys()):
            state = NOT_COMMITTED
        elif first_commits and self._base:
            state = MERGED if self._unmerged.isdisjoint(first_commits.values()) else NOT_MERGED
        elif first_commits:
            state = COMMITTED
        elif files and state == MERGED:
            state = UNKNOWN  # the branch was merged without them
        return tuple(sorted(files)), state


def _run_git(folder: str, *args: str) -> str:
    result = runner.run_git(folder, "-c", "log.showSignature=false", *args)
    if not result.ok:
        raise UnreadableError(result.error)
    return os.fsdecode(result.out)


def _find_merged_commit_ranges(top: str, name: str, base: str, since: str) -> list[tuple[str, str]]:
    """Return a (from, to) commit range for each time that branch `name` was merged into `base`.

    The reflog is read too, because a fast-forward leaves no merge commit.
    """
    output = _run_git(top, "log", "-g", "-n5000", "--format=%H %gs", base, "--")
    fast_forwards = re.findall(rf"(?m)^(\w+) merge {re.escape(name)}(?::.*)?\n(?=(\w+))", output)
    output = _run_git(top, "log", "--merges", since, "--format=%P %s", base, "--")
    merges = re.findall(rf"(?m)^(\w+) (\w+) Merge (?:branch '|pull request [^/\n]+/){re.escape(name)}(?:'|$)", output)
    return [(old, new) for new, old in fast_forwards] + merges


def _read_git_log_commits(top: str, *args: str) -> list[_LoggedCommit]:
    """Return the commits that `git log` selects with `args`, newest first.

    The log format starts each commit's line with a slash, to distinguish it from the file paths that follow.
    """
    output = _run_git(
        top, "log", "-z", "--name-only", "--no-renames", "--no-merges", "--format=/%H %ct %at%f", *args, "--"
    )
    records = re.findall(r"/([0-9a-f]{40,}) (\d+) ([^\0]*)\0\n((?:[^/\0][^\0]*\0)*)", output)
    return [
        _LoggedCommit(commit_id, int(committed_at), origin, files.split("\0")[:-1])
        for commit_id, committed_at, origin, files in records
    ]
