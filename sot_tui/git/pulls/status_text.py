"""Formats a pull request's status as text and as JSON, for the dashboard and the commands. No I/O."""

from sot_tui.base.clock import format_age, format_timestamp
from sot_tui.base.plurals import pluralize
from sot_tui.git.pulls.values import (
    APPROVED,
    CHANGE_REQUEST,
    CHANGES_REQUESTED,
    COMMENT,
    FAILED_CHECK,
    PullRequest,
    PullRequestStatus,
)

_DOCUMENTED_JSON_KEYS = ("number", "url", "state", "branch", "head", "passed", "running")


def _summarize_checks(pull: PullRequest) -> str:
    # The worst result comes first, and stands for all checks.
    results = {"failed": pull.failed, "running": pull.running, "cancelled": pull.cancelled, "passed": pull.passed}
    return next((word for word, checks in results.items() if checks), "")


def _describe_state(pull: PullRequest) -> str:
    return "queued" if pull.queued else pull.state


def describe_pull_request(pull: PullRequest, *, name_checks: bool = True, is_at_local_head: bool = True) -> str:
    """Describe a pull request's state, checks and review, such as `PR #7 open, checks failed: lint`."""
    if pull.is_ready_to_merge and is_at_local_head:
        return f"PR #{pull.number} ready to merge"
    checks = _summarize_checks(pull)
    names = f": {', '.join(pull.failed)}" if name_checks and pull.failed else ""
    review = {APPROVED: "approved", CHANGES_REQUESTED: "changes requested"}.get(pull.review, "")
    parts = [f"PR #{pull.number} {_describe_state(pull)}"]
    if pull.is_open:
        if review:
            parts.append(review)
        if pull.merge_state == "dirty":  # GitHub's word for merge conflicts
            parts.append("conflicts")
        if pull.auto_merge:
            parts.append("auto-merge on")
    if checks:
        commit = "" if is_at_local_head else " on another commit"
        parts.append(f"checks {checks}{commit}{names}")
    return ", ".join(parts)


def describe_pull_request_status(status: PullRequestStatus, now: float, *, detailed: bool = False) -> str:
    """Describe a folder's pull request; empty if it has none. Data that is a minute old or more shows its age.

    `detailed` adds the names of failed checks, the link, and any error from GitHub.
    """
    error = status.error if detailed else ""
    if status.pull is None and status.part:
        details = (status.part.url, error) if detailed else ()
        return " · ".join(filter(None, (f"In the pull request from {status.part.branch}", *details)))
    if status.pull is None:
        return f"Pull request not known: {error}" if error else ""
    text = describe_pull_request(status.pull, name_checks=detailed, is_at_local_head=status.is_for_checked_out_commit)
    age = now - status.fetched_at
    if age >= 60:
        text += f" ({format_age(age)} ago)"
    elif detailed:
        text += " (just now)"
    return " · ".join(filter(None, (text, status.pull.url, error, status.pull.omitted))) if detailed else text


def describe_new_feedback(pull: PullRequest) -> str:
    """Summarize the feedback that awaits the user, such as `PR #7: lint failed, 2 new comments`."""
    kinds = [item.partition(":")[0] for item in pull.new_feedback]
    comments = kinds.count(COMMENT)
    parts = []
    if FAILED_CHECK in kinds:
        checks = pull.failed[0] if len(pull.failed) == 1 else f"{len(pull.failed)} checks"
        parts.append(f"{checks} failed")
    if CHANGE_REQUEST in kinds:
        parts.append("changes requested")
    if comments:
        parts.append(pluralize(comments, "new comment"))
    return f"PR #{pull.number}: {', '.join(parts)}"


def format_pull_request_badge(status: PullRequestStatus) -> str:
    """Return a pull request's number with a symbol for its checks, such as `#7✗`. `?` means that the fetch failed."""
    pull = status.pull
    if pull is None and status.part:
        return "PR?" if status.error else "PR"
    if pull is None:
        return ""
    if pull.queued or not pull.is_open:
        doubt = "?" if pull.queued and status.error else ""
        return f"#{pull.number} {_describe_state(pull)}{doubt}"
    if status.error:
        symbol = "?"
    elif status.is_for_checked_out_commit:
        symbol = {"failed": "✗", "running": "◌", "passed": "✓"}.get(_summarize_checks(pull), "")
    else:
        symbol = ""  # checks of another commit say nothing about this work
    return f"#{pull.number}{symbol}"


def has_current_failed_checks(status: PullRequestStatus) -> bool:
    """Return whether an open pull request's checks are known to fail on the commit that is checked out."""
    pull = status.pull
    if pull is None or pull.queued or not pull.is_open or status.error:
        return False
    return status.is_for_checked_out_commit and _summarize_checks(pull) == "failed"


def serialize_pull_request_status(status: PullRequestStatus) -> dict[str, object] | None:
    """Return a folder's pull request in the format of docs/reference/json.md, or None if it has none."""
    pull = status.pull
    if pull is None:
        return None
    return {
        **{key: getattr(pull, key) for key in _DOCUMENTED_JSON_KEYS},
        "failed": list(pull.failed),
        "at": format_timestamp(status.fetched_at),
        "review": pull.review or None,
        "ready": pull.is_ready_to_merge and status.is_for_checked_out_commit,
        "cancelled": pull.cancelled,
        "queued": pull.queued,
        "auto_merge": pull.auto_merge,
        "new_feedback": len(pull.new_feedback),
        "error": status.error or None,
    }
