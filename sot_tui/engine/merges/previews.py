"""Plans merges and undos in the worker process, and turns the plans into values that a dashboard can show."""

from __future__ import annotations

import os
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from itertools import product
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.base.errors import SotError
from sot_tui.base.task_text import make_commit_subject
from sot_tui.engine.command_types.merges import (
    MergeDigest,
    MergePreview,
    MergeUndoPreview,
    MergeVariantPreview,
    PreviewMerges,
    UncommittedFile,
    UserConfirmedMergePlan,
)
from sot_tui.work import gh, git
from sot_tui.work.checks.inputs import find_unapproved_command
from sot_tui.work.merge import cleanup, messages, order, passed_trees, plan as plans, undo, wording
from sot_tui.work.remove_worktree import RemovalConsent
from sot_tui.work.review.store import ReviewStore

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.agents.occupant import AgentOrShellInFolder
    from sot_tui.comm.home import CommHome
    from sot_tui.work.merge.plan import MergePlan


class AgentToMerge(NamedTuple):
    """An agent to plan a merge for. Its folder is empty if it has none on this machine."""

    key: str
    name: str
    folder: str
    topics: tuple[str, ...] = ()
    """Its titles and the first line of its task, for a commit's subject."""
    task: str = ""


def preview_merges(
    home: CommHome, agents: Sequence[AgentToMerge], occupants: Sequence[AgentOrShellInFolder], request: PreviewMerges
) -> list[MergePreview]:
    """Plan each agent's merge, and return the plans in merge order.

    That is the order given, except that a branch based on another listed branch comes after it.
    """

    def get_plan_or_error(agent: AgentToMerge) -> MergePlan | str:
        try:
            if agent.folder:
                ignored = cleanup.list_ignored_files_to_lose(agent.folder) if request.delete_ignored else ()
                return plans.plan_merge(
                    home, agent.folder, occupants, request.into, consent=RemovalConsent(ignored), chosen=request.files
                )
        except SotError as error:
            return error.message
        return "That agent has no folder on this machine"

    planned: dict[AgentToMerge, MergePlan] = {}
    unplanned: list[MergePreview] = []
    with ThreadPoolExecutor(plans.PLANNING_THREADS) as pool:
        for agent, plan in zip(agents, pool.map(get_plan_or_error, agents), strict=True):
            if isinstance(plan, str):
                unplanned.append(_build_error_preview(agent, plan))
            elif twins := [other for other, item in planned.items() if item.source.path == plan.source.path]:
                unplanned.append(MergePreview(*agent[:3], error=f"It works on the same branch as {twins[0].name}"))
            else:
                planned[agent] = plan
        given = list(planned)
        planned = {given[position]: plan for position, plan in order.order_plans(list(planned.values())).items()}
        previews = pool.map(_build_merge_preview, planned, planned.values())
        if len(agents) == 1:
            return [*previews, *unplanned]
        return [*_add_forecasts(list(previews), list(planned.values())), *unplanned]


def _add_forecasts(previews: list[MergePreview], ordered: list[MergePlan]) -> list[MergePreview]:
    """Say what becomes of each task: once without the agents' uncommitted files, and once with them."""
    names = {item.agent: item.name for item in previews}
    plans_by_key = {item.agent: plan for item, plan in zip(previews, ordered, strict=True)}
    plain = committed = order.forecast_landing(plans_by_key, commits_first=False)
    if any(plan.uncommitted_files for plan in ordered):
        committed = order.forecast_landing(plans_by_key, commits_first=True)

    def add_forecast(preview: MergePreview, plan: MergePlan) -> MergePreview:
        if order.is_left_behind(plan, ordered):
            return MergePreview(preview.agent, preview.name, preview.folder, error=order.describe_missing_base(plan))
        one, other = plain[preview.agent], committed[preview.agent]
        warnings = [
            f"It{item.explain_why_it_stays(names)}" * (item.stays and not item.problem) for item in (one, other)
        ]
        return replace(
            preview, forecast=one, forecast_if_committed=other, warning=warnings[0], warning_if_committed=warnings[1]
        )

    return list(map(add_forecast, previews, ordered))


def _build_confirmation_details(plan: MergePlan, agent: AgentToMerge) -> UserConfirmedMergePlan:
    """Extract the merge details that the user confirms, such as branch and target.

    The merge runs only if they still hold.
    """
    source, settings = plan.source, plan.settings
    return UserConfirmedMergePlan(
        agent.key, agent.name, source.path, plan.repo.main.path, source.branch, source.head, plan.target,
        commit_count=len(plan.commit_subjects), check=settings.check, setup=settings.setup,
        uncommitted=plan.uncommitted_fingerprint if plan.uncommitted_files else "",
        rows=tuple(occupant.row for occupant in plan.rows), ignored=plan.consent.ignored,
        files=plan.uncommitted_files if plan.is_main_checkout else None,
        subject=make_commit_subject(*agent.topics), task=agent.task,
    )  # fmt: skip


def _build_merge_preview(agent: AgentToMerge, plan: MergePlan) -> MergePreview:
    shown = _build_confirmation_details(plan, agent)
    commit_message = messages.suggest_commit_subject(plan, shown.subject) if plan.uncommitted_files else ""
    all_options = (
        plans.MergeOptions(method, clean, commit_message=message)
        for method, clean, message in product(
            (plans.MERGE, plans.SQUASH, plans.REBASE), (True, False), dict.fromkeys(("", commit_message))
        )
    )
    try:
        return MergePreview(
            *agent[:3],
            shown=shown,
            descriptions=tuple(_build_merge_description(plan, options) for options in all_options),
            default_method=plan.default_method,
            commit_message=commit_message,
            branches=tuple(plans.list_target_branches(plan)),
            can_open_pull_request=not plan.is_in_place
            and gh.is_gh_installed()
            and bool(git.read_output_or_empty(plan.source.path, "remote")),
            unsent_comments=ReviewStore(os.environ, agent.folder).count_unsent_comments(),
            ignored_files=cleanup.list_ignored_files_to_lose(agent.folder)
            if plan.keep_reason_if_committed
            else plan.consent.ignored,
            files=_list_files_to_choose_from(plan),
            check_secs=passed_trees.read_duration(plan),
            are_commands_approved=not find_unapproved_command(plan.common, plan.settings),
        )
    except SotError as error:
        return MergePreview(*agent[:3], error=error.message)


def _list_files_to_choose_from(plan: MergePlan) -> tuple[UncommittedFile, ...]:
    chosen, earlier = set(plan.uncommitted_files), {*plan.earlier.untouched, *plan.earlier.edited_since}
    names = chosen.union(plan.unchosen_files) if plan.is_main_checkout else ()
    files = (
        UncommittedFile(name, name in chosen, name in earlier, name in plan.earlier.edited_since)
        for name in sorted(names)
    )
    return tuple(sorted(files, key=lambda file: file.is_earlier))


def _build_error_preview(agent: AgentToMerge, error: str) -> MergePreview:
    """Build a merge preview that carries `error` instead of a plan.

    It lists the repository's branches, so that the user can try another target branch.
    """
    command = ("for-each-ref", "--sort=-committerdate", "--count=200", "--format=%(refname:lstrip=2)", "refs/heads")
    branches = git.read_output_or_empty(agent.folder, *command).split() if agent.folder else []
    return MergePreview(*agent[:3], error=error, branches=tuple(branches) if branches[1:] else ())


def _build_merge_description(plan: MergePlan, options: plans.MergeOptions) -> MergeVariantPreview:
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
        has_conflicts=not plan.result.tree or any(plan.defects),
        digest=_build_merge_digest(plan, options),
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
    )


def preview_undo(home: CommHome, folder: str, occupants: Sequence[AgentOrShellInFolder]) -> MergeUndoPreview:
    """Describe undoing the last merge in a folder's repository. Raises SotError if there is none."""
    plan = undo.plan_undo(home, folder, occupants)
    title, facts = f"{undo.format_undo_title(plan)}?", tuple(undo.describe_undo(plan))
    return MergeUndoPreview(title, facts, plan.repo.main.path, plan.record.new, plan.blocker)
