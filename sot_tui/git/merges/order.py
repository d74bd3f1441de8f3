"""Plans the tasks of a landing, puts them in order, and forecasts which land together. No branch or file changes."""

import os
from collections.abc import Callable, Collection, Mapping, Sequence
lazy from concurrent.futures import ThreadPoolExecutor

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.records import Record
from sot_tui.git import repos, worktrees
from sot_tui.git.branches import stacked
from sot_tui.git.conflicts.changelog import is_changelog
from sot_tui.git.merges import dry_run, inspection, planning, wording
from sot_tui.git.merges.context import MergeFailureReason
from sot_tui.git.merges.pending.expectation import LandingForecast
lazy from sot_tui.git.merges.plan import MergeOptions, MergePlan


class SameBranchError(RefusedError):
    """An earlier task of the landing works in the same checkout."""


def plan_landing[Task](
    tasks: Sequence[Task], plan_task: Callable[[Task], MergePlan], get_name: Callable[[Task], str] | None = None
) -> tuple[list[tuple[Task, MergePlan]], list[tuple[Task, SotError]]]:
    """Plan the tasks in parallel. Return those with a plan in landing order, and the others with their errors.

    With `get_name`, only the first task of each checkout is planned, and the errors of the others name it.
    """
    with ThreadPoolExecutor(planning.PLANNING_THREADS) as pool:
        futures = [pool.submit(plan_task, task) for task in tasks]
    planned: list[tuple[Task, MergePlan]] = []
    refused: list[tuple[Task, SotError]] = []
    for task, future in zip(tasks, futures, strict=True):
        try:
            plan = future.result()
        except SotError as error:
            refused.append((task, error))
            continue
        twins = [other for other, other_plan in planned if other_plan.source.path == plan.source.path]
        if twins and get_name:
            refused.append((task, SameBranchError(f"It works on the same branch as {get_name(twins[0])}")))
        else:
            planned.append((task, plan))
    ordered = order_plans([plan for _, plan in planned])
    return [(planned[position][0], plan) for position, plan in ordered.items()], refused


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
                plan = plan.replace(clearance=plan.clearance.replace(predecessor=None))
                if plan.target == plan.own_base:
                    plan = _take_target_of(base, plan)
            ordered[position] = plan
        return ordered[position]

    for position in range(len(plans)):
        add_after_base(position, frozenset())
    return ordered


def _take_target_of(base: MergePlan, follower: MergePlan) -> MergePlan:
    if follower.if_committed:
        follower = follower.replace(if_committed=_take_target_of(base, follower.if_committed))
    return follower.replace(
        target=base.target, target_folder=base.target_folder, target_blocker=base.target_blocker, upstream=base.upstream
    )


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


class _TriedMerge(Record):
    """One task's merge on top of the tasks before it. It is the same for every method."""

    plan: MergePlan
    """The plan of the version that lands, with the result and the obstacles that it has there."""
    opponents: tuple[str, ...] = ()
    """What it conflicts with. The fields below are empty then."""
    commit: str = ""
    snapshots: tuple[str, ...] = ()
    """The snapshots that the merge replaces."""


class LandingForecaster:
    """Merges ordered plans one after the other in memory. Forecasts for other options reuse the merges they share.

    Uncommitted files count only in a plan that comes from `planning.foresee_refusals`.
    """

    def __init__(self, ordered: Mapping[str, MergePlan]) -> None:
        self._ordered = ordered
        self._tried: dict[tuple[str, ...], _TriedMerge] = {}

    def forecast(self, options_by_key: Mapping[str, MergeOptions]) -> dict[str, LandingForecast]:
        trials: dict[tuple[str, str], _Trial] = {}
        forecasts = {}
        # A landing commits the main checkout's files first.
        for key, plan in sorted(self._ordered.items(), key=lambda item: not item[1].is_in_place):
            trial = trials.setdefault((plan.common, plan.target), _Trial(plan.checkout, self._tried))
            try:
                forecast = trial.add(key, plan, options_by_key[key])
            except (SotError, OSError) as error:
                forecast = LandingForecast(untried=describe_error(error))
            forecasts[key] = forecast.replace(upstream=wording.describe_upstream(plan))
            if forecast.stays:
                trial.staying[plan.source.branch] = key
        return {key: forecasts[key] for key in self._ordered}


class _Trial:
    """Tries the merges into one target in memory, each on top of the one before, and judges them as a landing does.

    It keeps the commit reached so far, the snapshots that those merges replace, each merged task's head, and which
    tasks have changed each file, so that a conflict can be traced to them.
    """

    def __init__(self, checkout: str, tried: dict[tuple[str, ...], _TriedMerge]) -> None:
        """`checkout` is the user's. A follower's own plan has its predecessor's worktree in that place."""
        self.staying: dict[str, str] = {}
        """The key of each branch that will not land."""
        self._checkout = checkout
        self._tried = tried
        self._tip = ""
        self._fast_forwarded_to = ""
        """The last task's own commit, if the target is at that and not at a new one."""
        self._snapshots = list[str]()
        self._committed_in_place: set[str] = set()
        self._changed_by: dict[str, list[str]] = {}
        self._heads: dict[str, str] = {}

    def add(self, key: str, plan: MergePlan, options: MergeOptions) -> LandingForecast:
        """Try to merge a task, and return its forecast. Only a task that would land moves the trial on."""
        if plan.own_base in self.staying:
            return LandingForecast(follows=self.staying[plan.own_base])
        if not (plan.commit_subjects or plan.uncommitted_files or plan.commits.reverted):
            return LandingForecast(has_changes=False)
        plan = self._place_after_earlier_tasks(plan)
        blocker = wording.find_merge_blocker(plan, options)
        # A conflict with the target alone is not final: the trial merge below decides, on top of the earlier tasks.
        if blocker and (blocker.failure is not MergeFailureReason.CONFLICT or plan.commits.reverted):
            return LandingForecast(problem=blocker.message)
        if plan.will_commit_uncommitted_files(options) and not plan.if_committed:
            return LandingForecast(untried=plan.commit_trial_error or "its uncommitted files were not tried")
        tried = self._try_once(key, plan, options)
        result = tried.plan.result
        if not result.tree:
            return LandingForecast(result.conflicts, tried.opponents)
        # Whether it is behind depends on the method of the earlier tasks.
        judged = tried.plan.replace(commits=plan.get_version_to_land(options).commits)
        blocker = None if plan.is_in_place else wording.find_blocker_in_result(judged, options)
        if blocker:
            return LandingForecast(problem=blocker.message)
        self._move_on(key, plan, options, tried)
        return LandingForecast(
            changelogs=tuple(change.name for change in tried.plan.changes if is_changelog(change.name)),
            merged_changelogs=result.changelogs,
            relocking=tuple(wording.describe_relocking(lock.path, lock.command) for lock in result.lock_files),
        )

    def _place_after_earlier_tasks(self, plan: MergePlan) -> MergePlan:
        """Return the plan as it stands once the earlier tasks have landed, apart from its result."""
        if plan.if_committed:
            plan = plan.replace(if_committed=self._place_after_earlier_tasks(plan.if_committed))
        if self._is_borrowing(plan):
            plan = plan.replace(target_blocker="")
        if self._tip and not self._has_earlier_tasks(plan):
            plan = plan.replace(commits=plan.commits.replace(behind=plan.commits.behind + 1))
        return plan

    def _is_borrowing(self, plan: MergePlan) -> bool:
        """Return whether a task is built on uncommitted work that an earlier one commits, so that it need not wait."""
        return any(item in self._snapshots for item in (plan.commits.stacked_on, *dict(plan.commits.snapshots)))

    def _has_earlier_tasks(self, plan: MergePlan) -> bool:
        target = self._fast_forwarded_to
        return bool(target) and repos.is_known_ancestor(plan.checkout, target, plan.source.head)

    def _try_once(self, key: str, plan: MergePlan, options: MergeOptions) -> _TriedMerge:
        version = plan.get_version_to_land(options)
        identity = (key, self._tip, version.source.head)
        if identity not in self._tried:
            left_out = plan.unchosen_files if plan.will_commit_uncommitted_files(options) else plan.files_left_out
            self._tried[identity] = self._try(version, left_out)
        return self._tried[identity]

    def _try(self, plan: MergePlan, left_out: Collection[str]) -> _TriedMerge:
        top = plan.source.path
        head = plan.source.head
        onto = self._tip or plan.commits.start
        earlier = (*plan.commits.earlier_tips, *plan.work_tree.dropped, *self._snapshots)
        result = dry_run.compute_trial_merge(plan.checkout, onto, head, earlier)
        if not result.tree:
            return _TriedMerge(plan.replace(result=result), self._list_opponents(plan, head, result.conflicts))
        return _TriedMerge(
            self._inspect(plan, onto, result),
            commit=dry_run.commit_tree(top, result.tree, onto, head),
            snapshots=tuple(stacked.list_superseded_snapshots(top, plan.source.branch, left_out)),
        )

    def _inspect(self, plan: MergePlan, onto: str, result: dry_run.TrialMergeResult) -> MergePlan:
        """Return the plan with its result on the commit `onto`, and with the obstacles that it meets there."""
        top = plan.source.path
        changes = tuple(inspection.list_changed_paths(top, onto, result.tree))
        moved = plan.replace(result=result, changes=changes, commits=plan.commits.replace(start=onto))
        if self._tip:
            moved = moved.replace(replay_fault=planning.find_replay_fault(moved))
        has_same_paths = {change.name for change in changes} == {change.name for change in plan.changes}
        has_same_target = plan.target == plan.work_tree.base and not self._is_borrowing(plan)
        if plan.is_main_checkout and plan.target == plan.source.branch:  # no file is written
            return moved
        if has_same_paths and has_same_target:  # the plan has inspected just this
            return moved
        defects = inspection.find_merge_result_defects(top, self._checkout, onto, result.tree, changes)
        moved = moved.replace(defects=defects)
        if plan.target_blocker or plan.for_request:
            return moved
        written = [change for change in changes if change.name not in self._committed_in_place]
        return moved.replace(target_blocker=planning.find_obstacle_in_target(plan, written))

    def _move_on(self, key: str, plan: MergePlan, options: MergeOptions, tried: _TriedMerge) -> None:
        head = tried.plan.source.head
        self._heads[key] = head
        self._tip = tried.commit
        self._fast_forwarded_to = "" if plan.will_create_any_commit(options) else head
        self._snapshots += tried.snapshots
        if plan.is_in_place:
            self._committed_in_place.update(plan.uncommitted_files)
        for change in tried.plan.changes:
            self._changed_by.setdefault(change.name, []).append(key)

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
        is_inherited = any(repos.is_known_ancestor(plan.checkout, culprit, other) for culprit in culprits)
        if not is_inherited and files.intersection(dry_run.merge_as_git_does(plan.checkout, other, head).conflicts):
            opponents.append(key)
            culprits.append(other)
    return tuple(opponents or suspects)
