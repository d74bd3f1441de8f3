"""Foresees whether a rebase fails although the branch as a whole merges cleanly. Only git objects are written."""

from collections import Counter
from enum import Enum, auto

from sot_tui.git import repos, runner
from sot_tui.git.conflicts.changelog import is_changelog
from sot_tui.git.merges import dry_run
lazy from sot_tui.git.merges.commits import CommitsToMerge

_MAX_COMMITS = 30
"""A longer branch is left to the rebase itself, because each commit costs two git processes here."""


class ReplayFault(Enum):
    """Why a branch's commits cannot be copied one by one."""

    CONFLICT = auto()
    DROPS_CHANGES = auto()
    """A rebase leaves out merge commits, and one of them has changes of its own."""


def find_replay_fault(
    folder: str, commits: CommitsToMerge, onto: str, merged: dry_run.TrialMergeResult
) -> ReplayFault | None:
    """Copy the commits onto `onto` in memory, and compare that with `merged`. None if no fault is certain."""
    is_candidate = merged.tree and 1 < len(commits.own) <= _MAX_COMMITS and not commits.must_be_squashed
    if not is_candidate or not _may_differ_from_merge(folder, commits, onto):
        return None
    tree = onto
    for commit in commits.own:
        if commit.is_merge:
            continue
        # On top of the commit's parent, git takes that as the merge base, as a rebase does.
        replayed = dry_run.merge_as_git_does(folder, dry_run.commit_tree(folder, tree, f"{commit.id}^"), commit.id)
        if replayed.conflicts:
            is_resolved = set(replayed.conflicts) <= set(merged.resolved_files)
            return None if is_resolved else ReplayFault.CONFLICT
        tree = replayed.tree
    dropped = set(repos.list_changed_files(folder, tree, merged.tree)) - set(merged.resolved_files)
    return ReplayFault.DROPS_CHANGES if dropped and commits.has_merges else None


def _may_differ_from_merge(folder: str, commits: CommitsToMerge, onto: str) -> bool:
    """Return whether the branch has a merge commit, or several commits to a file that the target has changed too."""
    if commits.has_merges:
        return True
    if not commits.behind:
        return False
    ids = "".join(f"{commit.id}\n" for commit in commits.own).encode()
    listing = runner.read_git(
        folder, "diff-tree", "--stdin", "--no-commit-id", "-r", "-z", "--name-only", stdin_data=ids
    )
    edits = Counter(filter(None, listing.split("\0")))
    # Nearly every task adds to the changelog, whose conflicts the landing resolves.
    reworked = {path for path, count in edits.items() if count > 1 and not is_changelog(path)}
    return bool(reworked) and not reworked.isdisjoint(repos.list_changed_files(folder, commits.fork, onto))
