"""Puts the tasks of a landing in order, and forecasts which of them land together. No ref or file changes."""

from __future__ import annotations

import os

from sot_tui.base.errors import SotError, describe_error
from sot_tui.base.git.landing import LandingForecast
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work import changes, git, worktrees
from sot_tui.work.branches import stacked
from sot_tui.work.conflicts.changelog import is_changelog
from sot_tui.work.merges import dry_run, uncommitted, wording
from sot_tui.work.merges.context import MergeFailureReason
from sot_tui.work.merges.plan import MERGE, MergeOptions

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from sot_tui.work.merges.plan import MergePlan


def order_plans(plans: Sequence[MergePlan]) -> dict[int, MergePlan]:
    """Return the plans by their position, with each follower after its base. It gets the same target as that base."""
    owners = {(plan.common, plan.source.branch): position for position, plan in enumerate(plans)}
    ordered: dict[int, MergePlan] = {}

    def add_after_base(position: int, followers: frozenset[int]) -> MergePlan:
        if position not in ordered:
            plan = plans[position]
            owner = owners.get((plan.common, plan.own_base))
            if owner is not None and owner not in {position, *followers}:  # the bases may form a cycle
                base = add_after_base(owner, followers | {position})
                # The base lands first, by its own clearance, so this task does not bring its work.
                plan = plan._replace(clearance=plan.clearance._replace(predecessor=None))
                if plan.target == plan.own_base:
                    plan = plan._replace(
                        target=base.target,
                        target_folder=base.target_folder,
                        target_blocker=base.target_blocker,
                        upstream=base.upstream,
                    )
            ordered[position] = plan
        return ordered[position]

    for position in range(len(plans)):
        add_after_base(position, frozenset())
    return ordered


def is_left_behind(plan: MergePlan, ordered: Sequence[MergePlan], task_folders: Collection[str] | None = ()) -> bool:
    """Return whether a task follows one that is not among `ordered`, so that it would only be merged into that one.

    `task_folders` are those of all tasks, or None if they are unknown, so that any worktree may be a task's. Leave them
    out if the user has asked for this very merge, by naming the one worktree or the target.
    """
    if not plan.target.startswith(worktrees.BRANCH_PREFIX):
        return False
    if any(other.common == plan.common and other.target != plan.target for other in ordered):
        return True
    # With only followers in the landing, no other plan shows that their target is not the project's base.
    has_work = bool(plan.commit_subjects or plan.uncommitted_files) and not plan.is_in_place
    if task_folders is None:
        return has_work
    return has_work and any(is_target_in(plan, folder) for folder in task_folders)


def is_target_in(plan: MergePlan, folder: str) -> bool:
    """Return whether a plan's target is the branch of a worktree at `folder`."""
    is_worktree = plan.target.startswith(worktrees.BRANCH_PREFIX) and bool(plan.target_folder and folder)
    return is_worktree and os.path.realpath(folder) == os.path.realpath(plan.target_folder)


def describe_missing_base(plan: MergePlan, task_folders: Collection[str] | None) -> str:
    """Say why a task is left behind. `task_folders` are those that `is_left_behind` was given."""
    if task_folders is None:
        return f"It would be merged into {plan.target}, which may be a task's branch: tasks.json cannot be read"
    return f"It follows {plan.target}, which is not in this landing"


def forecast_landing(ordered: Mapping[str, MergePlan], *, commits_first: bool) -> dict[str, LandingForecast]:
    """Merge the plans one after the other in memory. `commits_first` includes the uncommitted files."""
    trials: dict[tuple[str, str], _Trial] = {}
    forecasts = {}
    for key, plan in ordered.items():
        trial = trials.setdefault((plan.common, plan.target), _Trial())
        try:
            forecasts[key] = trial.add(key, plan, commits_first=commits_first and bool(plan.uncommitted_files))
        except (SotError, OSError) as error:
            forecasts[key] = LandingForecast(untried=describe_error(error))
        forecasts[key] = forecasts[key]._replace(upstream=wording.describe_upstream(plan))
        if forecasts[key].stays:
            trial.staying[plan.source.branch] = key
    return forecasts


class _Trial:
    """Tries the merges into one target in memory, each on top of the one before.

    It keeps the commit reached so far, the snapshots that those merges replace, each merged task's head, and which
    tasks have changed each file, so that a conflict can be traced to them.
    """

    def __init__(self) -> None:
        self.staying: dict[str, str] = {}
        """The key of each branch that will not land."""
        self._tip = ""
        self._snapshots = list[str]()
        self._changed_by: dict[str, list[str]] = {}
        self._heads: dict[str, str] = {}

    def add(self, key: str, plan: MergePlan, *, commits_first: bool) -> LandingForecast:
        """Try to merge a task, and return its forecast. Only a task that merges cleanly moves the trial on."""
        top = plan.source.path
        head = plan.source.head
        if plan.own_base in self.staying:
            return LandingForecast(follows=self.staying[plan.own_base])
        if not (plan.commit_subjects or plan.commits.reverted or commits_first):
            return LandingForecast(has_changes=False)
        is_borrowing = any(item in self._snapshots for item in (plan.commits.stacked_on, *dict(plan.commits.snapshots)))
        # The uncommitted work that it is built on is no obstacle if an earlier task of this landing commits it.
        judged = plan._replace(target_blocker="") if is_borrowing else plan
        options = MergeOptions(MERGE, commit_message="Trial" if commits_first else "")
        blocker = wording.find_merge_blocker(judged, options)
        # A conflict with the target alone is not final: the trial merge below decides, on top of the earlier tasks.
        if blocker and (blocker.failure is not MergeFailureReason.CONFLICT or plan.commits.reverted):
            return LandingForecast(problem=blocker.message)
        if commits_first:
            paths = filter(os.path.lexists, (f"{top}/{name}" for name in plan.uncommitted_files))
            if any(os.lstat(path).st_size > changes.MAX_FILE_BYTES for path in paths):
                return LandingForecast(untried="an uncommitted file is too large")
            head = dry_run.commit_tree(top, uncommitted.write_tree(top, plan.uncommitted_files), head)
        onto = self._tip or plan.commits.start
        earlier = (*plan.commits.earlier_tips, *plan.work_tree.dropped, *self._snapshots)
        result = dry_run.compute_trial_merge(plan.checkout, onto, head, earlier)
        if not result.tree:
            return LandingForecast(result.conflicts, self._list_opponents(plan, head, result.conflicts))
        self._heads[key] = head
        self._tip = dry_run.commit_tree(top, result.tree, onto, head)
        left_out = plan.unchosen_files if commits_first else plan.files_left_out
        self._snapshots += stacked.list_superseded_snapshots(top, plan.source.branch, left_out)
        changed = git.list_changed_files(top, onto, result.tree)
        for path in changed:
            self._changed_by.setdefault(path, []).append(key)
        return LandingForecast(
            changelogs=tuple(filter(is_changelog, changed)),
            merged_changelogs=result.changelogs,
            relocking=tuple(wording.describe_relocking(lock.path, lock.command) for lock in result.lock_files),
        )

    def _list_opponents(self, plan: MergePlan, head: str, conflicts: Sequence[str]) -> tuple[str, ...]:
        suspects = {key: self._heads[key] for path in conflicts for key in self._changed_by.get(path, ())}
        return list_opponents(plan, plan.commits.start, head, conflicts, suspects)


def list_opponents(
    plan: MergePlan, start: str, head: str, conflicts: Sequence[str], suspects: Mapping[str, str]
) -> tuple[str, ...]:
    """Return the target and the earlier tasks that each conflict with `head`, or else all the suspects.

    `start` is the target's commit. `suspects` has the head of each earlier task that changes one of the files.
    """
    if not suspects:
        return (wording.name_start(plan),)
    earlier = (*plan.commits.earlier_tips, *plan.work_tree.dropped)
    alone = dry_run.compute_trial_merge(plan.checkout, start, head, earlier)
    files = set(conflicts) - set(alone.conflicts)
    opponents = [wording.name_start(plan)] if files != set(conflicts) else []
    culprits: list[str] = []
    for key, other in suspects.items() if files else ():
        # A follower has the work of the task below it, and with that its conflict.
        is_inherited = any(git.is_known_ancestor(plan.checkout, culprit, other) for culprit in culprits)
        if not is_inherited and files.intersection(dry_run.merge_as_git_does(plan.checkout, other, head).conflicts):
            opponents.append(key)
            culprits.append(other)
    return tuple(opponents or suspects)
