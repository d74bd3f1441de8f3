"""Works out the next step for a branch from its pull request's state: open, update, merge or clean up.

Planning asks GitHub and the remotes, and changes no file or branch. It is repeated just before the step is taken.
"""

import os
import shlex
from collections.abc import Iterable, Sequence
from enum import Enum
from itertools import count

from sot_tui.base.errors import RefusedError, SotError
from sot_tui.base.records import Record
from sot_tui.git import checkout as checkouts, gh, ignored_files, project, runner, worktrees
from sot_tui.git.branches.stray_work import list_stray_work
from sot_tui.git.checkout import Checkout
from sot_tui.git.conflicts import rebasing
from sot_tui.git.decisions.clearance import Clearance
from sot_tui.git.decisions.guard import read_clearance, read_rejection
from sot_tui.git.merges import hooks, plan as merge_plans, planning, prompts
from sot_tui.git.merges.vetting import private_files
from sot_tui.git.merges.wording import describe_private_files
from sot_tui.git.pulls import description, matching, push, remotes, tracking
from sot_tui.git.pulls.description import ConversationSummary, PullRequestText
from sot_tui.git.pulls.push import CommitSummary, PushPlan
from sot_tui.git.pulls.tracking import PullRequestTracker
from sot_tui.git.pulls.values import DRAFT, MERGED, REVIEW_REQUIRED, CombinedRequest, GitHubRepository, PullRequest
lazy from sot_tui.agents.occupant import AgentOrShellInFolder
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.git.pulls.query import GitHubReply


class PullRequestStep(Enum):
    """The next thing to do with a branch's pull request."""

    OPEN = "open"
    UPDATE = "update"
    FORCE_UPDATE = "force update"
    MARK_READY = "mark ready"
    MERGE = "merge"
    AUTO_MERGE = "auto-merge"
    CLEAN_UP = "clean up"


PUSHING_STEPS = frozenset({PullRequestStep.OPEN, PullRequestStep.UPDATE, PullRequestStep.FORCE_UPDATE})
PUSH_JUDGING_HOOKS = (hooks.PRE_COMMIT, hooks.COMMIT_MESSAGE)


class PullRequestPlan(Record):
    """A plan to open, update, merge or clean up a branch's pull request. Every string in it is untrusted."""

    folder: str
    """The agent's folder, which may be below the checkout's top."""
    checkout: Checkout
    into: str
    """The base branch that the user named, or empty."""
    step: PullRequestStep
    pull: PullRequest | None
    """The branch's pull request. When one is to be opened, an earlier one that was closed or merged."""
    base: str
    project: GitHubRepository = GitHubRepository()
    project_remote: str = ""
    """The name of the remote that fetches from `project`, if there is one."""
    push: PushPlan | None = None
    head_repository: GitHubRepository = GitHubRepository()
    """The repository that is pushed to: the project or a fork."""
    commits: tuple[CommitSummary, ...] = ()
    """The commits that the server's base branch lacks, oldest first."""
    inherited: frozenset[str] = frozenset()
    """The ids among `commits` that are on the local base branch, and so are not the agent's."""
    text: PullRequestText = PullRequestText()
    template: str = ""
    uncommitted: worktrees.UncommittedFileCounts = worktrees.count_uncommitted_files(b"")
    merge_methods: tuple[str, ...] = ()
    checking: merge_plans.MergePlan | None = None
    """The local plan whose hooks, set-up and check run before a push. None if the project has no check and no hook."""
    removal: merge_plans.MergePlan | None = None
    """The local plan that says what cleaning up would end and remove. None if the step removes nothing."""
    blocker: str = ""
    """Why the step cannot be taken now, or empty."""
    fix_prompt: str = ""
    """A prompt that asks the agent to remove the blocker, or empty."""
    is_combined: bool = False
    """`pull` is a combined request, whose tasks are pushed and cleaned up together."""
    clearance: Clearance = Clearance()
    stray_work: tuple[str, ...] = ()


def plan_pull_request(
    home: CommHome,
    folder: str,
    occupants: Sequence[AgentOrShellInFolder],
    into: str = "",
    conversation: ConversationSummary = ConversationSummary(),  # noqa: B008  (immutable)
) -> PullRequestPlan:
    """Plan the next pull request step for the branch in `folder`.

    Raises SotError if GitHub or a remote cannot be queried.
    """
    checkout = _find_branch_checkout(folder, into)
    tracker = PullRequestTracker(home)
    plan = PullRequestPlan(
        folder=folder, checkout=checkout, into=into, step=PullRequestStep.OPEN, pull=None, base=into or checkout.base
    )
    combined = tracker.cache.read().find_combined_request(checkout.top)
    if combined:
        plan = _plan_merge_of_combined_request(plan, tracker, combined)
        return plan.replace(blocker=_find_rejected_task(home, combined) or plan.blocker)
    try:
        if not gh.is_gh_installed():
            raise RefusedError(
                "A pull request needs GitHub's gh, which is not installed. Install it, and run gh auth login"
            )
        layout = remotes.read_repository_remotes(checkout.top)
        pull, reply = tracker.fetch_pull_request(checkout, layout)
    except SotError:
        pull = tracker.find_cached_pull_request(checkout).pull
        if pull is None or pull.state != MERGED:
            raise
        # A merge is final, so the cache will do.
        return plan_clean_up_after_merge(home, plan.replace(pull=pull), occupants)
    tracker.link_folder_to_pull_request(folder, checkout)
    if pull and not pull.is_open and into and _strip_remote_prefix(into, layout) != pull.base:
        pull = None  # the same work is now meant for another branch
    plan = plan.replace(pull=pull, project=layout.project, project_remote=layout.project_remote)
    plan = _complete_plan_from_github_reply(plan, layout, reply)
    if plan.step is PullRequestStep.CLEAN_UP:
        return plan_clean_up_after_merge(home, plan, occupants)
    plan = _obey_decisions(home, _block_private_commits(plan))
    if plan.blocker:
        return plan
    if plan.step is PullRequestStep.MERGE:
        return plan.replace(removal=_plan_local_merge(home, plan, occupants, clean=True))
    if plan.step in PUSHING_STEPS and _has_check_or_hooks(plan):
        plan = plan.replace(checking=_plan_local_merge(home, plan, occupants, clean=False))
    if plan.step is not PullRequestStep.OPEN:
        return plan
    own = [commit for commit in plan.commits if commit.id not in plan.inherited]
    return plan.replace(
        text=description.suggest_title_and_body(checkout.top, checkout.branch, own, conversation, plan.template)
    )


def _has_check_or_hooks(plan: PullRequestPlan) -> bool:
    checkout = plan.checkout
    if project.read_project_settings(checkout.top).check:
        return True
    main = ignored_files.find_source_checkout(checkout.top)
    config = dict(project.read_git_config(main))
    return bool(hooks.find_hooks(main, checkout.common, config, checkout.base_ref or "HEAD", PUSH_JUDGING_HOOKS))


def _block_private_commits(plan: PullRequestPlan) -> PullRequestPlan:
    """Return `plan`, blocked if any commit that it publishes has a private file."""
    if plan.blocker or plan.push is None or plan.step not in PUSHING_STEPS:
        return plan
    checkout = plan.checkout
    users_own = () if checkout.base.startswith(worktrees.BRANCH_PREFIX) else plan.inherited
    commits = [commit.id for commit in plan.push.new_commits if commit.id not in users_own]
    if not commits:
        return plan
    fork = runner.read_git_or_empty(checkout.top, "merge-base", checkout.head, checkout.base_ref) or f"{commits[0]}^"
    main = ignored_files.find_source_checkout(checkout.top)
    if files := private_files.find_private_files_in_commits(checkout.top, main, fork, commits):
        return plan.replace(
            blocker=f"A commit of {checkout.branch} has {describe_private_files(files)}. That is never pushed",
            fix_prompt=prompts.build_take_out_private_files_prompt(checkout.branch, files, fork),
        )
    return plan


def _obey_decisions(home: CommHome, plan: PullRequestPlan) -> PullRequestPlan:
    """Return the plan, blocked if it would push or merge what the user has rejected or has not accepted."""
    clearance = read_clearance(home.disk, plan.checkout, plan.base)
    plan = plan.replace(clearance=clearance, stray_work=list_stray_work(plan.checkout))
    refusal = clearance.explain_refusal(commit.id for commit in plan.commits)
    return plan.replace(blocker=refusal, fix_prompt="") if refusal else plan


def _find_rejected_task(home: CommHome, request: CombinedRequest) -> str | None:
    for task in request.tasks:
        if os.path.isdir(task.folder):
            rejection = read_rejection(home.disk, checkouts.find_checkout(task.folder), request.target)
            if rejection:
                return f"{rejection}. The pull request still has it, until you update that"
    return None


def _plan_merge_of_combined_request(
    plan: PullRequestPlan, tracker: PullRequestTracker, request: CombinedRequest
) -> PullRequestPlan:
    """Plan the next step on GitHub for a task that is part of a combined request. Raises RefusedError.

    Nothing is pushed from here, because the request's branch is built from all its tasks.
    """
    checkout = plan.checkout
    prefix = f"{checkout.branch} is in the pull request from {request.branch}"
    if not request.number:
        raise RefusedError(f"{prefix}. Merge that on its forge")
    if all(task.head != checkout.head for task in request.tasks):
        raise RefusedError(f"{prefix}, and has changed since. Update that first, with sot-tui merge")
    layout = remotes.read_repository_remotes(checkout.top)
    pull, reply = tracker.fetch_pull_request(checkout, layout)
    if pull is None or not pull.is_open:
        raise RefusedError(f"{prefix}, which is no longer open")
    plan = plan.replace(
        step=PullRequestStep.MERGE,
        pull=pull,
        base=pull.base,
        project=layout.project,
        merge_methods=reply.merge_methods,
        is_combined=True,
    )
    if not matching.is_commit_in_pull_request(pull, request.commit):
        return plan.replace(blocker="GitHub has not registered the last push yet. Look again in a moment")
    if pull.merge_state in {"dirty", "behind"}:
        return plan.replace(blocker=f"#{pull.number} must be built on today's {pull.base}. Update it first")
    if pull.state == DRAFT:
        return plan.replace(step=PullRequestStep.MARK_READY)
    return _plan_merge_on_github(plan, pull, allows_auto_merge=reply.allows_auto_merge)


def plan_clean_up_after_merge(
    home: CommHome, plan: PullRequestPlan, occupants: Sequence[AgentOrShellInFolder]
) -> PullRequestPlan:
    """Plan the clean-up after the pull request `plan.pull` was merged.

    Fetches the base branch first. The plan is blocked if that branch does not contain the merged work.
    """
    pull = plan.pull
    if pull is None:
        return plan
    plan = plan.replace(step=PullRequestStep.CLEAN_UP, base=pull.base or plan.base, push=None)
    if plan.project_remote:
        tracking.fetch_base_branch(plan.checkout.top, plan.project_remote, plan.base)
    tracking.record_github_merge_in_ref(plan.checkout, pull)
    removal = _plan_local_merge(home, plan, occupants, clean=True)
    if removal.commit_subjects or removal.commits.reverted:
        problem = f"{removal.target} does not hold the work of #{pull.number}"
        return plan.replace(blocker=f"{problem}: it has not been pulled yet, or was reverted or changed")
    return plan.replace(removal=removal)


def _plan_local_merge(
    home: CommHome, plan: PullRequestPlan, occupants: Sequence[AgentOrShellInFolder], *, clean: bool
) -> merge_plans.MergePlan:
    target = plan.base if merge_plans.read_branch_tip(plan.checkout.top, plan.base) else ""
    return planning.plan_merge(home, plan.folder, occupants, target, clean=clean)


def _find_branch_checkout(folder: str, into: str) -> Checkout:
    """Return the checkout in `folder`. Raises RefusedError unless it is at rest on a branch that has a base."""
    try:
        checkout = checkouts.find_checkout(folder)
    except SotError as error:
        raise RefusedError(f"No pull request can be made from {folder}: {error.message}") from error
    operation = checkout.read_operation()
    if operation:
        raise RefusedError(f"{operation.capitalize()} is under way in {checkout.top}. Finish or abort it first")
    if not (checkout.head and checkout.branch):
        raise RefusedError(f"No pull request can be made from {checkout.top}: it is not on a branch with commits")
    if (into or checkout.base) in {"", checkout.branch}:
        raise RefusedError(
            f"{checkout.branch} has no base to merge into. Name another branch with sot-tui merge --into"
        )
    return checkouts.aim_at_branch(checkout, into or checkout.base).replace(base=checkout.base or into)


def _strip_remote_prefix(branch: str, layout: remotes.RepositoryRemotes) -> str:
    remote, _, name = branch.partition("/")
    return name if name and any(other.name == remote for other in layout.remotes) else branch


def _complete_plan_from_github_reply(
    plan: PullRequestPlan, layout: remotes.RepositoryRemotes, reply: GitHubReply
) -> PullRequestPlan:
    """Choose the step, and work out what a push would publish. Raises RefusedError.

    An open pull request fixes the base and the remote branch. The commits are counted against the server's base branch,
    not the local one, because the local one may have commits that were never pushed.
    """
    checkout = plan.checkout
    pull = plan.pull
    top = plan.checkout.top
    if pull and pull.state == MERGED and matching.is_commit_in_pull_request(pull, checkout.head):
        return plan.replace(step=PullRequestStep.CLEAN_UP)
    existing = pull if pull and pull.is_open else None

    # Decide which branch goes where.
    base = existing.base if existing and existing.base else _strip_remote_prefix(plan.base, layout)
    branch = existing.branch if existing else checkout.branch
    if plan.into and base != _strip_remote_prefix(plan.into, layout):
        raise RefusedError(f"The open pull request of {branch} goes into {base}, not into {plan.into}")
    if branch in {"main", "master", reply.default_branch, base}:
        raise RefusedError(f"{branch} is a shared branch, so push it yourself")
    owner = (existing.head_owner or layout.project.owner) if existing else ""
    remote = layout.choose_push_remote(checkout.branch, reply.login, owner)

    # Fetch the base as the server has it.
    project_refs = push.list_remote_refs(top, layout.project_url)
    base_tip = project_refs.get(f"refs/heads/{base}")
    if not base_tip:
        raise RefusedError(
            f"{base} is not a branch of {layout.project.full_name}, so nothing was pushed. "
            f"Push {base} first, or name another base with sot-tui merge --into"
        )
    public_tips = push.download_missing_commits(top, layout.project_url, project_refs, [f"refs/heads/{base}"])
    if base_tip not in public_tips:
        raise RefusedError(f"{base} could not be fetched from {layout.project.full_name}. Try again")

    # Work out what a push would publish.
    url = remote.push_urls[0]
    remote_refs = project_refs if url == layout.project_url else push.list_remote_refs(top, url)
    commits = push.list_commits_in_range(top, [checkout.head], [base_tip])
    local_base = runner.read_git_or_empty(
        top, "rev-parse", "-q", "--verify", f"{checkout.base_ref or checkout.base}^{{commit}}"
    )
    own = push.list_commits_in_range(top, [checkout.head], filter(None, [base_tip, local_base]))
    status = runner.read_git(top, "status", "--porcelain=v1", "-z", "--untracked-files=normal")
    tips = push.TargetRepositoryBranchTips(base_tip, public_tips)
    push_plan = push.plan_push(checkout, remote, branch, remote_refs, tips)
    # Branch names are reused. If other work has this name on the remote, push under a numbered one.
    if not existing and push.is_name_of_other_work(checkout, push_plan, base_tip):
        push_plan = push.plan_push(checkout, remote, _find_free_branch_name(branch, remote_refs), remote_refs, tips)
    plan = plan.replace(
        base=base,
        push=push_plan,
        head_repository=remote.pushes_to or layout.project,
        commits=commits,
        inherited=frozenset(commit.id for commit in set(commits) - set(own)),
        template="" if existing else description.read_template(top, base_tip),
        uncommitted=worktrees.count_uncommitted_files(os.fsencode(status)),
        merge_methods=reply.merge_methods,
    )

    # Choose the step.
    fetch = f"git fetch {plan.project_remote or push.hide_credentials(layout.project_url)} {shlex.quote(base)}"
    if existing:
        plan = _plan_for_open_pull_request(plan, existing, push_plan, fetch, allows_auto_merge=reply.allows_auto_merge)
        return _block_dropped_commits(plan)
    if pull and pull.state == MERGED:
        follow_up = _plan_for_branch_changed_after_merge(plan, pull, base_tip, fetch)
        if follow_up:
            return follow_up
    if all(commit.id in checkout.dropped for commit in own):
        return _block_plan_for_empty_branch(plan)
    return _block_dropped_commits(_block_unsafe_push(plan, push_plan))


def _find_free_branch_name(branch: str, remote_refs: Iterable[str]) -> str:
    """Return the first of `BRANCH-2`, `BRANCH-3` and so on that the remote does not have."""
    taken = {name.removeprefix("refs/heads/") for name in remote_refs}
    numbered = (f"{branch}-{number}" for number in count(2))
    return next(name for name in numbered if name not in taken)


def _block_plan_for_empty_branch(plan: PullRequestPlan) -> PullRequestPlan:
    if plan.uncommitted.changed or plan.uncommitted.untracked:
        branch = plan.checkout.branch
        return plan.replace(
            blocker=f"There is nothing to push until the work in {branch} is committed",
            fix_prompt=f"Please commit your work on {branch}, so that a pull request can be opened.",
        )
    return plan.replace(blocker="There is nothing to open a pull request for")


def _block_dropped_commits(plan: PullRequestPlan) -> PullRequestPlan:
    """Return `plan`, blocked if the pull request would bring back commits that a branch below has dropped.

    The branch itself is pushed, so only a rebase of it can leave them out.
    """
    checkout = plan.checkout
    dropped = [commit.subject for commit in plan.commits if commit.id in checkout.dropped]
    if not dropped:
        return plan
    rebase = rebasing.find_needed_rebase(checkout)
    if rebase is None:  # the task below still has them, so a rebase onto that would change nothing
        listed = worktrees.join_names_with_limit(dropped, 3, "; ")
        blocker = f"{checkout.branch} would publish commits that were dropped: {listed}. Rebase {checkout.base} first"
        return plan.replace(blocker=blocker, fix_prompt="")
    return plan.replace(blocker=rebase.advice, fix_prompt=rebase.prompt)


def _block_unsafe_push(plan: PullRequestPlan, push_plan: PushPlan) -> PullRequestPlan:
    """Return `plan`, marked as blocked if its push would overwrite commits that the agent did not make."""
    is_foreign = plan.pull is not None and plan.pull.is_open and plan.pull.by_someone_else
    if not push_plan.replaced or (push_plan.may_replace and not is_foreign):
        return plan
    remote = push_plan.remote
    branch = push_plan.branch
    if plan.step is PullRequestStep.OPEN:
        return plan.replace(
            blocker=f"{remote} has other commits on {branch}, not this agent's. Rename the branch, or merge them"
        )
    return plan.replace(
        blocker=f"{remote} has other commits on {branch}, which are not this agent's, so the push is not forced",
        fix_prompt=(
            f"Someone else's commits are on {branch} in {remote}. "
            f"Please run `git pull --no-rebase {shlex.join((remote, branch))}`, "
            "resolve any conflicts so that both changes keep working, and commit. Do not push."
        ),
    )


def _plan_for_branch_changed_after_merge(
    plan: PullRequestPlan, merged: PullRequest, base_tip: str, fetch: str
) -> PullRequestPlan | None:
    """Return the next step for a branch that has changed since its pull request was merged.

    If it was only rebased, the worktree can be removed. If it has new commits on top of the merged ones, it must be
    rebased first. Otherwise, return None: a new pull request can be opened.
    """
    top = plan.checkout.top
    head = plan.checkout.head
    if runner.run_git(top, "cat-file", "-e", merged.head).ok and not push.list_commits_in_range(
        top, [f"{merged.head}...{head}"], [base_tip], "--cherry-pick", "--right-only", "--no-merges"
    ):
        return plan.replace(step=PullRequestStep.CLEAN_UP)  # it was only rebased, or merged with its base
    landed = [commit.id for commit in plan.commits if matching.is_commit_in_pull_request(merged, commit.id)]
    if not landed:
        return None
    return plan.replace(
        blocker=f"#{merged.number} is merged. The commits since then must be rebased before they get a pull request",
        fix_prompt=(
            f"Pull request #{merged.number} has been merged, but your branch has newer commits. Please run `{fetch}` "
            f"and `git rebase --onto FETCH_HEAD {landed[-1]}`, and resolve any conflicts. FETCH_HEAD is then the "
            f"newest {plan.base}, and {landed[-1]} is the last of your commits that were merged. Do not push."
        ),
    )


def _plan_for_open_pull_request(
    plan: PullRequestPlan, pull: PullRequest, push_plan: PushPlan, fetch: str, *, allows_auto_merge: bool
) -> PullRequestPlan:
    """Return the next step for an open pull request: push what is new, or else mark it ready or merge it.

    `fetch` is the command that fetches the base, for the prompt that asks the agent to merge it.
    """
    if pull.queued:  # GitHub also refuses a push to its branch
        blocker = f"#{pull.number} is in GitHub's merge queue. Wait for it, or take it out there to change it"
        return plan.replace(step=PullRequestStep.MERGE, blocker=blocker)
    has_unpushed = not push_plan.remote_tip or push.list_commits_in_range(
        plan.checkout.top, [push_plan.head], [push_plan.remote_tip]
    )
    is_only_updated_there = push_plan.updated_by_forge == push_plan.head
    if (has_unpushed or push_plan.may_replace) and not is_only_updated_there:
        is_rewritten = push_plan.replaced and not push_plan.only_adds
        step = PullRequestStep.FORCE_UPDATE if is_rewritten else PullRequestStep.UPDATE
        return _block_unsafe_push(plan.replace(step=step), push_plan)
    plan = plan.replace(step=PullRequestStep.MERGE)
    if pull.head != push_plan.remote_tip:
        return plan.replace(blocker="GitHub has not registered the last push yet. Look again in a moment")
    if pull.merge_state in {"dirty", "behind"}:
        problem = "conflicts with" if pull.merge_state == "dirty" else "must be up to date with"
        return plan.replace(
            blocker=f"#{pull.number} {problem} {plan.base}",
            fix_prompt=(
                f"Pull request #{pull.number} {problem} {plan.base}. Please run `{fetch}` and `git merge FETCH_HEAD`, "
                "resolve any conflicts so that both changes keep working, and commit. Do not push."
            ),
        )
    if pull.state == DRAFT:
        return plan.replace(step=PullRequestStep.MARK_READY)
    return _plan_merge_on_github(plan, pull, allows_auto_merge=allows_auto_merge)


def _plan_merge_on_github(plan: PullRequestPlan, pull: PullRequest, *, allows_auto_merge: bool) -> PullRequestPlan:
    """Choose between merging a pull request on GitHub now and turning on auto-merge.

    GitHub accepts auto-merge only while a requirement, such as a review, is unmet. If neither is possible, the returned
    plan is blocked.
    """
    if pull.auto_merge:
        return plan.replace(blocker=f"Auto-merge is on: GitHub merges #{pull.number} when its requirements are met")
    if pull.merge_state != "blocked":
        return plan
    if allows_auto_merge:
        return plan.replace(step=PullRequestStep.AUTO_MERGE)
    if pull.review == REVIEW_REQUIRED:
        missing = "a review"
    elif pull.running or pull.failed or pull.cancelled:
        missing = "its checks"
    else:
        missing = f"the rules of {plan.base}"
    return plan.replace(
        blocker=f"#{pull.number} is waiting for {missing}, and the repository does not allow auto-merge"
    )
