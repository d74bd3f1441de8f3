"""Builds merges one after the other in the scratch worktree, and checks their results there."""

from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from typing import Self

from sot_tui.base.errors import RefusedError
from sot_tui.git import runner
from sot_tui.git.checks.results import NO_TESTS, PassEvidence
from sot_tui.git.merges import dry_run, hooks, inspection, locking, passed_trees, prompts, relocking, uncommitted
from sot_tui.git.merges.build import (
    BuiltMergeCommit,
    MergeCommitBuilder,
    is_plain_fast_forward,
    list_hooks_of_build,
    raise_if_unfit,
)
from sot_tui.git.merges.checking import ScratchCommands, StepOutcome
from sot_tui.git.merges.context import (
    CommandExitAndOutput,
    MergeContext,
    MergeFailureReason,
    MergeStage,
    MergeStoppedError,
)
from sot_tui.git.merges.scratch import ScratchWorktree
from sot_tui.git.merges.vetting import hook_runner, hook_verdict
from sot_tui.git.merges.vetting.hook_runner import build_commit_refused_error
from sot_tui.git.merges.vetting.hook_verdict import HookEdits, WholeChange
from sot_tui.git.worktrees import join_names_with_limit
lazy from sot_tui.git.merges.plan import MergeOptions, MergePlan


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
        self._judged_messages: set[str] = set()
        """The commits that were made here, whose messages the `commit-msg` hook need not see again."""

    def __enter__(self) -> Self:
        """Return the bench. Nothing is checked out until it is needed."""
        return self

    def __exit__(self, *_: object) -> None:
        """Run the teardown."""
        self._close()

    def build(self, plan: MergePlan, options: MergeOptions, base: tuple[str, str] | None) -> BuiltMergeCommit:
        """Build a plan's commit. `base` is as in `ScratchCommands`."""
        if is_plain_fast_forward(plan, options):
            return BuiltMergeCommit(plan.source.head, plan.result.tree, plan.changes)
        self._context.begin_stage(MergeStage.BUILDING)
        with self._closing_on_failure():
            return self._build(plan, options, base)

    def _build(self, plan: MergePlan, options: MergeOptions, base: tuple[str, str] | None) -> BuiltMergeCommit:
        """Check out the plan's start, regenerate lock files, prepare what the hooks need, and let git build."""
        scratch, commands = self._check_out(plan)
        hook_names = list_hooks_of_build(plan, options)
        if plan.result.lock_files:
            plan = relocking.regenerate_lock_files(self._context, scratch, options.method)
            scratch.plan = plan
        if hook_names and self._set_up_tree is None:
            self._set_up_for_hooks(scratch, commands, plan.result.tree, base)
        if any(change.mode == change.old_mode == inspection.SUBMODULE_MODE for change in plan.changes):
            scratch.check_out_submodules()  # git looks into a submodule to merge two of its commits
            if self._set_up_tree:
                self._set_up_tree = ""
        is_untouched = not (hook_names or plan.result.lock_files) and self._last_built == plan.commits.start
        built = MergeCommitBuilder(scratch, plan, options).build()
        self._last_built = built.commit if is_untouched else ""
        if hooks.COMMIT_MESSAGE in hook_names:
            self._judged_messages.add(built.commit)
        return built

    def commit_files(self, plan: MergePlan, options: MergeOptions) -> str:
        """Return a commit of a plan's uncommitted files, which is on no branch yet."""
        source = plan.source
        hook_names = set(hooks.MESSAGE_HOOKS).intersection(plan.hooks_to_run(options))
        if not hook_names:
            try:
                return uncommitted.create_preview_commit(source, plan.uncommitted_files, options.commit_message)
            except RefusedError as error:
                outcome = CommandExitAndOutput(1, [error.message])
                raise build_commit_refused_error(plan, source.path, outcome, None) from error
        tree = uncommitted.write_tree(source.path, plan.uncommitted_files)
        with self._closing_on_failure():
            scratch, commands = self._check_out(plan)
            if self._set_up_tree is None:
                self._set_up_for_hooks(scratch, commands, tree, None)
            self._last_built = ""
            scratch.run_git_without_hooks("read-tree", "--reset", "-u", tree)
            scratch.move_head(source.branch, source.head)
            message = f"--file={scratch.write_message_file(options.commit_message)}"
            hook_runner.run_or_raise(scratch, hook_names, "commit", "--quiet", message)
            commit = scratch.read_git_output("rev-parse", "HEAD")
            scratch.copy_objects_to_repository(commit)
        self._judged_messages.add(commit)
        return commit

    def judge(self, plan: MergePlan, change: WholeChange, base: tuple[str, str] | None) -> HookEdits:
        """Let the target's hooks judge a change. A refusal is blamed on `plan`."""
        self._context.begin_stage(MergeStage.HOOKS)
        with self._closing_on_failure():
            scratch, commands = self._check_out(plan.replace(commits=plan.commits.replace(start=change.new)))
            scratch.plan = plan
            tree = scratch.read_git_output("rev-parse", "HEAD^{tree}")
            if self._set_up_tree != tree:
                self._set_up_for_hooks(scratch, commands, tree, base)
                self._context.begin_stage(MergeStage.HOOKS)
            self._last_built = ""
            judged = {*change.judged_messages, *self._judged_messages}
            return hook_verdict.judge_change(scratch, change.replace(judged_messages=judged))

    def find_refused_commit(self, plan: MergePlan, commits: Collection[str], old: str, new: str) -> str | None:
        """Return one of `commits` that `pre-commit` refuses, and whose fault the change from `old` to `new` hides."""
        for commit in hook_verdict.select_commits_with_withdrawn_lines(plan.source.path, commits, old, new):
            self._context.begin_stage(MergeStage.HOOKS)
            with self._closing_on_failure():
                if self._set_up_tree is None:
                    self._set_up_for_hooks(*self._check_out(plan), plan.result.tree, None)
                scratch, _ = self._check_out(plan.replace(commits=plan.commits.replace(start=commit)))
                self._last_built = ""
                if hook_verdict.refuses_commit(scratch, commit, plan.source.branch):
                    return commit
        return None

    def commit_edits(self, plan: MergePlan, change: WholeChange, edits: HookEdits, *, amends: bool) -> BuiltMergeCommit:
        """Commit what `judge` has just returned."""
        with self._closing_on_failure():
            scratch, _ = self._check_out(plan.replace(commits=plan.commits.replace(start=change.new)))
            scratch.plan = plan
            commit = hook_verdict.commit_edits(scratch, change, edits, amends=amends)
            raise_if_unfit(plan, commit)
            tree = scratch.read_git_output("rev-parse", "HEAD^{tree}")
        self._judged_messages.add(commit)
        return BuiltMergeCommit(commit, tree, inspection.list_changed_paths(plan.source.path, plan.onto, commit))

    def _set_up_for_hooks(
        self, scratch: ScratchWorktree, commands: ScratchCommands, tree: str, base: tuple[str, str] | None
    ) -> None:
        """Run the set-up on the files `tree`, or without one on the present files, so that hooks find their tools."""
        self._set_up_tree = ""
        if scratch.is_confined:  # the hooks have the user's rights, and the last check may have been of rejected work
            scratch.delete_untracked_files(keep_generated=False)
        if not scratch.plan.settings.setup:
            scratch.add_ignored_files_and_submodules()
            return
        scratch.run_git_without_hooks("read-tree", "--reset", "-u", tree or "HEAD")
        commands.set_up(base)
        scratch.run_git_without_hooks("reset", "--quiet", "--hard")
        self._context.begin_stage(MergeStage.BUILDING)
        self._set_up_tree = tree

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
                scratch, commands = self._check_out(plan.replace(commits=plan.commits.replace(start=commit)))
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
        _, commands = self._check_out(plan.replace(commits=plan.commits.replace(start=commit)))
        return commands.run_tests(swapped)

    def _check_out(self, plan: MergePlan) -> tuple[ScratchWorktree, ScratchCommands]:
        """Put the scratch worktree at a plan's start."""
        if self._open:
            self._open[0].continue_with(plan)
        else:
            scratch = ScratchWorktree(self._context, plan, self._plans)
            scratch.check_out_target_branch()
            self._open = (scratch, ScratchCommands(self._context, scratch))
            self._last_built = plan.commits.start
        return self._open

    @contextmanager
    def _closing_on_failure(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            self._close()
            raise

    def _close(self) -> None:
        opened = self._open
        self._open = None
        self._set_up_tree = None
        if opened:
            opened[1].close()


def judge_finished_commits(context: MergeContext, plan: MergePlan, change: WholeChange) -> None:
    """Let the hooks judge commits that leave as they are, so a hook's edit is a refusal. The caller holds the lock."""
    with Workbench(context) as bench:
        _judge_finished_commits(bench, plan, change)


def _judge_finished_commits(bench: Workbench, plan: MergePlan, change: WholeChange) -> None:
    edited = bench.judge(plan, change, None).names if change.hook_names else ()
    if edited:
        problem = f"The pre-commit hook rewrites {join_names_with_limit(edited, 3)}"
        prompt = prompts.build_failed_hook_prompt(plan, hooks.PRE_COMMIT, [problem])
        raise MergeStoppedError(
            MergeFailureReason.REJECTED, f"{problem}, so the commits cannot stay as they are", prompt
        )
    if hooks.PRE_COMMIT not in change.hook_names:
        return
    commits = runner.read_git(plan.source.path, "rev-list", f"{change.old}..{change.new}").split()
    unpublished = [commit for commit in commits if commit not in change.judged_messages]
    if refused := bench.find_refused_commit(plan, unpublished, change.old, change.new):
        message = f"The pre-commit hook refuses the earlier commit {refused[:10]}, which only a squash leaves out"
        prompt = prompts.build_replace_refused_commits_prompt(change.branch, change.old)
        raise MergeStoppedError(MergeFailureReason.REJECTED, message, prompt)


def try_branch_before_push(context: MergeContext, plan: MergePlan, change: WholeChange, *, runs_check: bool) -> None:
    """Run the hooks, the set-up and the check on a branch's own commit. Raises MergeStoppedError on failure."""
    commit = change.new
    on_branch = plan.replace(target=plan.source.branch, source=plan.source.replace(head=commit))
    with locking.lock_repository(context, plan.common), Workbench(context) as bench:
        _judge_finished_commits(bench, plan, change)
        if runs_check and plan.settings.check:
            tree = runner.read_git(plan.source.path, "rev-parse", f"{commit}^{{tree}}")
            evidence = bench.check(on_branch, commit, tree, (plan.target, plan.commits.fork))
            if evidence.has_no_tests:
                context.on_output(f"\n{NO_TESTS}\n".encode())
            if failure := evidence.first_failure:
                context.on_output(f"\nThe check passed only at its second run. First: {failure}\n".encode())


def check_predicted_result(context: MergeContext, plan: MergePlan) -> PassEvidence:
    """Run the set-up and the check on the tree that a plan predicts, without hooks. The caller holds the merge lock."""
    commit = plan.source.head
    base = plan.commits.start
    tree = plan.result.tree
    if runner.read_git(plan.source.path, "rev-parse", f"{commit}^{{tree}}") != tree:
        commit = dry_run.commit_tree(plan.source.path, tree, base, commit)
    with Workbench(context) as bench:
        return bench.check(plan, commit, tree, (plan.target, base))
