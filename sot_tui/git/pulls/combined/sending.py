"""Builds and checks tasks as a landing does, and pushes the result for a pull request. The target does not move.

Exactly the checked commit is pushed. An update builds the branch anew, unless that would lose other people's work.
"""

import os
from collections.abc import Collection, Sequence
from contextlib import suppress

from sot_tui.agents.occupant import AgentOrShellInFolder, find_turn_mark
from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.git import gh, runner
from sot_tui.git.merges import landing, locking, wording
from sot_tui.git.merges.context import MergeContext, MergeFailureReason, MergeResult, MergeStage, MergeStoppedError
from sot_tui.git.merges.landing import MergeTask
from sot_tui.git.merges.records import log_merge_event
from sot_tui.git.pulls import description, opening, push, shared_branch
from sot_tui.git.pulls.cache import PullRequestCache
from sot_tui.git.pulls.combined import following, links, text
from sot_tui.git.pulls.combined.plan import (
    BRANCH_PREFIX,
    CombinedRequestPlan,
    choose_title,
    group_by_target,
    plan_combined_request,
    was_sent_as_accepted,
)
from sot_tui.git.pulls.values import CombinedRequest, CombinedTask, GitHubRepository, PullRequest
lazy from sot_tui.git.merges.moving import BuiltTask

_CHANGED = "The pull request, its remote or the target's unpushed commits have changed since you looked. Look again"


class SendingOptions(Record):
    message: str = ""
    """The title and the body of a new request, in place of the list of tasks."""
    draft: bool = False


def send_tasks(
    context: MergeContext,
    tasks: Sequence[MergeTask],
    confirmed: Collection[str],
    options: SendingOptions = SendingOptions(),  # noqa: B008  (immutable)
) -> list[MergeResult]:
    """Open or update one request for each target, and return each task's result. Failures are returned.

    `confirmed` has the fingerprints of the requests' plans that the user was shown.
    """
    results: dict[int, MergeResult] = {}
    for positions in group_by_target([task.plan for task in tasks]):
        group = [tasks[position] for position in positions]
        plan = plan_combined_request([task.plan for task in group], [task.options.subject for task in group])
        if plan.blocker or plan.fingerprint not in confirmed:
            refusal = MergeResult(ok=False, message=plan.blocker or _CHANGED, failure=MergeFailureReason.BLOCKED)
            results |= dict.fromkeys(positions, refusal)
            continue
        sent = landing.deliver_tasks(context, group, _Sender(context, plan, options).send)
        results.update(zip(positions, sent, strict=True))
    return [results[position] for position in range(len(tasks))]


def describe_sent_request(request: CombinedRequest) -> str:
    return f"In the pull request from {request.branch}" + (f": {request.url}" if request.url else "")


class _Sender:
    """Publishes the checked result of one landing: pushes its branch, stores the request, and opens or updates it.

    `_existing` is the open request that is being updated, or None for a new one.
    """

    def __init__(self, context: MergeContext, plan: CombinedRequestPlan, options: SendingOptions) -> None:
        self._context = context
        self._destination = plan.destination
        self._existing = plan.existing
        self._options = options
        self._cache = PullRequestCache(context.home, os.environ)

    def send(self, chain: list[BuiltTask]) -> MergeResult:
        """Push the chain's last commit, under the repository's merge lock. Raises SotError or OSError if that fails."""
        first = chain[0].plan
        if not any(task.changes_target for task in chain):
            raise RefusedError(f"{wording.name_start(first)} already has these changes, so nothing was pushed")
        self._context.begin_stage(MergeStage.PUSHING)
        request = self._push(first.common, self._build_request(chain), run_hooks=chain[0].options.hooks)
        # It is stored before it is opened, so that another attempt updates this branch and pushes no second one.
        project = self._destination.project
        self._cache.store_combined_request(first.common, request, project)
        following.keep_sent_commit(request)
        if project and request.number:
            message = f"Updated the pull request: {request.url}{self._comment_on_update(project, request)}"
        else:
            message = self._open(first.common, request, self._describe(request, first.onto))
        log_merge_event(self._context, first.repo.project_path, message, succeeded=True)
        return MergeResult(ok=True, message=message, request_branch=request.branch)

    def _build_request(self, chain: list[BuiltTask]) -> CombinedRequest:
        first = chain[0].plan
        commit = chain[-1].built.commit
        now = self._context.home.clock.now()
        request = self._existing or CombinedRequest(
            repository=first.repo.main.path,
            target=first.target,
            upstream_remote=first.upstream.remote,
            upstream_ref=first.upstream.ref,
            remote=self._destination.remote,
            branch=f"{BRANCH_PREFIX}{format_timestamp(now)[:10]}-{commit[:7]}",
        )
        occupants = self._context.list_occupants()
        return request.replace(commit=commit, tasks=tuple(_build_task(task, occupants) for task in chain), sent_at=now)

    def _push(self, common: str, request: CombinedRequest, *, run_hooks: bool) -> CombinedRequest:
        """Push the request's commit, unless its branch already has the same content.

        Return the request with the commit that its branch has now, and the web address that the forge printed.
        """
        folder = request.repository
        existing = self._existing
        replaced = self._find_commit_to_replace(common, existing, request) if existing else ""
        if existing and replaced == existing.commit and _has_same_content(existing, request):
            return request.replace(commit=existing.commit)  # a push would only dismiss its reviews
        try:
            output = push.push_commit(
                folder, request.remote, request.commit, request.branch, replaces=replaced, run_hooks=run_hooks
            )
        except push.PushRefusedError as refused:
            raise MergeStoppedError(MergeFailureReason.REJECTED, refused.message, output=refused.output) from refused
        address = links.find_request_address(output)
        if request.number or not address:
            return request
        is_from_fork = request.remote != request.upstream_remote
        return request.replace(url=links.add_target(address, request.upstream_branch, is_from_fork=is_from_fork))

    def _find_commit_to_replace(self, common: str, existing: CombinedRequest, request: CombinedRequest) -> str:
        """Return the tip of the request's branch, or "" if it was deleted. Raises RefusedError if it must stay."""
        folder = existing.repository
        contents = self._cache.read()
        current = contents.find_combined_request(existing.tasks[0].folder)
        if current is None or current.commit != existing.commit:
            raise RefusedError(_CHANGED)
        following.fetch_upstream(existing)  # the check may have taken long
        if following.is_merged(existing, contents.get_pull(common, existing.number)):
            raise RefusedError("The pull request has been merged meanwhile. Look again once its tasks are cleaned up")
        ref = f"refs/heads/{existing.branch}"
        url = self._destination.url
        remote_refs = push.list_remote_refs(folder, url)
        tip = remote_refs.get(ref, "")
        if tip in {"", existing.commit}:
            return tip
        # The forge's target may be newer than ours, as in a project that does not fetch.
        target_ref = f"refs/heads/{existing.upstream_branch}"
        wanted = {name: commit for name, commit in remote_refs.items() if name in {ref, target_ref}}
        target_tips = push.download_missing_commits(folder, url, wanted, wanted) - {tip}
        kept = [existing.upstream_ref, *target_tips, *(task.head for task in request.tasks)]
        others_work = shared_branch.describe_others_work(folder, tip, existing.commit, kept, request.commit)
        if others_work:
            raise RefusedError(
                f"Someone else has pushed to {existing.branch} ({others_work}), so it is not replaced. "
                "Merge the pull request as it is and send the correction afterwards, or withdraw it"
            )
        return tip

    def _describe(self, request: CombinedRequest, base: str) -> description.PullRequestText:
        listed = text.describe_tasks(request.tasks, description.read_template(request.repository, base))
        if not self._options.message:
            return listed
        title, _, body = self._options.message.partition("\n")
        return description.PullRequestText(title, body.strip() or listed.body)

    def _open(self, common: str, request: CombinedRequest, words: description.PullRequestText) -> str:
        """Open the request with gh if that is possible, and return what to tell the user."""
        project = self._destination.project
        message = f"Pushed {request.branch} to {request.remote}"
        if project:
            new = PullRequest(0, branch=request.branch, base=request.upstream_branch, head=request.commit)
            new = new.replace(head_owner=self._destination.fork_owner)
            try:
                pull = opening.create_pull_request(request.repository, project, new, words, draft=self._options.draft)
            except RefusedError as error:
                message += f", but gh could not open a pull request: {error.message}"
            else:
                opened = request.replace(number=pull.number, url=pull.url)
                self._cache.store_combined_request(common, opened, project, pull)
                return f"Opened a pull request: {pull.url}"
        verb = "See" if self._existing else "Open"
        message += f". {verb} its pull request {f'at {request.url}' if request.url else 'on the forge'}"
        message += f" · its target is {request.upstream_branch}"
        path = f"{locking.get_merge_state_folder(common)}/pull-request.md"
        with suppress(OSError):  # the commits' messages have the tasks too
            with open(path, "w", encoding="utf-8", errors="replace") as file:
                file.write(f"{words.title}\n\n{words.body}\n")
            message += f" · a title and description are in {path}"
        return message

    def _comment_on_update(self, project: GitHubRepository, request: CombinedRequest) -> str:
        """Add a comment, since the user may have edited the description. Return words about a failure, or ""."""
        comment = text.describe_update(self._existing.tasks if self._existing else (), request.tasks)
        if not comment:
            return ""
        args = ("pr", "comment", f"--repo={project.gh_repo_option_value}", "--body-file=-", str(request.number))
        result = gh.run_gh("/", *args, stdin_data=comment.encode(errors="replace"))
        return "" if result.ok else f" · the comment that lists the changes could not be added: {result.error}"


def _build_task(task: BuiltTask, occupants: Sequence[AgentOrShellInFolder]) -> CombinedTask:
    plan = task.plan
    return CombinedTask(
        folder=plan.source.path,
        agent_folder=task.options.agent_folder,
        branch=plan.source.branch,
        head=plan.source.head,
        title=choose_title(plan, task.options.subject),
        commits=task.replaced,
        turn=find_turn_mark(occupants, task.options.agent_folder),
        removes=task.options.clean and not plan.keep_reason,
        rows=tuple(occupant.row for occupant in plan.rows),
        ignored=plan.consent.ignored,
        teardown=plan.consent.teardown,
        merge_id=task.options.merge_id,
        was_accepted=plan.clearance.is_accepted or was_sent_as_accepted(plan),
    )


def _has_same_content(old: CombinedRequest, new: CombinedRequest) -> bool:
    """Return whether the same work was built again, with the same result."""
    trees = runner.read_git(old.repository, "rev-parse", f"{old.commit}^{{tree}}", f"{new.commit}^{{tree}}").split()
    return trees[0] == trees[1] and {task.head for task in old.tasks} == {task.head for task in new.tasks}
