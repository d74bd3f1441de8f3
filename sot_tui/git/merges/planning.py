"""Works out what a merge would do: the commits, the conflicts, what blocks it, and what is removed afterwards.

Planning changes no file, index or branch, and runs no hook. The plan is brought up to date just before the merge.
"""

import os
import time
from collections.abc import Collection, Sequence
from functools import partial

from sot_tui.agents.occupant import AgentOrShellInFolder, name_working_agent
from sot_tui.base import processes
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.git import checkout, copies, project, repos, runner, worktree_journal, worktree_state, worktrees
from sot_tui.git.branches import base_branch, stacked
from sot_tui.git.branches.refs import is_commit_id
from sot_tui.git.branches.stray_work import list_stray_work
from sot_tui.git.confinement import marks
from sot_tui.git.conflicts import replay
from sot_tui.git.decisions.guard import read_clearance
from sot_tui.git.earlier_changes import find_earlier_changes
from sot_tui.git.left_out_files import LeftOutFiles
from sot_tui.git.merges import cleanup, dry_run, fast_forward, hooks, inspection, target as targets, uncommitted
from sot_tui.git.merges.commits import CommitsToMerge, select_commits_to_merge
from sot_tui.git.merges.plan import METHODS, MergePlan, find_repository, read_branch_tip
from sot_tui.git.merges.upstream import NO_UPSTREAM, UpstreamFetcher
from sot_tui.git.merges.vetting import private_files
from sot_tui.git.pulls.status_text import describe_pull_request_status
from sot_tui.git.pulls.tracking import PullRequestTracker
from sot_tui.git.remove_worktree import NO_CONSENT, RemovalConsent
from sot_tui.git.worktrees import Repository, Worktree
lazy from sot_tui.comm.home import CommHome

PLANNING_THREADS = 4
_MAX_TARGETS = 200


class NothingToCommitError(RefusedError):
    """A main checkout has nothing to merge or commit. `reason` says so to a user who only meant to commit."""

    def __init__(self, message: str, reason: str) -> None:
        super().__init__(message)
        self.reason = reason


def plan_merge(  # noqa: PLR0913  (all but the first four are optional keywords)
    home: CommHome,
    folder: str,
    all_occupants: Sequence[AgentOrShellInFolder],
    into: str = "",
    *,
    clean: bool = True,
    consent: RemovalConsent = NO_CONSENT,
    chosen: Sequence[str] | None = None,
    fetcher: UpstreamFetcher | None = None,
    for_request: bool = False,
) -> MergePlan:
    """Plan the merge of the branch that is checked out in `folder`. Raises SotError if there is nothing to merge.

    `clean=False` skips the slow check of whether the worktree could be removed afterwards. In the main checkout,
    `chosen` names the uncommitted files that may be committed; by default those that changed since its agent started.
    That default lacks what the user has left out before.
    Without a `fetcher`, the target is taken as it is, even if its upstream is newer.
    """
    try:
        source, target = _find_source_checkout(folder, into)
        work_tree = checkout.aim_at_branch(source, target)
        if for_request and work_tree.base == work_tree.branch:
            raise RefusedError(f"It works on {work_tree.branch} itself, so it has no branch for a pull request")
        plan = _plan_with_upstream(work_tree, all_occupants, fetcher, for_request=for_request)
        plan = plan.replace(own_base=source.base, consent=consent, stray_work=list_stray_work(source))
        plan = _add_pull_requests(home, plan, work_tree, for_request=for_request)
        present = targets.list_agents_and_shells_in_checkout(plan.source.path, all_occupants)
        files = _read_uncommitted_work(plan)
        plan = plan.replace(
            uncommitted_files=files.names,
            uncommitted_fingerprint=files.fingerprint,
            uncommitted_verb=files.verb,
            working_agent=name_working_agent(present),
            rows=tuple(occupant for occupant in present if occupant.row),
        )
        if plan.is_main_checkout:
            left_out = LeftOutFiles(home.disk, os.environ, plan.source.path).read()
            plan = _choose_files(plan, present, chosen, left_out)
        # This comes after the fingerprint, which then catches every later edit.
        only = plan.uncommitted_files if plan.is_in_place else None
        plan = plan.replace(clearance=read_clearance(home.disk, source, target, only))
        if not clean:
            return plan
        predict = partial(
            cleanup.predict_reason_to_keep_worktree, home, plan.repo, plan.source, plan.target, present, consent=consent
        )
        keep_reason = predict(committed=False)
        keep_reason_if_committed = predict(committed=True) if files.names else keep_reason
        return plan.replace(keep_reason=keep_reason, keep_reason_if_committed=keep_reason_if_committed)
    except OSError as error:
        raise RefusedError(describe_error(error)) from error


def foresee_refusals(
    plan: MergePlan, all_occupants: Sequence[AgentOrShellInFolder], *, may_commit: bool = True
) -> MergePlan:
    """Add to a plan that the user will see what a landing only finds out as it commits and builds.

    With `may_commit`, that includes the plan for the uncommitted files.
    """
    plan = plan.replace(lacks_identity=_lacks_identity(plan), replay_fault=find_replay_fault(plan))
    plan = plan.replace(restored_files=_list_restored_files(plan))
    if not (may_commit and plan.uncommitted_files) or plan.working_agent:
        return plan
    try:
        return plan.replace(if_committed=_plan_with_files_committed(plan, all_occupants))
    except (SotError, OSError) as error:
        return plan.replace(commit_trial_error=describe_error(error))


def _plan_with_files_committed(plan: MergePlan, all_occupants: Sequence[AgentOrShellInFolder]) -> MergePlan:
    """Plan again as the landing does after its commit. The commit that stands in for that one is on no branch."""
    top = plan.source.path
    uncommitted.refuse_if_too_large_to_try(top, plan.uncommitted_files)
    head = dry_run.commit_tree(top, uncommitted.write_tree(top, plan.uncommitted_files), plan.source.head)
    if plan.is_in_place:
        defects = inspection.find_merge_result_defects(top, top, plan.onto, head)
        return plan.replace(source=plan.source.replace(head=head), defects=defects)
    onto = plan.upstream.commit if plan.upstream.is_newer else ""
    work_tree = plan.work_tree.replace(head=head)
    committed = plan_merge_of_committed_work(work_tree, all_occupants, onto, for_request=plan.for_request)
    committed = committed.replace(restored_files=_list_restored_files(committed))
    # With the files' names, a prompt about this plan asks the agent to commit first.
    return committed.replace(
        upstream=plan.upstream, uncommitted_files=plan.uncommitted_files, replay_fault=find_replay_fault(committed)
    )


def _list_restored_files(plan: MergePlan) -> tuple[str, ...]:
    """An agent that resolves a conflict with a deleted file may keep the file, which is then its own change."""
    added = {change.name for change in plan.changes if change.old_mode == inspection.ABSENT_MODE}
    try:
        origin = base_branch.read_worktree_origin(plan.work_tree.git_folder) if added else None
        if origin is None or origin.base != plan.target or origin.start == plan.onto or not is_commit_id(origin.start):
            return ()
        since_start = inspection.list_changed_paths(plan.source.path, origin.start, plan.onto)
    except SotError:  # git has pruned the starting commit
        return ()
    return tuple(change.name for change in since_start if change.name in added)


def _lacks_identity(plan: MergePlan) -> bool:
    if plan.config.get("user.name") and plan.config.get("user.email"):
        return False
    return not runner.run_git(plan.checkout, "var", "GIT_COMMITTER_IDENT").ok


def find_replay_fault(plan: MergePlan) -> replay.ReplayFault | None:
    """Return why a rebase is certain to fail although the plan has no conflict, or None."""
    if plan.uses_rerere or plan.for_request:  # git may have a resolution, and a request is squashed
        return None
    try:
        return replay.find_replay_fault(plan.checkout, plan.commits, plan.commits.start, plan.result)
    except SotError:  # as for a commit without a parent, which is no obstacle to the other methods
        return None


def find_obstacle_in_target(plan: MergePlan, changes: Sequence[inspection.ChangedPath]) -> str:
    """Return why the target's checkout cannot take changes other than the plan's own, or "". Agents are not counted."""
    target_tip = read_branch_tip(plan.repo.main.path, plan.target)
    target_checkout = targets.inspect_target_checkout(plan.repo, plan.target, changes, ())
    return _ignore_obstacle_from_other_merge(target_checkout, plan.target, target_tip).blocker


def _plan_with_upstream(
    work_tree: checkout.Checkout,
    all_occupants: Sequence[AgentOrShellInFolder],
    fetcher: UpstreamFetcher | None,
    *,
    for_request: bool,
) -> MergePlan:
    """Fetch the target's upstream, and plan the merge of the committed work onto the newer of the two."""
    upstream = NO_UPSTREAM
    if fetcher and work_tree.base != work_tree.branch:
        upstream = fetcher.fetch(work_tree.top, work_tree.base, for_request=for_request)
    if upstream.commit:  # the fetch may have found a forced push
        work_tree = checkout.update_dropped_commits(work_tree, upstream.commit)
    onto = upstream.commit if upstream.is_newer else ""
    plan = plan_merge_of_committed_work(work_tree, all_occupants, onto, for_request=for_request)
    plan = plan.replace(upstream=upstream)
    # A local landing also brings the upstream's commits into the target's checkout, whose edits may be in their way.
    pulls_upstream = bool(onto) and not for_request
    has_obstacle = bool(plan.target_blocker) or plan.interrupted
    if pulls_upstream and not has_obstacle:
        plan = plan.replace(target_blocker=_find_obstacle_to_pulling(plan, all_occupants))
    return plan


def _add_pull_requests(
    home: CommHome, plan: MergePlan, work_tree: checkout.Checkout, *, for_request: bool
) -> MergePlan:
    """Return the plan with the branch's combined or own pull request, as last fetched."""
    tracker = PullRequestTracker(home)
    combined = tracker.cache.read().find_combined_request(work_tree.top)
    plan = plan.replace(combined_request=combined)
    if combined and not for_request:
        plan = plan.replace(open_pull_request=f"The pull request from {combined.branch}")
    status = tracker.find_cached_pull_request(work_tree)
    if status.pull and status.pull.is_open:
        description = describe_pull_request_status(status, home.clock.now(), detailed=True)
        plan = plan.replace(open_pull_request=description)
    return plan


def _read_uncommitted_work(plan: MergePlan) -> uncommitted.UncommittedFiles:
    """Return the uncommitted files of the branch's worktree. Raises RefusedError if it was only half created."""
    operation = worktree_state.find_interrupted_operation(plan.repo, plan.source.path)
    if operation == worktree_journal.CREATION:
        raise RefusedError(f"The creation of {plan.source.path} was interrupted. Run sot-tui worktree-clean")
    if operation:
        # The files that a half-finished removal has deleted would otherwise look like the agent's work.
        return uncommitted.UncommittedFiles()
    return uncommitted.read_uncommitted_files(plan.source.path)


def _find_obstacle_to_pulling(plan: MergePlan, all_occupants: Sequence[AgentOrShellInFolder]) -> str:
    """Return why the target's checkout cannot take the commits of its upstream, or ""."""
    current = read_branch_tip(plan.checkout, plan.target)
    pulled = inspection.list_changed_paths(plan.checkout, current, plan.upstream.commit)
    return targets.inspect_target_checkout(plan.repo, plan.target, pulled, all_occupants).blocker


def _choose_files(
    plan: MergePlan, present: Sequence[AgentOrShellInFolder], chosen: Sequence[str] | None, left_out: Collection[str]
) -> MergePlan:
    """Split the main checkout's uncommitted files into those to commit and those to leave alone.

    Without `chosen`, the files that have not changed since before the agent started are left alone, as is `left_out`.
    """
    top = plan.source.path
    names = plan.uncommitted_files
    started_at = _find_start_of_unrecorded_agents(present) if plan.is_in_place else 0.0
    earlier = find_earlier_changes(top, names, started_at)
    wanted = set(names) - {*earlier.untouched, *left_out} if chosen is None else set(chosen)
    files = tuple(name for name in names if name in wanted)
    return plan.replace(
        uncommitted_files=files,
        uncommitted_fingerprint=uncommitted.fingerprint_files(top, files),
        unchosen_files=tuple(name for name in names if name not in wanted),
        earlier=earlier,
    )


def _find_start_of_unrecorded_agents(present: Sequence[AgentOrShellInFolder]) -> float:
    """Return when the oldest of these agents started, or 0.0 if that is unknown or not needed.

    For an agent that sot-tui started, the files that were already uncommitted are on record. For an agent in another
    terminal, they can only be told by comparing each file's time with the start of its process.
    """
    ages = [processes.read_process_age_secs(occupant.pid) for occupant in present if occupant.pid]
    has_record = any(occupant.row for occupant in present)
    if has_record:
        return 0.0
    return min((time.time() - age for age in ages if isinstance(age, float)), default=0.0)


def list_target_branches(plan: MergePlan) -> list[str]:
    """List the local branches that could be the merge target.

    The planned target comes first, and `wt/` branches come last. Otherwise the most recently changed come first.
    """
    # `lstrip=2` removes `refs/heads/` from each name.
    options = ("--sort=-committerdate", f"--count={_MAX_TARGETS}", "--format=%(refname:lstrip=2)")
    names = runner.read_git(plan.source.path, "for-each-ref", *options, "refs/heads").split("\n")
    others = sorted(names, key=lambda name: name.startswith(worktrees.BRANCH_PREFIX))
    # The main checkout's own branch is a target too, if there are files to commit to it.
    can_commit = plan.is_main_checkout and bool(plan.uncommitted_files or plan.unchosen_files)
    return [name for name in dict.fromkeys((plan.target, *others)) if name != plan.source.branch or can_commit]


def _find_source_checkout(folder: str, into: str) -> tuple[checkout.Checkout, str]:
    """Return the checkout and the merge's target.

    A main checkout without a base is its own target if it has uncommitted files. Raises RefusedError.
    """
    try:
        work_tree = checkout.find_checkout(folder)
    except SotError as error:
        raise RefusedError(f"Nothing to merge in {folder}: {error.message}") from error
    operation = work_tree.read_operation()
    if operation:
        raise RefusedError(f"{operation.capitalize()} is under way in {work_tree.top}. Finish or abort it first")
    is_main = work_tree.git_folder == work_tree.common
    if not work_tree.head or not work_tree.branch:
        reason = "its head is detached" if work_tree.head else "no commits"
        message = f"Nothing to merge in {work_tree.top}: {reason}"
        if is_main:
            advice = "Switch to a branch first" if work_tree.head else "Make the first one with git"
            raise NothingToCommitError(message, f"Cannot commit in {work_tree.top}: {reason}. {advice}")
        raise RefusedError(message)
    target = into or work_tree.base
    if not target or target == work_tree.branch:
        if is_main and uncommitted.read_uncommitted_files(work_tree.top).names:
            return work_tree, work_tree.branch
        nothing_to_commit = ", and nothing to commit" if is_main else ""
        message = (
            f"{work_tree.branch} has no base to merge into{nothing_to_commit}. "
            "Name another branch with sot-tui merge --into"
        )
        if is_main:
            raise NothingToCommitError(message, f"There is nothing to commit on {work_tree.branch}")
        raise RefusedError(message)
    return work_tree, target


def plan_merge_of_committed_work(
    work_tree: checkout.Checkout,
    all_occupants: Sequence[AgentOrShellInFolder],
    onto: str = "",
    replaced: Collection[str] = (),
    *,
    for_request: bool = False,
) -> MergePlan:
    """Plan the merge of a checkout's head into its base, without looking at the checkout's files.

    If `onto` is given, plan as if the base branch were at that commit, which stands in for the commits `replaced`.
    """
    top = work_tree.top
    tip = work_tree.head
    target = work_tree.base
    target_tip = read_branch_tip(top, target)
    if not target_tip:
        raise RefusedError(f"There is no branch {target}")
    onto = onto or target_tip
    work_tree = checkout.update_dropped_commits(work_tree, target_tip)  # it may have been rewritten since the plan
    commits = select_commits_to_merge(work_tree, onto, is_current=onto == target_tip, replaced=replaced)
    if not commits.fork:
        hint = " in this shallow clone. Run git fetch --unshallow" if "shallow" in work_tree.notes else ""
        raise RefusedError(f"{work_tree.branch} and {target} have no commit in common{hint}")

    repo = find_repository(top)
    listed = next((tree for tree in repo.linked if os.path.realpath(tree.path) == top), worktrees.Worktree(top))
    source = listed.replace(branch=work_tree.branch, head=tip)
    user_checkout = _find_user_checkout(repo, target, source)
    config_entries = project.read_git_config(user_checkout)
    settings = _read_project_settings(repo, user_checkout, config_entries)

    # The branch may have started from a snapshot of the target's uncommitted files.
    snapshot = commits.stacked_on
    waits_for_target = bool(snapshot) and _is_snapshot_uncommitted(repo, target, onto, snapshot)
    if waits_for_target:
        # Plan as if the target had committed the snapshot. The merge itself is blocked below.
        onto = snapshot
        commits = commits.replace(start=snapshot, behind=0, earlier_tips=())
    elif snapshot:
        # The target has committed another version of those files, so the snapshot counts as merged.
        commits = commits.replace(earlier_tips=(*commits.earlier_tips, snapshot))

    result = dry_run.TrialMergeResult(onto)
    changes = []
    shortstat = ""
    if commits.own:
        result = dry_run.compute_trial_merge(user_checkout, commits.start, tip, commits.earlier_tips)
        if result.tree:
            changes = inspection.list_changed_paths(top, onto, result.tree)
            shortstat = _read_shortstat(top, commits.start, result.tree)
        else:  # a merge that conflicts has no result, so measure the branch's own changes
            shortstat = _read_shortstat(top, commits.fork, tip)

    defects = inspection.MergeResultDefects()
    if changes:
        since_start = changes if commits.start == onto else ()
        defects = inspection.find_merge_result_defects(top, user_checkout, commits.start, result.tree, since_start)

    target_checkout = targets.TargetCheckout()
    if not for_request:
        written = _leave_out_private_files(changes, defects)
        target_checkout = targets.inspect_target_checkout(repo, target, written, all_occupants)
        target_checkout = _ignore_obstacle_from_other_merge(target_checkout, target, target_tip)
    awaited_branch = target if waits_for_target else _find_owner_of_uncommitted_snapshot(repo, commits)
    if awaited_branch:
        blocker = f"{work_tree.branch} is built on uncommitted work in {awaited_branch}. Merge or commit that first"
        target_checkout = target_checkout.replace(blocker=blocker)

    config = dict(config_entries)
    return MergePlan(
        repo=repo,
        common=work_tree.common,
        source=source,
        target=target,
        onto=onto,
        checkout=user_checkout,
        config=config,
        settings=settings,
        hooks=hooks.find_hooks(user_checkout, work_tree.common, config, target_tip),
        target_tip=target_tip,
        commits=commits.replace(has_private_history=_has_private_history(work_tree, user_checkout, commits)),
        result=result,
        changes=tuple(changes),
        defects=defects,
        shortstat=shortstat,
        target_folder=target_checkout.folder,
        target_blocker=target_checkout.blocker,
        interrupted=target_checkout.interrupted,
        work_tree=work_tree,
        for_request=for_request,
        home_machine=copies.find_home_of_branch(work_tree.common, target),
        is_sandboxed=_holds_sandboxed_work(top, all_occupants),
    )


def _leave_out_private_files(
    changes: Sequence[inspection.ChangedPath], defects: inspection.MergeResultDefects
) -> list[inspection.ChangedPath]:
    """A private file is never written, so the user must not be told to move their own out of its way."""
    private_names = {file.name for file in defects.private_files}
    return [change for change in changes if change.name not in private_names]


def _has_private_history(work_tree: checkout.Checkout, user_checkout: str, commits: CommitsToMerge) -> bool:
    """The last commit is not looked at, since its files are those of the result, which is inspected."""
    earlier = [commit.id for commit in commits.own if commit.id != work_tree.head]
    if not earlier:
        return False
    return bool(private_files.find_private_files_in_commits(work_tree.top, user_checkout, commits.start, earlier))


def _holds_sandboxed_work(top: str, all_occupants: Sequence[AgentOrShellInFolder]) -> bool:
    if marks.is_marked(top):
        return True
    sandboxed = [occupant for occupant in all_occupants if marks.is_terminal_sandboxed(occupant.row)]
    return bool(targets.list_agents_and_shells_in_checkout(top, sandboxed))


def _find_user_checkout(repo: Repository, target: str, source: Worktree) -> str:
    """Return the first folder that exists of: the target's checkout, the main checkout, the branch's own worktree."""
    candidates = (*targets.find_checkouts_of_branch(repo, target), repo.main, source)
    return next(tree.path for tree in candidates if not tree.bare and os.path.isdir(tree.path))


def _read_project_settings(
    repo: Repository, user_checkout: str, config_entries: list[tuple[str, str]]
) -> project.ProjectSettings:
    """Return the main checkout's settings. `config_entries` are those of `user_checkout`. Raises RefusedError."""
    if user_checkout == repo.main.path:
        settings = project.parse_project_settings(config_entries)
    else:
        settings = project.read_project_settings(repo.main.path)
    if settings.method not in {"", *METHODS}:
        raise RefusedError(f"The git setting sot-tui.method must be merge, squash, rebase or pr, not {settings.method}")
    return settings


def _read_shortstat(folder: str, old: str, new: str) -> str:
    """Return a diff's size, such as `3 files changed, 61 insertions(+)`. With `-M`, a renamed file counts once."""
    return runner.read_git(folder, "diff-tree", "-r", "-M", "--shortstat", old, new)


def _ignore_obstacle_from_other_merge(
    target_checkout: targets.TargetCheckout, target: str, target_tip: str
) -> targets.TargetCheckout:
    """Return the target's checkout without its obstacle, if another merge has begun to move the target.

    While that merge updates the folder, its files look like local edits. The folder is inspected again once it has
    finished. `target_tip` is where the target was when planning began.
    """
    folder = target_checkout.folder
    has_obstacle = bool(target_checkout.blocker) or target_checkout.interrupted
    if not has_obstacle or not folder:
        return target_checkout
    is_moving = fast_forward.is_fast_forward_in_progress(folder) or read_branch_tip(folder, target) != target_tip
    return targets.TargetCheckout(folder) if is_moving else target_checkout


def _find_owner_of_uncommitted_snapshot(repo: Repository, commits: CommitsToMerge) -> str:
    """Return a branch that has not yet committed files on which these commits are built, or ""."""
    for snapshot, owner in commits.snapshots:
        if _has_files_uncommitted(repo, owner, snapshot):
            return owner
    return ""


def _is_snapshot_uncommitted(repo: Repository, branch: str, tip: str, snapshot: str) -> bool:
    """Return whether the files that `snapshot` recorded of a branch are still waiting to be committed there."""
    has_no_new_commit = repos.is_known_ancestor(repo.main.path, tip, snapshot)
    return has_no_new_commit or _has_files_uncommitted(repo, branch, snapshot)


def _has_files_uncommitted(repo: Repository, branch: str, snapshot: str) -> bool:
    """Return whether a checkout of `branch` has uncommitted changes to any file that `snapshot` changes."""
    folders = [tree.path for tree in targets.find_checkouts_of_branch(repo, branch) if not tree.missing]
    return any(
        stacked.holds_any_file(folder, snapshot, uncommitted.read_uncommitted_files(folder).names) for folder in folders
    )
