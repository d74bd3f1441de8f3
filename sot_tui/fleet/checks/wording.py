"""The words for a check, shared by the list, the commands and the pushes. No I/O."""

from sot_tui.agents.transcripts.summaries import endings
from sot_tui.base.clock import format_timestamp
from sot_tui.base.plurals import pluralize
from sot_tui.fleet.lifecycle.phases import Cause, TaskStatus
from sot_tui.git.checks.results import FOLDER_GONE, CheckState, UntestedSearch, WorkCheck, describe_skipped_tests

_SENTENCE_ENDS = (".", "?", "!", "…", '."')
_WORDS = {
    CheckState.CHECKING: "checking",
    CheckState.PASSED: "check passed",
    CheckState.FAILED: "check failed",
    CheckState.BASE_FAILS: "base fails too",
    CheckState.NOT_RUN: "not checked",
}


def describe_check(check: WorkCheck | None, task: TaskStatus | None = None) -> str:
    """Return a few words, such as `check failed`. Empty if there is nothing to say."""
    if check is None:
        return ""
    if check.will_retry:
        return f"try {check.attempt + 1} of {check.max_tries}"
    if check.state is CheckState.AFTER_TURN and check.has_tries_left:
        return f"try {check.attempt} of {check.max_tries}"
    if task and (task.is_unfinished_result or task.cause is Cause.NO_CHANGES):
        return task.cause.value
    if check.state is CheckState.PASSED and (notes := _list_notes(check, task)):
        summary, _ = notes[0]
        return f"passed · {summary}"
    return "no folder" if check.summary == FOLDER_GONE else _WORDS.get(check.state, "")


def _list_notes(check: WorkCheck, task: TaskStatus | None, *, is_held: bool = False) -> list[tuple[str, str]]:
    """Return what qualifies a pass, as pairs of a few words and a full sentence. The most important comes first.

    `is_held` means that the caller also shows the text of `_explain_hold`, which is then not repeated.
    """
    evidence = check.evidence
    notes = []
    if strays := ", ".join(check.doubts.main_checkout_changes):
        notes.append(("main checkout changed", f"Changed in the main checkout while it worked: {strays}"))
    if check.has_doubtful_tests:
        notes.append(_describe_changed_tests(check, is_held=is_held))
    if evidence.first_failure:
        notes.append(("second run", f"Its first run failed: {evidence.first_failure}"))
    if search := evidence.search:
        if count := len(search.changes):
            files = ", ".join(dict.fromkeys(hunk.path for hunk in search.changes))
            notes.append((f"{pluralize(count, 'change')} untested", f"No test noticed undoing changes in {files}"))
        if search.is_running:
            notes.append(("searching…", "Looking for untested changes"))
        if search.unreached:
            notes.append(("search cut short", f"Not searched, since {search.reason}: {', '.join(search.unreached)}"))
    is_rejected = task is not None and task.cause is Cause.REJECTED
    if check.has_base_moved and not is_rejected:
        notes.append((f"{check.base} has moved", f"It is checked again when you merge it into {check.base}"))
    return notes


def _explain_hold(check: WorkCheck, task: TaskStatus | None) -> str:
    """Say why a checked task does not count as finished (its "hold"), or return "" if it does.

    If the agent's answer ends with a question, that comes first. Otherwise the answer is quoted after the causes.
    """
    if not (task and task.is_unfinished_result):
        return ""
    end = check.turn_end
    lost = ", ".join(check.doubts.lost_tests)
    causes = (end.hanging_command and f"Left running: {end.hanging_command}", lost and f"Tests lost in {lost}")
    words = endings.strip_keyword(end.answer_end)
    quoted = f'"{words}"' if words else ""
    return " · ".join(filter(None, (words, *causes) if end.has_question else (*causes, quoted)))


def _quote_question_beside_failure(check: WorkCheck) -> str:
    ending = check.turn_end.answer_end
    has_failed = check.state in {CheckState.FAILED, CheckState.BASE_FAILS}
    return f"It asks: {endings.strip_keyword(ending)}" if has_failed and endings.is_reported_question(ending) else ""


def _describe_changed_tests(check: WorkCheck, *, is_held: bool) -> tuple[str, str]:
    """Return a few words and a full sentence about the existing tests that the agent has changed."""
    base = check.evidence.base_tests
    files = f"Changed {', '.join(check.changed_tests)}"
    if is_held and set(check.changed_tests) <= set(check.doubts.lost_tests):
        files = ""  # the hold names them
    if not (base and base.failure):
        return "tests changed", files
    count = pluralize(base.total, "test") if base.total else "tests"
    return (
        f"{count} changed",
        f"The original tests fail on this work: {', '.join(base.names) or base.failure}. {files}".removesuffix(". "),
    )


def _describe_harmless_changes(check: WorkCheck) -> str:
    """Name the changed test files if the base's version of them still passes. Otherwise return ""."""
    if not check.changed_tests or check.has_doubtful_tests or check.doubts.lost_tests:
        return ""
    return f"Changed {', '.join(check.changed_tests)}; the original tests still pass"


def explain_check(check: WorkCheck, task: TaskStatus | None = None) -> str:
    """Return what the user should look at: the failure, or what a pass does not cover."""
    *earlier, last = list_check_findings(check, task) or [""]
    return "".join(f"{part} " if part.endswith(_SENTENCE_ENDS) else f"{part}. " for part in earlier) + last


def list_check_findings(check: WorkCheck, task: TaskStatus | None) -> list[str]:
    """Return the parts of `explain_check`. After a failure, the first is a line of the check's own output."""
    skipped = describe_skipped_tests(check.evidence.skipped)
    parts = (
        _explain_hold(check, task) or check.summary_with_senders,
        _quote_question_beside_failure(check),
        *(text for _, text in _list_notes(check, task, is_held=task is not None and task.is_unfinished_result)),
        _describe_harmless_changes(check),
        skipped,
        check.evidence.warning,
    )
    return [part for part in parts if part]


def needs_a_look(check: WorkCheck, task: TaskStatus | None = None) -> bool:
    """Return whether a check is shown as a warning: for its result, or for what its turn has left open."""
    is_in_doubt = check.has_doubtful_tests or check.evidence.first_failure or check.doubts.main_checkout_changes
    has_problem = task is not None and task.is_unfinished_result
    has_passed = check.state in {CheckState.PASSED, CheckState.NO_CHANGES}
    return has_problem or (check.is_final and bool(is_in_doubt or check.doubts.lost_tests or not has_passed))


def describe_check_in_full(check: WorkCheck, task: TaskStatus | None = None) -> str:
    return ": ".join(filter(None, (describe_check(check, task), explain_check(check, task))))


def _search_as_json(search: UntestedSearch | None) -> dict[str, object] | None:
    if search is None:
        return None
    return {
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


def _explain_why_not_finished(check: WorkCheck | None, task: TaskStatus | None) -> str | None:
    """Return why work that failed no check is no finished task."""
    has_not_failed = check and check.state in {CheckState.PASSED, CheckState.NOT_RUN, CheckState.NO_CHANGES}
    return task.cause.value if task and has_not_failed and not task.is_sound else None


def check_as_json(check: WorkCheck | None, task: TaskStatus | None) -> dict[str, object] | None:
    """Return the `check` object of `--json` output (docs/reference/json.md), or None without a check."""
    if check is None:
        return None
    base = check.evidence.base_tests
    return {
        "state": check.state.value,
        "summary": check.summary or None,
        "at": format_timestamp(check.updated_at) if check.updated_at else None,
        "commit": check.commit or None,
        "changed_tests": list(check.changed_tests),
        "held": _explain_why_not_finished(check, task),
        "lost_tests": list(check.doubts.lost_tests),
        "main_checkout_changes": list(check.doubts.main_checkout_changes),
        "base_tests": base and {"failure": base.failure or None, "failed": list(base.names), "count": base.total},
        "untested": _search_as_json(check.evidence.search),
        "first_failure": check.evidence.first_failure or None,
        "skipped": check.evidence.skipped,
        "warning": check.evidence.warning or None,
        "conflicts": None if check.conflicts is None else list(check.conflicts),
        "base_moved": check.has_base_moved,
        "attempt": check.attempt,
        "tries": max(1, check.max_tries),
        "will_retry": check.will_retry,
    }
