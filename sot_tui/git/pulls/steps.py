"""Carries out a pull request plan: the project's check and the push, or the merge on GitHub and the clean-up.

Only the commits that the user was shown are pushed or merged, and clean-up removes only what the plan listed.
"""

import re
from contextlib import suppress
lazy import hashlib

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.records import Record
from sot_tui.git import gh, remove_worktree
from sot_tui.git.branches.landed import SQUASHED_REFS
from sot_tui.git.merges import cleanup, workbench
from sot_tui.git.merges.context import MergeContext, MergeFailureReason, MergeResult, MergeStage, MergeStoppedError
from sot_tui.git.merges.records import log_merge_event
from sot_tui.git.merges.vetting.hook_verdict import WholeChange
from sot_tui.git.pulls import description, feedback, opening, push, remotes, wording
from sot_tui.git.pulls.plan import (
    PUSHING_STEPS,
    PullRequestPlan,
    PullRequestStep,
    plan_clean_up_after_merge,
    plan_pull_request,
)
from sot_tui.git.pulls.tracking import PullRequestTracker
from sot_tui.git.pulls.values import FAILED_CHECK, MERGED, PullRequest
lazy from sot_tui.git.merges.plan import MergePlan

_GH_DECORATION = re.compile(r"^(?:X|GraphQL:|Message:) |, Locations: .*")
"""What gh puts around GitHub's error message, such as `GraphQL: ` or `, Locations: [...]`."""


class PullRequestOptions(Record):
    """What the user chose for a pull request's next step."""

    title: str = ""
    body: str = ""
    draft: bool = False
    method: str = ""
    """How GitHub is to merge: `squash`, `merge` or `rebase`. Empty for the user's default there."""
    clean: bool = True
    check: bool = True
    hooks: bool = True
    """False skips the commit hooks and the pre-push hook."""
    allow_force: bool = False
    """The user has agreed to replace the commits that the plan lists."""


def compute_plan_fingerprint(plan: PullRequestPlan) -> str:
    """Return a hash of the parts of a pull request plan that the user confirms, to detect a later change."""
    pull = plan.pull
    removal = plan.removal
    commands = (plan.checking.settings.setup, plan.checking.settings.check) if plan.checking else None
    pull_facts = None
    if pull:
        pull_facts = (pull.number, () if plan.step in PUSHING_STEPS else (pull.head, pull.failed, pull.review))
    removal_facts = (bool(removal.keep_reason), sorted(occupant.row for occupant in removal.rows)) if removal else None
    step_facts = (plan.step.name, plan.checkout.top, plan.checkout.head, plan.project, plan.base, plan.push)
    facts = (step_facts, commands, pull_facts, removal_facts)
    return hashlib.sha256(ascii(facts).encode()).hexdigest()


def execute_pull_request_plan(
    context: MergeContext, shown: PullRequestPlan, options: PullRequestOptions, *, is_fresh: bool = False
) -> MergeResult:
    """Carry out the pull request plan that the user was shown, unless it is out of date. Never raises.

    Pass `is_fresh` if the plan was just made, to skip the first test for being out of date. The plan is still tested
    after the project's check command has run.
    """
    result = _validate_and_run_pull_request_step(context, shown, options, is_fresh=is_fresh)
    if not shown.blocker:
        log_merge_event(
            context, shown.checkout.top, f"{wording.format_plan_title(shown)}: {result.message}", succeeded=result.ok
        )
    return result


def _validate_and_run_pull_request_step(
    context: MergeContext, shown: PullRequestPlan, options: PullRequestOptions, *, is_fresh: bool
) -> MergeResult:
    """Run the project's check, make sure that the plan still holds, and take its step. Failures are returned.

    The plan is made again after the check, because the branch or the pull request may have changed while it ran.
    """
    if shown.blocker:
        return MergeResult(ok=False, message=shown.blocker, fix_prompt=wording.build_unblock_pull_request_prompt(shown))
    try:
        _raise_if_options_are_invalid(shown, options)
        checking = shown.checking if options.check or options.hooks else None
        if checking:
            _try_branch(context, shown, checking, options)
        plan = shown
        if checking or not is_fresh:
            plan = plan_pull_request(context.home, shown.folder, context.list_occupants(), shown.into)
            if shown.removal and plan.removal and shown.removal.keep_reason:  # the caller may have its own reason
                plan = plan.replace(removal=shown.removal)
            if plan.blocker or compute_plan_fingerprint(plan) != compute_plan_fingerprint(shown):
                raise RefusedError(plan.blocker or describe_outdated_plan(shown))
        context.raise_if_cancelled()
        return MergeResult(ok=True, message=_run_pull_request_step(context, plan, options))
    except MergeStoppedError as stopped:
        if stopped.result.failure is MergeFailureReason.CANCELLED:
            return stopped.result.replace(message="Cancelled. Nothing was changed")
        return stopped.result
    except push.PushRefusedError as refused:
        request = f"Pushing {shown.checkout.branch} was refused. Please fix the cause and commit. Do not push."
        prompt = f"{request} Git, its hook or the server printed:\n\n{feedback.format_as_block_quote(refused.output)}"
        return MergeResult(ok=False, message=refused.message, fix_prompt=prompt, output=tuple(refused.output))
    except (SotError, OSError) as error:
        return MergeResult(ok=False, message=describe_error(error))


def _try_branch(context: MergeContext, plan: PullRequestPlan, local: MergePlan, options: PullRequestOptions) -> None:
    """Run the user's commit hooks and the check on the commit that is to be pushed. Raises MergeStoppedError."""
    checkout = plan.checkout
    new_commits = {commit.id for commit in plan.push.new_commits} if plan.push else set()
    public = [commit.id for commit in plan.commits if commit.id not in new_commits]
    names = wording.list_commit_hooks(plan) if options.hooks else []
    change = WholeChange(local.commits.fork, checkout.head, checkout.branch, names, judged_messages=public)
    workbench.try_branch_before_push(context, local, change, runs_check=options.check)


def describe_outdated_plan(plan: PullRequestPlan) -> str:
    """Return the error for a plan that has changed since the user saw it."""
    return f"{plan.checkout.branch} or its pull request has changed since you looked. Look again"


def _raise_if_options_are_invalid(plan: PullRequestPlan, options: PullRequestOptions) -> None:
    if wording.needs_force_push(plan) and not options.allow_force:
        raise RefusedError(
            f"{plan.checkout.branch} was rebased or amended, so pushing it replaces commits. "
            "Add --force-with-lease to agree to that"
        )
    if plan.step is PullRequestStep.OPEN and not 0 < len(options.title.strip()) <= description.MAX_TITLE_CHARS:
        raise RefusedError(f"A pull request needs a title of 1 to {description.MAX_TITLE_CHARS} characters")
    if len(options.body) > description.MAX_BODY_CHARS:
        raise RefusedError(f"GitHub takes a description of at most {description.MAX_BODY_CHARS:,} characters")
    if plan.step in {PullRequestStep.MERGE, PullRequestStep.AUTO_MERGE} and (
        not plan.merge_methods or options.method not in {"", *plan.merge_methods}
    ):
        raise RefusedError(f"{plan.project.full_name} allows only these methods: {', '.join(plan.merge_methods)}")


def _run_pull_request_step(context: MergeContext, plan: PullRequestPlan, options: PullRequestOptions) -> str:
    """Take a plan's step, and return a message for the user. A push also updates the cached pull request."""
    tracker = PullRequestTracker(context.home)
    pull = plan.pull
    push_plan = plan.push
    if push_plan and plan.step in PUSHING_STEPS:
        context.on_stage(MergeStage.LANDING)
        push.execute_push(plan.checkout, push_plan, run_hooks=options.hooks)
        if plan.step is PullRequestStep.OPEN:
            pull = _open_pull_request(plan, push_plan, options)
    if pull is None:
        raise RefusedError(f"{plan.checkout.branch} has no pull request. Open one with --pr")
    if plan.step is PullRequestStep.CLEAN_UP:
        return _remove_worktree_if_requested(context, plan, options, f"Pull request #{pull.number} has been merged")
    if plan.step not in PUSHING_STEPS:
        return _mark_ready_or_merge_pull_request(context, plan, pull, options)
    # The checks of the old commit no longer count. Everything else is corrected by the next poll.
    comments = tuple(item for item in pull.feedback if not item.startswith(FAILED_CHECK))
    pushed = pull.replace(
        head=plan.checkout.head, passed=0, running=0, cancelled=0, failed=(), merge_state="", feedback=comments
    )
    tracker.cache_pushed_pull_request(plan.folder, plan.checkout, plan.project, pushed.replace(review=""))
    if plan.step is PullRequestStep.OPEN:
        kind = "draft pull request" if options.draft else "pull request"
        return f"Opened a {kind}: {pull.url}"
    return f"Pushed {plan.checkout.branch} to its open pull request: {pull.url}"


def _open_pull_request(plan: PullRequestPlan, pushed: push.PushPlan, options: PullRequestOptions) -> PullRequest:
    fork_owner = "" if plan.head_repository.is_same_as(plan.project) else plan.head_repository.owner
    new = PullRequest(0, branch=pushed.branch, base=plan.base, head_owner=fork_owner)
    text = description.PullRequestText(options.title, options.body)
    try:
        return opening.create_pull_request(plan.checkout.top, plan.project, new, text, draft=options.draft)
    except RefusedError as error:
        message = f"Pushed {pushed.branch} to {pushed.remote}, but could not open a pull request: {error.message}"
        raise RefusedError(message) from error


def _mark_ready_or_merge_pull_request(
    context: MergeContext, plan: PullRequestPlan, pull: PullRequest, options: PullRequestOptions
) -> str:
    """Mark a draft pull request as ready, merge it, or enable auto-merge, as planned. Return a message for the user.

    GitHub refuses the merge if the branch has moved since the plan was made.
    """
    args = ["ready"]
    if plan.step is not PullRequestStep.MARK_READY:
        args = ["merge", f"--{options.method or plan.merge_methods[0]}", f"--match-head-commit={pull.head}"]
        if plan.step is PullRequestStep.AUTO_MERGE:
            args.append("--auto")
    context.on_stage(MergeStage.LANDING)
    result = gh.run_gh(
        "/",
        "pr",
        *args,
        f"--repo={plan.project.gh_repo_option_value}",
        str(pull.number),
        timeout=opening.WRITE_TIMEOUT_S,
    )
    if plan.is_combined and result.ok:
        with suppress(SotError):  # the next poll finds out too
            layout = remotes.read_repository_remotes(plan.checkout.top)
            PullRequestTracker(context.home).fetch_pull_request(plan.checkout, layout)
        if plan.step is not PullRequestStep.MARK_READY:
            return f"Asked GitHub to merge pull request #{pull.number}. Its tasks are cleaned up once it has"
    status = PullRequestTracker(context.home).refresh_now(plan.folder, plan.checkout)
    if status.pull and status.pull.state == MERGED:  # even if gh's reply was lost
        after = plan_clean_up_after_merge(context.home, plan.replace(pull=status.pull), context.list_occupants())
        return _remove_worktree_if_requested(
            context,
            plan.replace(blocker=after.blocker),
            options,
            f"Merged pull request #{pull.number} into {plan.base}",
        )
    if not result.ok:
        raise RefusedError(f"GitHub refused: {_GH_DECORATION.sub('', result.error)}")
    if plan.step is PullRequestStep.MARK_READY:
        return f"Pull request #{pull.number} is ready for review"
    if status.pull and status.pull.queued:
        return f"Pull request #{pull.number} is queued on GitHub. Clean up when it shows as merged"
    if plan.step is PullRequestStep.AUTO_MERGE:
        return f"GitHub will merge pull request #{pull.number} when its requirements are met"
    return f"Asked GitHub to merge pull request #{pull.number}. Clean up when it shows as merged"


def _remove_worktree_if_requested(
    context: MergeContext, plan: PullRequestPlan, options: PullRequestOptions, summary: str
) -> str:
    """Remove the merged worktree if the user chose that, and return `summary` with the outcome appended.

    A failure is only reported in the text, because the merge itself has succeeded.
    """
    if not (options.clean and plan.removal):
        return summary
    source = plan.removal.source
    try:
        reason = plan.blocker or plan.removal.keep_reason
        if reason:
            raise RefusedError(reason)
        context.on_stage(MergeStage.CLEANUP)
        remove_worktree.save_commit_as_backup_ref(source.path, SQUASHED_REFS, source.branch, source.head)
        return f"{summary}. {cleanup.remove_merged_worktree(context, source, plan.removal.target, plan.removal.rows)}"
    except (SotError, OSError) as error:
        return f"{summary}. Its folder stays: {describe_error(error)}"
