"""Formats a checkout's git state as text and as JSON, for both the dashboard and the commands. No I/O."""

from __future__ import annotations

from sot_tui.base.clock import age_text, stamp
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work import changes

if TYPE_CHECKING:
    from sot_tui.work.changes import Facts, File
    from sot_tui.work.pull_requests import Answer


def size(added: int | None, removed: int | None) -> tuple[str, str]:
    """Format the numbers of lines added and removed, such as `+3` and `−2`. Zero gives an empty string."""
    return f"+{added}" if added else "", f"−{removed}" if removed else ""


def changed(files: tuple[File, ...]) -> str:
    """Summarize changed files, such as `2 files changed +3 −2`."""
    count = f"{len(files):,} file{'s' * (len(files) > 1)} changed" if files else "no changes"
    return " ".join(filter(None, (count, *size(*changes.totals(files)))))


def about(file: File) -> str:
    """Describe a file's change, such as `new` or `renamed from x`. Empty if only its lines changed."""
    status = {"added": "new", "modified": "", "renamed": f"renamed from {file.old_path}"}.get(file.status, file.status)
    return ", ".join(filter(None, (status, file.note)))


def standing(snapshot: Facts) -> list[str]:
    """Return phrases for how far a checkout is ahead of and behind its base, and whether everything is committed."""
    distance = [f"{snapshot.ahead} ahead"] * bool(snapshot.ahead) + [f"{snapshot.behind} behind"] * bool(
        snapshot.behind
    )
    phrases = [f"{', '.join(distance)}{'' if snapshot.behind else ' of'} {snapshot.base}"] if distance else []
    return phrases if snapshot.clean is None else [*phrases, "clean" if snapshot.clean else "not committed"]


def pull(snapshot: Facts, pulls: Answer | None, now: float, *, whole: bool = False) -> str:
    """Describe a checkout's pull request and its checks.

    `detailed` adds the names of failed checks, the link, and any error from GitHub.
    """
    request = pulls and pulls.of(snapshot.where)
    error = pulls.fault if pulls and whole else ""
    if pulls is None or not request:
        return error and f"Pull request not known: {error}"
    checks = "failed" if request.failed else "running" if request.running else "passed" if request.passed else ""
    text = f"PR #{request.number} {request.state}"
    if checks:
        text += f", checks {checks}" + " on another commit" * (request.head not in {"", snapshot.where.head})
    text += f": {', '.join(request.failed)}" * bool(whole and request.failed)
    text += f" ({ago(pulls.at, now)})" * (whole or now - pulls.at >= 60)
    return " · ".join(filter(None, (text, request.url * whole, error)))


def ago(at: float, now: float) -> str:
    """Format the age of a timestamp in whole minutes at best, so that an idle screen does not keep changing."""
    return f"{age_text(now - at)} ago" if now - at >= 60 else "just now"


def words(snapshot: Facts, pulls: Answer | None, now: float) -> list[str]:
    """Return the parts of a checkout's one-line git summary, most important first."""
    amount = "" if snapshot.files is None else changed(snapshot.files)
    amount += f" ({ago(snapshot.at, now)})" if amount and now - snapshot.at >= 60 else ""
    return list(
        filter(None, (snapshot.where.branch, amount, *snapshot.notes, pull(snapshot, pulls, now), *standing(snapshot)))
    )


def as_json(snapshot: Facts, pulls: Answer | None) -> dict[str, object]:
    """Return a checkout's git state in the documented JSON format."""
    added, removed = (None, None) if snapshot.files is None else changes.totals(snapshot.files)
    request = None
    if pulls and (match := pulls.of(snapshot.where)):
        request = match._asdict() | {"failed": list(match.failed), "at": stamp(pulls.at)}
    return {
        "branch": snapshot.where.branch or None,
        "base": snapshot.base or None,
        "ahead": snapshot.ahead,
        "behind": snapshot.behind,
        "clean": snapshot.clean,
        "added": added,
        "removed": removed,
        "files": None if snapshot.files is None else list(map(_file, snapshot.files)),
        "notes": list(snapshot.notes),
        "at": stamp(snapshot.at),
        "pull_request": request,
    }


def _file(file: File) -> dict[str, object]:
    fields: dict[str, object] = {"path": file.path, "added": file.added, "removed": file.removed, "status": file.status}
    return fields | {"old_path": file.old_path or None, "note": file.note or None}
