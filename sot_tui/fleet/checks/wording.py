"""The words for a check, shared by the list, the commands and the pushes. No I/O."""

from __future__ import annotations

from sot_tui.base.clock import format_timestamp
from sot_tui.base.git.check import CheckState, WorkCheck

_WORDS = {
    CheckState.CHECKING: "checking",
    CheckState.PASSED: "check passed",
    CheckState.FAILED: "check failed",
    CheckState.BASE_FAILS: "base fails too",
    CheckState.NOT_RUN: "not checked",
}


def describe_check(check: WorkCheck | None) -> str:
    """Return a few words, such as `check failed`. Empty if there is nothing to say."""
    if check is None:
        return ""
    if check.will_retry:
        return f"try {check.attempt + 1} of {check.tries}"
    if check.state is CheckState.AFTER_TURN and check.has_tries_left:
        return f"try {check.attempt} of {check.tries}"
    return f"passed · {notes[0][0]}" if (notes := _list_notes(check)) else _WORDS.get(check.state, "")


def _list_notes(check: WorkCheck) -> list[tuple[str, str]]:
    """Return what qualifies a pass, in a few words and in full. The most important comes first."""
    evidence, notes = check.evidence, []
    if check.changed_tests:
        notes.append(("tests changed", f"Changed {', '.join(check.changed_tests)}"))
    if evidence.first_failure:
        notes.append(("second run", f"Its first run failed: {evidence.first_failure}"))
    return notes


def explain_check(check: WorkCheck) -> str:
    """Return what the user should look at: the failure, or what a pass does not cover."""
    parts = (check.summary, *(text for _, text in _list_notes(check)), check.evidence.warning)
    return ". ".join(filter(None, parts))


def describe_check_in_full(check: WorkCheck) -> str:
    return ": ".join(filter(None, (describe_check(check), explain_check(check))))


def check_as_json(check: WorkCheck | None) -> dict[str, object] | None:
    return check and {
        "state": check.state.value,
        "summary": check.summary or None,
        "at": format_timestamp(check.at) if check.at else None,
        "commit": check.commit or None,
        "changed_tests": list(check.changed_tests),
        "first_failure": check.evidence.first_failure or None,
        "warning": check.evidence.warning or None,
        "conflicts": None if check.conflicts is None else list(check.conflicts),
        "attempt": check.attempt,
        "tries": max(1, check.tries),
        "will_retry": check.will_retry,
    }
