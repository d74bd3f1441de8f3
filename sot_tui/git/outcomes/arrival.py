"""Asks git whether a recorded task's work is in its target, also after its folder and its branch are gone."""

from contextlib import suppress
from functools import cached_property

from sot_tui.base.errors import UnreadableError
from sot_tui.git import tree_edits, worktrees
from sot_tui.git.branches import base_branch, landed, refs
from sot_tui.git.runner import GitReader
lazy from sot_tui.git.outcomes.task_records import TaskRecord


def get_origin(record: TaskRecord) -> worktrees.WorktreeOrigin:
    return worktrees.parse_worktree_origin(record.origin or "") or worktrees.WorktreeOrigin(record.target, "")


class WorkArrival:
    """Compares one task with its target as they are now. Everything raises UnreadableError if git fails."""

    def __init__(self, common: str, record: TaskRecord, target: str | None = None) -> None:
        self._common = common
        self._record = record
        self._known_target = target
        self._reader = GitReader(common)

    @cached_property
    def target(self) -> str:
        """The recorded target under its present name, or the branch that has taken its place."""
        if self._known_target:
            return self._known_target
        record = self._record
        origin = get_origin(record)
        origin = origin.replace(base=record.target, fallbacks=(origin.base, *origin.fallbacks), builds_on="")
        head = record.head if record.head and self.has_commit(record.head) else ""
        finder = base_branch.BaseBranchFinder(self._reader, self._common)
        base = finder.find_base(record.branch, head, origin, with_dropped=False)  # the branch's reflog may be gone
        if not base.name:
            raise UnreadableError(f"there is no branch {record.target}")
        return base.name

    @cached_property
    def target_commit(self) -> str:
        target = refs.read_branch_refs(self._reader, self.target)
        return target.commit or next(iter(target.remotes.values()), "")

    @cached_property
    def tip(self) -> str:
        """The commit of the task's branch; empty if that is gone."""
        return refs.read_branch_refs(self._reader, self._record.branch).commit if self._record.branch else ""

    def has_commit(self, commit: str) -> bool:
        return bool(self._reader.read_output_text("rev-parse", "-q", "--verify", f"{commit}^{{commit}}"))

    def holds(self, commit: str) -> bool:
        """Return whether the target has all the work of a commit, in any form."""
        if not self.has_commit(commit):
            return False
        comparison = landed.compare_commit_with_target_branch(self._reader, self.target, commit)
        if comparison.is_merged or not comparison.fork:
            return comparison.is_merged
        # The user may have committed a snapshot's files in other portions, or together with changes of their own.
        with suppress(UnreadableError):  # an old git cannot tell
            merged = tree_edits.merge_trees(self._reader, comparison.fork, self.target_commit, commit)
            trees = self._reader.read_output_text(
                "rev-parse", *(f"{name}^{{tree}}" for name in (self.target_commit, comparison.fork, commit))
            )
            target_tree, fork_tree, own_tree = trees.split()
            return not merged.conflicts and merged.tree == target_tree and own_tree != fork_tree
        return False

    def holds_recorded_work(self) -> bool:
        return self._record.commit is not None and self.holds(self._record.commit)

    def holds_own_branch(self) -> bool:
        """Return whether commits were made on the task's branch, and the target has them all."""
        return bool(self.tip and landed.has_commit_made_on_branch(self._reader, self._record.branch)) and self.holds(
            self.tip
        )

    def holds_all_work(self) -> bool:
        """Return whether the task had work, and the target has both what was recorded and what is on its branch."""
        if self._record.commit is None:
            return self.holds_own_branch()
        return self.holds_recorded_work() and (not self.tip or self.holds(self.tip))
