"""Reads a worktree's work as one commit. Its branch, index and files stay as they are, and ignored files stay out."""

import os
import re
from collections.abc import Sequence

from sot_tui.base.records import Record
from sot_tui.git import runner, tree_edits
from sot_tui.git.branches import landed, stacked
from sot_tui.git.merges import uncommitted
from sot_tui.git.runner import GitReader
lazy from sot_tui.git.checkout import Checkout
lazy from sot_tui.git.outcomes.task_records import TaskRecord

_LOGGED_COMMIT = re.compile(r"/(\d+)\0\n((?:[^/\0][^\0]*\0)*)")
"""A commit as `list_committed_files` asks for it: a slash and its time, and then its paths, each ended by NUL."""


class CurrentWork(Record):
    """What a worktree holds now."""

    commit: str | None
    """The head, or a snapshot on top of it. None if files are uncommitted and no snapshot may be made."""
    tree: str | None
    is_unmerged: bool
    """Whether the base lacks some of it."""
    files: dict[str, float]
    """When each file with unmerged work was changed."""


def read_current_work(
    checkout: Checkout, *, is_ours: bool, checked_commit: str | None, now: float, earlier: TaskRecord | None = None
) -> CurrentWork:
    """Read a worktree. In one that is not ours, only a check makes a snapshot. Raises SotError or OSError.

    `earlier` is its record, if no turn has ended since. The user may then be in the middle of deleting the folder, so
    the files that have merely vanished still count.
    """
    top = checkout.top
    # A name that ends with a slash is another repository, whose files git cannot store in this one.
    names = [name for name in uncommitted.read_uncommitted_files(top).names if not name.endswith("/")]
    files = {name: _read_change_time(f"{top}/{name}", now) for name in names}
    commit = checked_commit if names and not is_ours else checkout.head
    if commit is None:
        return CurrentWork(None, None, is_unmerged=True, files=files)
    tree = runner.read_git(top, "rev-parse", f"{commit}^{{tree}}")
    if is_ours:
        head_tree = tree
        tree = uncommitted.write_tree(top, names) if names else tree
        tree = _add_vanished_files(checkout, tree, earlier) if earlier else tree
        commit = commit if tree == head_tree else stacked.create_snapshot(top, commit, tree)
    if not checkout.base:
        return CurrentWork(commit, tree, is_unmerged=True, files=files)
    comparison = landed.compare_commit_with_target_branch(
        GitReader(top), checkout.base, commit, checkout.branch, dropped=checkout.dropped
    )
    is_snapshot = commit != checkout.head
    committed = comparison.unmerged[:-1] if is_snapshot else comparison.unmerged
    files = list_committed_files(top, committed[-landed.MAX_COMPARED_COMMITS :]) | files
    return CurrentWork(commit, tree, bool(comparison.unmerged), files)


def _add_vanished_files(checkout: Checkout, tree: str, earlier: TaskRecord) -> str:
    """Return `tree` with the files of the recorded work that it lacks. A new commit takes that work's place."""
    reader = GitReader(checkout.top)
    is_same_head = earlier.head == checkout.head
    source = earlier.commit if earlier.commit and is_same_head else checkout.head
    fields = reader.read_output_text("diff-tree", "-r", "-z", "--diff-filter=D", source, tree, "--").split("\0")[:-1]
    vanished = {}
    for entry, name in zip(fields[::2], fields[1::2], strict=True):
        mode, _, blob, *_ = entry.removeprefix(":").split()  # `:OLD_MODE NEW_MODE OLD_ID NEW_ID D`
        if not os.path.lexists(f"{checkout.top}/{name}"):  # otherwise it is ignored now, or has become a folder
            vanished[name] = f"{mode} {'commit' if mode == '160000' else 'blob'} {blob}"
    return tree_edits.replace_files_in_tree(reader, tree, vanished) if vanished else tree


def list_committed_files(folder: str, commits: Sequence[str]) -> dict[str, float]:
    """Return the files that these commits change, each with the time of its first change. Raises RefusedError."""
    if not commits:
        return {}
    options = ("--no-walk", "--no-merges", "--no-renames", "--no-show-signature", "--name-only", "-z", "--format=/%ct")
    log = runner.read_git(folder, "log", *options, *commits, "--")
    return {path: float(at) for at, paths in _LOGGED_COMMIT.findall(log) for path in paths.split("\0")[:-1]}


def _read_change_time(path: str, now: float) -> float:
    try:
        return os.lstat(path).st_mtime
    except OSError:  # the change is that it was deleted
        return now
