"""Checks the tasks of a landing together and, after a failure, finds the task at fault with few runs of the check.

A failure is repeated before halving begins, and again before a task is blamed. No task is blamed for a target that
fails alone. Each is then tried by itself, since it may be the repair.
"""

from collections.abc import Callable

from sot_tui.git.checks.output import pick_failure_line
from sot_tui.git.merges import dry_run, passed_trees
from sot_tui.git.merges.context import MergeContext, MergeFailureReason, MergeResult, MergeStoppedError
lazy from sot_tui.git.merges.moving import BuiltTask
lazy from sot_tui.git.merges.plan import MergePlan
lazy from sot_tui.git.merges.workbench import Workbench


def find_first_failure(passed_count: int, count: int, passes: Callable[[int], bool]) -> int | None:
    """Return the index of a task that fails on top of those before it, or None if all `count` pass together.

    The first `passed_count` tasks are known to pass. `passes(n)` checks the first n.
    """
    if passed_count == count or passes(count):
        return None
    while count - passed_count > 1:
        middle = (passed_count + count) // 2
        if passes(middle):
            passed_count = middle
        else:
            count = middle
    return passed_count


class FailingTargetError(MergeStoppedError):
    """The tasks in `chain` fail together, and so does their target without them."""

    def __init__(self, result: MergeResult, chain: list[BuiltTask]) -> None:
        super().__init__(MergeFailureReason.PROJECT, result.message)
        self.result = result
        self.chain = chain


class _CannotCombineError(Exception):
    """A task does not merge without some of those before it, so it cannot be checked without them."""


class LandingChecks:
    """Runs the check during one landing, and remembers each tree's outcome so that no run is wasted.

    `is_alone` says that the landing has only one task. `has_run` tells whether the check has really run, and
    `is_halving` whether a failure is being narrowed down.
    """

    def __init__(self, context: MergeContext, bench: Workbench, *, is_alone: bool) -> None:
        self._context = context
        self._bench = bench
        self._is_alone = is_alone
        self._errors: dict[str, MergeStoppedError | None] = {}
        """The outcome of each tree's check: its error, or None if it passed."""
        self._is_target_sound = False
        """The target alone, or something built on it, has passed during this landing. A stored pass may be outdated."""
        self.has_run = False
        self.is_halving = False
        self.first_failure = ""
        """What failed in a check that passed at its second run."""
        self._trees_without_tests: set[str] = set()

    def get_base_to_try(self, earlier: list[BuiltTask], plan: MergePlan) -> tuple[str, str] | None:
        """Return the name and commit of the target if a failure is to be tried on it alone, and otherwise None."""
        first = earlier[0].plan if earlier else plan
        return None if self._is_target_sound else (plan.target, first.commits.start)

    def has_found_no_tests(self, chain: list[BuiltTask]) -> bool:
        trees = [task.built.tree for task in chain if task.changes_target]
        return bool(trees) and trees[-1] in self._trees_without_tests

    def find_culprit(self, chain: list[BuiltTask], passed_count: int) -> tuple[int, MergeResult] | None:
        """Return the index of the first task at fault with its failure, or None if all pass together.

        The first `passed_count` tasks are known to pass. Raises FailingTargetError if the target fails alone.
        """

        def passes(count: int) -> bool:
            return self._passes(chain[:count], is_repeated=count == len(chain))

        try:
            culprit = find_first_failure(passed_count, len(chain), passes)
            # If it passes this time, the search goes on behind it.
            while culprit is not None and self._passes(chain[: culprit + 1], before_blaming=True):
                culprit = find_first_failure(culprit + 1, len(chain), passes)
            return None if culprit is None else (culprit, self._explain_failure(chain[:culprit], chain[culprit]))
        except MergeStoppedError as stopped:
            if stopped.result.failure is MergeFailureReason.PROJECT:
                raise FailingTargetError(stopped.result, chain) from stopped
            raise
        finally:
            self.is_halving = False

    def list_possible_repairs(self, chain: list[BuiltTask]) -> list[BuiltTask]:
        """Return the tasks that have not been checked by themselves on a failing target. The first one has."""
        return [task for task in chain if task.changes_target][1:]

    def repairs_target(self, chain: list[BuiltTask]) -> bool:
        """Return whether these tasks pass on a target that fails. A stored pass may be older than that failure."""
        if not (chain and chain[-1].changes_target):
            return False
        task = chain[-1]
        if task.built.tree not in self._errors:
            self._context.on_output(f"\nChecking whether {task.plan.source.branch} repairs the target\n".encode())
            self._check_built_task(task, None, once=True)
        self.is_halving = False
        return self._errors[task.built.tree] is None

    def _passes(self, chain: list[BuiltTask], *, is_repeated: bool = False, before_blaming: bool = False) -> bool:
        """Return whether the tasks pass together, running the check only if their tree's outcome is not known.

        With `is_repeated`, a failure gets a second run. With `before_blaming`, a known failure is run again, and is
        also tried on the target alone.
        """
        changing = [task for task in chain if task.changes_target]
        if not changing:
            return True
        last = changing[-1]
        tree = last.built.tree
        if not (last.options.check and last.plan.settings.check) or passed_trees.has_passed(last.plan, tree):
            return True
        # A single task's first check has already been repeated, and tried on the target.
        if tree not in self._errors or (before_blaming and not self._is_alone):
            if not self._is_alone:
                tasks = "tasks together" if len(changing) > 1 else "task"
                again = " once more" if before_blaming else ""
                self._context.on_output(f"\nChecking {len(changing)} {tasks}{again}\n".encode())
            base = self.get_base_to_try(changing, last.plan) if self._is_alone or before_blaming else None
            self._check_built_task(last, base, once=not is_repeated)
        return self._errors[tree] is None

    def _check_built_task(self, task: BuiltTask, base: tuple[str, str] | None, *, once: bool) -> None:
        """Run the check on a task's commit, and record the outcome. Raises if it is cancelled or `base` fails too."""
        tree = task.built.tree
        self.has_run = True
        try:
            evidence = self._bench.check(task.plan, task.built.commit, tree, base, once=once)
        except MergeStoppedError as stopped:
            reason = stopped.result.failure
            if reason is MergeFailureReason.CANCELLED or (base and reason is MergeFailureReason.PROJECT):
                raise
            self._errors[tree] = stopped
            self.is_halving = True
            if base:
                self._is_target_sound = True
            return
        if evidence.has_no_tests:
            self._trees_without_tests.add(tree)
        failure = evidence.first_failure
        # A tree that failed before and passes now has a flaky check, which the user is told about.
        earlier = self._errors.get(tree)
        if earlier:
            failure = pick_failure_line(earlier.result.output) or earlier.message
        self.first_failure = failure or self.first_failure
        self._errors[tree] = None
        self._is_target_sound = True

    def _explain_failure(self, before: list[BuiltTask], culprit: BuiltTask) -> MergeResult:
        """Return the culprit's failure, saying which of the tasks `before` it is involved, if any is."""
        error = self._errors[culprit.built.tree]
        assert error is not None  # noqa: S101  (a culprit is a task whose check has failed)
        others = [task for task in before if task.changes_target]
        if not others:
            return error.result
        partner = self._find_partner(others, culprit)
        if partner is None:
            return error.result.replace(message=f"{error.message}. The tasks before it pass without it")
        pair = f"{culprit.plan.source.branch} and {partner.plan.source.branch}"
        message = f"{error.message}. {pair} fail together, and each passes without the other"
        return error.result.replace(message=message)

    def _find_partner(self, others: list[BuiltTask], culprit: BuiltTask) -> BuiltTask | None:
        """Return the first of `others` with which the culprit fails. None if it fails alone, or that is unknown."""
        commits = [others[0].plan.commits.start, *(task.built.commit for task in others)]

        def passes(count: int) -> bool:
            return count < len(others) and self._passes_on(commits[count], culprit)

        try:
            index = find_first_failure(0, len(others), passes) if passes(0) else None
        except _CannotCombineError:
            return None
        return None if index is None else others[index]

    def _passes_on(self, onto: str, task: BuiltTask) -> bool:
        """Check a task on an earlier commit of the landing. It is merged in memory, since that result never lands."""
        plan = task.plan
        result = dry_run.compute_trial_merge(plan.checkout, onto, plan.source.head, plan.work_tree.dropped)
        if not result.tree or result.lock_files:
            raise _CannotCombineError
        if passed_trees.has_passed(plan, result.tree):
            return True
        self._context.on_output(f"\nChecking {plan.source.branch} with fewer of the others\n".encode())
        commit = dry_run.commit_tree(plan.source.path, result.tree, onto, plan.source.head)
        try:
            self._bench.check(plan, commit, result.tree, None, once=True)
        except MergeStoppedError as stopped:
            if stopped.result.failure is MergeFailureReason.CANCELLED:
                raise
            return False
        return True
