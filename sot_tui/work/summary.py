"""The facts of git in words and as JSON, the same for the dashboard and the commands. Pure."""

from __future__ import annotations

from sot_tui.base.clock import age_text, stamp
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work import changes

if TYPE_CHECKING:
    from sot_tui.work.changes import Facts, File
    from sot_tui.work.pull_requests import Answer


def size(added: int | None, removed: int | None) -> tuple[str, str]:
    """Return `+3` and `−2`; zero is left out."""
    return f"+{added}" if added else "", f"−{removed}" if removed else ""


def changed(files: tuple[File, ...]) -> str:
    """Say how much has changed."""
    count = f"{len(files):,} file{'s' * (len(files) > 1)} changed" if files else "no changes"
    return " ".join(filter(None, (count, *size(*changes.totals(files)))))


def about(one: File) -> str:
    """Say what happened to a file, unless only its lines changed."""
    status = {"added": "new", "modified": "", "renamed": f"renamed from {one.old_path}"}.get(one.status, one.status)
    return ", ".join(filter(None, (status, one.note)))


def standing(facts: Facts) -> list[str]:
    """Say how a checkout stands to its base, and whether all is committed."""
    apart = [f"{facts.ahead} ahead"] * bool(facts.ahead) + [f"{facts.behind} behind"] * bool(facts.behind)
    said = [f"{', '.join(apart)}{'' if facts.behind else ' of'} {facts.base}"] if apart else []
    return said if facts.clean is None else [*said, "clean" if facts.clean else "not committed"]


def pull(facts: Facts, answer: Answer | None, now: float, *, whole: bool = False) -> str:
    """Say how its pull request stands. `whole` adds the failed checks, the link, and why GitHub did not answer."""
    one = answer and answer.of(facts.where)
    fault = answer.fault if answer and whole else ""
    if answer is None or not one:
        return fault and f"Pull request not known: {fault}"
    checks = "failed" if one.failed else "running" if one.running else "passed" if one.passed else ""
    said = f"PR #{one.number} {one.state}"
    if checks:
        said += f", checks {checks}" + " on another commit" * (one.head not in {"", facts.where.head})
    said += f": {', '.join(one.failed)}" * bool(whole and one.failed)
    said += f" ({ago(answer.at, now)})" * (whole or now - answer.at >= 60)
    return " · ".join(filter(None, (said, one.url * whole, fault)))


def ago(at: float, now: float) -> str:
    """Say how old a reading is, to the minute, so that a screen at rest stays as it is."""
    return f"{age_text(now - at)} ago" if now - at >= 60 else "just now"


def words(facts: Facts, answer: Answer | None, now: float) -> list[str]:
    """Return the parts of one line, the most important first."""
    amount = "" if facts.files is None else changed(facts.files)
    amount += f" ({ago(facts.at, now)})" if amount and now - facts.at >= 60 else ""
    return list(filter(None, (facts.where.branch, amount, *facts.notes, pull(facts, answer, now), *standing(facts))))


def as_json(facts: Facts, answer: Answer | None) -> dict[str, object]:
    """Return the facts as docs/json.md has them."""
    added, removed = (None, None) if facts.files is None else changes.totals(facts.files)
    request = None
    if answer and (one := answer.of(facts.where)):
        request = one._asdict() | {"failed": list(one.failed), "at": stamp(answer.at)}
    return {
        "branch": facts.where.branch or None,
        "base": facts.base or None,
        "ahead": facts.ahead,
        "behind": facts.behind,
        "clean": facts.clean,
        "added": added,
        "removed": removed,
        "files": None if facts.files is None else list(map(_file, facts.files)),
        "notes": list(facts.notes),
        "at": stamp(facts.at),
        "pull_request": request,
    }


def _file(one: File) -> dict[str, object]:
    said: dict[str, object] = {"path": one.path, "added": one.added, "removed": one.removed, "status": one.status}
    return said | {"old_path": one.old_path or None, "note": one.note or None}
