"""Works out where a combined pull request is pushed, what it publishes, and whether it updates an open one."""

from collections.abc import Sequence
from typing import NamedTuple

from sot_tui.base.errors import SotError
from sot_tui.base.records import Record
from sot_tui.base.text import short_hash
from sot_tui.git import gh, runner
from sot_tui.git.merges import wording
from sot_tui.git.pulls import push, query, remotes
from sot_tui.git.worktrees import join_names_with_limit
lazy from sot_tui.git.merges.plan import MergePlan
lazy from sot_tui.git.pulls.values import CombinedRequest, GitHubRepository

BRANCH_PREFIX = "tasks/"


class Destination(NamedTuple):
    """The remote that a request's branch is pushed to."""

    remote: str = ""
    url: str = ""
    project: GitHubRepository | None = None
    """The GitHub repository in which gh opens the request. None if the user opens it."""
    fork_owner: str = ""


class CombinedRequestPlan(Record):
    """The plan for the tasks of one repository and target."""

    destination: Destination = Destination()
    existing: CombinedRequest | None = None
    facts: tuple[tuple[str, str], ...] = ()
    fingerprint: str = ""
    """A hash of what would be published or replaced, to tell whether that has changed since the user saw `facts`."""
    blocker: str = ""


def uses_gh(folder: str) -> bool:
    """Return whether the clone's pull requests can be opened with gh. If not, a branch can still be pushed."""
    return gh.is_gh_installed() and remotes.has_github_remote(folder)


def group_by_target(plans: Sequence[MergePlan]) -> list[list[int]]:
    """Return the positions of the plans that go into each request."""
    groups: dict[tuple[str, str], list[int]] = {}
    for position, plan in enumerate(plans):
        groups.setdefault((plan.common, plan.target), []).append(position)
    return list(groups.values())


def choose_title(plan: MergePlan, subject: str) -> str:
    """Return a task's title in the pull request: its planned `subject`, or else a commit's, or else its branch."""
    return subject or next(iter(plan.commit_subjects), plan.source.branch)


def was_sent_as_accepted(plan: MergePlan) -> bool:
    """Return whether a task is in a request to which it went with the user's acceptance."""
    tasks = plan.combined_request.tasks if plan.combined_request else ()
    return any(task.was_accepted for task in tasks if task.folder == plan.source.path)


def explain_unseen_work(plan: MergePlan) -> str | None:
    """Return why a task may not go along unasked when another task of its request is updated, or None."""
    if plan.is_sent_again or plan.clearance.is_accepted or not was_sent_as_accepted(plan):
        return None
    return f"{plan.source.branch} is in the same pull request, and has new commits that you have not accepted"


def plan_combined_request(plans: Sequence[MergePlan], subjects: Sequence[str]) -> CombinedRequestPlan:
    """Plan one request for tasks with the same target. It updates the open request that holds any of them."""
    first = plans[0]
    upstream = first.upstream
    requests = {plan.combined_request.branch: plan.combined_request for plan in plans if plan.combined_request}
    existing = next(iter(requests.values()), None)
    if len(requests) > 1:
        return CombinedRequestPlan(blocker="These tasks are in different pull requests. Update one at a time")
    if existing and existing.target != first.target:
        return CombinedRequestPlan(blocker=f"Their pull request goes into {existing.target}, not into {first.target}")
    for plan in plans:
        # Leaving it out, as a landing would, takes the version that was accepted out of the request.
        if plan.combined_request and plan.clearance.late_change and not plan.is_sent_again:
            return CombinedRequestPlan(blocker=plan.clearance.late_change)
    if not upstream.ref:
        return CombinedRequestPlan(blocker=f"{first.target} is on no remote, so no pull request can go into it")
    if upstream.has_diverged:
        return CombinedRequestPlan(blocker=wording.describe_upstream(first))
    try:
        destination = _find_destination(first, existing)
        unpushed = push.list_commits_in_range(first.checkout, [first.onto], [upstream.commit])
    except SotError as error:
        return CombinedRequestPlan(blocker=error.message)
    titles = {plan.source.path: choose_title(plan, subject) for plan, subject in zip(plans, subjects, strict=True)}
    dropped = [task.title for task in existing.tasks if task.folder not in titles] if existing else []
    facts = [*_describe_push(destination, existing), ("Takes out", join_names_with_limit(dropped, 10, "; "))]
    if existing:
        heads = {task.folder: task.head for task in existing.tasks}
        changed = [titles[plan.source.path] for plan in plans if heads.get(plan.source.path) != plan.source.head]
        facts.append(("New work", join_names_with_limit(changed, 10, "; ")))
    if unpushed:
        listed = join_names_with_limit([commit.subject for commit in unpushed], 10, "; ")
        facts.append(("Publishes", f"Also the unpushed commits of {first.target}: {listed}"))
    confirmed = (destination, existing.commit if existing else "", dropped, unpushed)
    shown = tuple((label, text) for label, text in facts if text)
    return CombinedRequestPlan(destination, existing, shown, short_hash(ascii(confirmed)))


def _describe_push(destination: Destination, existing: CombinedRequest | None) -> list[tuple[str, str]]:
    remote = f"{destination.remote} ({push.hide_credentials(destination.url)})"
    if existing:
        return [("Replaces", f"{existing.branch} on {remote}"), ("Updates", existing.url)]
    if destination.project:
        opens = f"In {destination.project.full_name}, with a list of the tasks' subjects"
    else:
        opens = "Nothing. Open the pull request yourself; a link is shown if one is known"
    return [("Pushes", f"A new branch {BRANCH_PREFIX}… to {remote}, with one commit for each task"), ("Opens", opens)]


def _find_destination(plan: MergePlan, existing: CombinedRequest | None) -> Destination:
    """Choose the remote to push to. An existing request keeps its remote. Raises SotError."""
    folder = plan.checkout
    name = existing.remote if existing else ""
    if not uses_gh(folder):
        name = name or plan.config.get("remote.pushdefault") or plan.upstream.remote
        return Destination(name, runner.read_git(folder, "remote", "get-url", "--push", "--", name))
    layout = remotes.read_repository_remotes(folder)
    remote = next((remote for remote in layout.remotes if remote.name == name), None)
    if remote is None:
        # The user's account matters only to tell their fork among several remotes.
        login = query.fetch_pull_requests(layout.project, ()).login if len(layout.remotes) > 1 else ""
        remote = layout.choose_push_remote("", login)
    pushed = remote.pushes_to or layout.project
    fork_owner = "" if pushed.is_same_as(layout.project) else pushed.owner
    return Destination(remote.name, remote.push_urls[0], layout.project, fork_owner)
