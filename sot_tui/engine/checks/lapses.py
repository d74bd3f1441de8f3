"""Notices when a result no longer belongs to an agent's files, its base or the project's commands."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.errors import SotError, describe_error
from sot_tui.base.git.check import CheckState
from sot_tui.work.changes import fingerprint_file
from sot_tui.work.checks.inputs import read_inputs_again
from sot_tui.work.checks.values import CheckInputs

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from sot_tui.engine.checks.store import CheckRecord

FILES_SECS = 60.0
"""How often git looks for files that were edited outside a turn."""
MAX_LOOKS = 20
"""The most such looks in that time. With more results, each is looked at less often."""
MAX_RERUNS = 2
"""How often such edits are checked. A server may write to a log in the worktree all night."""


class LapseDetector:
    """It blocks, so use it in a thread. Git runs only after a watched file has changed, and every `FILES_SECS`."""

    def __init__(self) -> None:
        self._looks: dict[str, tuple[object, float]] = {}

    def examine(self, records: Sequence[CheckRecord], stirred: Collection[str], now: float) -> list[CheckRecord]:
        """Return each record itself, or its successor if it has lapsed. Files may have changed in `stirred` folders."""
        earlier, self._looks, results = self._looks, {}, []
        interval = FILES_SECS * max(1.0, len(records) / MAX_LOOKS)
        for record in records:
            signs = (record.check.at, [fingerprint_file(path) for path in record.details.inputs.watched])
            known, at = earlier.get(record.agent, (None, now))
            is_due = signs != known or now - at >= interval or record.folder in stirred
            self._looks[record.agent] = (signs, now if is_due else at)
            results.append(_compare_inputs(record) if is_due else record)
        return results


def _compare_inputs(record: CheckRecord) -> CheckRecord:
    before = record.details.inputs
    if before.is_main_checkout and record.check.state is CheckState.NO_CHANGES:
        return record  # later edits are the user's own
    try:
        current = read_inputs_again(before)
    except (SotError, OSError) as error:
        return mark_not_run(record, describe_error(error))
    if current.commits_and_commands != before.commits_and_commands:
        return record.restart(CheckState.CHECKING)
    if current.files == before.files:
        return record
    if before.is_main_checkout or record.reruns >= MAX_RERUNS:
        return mark_not_run(record, "Its files have changed since the check")
    return record.restart(CheckState.CHECKING)._replace(reruns=record.reruns + 1)


def mark_not_run(record: CheckRecord, reason: str) -> CheckRecord:
    details = record.details._replace(inputs=CheckInputs(), message=reason, output=(), fix_prompt="")
    return record._replace(check=record.restart(CheckState.NOT_RUN).check._replace(summary=reason), details=details)
