"""Immutable descriptions of pull requests and GitHub repositories. All text from a forge is untrusted."""

from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.base.records import Record

OPEN = "open"
DRAFT = "draft"
MERGED = "merged"
CLOSED = "closed"
APPROVED = "approved"
CHANGES_REQUESTED = "changes_requested"
REVIEW_REQUIRED = "review_required"
FAILED_CHECK = "check"
CHANGE_REQUEST = "changes"
COMMENT = "comment"
"""The kinds of feedback. A feedback id is a kind, a colon and GitHub's id for the item."""


class GitHubRepository(Record):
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


class PullRequest(Record):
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
    """The pull request was not opened by the account that gh is signed in to."""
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
    """The pull request is in GitHub's merge queue."""
    former_commits: tuple[str, ...] = ()
    """Some commits that it had before its branch was rewritten, as by GitHub's "Update with rebase"."""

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


class CombinedTask(Record):
    """A task as it was sent in a combined pull request, with what its clean-up may remove."""

    folder: str
    """The top folder of the task's worktree."""
    agent_folder: str
    branch: str
    head: str
    title: str
    commits: tuple[str, ...] = ()
    """The commits that the request stands in for."""
    removes: bool = False
    rows: tuple[str, ...] = ()
    ignored: tuple[str, ...] = ()
    teardown: str = ""
    merge_id: str = ""
    was_accepted: bool = False
    turn: TurnMark | None = None


class CombinedRequest(Record):
    """A branch on a forge that holds the checked result of one or more tasks, until that is merged or given up."""

    repository: str
    """The project's main folder."""
    target: str
    upstream_remote: str
    upstream_ref: str
    """The remote-tracking ref of the branch that it goes into."""
    remote: str
    branch: str
    commit: str = ""
    tasks: tuple[CombinedTask, ...] = ()
    sent_at: float = 0.0
    url: str = ""
    number: int = 0
    """The pull request's number on GitHub; 0 on another forge, or if it has not been opened."""
    error: str = ""
    """Why the upstream could not be fetched last time."""

    @property
    def upstream_name(self) -> str:
        return self.upstream_ref.removeprefix("refs/remotes/")

    @property
    def upstream_branch(self) -> str:
        return self.upstream_name.removeprefix(f"{self.upstream_remote}/")


class RequestEnd(Record):
    """How a combined pull request has ended."""

    branch: str
    has_landed: bool
    summary: str
    messages: dict[str, str]
    """What became of each task, by its folder."""
    returned: tuple[str, ...] = ()
    """The folders of the tasks whose work was not found in the upstream."""


class ReturnedTask(Record):
    """A task whose combined request is over, although its work was not found in the upstream."""

    folder: str
    agent_folder: str
    reason: str
    at: float
    turn: TurnMark | None = None


class CombinedRequestPart(Record):
    """What one task's line needs to know about the combined pull request that holds it."""

    branch: str
    url: str
    head: str
    """The task's commit that was sent."""
    sent_at: float
    position: int
    turn: TurnMark | None = None


class PullRequestStatus(Record):
    """The pull request of one agent's folder as last fetched, with the error if the latest fetch failed."""

    pull: PullRequest | None = None
    local_head: str = ""
    """The commit that is checked out in the folder, or that of the combined request."""
    fetched_at: float = 0.0
    error: str = ""
    part: CombinedRequestPart | None = None
    """Set if the folder's work is in a combined request. `pull` is then None on any forge but GitHub."""
    returned: ReturnedTask | None = None

    @property
    def is_for_checked_out_commit(self) -> bool:
        """Whether the pull request's checks ran on the commit that is checked out."""
        return self.pull is not None and self.pull.head in {"", self.local_head}


NO_PULL_REQUEST = PullRequestStatus()
