"""Formats a checkout's git state as text and as JSON, for both the dashboard and the commands. No I/O."""

from __future__ import annotations

from sot_tui.base.clock import format_age as format_duration, format_timestamp
from sot_tui.base.git_status import sum_changes
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sot_tui.base.git_status import ChangedFile, ChangeTotals, GitStatus, PredictedConflict
    from sot_tui.work.changes import GitSnapshot
    from sot_tui.work.pull_requests import RepoPullRequests


def format_line_counts(added: int | None, removed: int | None) -> tuple[str, str]:
    """Format the numbers of lines added and removed, such as `+3` and `−2`. Zero gives an empty string."""
    return f"+{added}" if added else "", f"−{removed}" if removed else ""


def format_change_totals(totals: ChangeTotals) -> str:
    """Summarize changed files, such as `2 files changed +3 −2`."""
    count = f"{totals.files:,} file{'s' * (totals.files > 1)} changed" if totals.files else "no changes"
    return " ".join(filter(None, (count, *format_line_counts(totals.added, totals.removed))))


def describe_file_change(file: ChangedFile) -> str:
    """Describe a file's change, such as `new` or `renamed from x`. Empty if only its lines changed."""
    status = {"added": "new", "modified": "", "renamed": f"renamed from {file.old_path}"}.get(file.status, file.status)
    return ", ".join(filter(None, (status, file.note)))


def describe_branch_status(status: GitStatus) -> list[str]:
    """Return phrases for how far a checkout is ahead of and behind its base, and whether everything is committed."""
    distance = [f"{status.ahead} ahead"] * bool(status.ahead) + [f"{status.behind} behind"] * bool(status.behind)
    phrases = [f"{', '.join(distance)}{'' if status.behind else ' of'} {status.base}"] if distance else []
    return phrases if status.clean is None else [*phrases, "clean" if status.clean else "not committed"]


def describe_conflict(conflict: PredictedConflict) -> str:
    """Describe a predicted merge conflict, such as `conflicts with main in a.py, b.py and 12 more`."""
    unlisted = conflict.file_count - len(conflict.paths)
    return f"conflicts with {conflict.branch} in {', '.join(conflict.paths)}" + f" and {unlisted:,} more" * (
        unlisted > 0
    )


def describe_pull_request(
    snapshot: GitSnapshot, pulls: RepoPullRequests | None, now: float, *, detailed: bool = False
) -> str:
    """Describe a checkout's pull request and its checks.

    `detailed` adds the names of failed checks, the link, and any error from GitHub.
    """
    request = pulls and pulls.find_for_checkout(snapshot.work_tree)
    error = pulls.error if pulls and detailed else ""
    if pulls is None or not request:
        return error and f"Pull request not known: {error}"
    checks = "failed" if request.failed else "running" if request.running else "passed" if request.passed else ""
    text = f"PR #{request.number} {request.state}"
    if checks:
        text += f", checks {checks}" + " on another commit" * (request.head not in {"", snapshot.work_tree.head})
    text += f": {', '.join(request.failed)}" * bool(detailed and request.failed)
    text += f" ({format_age(pulls.fetched_at, now)})" * (detailed or now - pulls.fetched_at >= 60)
    return " · ".join(filter(None, (text, request.url * detailed, error)))


def format_age(at: float, now: float) -> str:
    """Format a timestamp's age no more precisely than in minutes, so that an idle screen does not keep changing."""
    return f"{format_duration(now - at)} ago" if now - at >= 60 else "just now"


def summary_parts(status: GitStatus, now: float, pull_request: str = "") -> list[str]:
    """Return the parts of a checkout's one-line git summary, most important first."""
    amount = "" if status.totals is None else format_change_totals(status.totals)
    amount += f" ({format_age(status.at, now)})" if amount and now - status.at >= 60 else ""
    return list(filter(None, (status.branch, amount, *status.notes, pull_request, *describe_branch_status(status))))


def as_json(snapshot: GitSnapshot, pulls: RepoPullRequests | None) -> dict[str, object]:
    """Return a checkout's git state in the documented JSON format."""
    added, removed = (None, None) if snapshot.files is None else sum_changes(snapshot.files)[1:]
    request = None
    if pulls and (match := pulls.find_for_checkout(snapshot.work_tree)):
        request = match._asdict() | {"failed": list(match.failed), "at": format_timestamp(pulls.fetched_at)}
    return {
        "branch": snapshot.work_tree.branch or None,
        "base": snapshot.base or None,
        "ahead": snapshot.ahead,
        "behind": snapshot.behind,
        "clean": snapshot.clean,
        "added": added,
        "removed": removed,
        "files": None if snapshot.files is None else list(map(_file_as_json, snapshot.files)),
        "notes": list(snapshot.notes),
        "at": format_timestamp(snapshot.at),
        "pull_request": request,
    }


def _file_as_json(file: ChangedFile) -> dict[str, object]:
    fields: dict[str, object] = {"path": file.path, "added": file.added, "removed": file.removed, "status": file.status}
    return fields | {"old_path": file.old_path or None, "note": file.note or None}
