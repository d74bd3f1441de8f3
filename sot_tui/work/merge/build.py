"""Builds one merge, squash or rebase in the scratch worktree, with git's hooks and settings."""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work import git
from sot_tui.work.merge import dry_run, hooks, inspection, messages, prompts, wording
from sot_tui.work.merge.context import MergeFailureReason, MergeStoppedError
from sot_tui.work.merge.plan import MERGE, REBASE, SQUASH

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.work.merge.context import CommandExitAndOutput
    from sot_tui.work.merge.plan import MergeOptions, MergePlan
    from sot_tui.work.merge.scratch import ScratchWorktree


class BuiltMergeCommit(NamedTuple):
    """The commit that a merge has built. It is in the user's repository, but on no branch."""

    commit: str
    """The target's own commit if the branch changes nothing."""
    tree: str
    changes: Sequence[inspection.ChangedPath]
    used_rerere: bool = False


def is_plain_fast_forward(plan: MergePlan, options: MergeOptions) -> bool:
    """Return whether the result is certain to be the branch's own tip, so that nothing needs to be built."""
    has_rules = plan.configured_git_merge_options or {"merge.verifysignatures", "pull.twohead"}.intersection(
        plan.config
    )
    return plan.choose_method(options) == MERGE and not (
        plan.will_create_merge_or_squash_commit(options) or has_rules or plan.is_in_place or plan.commits.earlier_tips
    )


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


class MergeCommitBuilder:
    """Builds a plan's commit in a scratch worktree that is at the plan's start. Failures raise MergeStoppedError."""

    def __init__(self, scratch: ScratchWorktree, plan: MergePlan, options: MergeOptions) -> None:
        self._scratch, self._plan, self._options = scratch, plan, options
        self._runs_hooks = bool(plan.hooks_to_run(options))
        self._no_verify = () if options.hooks else ("--no-verify",)
        self._used_rerere = False

    def build(self) -> BuiltMergeCommit:
        plan, scratch = self._plan, self._scratch
        if plan.is_in_place:
            self._stage_predicted_tree()
            self._run_git_commit("--file", scratch.write_message_file(self._options.commit_message))
        else:
            steps = {SQUASH: self._squash, REBASE: self._rebase}
            steps.get(plan.choose_method(self._options), self._create_merge_commit)()
        commit, tree = scratch.read_git_output("rev-parse", "HEAD", "HEAD^{tree}").split()
        if commit == plan.commits.start:
            return BuiltMergeCommit(plan.onto, tree, ())
        if commit != plan.source.head:
            scratch.copy_objects_to_repository(commit)
        changes = plan.changes if tree == plan.result.tree else self._validate_unpredicted_merge_commit(commit)
        return BuiltMergeCommit(commit, tree, changes, self._used_rerere)

    def _stage_predicted_tree(self) -> None:
        self._scratch.run_git_without_hooks("read-tree", "--reset", "-u", self._plan.result.tree)

    def _create_merge_commit(self) -> None:
        plan, scratch, options = self._plan, self._scratch, self._options
        if is_replayed := plan.replays_commits(options):
            if not self._replay_commits():
                self._squash()
                return
            if scratch.read_git_output("rev-parse", plan.source.branch) == plan.commits.start:
                return
        args: tuple[str, ...] = ()
        if plan.will_create_merge_or_squash_commit(options):
            message = options.message or messages.default_merge_message(plan, options)
            is_squash_option = "--squash" in plan.configured_git_merge_options and not options.message
            args = () if is_squash_option else ("--no-ff", "--file", scratch.write_message_file(message))
        self._merge_branch(*args, use_prediction=not is_replayed)
        # A resolution, or `--no-commit` in the branch's mergeOptions, leaves the commit to the user.
        if scratch.read_git_output("rev-parse", "HEAD") == plan.commits.start:
            self._run_git_commit("--no-edit", *["--cleanup=strip"] * self._used_rerere)

    def _squash(self) -> None:
        plan, scratch = self._plan, self._scratch
        self._merge_branch("--squash", "--ff")  # `merge.ff` is about merge commits, yet git would refuse over it
        if scratch.read_git_output("diff-index", "--cached", "--name-only", "--ignore-submodules=none", "HEAD", "--"):
            message = self._options.message or messages.default_squash_message(plan, self._options)
            self._run_git_commit("--file", scratch.write_message_file(messages.add_squash_trailer(plan, message)))

    def _merge_branch(self, *args: str, use_prediction: bool = True) -> None:
        if use_prediction and self._plan.result.differs_from_git and self._plan.result.tree:
            self._run_git_merge(*args, "--no-commit", "--strategy=ours")
            self._stage_predicted_tree()
        else:
            self._run_git_merge(*args)

    def _rebase(self) -> None:
        if not self._replay_commits():
            message = f"The commits of {self._plan.source.branch} conflict when replayed one by one. Merge or squash"
            prompt = prompts.build_resolve_conflicts_prompt(self._plan, (), REBASE)
            raise MergeStoppedError(MergeFailureReason.CONFLICT, message, prompt)
        self._run_git_merge("--ff-only", "--no-squash")

    def _replay_commits(self) -> bool:
        """Copy the branch's commits onto the target. Return False if one conflicts although the whole branch fits."""
        plan, scratch = self._plan, self._scratch
        try:
            self._run_git_rebase()
        except MergeStoppedError as stopped:
            if stopped.result.failure is not MergeFailureReason.CONFLICT or not plan.result.tree:
                raise
            scratch.run_git_without_hooks("rebase", "--abort")
            scratch.run_git_without_hooks("switch", "--quiet", plan.target)
            return False
        # Git may have merged a changelog without a conflict, and still wrongly.
        if self._stage_resolved_files(plan.result.resolved_files):
            is_empty = scratch.read_git_output("rev-parse", "HEAD") == plan.commits.start
            reuse = ("--reuse-message", plan.source.head) if is_empty else ("--amend", "--no-edit")
            self._run_git_commit(*reuse, "--no-verify")
        scratch.run_git_without_hooks("switch", "--quiet", plan.target)
        return True

    def _run_git_rebase(self) -> None:
        plan, stops = self._plan, set()
        upstream, start = [plan.target], plan.commits.start
        if earlier := plan.commits.earlier_tips:
            upstream = ["--onto", plan.target, dry_run.commit_tree(plan.source.path, start, start, *earlier)]
        outcome = self._run_git(
            "rebase", "--quiet", "--reapply-cherry-picks", *self._no_verify, *upstream, plan.source.branch
        )
        while outcome.code:
            stop = git.read_output_or_empty(self._scratch.path, "rev-parse", "HEAD", "REBASE_HEAD")
            if stop in stops:
                raise self._build_commit_refused_error(outcome)
            stops.add(stop)
            if (unmerged := self._list_unmerged_files()) and set(unmerged) <= set(plan.result.resolved_files):
                self._stage_resolved_files(unmerged)
            else:
                self._stage_rerere_resolutions(outcome)
            outcome = self._run_git("rebase", "--continue")

    def _stage_resolved_files(self, paths: Sequence[str]) -> bool:
        """Take these files from the predicted tree, and return whether anything is staged then."""
        if not (paths and (tree := self._plan.result.tree)):
            return False
        self._scratch.run_git_without_hooks("--literal-pathspecs", "checkout", tree, "--", *paths)
        return bool(self._scratch.read_git_output("diff-index", "--cached", "--name-only", "HEAD", "--"))

    def _list_unmerged_files(self) -> tuple[str, ...]:
        stages = filter(None, self._scratch.read_git_output("ls-files", "--unmerged", "-z").split("\0"))
        return tuple(dict.fromkeys(entry.partition("\t")[2] for entry in stages))

    def _run_git_merge(self, *args: str) -> None:
        common = ("--quiet", "--no-stat", "--no-edit", *self._no_verify)
        if (outcome := self._run_git("merge", *common, *args, self._plan.source.branch)).code:
            self._stage_rerere_resolutions(outcome)

    def _run_git_commit(self, *args: str) -> None:
        if (outcome := self._run_git("commit", "--quiet", *self._no_verify, *args)).code:
            raise self._build_commit_refused_error(outcome)

    def _run_git(self, *args: str) -> CommandExitAndOutput:
        return self._scratch.run_git_with_hooks(*args, show_output=self._runs_hooks)

    def _stage_rerere_resolutions(self, outcome: CommandExitAndOutput) -> None:
        """Stage the conflicts that rerere resolved, after a git command has failed.

        Raises MergeStoppedError if conflicts remain, or if git failed for another reason.
        """
        plan, scratch, unmerged = self._plan, self._scratch, self._list_unmerged_files()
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
            plan.choose_method(self._options) == REBASE
            and plan.result.tree
            and git.read_output(top, "rev-list", "--merges", "-n1", f"{plan.commits.start}..{plan.source.head}", "--")
        ):
            message = f"A rebase would drop changes made in the merge commits of {plan.source.branch}. Merge or squash"
            raise MergeStoppedError(MergeFailureReason.BLOCKED, message)
        return changes
