"""Moves a task's own change onto another base: off rejected work, or onto the work of another task.

The new commits are made in memory, so no hook runs and a conflict leaves the worktree as it was. Uncommitted files stay
uncommitted. The old state, with those files, is saved under a ref before anything changes.
"""

import os
from collections.abc import Sequence

from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.git import remove_worktree, repos, runner, worktrees
from sot_tui.git.branches import base_branch, landed, refs, stacked
from sot_tui.git.confinement import marks
from sot_tui.git.decisions import recording
from sot_tui.git.merges import dry_run, uncommitted
from sot_tui.git.runner import GitReader
lazy from sot_tui.git.checkout import Checkout
lazy from sot_tui.git.decisions.rejected import RejectedWorkFinder

MOVED_REFS = "refs/sot-tui/moved"


class MoveConflict(Record):
    """A move that needs the agent. The branch's own commits are those that `boundary` lacks."""

    files: tuple[str, ...]
    onto: str
    boundary: str


class MovedTask(Record):
    """A task whose own change is now on `base`. The versions are those of its files before and after."""

    folder: str
    base: str
    saved_as: str
    """The ref that has the old state."""
    old_version: str
    new_version: str


class FollowerMove:
    """One move of a checkout whose agent is at rest. Its methods raise SotError or OSError.

    `bases` are the new base, that branch's base and so on.
    """

    def __init__(self, checkout: Checkout, finder: RejectedWorkFinder, bases: Sequence[str]) -> None:
        if not bases:
            raise RefusedError(f"No branch remains below {checkout.branch} to move it onto")
        self._checkout = checkout
        self._top = checkout.top
        self._reader = GitReader(checkout.top)
        self._finder = finder
        self._base = bases[0]
        self._onto = self._find_new_start()
        self._borrowed = self._list_borrowed_commits()
        self.new_origin = worktrees.WorktreeOrigin(self._base, self._onto, tuple(bases[1:]))

    @property
    def is_needed(self) -> bool:
        """Whether the checkout has another base, or lacks some of that base's present work."""
        checkout = self._checkout
        return checkout.base != self._base or not repos.is_known_ancestor(self._top, self._onto, checkout.head)

    def run(self) -> MovedTask | MoveConflict:
        checkout = self._checkout
        marks.pass_on(repos.find_repository(self._top), self._base, self._top)
        old_version = self._read_version()
        files = uncommitted.read_uncommitted_files(self._top)
        old = _snapshot_files(self._top, checkout.head, files.names)
        remove_worktree.save_commit_as_backup_ref(self._top, MOVED_REFS, checkout.branch, old)

        moved = self._apply(old)
        if not moved.tree:
            boundary = dry_run.find_boundary(self._top, self._onto, checkout.head, self._borrowed)
            return MoveConflict(moved.conflicts, self._onto, boundary)

        head = self._copy_commits()
        uncommitted.save_partly_staged_files(worktrees.Worktree(self._top, head=checkout.head, branch=checkout.branch))
        if os.path.lexists(f"{checkout.git_folder}/index.lock"):
            raise RefusedError(f"Git has locked {self._top}. Try again when it has finished")
        uncommitted.replace_files(self._top, files.names, old, moved.tree)
        reason = f"move onto {self._base}"
        runner.read_git(self._top, "update-ref", "-m", reason, refs.HEADS + checkout.branch, head, checkout.head)
        runner.read_git(self._top, "reset", "--quiet")
        base_branch.write_worktree_origin(checkout.git_folder, self.new_origin)
        saved_as = f"{MOVED_REFS}/{checkout.branch}/{old}"
        return MovedTask(self._top, self._base, saved_as, old_version, self._read_version())

    def _read_version(self) -> str:
        return recording.take_snapshot(os.environ, self._top).require_version()

    def _find_new_start(self) -> str:
        """Return the commit from which a new follower of the remaining base would start."""
        base = refs.read_branch_refs(self._reader, self._base)
        tip = runner.read_git(self._top, "rev-parse", "--verify", base.local_or_remote_ref)
        if self._base == self._finder.final_target:
            # An earlier task may have landed by a pull request that the user has not pulled yet.
            newer = (commit for commit in base.remotes.values() if refs.is_ancestor(self._reader, tip, commit))
            return next(newer, tip)
        if not os.path.isdir(base.folder):
            return tip
        start = _snapshot_files(base.folder, tip, uncommitted.read_uncommitted_files(base.folder).names)
        stacked.prepare_stacking(self._top, self._base, start)
        return start

    def _list_borrowed_commits(self) -> list[str]:
        """Return the newest commits of the branch that are not its own work."""
        checkout = self._checkout
        borrowed = [commit for commits in self._finder.find_predecessors().values() for commit in commits]
        borrowed += [commit for commit in checkout.dropped if repos.is_known_ancestor(self._top, commit, checkout.head)]
        for base in dict.fromkeys((checkout.base, self._base, self._finder.final_target)):
            comparison = landed.compare_commit_with_target_branch(self._reader, base, checkout.head, checkout.branch)
            borrowed += [comparison.fork, *comparison.squashed, *dict(comparison.snapshots)]
        return runner.read_git(self._top, "merge-base", "--independent", *filter(None, borrowed)).split()

    def _apply(self, commit: str) -> dry_run.TrialMergeResult:
        """Put the branch's own change up to `commit` on the new start."""
        result = dry_run.compute_trial_merge(self._top, self._onto, commit, self._borrowed)
        if result.lock_files:  # only a landing may run the command that regenerates them
            return dry_run.TrialMergeResult("", (*result.conflicts, *(lock.path for lock in result.lock_files)))
        return result

    def _copy_commits(self) -> str:
        """Copy the branch's own commits onto the new start, and return the last copy.

        A commit that does not apply by itself is joined with the next, and the last ones stay as uncommitted files.
        """
        own = (self._checkout.head, "--not", self._onto, *self._borrowed, "--")
        tip = self._onto
        waiting = []
        for commit in runner.read_git(self._top, "rev-list", "--reverse", "--first-parent", *own).split():
            waiting.append(commit)
            tree = self._apply(commit).tree
            if not tree:
                continue
            if tree != runner.read_git(self._top, "rev-parse", f"{tip}^{{tree}}"):
                tip = self._commit_like(waiting, tree, tip)
            waiting = []
        return tip

    def _commit_like(self, originals: Sequence[str], tree: str, parent: str) -> str:
        """Commit a tree with the messages of `originals`, and with the author and date of the first."""
        log = ("log", "--no-walk=unsorted", "--no-show-signature", "--date=raw")
        name, email, date = runner.read_git(self._top, *log, "--format=%an%n%ae%n%ad", originals[0], "--").split("\n")
        author = {"GIT_AUTHOR_NAME": name, "GIT_AUTHOR_EMAIL": email, "GIT_AUTHOR_DATE": date}
        message = runner.read_git(self._top, *log, "--format=%B", *originals, "--")
        args = ("commit-tree", *uncommitted.list_signing_options(self._top), "-p", parent, tree)
        return runner.read_git(self._top, *args, stdin_data=os.fsencode(message), extra_env=author)


def _snapshot_files(folder: str, head: str, names: Sequence[str]) -> str:
    """Return a commit with a checkout's uncommitted files `names`, which is `head` if there are none."""
    return stacked.create_snapshot(folder, head, uncommitted.write_tree(folder, names)) if names else head
