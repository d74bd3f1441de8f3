"""Finds out that a combined pull request has landed or was closed, and cleans up its tasks or lets them go.

Git alone tells that its work is in the upstream, by a merge, a squash or a rebase, and that its branch is gone. Only
GitHub tells that it was closed. Once it is over, each task is looked for by itself. The clean-up removes only what the
request's plan listed.
"""

import os
from collections.abc import Sequence

from sot_tui.agents.occupant import AgentOrShellInFolder, find_turn_mark
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.plurals import pluralize
from sot_tui.base.text import sanitize_line
from sot_tui.git import repos, runner
from sot_tui.git.branches import landed, refs, stacked
from sot_tui.git.branches.start_point import FETCH_TIMEOUT_S
from sot_tui.git.merges import locking, plan as plans, planning, steps, upstream
from sot_tui.git.merges.records import log_merge_event
from sot_tui.git.pulls import matching, push
from sot_tui.git.pulls.cache import PullRequestCache
from sot_tui.git.pulls.combined.verdicts import UpstreamSearch
from sot_tui.git.pulls.values import (
    CLOSED,
    MERGED,
    CombinedRequest,
    CombinedTask,
    PullRequest,
    RequestEnd,
    ReturnedTask,
)
from sot_tui.git.remove_worktree import RemovalConsent
from sot_tui.git.runner import GitReader
from sot_tui.git.worktrees import join_names_with_limit
lazy from sot_tui.git.merges.context import MergeContext

_SENT_REFS = "refs/sot-tui/sent"


def fetch_upstream(request: CombinedRequest) -> str:
    """Fetch the branch that a request goes into. Return why that failed, or ""."""
    return upstream.fetch_or_explain(request.repository, request.upstream_remote, request.upstream_ref)


def is_merged(request: CombinedRequest, pull: PullRequest | None) -> bool:
    """Return whether the upstream, as last fetched, has the request's branch in some form. Raises SotError."""
    head = _read_upstream_head(request)
    if _find_merge_commit_on_github(request, pull):
        return True
    # A reviewer may have changed the branch, which a squash then mixes with our commits.
    for tip in dict.fromkeys(filter(None, (request.commit, _read_last_tip(request)))):
        if landed.compare_commit_with_target_branch(GitReader(request.repository), head, tip).is_merged:
            return True
    return UpstreamSearch(request, head).has_every_task()


def _read_upstream_head(request: CombinedRequest) -> str:
    return runner.read_git(request.repository, "rev-parse", "--verify", f"{request.upstream_ref}^{{commit}}")


def _read_last_tip(request: CombinedRequest) -> str | None:
    ref = _name_tracking_ref(request)
    return runner.read_git_or_empty(request.repository, "rev-parse", "-q", "--verify", ref) or None


def _find_merge_commit_on_github(request: CombinedRequest, pull: PullRequest | None) -> str | None:
    """Return GitHub's merge commit, once it has been fetched."""
    if pull is None or pull.state != MERGED or not pull.merge_commit.isalnum():
        return None
    is_fetched = repos.is_known_ancestor(request.repository, pull.merge_commit, request.upstream_ref)
    return pull.merge_commit if is_fetched else None


def _fetch_branch_or_find_it_gone(request: CombinedRequest) -> bool:
    """Fetch the request's own branch. Return True only if its remote answers, and has no such branch."""
    # After a failure, the ref keeps the last tip that was seen.
    if not upstream.fetch_or_explain(request.repository, request.remote, _name_tracking_ref(request)):
        return False
    try:
        url = runner.read_git(request.repository, "remote", "get-url", "--push", "--", request.remote)
        return refs.HEADS + request.branch not in push.list_remote_refs(request.repository, url, FETCH_TIMEOUT_S)
    except RefusedError:
        return False


def _name_tracking_ref(request: CombinedRequest) -> str:
    return f"{refs.REMOTES}{request.remote}/{request.branch}"


def keep_sent_commit(request: CombinedRequest) -> None:
    """Keep git from pruning the commit that was pushed, which no branch has once a colleague has rebased it."""
    runner.read_git(request.repository, "update-ref", f"{_SENT_REFS}/{request.branch}", request.commit)


def _forget_request(
    cache: PullRequestCache, common: str, request: CombinedRequest, returned: Sequence[ReturnedTask] = ()
) -> None:
    cache.forget_combined_request(common, request.branch, returned)
    runner.run_git(common, "update-ref", "-d", f"{_SENT_REFS}/{request.branch}")


def follow_request(context: MergeContext, common: str, request: CombinedRequest) -> RequestEnd | None:
    """Fetch, and end the request if it has landed or was closed. None if it is open. Raises SotError or OSError."""
    cache = PullRequestCache(context.home, os.environ)
    if not any(os.path.isdir(task.folder) for task in request.tasks):
        _forget_request(cache, common, request)
        return None
    # A forge merges before it deletes the branch. In this order, a branch that is gone comes with its merge.
    is_gone = not request.number and _fetch_branch_or_find_it_gone(request)
    error = fetch_upstream(request)
    cache.record_fetch_error(common, request.branch, error)
    pull = cache.read().get_pull(common, request.number)
    state = pull.state if pull else None
    was_merged = is_merged(request, pull)
    is_over = was_merged or (is_gone and not error)
    if not is_over and state != CLOSED:
        return None
    with locking.lock_repository(context, common):
        current = cache.read().find_combined_request(request.tasks[0].folder)
        if current is None or current.commit != request.commit:  # another process has ended or updated it
            return None
        if is_over:
            end = _settle_tasks(context, request, pull, was_merged=was_merged)
        else:
            end = _let_go(request, "was closed")
        now = context.home.clock.now()
        occupants = context.list_occupants() if end.returned else []
        returned = [
            ReturnedTask(
                task.folder,
                task.agent_folder,
                end.messages[task.folder],
                now,
                find_turn_mark(occupants, task.agent_folder),
            )
            for task in request.tasks
            if task.folder in end.returned
        ]
        _forget_request(cache, common, request, returned)
    log_merge_event(context, request.repository, end.summary, succeeded=end.has_landed)
    return end


def _settle_tasks(
    context: MergeContext, request: CombinedRequest, pull: PullRequest | None, *, was_merged: bool
) -> RequestEnd:
    """Clean up each task that the upstream has, and return the others to the user."""
    search = UpstreamSearch(request, _read_upstream_head(request))
    has_last_update = pull is not None and matching.is_commit_in_pull_request(pull, request.commit)
    merge_commit = _find_merge_commit_on_github(request, pull) if has_last_update else None
    last_tip = _read_last_tip(request)
    name = request.upstream_name
    cause = "Its pull request was merged, but" if was_merged else "The branch of its pull request is gone, and"
    reasons = {}
    for task in request.tasks:
        verdict = search.judge(task, merge_commit, last_tip)
        if verdict.commit is None:
            files = sanitize_line(join_names_with_limit(verdict.lacking, 3))
            reasons[task.folder] = f"{cause} {name} does not have its change to {files} as it was sent"
            continue
        stacked.record_landings(request.repository, dict.fromkeys(task.commits, verdict.commit))
        if verdict.lacking and _is_reverted(request, task):
            reasons[task.folder] = f"{cause} {name} has reverted its work"

    messages = dict(reasons)
    arrived = [task for task in request.tasks if task.folder not in reasons]
    for task in arrived:
        # If the engine has gone, this raises, and the next one takes up the rest.
        occupants = context.list_occupants()
        removal = _clean_up(context, request, task, occupants) if os.path.isdir(task.folder) else ""
        messages[task.folder] = ". ".join(filter(None, (f"Merged into {name} by its pull request", removal)))
    if arrived or was_merged:
        summary = f"The pull request from {request.branch} has been merged into {name}"
    else:
        summary = f"The branch {request.branch} is gone, and it is not known whether its pull request was merged"
    if reasons:
        summary += f". {pluralize(len(reasons), 'task')} of it could not be found in {name}"
    return RequestEnd(request.branch, bool(arrived), summary, messages, tuple(reasons))


def _is_reverted(request: CombinedRequest, task: CombinedTask) -> bool:
    reader = GitReader(request.repository)
    return not landed.compare_commit_with_target_branch(reader, _read_upstream_head(request), task.head).is_merged


def _clean_up(
    context: MergeContext, request: CombinedRequest, task: CombinedTask, occupants: Sequence[AgentOrShellInFolder]
) -> str:
    """Remove a landed task's worktree unless something speaks against it, and return a sentence about it."""
    consent = RemovalConsent(task.ignored, task.teardown)
    try:
        plan = planning.plan_merge(context.home, task.folder, occupants, request.target, clean=False, consent=consent)
    except SotError as error:
        return f"Its folder stays: {describe_error(error)}"
    reason = ""
    if (plan.source.branch, plan.source.head) != (task.branch, task.head):
        reason = f"{task.branch} has changed since it was sent"
    elif plan.commit_subjects or plan.commits.reverted:
        reason = f"{request.upstream_name} has reverted its work"
    if reason:
        return f"Its folder stays: {reason}"
    plan = plan.replace(keep_reason="", rows=tuple(occupant for occupant in plan.rows if occupant.row in task.rows))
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
    common = repos.find_common_git_folder(request.repository)
    fetch_upstream(request)
    with locking.lock_repository(context, common):
        if _has_landed_for_certain(request, cache.read().get_pull(common, request.number)):
            raise RefusedError(f"It has been merged into {request.upstream_name}. Use git revert instead")
        _forget_request(cache, common, request)
    end = _let_go(request, "was withdrawn")
    log_merge_event(context, request.repository, end.summary, succeeded=True)
    return end


def _has_landed_for_certain(request: CombinedRequest, pull: PullRequest | None) -> bool:
    try:
        return is_merged(request, pull)
    except SotError:  # withdrawing is the way out of a request whose remote or commit is gone
        return False
