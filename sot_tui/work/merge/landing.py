"""Lands tasks together: builds each merge on the one before, checks the result once, and moves the target once.

`sot-tui merge` and the merge queue both call `land_tasks`, and differ only in where the plans come from. If the check
fails, halving finds the first task at fault, and the others are built and checked again without it. The target moves to
exactly a commit that was checked, and only if it has not moved since that commit was built.
"""

from __future__ import annotations

from sot_tui.base.errors import SotError, describe_error
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work import git
from sot_tui.work.branches import landed, stacked
from sot_tui.work.checks.output import pick_failure_line
from sot_tui.work.merge import locking, moving, passed_trees, plan as plans, steps, uncommitted, wording
from sot_tui.work.merge.build import BuiltMergeCommit
from sot_tui.work.merge.context import MergeFailureReason, MergeResult, MergeStage, MergeStoppedError
from sot_tui.work.merge.moving import BuiltTask
from sot_tui.work.merge.records import log_merge_event
from sot_tui.work.merge.workbench import Workbench

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from sot_tui.work.merge.context import MergeContext
    from sot_tui.work.merge.plan import MergeOptions, MergePlan

_STOPS_ALL = frozenset({MergeFailureReason.CANCELLED, MergeFailureReason.PROJECT})


class MergeTask(NamedTuple):
    plan: MergePlan
    options: MergeOptions
    commit_count: int
    """How many commits the user was shown, which is the most that may land."""


def land_tasks(context: MergeContext, tasks: Sequence[MergeTask], builds: int = 1) -> list[MergeResult]:
    """Carry out the plans that the user was shown, and return each one's result. Followers come after their bases.

    If a target moves during the check, its landing starts again, up to `builds` times in all. Failures are returned.
    """
    return _run_for_each_target(tasks, lambda group: _Landing(context, group).land(builds))


def rehearse_tasks(
    context: MergeContext, tasks: Sequence[MergeTask], *, run_commands: bool = True
) -> list[MergeResult]:
    """Build and check as `land_tasks` does, but change none of the user's branches or files.

    Without `run_commands`, none of the project's commands runs, nor do hooks that may depend on its set-up.
    """
    return _run_for_each_target(tasks, lambda group: _Landing(context, group).rehearse(run_commands=run_commands))


def _run_for_each_target(
    tasks: Sequence[MergeTask], run: Callable[[list[MergeTask]], list[MergeResult]]
) -> list[MergeResult]:
    groups: dict[tuple[bool, str, str], list[int]] = {}
    for position, (plan, _, _) in enumerate(tasks):
        groups.setdefault((plan.is_in_place, plan.common, plan.target), []).append(position)
    results: dict[int, MergeResult] = {}
    for key in sorted(groups, key=lambda key: not key[0]):  # others may be stacked on the main checkout's files
        results.update(zip(groups[key], run([tasks[position] for position in groups[key]]), strict=True))
    return [results[position] for position in range(len(tasks))]


def find_first_failure(good: int, count: int, passes: Callable[[int], bool]) -> int | None:
    """Return the index of a task that fails on top of those before it, or None if all `count` pass together.

    The first `good` tasks are known to pass. `passes(n)` checks the first n.
    """
    if good == count or passes(count):
        return None
    while count - good > 1:
        middle = (good + count) // 2
        good, count = (middle, count) if passes(middle) else (good, middle)
    return good


def describe_failure(error: Exception) -> MergeResult:
    if isinstance(error, MergeStoppedError):
        return error.result
    return MergeResult(ok=False, message=describe_error(error), failure=MergeFailureReason.ERROR)


class _Landing:
    """The tasks of one repository that have the same target."""

    def __init__(self, context: MergeContext, tasks: list[MergeTask]) -> None:
        self._context, self._tasks, self._first = context, tasks, tasks[0].plan
        self._heads = [task.plan for task in tasks]
        """For each task, a plan with the commit that its branch should be at."""
        self._failures: dict[int, MergeResult] = {}
        self._check_errors: dict[str, MergeStoppedError | None] = {}
        """The outcome of each tree's check."""
        self._first_failure = ""
        """What failed in a check that passed at its second run."""
        self._is_rehearsal, self._runs_commands = False, True
        self._is_halving = self._has_run_check = self._has_tried_base = False
        self._bench = Workbench(context._replace(on_stage=self._report_stage), list(self._heads))

    def land(self, builds: int) -> list[MergeResult]:
        context, first, results = self._context, self._first, {}
        try:
            with locking.lock_repository(context, first.common, first.target_folder):
                old, chain = self._build_until_current(builds)
                if chain:
                    moving.move_target(context, chain, old)
                results = {task.position: self._announce(task, old, chain[-1].built.commit) for task in chain}
                if self._failures:  # all tasks share the stage, and those that stay are not cleaned up
                    context = context._replace(on_stage=lambda _: None)
                for position, plan, options, *_ in () if first.is_in_place else chain:
                    removal = steps.clean_up_after_merge(context, plan, options, chain[-1].built.commit)
                    message = ". ".join(filter(None, (results[position].message, removal)))
                    results[position] = results[position]._replace(message=message)
        except (SotError, OSError) as error:
            self._fail_the_rest(error)
        for position, failure in self._failures.items():
            text = f"{self._heads[position].source.branch} was not merged into {first.target}: {failure.message}"
            log_merge_event(context, first.repo.project_path, text, good=False)
        return [results.get(position) or self._failures[position] for position in range(len(self._tasks))]

    def rehearse(self, *, run_commands: bool) -> list[MergeResult]:
        self._is_rehearsal, self._runs_commands, success = True, run_commands, MergeResult(ok=True, message="")
        try:
            with locking.lock_repository(self._context, self._first.common, self._first.target_folder):
                old, chain = self._build_until_current(1)
                if chain:
                    moving.inspect_target(self._context, chain, old)
                    success = success._replace(commit=chain[-1].built.commit)
        except (SotError, OSError) as error:
            self._fail_the_rest(error)
        return [self._failures.get(position, success) for position in range(len(self._tasks))]

    def _fail_the_rest(self, error: Exception) -> None:
        self._failures = dict.fromkeys(range(len(self._tasks)), describe_failure(error)) | self._failures

    def _report_stage(self, stage: MergeStage) -> None:
        self._context.on_stage(MergeStage.HALVING if self._is_halving and stage is not MergeStage.BASE else stage)

    def _announce(self, task: BuiltTask, old: str, new: str) -> MergeResult:
        _, plan, options, built, *_ = task
        summary = wording.format_merge_title(plan, options, done=True)
        if not task.changes_target:
            has_them = f"{plan.target} already has the changes of {plan.source.branch}"
            commit = new * (task.has_own_work and new != old)
            return MergeResult(ok=True, message=has_them if task.has_own_work else summary, commit=commit)
        summary += ", with recorded conflict resolutions" * built.used_rerere
        summary += ", already checked" * bool(options.check and plan.settings.check and not self._has_run_check)
        skipped = "".join(f", skipping {step}" for step in wording.list_checks_disabled_by_options(plan, options))
        log_merge_event(
            self._context, plan.repo.project_path, f"{summary} ({old[:12]}..{new[:12]}){skipped}", good=True
        )
        if self._first_failure:
            summary += f". The check passed only at its second run. First: {self._first_failure}"
        return MergeResult(ok=True, message=summary, commit=new, previous_commit=old)

    # -- building ------------------------------------------------------------------------------------------------------

    def _build_until_current(self, builds: int) -> tuple[str, list[BuiltTask]]:
        """Return the target's commit, and the tasks that pass together on it."""
        first = self._first
        while True:
            old = plans.read_branch_tip(first.checkout, first.target)
            with self._bench:
                chain = self._build_and_check(self._choose_start(old))
            is_intact = all([self._is_unchanged(task.position) for task in chain])  # noqa: C419  (notes each failure)
            if plans.read_branch_tip(first.checkout, first.target) != old:
                if (builds := builds - 1) < 1:
                    message = f"{first.target} has moved meanwhile, so the result is out of date. Merge again"
                    raise MergeStoppedError(MergeFailureReason.TARGET_MOVED, message)
            elif is_intact:
                return old, chain

    def _choose_start(self, old: str) -> str:
        """Return the target's commit, or the newest one of its remote copy that a task is built on."""
        starts = {plan.commits.start for plan in self._heads if plan.onto == old} - {old}
        if not starts or len(self._tasks) == 1:
            return old
        newest = git.read_output(self._first.checkout, "merge-base", "--independent", *starts).split()
        return old if newest[1:] else newest[0]

    def _is_unchanged(self, position: int) -> bool:
        try:
            steps.raise_if_source_changed(self._heads[position])
        except MergeStoppedError as stopped:
            self._failures[position] = stopped.result
            return False
        return True

    def _build_and_check(self, start: str) -> list[BuiltTask]:
        chain, next_position = list[BuiltTask](), 0
        while True:
            good = len(chain)
            for position in range(next_position, len(self._tasks)):
                chain.extend(self._try_building(position, chain, start))
            culprit = find_first_failure(good, len(chain), lambda count: self._passes(chain[:count]))
            while culprit is not None and self._passes(chain[: culprit + 1], before_blaming=True):
                culprit = find_first_failure(culprit + 1, len(chain), lambda count: self._passes(chain[:count]))
            self._is_halving = False
            if culprit is None:
                return chain
            failure = describe_failure(self._check_errors[chain[culprit].built.tree] or SotError(""))
            if any(task.changes_target for task in chain[:culprit]):
                failure = failure._replace(message=f"{failure.message}. The tasks before it pass without it")
            self._failures[chain[culprit].position], next_position = failure, chain[culprit].position + 1
            del chain[culprit:]

    def _try_building(self, position: int, chain: list[BuiltTask], start: str) -> list[BuiltTask]:
        self._failures.pop(position, None)  # it may have conflicted with a task that has failed since
        own_base = self._tasks[position].plan.own_base
        if any(self._heads[other].source.branch == own_base for other in self._failures if other < position):
            message = f"It follows {own_base}, which did not land"
            self._failures[position] = MergeResult(
                ok=False, message=message, failure=MergeFailureReason.BLOCKED, follows=own_base
            )
        elif self._is_unchanged(position):
            try:
                return [self._build(position, chain, chain[-1].built.commit if chain else start)]
            except (SotError, OSError) as error:
                if (failure := describe_failure(error)).failure in _STOPS_ALL:
                    raise
                self._failures[position] = failure
        return []

    def _build(self, position: int, chain: list[BuiltTask], onto: str) -> BuiltTask:
        context, (shown, options, commit_count) = self._context, self._tasks[position]
        replaced = {commit for task in chain for commit in task.replaced}
        plan = steps.update_plan(context, shown, onto, replaced, repair=not self._is_rehearsal)
        if len(plan.commit_subjects) > commit_count:
            message = f"{plan.source.branch} would now bring commits that were not in the plan. Look again"
            raise MergeStoppedError(MergeFailureReason.BRANCH_CHANGED, message)
        steps.raise_if_merge_is_blocked(plan, options)
        if plan.is_in_place:
            plan = moving.predict_commit(plan)
        elif plan.will_commit_uncommitted_files(options):
            plan = self._commit_files(position, plan, replaced)
            steps.raise_if_merge_is_blocked(plan, options)
        if not self._runs_commands:
            options, result = options._replace(check=False), plan.result._replace(lock_files=())
            plan = plan._replace(hooks=(), result=result) if plan.settings.setup else plan
        built = BuiltMergeCommit(plan.onto, "", ())
        if plan.commit_subjects or plan.is_in_place:
            built = self._bench.build(plan, options, self._get_base_to_try(chain, plan))
        copied = plan.commits.own[-landed.MAX_COMPARED_COMMITS :]
        is_copy = plan.choose_method(options) == plans.SQUASH or plan.replays_commits(options)
        snapshots = stacked.list_superseded_snapshots(plan.source.path, plan.source.branch, plan.files_left_out)
        stands_for = (*snapshots, *(commit.id for commit in copied if is_copy and built.commit != plan.source.head))
        return BuiltTask(position, plan, options, built, stands_for, self._tasks[position].commit_count > 0)

    def _commit_files(self, position: int, plan: MergePlan, replaced: set[str]) -> MergePlan:
        _, options, commit_count = self._tasks[position]
        if self._is_rehearsal:
            tip = uncommitted.create_preview_commit(plan.source, plan.uncommitted_files, options.commit_message)
            return steps.replan_with_commit(self._context, plan, tip, replaced)
        tip = steps.commit_uncommitted_files(self._context, plan, options)
        self._heads[position] = plan = steps.replan_with_commit(self._context, plan, tip, replaced)
        self._tasks[position] = MergeTask(plan, options, commit_count + 1)
        return plan

    # -- checking ------------------------------------------------------------------------------------------------------

    def _get_base_to_try(self, earlier: list[BuiltTask], plan: MergePlan) -> tuple[str, str] | None:
        """The target alone is tried only before the first task is blamed, since others are blamed after a pass."""
        is_first = not self._has_tried_base and not any(task.changes_target for task in earlier)
        return (plan.target, plan.commits.start) if is_first else None

    def _passes(self, chain: list[BuiltTask], *, before_blaming: bool = False) -> bool:
        """Check the tasks together. Among several, only the failure that blames one gets a second run."""
        if not (changing := [task for task in chain if task.changes_target]):
            return True
        _, plan, options, (commit, tree, *_), *_ = changing[-1]
        if not (options.check and plan.settings.check) or passed_trees.has_passed(plan, tree):
            return True
        is_alone = len(self._tasks) == 1
        if tree not in self._check_errors or (before_blaming and not is_alone):
            base = self._get_base_to_try(changing[:-1], plan) if is_alone or before_blaming else None
            if not is_alone:
                tasks = f"{len(changing)} task{'s together' if changing[1:] else ''}"
                self._context.on_output(f"\nChecking {tasks}{' once more' * before_blaming}\n".encode())
            try:
                self._has_run_check = True
                failure = self._bench.check(plan, commit, tree, base, once=not is_alone).first_failure
                if earlier := self._check_errors.get(tree):
                    failure = pick_failure_line(earlier.result.output) or earlier.message
                self._first_failure, self._check_errors[tree] = failure or self._first_failure, None
            except MergeStoppedError as stopped:
                reason = stopped.result.failure
                if reason is MergeFailureReason.CANCELLED or (base and reason is MergeFailureReason.PROJECT):
                    raise
                self._check_errors[tree], self._is_halving = stopped, True
                self._has_tried_base |= bool(base)
        return self._check_errors[tree] is None
