"""The state of a review by an agent, its wording, and its file `tui/reviewers.json`, which only the engine writes."""

from sot_tui.agents import catalog
from sot_tui.base.json_file import StateFile
from sot_tui.base.records import Record
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.git.status import GitStatus

AFTER_CHECK = "after_check"
RUNNING = "running"
DONE = "done"
FAILED = "failed"


class AgentReview(Record):
    """The last review that the user requested of one folder."""

    id: str = ""
    state: str = ""
    reviewer: str = ""
    """The reviewing agent's key. Empty until the review starts, if the user chose none."""
    findings: int = 0
    open_findings: int = 0
    """The findings that the user has neither sent nor dropped."""
    error: str = ""
    version: str = ""
    """The `GitStatus.version` that was reviewed; empty if unknown."""
    worktree: str = ""
    """Tells the worktree from a later one at the same path; empty until it exists."""
    failed_at: float = 0.0
    asker: str = ""
    """The address of the agent that proposed the review; empty if none did."""
    focus: str = ""
    """What that agent wants the reviewer to look at."""

    @property
    def is_pending(self) -> bool:
        return self.state in {AFTER_CHECK, RUNNING}

    @property
    def reviewer_name(self) -> str:
        return catalog.get_agent_definition(self.reviewer).name if self.reviewer else "Another agent"

    def is_outdated(self, git: GitStatus | None) -> bool:
        return bool(git and git.version and self.version and git.version != self.version)

    def has_current_error(self, git: GitStatus | None, session: Session | None) -> bool:
        """Return whether the reviewer could not finish, and the agent has not gone on since."""
        has_gone_on = session is not None and max(session.turn_started, session.finished) > self.failed_at > 0
        return self.state == FAILED and not (has_gone_on or self.is_outdated(git))

    def format_badge(self, git: GitStatus | None, session: Session | None) -> str:
        """Return the words for the agent's line. A verdict lapses when the work changes, but open findings stay."""
        if self.is_pending:
            return "in review" if self.state == RUNNING else "review planned"
        is_current = not self.is_outdated(git)
        if self.has_current_error(git, session):
            return "not reviewed"
        if self.open_findings:
            return _count_findings(self.open_findings)
        return "no findings" if self.state == DONE and is_current and not self.findings else ""

    def describe(self) -> str:
        name = self.reviewer_name
        return {
            AFTER_CHECK: f"{name} will review this work once its check has passed",
            RUNNING: f"{name} is reviewing this work",
            DONE: f"{name} reviewed this work: {_count_findings(self.findings)}",
            FAILED: f"Not reviewed: {self.error}",
        }.get(self.state, "")


NO_REVIEW = AgentReview()


def _count_findings(count: int) -> str:
    return "1 finding" if count == 1 else f"{count or 'no'} findings"


def review_as_json(review: AgentReview | None) -> dict[str, object] | None:
    if review is None:
        return None
    return {
        "state": review.state or "cancelled",
        "reviewer": review.reviewer or None,
        "open_findings": review.open_findings,
        "error": review.error or None,
    }


REVIEW_FILE = StateFile("reviewers.json", dict[str, AgentReview], "reviews")
"""By folder."""
