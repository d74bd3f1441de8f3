"""Describes a merge plan, and what blocks it, for the dashboard and the command line. No I/O."""

import re
from collections.abc import Sequence
from enum import Enum, auto

from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
from sot_tui.git.conflicts.replay import ReplayFault
from sot_tui.git.merges import prompts
from sot_tui.git.merges.context import MergeFailureReason, MergeResult
from sot_tui.git.merges.pending.expectation import NO_COMMITS, NOT_PUSHED
from sot_tui.git.merges.plan import MERGE, PULL_REQUEST, REBASE, SQUASH, MergeOptions, MergePlan
from sot_tui.git.remove_worktree import SQUASHED_REFS
from sot_tui.git.worktrees import join_names_with_limit
lazy from sot_tui.git.merges.commits import OwnCommit
lazy from sot_tui.git.merges.inspection import MergeResultDefects
lazy from sot_tui.git.merges.vetting.private_files import PrivateFile

NO_IDENTITY = "Git does not know who you are. Set user.name and user.email with git config"
_VERBS = {SQUASH: ("Squash", "Squashed", "into"), REBASE: ("Rebase", "Rebased", "onto")}
_MERGE_VERB = ("Merge", "Merged", "into")

WHY_KEPT = "Why kept"
"""The label of the reason for which a worktree stays after its merge."""


class FactRole(Enum):
    """How the merge dialog treats a line of a plan."""

    NOTABLE = auto()
    WARNING = auto()
    """Also the summary of several tasks shows it."""
    ROUTINE = auto()
    """The line is true of nearly every merge, or the dialog's first sentences say it."""
    COMMAND = auto()
    SUMMARIZED = auto()
    """The line is notable, and the summary of several tasks says it once for all."""
    CONFLICTS = auto()
    NO_CONFLICTS = auto()


class PlanFact(Record):
    """One labelled line of a plan. A fact without a text is dropped, so builders can add one unconditionally."""

    label: str
    text: str
    role: FactRole = FactRole.NOTABLE


def has_work_to_merge(plan: MergePlan, options: MergeOptions) -> bool:
    """Return whether there is anything to merge, counting the uncommitted files if they are to be committed."""
    return bool(plan.commit_subjects) or plan.will_commit_uncommitted_files(options)


def format_merge_title(plan: MergePlan, options: MergeOptions, *, done: bool = False) -> str:
    """Return a plan's heading, such as `Merge wt/fix into main`, or with `done` the same in the past tense."""
    if plan.is_in_place:
        return f"{'Committed' if done else 'Commit'} {pluralize(len(plan.uncommitted_files), 'file')} to {plan.target}"
    if not has_work_to_merge(plan, options):
        return f"{plan.source.branch} {NO_COMMITS} into {plan.target}"
    if plan.for_request:
        return f"Send {plan.source.branch} in a pull request into {plan.target}"
    present, past, preposition = _VERBS.get(options.method, _MERGE_VERB)
    return f"{past if done else present} {plan.source.branch} {preposition} {plan.target}"


def name_start(plan: MergePlan) -> str:
    """Name what the merge is built on: the target, or its upstream."""
    upstream = plan.upstream
    return upstream.name if upstream.is_newer and plan.onto == upstream.commit else plan.target


def describe_upstream(plan: MergePlan) -> str:
    """Say that the target's upstream is newer, has diverged or could not be fetched. Otherwise return ""."""
    upstream = plan.upstream
    sentences = []
    if upstream.fetch_error:
        sentences.append(f"{upstream.name} could not be fetched, so it may have newer commits: {upstream.fetch_error}")
    if upstream.has_diverged:
        sentences.append(
            f"{plan.target} and {upstream.name} have diverged ({upstream.ahead:,} ahead, {upstream.behind:,} behind). "
            "Pull first, or the result cannot be pushed"
        )
    elif upstream.is_newer:
        effect = "" if plan.for_request else f", which {plan.target} gains too"
        sentences.append(f"Starts from {upstream.name}, with {pluralize(upstream.behind, 'newer commit')}{effect}")
    return ". ".join(sentences)


def describe_unpushed_commits(plan: MergePlan, ahead: int) -> str:
    upstream = plan.upstream
    text = f"{NOT_PUSHED} {plan.target} is {pluralize(ahead, 'commit')} ahead of {upstream.name}"
    return f"{text}, and must pull first" if upstream.has_diverged else text


def _build_failed_result(failure: MergeFailureReason, message: str, prompt: str = "") -> MergeResult:
    return MergeResult(ok=False, message=message, fix_prompt=prompt, failure=failure)


def find_merge_blocker(plan: MergePlan, options: MergeOptions) -> MergeResult | None:
    """Return a failed result if the plan already shows that the merge cannot succeed, or None if it can start.

    The result has a `fix_prompt` if the agent can remove the obstacle. A plan "in place" only commits files in the main
    checkout, so it has no branch that could conflict.
    """
    if options.method == PULL_REQUEST:
        return _build_failed_result(
            MergeFailureReason.BLOCKED, "A pull request is not a local merge. Use sot-tui merge --pr"
        )
    refusal = plan.explain_refusal(options)
    if refusal:
        return _build_failed_result(MergeFailureReason.BLOCKED, refusal)
    commits_first = plan.will_commit_uncommitted_files(options)
    if commits_first and plan.working_agent:
        return _build_failed_result(
            MergeFailureReason.BLOCKED, f"{plan.working_agent} has not finished its turn. Commit when it has"
        )
    blocker = _find_blocker_in_place(plan, options) if plan.is_in_place else _find_blocker_of_branch(plan, options)
    needs_identity = has_work_to_merge(plan, options) and plan.will_create_any_commit(options)
    if blocker is None and needs_identity and plan.lacks_identity:
        return _build_failed_result(MergeFailureReason.REJECTED, NO_IDENTITY)
    return blocker


def _find_blocker_in_place(plan: MergePlan, options: MergeOptions) -> MergeResult | None:
    if not plan.will_commit_uncommitted_files(options):
        return _build_failed_result(MergeFailureReason.BLOCKED, _explain_why_nothing_is_committed(plan))
    if plan.target_blocker:
        return _build_failed_result(MergeFailureReason.BLOCKED, plan.target_blocker)
    defects = plan.get_version_to_land(options).defects
    if any(defects):
        return _build_failed_result(MergeFailureReason.UNFIT, describe_merge_result_defects(plan, defects))
    return None


def _find_blocker_of_branch(plan: MergePlan, options: MergeOptions) -> MergeResult | None:
    if plan.commits.reverted or plan.commits.entangled:
        return _explain_work_that_target_took_out(plan)
    if not has_work_to_merge(plan, options):
        if not plan.uncommitted_files:
            return None
        message = f"There is nothing to merge until the work in {plan.source.branch} is committed"
        return _build_failed_result(MergeFailureReason.BLOCKED, message, prompts.build_commit_work_prompt(plan))
    if not plan.will_commit_uncommitted_files(options):
        return find_blocker_in_result(plan, options)
    # The new commit may be the fix, so the result is judged only with it. A landing looks at the target before that.
    blocker = _find_blocker_in_target_branch(plan, options)
    if blocker is None and plan.if_committed:
        return find_blocker_in_result(plan.if_committed, options)
    return blocker


def find_blocker_in_result(plan: MergePlan, options: MergeOptions) -> MergeResult | None:
    """Return a failed result if what the plan's commits merge to cannot land, or None."""
    if not plan.result.tree and not _might_git_resolve_conflicts(plan, options):
        prompt = prompts.build_resolve_conflicts_prompt(plan, plan.result.conflicts, options.method)
        return _build_failed_result(MergeFailureReason.CONFLICT, describe_conflict(plan, plan.result.conflicts), prompt)
    if any(plan.defects):
        prompt = prompts.build_fix_defects_prompt(plan, plan.defects)
        return _build_failed_result(MergeFailureReason.UNFIT, describe_merge_result_defects(plan, plan.defects), prompt)
    blocker = _find_blocker_in_target_branch(plan, options)
    if blocker or plan.replay_fault is None or plan.choose_method(options) != REBASE:
        return blocker
    message = describe_replay_fault(plan, plan.replay_fault)
    if plan.replay_fault is ReplayFault.DROPS_CHANGES:
        return _build_failed_result(MergeFailureReason.BLOCKED, message)
    prompt = prompts.build_resolve_conflicts_prompt(plan, (), REBASE)
    return _build_failed_result(MergeFailureReason.CONFLICT, message, prompt)


def describe_replay_fault(plan: MergePlan, fault: ReplayFault) -> str:
    if fault is ReplayFault.DROPS_CHANGES:
        return f"A rebase would drop changes made in the merge commits of {plan.source.branch}. Merge or squash"
    return f"The commits of {plan.source.branch} conflict when replayed one by one. Merge or squash"


def _explain_work_that_target_took_out(plan: MergePlan) -> MergeResult:
    """Return the failure of a branch that has commits which the target has reverted, or dropped between its own."""
    branch = plan.source.branch
    entangled = plan.commits.entangled
    if entangled:
        message = describe_entangled_commits(branch, plan.target, entangled)
        prompt = prompts.build_take_out_commits_prompt(branch, plan.target, entangled)
        return _build_failed_result(MergeFailureReason.UNFIT, message, prompt)
    message = (
        f"{plan.target} has reverted {pluralize(plan.commits.reverted, 'commit')} of {branch}, which "
        f"git would not merge again. Merge {plan.target} into the branch and revert the revert there"
    )
    prompt = prompts.build_restore_reverted_work_prompt(plan)
    return _build_failed_result(MergeFailureReason.CONFLICT, message, prompt)


def _explain_why_nothing_is_committed(plan: MergePlan) -> str:
    if plan.uncommitted_files:
        return "The files are not committed"
    return "No file is chosen. Those from before the agent started are left out"


def _find_blocker_in_target_branch(plan: MergePlan, options: MergeOptions) -> MergeResult | None:
    """Return a failed result if the target's state or settings forbid the merge. The last reason found is given."""
    message = plan.target_blocker
    if plan.commits.needs_pull and options.method != MERGE:
        message = (
            f"{plan.source.branch} has commits from the remote's {plan.target}. Pull {plan.target} first, or merge"
        )
    needs_commit = plan.commits_behind_target or plan.commits.has_merges or options.message
    if options.method == MERGE and plan.is_fast_forward_only and needs_commit:
        message = "The git setting merge.ff allows no merge commit. Squash or rebase"
    return MergeResult(ok=False, message=message, failure=MergeFailureReason.BLOCKED) if message else None


def _might_git_resolve_conflicts(plan: MergePlan, options: MergeOptions) -> bool:
    """Return whether a rebase, rerere or a merge option might resolve the conflicts that the plan predicts."""
    if plan.replays_commits(options):
        return options.method == REBASE
    has_means = plan.uses_rerere or plan.configured_git_merge_options or "pull.twohead" in plan.config
    return bool(has_means) and not plan.result.differs_from_git


def describe_merge_blocker(plan: MergePlan, options: MergeOptions) -> str:
    """Return why the merge cannot go ahead with these options and what to do about it, or "" if it can."""
    obstacle = find_merge_blocker(plan, options)
    return obstacle.message if obstacle else ""


def build_unblock_merge_prompt(plan: MergePlan, options: MergeOptions) -> str:
    """Return a prompt that asks the agent to resolve conflicts or commit its work, or "" if neither would help."""
    if plan.explain_refusal(options):
        return ""
    obstacle = find_merge_blocker(plan, options)
    if obstacle and obstacle.fix_prompt:
        return obstacle.fix_prompt
    result = plan.get_version_to_land(options).result
    if not result.tree:
        return prompts.build_resolve_conflicts_prompt(plan, result.conflicts, options.method)
    return (
        prompts.build_commit_work_prompt(plan) if plan.uncommitted_files and not (obstacle or plan.is_in_place) else ""
    )


def describe_conflict(plan: MergePlan, files: Sequence[str], opponents: Sequence[str] = ()) -> str:
    """Say what a branch conflicts with: the branches `opponents`, or else its target."""
    cause = f"conflicts with {join_names_with_limit(opponents, 3) or name_start(plan)}"
    if plan.conflicts_with_dropped_work and not opponents:
        cause = "builds on work that was dropped"
    return f"{plan.source.branch} {cause}" + (f" in {join_names_with_limit(files, 3)}" if files else "")


def describe_private_files(files: Sequence[PrivateFile]) -> str:
    """Return a phrase such as `.env, a copy of your ignored file`."""
    more = f", and {pluralize(len(files) - 1, 'more such file')}" if len(files) > 1 else ""
    return f"{files[0].name}, {files[0].cause}{more}"


def describe_merge_result_defects(plan: MergePlan, defects: MergeResultDefects) -> str:
    if defects.private_files:
        return f"{plan.source.branch} adds {describe_private_files(defects.private_files)}. That never lands"
    if defects.files_with_markers:
        return f"{plan.source.branch} adds conflict markers to {join_names_with_limit(defects.files_with_markers, 3)}"
    return (
        f"{plan.source.branch} points the submodule "
        f"{join_names_with_limit(defects.unreachable_submodules, 3)} at a commit "
        f"that is neither pushed nor in {plan.checkout}. Push it, or fetch it there"
    )


def will_remove_worktree(plan: MergePlan, options: MergeOptions) -> bool:
    """Return whether the worktree will be removed after the merge."""
    return options.clean and not plan.get_reason_to_keep_worktree(options)


def list_merge_plan_details(plan: MergePlan, options: MergeOptions) -> list[tuple[str, str]]:
    """Return the plan's facts as (label, text) pairs, as they are printed and sent."""
    return [(fact.label, fact.text) for fact in list_plan_facts(plan, options)]


def list_plan_facts(plan: MergePlan, options: MergeOptions) -> list[PlanFact]:
    """Return everything that the merge will do, and what it skips."""
    source = plan.source
    details = _list_commands(plan, options)
    if plan.is_in_place:
        details += [
            PlanFact("Commits", join_names_with_limit(plan.uncommitted_files)),
            PlanFact("Left out", "; ".join(plan.stray_work)),
            *_describe_file_choice(plan),
            _describe_untried_files(plan, options),
            PlanFact("Hooks", ", ".join(plan.hooks_to_run(options))),
            PlanFact("Skips", "; ".join(list_checks_disabled_by_options(plan, options))),
        ]
        return [fact for fact in details if fact.text]
    if has_work_to_merge(plan, options):
        details += [*_list_merge_summary_fields(plan, options), *_describe_file_choice(plan)]
    if plan.uncommitted_files and not plan.will_commit_uncommitted_files(options):
        count = pluralize(len(plan.uncommitted_files), "file")
        details.append(
            PlanFact("Left out", f"{count} not committed: {join_names_with_limit(plan.uncommitted_files, 3)}")
        )
    details.append(PlanFact("Left out", "; ".join(plan.stray_work)))
    dropped = describe_dropped_commits(plan.target, plan.commits.dropped)
    details.append(PlanFact("Left out", dropped[:1].upper() + dropped[1:]))
    branch_and_folder = f"Branch {source.branch} and {source.path}"
    if will_remove_worktree(plan, options):
        details += [
            PlanFact("Ends", ", ".join(occupant.name for occupant in plan.rows), FactRole.ROUTINE),
            PlanFact(
                "Removes", branch_and_folder + (", once it is merged" if plan.for_request else ""), FactRole.ROUTINE
            ),
        ]
        if plan.consent.ignored:
            details.append(
                PlanFact("Deletes", f"For good, the ignored {join_names_with_limit(plan.consent.ignored, 30)}")
            )
    else:
        details += [
            PlanFact("Keeps", branch_and_folder, FactRole.ROUTINE),
            PlanFact(WHY_KEPT, plan.get_reason_to_keep_worktree(options) if options.clean else ""),
        ]
    is_replayed = plan.replays_commits(options) and (plan.commits_behind_target or plan.commits.has_borrowed)
    rewrites = plan.choose_method(options) == SQUASH or is_replayed
    if plan.commits.earlier_tips or (rewrites and has_work_to_merge(plan, options)):
        details.append(PlanFact("Saves", f"Its commits, under {SQUASHED_REFS}/{source.branch}", FactRole.ROUTINE))
    return [fact for fact in details if fact.text]


def _list_commands(plan: MergePlan, options: MergeOptions) -> list[PlanFact]:
    """List the project's commands that will run. They come first in a plan, to be always visible."""
    settings = plan.settings
    if not has_work_to_merge(plan, options):
        return (
            [PlanFact("Teardown", settings.teardown, FactRole.COMMAND)] if will_remove_worktree(plan, options) else []
        )
    check = settings.check if options.check else ""
    sets_up = bool(check or plan.hooks_to_run(options))
    return [
        *(
            PlanFact("Lock file", describe_relocking(lock.path, lock.command), FactRole.COMMAND)
            for lock in plan.get_version_to_land(options).result.lock_files
        ),
        PlanFact("Set-up", settings.setup if sets_up else "", FactRole.COMMAND),
        PlanFact("Check", check if settings.check else "Not set, so this work is not tested", FactRole.COMMAND),
        PlanFact(
            "Teardown", settings.teardown if sets_up or will_remove_worktree(plan, options) else "", FactRole.COMMAND
        ),
    ]


def describe_relocking(path: str, command: str) -> str:
    return f"{path} is regenerated with `{command}`"


def _describe_file_choice(plan: MergePlan) -> list[PlanFact]:
    """Say which files also hold edits from before the agent started, and which files are not chosen for the commit."""
    mixed = join_names_with_limit(sorted(set(plan.earlier.edited_since).intersection(plan.uncommitted_files)), 3)
    return [
        PlanFact("Includes", f"Edits from before the agent started, in {mixed}" if mixed else ""),
        PlanFact("Left out", join_names_with_limit(plan.unchosen_files, 3)),
    ]


def _describe_untried_files(plan: MergePlan, options: MergeOptions) -> PlanFact:
    is_untried = plan.commit_trial_error and plan.will_commit_uncommitted_files(options)
    return PlanFact("Not tried", f"The uncommitted files: {plan.commit_trial_error}" if is_untried else "")


def describe_added_commits(plan: MergePlan, options: MergeOptions) -> tuple[str, str] | None:
    """Return what the target gains, such as `1 commit` and `3 files, +61 -18`, or None if there is no commit yet."""
    if not plan.commit_subjects:
        return None
    counts = {word: int(count) for count, word in re.findall(r"(\d+) (file|ins|del)", plan.shortstat)}
    size = f"{pluralize(counts.get('file', 0), 'file')}, +{counts.get('ins', 0)} -{counts.get('del', 0)}"
    if plan.will_commit_uncommitted_files(options):
        size += ", plus the uncommitted files"
    return pluralize(len(plan.commit_subjects), "commit"), size


def _list_merge_summary_fields(plan: MergePlan, options: MergeOptions) -> list[PlanFact]:
    """List the facts of a merge that has work to merge, in the order in which they are shown. Many have no text."""
    hooks = plan.hooks_to_run(options)
    version = plan.get_version_to_land(options)
    result = version.result
    conflicts = "None" if result.tree else join_names_with_limit(result.conflicts)
    if not result.tree and _might_git_resolve_conflicts(version, options):
        conflicts += ", unless git resolves them"
    if result.tree and plan.will_commit_uncommitted_files(options) and not plan.if_committed:
        conflicts += ", not counting the uncommitted files"
    uncommitted = pluralize(len(plan.uncommitted_files), "uncommitted file")
    files = f"Commits {uncommitted}: {join_names_with_limit(plan.uncommitted_files)}"
    restored = join_names_with_limit(plan.get_version_to_land(options).restored_files)
    is_not_stacked = bool(version.commits.dropped) or version.commits.has_private_history
    pulls = f"The newer commits of the remote's {plan.target} that it is built on"
    return [
        PlanFact("Bypasses", plan.open_pull_request),
        PlanFact("First", files if plan.will_commit_uncommitted_files(options) else ""),
        PlanFact("Adds", ", ".join(describe_added_commits(plan, options) or ()), FactRole.ROUTINE),
        PlanFact(
            "",
            join_names_with_limit([subject.removesuffix(".") for subject in plan.commit_subjects], 3, "; "),
            FactRole.ROUTINE,
        ),
        PlanFact(
            "Restores",
            f"{restored}, which {plan.target} has taken out since the task began" if restored else "",
            FactRole.WARNING,
        ),
        PlanFact("Method" if is_not_stacked else "Stacked", _describe_stacking(version, options)),
        *(
            PlanFact("Changelog", f"{path}: the entries of both sides are kept", FactRole.SUMMARIZED)
            for path in result.changelogs
        ),
        PlanFact(
            "Conflicts",
            conflicts if version.commit_subjects else "",
            FactRole.NO_CONFLICTS if result.tree else FactRole.CONFLICTS,
        ),
        _describe_untried_files(plan, options),
        PlanFact("Lands on", _describe_home(plan)),
        PlanFact("Upstream", describe_upstream(plan), FactRole.SUMMARIZED),
        PlanFact("Pulls", pulls if plan.commits.start != plan.onto else ""),
        PlanFact("Hooks", ", ".join(hooks)),
        PlanFact("Skips", "; ".join(_list_skipped_steps(plan, options))),
        PlanFact(
            "Updates",
            "" if plan.home_machine else describe_updated_folder(plan.target_folder, is_interrupted=plan.interrupted),
            FactRole.NOTABLE if plan.interrupted else FactRole.ROUTINE,
        ),
    ]


def _describe_home(plan: MergePlan) -> str:
    if plan.home_machine is None:
        return ""
    return (
        f"{plan.target} of {plan.home_machine}, once you have seen there what arrives. Nothing is removed before that"
    )


def describe_dropped_commits(target: str, commits: Sequence[OwnCommit]) -> str:
    """Return a phrase such as `1 commit that main no longer has: Add rates`, or "" if there are no commits."""
    if not commits:
        return ""
    listed = join_names_with_limit([commit.subject.removesuffix(".") for commit in commits], 3, "; ")
    count = pluralize(len(commits), "commit")
    if all(commit.has_new_form for commit in commits):
        return f"the old form of {count} that {target} has amended or rebased: {listed}"
    return f"{count} that {target} no longer has: {listed}"


def describe_entangled_commits(branch: str, target: str, commits: Sequence[OwnCommit]) -> str:
    return (
        f"Between its own commits, {branch} has {describe_dropped_commits(target, commits)}. "
        f"Rebase it onto {target} with only its own"
    )


def _describe_stacking(plan: MergePlan, options: MergeOptions) -> str:
    """Say how the merge leaves out commits that the branch only started from ("borrowed" commits), or return ""."""
    if plan.commits.has_private_history and options.method != SQUASH:
        return "It is squashed, to leave out an earlier commit that has a copied file or an outside link"
    if plan.choose_method(options) != options.method:
        return "It is squashed, to leave out the commits that it only started from"
    if plan.commits.has_borrowed and options.method == MERGE and not plan.commits.dropped:
        return "Only its own commits are copied"
    return ""


def describe_updated_folder(folder: str, *, is_interrupted: bool) -> str:
    """Say which checkout's files a merge or undo changes. Empty if the branch is not checked out."""
    if not folder:
        return ""
    return f"The files in {folder}, after undoing an interrupted merge" if is_interrupted else f"The files in {folder}"


def list_checks_disabled_by_options(plan: MergePlan, options: MergeOptions) -> list[str]:
    """Return display names for what the user's merge options skip: the project's check command and git hooks."""
    would_run = plan.hooks_to_run(options.replace(hooks=True))
    unverified = [name for name in would_run if name not in plan.hooks_to_run(options)]
    skipped = []
    if plan.settings.check and not options.check:
        skipped.append("the check")
    if unverified:
        skipped.append(_format_hook_names(unverified))
    return skipped


def _list_skipped_steps(plan: MergePlan, options: MergeOptions) -> list[str]:
    """Name the check and the installed hooks that will not run, by the user's choice or the method's rules."""
    installed = [hook.name for hook in plan.hooks]
    skipped = list_checks_disabled_by_options(plan, options)
    if options.method == REBASE and plan.commits_behind_target and "post-rewrite" in installed:
        skipped.append(_format_hook_names(["post-rewrite"]))
    after = ("post-merge", "post-commit") if options.method == SQUASH else ("post-merge",)
    unannounced = [name for name in after if name in installed]
    if not (plan.target_folder or plan.for_request) and unannounced:
        skipped.append(f"{_format_hook_names(unannounced)}, as {plan.target} is not checked out")
    return skipped


def _format_hook_names(names: Sequence[str]) -> str:
    noun = "hooks" if len(names) > 1 else "hook"
    return f"the {', '.join(names)} {noun}"
