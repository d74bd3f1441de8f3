"""Keeps the cache of pull requests up to date, and links agents' folders to their pull requests.

Automatic requests for one repository are at least a minute apart, whichever process sends them: the time is written
under a lock before GitHub is contacted. A lookup for something that the user asked for is sent at once.

Merges made on GitHub are recorded, so that a branch counts as merged even if GitHub merged different content. The
content differs when a reviewer's suggestion or a conflict resolution was added on GitHub. As for any other merge,
`branches.landed` decides whether the base branch still contains the work.
"""

import os
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress

from sot_tui.base.errors import RefusedError, SotError
from sot_tui.git import checkout as checkouts, gh, runner
from sot_tui.git.branches.landed import SERVER_MERGE_REFS
from sot_tui.git.checkout import Checkout
from sot_tui.git.pulls import matching, query, remotes
from sot_tui.git.pulls.arrival import SentChange
from sot_tui.git.pulls.cache import (
    CachedRepositoryPullRequests,
    FolderPullRequestLink,
    PullRequestCache,
    PullRequestCacheContents,
)
from sot_tui.git.pulls.values import MERGED, NO_PULL_REQUEST, GitHubRepository, PullRequest, PullRequestStatus
lazy from sot_tui.comm.home import CommHome

POLL_INTERVAL_S = 60
RATE_LIMITED_INTERVAL_S = 900
_MAX_UNLINKED_PULLS = 100
_BACK_OFF = ((0.05, RATE_LIMITED_INTERVAL_S), (0.2, 300))
"""Pairs of (share of GitHub's allowance, interval). With less left, we poll less, since agents' gh needs it too."""
_FETCH_TIMEOUT_S = 120


def _choose_poll_interval(cached: CachedRepositoryPullRequests) -> int:
    left = 0.0 if cached.error == gh.RATE_LIMITED else cached.allowance_left
    return next((interval for share, interval in _BACK_OFF if left < share), POLL_INTERVAL_S)


def seconds_until_next_poll(contents: PullRequestCacheContents, address: GitHubRepository, now: float) -> float:
    """Return the seconds until GitHub may next be polled for a repository. All its clones share one rate limit."""
    waits = (
        _choose_poll_interval(cached) - abs(now - cached.polled_at)
        for cached in contents.repositories.values()
        if cached.address.is_same_as(address)
    )
    return max([0.0, *waits])


class PullRequestTracker:
    """Fetches pull requests into the shared cache. Its methods block on git and the network."""

    def __init__(self, home: CommHome, environ: Mapping[str, str] = os.environ) -> None:
        self.cache = PullRequestCache(home, environ)
        self._clock = home.clock

    def find_cached_pull_request(self, checkout: Checkout) -> PullRequestStatus:
        """Return a checkout's pull request from the cache, without contacting GitHub or writing anything."""
        cached = self.cache.read().repositories.get(checkout.common)
        if cached is None:
            return NO_PULL_REQUEST
        pull = matching.find_pull_request(checkout, cached.pulls)
        if pull and not (pull.is_open or matching.is_commit_in_pull_request(pull, checkout.head)):
            pull = None  # the branch has moved on since
        return PullRequestStatus(pull, checkout.head, cached.fetched_at, cached.error)

    def link_folder_to_pull_request(self, folder: str, checkout: Checkout) -> PullRequestStatus:
        """Record which cached pull request belongs to an agent's folder, and return it."""
        status, link = self._find_cached_status_and_build_link(checkout)
        if self.cache.read().links.get(folder) != link:
            with suppress(OSError), self.cache.edit_under_lock() as contents:
                # Another process may have opened one meanwhile.
                status, link = self._find_cached_status_and_build_link(checkout)
                contents.links.pop(folder, None)
                if link:
                    contents.links[folder] = link
        return status

    def _find_cached_status_and_build_link(
        self, checkout: Checkout
    ) -> tuple[PullRequestStatus, FolderPullRequestLink | None]:
        """Return a checkout's cached status, and the link to store for its folder, or None if it needs none.

        A pushed branch is linked even without a pull request after a failed fetch, so that the error is shown.
        """
        status = self.find_cached_pull_request(checkout)
        if status.pull or (status.error and matching.fingerprint_pushed_state_of_branch(checkout)):
            return status, FolderPullRequestLink(
                checkout.common, status.pull.number if status.pull else 0, checkout.head
            )
        return status, None

    def fetch_pull_request(
        self, checkout: Checkout, layout: remotes.RepositoryRemotes, *, with_text: bool = False
    ) -> tuple[PullRequest | None, query.GitHubReply]:
        """Ask GitHub for a checkout's pull request now. Raises RefusedError if there is no answer."""
        contents = self.cache.read()
        combined = contents.find_combined_request(checkout.top)
        if combined and combined.number:
            reply = query.fetch_pull_requests(layout.project, (), [combined.number], with_text=with_text)
            owners = layout.owners_of_push_repositories
            pulls = self._cache_github_reply(checkout.common, layout.project, reply, owners, {combined.number})
            return next((pull for pull in pulls if pull.number == combined.number), None), reply
        known = contents.repositories.get(checkout.common, CachedRepositoryPullRequests(layout.project))
        pull = matching.find_pull_request(checkout, known.pulls) if known.address == layout.project else None
        reply = query.fetch_pull_requests(
            layout.project,
            matching.list_possible_remote_branch_names(checkout),
            [pull.number] if pull else [],
            with_text=with_text,
        )
        pulls = self._cache_github_reply(
            checkout.common, layout.project, reply, layout.owners_of_push_repositories, {pull.number} if pull else ()
        )
        return matching.find_pull_request(checkout, pulls), reply

    def refresh_now(self, folder: str, checkout: Checkout) -> PullRequestStatus:
        """Fetch a checkout's pull request status from GitHub, and return it.

        The cached status is returned instead if it shows that no pull request can be open, or if the request fails.
        """
        status = self.find_cached_pull_request(checkout)
        if not _may_have_open_pull_request(status, checkout):
            return status
        try:
            self.fetch_pull_request(checkout, remotes.read_repository_remotes(checkout.top))
        except SotError as error:
            return status if isinstance(error, remotes.NotOnGitHubError) else status.replace(error=error.message)
        return self.link_folder_to_pull_request(folder, checkout)

    def refresh_if_due(self, folder: str, checkout: Checkout, timeout: float = gh.TIMEOUT_S) -> PullRequestStatus:
        """Like `refresh_now`, but rate-limited: return the cached pull request if GitHub was asked too recently."""
        status = self.find_cached_pull_request(checkout)
        if not (gh.is_gh_installed() and checkout.branch and checkout.base):
            return status
        with suppress(SotError, OSError):  # gh knows no repository either, or the cache cannot be written
            if not remotes.has_github_remote(checkout.top):
                self._poll_pull_requests_via_gh_fallback(checkout, timeout)
            elif _may_have_open_pull_request(status, checkout):
                self.poll_repository(checkout.common, [checkout], timeout)
        return self.link_folder_to_pull_request(folder, checkout)

    def _poll_pull_requests_via_gh_fallback(self, checkout: Checkout, timeout: float) -> None:
        """Cache a branch's open pull requests for a clone that has no remote on a known GitHub host.

        gh may still find the repository, for example through a wrapper script.
        """
        if self._record_github_request_if_due(checkout.common, GitHubRepository()) is None:
            return
        pulls = query.list_open_pull_requests(checkout.top, checkout.branch, timeout)
        with self.cache.edit_under_lock() as contents:
            cached = contents.repositories.get(checkout.common, CachedRepositoryPullRequests())
            others = (pull for pull in cached.pulls if pull.branch != checkout.branch)
            contents.repositories[checkout.common] = cached.replace(
                pulls=(*pulls, *others), fetched_at=self._clock.now(), error=""
            )

    def _record_github_request_if_due(
        self, git_dir: str, address: GitHubRepository | None
    ) -> PullRequestCacheContents | None:
        """Record that a GitHub request for a clone is about to be made, and return the cache's contents.

        Returns None, and records no request, if the last one was too recent. `address` is the clone's GitHub
        repository, or None to use the cached one.
        """
        now = self._clock.now()
        with self.cache.edit_under_lock() as contents:
            cached = contents.repositories.get(git_dir, CachedRepositoryPullRequests())
            cached = _get_cache_entry_for_repository(cached, address or cached.address)
            contents.repositories[git_dir] = cached
            if seconds_until_next_poll(contents, cached.address, now):
                return None
            contents.repositories[git_dir] = cached.replace(polled_at=now)
        return contents

    def poll_repository(self, git_dir: str, unlinked: Collection[Checkout] = (), timeout: float = gh.TIMEOUT_S) -> bool:
        """Refresh a clone's cached open pull requests from GitHub, and look for new ones, in one request.

        `unlinked` lists the checkouts that have no pull request yet. If it is empty, git is not run. Returns False, and
        sends nothing, if the last request was too recent. A failed request is recorded in the cache.

        Raises RefusedError if the clone is not on GitHub, and OSError if the cache cannot be written.
        """
        layout = remotes.read_repository_remotes(next(iter(unlinked)).top) if unlinked else None
        contents = self._record_github_request_if_due(git_dir, layout.project if layout else None)
        if contents is None:
            return False
        cached = contents.repositories[git_dir]
        linked = contents.list_followed_numbers(git_dir)
        numbers = {pull.number for pull in cached.pulls if pull.is_open and pull.number in linked}
        branches = list(
            dict.fromkeys(
                name for checkout in unlinked for name in matching.list_possible_remote_branch_names(checkout)
            )
        )
        try:
            reply = query.fetch_pull_requests(cached.address, branches, numbers, timeout=timeout)
        except RefusedError as error:
            with self.cache.edit_under_lock() as contents:
                contents.repositories[git_dir] = contents.repositories.get(git_dir, cached).replace(error=error.message)
        else:
            owners = (
                layout.owners_of_push_repositories if layout else {pull.head_owner.lower() for pull in cached.pulls}
            )
            self._cache_github_reply(git_dir, cached.address, reply, owners, numbers)
        return True

    def cache_pushed_pull_request(
        self, folder: str, checkout: Checkout, project: GitHubRepository, pull: PullRequest
    ) -> None:
        """Cache a pull request that was just opened or pushed to, and record that it belongs to the agent's folder."""
        with suppress(OSError), self.cache.edit_under_lock() as contents:
            cached = _get_cache_entry_for_repository(
                contents.repositories.get(checkout.common, CachedRepositoryPullRequests()), project
            )
            others = (other for other in cached.pulls if other.number != pull.number)
            contents.repositories[checkout.common] = cached.replace(pulls=(pull, *others), fetched_at=self._clock.now())
            contents.links[folder] = FolderPullRequestLink(checkout.common, pull.number, checkout.head)

    def _cache_github_reply(
        self,
        git_dir: str,
        address: GitHubRepository,
        reply: query.GitHubReply,
        owners: set[str],
        asked: Collection[int],
    ) -> tuple[PullRequest, ...]:
        """Add GitHub's reply to the cache. Return the reply's pull requests, except those from other people's forks."""
        now = self._clock.now()
        # The owner is "" for the project itself, and "?" for a fork that has been deleted.
        fetched = [pull for pull in reply.pulls if pull.head_owner.lower() in {"", "?", *owners}]
        with suppress(OSError), self.cache.edit_under_lock() as contents:
            cached = _get_cache_entry_for_repository(
                contents.repositories.get(git_dir, CachedRepositoryPullRequests()), address
            )
            known = {pull.number: pull for pull in cached.pulls}
            fetched = [_carry_over_history(pull, known.get(pull.number), now) for pull in fetched]
            kept = {number: pull for number, pull in known.items() if number not in asked}
            pulls = sorted((kept | {pull.number: pull for pull in fetched}).values(), key=lambda pull: -pull.number)
            linked = contents.list_followed_numbers(git_dir)
            linked |= {pull.number for pull in (*fetched, *pulls[:_MAX_UNLINKED_PULLS])}
            contents.repositories[git_dir] = cached.replace(
                fetched_at=now,
                error=reply.omitted,
                allowance_left=reply.allowance_left,
                pulls=tuple(pull for pull in pulls if pull.number in linked),
            )
        return tuple(fetched)


def _may_have_open_pull_request(status: PullRequestStatus, checkout: Checkout) -> bool:
    """Return whether asking GitHub is worthwhile: the cached request is not merged, or the branch was pushed."""
    if not gh.is_gh_installed():
        return False
    if status.pull:
        return status.pull.state != MERGED
    return bool(matching.fingerprint_pushed_state_of_branch(checkout))


def _get_cache_entry_for_repository(
    cached: CachedRepositoryPullRequests, address: GitHubRepository
) -> CachedRepositoryPullRequests:
    """Return `cached` if it holds pull requests of the GitHub repository `address`, or else a new, empty entry."""
    is_same = not cached.address.host or cached.address.is_same_as(address)
    if is_same:
        return cached.replace(address=address)
    # Git alone still tells when a combined request has landed, but its number means nothing there.
    return CachedRepositoryPullRequests(address, combined=tuple(item.replace(number=0) for item in cached.combined))


def _carry_over_history(pull: PullRequest, previous: PullRequest | None, now: float) -> PullRequest:
    """Copy the handled feedback and the former commits from the cached pull request to a freshly fetched one.

    Returns the fresh pull request, with `feedback_at` set to `now` if it has new feedback.
    """
    if previous is None:
        return pull.replace(feedback_at=now)
    if previous.state == MERGED and pull.state != MERGED:  # a slower request has brought an older answer
        return previous
    pull = pull.replace(former_commits=previous.former_commits)
    if previous.head and not matching.is_commit_in_pull_request(pull, previous.head):
        # Its last commit may have been the forge's own merge, so the first one is kept too.
        former = dict.fromkeys((*previous.former_commits, *previous.commits[:1], previous.head))
        pull = pull.replace(former_commits=tuple(former))
    has_news = not set(pull.feedback) <= set(previous.feedback)
    handled = tuple(item for item in previous.handled if item in pull.feedback)
    return pull.replace(handled=handled, feedback_at=now if has_news else previous.feedback_at)


def record_github_merge_in_ref(checkout: Checkout, pull: PullRequest) -> None:
    """Record that the checkout's commits were merged on GitHub through the pull request `pull`.

    The record is a git ref that is named after the merge commit and points at the checkout's head. If others have
    changed the branch, it is written only once the work is seen in that commit.
    """
    if pull.merge_commit.isalnum() and (pull.head == checkout.head or _has_arrived(checkout, pull)):
        runner.run_git(checkout.top, "update-ref", f"{SERVER_MERGE_REFS}/{pull.merge_commit}", checkout.head)


def _has_arrived(checkout: Checkout, pull: PullRequest) -> bool:
    try:
        fork = runner.read_git(checkout.top, "merge-base", checkout.head, f"{pull.merge_commit}^")
        change = SentChange(checkout.top, fork, checkout.head, checkout.head)
        return not change.list_lacking_files(pull.merge_commit, is_its_merge=True)
    except SotError:  # it has not been fetched
        return False


def fetch_base_branch(folder: str, remote: str, base: str) -> None:
    """Update the remote-tracking branch of a pull request's base, if the remote can be reached."""
    refspec = f"+refs/heads/{base}:refs/remotes/{remote}/{base}"
    options = ("--quiet", "--no-tags", "--no-write-fetch-head", "--recurse-submodules=no")
    runner.run_git(folder, "fetch", *options, "--", remote, refspec, timeout=_FETCH_TIMEOUT_S, detached=True)


def record_merged_pull_requests(home: CommHome, folders: Iterable[str]) -> None:
    """Record the merged pull requests of one clone's worktrees, with at most one request to GitHub."""
    if not gh.is_gh_installed():
        return
    tracker = PullRequestTracker(home)
    pushed = []
    for folder in folders:
        with suppress(SotError):
            checkout = checkouts.find_checkout(folder)
            if matching.fingerprint_pushed_state_of_branch(checkout):
                pushed.append(checkout)
    cached = [(checkout, tracker.find_cached_pull_request(checkout).pull) for checkout in pushed]
    unknown = [checkout for checkout, pull in cached if not pull or pull.state != MERGED]
    if unknown:
        with suppress(SotError, OSError):
            tracker.poll_repository(unknown[0].common, unknown)
    for checkout in pushed:
        pull = tracker.find_cached_pull_request(checkout).pull
        if pull and pull.state == MERGED:
            record_github_merge_in_ref(checkout, pull)
