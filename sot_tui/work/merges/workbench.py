"""Builds merges one after the other in the scratch worktree, and checks their results there."""

from __future__ import annotations

from sot_tui.base.git.check import NO_TESTS
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work import git
from sot_tui.work.merges import dry_run, inspection, locking, passed_trees, relocking
from sot_tui.work.merges.build import BuiltMergeCommit, MergeCommitBuilder, is_plain_fast_forward
from sot_tui.work.merges.checking import ScratchCommands
from sot_tui.work.merges.context import MergeFailureReason, MergeStage, MergeStoppedError
from sot_tui.work.merges.scratch import ScratchWorktree

if TYPE_CHECKING:
    from collections.abc import Sequence
    from typing import Self

    from sot_tui.base.git.check import PassEvidence
    from sot_tui.work.merges.checking import StepOutcome
    from sot_tui.work.merges.context import MergeContext
    from sot_tui.work.merges.plan import MergeOptions, MergePlan


class Workbench:
    """Builds and checks merges in the scratch worktree, one after the other. Failures raise MergeStoppedError.

    Use it in a `with` statement, under the repository's merge lock. `plans` are all that will be built.

    The scratch worktree stays open from one build to the next, so the set-up that git's hooks need runs only once. A
    check or a failed build closes it.
    """

    def __init__(self, context: MergeContext, plans: Sequence[MergePlan] = ()) -> None:
        self._context = context
        self._plans = plans
        self._open: tuple[ScratchWorktree, ScratchCommands] | None = None
        self._set_up_tree: str | None = None
        """The tree on which the set-up last ran: None if it has not run, and "" if its result cannot be reused."""
        self._last_built = ""
        """The commit that is checked out there, if no hook or tool has had the chance to edit its files."""

    def __enter__(self) -> Self:
        """Return the bench. Nothing is checked out until it is needed."""
        return self

    def __exit__(self, *_: object) -> None:
        """Run the teardown."""
        self._close()

    def build(self, plan: MergePlan, options: MergeOptions, base: tuple[str, str] | None) -> BuiltMergeCommit:
        """Build a plan's commit. `base` is as in `ScratchCommands`.

        If a hook refuses the commit after an earlier task's set-up, the build is tried once more with a new set-up.
        """
        if is_plain_fast_forward(plan, options):
            return BuiltMergeCommit(plan.source.head, plan.result.tree, plan.changes)
        has_earlier_set_up = self._open is not None and bool(plan.settings.setup)
        try:
            return self._build(plan, options, base)
        except MergeStoppedError as stopped:
            self._close()
            if not (has_earlier_set_up and stopped.result.failure is MergeFailureReason.REJECTED):
                raise
        except BaseException:
            self._close()
            raise
        return self.build(plan, options, base)  # the hook may need what this branch adds to the set-up

    def _build(self, plan: MergePlan, options: MergeOptions, base: tuple[str, str] | None) -> BuiltMergeCommit:
        """Check out the plan's start, regenerate lock files, prepare what the hooks need, and let git build."""
        self._context.begin_stage(MergeStage.BUILDING)
        scratch, commands = self._check_out(plan)
        runs_hooks = bool(plan.hooks_to_run(options))
        if plan.result.lock_files:
            plan = relocking.regenerate_lock_files(self._context, scratch, options.method)
            scratch.plan = plan
        if runs_hooks and self._set_up_tree is None:
            self._set_up_for_hooks(scratch, commands, base)
        if any(change.mode == change.old_mode == inspection.SUBMODULE_MODE for change in plan.changes):
            scratch.check_out_submodules()  # git looks into a submodule to merge two of its commits
            if self._set_up_tree:
                self._set_up_tree = ""
        is_untouched = not (runs_hooks or plan.result.lock_files) and self._last_built == plan.commits.start
        built = MergeCommitBuilder(scratch, plan, options).build()
        self._last_built = built.commit if is_untouched else ""
        return built

    def _set_up_for_hooks(
        self, scratch: ScratchWorktree, commands: ScratchCommands, base: tuple[str, str] | None
    ) -> None:
        """Run the set-up on the files that the merge is predicted to produce, so that git hooks find their tools."""
        plan = scratch.plan
        self._set_up_tree = ""
        if scratch.is_confined:  # the hooks have the user's rights, and the last check may have been of rejected work
            scratch.delete_untracked_files(keep_generated=False)
        if not plan.settings.setup:
            scratch.add_ignored_files_and_submodules()
            return
        scratch.run_git_without_hooks("read-tree", "--reset", "-u", plan.result.tree or plan.commits.start)
        commands.set_up(base)
        scratch.run_git_without_hooks("reset", "--quiet", "--hard")
        self._context.begin_stage(MergeStage.BUILDING)
        self._set_up_tree = plan.result.tree

    def check(
        self, plan: MergePlan, commit: str, tree: str, base: tuple[str, str] | None, *, once: bool = False
    ) -> PassEvidence:
        """Run the set-up and the check on a commit, whose files are `tree`. A failure is blamed on `plan`.

        The checkout and the set-up of the last build are reused if they were for exactly these files.
        """
        began = self._context.home.clock.monotonic()
        try:
            is_open = self._open is not None
            if self._open and self._last_built == commit:
                scratch, commands = self._open
            else:
                scratch, commands = self._check_out(plan._replace(commits=plan.commits._replace(start=commit)))
                if is_open:
                    scratch.restore_files(keep_untracked=self._set_up_tree == tree)
            scratch.plan = plan
            if self._set_up_tree != tree:
                commands.set_up(base)
            start = (self._plans[0].target, self._plans[0].commits.start) if self._plans else None
            evidence = commands.check(base, once=once, start=start)
        finally:
            self._close()  # the check may have changed anything there
        passed_trees.record_duration(plan, self._context.home.clock.monotonic() - began)
        return evidence

    def run_tests(self, plan: MergePlan, tree: str, swapped: str = "") -> StepOutcome:
        """Try a tree that will not land, as in `ScratchCommands.run_tests`."""
        commit = dry_run.commit_tree(plan.source.path, tree, plan.commits.start)
        _, commands = self._check_out(plan._replace(commits=plan.commits._replace(start=commit)))
        return commands.run_tests(swapped)

    def _check_out(self, plan: MergePlan) -> tuple[ScratchWorktree, ScratchCommands]:
        """Put the scratch worktree at a plan's start. The open one is reused, unless the plan has other hooks."""
        if self._open and self._open[0].plan.hooks == plan.hooks:
            self._open[0].continue_with(plan)
        else:
            self._close()
            scratch = ScratchWorktree(self._context, plan, self._plans)
            scratch.check_out_target_branch()
            self._open = (scratch, ScratchCommands(self._context, scratch))
            self._last_built = plan.commits.start
        return self._open

    def _close(self) -> None:
        opened = self._open
        self._open = None
        self._set_up_tree = None
        if opened:
            opened[1].close()


def run_project_check_on_commit(context: MergeContext, plan: MergePlan, commit: str) -> None:
    """Run the project's set-up and check on one commit in the scratch worktree. Raises MergeStoppedError on failure."""
    if plan.settings.check:
        with locking.lock_repository(context, plan.common), Workbench(context) as bench:
            on_branch = plan._replace(target=plan.source.branch, source=plan.source._replace(head=commit))
            evidence = bench.check(on_branch, commit, "", (plan.target, plan.commits.fork))
            if evidence.has_no_tests:
                context.on_output(f"\n{NO_TESTS}\n".encode())
            if failure := evidence.first_failure:
                context.on_output(f"\nThe check passed only at its second run. First: {failure}\n".encode())


def check_predicted_result(context: MergeContext, plan: MergePlan) -> PassEvidence:
    """Run the set-up and the check on the tree that a plan predicts, without hooks. The caller holds the merge lock."""
    commit = plan.source.head
    base = plan.commits.start
    tree = plan.result.tree
    if git.read_output(plan.source.path, "rev-parse", f"{commit}^{{tree}}") != tree:
        commit = dry_run.commit_tree(plan.source.path, tree, base, commit)
    with Workbench(context) as bench:
        return bench.check(plan, commit, tree, (plan.target, base))
