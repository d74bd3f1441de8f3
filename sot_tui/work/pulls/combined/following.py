"""Finds out that a combined pull request has landed or was closed, and cleans up its tasks or lets them go.

Git alone tells that its work is in the upstream, by a merge, a squash or a rebase. Only GitHub tells that it was
closed; elsewhere the user withdraws it. The clean-up removes only what the request's plan listed.
"""

from __future__ import annotations

import os

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.github.cache import PullRequestCache
from sot_tui.github.values import CLOSED, MERGED, RequestEnd
from sot_tui.work import git
from sot_tui.work.branches import landed, refs, stacked
from sot_tui.work.merge import locking, plan as plans, steps, upstream
from sot_tui.work.merge.records import log_merge_event
from sot_tui.work.pulls import matching
from sot_tui.work.remove_worktree import RemovalConsent
from sot_tui.work.timed_process import GitReader

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.agents.occupant import AgentOrShellInFolder
    from sot_tui.github.values import CombinedRequest, CombinedTask, PullRequest
    from sot_tui.work.merge.context import MergeContext


def fetch_upstream(request: CombinedRequest) -> str:
    """Fetch the branch that a request goes into. Return why that failed, or ""."""
    return upstream.fetch_or_explain(request.repository, request.upstream_remote, request.upstream_ref)


def find_landing(request: CombinedRequest, pull: PullRequest | None) -> str:
    """Return a commit of the upstream, as last fetched, that holds the request's work, or "". Raises SotError."""
    folder = request.repository
    head = git.read_output(folder, "rev-parse", "--verify", f"{request.upstream_ref}^{{commit}}")
    merged = _find_merge_commit_on_github(request, pull)
    if merged and git.is_known_ancestor(folder, merged, head):
        return merged
    tips = [request.commit]
    # A reviewer may have added commits, which a squash then mixes with ours.
    pushed = git.read_output_or_empty(folder, "rev-parse", "-q", "--verify", _name_tracking_ref(request))
    if pushed and pushed != request.commit and git.is_known_ancestor(folder, request.commit, pushed):
        tips.append(pushed)
    comparisons = (landed.compare_commit_with_target_branch(GitReader(folder), head, tip) for tip in tips)
    return head if any(comparison.is_merged for comparison in comparisons) else ""


def _find_merge_commit_on_github(request: CombinedRequest, pull: PullRequest | None) -> str:
    """Return GitHub's merge commit if the merged pull request included our latest commit, and otherwise ""."""
    if pull is None or pull.state != MERGED or not matching.is_commit_in_pull_request(pull, request.commit):
        return ""
    return pull.merge_commit if pull.merge_commit.isalnum() else ""


def _name_tracking_ref(request: CombinedRequest) -> str:
    return f"{refs.REMOTES}{request.remote}/{request.branch}"


def follow_request(
    context: MergeContext, common: str, request: CombinedRequest, own_row: str = ""
) -> RequestEnd | None:
    """Fetch, and end the request if it has landed or was closed. None if it is still open. Raises SotError or OSError.

    `own_row` is the terminal in which this runs, which the clean-up must not end.
    """
    cache = PullRequestCache(context.home, os.environ)
    if not any(os.path.isdir(task.folder) for task in request.tasks):
        cache.forget_combined_request(common, request.branch)
        return None
    error = fetch_upstream(request)
    if not request.number:
        # This fails once the forge has deleted the branch, and the ref then keeps the last tip that was seen.
        upstream.fetch_or_explain(request.repository, request.remote, _name_tracking_ref(request))
    cache.record_fetch_error(common, request.branch, error)
    pull = cache.read().get_pull(common, request.number)
    commit = find_landing(request, pull)
    was_merged_without_update = pull and pull.state == MERGED and not _find_merge_commit_on_github(request, pull)
    if not (commit or (pull and pull.state == CLOSED) or was_merged_without_update):
        return None
    with locking.lock_repository(context, common):
        current = cache.read().find_combined_request(request.tasks[0].folder)
        if current is None or current.commit != request.commit:  # another process has ended or updated it
            return None
        if commit:
            end = _land(context, request, commit, own_row)
        else:
            end = _let_go(request, "was merged before its last update" if was_merged_without_update else "was closed")
        cache.forget_combined_request(common, request.branch)
    log_merge_event(context, request.repository, end.summary, good=end.has_landed)
    return end


def _land(context: MergeContext, request: CombinedRequest, commit: str, own_row: str) -> RequestEnd:
    """Record that a request's tasks have landed as `commit`, and clean up their worktrees."""
    stacked.record_landings(request.repository, {own: commit for task in request.tasks for own in task.commits})
    merged = f"Merged into {request.upstream_name} by its pull request"
    messages = {}
    for task in request.tasks:
        # If the engine has gone, this raises, and the next one takes up the rest.
        occupants = context.list_occupants()
        removal = _clean_up(context, request, task, occupants, own_row) if os.path.isdir(task.folder) else ""
        messages[task.folder] = ". ".join(filter(None, (merged, removal)))
    summary = f"The pull request from {request.branch} has been merged into {request.upstream_name}"
    return RequestEnd(request.branch, has_landed=True, summary=summary, messages=messages)


def _clean_up(
    context: MergeContext,
    request: CombinedRequest,
    task: CombinedTask,
    occupants: Sequence[AgentOrShellInFolder],
    own_row: str,
) -> str:
    """Remove a landed task's worktree unless something speaks against it, and return a sentence about it."""
    consent = RemovalConsent(task.ignored, task.teardown)
    try:
        plan = plans.plan_merge(context.home, task.folder, occupants, request.target, clean=False, consent=consent)
    except SotError as error:
        return f"Its folder stays: {describe_error(error)}"
    reason = ""
    if (plan.source.branch, plan.source.head) != (task.branch, task.head):
        reason = f"{task.branch} has changed since it was sent"
    elif plan.commit_subjects or plan.commits.reverted:
        reason = f"{request.upstream_name} has reverted its work"
    elif any(occupant.row == own_row for occupant in plan.rows):
        reason = "this command runs in its terminal"
    if reason:
        return f"Its folder stays: {reason}"
    plan = plan._replace(keep_reason="", rows=tuple(occupant for occupant in plan.rows if occupant.row in task.rows))
    return steps.clean_up_after_merge(context, plan, plans.MergeOptions(plans.SQUASH, task.removes), plan.onto)


def _let_go(request: CombinedRequest, cause: str) -> RequestEnd:
    """Return the end of a request that did not land. Its tasks are left as they are."""
    messages = dict.fromkeys((task.folder for task in request.tasks), f"Its pull request {cause}")
    summary = f"The pull request from {request.branch} {cause}. Its tasks can be landed again"
    return RequestEnd(request.branch, has_landed=False, summary=summary, messages=messages)


def describe_withdrawal(request: CombinedRequest) -> tuple[str, list[tuple[str, str]]]:
    """Return the title and the facts of the plan to withdraw a request."""
    count = len(request.tasks)
    facts = [
        ("Returns", f"Its {count} tasks, to be landed again" if count > 1 else "Its task, to be landed again"),
        ("Keeps", f"{request.branch} on {request.remote}. Close the request there if it is still open"),
        ("", request.url),
    ]
    return f"Withdraw the pull request from {request.branch}", [(label, text) for label, text in facts if text]


def withdraw_request(context: MergeContext, request: CombinedRequest) -> RequestEnd:
    """Stop waiting for a request. Nothing changes on the forge. Raises SotError or OSError."""
    cache = PullRequestCache(context.home, os.environ)
    common = git.find_common_git_folder(request.repository)
    fetch_upstream(request)
    with locking.lock_repository(context, common):
        if _has_landed_for_certain(request, cache.read().get_pull(common, request.number)):
            raise RefusedError(f"It has been merged into {request.upstream_name}. Use git revert instead")
        cache.forget_combined_request(common, request.branch)
    end = _let_go(request, "was withdrawn")
    log_merge_event(context, request.repository, end.summary, good=True)
    return end


def _has_landed_for_certain(request: CombinedRequest, pull: PullRequest | None) -> bool:
    try:
        return bool(find_landing(request, pull))
    except SotError:  # withdrawing is the way out of a request whose remote or commit is gone
        return False
