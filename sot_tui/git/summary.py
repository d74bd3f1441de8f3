"""Formats a checkout's git state as text and as JSON, for both the dashboard and the commands. No I/O."""

from sot_tui.base.clock import format_age as format_duration, format_timestamp
from sot_tui.base.plurals import pluralize
from sot_tui.git.pulls.status_text import serialize_pull_request_status
from sot_tui.git.status import (
    NO_BASE,
    ChangedFile,
    ChangedFileAndLineCounts,
    GitStatus,
    PredictedConflict,
    sum_changed_files_and_lines,
)
lazy from sot_tui.git.changes import GitSnapshot
lazy from sot_tui.git.pulls.values import PullRequestStatus

ALL_COMMITTED = "all committed"


def format_line_counts(added: int | None, removed: int | None) -> tuple[str, str]:
    """Format the numbers of lines added and removed, such as `+3` and `−2`. Zero gives an empty string."""
    return f"+{added}" if added else "", f"−{removed}" if removed else ""


def format_change_totals(totals: ChangedFileAndLineCounts) -> str:
    """Summarize changed files, such as `2 files changed +3 −2`."""
    count = f"{pluralize(totals.files, 'file')} changed" if totals.files else "no changes"
    return " ".join(filter(None, (count, *format_line_counts(totals.added, totals.removed))))


def describe_file_change(file: ChangedFile) -> str:
    """Describe a file's change, such as `new` or `renamed from x`. Empty if only its lines changed."""
    status = {"added": "new", "modified": "", "renamed": f"renamed from {file.old_path}"}.get(file.status, file.status)
    return ", ".join(filter(None, (status, file.note)))


def describe_branch_status(status: GitStatus) -> list[str]:
    """Return phrases for how far a checkout is ahead of and behind its base, and whether everything is committed."""
    phrases = []
    if status.ahead and status.behind:
        phrases.append(f"{status.ahead} ahead, {status.behind} behind {status.base}")
    elif status.ahead:
        phrases.append(f"{status.ahead} ahead of {status.base}")
    elif status.behind:
        phrases.append(f"{status.behind} behind {status.base}")
    if status.is_merged:
        return [f"merged into {status.base}", *phrases]
    if status.earlier_files:
        phrases.append(f"{pluralize(status.earlier_files, 'file')} changed before it started")
    if status.clean is not None:
        phrases.append(ALL_COMMITTED if status.clean else "not committed")
    return phrases


def describe_conflict(conflict: PredictedConflict) -> str:
    """Describe a predicted merge conflict, such as `conflicts with main in a.py, b.py and 12 more`."""
    unlisted = conflict.file_count - len(conflict.paths)
    more = f" and {unlisted:,} more" if unlisted > 0 else ""
    return f"conflicts with {conflict.branch} in {', '.join(conflict.paths)}{more}"


def format_age(at: float, now: float) -> str:
    """Format how long ago `at` was, or "just now" under a minute, so that an idle screen does not keep changing."""
    return f"{format_duration(now - at)} ago" if now - at >= 60 else "just now"


def list_git_status_notes_for_display(status: GitStatus) -> list[str]:
    """Return a checkout's git status notes for display. Having no base branch is worth a note only in a worktree."""
    is_main_checkout = status.common == f"{status.top}/.git"
    notes = [note for note in status.notes if not (note == NO_BASE and is_main_checkout)]
    return ["no base branch" if note == NO_BASE else note for note in notes]


def build_git_summary_parts(status: GitStatus, now: float, pull_request: str = "") -> list[str]:
    """Return the parts of a checkout's one-line git summary, most important first."""
    amount = "" if status.totals is None else format_change_totals(status.totals)
    if amount and now - status.at >= 60:
        amount += f" ({format_age(status.at, now)})"
    notes = list_git_status_notes_for_display(status)
    parts = (status.branch, amount, *notes, pull_request, *describe_branch_status(status))
    return [part for part in parts if part]


def git_state_as_json(snapshot: GitSnapshot, pull_request: PullRequestStatus) -> dict[str, object]:
    """Return a checkout's git state in the documented JSON format."""
    totals = None if snapshot.files is None else sum_changed_files_and_lines(snapshot.files)
    return {
        "branch": snapshot.work_tree.branch or None,
        "base": snapshot.base or None,
        "ahead": snapshot.ahead,
        "behind": snapshot.behind,
        "clean": snapshot.clean,
        "added": totals.added if totals else None,
        "removed": totals.removed if totals else None,
        "files": None if snapshot.files is None else list(map(_file_as_json, snapshot.files)),
        "notes": list(snapshot.notes),
        "at": format_timestamp(snapshot.at),
        "pull_request": serialize_pull_request_status(pull_request),
    }


def _file_as_json(file: ChangedFile) -> dict[str, object]:
    fields: dict[str, object] = {"path": file.path, "added": file.added, "removed": file.removed, "status": file.status}
    return fields | {"old_path": file.old_path or None, "note": file.note or None}
