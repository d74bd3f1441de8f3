"""The steps of a landing that concern one task: updating its plan, committing its files, and cleaning up.

Only the commit that the user was shown is merged, and clean-up removes only what the plan listed.
"""

from collections.abc import Collection

from sot_tui.agents.occupant import name_working_agent
from sot_tui.base.errors import SotError, describe_error
from sot_tui.git import project, remove_worktree, repos, runner
from sot_tui.git.branches.operations import read_operation
from sot_tui.git.decisions import guard
from sot_tui.git.merges import cleanup, fast_forward, hooks, locking, planning, target as targets, uncommitted, wording
from sot_tui.git.merges.context import MergeContext, MergeFailureReason, MergeStage, MergeStoppedError
lazy from sot_tui.git.merges.plan import MergeOptions, MergePlan
lazy from sot_tui.git.merges.workbench import Workbench

_COMMANDS_CHANGED = "The project's commands have changed. Look again"


def clean_up_landed_merge(context: MergeContext, shown: MergePlan, options: MergeOptions) -> str:
    """Run only the last step, for a plan with no commits left to merge. Return what became of the worktree."""
    try:
        with locking.lock_repository(context, shown.common, shown.target_folder):
            raise_if_source_changed(shown)
            return clean_up_after_merge(context, shown, options, shown.onto)
    except (SotError, OSError) as error:
        return f"Its folder stays: {shown.keep_reason or describe_error(error)}"


def raise_if_merge_is_blocked(plan: MergePlan, options: MergeOptions) -> None:
    obstacle = wording.find_merge_blocker(plan, options)
    if obstacle:
        raise MergeStoppedError(obstacle.failure or MergeFailureReason.BLOCKED, obstacle.message, obstacle.fix_prompt)


def update_plan(
    context: MergeContext, shown: MergePlan, onto: str, replaced: Collection[str], *, repair: bool
) -> MergePlan:
    """Return the plan that the user confirmed, or a new one if it may not hold for a merge onto the commit `onto`.

    Raises MergeStoppedError if the set-up or check has changed.
    """
    plan = shown
    if (
        onto not in {shown.onto, shown.commits.start}
        or shown.target != shown.work_tree.base
        or replaced
        or shown.target_blocker
        or shown.interrupted
        or dict(project.read_git_config(shown.checkout)) != shown.config
    ):
        plan = _replan(context, shown, shown.source.head, onto, replaced)
    if repair and plan.interrupted and not plan.target_blocker:
        fast_forward.undo_interrupted_fast_forward(plan.target_folder)
        plan = _replan(context, shown, shown.source.head, onto, replaced)
    raise_if_commands_changed(plan, shown.settings.setup, shown.settings.check)
    return plan


def _replan(context: MergeContext, shown: MergePlan, tip: str, onto: str, replaced: Collection[str]) -> MergePlan:
    """Plan the merge of `tip` onto `onto` afresh, keeping all that the user chose or confirmed in `shown`."""
    occupants = context.list_occupants()
    present = targets.list_agents_and_shells_in_checkout(shown.source.path, occupants)
    work_tree = shown.work_tree.replace(head=tip, base=shown.target)
    plan = planning.plan_merge_of_committed_work(work_tree, occupants, onto, replaced, for_request=shown.for_request)
    return plan.replace(
        own_base=shown.own_base,
        clearance=shown.clearance,
        combined_request=shown.combined_request,
        upstream=shown.upstream,
        uncommitted_files=shown.uncommitted_files,
        uncommitted_fingerprint=shown.uncommitted_fingerprint,
        working_agent=name_working_agent(present),
        rows=shown.rows,
        consent=shown.consent,
        unchosen_files=shown.unchosen_files,
        keep_reason=shown.keep_reason,
        keep_reason_if_committed=shown.keep_reason_if_committed,
    )


def replan_with_commit(context: MergeContext, plan: MergePlan, tip: str, replaced: Collection[str]) -> MergePlan:
    """Plan the merge again for `tip`, the new commit that holds the agent's previously uncommitted files."""
    new_plan = _replan(context, plan, tip, plan.onto, replaced)
    if new_plan.settings != plan.settings:
        raise MergeStoppedError(MergeFailureReason.BRANCH_CHANGED, _COMMANDS_CHANGED)
    return new_plan.replace(uncommitted_files=(), keep_reason=plan.keep_reason_if_committed)


def raise_if_commands_changed(plan: MergePlan, shown_setup: str, shown_check: str) -> None:
    if (plan.settings.setup, plan.settings.check) != (shown_setup, shown_check):
        raise MergeStoppedError(MergeFailureReason.BRANCH_CHANGED, _COMMANDS_CHANGED)


def build_branch_changed_error(branch: str) -> MergeStoppedError:
    message = f"{branch} has changed since you looked. Look again"
    return MergeStoppedError(MergeFailureReason.BRANCH_CHANGED, message)


def raise_if_source_changed(plan: MergePlan) -> None:
    head = runner.read_git_or_empty(plan.source.path, "rev-parse", "HEAD", "--symbolic-full-name", "HEAD")
    if head.split() != [plan.source.head, f"refs/heads/{plan.source.branch}"]:
        raise build_branch_changed_error(plan.source.branch)


def raise_if_rejected(context: MergeContext, plan: MergePlan) -> None:
    """Read the rejections again. The user may have decided since the plan, even while the check ran."""
    if not (plan.commits.own or plan.uncommitted_files):
        return
    rejection = guard.read_rejection(context.home.disk, plan.work_tree.replace(base=plan.own_base), plan.target)
    if rejection:
        raise MergeStoppedError(MergeFailureReason.BLOCKED, rejection)


def commit_uncommitted_files(context: MergeContext, bench: Workbench, plan: MergePlan, options: MergeOptions) -> str:
    """Commit the files that the user was shown on the agent's branch, and return the commit.

    Raises MergeStoppedError if the files have changed since, an agent is working there, a git operation is under way,
    or git refuses the commit.
    """
    source = plan.source
    context.begin_stage(MergeStage.COMMITTING)
    _raise_if_files_are_in_use(context, plan)
    commit = bench.commit_files(plan, options)
    _raise_if_files_are_in_use(context, plan)  # a hook or the set-up may have taken long
    # The worktree's own hooks may be the work's.
    without_hooks = hooks.list_options_without_hooks(source.path)
    uncommitted.move_branch_to_commit(source, commit, plan.uncommitted_files, without_hooks)
    return commit


def _raise_if_files_are_in_use(context: MergeContext, plan: MergePlan) -> None:
    source = plan.source
    names = plan.uncommitted_files if plan.is_main_checkout else uncommitted.read_uncommitted_files(source.path).names
    if (
        uncommitted.fingerprint_files(source.path, names) != plan.uncommitted_fingerprint
        or any(
            occupant.in_turn
            for occupant in targets.list_agents_and_shells_in_checkout(source.path, context.list_occupants())
        )
        or read_operation(source.path)
    ):
        raise build_branch_changed_error(plan.source.branch)


def clears_unchanged_task(plan: MergePlan, options: MergeOptions) -> bool:
    """Return whether a task with nothing to merge is removed, other than one that was squashed or rebased earlier.

    That one's work stays in the target whatever becomes of this landing, so an undo must not touch its saved commits.
    """
    source = plan.source
    if not wording.will_remove_worktree(plan, options):
        return False
    saved = f"{remove_worktree.SQUASHED_REFS}/{source.branch}/{source.head}"
    return not runner.run_git(source.path, "show-ref", "--verify", "--quiet", saved).ok


def clean_up_after_merge(context: MergeContext, plan: MergePlan, options: MergeOptions, commit: str) -> str:
    """Return what became of the worktree, or "" if it was to be kept. `commit` is where the target is now."""
    source = plan.source
    try:
        has_commits = bool(plan.commit_subjects or plan.commits.earlier_tips)
        # After a squash or a rebase, only the branch has its original commits.
        if has_commits and not repos.is_known_ancestor(source.path, source.head, commit):
            remove_worktree.save_commit_as_backup_ref(
                source.path, remove_worktree.SQUASHED_REFS, source.branch, source.head
            )
        if not options.clean:
            return ""
        context.on_stage(MergeStage.CLEANUP)
        if plan.keep_reason:
            return f"Its folder stays: {plan.keep_reason}"
        return cleanup.remove_merged_worktree(context, source, plan.target, plan.rows, plan.consent)
    except (SotError, OSError) as error:
        return f"Its folder stays: {describe_error(error)}"
