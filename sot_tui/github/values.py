"""Immutable descriptions of GitHub repositories and pull requests. All text from GitHub is untrusted."""

from __future__ import annotations

from sot_tui.base.light_typing import NamedTuple

OPEN, DRAFT, MERGED, CLOSED = "open", "draft", "merged", "closed"
APPROVED, CHANGES_REQUESTED, REVIEW_REQUIRED = "approved", "changes_requested", "review_required"
FAILED_CHECK, CHANGE_REQUEST, COMMENT = "check", "changes", "comment"
"""The kinds of feedback. A feedback id is a kind, a colon and GitHub's id for the item."""


class GitHubRepository(NamedTuple):
    """The address of a repository on github.com or on a GitHub Enterprise server."""

    host: str = ""
    owner: str = ""
    name: str = ""

    @property
    def full_name(self) -> str:
        return f"{self.owner}/{self.name}"

    @property
    def gh_repo_option_value(self) -> str:
        """The value for gh's `--repo` option."""
        return f"{self.host}/{self.full_name}"

    def is_same_as(self, other: GitHubRepository) -> bool:
        """Return whether `other` is the same repository. Like GitHub, the comparison ignores case."""
        return self.gh_repo_option_value.lower() == other.gh_repo_option_value.lower()


class PullRequest(NamedTuple):
    """A pull request with the results of its checks and reviews."""

    number: int
    url: str = ""
    state: str = OPEN
    branch: str = ""
    head: str = ""
    passed: int = 0
    running: int = 0
    failed: tuple[str, ...] = ()
    """The names of the failed checks."""
    base: str = ""
    head_owner: str = ""
    """The owner of the fork that holds the branch; empty if the branch is in the pull request's own repository."""
    commits: tuple[str, ...] = ()
    """The ids of its newest commits."""
    review: str = ""
    """`approved`, `changes_requested`, `review_required`, or empty."""
    merge_state: str = ""
    """GitHub's `mergeStateStatus` in lower case, such as `clean`, `blocked` or `dirty`."""
    auto_merge: bool = False
    merge_commit: str = ""
    by_someone_else: bool = False
    """It was not opened by the account that gh is signed in to."""
    feedback: tuple[str, ...] = ()
    """The ids of the failed checks, change requests and unresolved comments."""
    handled: tuple[str, ...] = ()
    """The feedback ids that the user has sent to the agent or dismissed."""
    feedback_at: float = 0.0
    """When the newest feedback was first fetched."""
    omitted: str = ""
    """A sentence about the checks or comments that did not fit in GitHub's reply, or empty."""
    cancelled: int = 0
    """How many checks were cancelled. They have neither passed nor failed."""
    queued: bool = False
    """It is in GitHub's merge queue."""

    @property
    def is_open(self) -> bool:
        """Whether the pull request is open. A draft counts as open."""
        return self.state in {OPEN, DRAFT}

    @property
    def new_feedback(self) -> tuple[str, ...]:
        """The ids of failed checks, change requests and comments that the user has not dealt with yet."""
        return tuple(item for item in self.feedback if item not in self.handled) if self.is_open else ()

    @property
    def is_ready_to_merge(self) -> bool:
        """Whether the pull request is approved, every check has passed and nothing on GitHub blocks a merge."""
        return (
            self.state == OPEN
            and self.review == APPROVED
            and not (self.failed or self.running or self.cancelled or self.queued)
            and self.merge_state not in {"dirty", "blocked", "behind"}
        )


class PullRequestStatus(NamedTuple):
    """The pull request of one agent's folder as last fetched, with the error if the latest fetch failed."""

    pull: PullRequest | None = None
    local_head: str = ""
    """The commit that is checked out in the folder."""
    fetched_at: float = 0.0
    error: str = ""

    @property
    def is_for_checked_out_commit(self) -> bool:
        """Whether the pull request's checks ran on the commit that is checked out."""
        return self.pull is not None and self.pull.head in {"", self.local_head}


NO_PULL_REQUEST = PullRequestStatus()
