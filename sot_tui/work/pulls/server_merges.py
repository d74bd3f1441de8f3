"""Records the merges made on GitHub, so that a branch counts as merged even if GitHub merged different content.

The content differs when a reviewer's suggestion or a conflict resolution was added on GitHub. As for any other merge,
`branches.landed` decides whether the base branch still contains the work.
"""

from __future__ import annotations

from contextlib import suppress

from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.github.values import MERGED
from sot_tui.work import checkout as checkouts, gh, git
from sot_tui.work.branches.landed import SERVER_MERGE_REFS
from sot_tui.work.pulls import matching
from sot_tui.work.pulls.tracking import PullRequestTracker

if TYPE_CHECKING:
    from collections.abc import Iterable

    from sot_tui.comm.home import CommHome
    from sot_tui.github.values import PullRequest
    from sot_tui.work.checkout import Checkout

_FETCH_TIMEOUT_S = 120


def record_github_merge_in_ref(checkout: Checkout, pull: PullRequest) -> None:
    """Record that the checkout's commits were merged on GitHub through the pull request `pull`.

    The record is a git ref that is named after the merge commit and points at the checkout's head.
    """
    if pull.merge_commit.isalnum():
        git.run(checkout.top, "update-ref", f"{SERVER_MERGE_REFS}/{pull.merge_commit}", checkout.head)


def fetch_base_branch(folder: str, remote: str, base: str) -> None:
    """Update the remote-tracking branch of a pull request's base, if the remote can be reached."""
    refspec = f"+refs/heads/{base}:refs/remotes/{remote}/{base}"
    options = ("--quiet", "--no-tags", "--no-write-fetch-head", "--recurse-submodules=no")
    git.run(folder, "fetch", *options, "--", remote, refspec, timeout=_FETCH_TIMEOUT_S, detached=True)


def record_merged_pull_requests(home: CommHome, folders: Iterable[str]) -> None:
    """Record the merged pull requests of one clone's worktrees, with at most one request to GitHub."""
    tracker, pushed = PullRequestTracker(home), []
    for folder in folders if gh.is_gh_installed() else ():
        with suppress(SotError):
            if matching.fingerprint_pushed_state_of_branch(checkout := checkouts.find_checkout(folder)):
                pushed.append(checkout)
    if unknown := [
        item for item in pushed if not ((pull := tracker.find_cached_pull_request(item).pull) and pull.state == MERGED)
    ]:
        with suppress(SotError, OSError):
            tracker.poll_repository(unknown[0].common, unknown)
    for checkout in pushed:
        if (pull := tracker.find_cached_pull_request(checkout).pull) and pull.state == MERGED:
            record_github_merge_in_ref(checkout, pull)
