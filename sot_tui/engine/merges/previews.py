"""Plans merges and undos in the worker process, and turns the plans into values that a dashboard can show."""

from __future__ import annotations

import os
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from itertools import product
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.base.errors import SotError, UnreadableError
from sot_tui.engine.command_types.merges import (
    MergeDigest,
    MergePreview,
    MergeUndoPreview,
    MergeVariantPreview,
    PreviewMerges,
    UncommittedFile,
    UserConfirmedMergePlan,
)
from sot_tui.work import changes, gh, git
from sot_tui.work.merge import cleanup, dry_run, messages, plan as plans, undo, wording
from sot_tui.work.merge.wording import FactRole
from sot_tui.work.remove_worktree import RemovalConsent
from sot_tui.work.review.store import ReviewStore
from sot_tui.work.worktrees import join_names_with_limit

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from sot_tui.agents.occupant import AgentOrShellInFolder
    from sot_tui.comm.home import CommHome
    from sot_tui.work.merge.plan import MergePlan

_PLANNING_THREADS = 4
_TRIAL_IDENTITY = ("-c", "user.name=sot-tui", "-c", "user.email=sot-tui@localhost")


class AgentToMerge(NamedTuple):
    """An agent to plan a merge for. Its folder is empty if it has none on this machine."""

    key: str
    name: str
    folder: str
    topics: tuple[str, ...] = ()
    """Its task and its title, for the commit message."""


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
    with ThreadPoolExecutor(_PLANNING_THREADS) as pool:
        for agent, plan in zip(agents, pool.map(get_plan_or_error, agents), strict=True):
            if isinstance(plan, str):
                unplanned.append(_build_error_preview(agent, plan))
            elif twins := [other for other, item in planned.items() if item.source.path == plan.source.path]:
                unplanned.append(MergePreview(*agent[:3], error=f"It works on the same branch as {twins[0].name}"))
            else:
                planned[agent] = plan
        planned = planned if request.into else _order_stacked_branches(planned)
        previews = pool.map(_build_merge_preview, planned, planned.values())
        return [*_add_conflict_warnings(previews, planned), *unplanned]


def _order_stacked_branches(planned: dict[AgentToMerge, MergePlan]) -> dict[AgentToMerge, MergePlan]:
    """Order merge plans so that a branch that is based on another listed branch comes after that base.

    The dependent branch is also retargeted, to merge into the same branch as its base.
    """
    owners = {(plan.common, plan.source.branch): agent for agent, plan in planned.items()}
    ordered: dict[AgentToMerge, MergePlan] = {}

    def add_after_base_branch(agent: AgentToMerge, descendants: frozenset[AgentToMerge]) -> MergePlan:
        if agent not in ordered:
            plan = planned[agent]
            if (owner := owners.get((plan.common, plan.target))) and owner not in {agent, *descendants}:
                base = add_after_base_branch(owner, descendants | {agent})
                plan = plan._replace(
                    target=base.target, target_folder=base.target_folder, target_blocker=base.target_blocker
                )
            ordered[agent] = plan
        return ordered[agent]

    for agent in planned:
        add_after_base_branch(agent, frozenset())
    return ordered


def _add_conflict_warnings(
    previews: Iterable[MergePreview], planned: dict[AgentToMerge, MergePlan]
) -> list[MergePreview]:
    """Add a warning to each preview whose branch would conflict with an earlier merge in the list.

    Conflicts are predicted twice: without the agents' uncommitted files, and as if those were committed.
    """
    if len(planned) < 2:
        return list(previews)
    warnings = if_committed = _predict_conflicts_in_queue(planned, commits_first=False)
    if any(plan.uncommitted_files for plan in planned.values()):
        if_committed = _predict_conflicts_in_queue(planned, commits_first=True)
    return [
        replace(item, warning=warnings.get(item.agent, ""), warning_if_committed=if_committed.get(item.agent, ""))
        for item in previews
    ]


def _predict_conflicts_in_queue(planned: dict[AgentToMerge, MergePlan], *, commits_first: bool) -> dict[str, str]:
    """Simulate merging the branches in order, without changing any ref.

    Return a warning for each branch that conflicts, or that could not be tested against all the earlier branches.
    """
    tips: dict[tuple[str, str], str] = {}
    changed_by: dict[tuple[str, str], str] = {}
    untried: dict[tuple[str, str], str] = {}
    warnings: dict[str, str] = {}
    for agent, plan in planned.items():
        commits = commits_first and bool(plan.uncommitted_files)
        will_run = not plan.working_agent if commits else plan.commit_subjects and plan.result.tree
        if not will_run:
            continue
        target = (plan.common, plan.target)
        try:
            head = _make_trial_commit(plan) if commits else plan.source.head
            onto = tips.get(target, plan.commits.start)
            earlier = filter(None, (*plan.commits.earlier_tips, plan.commits.stacked_on))
            result = dry_run.compute_trial_merge(plan.checkout, onto, head, list(earlier))
            if not result.tree:
                names = (changed_by.get((plan.common, path), "the others") for path in result.conflicts)
                culprits = join_names_with_limit(list(dict.fromkeys(names)), 3) or "the others"
                cause = f"after {culprits}" if target in tips else f"with {plan.target}"
                warnings[agent.key] = f"Will conflict {cause}: {join_names_with_limit(result.conflicts, 3)}"
                continue
            commit = ("commit-tree", "-m", "Trial merge", "-p", onto, "-p", head, result.tree)
            tips[target] = git.read_output(plan.checkout, *_TRIAL_IDENTITY, *commit)
            paths = [change.name for change in plan.changes] + list(plan.uncommitted_files if commits else ())
            changed_by |= {(plan.common, path): agent.name for path in paths}
        except SotError as error:
            untried.setdefault(target, f"Conflicts are not known, because {agent.name} was not tried: {error.message}")
        if target in untried:
            warnings[agent.key] = untried[target]
    return warnings


def _make_trial_commit(plan: MergePlan) -> str:
    """Return a new commit of a worktree's files, without moving any branch. Raises SotError if a file is unreadable."""
    snapshot = changes.read_git_snapshot(plan.source.path, store=f"{plan.common}/objects")
    if not snapshot.tree or snapshot.omitted:
        raise UnreadableError("some of its uncommitted files are too large or cannot be read")
    commit = ("commit-tree", "-m", "Trial commit", "-p", plan.source.head, snapshot.tree)
    return git.read_output(plan.checkout, *_TRIAL_IDENTITY, *commit)


def build_merge_confirmation_details(plan: MergePlan, agent: str, name: str) -> UserConfirmedMergePlan:
    """Extract the merge details that the user confirms, such as branch and target.

    The merge runs only if they still hold.
    """
    source, settings = plan.source, plan.settings
    return UserConfirmedMergePlan(
        agent, name, source.path, plan.repo.main.path, source.branch, source.head, plan.target,
        commit_count=len(plan.commit_subjects), check=settings.check, setup=settings.setup,
        uncommitted=plan.uncommitted_fingerprint if plan.uncommitted_files else "",
        rows=tuple(occupant.row for occupant in plan.rows), ignored=plan.consent.ignored,
        files=plan.uncommitted_files if plan.is_main_checkout else None,
    )  # fmt: skip


def _build_merge_preview(agent: AgentToMerge, plan: MergePlan) -> MergePreview:
    commit_message = messages.suggest_commit_message(plan, agent.topics) if plan.uncommitted_files else ""
    all_options = (
        plans.MergeOptions(method, clean, commit_message=message)
        for method, clean, message in product(
            (plans.MERGE, plans.SQUASH, plans.REBASE), (True, False), dict.fromkeys(("", commit_message))
        )
    )
    try:
        return MergePreview(
            *agent[:3],
            shown=build_merge_confirmation_details(plan, agent.key, agent.name),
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

    def find(*roles: FactRole) -> tuple[int, ...]:
        return tuple(position for position, fact in enumerate(facts) if fact.role in roles)

    ended = plan.rows if wording.will_remove_worktree(plan, options) else ()
    return MergeDigest(
        added=wording.describe_added_commits(plan, options),
        ends=", ".join(occupant.name for occupant in ended),
        is_in_place=plan.is_in_place,
        routine=find(FactRole.ROUTINE, FactRole.NO_CONFLICTS),
        commands=find(FactRole.COMMAND),
        conflicts=find(FactRole.CONFLICTS, FactRole.NO_CONFLICTS),
    )


def preview_undo(home: CommHome, folder: str, occupants: Sequence[AgentOrShellInFolder]) -> MergeUndoPreview:
    """Describe undoing the last merge in a folder's repository. Raises SotError if there is none."""
    plan = undo.plan_undo(home, folder, occupants)
    title, facts = f"{undo.format_undo_title(plan)}?", tuple(undo.describe_undo(plan))
    return MergeUndoPreview(title, facts, plan.repo.main.path, plan.record.new, plan.blocker)
