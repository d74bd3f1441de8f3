"""Has the tasks of a landing judged together by the target's hooks, and finds the task that they refuse."""

from sot_tui.git.merges import hooks
from sot_tui.git.merges.blame import LandingChecks, find_first_failure
from sot_tui.git.merges.context import MergeFailureReason, MergeResult, MergeStoppedError
from sot_tui.git.merges.plan import SQUASH
from sot_tui.git.merges.vetting.hook_verdict import HookEdits, WholeChange
lazy from sot_tui.git.merges.moving import BuiltTask
lazy from sot_tui.git.merges.workbench import Workbench

_NO_TASKS_FAULT = frozenset({MergeFailureReason.CANCELLED, MergeFailureReason.PROJECT})


class LandingHooks:
    """Runs the hooks during one landing. They run once if they agree, and again only for a result that has changed."""

    def __init__(self, bench: Workbench, checks: LandingChecks) -> None:
        self._bench = bench
        self._checks = checks
        self._accepted: set[str] = set()
        """The results that the hooks have let pass as they are."""
        self.edits = HookEdits()
        """What a formatting hook has done to the last result that passed."""

    def find_culprit(self, chain: list[BuiltTask]) -> tuple[int, MergeResult] | None:
        """Return the index of the first task that the hooks refuse, with its failure. None if they refuse none."""
        failures: dict[int, MergeResult] = {}

        def passes(count: int) -> bool:
            try:
                self.edits = self._judge(chain[:count])
            except MergeStoppedError as stopped:
                if stopped.result.failure in _NO_TASKS_FAULT:
                    raise
                failures[count - 1] = stopped.result
                return False
            return True

        self.edits = HookEdits()
        culprit = find_first_failure(0, len(chain), passes)
        return None if culprit is None else (culprit, failures[culprit])

    def _judge(self, chain: list[BuiltTask]) -> HookEdits:
        changing = [task for task in chain if task.changes_target]
        change = _describe_change(changing) if changing else None
        if change is None or not change.hook_names or change.new in self._accepted:
            return HookEdits()
        plan = changing[-1].plan
        edits = self._bench.judge(plan, change, self._checks.get_base_to_try(changing, plan))
        if not edits.names:
            self._accepted.add(change.new)
        return edits

    def add_edits(self, chain: list[BuiltTask]) -> list[BuiltTask]:
        """Return a chain that has just passed, with `edits` as part of its last task. Raises MergeStoppedError."""
        if not self.edits.names:
            return chain
        changing = [task for task in chain if task.changes_target]
        last = changing[-1]
        amends = len(changing) == 1 and _is_plain_commit(last)
        built = self._bench.commit_edits(last.plan, _describe_change(changing), self.edits, amends=amends)
        index = chain.index(last)
        edited = last.replace(built=built.replace(used_rerere=last.built.used_rerere))
        # The tasks after it change nothing, and so stand at the same commit.
        idle = (
            task.replace(plan=task.plan.replace(onto=built.commit), built=task.built.replace(commit=built.commit))
            for task in chain[index + 1 :]
        )
        return [*chain[:index], edited, *idle]


def _is_plain_commit(task: BuiltTask) -> bool:
    """Return whether the landing has made the task's one commit from its files, as `git commit` would have."""
    return task.plan.is_in_place or task.plan.choose_method(task.options) == SQUASH


def _describe_change(tasks: list[BuiltTask]) -> WholeChange:
    first = tasks[0].plan
    names = {name for task in tasks for name in task.plan.hooks_to_run(task.options) if name in hooks.JUDGING_HOOKS}
    # Git would commit on the target only for a squash that the user has chosen, or in the target's own checkout.
    is_squashed_here = not first.for_request and any(task.options.method == SQUASH for task in tasks)
    branch = first.target if is_squashed_here else first.source.branch
    return WholeChange(first.commits.start, tasks[-1].built.commit, branch, names)
