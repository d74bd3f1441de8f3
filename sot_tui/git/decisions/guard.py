"""Says what the user's decisions allow a checkout to land. Every merge and every push of a task asks here.

Work without a decision may land. Accepted work lands only as it was accepted, and rejected work does not land at all.
"""

import os
from collections.abc import Collection

from sot_tui.base.errors import SotError, describe_error
from sot_tui.git import worktrees
from sot_tui.git.decisions import recording
from sot_tui.git.decisions.clearance import Clearance
from sot_tui.git.decisions.decision_file import DECISION_FILE
from sot_tui.git.decisions.rejected import RejectedWorkFinder
from sot_tui.git.reviews.objects import ReviewDiffReader
from sot_tui.git.reviews.values import DiffRange, ReviewedVersion
lazy from sot_tui.base.disk import Disk
lazy from sot_tui.git.changes import GitSnapshot
lazy from sot_tui.git.checkout import Checkout
lazy from sot_tui.git.decisions.values import Decision


def read_clearance(disk: Disk, checkout: Checkout, target: str, only: Collection[str] | None = None) -> Clearance:
    """Compare a checkout with the stored decisions. `only` names the files that land, if the others do not."""
    try:
        decisions = DECISION_FILE.load(disk, os.environ).values()
        rejection = _find_rejection(decisions, checkout, target)
        decision = recording.find_decision(decisions, checkout.git_folder)
        latest = decision or recording.find_decision_before_restore(decisions, checkout)
        if rejection or latest is None or not latest.accepted_version:
            return Clearance(rejection=rejection)
        clearance = _compare_with_acceptance(latest, checkout, only)
        # An agent can write a worktree's id, so an acceptance that only the id has found can refuse, but not allow.
        return clearance if decision else Clearance(late_change=clearance.late_change)
    except (SotError, OSError) as error:
        return Clearance(rejection=_describe_unknown(error))


def read_rejection(disk: Disk, checkout: Checkout, target: str) -> str | None:
    """Return only `Clearance.rejection`, for a landing that has already fixed the files that it takes."""
    try:
        return _find_rejection(DECISION_FILE.load(disk, os.environ).values(), checkout, target)
    except (SotError, OSError) as error:
        return _describe_unknown(error)


def _describe_unknown(error: Exception) -> str:
    return f"It is not known what you have accepted or rejected: {describe_error(error)}"


def _find_rejection(decisions: Collection[Decision], checkout: Checkout, target: str) -> str | None:
    if _is_rejected(recording.find_decision(decisions, checkout.git_folder), checkout):
        return f"{checkout.branch} was rejected. To land it after all, accept it in its changes or with sot-tui accept"
    finder = RejectedWorkFinder(checkout, decisions)
    carried = [work.branch for work, commits in finder.find_predecessors().items() if commits]
    if carried:
        names = worktrees.join_names_with_limit(carried, 3)
        return f"{checkout.branch} builds on {names}, which you rejected. Open its changes to move it off that work"
    if target != checkout.branch and finder.is_branch_rejected(target):
        return f"{checkout.branch} would be merged into {target}, which you rejected"
    return None


def _is_rejected(decision: Decision | None, checkout: Checkout) -> bool:
    if decision is None or not decision.rejected_version:
        return False
    if recording.is_task_branch(checkout, checkout.branch):
        return True
    # A shared checkout goes on to hold other work, so there the rejection ends with the files that it was about.
    return recording.take_snapshot(os.environ, checkout.top).require_version() == decision.rejected_version


def _compare_with_acceptance(decision: Decision, checkout: Checkout, only: Collection[str] | None) -> Clearance:
    reader = ReviewDiffReader(os.environ, writes=False)
    try:
        snapshot = reader.take_snapshot(checkout.top)
        if snapshot.require_version() == decision.accepted_version:
            base = snapshot.work_tree.base
            is_follower = base.startswith(worktrees.BRANCH_PREFIX)
            return Clearance(is_accepted=True, predecessor=(base, snapshot.fork) if is_follower else None)
        names = _list_late_changes(reader, snapshot, decision)
    finally:
        reader.close()
    if names and only is not None:
        names = [name for name in names if name in only]
        if not names:
            return Clearance(is_accepted=True)
    listed = f": {worktrees.join_names_with_limit(names, 10)}" if names else ""
    return Clearance(
        late_change=f"{checkout.branch} has changed since you accepted it{listed}. Accept it again, or undo that"
    )


def _list_late_changes(reader: ReviewDiffReader, snapshot: GitSnapshot, decision: Decision) -> list[str] | None:
    """Name the files that differ from the accepted ones. None if those are no longer stored."""
    work = decision.work
    if work is None or work.tree is None:
        return None
    try:
        if work.fork and recording.is_task_branch(snapshot.work_tree, work.branch):
            # What came from the base is not the task's change, but what the task has dropped of it is.
            news = reader.build_diff(snapshot, DiffRange.SINCE_SEEN, ReviewedVersion(work.tree, work.fork, work.branch))
            return [entry.file.path for entry in news.files]
        return [file.path for file in reader.list_changes_since(snapshot, work.tree)]
    except SotError:
        return None
