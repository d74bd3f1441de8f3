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
    return "passed, tests changed" if check.changed_tests else _WORDS.get(check.state, "")


def explain_check(check: WorkCheck) -> str:
    """Return what the user should look at: the failure, or the tests that changed."""
    return f"Changed {', '.join(check.changed_tests)}" if check.changed_tests else check.summary


def describe_check_in_full(check: WorkCheck) -> str:
    return ": ".join(filter(None, (describe_check(check), explain_check(check))))


def check_as_json(check: WorkCheck | None) -> dict[str, object] | None:
    return check and {
        "state": check.state.value,
        "summary": check.summary or None,
        "at": format_timestamp(check.at) if check.at else None,
        "commit": check.commit or None,
        "changed_tests": list(check.changed_tests),
        "conflicts": None if check.conflicts is None else list(check.conflicts),
        "attempt": check.attempt,
        "tries": max(1, check.tries),
        "will_retry": check.will_retry,
    }
