"""Describes the work that the user decides about, and finds the decision about a checkout again."""

import os
from collections.abc import Iterable, Mapping
from contextlib import closing

from sot_tui.base.errors import SotError
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line, short_hash
from sot_tui.git.branches import base_branch, landed, refs, stacked
from sot_tui.git.decisions.values import DecidedWork, Decision
from sot_tui.git.outcomes.folder_ids import ensure_folder_id, read_folder_id
from sot_tui.git.outcomes.known_repositories import find_former_location
from sot_tui.git.reviews.objects import ReviewDiffReader
from sot_tui.git.runner import GitReader
lazy from sot_tui.git.changes import GitSnapshot
lazy from sot_tui.git.checkout import Checkout


def take_snapshot(environ: Mapping[str, str], folder: str) -> GitSnapshot:
    """Read a folder's files, and keep them among the review's objects for a later comparison."""
    reader = ReviewDiffReader(environ, writes=True)
    try:
        return reader.take_snapshot(folder)
    finally:
        reader.close()


def identify_repository(common: str) -> str:
    return short_hash(ascii(common))


def list_repository_identities(common: str) -> set[str]:
    """Return the values of `DecidedWork.repository` whose rejections hold here, also before `sotd moved` has run."""
    former = find_former_location(os.environ, common)
    return {identify_repository(path) for path in (common, former) if path}


def identify_checkout(git_folder: str, former_path: str | None = None) -> str:
    """Return the value of `DecidedWork.checkout`, or the one that it had before a move. Raises OSError."""
    try:
        created = os.stat(f"{git_folder}/commondir").st_mtime_ns  # git writes it once, when it makes a worktree
    except FileNotFoundError:
        created = None
    return short_hash(ascii((former_path or os.path.realpath(git_folder), created)))


class CheckoutIdentity(Record):
    """The two values by which a stored decision names a checkout."""

    checkout: str
    worktree: str | None

    def is_subject_of(self, work: DecidedWork, *, is_rejected: bool) -> bool:
        """Only a rejection follows a worktree to a new place, since a copy must not get the original's acceptance."""
        if work.checkout == self.checkout:
            return True
        return is_rejected and work.worktree is not None and work.worktree == self.worktree


def read_identity(git_folder: str) -> CheckoutIdentity:
    """Raises OSError."""
    return CheckoutIdentity(identify_checkout(git_folder), read_folder_id(git_folder))


def find_decision(decisions: Iterable[Decision], git_folder: str) -> Decision | None:
    """Return the latest decision about a checkout. Several tasks may have worked there. Raises OSError."""
    identity = read_identity(git_folder)
    own = (
        decision
        for decision in decisions
        if decision.work and identity.is_subject_of(decision.work, is_rejected=bool(decision.rejected_version))
    )
    return max(own, key=lambda decision: decision.decided_at, default=None)


def find_decision_before_restore(decisions: Iterable[Decision], checkout: Checkout) -> Decision | None:
    """Return the latest decision about a worktree of this repository that had the checkout's id."""
    worktree = read_folder_id(checkout.git_folder)
    if worktree is None:
        return None
    repository = identify_repository(checkout.common)
    earlier = (
        decision
        for decision in decisions
        if decision.work and (decision.work.repository, decision.work.worktree) == (repository, worktree)
    )
    return max(earlier, key=lambda decision: decision.decided_at, default=None)


def describe_work(snapshot: GitSnapshot, *, is_rejected: bool) -> DecidedWork:
    """Return what to store with a decision about these files. Raises SotError or OSError."""
    checkout = snapshot.work_tree
    work = DecidedWork(
        repository=identify_repository(checkout.common),
        checkout=identify_checkout(checkout.git_folder),
        branch=sanitize_line(checkout.branch or base_branch.find_branch_under_operation(checkout.git_folder)),
    )
    if is_task_branch(checkout, work.branch):
        work = work.replace(worktree=ensure_folder_id(checkout.git_folder))
    if not is_rejected:
        return work.replace(tree=snapshot.tree, fork=snapshot.fork)
    return work.replace(commits=_list_own_commits(checkout, work.branch))


def is_acceptance_used_up(environ: Mapping[str, str], decision: Decision, snapshot: GitSnapshot) -> bool:
    """Return whether a checkout's changed files are new work, and not another version of the accepted work.

    They are once the accepted work has landed, and in a shared checkout, which goes on to hold other work.
    """
    checkout = snapshot.work_tree
    if not is_task_branch(checkout, checkout.branch):
        return True
    work = decision.work
    if not (work and work.tree and work.fork):
        return False
    try:
        with closing(ReviewDiffReader(environ, writes=False)) as reader:
            return reader.does_base_contain(snapshot, work.fork, work.tree)
    except SotError, OSError:
        return False


def _list_own_commits(checkout: Checkout, branch: str) -> tuple[str, ...]:
    """List each unmerged form of a task's work that another branch may have started from."""
    reader = GitReader(checkout.top)
    tip = refs.read_branch_refs(reader, branch).commit if branch else checkout.head
    if not tip:
        return ()
    snapshots = stacked.list_superseded_snapshots(checkout.top, branch, ())
    if not (is_task_branch(checkout, branch) and checkout.base):
        # The commits of a shared branch are not the task's. Only what is uncommitted there can be.
        return tuple(commit for commit in snapshots if reader.read_output_text("rev-parse", f"{commit}^") == tip)

    comparison = landed.compare_commit_with_target_branch(reader, checkout.base, tip, branch, dropped=checkout.dropped)
    makers = refs.read_branches_by_commit(reader) | dict(comparison.snapshots)
    # The agent may have merged another task's branch, whose work is not rejected with it.
    current = [commit for commit in comparison.unmerged if makers.get(commit, branch) == branch]
    made_here = (commit for commit, maker in makers.items() if maker == branch and commit not in current)
    rewritten = [
        commit
        for commit in made_here
        if not refs.is_ancestor(reader, commit, tip) and not refs.is_ancestor(reader, commit, checkout.base_ref)
    ]
    return (*current, *rewritten, *snapshots)


def is_task_branch(checkout: Checkout, branch: str) -> bool:
    """Return whether a branch exists for one task, unlike that of the main checkout or one such as `develop`."""
    return checkout.git_folder != checkout.common and not base_branch.is_long_lived(branch)
