"""Notices when a check's result *lapses*: the agent's files, its base or the project's commands have changed."""

import os
from collections.abc import Collection, Iterable, Sequence

from sot_tui.base.errors import SotError, describe_error
from sot_tui.git.changes import fingerprint_file
from sot_tui.git.checks.inputs import find_repository_without_git, read_inputs_again
from sot_tui.git.checks.results import FOLDER_GONE, CheckState
from sot_tui.git.checks.stray_files import select_still_changed
from sot_tui.git.checks.values import CheckInputs
lazy from sot_tui.engine.checks.store import CheckRecord

FILES_SECS = 60.0
"""How often git looks for files that were edited outside a turn."""
MAX_LOOKS = 20
"""The most results that git looks at in `FILES_SECS`. With more results, each is looked at less often."""
MAX_RERUNS = 2
"""How many checks such edits may cause after one turn. A server may write to a log in the worktree all night."""
_FILES_CHANGED = "Its files have changed since the check"


class LapseDetector:
    """Compares finished checks with the current state of their inputs. It blocks, so use it in a thread.

    Git runs only after a watched file has changed, and every `FILES_SECS`.
    """

    def __init__(self) -> None:
        self._looks: dict[str, tuple[object, float]] = {}
        """By agent id: a stamp of its check and watched files, and when git last looked."""

    def examine(self, records: Sequence[CheckRecord], stirred: Collection[str], now: float) -> list[CheckRecord]:
        """Return the records in order, with each lapsed one replaced by an updated record.

        `stirred` has the folders in which files may have been edited. Git looks at those at once.
        """
        earlier = self._looks
        self._looks = {}
        results = []
        interval = FILES_SECS * max(1.0, len(records) / MAX_LOOKS)
        for record in records:
            stamp = (record.check.result_stamp, [fingerprint_file(path) for path in record.details.inputs.watched])
            last_stamp, looked_at = earlier.get(record.agent, (None, now))
            is_due = stamp != last_stamp or now - looked_at >= interval or record.folder in stirred
            self._looks[record.agent] = (stamp, now if is_due else looked_at)
            results.append(_compare_inputs(record) if is_due else record)
        return results


def _compare_inputs(record: CheckRecord) -> CheckRecord:
    """Return the record unchanged if its result still holds, or else marked for what must happen next.

    New commits or commands call for a new check. If only the base has moved, the result stands. Edited files are
    checked again up to `MAX_RERUNS` times, but never in the main checkout, where the user also works.
    """
    before = record.details.inputs
    if before.is_main_checkout and record.check.state is CheckState.NO_CHANGES:
        return record  # later edits are the user's own
    try:
        current = read_inputs_again(before)
        record = _without_undone_strays(record)
    except (SotError, OSError) as error:
        return mark_not_run(record, describe_error(error) if os.path.lexists(record.folder) else FOLDER_GONE)
    if current.commits_and_commands != before.commits_and_commands:
        has_same_commit_and_commands = current.own_commit_and_commands == before.own_commit_and_commands
        is_same_work = has_same_commit_and_commands and current.files == before.files
        # Every landing moves the base of all the other tasks, and each of them is checked when it lands.
        has_run = record.check.state in {CheckState.PASSED, CheckState.FAILED} or record.check.evidence.has_no_tests
        has_result = has_run or record.check.doubts.is_untouched
        may_be_repaired = bool(record.check.doubts.unlanded_senders)  # the landing may have brought what it lacked
        if is_same_work and has_result and not may_be_repaired:
            return record.replace(is_base_unread=True)
        return record.restart(CheckState.CHECKING)
    if current.files == before.files:
        return record
    if before.is_main_checkout or record.reruns >= MAX_RERUNS:
        return mark_not_run(record, _FILES_CHANGED)
    return record.restart(CheckState.CHECKING).replace(reruns=record.reruns + 1)


def _without_undone_strays(record: CheckRecord) -> CheckRecord:
    check = record.check
    strays = select_still_changed(check.repository, check.doubts.main_checkout_changes)
    return record.replace(check=check.replace(doubts=check.doubts.replace(main_checkout_changes=strays)))


def list_readable_again(records: Iterable[CheckRecord]) -> list[str]:
    """List the folders that git could not read at their last check, and that lead to a repository now."""
    unread = (
        record.folder
        for record in records
        if record.check.state is CheckState.NOT_RUN and not record.details.inputs.top
        if record.check.summary != _FILES_CHANGED
    )
    return [folder for folder in unread if os.path.isfile(f"{find_repository_without_git(folder)}/HEAD")]


def mark_not_run(record: CheckRecord, reason: str) -> CheckRecord:
    details = record.details.replace(inputs=CheckInputs(), message=reason, output=(), fix_prompt="")
    return record.replace(check=record.restart(CheckState.NOT_RUN).check.replace(summary=reason), details=details)
