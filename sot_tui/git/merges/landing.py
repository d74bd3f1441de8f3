"""Lands tasks together: builds each merge on the one before, tries the result once, and moves the target once.

`sot-tui merge` and the merge queue both call `land_tasks`, and differ only in where the plans come from. The result is
tried by the target's hooks and by the check. If either fails, the first task at fault is found, and the others are
built and tried again without it. The target moves to exactly the commit that passed, unless it has moved meanwhile.
"""

import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress

from sot_tui.base.errors import SotError, describe_error
from sot_tui.base.records import Record
from sot_tui.git import repos, runner
from sot_tui.git.branches import landed, stacked
from sot_tui.git.checks.results import NO_TESTS
from sot_tui.git.merges import hooks, locking, moving, order, plan as plans, steps, uncommitted, wording
from sot_tui.git.merges.blame import FailingTargetError, LandingChecks
from sot_tui.git.merges.build import BuiltMergeCommit
from sot_tui.git.merges.context import MergeContext, MergeFailureReason, MergeResult, MergeStage, MergeStoppedError
from sot_tui.git.merges.moving import BuiltTask
from sot_tui.git.merges.pending import offering
from sot_tui.git.merges.plan import MergeOptions, MergePlan
from sot_tui.git.merges.records import log_merge_event
from sot_tui.git.merges.vetting.hook_blame import LandingHooks
from sot_tui.git.merges.workbench import Workbench
from sot_tui.git.outcomes import recording
from sot_tui.git.pulls.cache import PullRequestCache
from sot_tui.git.worktrees import join_names_with_limit

_STOPS_ALL = frozenset({MergeFailureReason.CANCELLED, MergeFailureReason.PROJECT})


class MergeTask(Record):
    """One branch to land: the plan that the user was shown, and the options that they chose."""

    plan: MergePlan
    options: MergeOptions
    commit_count: int
    """How many commits the user was shown, which is the most that may land."""


def land_tasks(context: MergeContext, tasks: Sequence[MergeTask], builds: int = 1) -> list[MergeResult]:
    """Carry out the plans that the user was shown, and return each one's result. Followers come after their bases.

    If a target moves during the check, its landing starts again, up to `builds` times in all. Failures are returned.
    """
    offered_targets: dict[str, str] = {}

    def land(group: list[MergeTask]) -> list[MergeResult]:
        plan = group[0].plan
        # A copy has one offer at a time, so a second would replace the first before home has seen it.
        if plan.home_machine and plan.common in offered_targets:
            message = (
                f"Its target is {plan.target}. Merge it once the work for {offered_targets[plan.common]} is fetched"
            )
            return [MergeResult(ok=False, message=message, failure=MergeFailureReason.BLOCKED)] * len(group)
        results = _Landing(context, group).land(builds)
        if any(result.is_offered for result in results):
            offered_targets[plan.common] = plan.target
        return results

    return _run_for_each_target(tasks, land)


def rehearse_tasks(
    context: MergeContext, tasks: Sequence[MergeTask], *, run_commands: bool = True
) -> list[MergeResult]:
    """Build and check as `land_tasks` does, but change none of the user's branches or files.

    Without `run_commands`, none of the project's commands runs, nor do hooks that may depend on its set-up.
    """
    return _run_for_each_target(tasks, lambda group: _Landing(context, group).rehearse(run_commands=run_commands))


def deliver_tasks(
    context: MergeContext, tasks: Sequence[MergeTask], deliver: Callable[[list[BuiltTask]], MergeResult]
) -> list[MergeResult]:
    """Build and check as `land_tasks` does, and pass those that succeed to `deliver` in place of moving the target."""
    return _run_for_each_target(tasks, lambda group: _Landing(context, group).deliver(deliver))


def _run_for_each_target(
    tasks: Sequence[MergeTask], run: Callable[[list[MergeTask]], list[MergeResult]]
) -> list[MergeResult]:
    """Call `run` once for each repository and target, and return the results in the order of `tasks`."""
    groups: dict[tuple[bool, str, str], list[int]] = {}
    for position, plan in enumerate(task.plan for task in tasks):
        groups.setdefault((plan.is_in_place, plan.common, plan.target), []).append(position)
    results: dict[int, MergeResult] = {}
    for key in sorted(groups, key=lambda key: not key[0]):  # others may be stacked on the main checkout's files
        results.update(zip(groups[key], run([tasks[position] for position in groups[key]]), strict=True))
    return [results[position] for position in range(len(tasks))]


def describe_failure(error: Exception) -> MergeResult:
    if isinstance(error, MergeStoppedError):
        return error.result
    return MergeResult(ok=False, message=describe_error(error), failure=MergeFailureReason.ERROR)


@contextmanager
def _naming_opponents(plan: MergePlan, chain: list[BuiltTask]) -> Iterator[None]:
    """Reword a conflict in the block if it is with tasks of the chain, which the plan takes for the target."""
    try:
        yield
    except MergeStoppedError as stopped:
        files = plan.result.conflicts
        if stopped.result.failure is not MergeFailureReason.CONFLICT or not (files and chain):
            raise
        changers = (task for task in chain if any(change.name in files for change in task.built.changes))
        suspects = {task.plan.source.branch: task.plan.source.head for task in changers}
        opponents = order.list_opponents(plan, chain[0].plan.commits.start, plan.source.head, files, suspects)
        if suspects.keys().isdisjoint(opponents):
            raise
        message = wording.describe_conflict(plan, files, opponents)
        if not plan.for_request:
            raise MergeStoppedError(MergeFailureReason.CONFLICT, message, stopped.result.fix_prompt) from stopped
        # The target will not have the other task, so merging the target would resolve nothing.
        advice = "To send both, open its changes and let it build on that work"
        raise MergeStoppedError(MergeFailureReason.CONFLICT, f"{message}. {advice}") from stopped


def _raise_if_blocked(plan: MergePlan, options: MergeOptions, chain: list[BuiltTask]) -> None:
    with _naming_opponents(plan, chain):
        steps.raise_if_merge_is_blocked(plan, options)


class _Landing:
    """One landing of the tasks of a repository that have the same target. An instance is used once.

    A task is identified by its position in `tasks`. The "chain" is the list of tasks that have been built so far, each
    on top of the one before. A task that drops out "stays", and its result is kept in `_failures`.
    """

    def __init__(self, context: MergeContext, tasks: list[MergeTask]) -> None:
        self._context = context
        self._tasks = tasks
        self._first = tasks[0].plan
        self._heads = [task.plan for task in tasks]
        """For each task, a plan with the commit that its branch should be at."""
        self._failures: dict[int, MergeResult] = {}
        self._before_commit: dict[int, tuple[MergeTask, str]] = {}
        """For each task whose files were committed: the task as it was, and the tree that its index had."""
        self._squashed_for_hook: set[int] = set()
        self._is_rehearsal = False
        self._runs_commands = True
        self._bench = Workbench(context.replace(on_stage=self._report_stage), list(self._heads))
        self._checks = LandingChecks(context, self._bench, is_alone=len(tasks) == 1)
        self._hooks = LandingHooks(self._bench, self._checks)

    def land(self, builds: int) -> list[MergeResult]:
        """Build and check the tasks, move the target, clean up, and return a result for each task."""
        context = self._context
        first = self._first
        results = {}
        try:
            with locking.lock_repository(context, first.common, first.target_folder):
                old, chain = self._build_until_current(builds)
                if chain:
                    self._report_staying_tasks()
                    results = self._offer(chain, old) or self._move_and_clean_up(chain, old)
                    if self._checks.has_found_no_tests(chain):
                        last = results[chain[-1].position]
                        results[chain[-1].position] = last.replace(message=f"{last.message}. {NO_TESTS}")
        except (SotError, OSError) as error:
            self._fail_the_rest(error)
        for position, failure in self._failures.items():
            text = f"{self._heads[position].source.branch} was not merged into {first.target}: {failure.message}"
            log_merge_event(context, first.repo.project_path, text, succeeded=False)
        return [results.get(position) or self._failures[position] for position in range(len(self._tasks))]

    def rehearse(self, *, run_commands: bool) -> list[MergeResult]:
        self._is_rehearsal = True
        self._runs_commands = run_commands
        success = MergeResult(ok=True, message="")
        try:
            with locking.lock_repository(self._context, self._first.common, self._first.target_folder):
                old, chain = self._build_until_current(1)
                if chain and not self._first.for_request:
                    moving.inspect_target(self._context, chain, old)
                    success = success.replace(commit=chain[-1].built.commit)
        except (SotError, OSError) as error:
            self._fail_the_rest(error)
        return [self._failures.get(position, success) for position in range(len(self._tasks))]

    def deliver(self, deliver: Callable[[list[BuiltTask]], MergeResult]) -> list[MergeResult]:
        results = {}
        try:
            with locking.lock_repository(self._context, self._first.common):
                _, chain = self._build_until_current(builds=2)
                if chain:
                    self._report_staying_tasks()
                    results = dict.fromkeys((task.position for task in chain), deliver(chain))
                    self._forget_returns(chain)
        except (SotError, OSError) as error:
            self._fail_the_rest(error)
        return [results.get(position) or self._failures[position] for position in range(len(self._tasks))]

    def _offer(self, chain: list[BuiltTask], old: str) -> dict[int, MergeResult]:
        """In a server's copy, keep the result for the project's own machine. Elsewhere do nothing, and return {}."""
        home = self._first.home_machine
        if home is None or self._first.is_in_place or not any(task.changes_target for task in chain):
            return {}
        return dict.fromkeys((task.position for task in chain), offering.offer_chain(self._context, chain, old, home))

    def _move_and_clean_up(self, chain: list[BuiltTask], old: str) -> dict[int, MergeResult]:
        new = chain[-1].built.commit
        moving.move_target(self._context, chain, old)
        self._record_outcomes(chain, old)
        self._forget_returns(chain)
        results = {task.position: self._announce(task, old, new) for task in chain}
        to_clean_up = [] if self._first.is_in_place else chain
        for task in to_clean_up:
            removal = steps.clean_up_after_merge(self._context, task.plan, task.options, new)
            message = ". ".join(filter(None, (results[task.position].message, removal)))
            results[task.position] = results[task.position].replace(message=message)
        if unpushed := self._describe_unpushed_commits(old, new):
            last = results[chain[-1].position]
            results[chain[-1].position] = last.replace(message=f"{last.message}. {unpushed}")
        return results

    def _record_outcomes(self, chain: list[BuiltTask], old: str) -> None:
        new = chain[-1].built.commit
        for task in chain:
            plan = task.plan
            if not plan.is_main_checkout and (task.has_own_work or task.is_cleared):
                landing = recording.Landing(
                    target=plan.target,
                    result=new,
                    has_moved_target=new != old,
                    has_work=task.has_own_work,
                    title=task.options.subject,
                    commits=task.own_commits,
                )
                with suppress(SotError, OSError):  # the landing stands, and git tells of it when it is next asked
                    recording.record_landing(plan.source.path, landing)

    def _forget_returns(self, chain: list[BuiltTask]) -> None:
        """Let no task of the chain still wait for the user because an earlier pull request came back without it."""
        folders = {task.plan.source.path for task in chain}
        with suppress(OSError):  # the landing stands, and the user's next decision has the same effect
            PullRequestCache(self._context.home, os.environ).forget_returned_tasks(self._first.common, folders)

    def _report_staying_tasks(self) -> None:
        staying = {self._heads[position].source.path: failure for position, failure in self._failures.items()}
        self._context.on_staying(staying)

    def _fail_the_rest(self, error: Exception) -> None:
        """Give the error to every task that has no failure of its own yet."""
        self._failures = dict.fromkeys(range(len(self._tasks)), describe_failure(error)) | self._failures

    def _report_stage(self, stage: MergeStage) -> None:
        is_halving = self._checks.is_halving and stage is not MergeStage.BASE
        self._context.on_stage(MergeStage.HALVING if is_halving else stage)

    def _announce(self, task: BuiltTask, old: str, new: str) -> MergeResult:
        """Log that a task has landed, and return its result. The target has moved from `old` to `new`."""
        plan = task.plan
        options = task.options
        summary = wording.format_merge_title(plan, options, done=True)
        if not task.changes_target:
            has_them = f"{plan.target} already has the changes of {plan.source.branch}"
            commit = new if (task.has_own_work or task.is_cleared) and new != old else ""
            return MergeResult(ok=True, message=has_them if task.has_own_work else summary, commit=commit)
        if task.built.used_rerere:
            summary += ", with recorded conflict resolutions"
        if options.check and plan.settings.check and not self._checks.has_run:
            summary += ", already checked"
        skipped = "".join(f", skipping {step}" for step in wording.list_checks_disabled_by_options(plan, options))
        log_merge_event(
            self._context, plan.repo.project_path, f"{summary} ({old[:12]}..{new[:12]}){skipped}", succeeded=True
        )
        if task.position in self._squashed_for_hook:
            summary += ". It was squashed, to leave out an earlier commit that your pre-commit hook refuses"
        edited = [change.name for change in task.built.changes if change.name in self._hooks.edits.names]
        if edited:
            summary += f". Your pre-commit hook edited {join_names_with_limit(edited, 3)}"
        if self._checks.first_failure:
            summary += f". The check passed only at its second run. First: {self._checks.first_failure}"
        return MergeResult(ok=True, message=summary, commit=new, previous_commit=old)

    def _describe_unpushed_commits(self, old: str, new: str) -> str:
        """Say that the target, which has moved from `old` to `new`, is ahead of its upstream. "" if it has none."""
        first = self._first
        if new == old or not first.upstream.commit:
            return ""
        ahead = runner.read_git_or_empty(first.repo.main.path, "rev-list", "--count", f"{first.upstream.commit}..{new}")
        return wording.describe_unpushed_commits(first, int(ahead)) if ahead not in {"", "0"} else ""

    # -- building ------------------------------------------------------------------------------------------------------

    def _build_until_current(self, builds: int) -> tuple[str, list[BuiltTask]]:
        """Return the target's commit, and the tasks that pass together on it.

        No lock stops the user or an agent from committing during a check. If the target has moved, the work is built
        again, up to `builds` times in all. If a task's branch has moved, the others are built again without it.
        """
        first = self._first
        while True:
            old = plans.read_branch_tip(first.checkout, first.target)
            with self._bench:
                chain = self._build_and_check(self._choose_start(old))
            is_intact = all([self._is_unchanged(task.position) for task in chain])  # noqa: C419  (notes each failure)
            if plans.read_branch_tip(first.checkout, first.target) != old:
                builds -= 1
                if builds < 1:
                    message = f"{first.target} has moved meanwhile, so the result is out of date. Try again"
                    raise MergeStoppedError(MergeFailureReason.TARGET_MOVED, message)
            elif is_intact:
                return old, chain

    def _choose_start(self, old: str) -> str:
        """Return the target's commit or its upstream's, or a newer one of a remote copy that a task is built on."""
        first = self._first
        if first.for_request:  # a commit that the target has gained or lost since the plan must not be published
            if first.onto != first.upstream.commit and not repos.is_known_ancestor(first.checkout, first.onto, old):
                message = f"{first.target} has been rewritten since you looked. Look again"
                raise MergeStoppedError(MergeFailureReason.TARGET_MOVED, message)
            return first.onto
        upstream = first.upstream.commit
        is_behind = first.upstream.is_newer and repos.is_known_ancestor(first.checkout, old, upstream)
        onto = upstream if is_behind else old
        starts = {plan.commits.start for plan in self._heads if plan.onto == onto} - {onto}
        if not starts or len(self._tasks) == 1:
            return onto
        newest = runner.read_git(first.checkout, "merge-base", "--independent", *starts).split()
        return onto if len(newest) > 1 else newest[0]

    def _is_unchanged(self, position: int) -> bool:
        """Return whether a task's branch is still as planned and not rejected. If not, record the task's failure."""
        try:
            steps.raise_if_source_changed(self._heads[position])
            steps.raise_if_rejected(self._context, self._heads[position])
        except MergeStoppedError as stopped:
            self._failures[position] = stopped.result
            return False
        return True

    def _build_and_check(self, start: str) -> list[BuiltTask]:
        """Return the chain of tasks that pass together on the commit `start`, dropping one culprit in each round."""
        positions = list(range(len(self._tasks)))
        try:
            return self._extend_chain([], positions, start)
        except FailingTargetError as failing:
            # Halving needs a start that passes, so a task that repairs the target has to go first.
            for candidate in self._checks.list_possible_repairs(failing.chain):
                first = self._list_with_predecessors(candidate.position)
                chain = list[BuiltTask]()
                for position in first:
                    chain.extend(self._try_building(position, chain, start))
                if self._checks.repairs_target(chain):
                    return self._extend_chain(chain, [item for item in positions if item not in first], start)
            raise

    def _extend_chain(self, chain: list[BuiltTask], waiting: list[int], start: str) -> list[BuiltTask]:
        """Add to a chain that passes those of the tasks `waiting` with which it still does."""
        positions = [*(task.position for task in chain), *waiting]
        checked_count = len(chain)
        while True:
            for position in waiting:
                chain.extend(self._try_building(position, chain, start))
            if blamed := self._hooks.find_culprit(chain):
                self._take_commit_back(chain[blamed[0]].position)
                checked_count = min(checked_count, blamed[0])
            else:
                edited = self._hooks.add_edits(chain)
                blamed = self._checks.find_culprit(edited, checked_count if edited is chain else 0)
                if blamed is None:
                    return edited
                checked_count = blamed[0]
            culprit, failure = blamed
            self._failures[chain[culprit].position] = failure
            # The later tasks were built on the culprit, so they are built again without it.
            waiting = positions[positions.index(chain[culprit].position) + 1 :]
            del chain[culprit:]

    def _take_commit_back(self, position: int) -> None:
        """Leave the files of a task that a hook has refused uncommitted, as `git commit` would."""
        if position in self._before_commit:
            committed = self._heads[position].source
            task, staged = self._before_commit.pop(position)
            without_hooks = hooks.list_options_without_hooks(committed.path)
            uncommitted.take_commit_back(committed, staged, task.plan.uncommitted_files, without_hooks)
            self._tasks[position] = task
            self._heads[position] = task.plan

    def _list_with_predecessors(self, position: int) -> list[int]:
        positions = [position]
        for earlier in reversed(range(position)):
            if self._heads[earlier].source.branch == self._heads[positions[0]].own_base:
                positions.insert(0, earlier)
        return positions

    def _try_building(self, position: int, chain: list[BuiltTask], start: str) -> list[BuiltTask]:
        """Build a task on top of the chain. Return a list with that task, or record its failure and return [].

        A failure that would hit every task, such as a cancellation, is raised instead.
        """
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
                failure = describe_failure(error)
                if failure.failure in _STOPS_ALL:
                    raise
                self._failures[position] = failure
        return []

    def _build(self, position: int, chain: list[BuiltTask], onto: str) -> BuiltTask:
        """Plan a task again for the commit `onto`, commit its files if asked to, and build its merge."""
        context = self._context
        task = self._tasks[position]
        shown, options, commit_count = task.plan, task.options, task.commit_count
        replaced = {commit for task in chain for commit in task.replaced}
        plan = steps.update_plan(context, shown, onto, replaced, repair=not self._is_rehearsal)
        if len(plan.commit_subjects) > commit_count:
            message = f"{plan.source.branch} would now bring commits that were not in the plan. Look again"
            raise MergeStoppedError(MergeFailureReason.BRANCH_CHANGED, message)
        _raise_if_blocked(plan, options, chain)
        if plan.is_in_place:
            plan = moving.predict_commit(plan)
        elif plan.will_commit_uncommitted_files(options):
            plan = self._commit_files(position, plan, replaced)
            _raise_if_blocked(plan, options, chain)
        if not self._runs_commands:
            options = options.replace(check=False)
            result = plan.result.replace(lock_files=())
            plan = plan.replace(hooks=(), result=result) if plan.settings.setup else plan
        if self._is_rehearsal and any(task.plan.is_sandboxed for task in self._tasks):
            plan = plan.replace(hooks=())  # only a landing that the user has confirmed gives that work their rights
        if self._has_refused_commit(plan, options):
            plan = plan.replace(commits=plan.commits.replace(has_private_history=True))
            self._squashed_for_hook.add(position)
            if options.method == plans.REBASE:  # its plan has not shown the task's subject
                options = options.replace(subject="")
        built = BuiltMergeCommit(plan.onto, "", ())
        if plan.commit_subjects or plan.is_in_place:
            with _naming_opponents(plan, chain):
                built = self._bench.build(plan, options, self._checks.get_base_to_try(chain, plan))
        # A squash or rebase lands copies. The originals are recorded, so that a follower does not land them again.
        copied = plan.commits.own[-landed.MAX_COMPARED_COMMITS :]
        is_copy = plan.choose_method(options) == plans.SQUASH or plan.replays_commits(options)
        snapshots = stacked.list_superseded_snapshots(plan.source.path, plan.source.branch, plan.files_left_out)
        stands_for = (*snapshots, *(commit.id for commit in copied if is_copy and built.commit != plan.source.head))
        has_own_work = self._tasks[position].commit_count > 0
        is_cleared = not has_own_work and built.commit == plan.onto and steps.clears_unchanged_task(plan, options)
        return BuiltTask(position, plan, options, built, stands_for, has_own_work, is_cleared)

    def _has_refused_commit(self, plan: MergePlan, options: MergeOptions) -> bool:
        """Return whether the method would land an earlier commit that the `pre-commit` hook refuses."""
        if plan.choose_method(options) == plans.SQUASH or hooks.PRE_COMMIT not in plan.hooks_to_run(options):
            return False
        commits = [commit.id for commit in plan.commits.own]
        return bool(self._bench.find_refused_commit(plan, commits, plan.commits.fork, plan.source.head))

    def _commit_files(self, position: int, plan: MergePlan, replaced: set[str]) -> MergePlan:
        """Commit a task's uncommitted files, and return its new plan. A rehearsal's commit is on no branch."""
        options, commit_count = self._tasks[position].options, self._tasks[position].commit_count
        if self._is_rehearsal:
            tip = uncommitted.create_preview_commit(plan.source, plan.uncommitted_files, options.commit_message)
            return steps.replan_with_commit(self._context, plan, tip, replaced)
        staged = runner.read_git_or_empty(plan.source.path, "write-tree") or plan.source.head
        tip = steps.commit_uncommitted_files(self._context, self._bench, plan, options)
        self._before_commit[position] = (self._tasks[position], staged)
        plan = steps.replan_with_commit(self._context, plan, tip, replaced)
        self._heads[position] = plan
        self._tasks[position] = MergeTask(plan, options, commit_count + 1)
        return plan
