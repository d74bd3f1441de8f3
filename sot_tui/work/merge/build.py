"""Builds a merge, squash or rebase in the scratch worktree, and runs the project's set-up and check commands on it."""

from __future__ import annotations

from contextlib import contextmanager

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work import git
from sot_tui.work.merge import hooks, inspection, locking, messages, passed_trees, prompts, wording
from sot_tui.work.merge.checking import ScratchCommands
from sot_tui.work.merge.context import MergeFailureReason, MergeStage, MergeStoppedError
from sot_tui.work.merge.plan import MERGE, REBASE, SQUASH
from sot_tui.work.merge.scratch import ScratchWorktree

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from sot_tui.work.merge.context import CommandExitAndOutput, MergeContext
    from sot_tui.work.merge.plan import MergeOptions, MergePlan


class BuiltMergeCommit(NamedTuple):
    """The commit that a merge has built and checked. The target branch can be moved to it."""

    commit: str
    """The target's own commit if the branch changes nothing."""
    changes: Sequence[inspection.ChangedPath]
    used_rerere: bool = False
    reused_check: bool = False


def build_and_check_merge_commit(context: MergeContext, plan: MergePlan, options: MergeOptions) -> BuiltMergeCommit:
    """Build and check the merge commit, and copy it into the user's repository without moving any branch.

    Raises MergeStoppedError if the merge must not go ahead. The caller holds the repository's merge lock.
    """
    has_check = bool(options.check and plan.settings.check)
    if _is_plain_fast_forward(plan, options) and (not has_check or passed_trees.has_passed(plan, plan.result.tree)):
        return BuiltMergeCommit(plan.source.head, plan.changes, reused_check=has_check)
    return _MergeCommitBuilder(context, plan, options).build_and_check()


def _is_plain_fast_forward(plan: MergePlan, options: MergeOptions) -> bool:
    """Return whether the result is certain to be the branch's own tip, so that nothing needs to be built."""
    has_rules = plan.configured_git_merge_options or {"merge.verifysignatures", "pull.twohead"}.intersection(
        plan.config
    )
    return options.method == MERGE and not (
        plan.will_create_merge_or_squash_commit(options) or has_rules or plan.is_in_place or plan.commits.above_snapshot
    )


def run_project_check_on_commit(context: MergeContext, plan: MergePlan, commit: str) -> None:
    """Run the project's set-up and check on one commit in the scratch worktree. Raises MergeStoppedError on failure."""
    if plan.settings.check:
        with locking.lock_repository(context, plan.common):
            commits = plan.commits._replace(start=commit)
            on_branch = plan._replace(
                target=plan.source.branch, commits=commits, source=plan.source._replace(head=commit)
            )
            _check_start_commit(context, on_branch, (plan.target, plan.commits.fork))


def check_predicted_result(context: MergeContext, plan: MergePlan) -> None:
    """Run the set-up and the check on the tree that a plan predicts, without hooks. The caller holds the merge lock."""
    commit, base = plan.source.head, plan.commits.start
    if git.read_output(plan.source.path, "rev-parse", f"{commit}^{{tree}}") != plan.result.tree:
        args = ("commit-tree", "-m", f"Merge {plan.source.branch}", "-p", base, "-p", commit, plan.result.tree)
        commit = git.read_output(plan.source.path, *args, extra_env=git.PLACEHOLDER_IDENTITY)
    _check_start_commit(context, plan._replace(commits=plan.commits._replace(start=commit)), (plan.target, base))


def _check_start_commit(context: MergeContext, plan: MergePlan, base: tuple[str, str]) -> None:
    scratch = ScratchWorktree(context, plan)
    scratch.check_out_target_branch()
    commands = ScratchCommands(context, plan, scratch, base)
    try:
        commands.set_up()
        commands.check()
    finally:
        commands.close()


def build_commit_refused_error(
    plan: MergePlan, folder: str, outcome: CommandExitAndOutput, hook: str | None
) -> MergeStoppedError:
    """Return the error for a commit that git would not make in `folder`. `hook` names the hook that refused it."""
    if hook:
        prompt = prompts.build_failed_hook_prompt(plan, hook, outcome.output)
        return MergeStoppedError(
            MergeFailureReason.REJECTED, f"The {hook} hook refused the commit", prompt, outcome.output
        )
    if not git.run(folder, "var", "GIT_COMMITTER_IDENT").ok:
        message = "Git does not know who you are. Set user.name and user.email with git config"
    else:
        errors = [line for line in outcome.output if line.startswith(("fatal:", "error:"))] or outcome.output[-1:]
        message = f"Git refused: {errors[0].split(': ', 1)[-1] if errors else f'exit {outcome.code}'}"
    return MergeStoppedError(MergeFailureReason.REJECTED, message, output=outcome.output)


class _MergeCommitBuilder:
    def __init__(self, context: MergeContext, plan: MergePlan, options: MergeOptions) -> None:
        self._context, self._plan, self._options = context, plan, options
        self._scratch = ScratchWorktree(context, plan)
        self._commands = ScratchCommands(context, plan, self._scratch, (plan.target, plan.commits.start))
        self._runs_hooks = bool(plan.hooks_to_run(options))
        self._no_verify = () if options.hooks else ("--no-verify",)
        self._used_rerere = False

    def build_and_check(self) -> BuiltMergeCommit:
        try:
            return self._build_and_check()
        finally:
            self._commands.close()

    def _build_and_check(self) -> BuiltMergeCommit:
        context, plan, scratch = self._context, self._plan, self._scratch
        context.begin_stage(MergeStage.BUILDING)
        scratch.check_out_target_branch()
        set_up_tree = self._run_setup_command_for_hooks() if self._runs_hooks else ""
        if any(change.mode == change.old_mode == inspection.SUBMODULE_MODE for change in plan.changes):
            scratch.check_out_submodules()  # git looks into a submodule to merge two of its commits
            set_up_tree = ""
        if plan.is_in_place:
            self._commit_predicted_tree()
        else:
            {SQUASH: self._squash, REBASE: self._rebase}.get(self._options.method, self._create_merge_commit)()
        commit, tree = scratch.read_git_output("rev-parse", "HEAD", "HEAD^{tree}").split()
        if commit == plan.commits.start:
            return BuiltMergeCommit(plan.onto, ())
        if commit != plan.source.head:
            scratch.copy_objects_to_repository(commit)
        changes = plan.changes if tree == plan.result.tree else self._validate_unpredicted_merge_commit(commit)
        if self._options.check and plan.settings.check:
            if passed_trees.has_passed(plan, tree):
                return BuiltMergeCommit(commit, changes, self._used_rerere, reused_check=True)
            if self._runs_hooks:  # they may have edited files without committing them
                scratch.restore_files(keep_untracked=set_up_tree == tree)
            if set_up_tree != tree:
                self._commands.set_up()
            self._commands.check()
        return BuiltMergeCommit(commit, changes, self._used_rerere)

    def _run_setup_command_for_hooks(self) -> str:
        """Run the project's set-up command in the scratch worktree, so that git hooks find the tools they need.

        The command runs on the files that the merge is predicted to produce. Returns the git tree id of those files, or
        "" if there is no set-up command or no prediction.
        """
        plan, scratch = self._plan, self._scratch
        if not plan.settings.setup:
            scratch.add_ignored_files_and_submodules()
            return ""
        scratch.run_git_without_hooks("read-tree", "--reset", "-u", plan.result.tree or plan.commits.start)
        self._commands.set_up()
        scratch.run_git_without_hooks("reset", "--quiet", "--hard")
        self._context.begin_stage(MergeStage.BUILDING)
        return plan.result.tree

    def _commit_predicted_tree(self) -> None:
        self._scratch.run_git_without_hooks("read-tree", "--reset", "-u", self._plan.result.tree)
        self._run_git_commit("--file", self._scratch.write_message_file(self._options.commit_message))

    def _create_merge_commit(self) -> None:
        if self._plan.leaves_out_snapshot:
            self._replay_commits()
            if self._scratch.read_git_output("rev-parse", self._plan.source.branch) == self._plan.commits.start:
                return
        message = self._options.message
        args = ("--no-ff", "--file", self._scratch.write_message_file(message)) if message else ()
        with self._treat_earlier_squashes_as_merges():
            self._run_git_merge(*args)
            # A recorded resolution, or `--no-commit` in the branch's mergeOptions, leaves the commit to the user.
            if self._scratch.read_git_output("rev-parse", "HEAD") == self._plan.commits.start:
                self._run_git_commit("--no-edit", *["--cleanup=strip"] * self._used_rerere)

    def _squash(self) -> None:
        plan, scratch = self._plan, self._scratch
        with self._treat_earlier_squashes_as_merges():
            self._run_git_merge("--squash", "--ff")  # `merge.ff` is about merge commits, yet git would refuse over it
        if scratch.read_git_output("diff-index", "--cached", "--name-only", "--ignore-submodules=none", "HEAD", "--"):
            message = messages.add_squash_trailer(plan, self._options.message or messages.default_squash_message(plan))
            self._run_git_commit("--file", scratch.write_message_file(message))

    def _rebase(self) -> None:
        self._replay_commits()
        self._run_git_merge("--ff-only", "--no-squash")

    def _replay_commits(self) -> None:
        plan = self._plan
        with self._treat_earlier_squashes_as_merges():
            outcome = self._run_git("rebase", "--quiet", *self._no_verify, plan.target, plan.source.branch)
            stops = set()
            while outcome.code:
                stop = git.read_output_or_empty(self._scratch.path, "rev-parse", "HEAD", "REBASE_HEAD")
                if stop in stops:
                    raise self._build_commit_refused_error(outcome)
                stops.add(stop)
                self._stage_rerere_resolutions(outcome)
                outcome = self._run_git("rebase", "--continue")
        self._scratch.run_git_without_hooks("switch", "--quiet", plan.target)

    def _run_git_merge(self, *args: str) -> None:
        common = ("--quiet", "--no-stat", "--no-edit", *self._no_verify)
        if (outcome := self._run_git("merge", *common, *args, self._plan.source.branch)).code:
            self._stage_rerere_resolutions(outcome)

    def _run_git_commit(self, *args: str) -> None:
        if (outcome := self._run_git("commit", "--quiet", *self._no_verify, *args)).code:
            raise self._build_commit_refused_error(outcome)

    def _run_git(self, *args: str) -> CommandExitAndOutput:
        return self._scratch.run_git_with_hooks(*args, show_output=self._runs_hooks)

    @contextmanager
    def _treat_earlier_squashes_as_merges(self) -> Iterator[None]:
        """Temporarily make git treat earlier squash merges of this branch as real merges.

        Otherwise the branch could conflict with its own squashed work in the target branch.
        """
        plan, scratch = self._plan, self._scratch
        if plan.commits.earlier_tips:
            parents = scratch.read_git_output("rev-parse", f"{plan.commits.start}^@").split()
            scratch.read_git_output(
                "replace", "--force", "--graft", plan.commits.start, *parents, *plan.commits.earlier_tips
            )
        yield
        if plan.commits.earlier_tips:
            scratch.read_git_output("replace", "--delete", plan.commits.start)

    def _stage_rerere_resolutions(self, outcome: CommandExitAndOutput) -> None:
        """Stage the conflicts that rerere resolved, after a git command has failed.

        Raises MergeStoppedError if conflicts remain, or if git failed for another reason.
        """
        plan, scratch = self._plan, self._scratch
        stages = filter(None, scratch.read_git_output("ls-files", "--unmerged", "-z").split("\0"))
        unmerged = tuple(dict.fromkeys(entry.partition("\t")[2] for entry in stages))
        if hooks.read_failed_hook_name(scratch.hooks_folder):
            raise self._build_commit_refused_error(outcome)
        had_conflicts = unmerged or scratch.read_git_output("ls-files", "--resolve-undo")  # rerere may have staged them
        if plan.uses_rerere and had_conflicts and not scratch.read_git_output("rerere", "remaining"):
            scratch.run_git_without_hooks("add", "--update")
            self._used_rerere = True
        elif unmerged or any(line.startswith("CONFLICT") for line in outcome.output):
            raise MergeStoppedError(
                MergeFailureReason.CONFLICT,
                wording.describe_conflict(plan, unmerged),
                prompts.build_resolve_conflicts_prompt(plan, unmerged, self._options.method),
            )
        else:
            raise self._build_commit_refused_error(outcome)

    def _build_commit_refused_error(self, outcome: CommandExitAndOutput) -> MergeStoppedError:
        scratch = self._scratch
        return build_commit_refused_error(
            self._plan, scratch.path, outcome, hooks.read_failed_hook_name(scratch.hooks_folder)
        )

    def _validate_unpredicted_merge_commit(self, commit: str) -> list[inspection.ChangedPath]:
        """Check a merge commit whose files differ from what the plan predicted, and return the paths that it changes.

        A hook, a merge option or a rebase can cause the difference. Raises MergeStoppedError if the commit has conflict
        markers or unpushed submodule commits, or if a rebase would drop changes made in merge commits.
        """
        plan, top = self._plan, self._plan.source.path
        changes = inspection.list_changed_paths(top, plan.onto, commit)
        defects = inspection.find_merge_result_defects(top, plan.checkout, plan.commits.start, commit)
        if any(defects):
            raise MergeStoppedError(
                MergeFailureReason.UNFIT,
                wording.describe_merge_result_defects(plan, defects),
                prompts.build_fix_defects_prompt(plan, defects),
            )
        if (
            self._options.method == REBASE
            and plan.result.tree
            and git.read_output(top, "rev-list", "--merges", "-n1", f"{plan.commits.start}..{plan.source.head}", "--")
        ):
            message = f"A rebase would drop changes made in the merge commits of {plan.source.branch}. Merge or squash"
            raise MergeStoppedError(MergeFailureReason.BLOCKED, message)
        return changes
