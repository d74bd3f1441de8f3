"""Predicts which checkouts would conflict with their base branch or with each other (docs/internals/merging.md).

Uncommitted changes are included, because they can be committed as part of a merge. Two versions are test-merged only if
both changed the same file. The result is cached until either version changes.
"""

import os
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping
from itertools import product
lazy import tempfile
lazy from tempfile import TemporaryDirectory

from sot_tui.base.errors import UnreadableError, describe_error
from sot_tui.base.records import Record
from sot_tui.git import changes, tree_edits
from sot_tui.git.changes import GitSnapshot
from sot_tui.git.conflicts import mechanical
from sot_tui.git.runner import GitReader
from sot_tui.git.status import PredictedConflict

MAX_LISTED_PATHS = 10


class ConflictForecast(Record):
    """The merge conflicts predicted for one checkout. Any conflict with its base branch is listed first."""

    conflicts: tuple[PredictedConflict, ...] = ()
    error: str = ""
    """Why at least one trial merge could not be made."""


class _TrialMergeConflicts(Record):
    """The files that conflict in one trial merge, or in `error` why the merge could not be made."""

    paths: tuple[str, ...] = ()
    error: str = ""


class _ChangedPaths(Record):
    """The files that one side of a merge has changed, and all their parent folders."""

    files: frozenset[str]
    folders: frozenset[str]

    def overlaps(self, other: _ChangedPaths) -> bool:
        """Return whether both sides changed the same file, or one has a file where the other has a folder."""
        return bool(self.files & other.files or self.files & other.folders or self.folders & other.files)


def _collect_files_and_parent_folders(paths: Iterable[str]) -> _ChangedPaths:
    files = frozenset(filter(None, paths))
    folders = set[str]()
    for path in files:
        folder = os.path.dirname(path)
        while folder and folder not in folders:
            folders.add(folder)
            folder = os.path.dirname(folder)
    return _ChangedPaths(files, frozenset(folders))


def _list_overlapping_pairs(paths: Mapping[str, _ChangedPaths]) -> list[tuple[str, str]]:
    """Return the pairs of keys whose paths overlap, in order, without comparing each with every other."""
    owners = defaultdict(list)
    for top, changed in paths.items():
        for path in changed.files:
            owners[path].append(top)
    pairs = set()
    for top, changed in paths.items():
        others = {other for path in changed.files | changed.folders for other in owners.get(path, ())}
        pairs |= {(min(top, other), max(top, other)) for other in others - {top}}
    return sorted(pairs)


def _list_chains(by_top: Mapping[str, GitSnapshot]) -> dict[str, list[str]]:
    """Return for each checkout a list of it and the tasks that it builds on, the nearest first."""
    tasks = {snapshot.work_tree.branch: top for top, snapshot in by_top.items() if snapshot.work_tree.base}
    chains = {top: [top] for top in by_top}
    for chain in chains.values():
        while (below := tasks.get(by_top[chain[-1]].work_tree.base)) is not None and below not in chain:
            chain.append(below)
    return chains


def _get_merge_target_branch(snapshot: GitSnapshot) -> str:
    """Return the branch that a checkout's work will end up on: its base, or its own branch if it has no base."""
    return snapshot.work_tree.base or snapshot.work_tree.branch


def _format_checkout_name(snapshot: GitSnapshot) -> str:
    if not snapshot.work_tree.base:
        return f"the work in {os.path.basename(snapshot.work_tree.top)}"
    return snapshot.work_tree.branch or os.path.basename(snapshot.work_tree.top)


class ConflictForecaster:
    """Predicts merge conflicts among the checkouts of one repository. Its methods block; use it from one thread."""

    def __init__(self) -> None:
        self._results: dict[object, _TrialMergeConflicts] = {}

    def predict_conflicts(
        self, snapshots: Iterable[GitSnapshot], busy: Collection[str] = ()
    ) -> dict[str, ConflictForecast]:
        """Return a forecast for each checkout that has changes, keyed by its top folder.

        `busy` lists the top folders whose agent is in the middle of a turn. A busy checkout is compared only with
        checkouts that are not busy, and not with its base.
        """
        by_top = {
            snapshot.work_tree.top: snapshot for snapshot in snapshots if snapshot.files and snapshot.work_tree.head
        }
        paths = {
            top: _collect_files_and_parent_folders(
                path for file in snapshot.files or () for path in (file.path, file.old_path)
            )
            for top, snapshot in by_top.items()
        }
        forecasts = dict.fromkeys(by_top, ConflictForecast())
        merger = _TrialMerger(self._results)

        def record_conflict(top: str, branch: str, result: _TrialMergeConflicts, *, is_base: bool) -> None:
            conflict = PredictedConflict(branch, is_base, result.paths[:MAX_LISTED_PATHS], len(result.paths))
            conflicts = forecasts[top].conflicts
            if result.paths:
                conflicts += (conflict,)
            forecasts[top] = ConflictForecast(conflicts, forecasts[top].error or result.error)

        with_base: dict[str, tuple[str, ...]] = dict.fromkeys(by_top, ())
        try:
            for top, snapshot in by_top.items():
                if snapshot.base_commit and top not in busy:
                    result = merger.merge_with_base(snapshot, paths[top])
                    with_base[top] = result.paths
                    record_conflict(top, snapshot.base, result, is_base=True)
            chains = _list_chains(by_top)
            between: dict[frozenset[str], _TrialMergeConflicts] = {}
            pairs = [pair for pair in _list_overlapping_pairs(paths) if _can_meet(pair, chains, by_top, busy)]
            for top, other_top in pairs:
                one = by_top[top]
                other = by_top[other_top]
                result = merger.merge_checkouts(one, other)
                if one.fork != other.fork:  # one side contains newer commits of the base, which are not its work
                    result = _keep_conflicts_between_checkouts(
                        result, paths[top], paths[other_top], with_base[top] + with_base[other_top]
                    )
                between[frozenset((top, other_top))] = result
            for top, other_top in pairs:
                result = _drop_inherited_conflicts(chains[top], chains[other_top], between)
                record_conflict(top, _format_checkout_name(by_top[other_top]), result, is_base=False)
                record_conflict(other_top, _format_checkout_name(by_top[top]), result, is_base=False)
        finally:
            merger.close()
        # Keeping only the results that were used stops the cache from growing.
        self._results = merger.used_results
        return forecasts


def _can_meet(
    pair: tuple[str, str], chains: Mapping[str, list[str]], by_top: Mapping[str, GitSnapshot], busy: Collection[str]
) -> bool:
    """Return whether two checkouts are to be compared: they end up on one branch, and neither builds on the other."""
    top, other_top = pair
    if (top in busy and other_top in busy) or top in chains[other_top] or other_top in chains[top]:
        return False
    target, other_target = (_get_merge_target_branch(by_top[chains[member][-1]]) for member in pair)
    return target == other_target


def _drop_inherited_conflicts(
    chain: list[str], other_chain: list[str], between: Mapping[frozenset[str], _TrialMergeConflicts]
) -> _TrialMergeConflicts:
    """Return the conflicts of the first tasks of two chains, without the files in which tasks below them conflict."""
    own, *lower = (frozenset(pair) for pair in product(chain, other_chain))
    inherited = {path for pair in lower if pair in between and pair != own for path in between[pair].paths}
    return between[own].replace(paths=tuple(path for path in between[own].paths if path not in inherited))


def _keep_conflicts_between_checkouts(
    result: _TrialMergeConflicts, one: _ChangedPaths, other: _ChangedPaths, with_base: tuple[str, ...]
) -> _TrialMergeConflicts:
    """Keep only the conflicting files that both checkouts changed and that do not also conflict with the base."""
    shared = ((one.files | one.folders) & (other.files | other.folders)).difference(with_base)
    return result.replace(paths=tuple(path for path in result.paths if path in shared))


def _list_conflicts(reader: GitReader, base: str, ours: str, theirs: str) -> tuple[str, ...]:
    """List the files that would need the agent. A merge settles changelogs and lock files by itself."""
    tree, conflicts, _ = tree_edits.merge_trees(reader, base, ours, theirs)
    return mechanical.resolve(reader, (base, ours, theirs), mechanical.MergedTree(tree, conflicts), ()).conflicts


class _TrialMerger:
    """Merges git trees in a temporary object folder to predict conflicts. Known results are reused."""

    def __init__(self, known_results: dict[object, _TrialMergeConflicts]) -> None:
        self._known_results = known_results
        self.used_results: dict[object, _TrialMergeConflicts] = {}
        self._scratch: TemporaryDirectory[str] | None = None
        self._trees: dict[str, str] = {}

    def close(self) -> None:
        if self._scratch:
            self._scratch.cleanup()

    def _ensure_object_folder(self) -> str:
        if self._scratch is None:
            self._scratch = tempfile.TemporaryDirectory(prefix="sot-conflicts-", ignore_cleanup_errors=True)
        return self._scratch.name

    def merge_with_base(self, snapshot: GitSnapshot, paths: _ChangedPaths) -> _TrialMergeConflicts:
        def find_conflicting_files(reader: GitReader) -> tuple[str, ...]:
            fork = snapshot.fork  # it may be a commit that only the remote branch has
            if changes.SQUASHED not in snapshot.notes and not snapshot.is_stacked:
                fork = reader.read_output_text("merge-base", snapshot.base_commit, snapshot.work_tree.head) or fork
            changed = reader.read_output_text("diff-tree", "-r", "-z", "--name-only", fork, snapshot.base_commit, "--")
            if not paths.overlaps(_collect_files_and_parent_folders(changed.split("\0"))):
                return ()
            tree = self._write_checkout_as_git_tree(snapshot)
            return _list_conflicts(reader, fork, snapshot.base_commit, tree)

        return self._run_cached_merge((snapshot.content_hash, snapshot.base_commit), snapshot, find_conflicting_files)

    def merge_checkouts(self, one: GitSnapshot, other: GitSnapshot) -> _TrialMergeConflicts:
        def find_conflicting_files(reader: GitReader) -> tuple[str, ...]:
            if one.dropped or other.dropped:
                # Their common history says nothing now, so one's own change is put on the other's start.
                ours, theirs = map(self._write_checkout_as_git_tree, (one, other))
                moved = tree_edits.merge_trees(reader, one.fork, other.fork, ours)
                return _list_conflicts(reader, other.fork, moved.tree, theirs)
            base = reader.read_output_text("merge-base", one.work_tree.head, other.work_tree.head)
            if not base:
                return ()
            return _list_conflicts(reader, base, *map(self._write_checkout_as_git_tree, (one, other)))

        return self._run_cached_merge((one.content_hash, other.content_hash), one, find_conflicting_files)

    def _run_cached_merge(
        self, key: object, snapshot: GitSnapshot, merge: Callable[[GitReader], tuple[str, ...]]
    ) -> _TrialMergeConflicts:
        try:
            if key not in self._known_results:
                reader = GitReader(snapshot.work_tree.top, changes.TIMEOUT_S)
                changes.redirect_git_object_writes(reader, snapshot.work_tree, self._ensure_object_folder())
                self._known_results[key] = _TrialMergeConflicts(merge(reader))
        except (UnreadableError, OSError) as error:  # not remembered, so that the next forecast tries again
            return _TrialMergeConflicts(error=describe_error(error))
        self.used_results[key] = self._known_results[key]
        return self.used_results[key]

    def _write_checkout_as_git_tree(self, snapshot: GitSnapshot) -> str:
        """Write a checkout's working files as a git tree, and return the tree's id.

        Uncommitted files are read from disk again, because `snapshot` did not store their contents.
        """
        top = snapshot.work_tree.top
        if top not in self._trees:
            stored = (
                snapshot
                if snapshot.clean
                else changes.read_git_snapshot(top, store=self._ensure_object_folder(), last=snapshot)
            )
            if not stored.tree:
                raise UnreadableError(stored.notes[-1])
            self._trees[top] = stored.tree
        return self._trees[top]
