"""Plans merges and undos in the worker process, and turns the plans into values that a dashboard can show."""

import os
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import product

from sot_tui.base.errors import RefusedError, SotError
from sot_tui.base.task_text import make_commit_subject
from sot_tui.command_types.merges import (
    MergeDigest,
    MergePreview,
    MergeUndoPreview,
    MergeVariantPreview,
    MethodForecast,
    PreviewMerges,
    UncommittedFile,
    UserConfirmedMergePlan,
)
from sot_tui.engine.merges.worker_jobs import AgentToMerge
from sot_tui.engine.outcomes.missing_folders import explain_missing_folder
from sot_tui.fleet.queries.branch_titles import replace_branches
from sot_tui.git import gh, runner, worktrees
from sot_tui.git.checks.inputs import find_unapproved_command
from sot_tui.git.left_out_files import has_files_to_commit
from sot_tui.git.merges import cleanup, messages, order, passed_trees, plan as plans, planning, undo, wording
from sot_tui.git.merges.pending import offering
from sot_tui.git.merges.plan import MergePlan
from sot_tui.git.merges.upstream import UpstreamFetcher
from sot_tui.git.pulls.cache import PullRequestCache
from sot_tui.git.pulls.combined import following
from sot_tui.git.pulls.combined.plan import explain_unseen_work, group_by_target, plan_combined_request, uses_gh
from sot_tui.git.remove_worktree import RemovalConsent
from sot_tui.git.reviews.store import ReviewStore
lazy from sot_tui.agents.occupant import AgentOrShellInFolder
lazy from sot_tui.comm.home import CommHome


def preview_merges(
    home: CommHome,
    agents: Sequence[AgentToMerge],
    occupants: Sequence[AgentOrShellInFolder],
    request: PreviewMerges,
    task_titles: Mapping[str, str] | None = frozendict(),
) -> list[MergePreview]:
    """Plan each agent's merge, and return the previews in merge order.

    The order is the one given, except that a branch based on another listed branch comes after it. Agents whose merge
    cannot be planned come last, each with its error. `task_titles` has the title of each task by its folder, and no
    follower may be merged into one of those. It is None if the tasks are unknown.
    """
    fetcher = UpstreamFetcher()

    def plan_agent(agent: AgentToMerge) -> MergePlan:
        if not agent.folder:
            raise RefusedError("That agent has no folder on this machine")
        ignored = cleanup.list_ignored_files_to_lose(agent.folder) if request.delete_ignored else ()
        plan = planning.plan_merge(
            home,
            agent.folder,
            occupants,
            request.into,
            consent=RemovalConsent(ignored),
            chosen=request.files,
            fetcher=fetcher,
            for_request=request.for_request,
        )
        return planning.foresee_refusals(plan, occupants)

    planned, refused = order.plan_landing(agents, plan_agent, get_name=lambda agent: agent.name)
    unplanned = [_build_error_preview(agent, error) for agent, error in refused]
    ordered = [plan for _, plan in planned]
    with ThreadPoolExecutor(planning.PLANNING_THREADS) as pool:
        previews = list(pool.map(_build_merge_preview, (agent for agent, _ in planned), ordered))
    missing_bases = [_explain_missing_base(plan, ordered, task_titles) for plan in ordered]
    if len(agents) > 1 or request.for_request:
        previews = list(map(_leave_out, _add_forecasts(previews, ordered), missing_bases, strict=False))
    else:
        previews = list(map(_block_local_merge, previews, missing_bases, strict=False))
    if request.for_request:
        previews = _add_request_plans(previews, ordered)
    elif len(agents) == 1 and ordered:
        has_own_request = not ordered[0].combined_request and uses_gh(ordered[0].source.path)
        previews = [previews[0].replace(uses_gh=has_own_request)]
    return [*previews, *unplanned]


def _explain_missing_base(plan: MergePlan, ordered: list[MergePlan], task_titles: Mapping[str, str] | None) -> str:
    """Say that a task would only be merged into the task that it follows, or return ""."""
    if plan.clearance.rejection or not order.is_left_behind(plan, ordered, task_titles):
        return ""
    titles = (title for folder, title in (task_titles or {}).items() if order.is_target_in(plan, folder))
    return replace_branches(order.describe_missing_base(plan, task_titles), {plan.target: next(titles, "")})


def _leave_out(preview: MergePreview, reason: str) -> MergePreview:
    if not reason:
        return preview
    return MergePreview(
        preview.agent, preview.name, preview.folder, error=reason, branches=preview.branches, follows=preview.follows
    )


def _block_local_merge(preview: MergePreview, reason: str) -> MergePreview:
    """Keep the plan of a single task, since a pull request of its own is still possible."""
    if not reason:
        return preview
    return preview.replace(descriptions=tuple(variant.replace(blocker=reason) for variant in preview.descriptions))


def _add_request_plans(previews: list[MergePreview], ordered: list[MergePlan]) -> list[MergePreview]:
    """Add to each task the plan of the combined request that it goes into."""
    pairs = zip(previews, ordered, strict=True)
    sendable = [(preview, preview.shown, plan) for preview, plan in pairs if preview.shown]
    completed = {}
    for positions in group_by_target([plan for _, _, plan in sendable]):
        group = [sendable[position] for position in positions]
        request = plan_combined_request([plan for _, _, plan in group], [shown.task_subject for _, shown, _ in group])
        for preview, shown, _ in group:
            completed[preview.agent] = preview.replace(
                shown=shown.replace(request=request.fingerprint, agent_folder=preview.folder),
                request_facts=request.facts,
                request_blocker=request.blocker,
            )
    return [completed.get(preview.agent, preview) for preview in previews]


def _list_methods(plan: MergePlan) -> tuple[str, ...]:
    """Return the methods that a plan is described for. The first is that of `MergePreview.forecast`."""
    return (plans.SQUASH,) if plan.for_request else (plans.MERGE, plans.SQUASH, plans.REBASE)


def _add_forecasts(previews: list[MergePreview], ordered: list[MergePlan]) -> list[MergePreview]:
    """Say what becomes of each task by each method: once without the agents' uncommitted files, and once with them."""
    if not ordered:
        return previews
    names = {item.agent: item.name for item in previews}
    forecaster = order.LandingForecaster(dict(zip(names, ordered, strict=True)))
    methods = _list_methods(ordered[0])
    forecasts = {}
    for method, commits_first in product(methods, (False, True)):
        options = plans.MergeOptions(method, commit_message="Trial" if commits_first else "")
        forecasts[method, commits_first] = forecaster.forecast(dict.fromkeys(names, options))

    def add_forecast(preview: MergePreview) -> MergePreview:
        forecast = forecasts[methods[0], False][preview.agent]
        forecast_if_committed = forecasts[methods[0], True][preview.agent]
        by_method = (
            MethodForecast(method, forecasts[method, False][preview.agent], forecasts[method, True][preview.agent])
            for method in methods
        )
        warning, warning_if_committed = (
            f"It{outcome.explain_why_it_stays(names)}" if outcome.stays and not outcome.problem else ""
            for outcome in (forecast, forecast_if_committed)
        )
        return preview.replace(
            forecast=forecast,
            forecast_if_committed=forecast_if_committed,
            method_forecasts=tuple(by_method),
            warning=warning,
            warning_if_committed=warning_if_committed,
        )

    return list(map(add_forecast, previews))


def _build_confirmation_details(plan: MergePlan, agent: AgentToMerge) -> UserConfirmedMergePlan:
    """Extract the merge details that the user confirms, such as branch and target.

    The merge runs only if they still hold.
    """
    source = plan.source
    settings = plan.settings
    return UserConfirmedMergePlan(
        agent.key, agent.name, source.path, plan.repo.main.path, source.branch, source.head, plan.target,
        commit_count=len(plan.commit_subjects), check=settings.check, setup=settings.setup,
        uncommitted=plan.uncommitted_fingerprint if plan.uncommitted_files else "",
        rows=tuple(occupant.row for occupant in plan.rows), ignored=plan.consent.ignored,
        files=plan.uncommitted_files if plan.is_main_checkout else None,
        task_subject=agent.task_subject,
    )  # fmt: skip


def _build_merge_preview(agent: AgentToMerge, plan: MergePlan) -> MergePreview:
    shown = _build_confirmation_details(plan, agent)
    commit_message = messages.suggest_commit_subject(plan, agent.task_subject) if plan.uncommitted_files else ""
    # Every combination is described now, so that the dialog can change an option without planning again.
    commit_messages = ("", commit_message) if commit_message else ("",)
    all_options = (
        plans.MergeOptions(method, clean, commit_message=message, subject=agent.task_subject)
        for method, clean, message in product(_list_methods(plan), (True, False), commit_messages)
    )
    has_remote = not plan.is_in_place and bool(runner.read_git_or_empty(plan.source.path, "remote"))
    files = _list_files_to_choose_from(plan)
    try:
        return MergePreview(
            agent.key,
            agent.name,
            agent.folder,
            shown=shown,
            descriptions=tuple(_build_merge_description(plan, options) for options in all_options),
            default_method=plan.default_method,
            commit_message=commit_message,
            commit_message_if_shown=_suggest_subject_from_conversation(agent, plan),
            uncommitted_count=len(plan.uncommitted_files),
            branches=tuple(planning.list_target_branches(plan)),
            can_open_pull_request=has_remote and gh.is_gh_installed(),
            can_combine=has_remote,
            unsent_comments=ReviewStore(os.environ, agent.folder).count_unsent_comments(),
            ignored_files=cleanup.list_ignored_files_to_lose(agent.folder)
            if plan.keep_reason_if_committed
            else plan.consent.ignored,
            files=files,
            has_files_to_commit=has_files_to_commit(plan.source.path, [file.name for file in files]),
            check_secs=passed_trees.read_duration(plan),
            are_commands_approved=not find_unapproved_command(plan.common, plan.settings),
            is_accepted=plan.clearance.is_accepted,
            needs_review=bool(plan.clearance.rejection or plan.clearance.late_change),
            follows=plan.own_base if plan.own_base.startswith(worktrees.BRANCH_PREFIX) else None,
            blocker_if_carried=explain_unseen_work(plan) if plan.for_request else None,
            stray_work=plan.stray_work,
        )
    except SotError as error:
        return MergePreview(agent.key, agent.name, agent.folder, error=error.message)


def _suggest_subject_from_conversation(agent: AgentToMerge, plan: MergePlan) -> str | None:
    if not plan.uncommitted_files:
        return None
    if subject := messages.suggest_subject_from_report(plan, agent.report):
        return subject
    if agent.task_subject:
        return None
    return messages.suggest_commit_subject(plan, make_commit_subject(*agent.topics))


def _list_files_to_choose_from(plan: MergePlan) -> tuple[UncommittedFile, ...]:
    """List the uncommitted files among which the user chooses in a main checkout. A worktree has no such choice.

    Files that were already changed before the agent started come last.
    """
    chosen = set(plan.uncommitted_files)
    earlier = {*plan.earlier.untouched, *plan.earlier.edited_since}
    names = chosen.union(plan.unchosen_files) if plan.is_main_checkout else ()
    files = (
        UncommittedFile(name, name in chosen, name in earlier, name in plan.earlier.edited_since)
        for name in sorted(names)
    )
    return tuple(sorted(files, key=lambda file: file.is_earlier))


def _build_error_preview(agent: AgentToMerge, error: SotError) -> MergePreview:
    """Build a merge preview that carries `error` instead of a plan.

    It lists the repository's branches, so that the user can try another target branch.
    """
    if not agent.folder or isinstance(error, order.SameBranchError):
        return MergePreview(agent.key, agent.name, agent.folder, error=error.message)
    if isinstance(error, planning.NothingToCommitError):
        reason = error.reason
    else:
        reason = explain_missing_folder(agent.folder) or error.message
    command = ("for-each-ref", "--sort=-committerdate", "--count=200", "--format=%(refname:lstrip=2)", "refs/heads")
    branches = runner.read_git_or_empty(agent.folder, *command).split()
    choices = tuple(branches) if len(branches) > 1 else ()
    return MergePreview(agent.key, agent.name, agent.folder, error=reason, branches=choices)


def _build_merge_description(plan: MergePlan, options: plans.MergeOptions) -> MergeVariantPreview:
    version = plan.get_version_to_land(options)
    return MergeVariantPreview(
        options.method,
        options.clean,
        plan.will_commit_uncommitted_files(options),
        wording.format_merge_title(plan, options),
        tuple(wording.list_merge_plan_details(plan, options)),
        has_commits=wording.has_work_to_merge(plan, options),
        removes_worktree=wording.will_remove_worktree(plan, options),
        blocker=wording.describe_merge_blocker(plan, options),
        fix_prompt=wording.build_unblock_merge_prompt(plan, options),
        has_conflicts=not version.result.tree or any(version.defects),
        digest=_build_merge_digest(plan, options),
        added_subject=messages.describe_added_subject(plan, options),
    )


def _build_merge_digest(plan: MergePlan, options: plans.MergeOptions) -> MergeDigest:
    facts = wording.list_plan_facts(plan, options)

    def find(*roles: wording.FactRole) -> tuple[int, ...]:
        return tuple(position for position, fact in enumerate(facts) if fact.role in roles)

    ended = plan.rows if wording.will_remove_worktree(plan, options) else ()
    return MergeDigest(
        added=wording.describe_added_commits(plan, options),
        ends=", ".join(occupant.name for occupant in ended),
        is_in_place=plan.is_in_place,
        routine=find(wording.FactRole.ROUTINE, wording.FactRole.NO_CONFLICTS),
        commands=find(wording.FactRole.COMMAND),
        conflicts=find(wording.FactRole.CONFLICTS, wording.FactRole.NO_CONFLICTS),
        warnings=find(wording.FactRole.WARNING),
    )


def preview_undo(home: CommHome, folder: str, occupants: Sequence[AgentOrShellInFolder]) -> MergeUndoPreview:
    """Describe undoing the last merge in a folder's repository. Raises SotError if there is none."""
    request = PullRequestCache(home, os.environ).read().find_combined_request(folder)
    if request:
        heading, details = following.describe_withdrawal(request)
        return MergeUndoPreview(f"{heading}?", tuple(details), request.repository, request.commit, button="Withdraw")
    if offer := offering.find_offer(folder):
        heading, offer_facts = offering.describe_withdrawal(offer)
        return MergeUndoPreview(f"{heading}?", offer_facts, offer.repository, offer.new, button="Withdraw")
    plan = undo.plan_undo(home, folder, occupants)
    title = f"{undo.format_undo_title(plan)}?"
    facts = tuple(undo.describe_undo(plan))
    return MergeUndoPreview(title, facts, plan.repo.main.path, plan.record.new, plan.blocker)
