"""The words for a check, shared by the list, the commands and the pushes. No I/O."""

from __future__ import annotations

from sot_tui.base.clock import format_timestamp
from sot_tui.base.git.check import CheckState, UntestedSearch, WorkCheck, describe_skipped_tests

_SENTENCE_ENDS = (".", "?", "!", "…", '."')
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
    if check.state is CheckState.PASSED and not check.held and (notes := _list_notes(check)):
        return f"passed · {notes[0][0]}"
    return check.held or _WORDS.get(check.state, "")


def _list_notes(check: WorkCheck) -> list[tuple[str, str]]:
    """Return what qualifies a pass, in a few words and in full. The most important comes first."""
    evidence, notes = check.evidence, []
    if strays := ", ".join(check.doubts.main_checkout_changes):
        notes.append(("main checkout changed", f"Changed in the main checkout while it worked: {strays}"))
    if check.has_doubtful_tests:
        notes.append(_describe_changed_tests(check))
    if evidence.first_failure:
        notes.append(("second run", f"Its first run failed: {evidence.first_failure}"))
    if search := evidence.search:
        if count := len(search.changes):
            files = ", ".join(dict.fromkeys(hunk.path for hunk in search.changes))
            notes.append((f"{count} change{'s' * (count > 1)} untested", f"No test noticed undoing changes in {files}"))
        if search.is_running:
            notes.append(("searching…", "Looking for untested changes"))
        if search.unreached:
            notes.append(("search cut short", f"Not searched, since {search.reason}: {', '.join(search.unreached)}"))
    if check.changed_tests and not check.has_doubtful_tests:
        notes.append(_describe_changed_tests(check))
    return notes


def _explain_hold(check: WorkCheck) -> str:
    if not check.held:
        return ""
    end, lost = check.turn_end, ", ".join(check.doubts.lost_tests)
    causes = (end.hanging_command and f"Still running: {end.hanging_command}", lost and f"Tests lost in {lost}")
    quoted = end.answer_end and f'"{end.answer_end}"'
    return " · ".join(filter(None, (end.answer_end, *causes) if end.asks else (*causes, quoted)))


def _describe_changed_tests(check: WorkCheck) -> tuple[str, str]:
    base, files = check.evidence.base_tests, f"Changed {', '.join(check.changed_tests)}"
    if check.held and set(check.changed_tests) <= set(check.doubts.lost_tests):
        files = ""  # the hold names them
    if base is None:
        return "tests changed", files
    if not base.failure:
        return "tests changed", f"{files}; the base's tests still pass" if files else "The base's tests still pass"
    count = f"{base.total} test{'s' * (base.total > 1)}" if base.total else "tests"
    return (
        f"{count} changed",
        f"The base's tests now fail: {', '.join(base.names) or base.failure}. {files}".removesuffix(". "),
    )


def explain_check(check: WorkCheck) -> str:
    """Return what the user should look at: the failure, or what a pass does not cover."""
    skipped = describe_skipped_tests(check.evidence.skipped)
    parts = (
        _explain_hold(check) or check.summary,
        *(text for _, text in _list_notes(check)),
        skipped,
        check.evidence.warning,
    )
    *earlier, last = [part for part in parts if part] or [""]
    return "".join(f"{part}{'.' * (not part.endswith(_SENTENCE_ENDS))} " for part in earlier) + last


def describe_check_in_full(check: WorkCheck) -> str:
    return ": ".join(filter(None, (describe_check(check), explain_check(check))))


def _search_as_json(search: UntestedSearch | None) -> dict[str, object] | None:
    return search and {
        "running": search.is_running,
        "changes": [
            {
                "path": hunk.path,
                "line": hunk.line_numbers[0],
                "count": len(hunk.line_numbers),
                "removed": hunk.only_removes,
            }
            for hunk in search.changes
        ],
        "not_reached": list(search.unreached),
        "reason": search.reason or None,
        "runs": search.runs,
    }


def check_as_json(check: WorkCheck | None) -> dict[str, object] | None:
    base = check.evidence.base_tests if check else None
    return check and {
        "state": check.state.value,
        "summary": check.summary or None,
        "at": format_timestamp(check.at) if check.at else None,
        "commit": check.commit or None,
        "changed_tests": list(check.changed_tests),
        "held": check.held or None,
        "lost_tests": list(check.doubts.lost_tests),
        "main_checkout_changes": list(check.doubts.main_checkout_changes),
        "base_tests": base and {"failure": base.failure or None, "failed": list(base.names), "count": base.total},
        "untested": _search_as_json(check.evidence.search),
        "first_failure": check.evidence.first_failure or None,
        "skipped": check.evidence.skipped,
        "warning": check.evidence.warning or None,
        "conflicts": None if check.conflicts is None else list(check.conflicts),
        "attempt": check.attempt,
        "tries": max(1, check.tries),
        "will_retry": check.will_retry,
    }
