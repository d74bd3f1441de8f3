"""Builds one merge, squash or rebase in the scratch worktree, with git's settings and the hooks for its message.

The plan holds a trial merge. Its tree, `plan.result.tree`, is called the predicted tree, and is empty if the trial
conflicted. Where sot-tui resolves a file itself, as with a changelog, the build takes the file from that tree.
"""

from collections.abc import Sequence

from sot_tui.base.records import Record
from sot_tui.git import repos, runner
from sot_tui.git.conflicts.replay import ReplayFault
from sot_tui.git.merges import dry_run, hooks, inspection, messages, prompts, wording
from sot_tui.git.merges.context import CommandExitAndOutput, MergeFailureReason, MergeStoppedError
from sot_tui.git.merges.plan import MERGE, REBASE, SQUASH, MergeOptions, MergePlan
from sot_tui.git.merges.vetting import hook_runner
lazy from sot_tui.git.merges.scratch import ScratchWorktree


class BuiltMergeCommit(Record):
    """The commit that a merge has built. It is in the user's repository, but on no branch."""

    commit: str
    """The target's own commit if the branch changes nothing."""
    tree: str
    changes: Sequence[inspection.ChangedPath]
    used_rerere: bool = False


def list_hooks_of_build(plan: MergePlan, options: MergeOptions) -> list[str]:
    """Return the hooks that run while a merge is built. The others judge the landing's result."""
    writes_message = plan.is_in_place or plan.will_create_merge_or_squash_commit(options)
    names = (hooks.PRE_REBASE, *(hooks.MESSAGE_HOOKS if writes_message else ()))
    return [name for name in plan.hooks_to_run(options) if name in names]


def is_plain_fast_forward(plan: MergePlan, options: MergeOptions) -> bool:
    """Return whether the result is certain to be the branch's own tip, so that nothing needs to be built."""
    if plan.choose_method(options) != MERGE or plan.will_create_merge_or_squash_commit(options):
        return False
    # These settings can make git refuse the merge or use another strategy, so git itself must run.
    if "merge.verifysignatures" in plan.config or "pull.twohead" in plan.config:
        return False
    if plan.configured_git_merge_options:
        return False
    return not plan.is_in_place and not plan.commits.earlier_tips


def raise_if_unfit(plan: MergePlan, commit: str) -> None:
    defects = inspection.find_merge_result_defects(plan.source.path, plan.checkout, plan.commits.start, commit)
    if any(defects):
        message = wording.describe_merge_result_defects(plan, defects)
        raise MergeStoppedError(MergeFailureReason.UNFIT, message, prompts.build_fix_defects_prompt(plan, defects))


class MergeCommitBuilder:
    """Builds a plan's commit in a scratch worktree at `plan.commits.start`. Failures raise MergeStoppedError."""

    def __init__(self, scratch: ScratchWorktree, plan: MergePlan, options: MergeOptions) -> None:
        self._scratch = scratch
        self._plan = plan
        self._options = options
        self._hooks = list_hooks_of_build(plan, options)
        self._used_rerere = False

    def build(self) -> BuiltMergeCommit:
        """Make the commit by the chosen method, and copy it into the user's repository.

        The plan has already inspected the predicted tree, so the result is inspected only if it differs from that.
        """
        plan = self._plan
        scratch = self._scratch
        method = plan.choose_method(self._options)
        if plan.is_in_place:
            self._stage_predicted_tree()
            cleanup = ["--cleanup=verbatim"] if self._options.is_message_verbatim else []
            self._run_git_commit(*cleanup, "--file", scratch.write_message_file(self._options.commit_message))
        elif method == SQUASH:
            self._squash()
        elif method == REBASE:
            self._rebase()
        else:
            self._create_merge_commit()
        commit, tree = scratch.read_git_output("rev-parse", "HEAD", "HEAD^{tree}").split()
        if commit == plan.commits.start:  # no commit was made, because the branch changes nothing
            return BuiltMergeCommit(plan.onto, tree, ())
        if commit != plan.source.head:
            scratch.copy_objects_to_repository(commit)
        if tree == plan.result.tree:
            return BuiltMergeCommit(commit, tree, plan.changes, self._used_rerere)
        changes = self._validate_unpredicted_merge_commit(commit)
        return BuiltMergeCommit(commit, tree, changes, self._used_rerere)

    def _stage_predicted_tree(self) -> None:
        self._scratch.run_git_without_hooks("read-tree", "--reset", "-u", self._plan.result.tree)

    def _create_merge_commit(self) -> None:
        """Merge the branch, with a merge commit or as a fast-forward.

        A stacked branch has only its own commits copied first. If those conflict one by one, it is squashed instead.
        """
        plan = self._plan
        scratch = self._scratch
        options = self._options
        is_replayed = plan.replays_commits(options)
        if is_replayed:
            if not self._replay_commits():
                self._squash()
                return
            if scratch.read_git_output("rev-parse", plan.source.branch) == plan.commits.start:
                return  # the target already has all of its changes
        args: tuple[str, ...] = ()
        if plan.will_create_merge_or_squash_commit(options):
            message = options.message or messages.default_merge_message(plan, options)
            leaves_squash_to_git = "--squash" in plan.configured_git_merge_options and not options.message
            if not leaves_squash_to_git:
                args = ("--no-ff", "--file", scratch.write_message_file(message))
        if args and self._changes_hook_files():  # only a separate commit can be made with the target's hooks
            args = (*args, "--no-commit")
        self._merge_branch(*args, use_prediction=not is_replayed)
        # A resolution, or `--no-commit` in the branch's mergeOptions, leaves the commit to the user.
        if scratch.read_git_output("rev-parse", "HEAD") == plan.commits.start:
            cleanup = ["--cleanup=strip"] if self._used_rerere else []  # git has listed the conflicts as comments
            self._run_git_commit("--no-edit", *cleanup)

    def _changes_hook_files(self) -> bool:
        plan = self._plan
        if not self._hooks:
            return False
        versions = (plan.result.tree,) if plan.result.tree else (plan.commits.start, plan.source.head)
        names = {name for tree in versions for name in repos.list_changed_files(plan.checkout, plan.target_tip, tree)}
        return bool(hook_runner.select_hook_files(plan, names))

    def _squash(self) -> None:
        plan = self._plan
        scratch = self._scratch
        # Git can refuse a squash because of the user's `merge.ff` setting, which `--ff` overrides.
        self._merge_branch("--squash", "--ff")
        staged = scratch.read_git_output(
            "diff-index", "--cached", "--name-only", "--ignore-submodules=none", "HEAD", "--"
        )
        if staged:
            message = self._options.message or messages.default_squash_message(plan, self._options)
            self._run_git_commit("--file", scratch.write_message_file(messages.add_squash_trailer(plan, message)))

    def _merge_branch(self, *args: str, use_prediction: bool = True) -> None:
        if use_prediction and self._plan.result.differs_from_git and self._plan.result.tree:
            # `ours` makes git record the merge without merging any file. The files come from the prediction.
            # The two have no commit in common if the user has amended the project's first one.
            self._run_git_merge(*args, "--no-commit", "--strategy=ours", "--allow-unrelated-histories")
            self._stage_predicted_tree()
        else:
            self._run_git_merge(*args)

    def _rebase(self) -> None:
        if not self._replay_commits():
            message = wording.describe_replay_fault(self._plan, ReplayFault.CONFLICT)
            prompt = prompts.build_resolve_conflicts_prompt(self._plan, (), REBASE)
            raise MergeStoppedError(MergeFailureReason.CONFLICT, message, prompt)
        self._run_git_merge("--ff-only", "--no-squash")

    def _replay_commits(self) -> bool:
        """Copy the branch's commits onto the target. Return False if one conflicts although the whole branch fits."""
        plan = self._plan
        scratch = self._scratch
        try:
            self._run_git_rebase()
        except MergeStoppedError as stopped:
            if stopped.result.failure is not MergeFailureReason.CONFLICT or not plan.result.tree:
                raise
            scratch.run_git_without_hooks("rebase", "--abort")
            scratch.run_git_without_hooks("switch", "--quiet", plan.target)
            return False
        # Git can merge a changelog cleanly and still misplace its entries, so such files come from the predicted tree.
        if self._stage_resolved_files(plan.result.resolved_files):
            has_new_commits = scratch.read_git_output("rev-parse", "HEAD") != plan.commits.start
            if has_new_commits:
                self._run_git_commit("--amend", "--no-edit", keeps_message=True)
            else:  # amending would rewrite the target's own commit
                self._run_git_commit("--reuse-message", plan.source.head, keeps_message=True)
        scratch.run_git_without_hooks("switch", "--quiet", plan.target)
        return True

    def _run_git_rebase(self) -> None:
        """Rebase the branch onto the target, going on past each conflict that the plan or rerere has resolved."""
        plan = self._plan
        scratch = self._scratch
        upstream = [plan.target]
        start = plan.commits.start
        earlier = plan.commits.earlier_tips
        if earlier:
            # Git takes only one upstream, so a throwaway commit joins all the commits that must be left out.
            parents = (start, *earlier)
            boundary = dry_run.commit_tree(plan.source.path, start, *parents)
            upstream = ["--onto", plan.target, boundary]
        if hooks.PRE_REBASE in self._hooks:
            arguments = (hooks.PRE_REBASE, "--", upstream[-1], plan.source.branch)
            hook_runner.run_or_raise(scratch, self._hooks, "hook", "run", *arguments)
        outcome = scratch.run_git_as_user("rebase", "--quiet", "--reapply-cherry-picks", *upstream, plan.source.branch)
        seen_positions = set()
        while outcome.code:
            position = runner.read_git_or_empty(scratch.path, "rev-parse", "HEAD", "REBASE_HEAD")
            if position in seen_positions:  # continuing made no progress
                raise self._build_commit_refused_error(outcome)
            seen_positions.add(position)
            unmerged = self._list_unmerged_files()
            if unmerged and set(unmerged) <= set(plan.result.resolved_files):
                self._stage_resolved_files(unmerged)
            else:
                self._recover_with_rerere_or_raise(outcome)
            outcome = scratch.run_git_as_user("rebase", "--continue")

    def _stage_resolved_files(self, paths: Sequence[str]) -> bool:
        """Take these files from the predicted tree, and return whether anything is staged then."""
        tree = self._plan.result.tree
        if not paths or not tree:
            return False
        self._scratch.run_git_without_hooks("--literal-pathspecs", "checkout", tree, "--", *paths)
        return bool(self._scratch.read_git_output("diff-index", "--cached", "--name-only", "HEAD", "--"))

    def _list_unmerged_files(self) -> tuple[str, ...]:
        # An entry is `MODE ID STAGE<tab>PATH`, and a conflicted path has one for each stage.
        stages = filter(None, self._scratch.read_git_output("ls-files", "--unmerged", "-z").split("\0"))
        return tuple(dict.fromkeys(entry.partition("\t")[2] for entry in stages))

    def _run_git_merge(self, *args: str) -> None:
        makes_commit = "--file" in args and "--no-commit" not in args
        command = ("merge", "--quiet", "--no-stat", "--no-edit", *args, self._plan.source.branch)
        outcome = hook_runner.run_git_with_hooks(self._scratch, self._hooks if makes_commit else (), *command)
        if outcome.code:
            self._recover_with_rerere_or_raise(outcome)

    def _run_git_commit(self, *args: str, keeps_message: bool = False) -> None:
        names = () if keeps_message else self._hooks
        hook_runner.run_or_raise(self._scratch, names, "commit", "--quiet", *args)

    def _recover_with_rerere_or_raise(self, outcome: CommandExitAndOutput) -> None:
        """Stage the conflicts that rerere resolved, after a git command has failed.

        Raises MergeStoppedError if conflicts remain, or if git failed for another reason.
        """
        plan = self._plan
        scratch = self._scratch
        unmerged = self._list_unmerged_files()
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
        return hook_runner.build_commit_refused_error(
            self._plan, scratch.path, outcome, hooks.read_failed_hook_name(scratch.hooks_folder)
        )

    def _validate_unpredicted_merge_commit(self, commit: str) -> list[inspection.ChangedPath]:
        """Check a merge commit whose files differ from what the plan predicted, and return the paths that it changes.

        A merge option or a rebase can cause the difference. Raises MergeStoppedError if the commit has defects, or
        if a rebase would drop changes made in merge commits.
        """
        plan = self._plan
        changes = inspection.list_changed_paths(plan.source.path, plan.onto, commit)
        raise_if_unfit(plan, commit)
        is_rebase = plan.choose_method(self._options) == REBASE
        if is_rebase and plan.result.tree and self._branch_has_merge_commits():
            message = wording.describe_replay_fault(plan, ReplayFault.DROPS_CHANGES)
            raise MergeStoppedError(MergeFailureReason.BLOCKED, message)
        return changes

    def _branch_has_merge_commits(self) -> bool:
        plan = self._plan
        own_commits = f"{plan.commits.start}..{plan.source.head}"
        return bool(runner.read_git(plan.source.path, "rev-list", "--merges", "-n1", own_commits, "--"))
