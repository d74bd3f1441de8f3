"""`doctor`'s checks of the project in the current folder, and of the disk space that projects take."""

import os

from sot_tui.base.errors import SotError, describe_error
from sot_tui.fleet.former_names import FINDING_LABEL
from sot_tui.fleet.moved_projects import describe_move
from sot_tui.git import repos, runner
from sot_tui.git.outcomes import way_back
from sot_tui.git.outcomes.task_records import Outcome, read_task_records
from sot_tui.git.working_copy import question
from sot_tui.setup import disk_use
from sot_tui.setup.doctor.finding import DoctorCheckInputs, DoctorFinding, FindingLevel, ok, warn

_WORTH_FREEING_BYTES = 1_000_000


def check_project(_: DoctorCheckInputs) -> list[DoctorFinding]:
    """Warn about the project's tasks, and about what its worktrees would lack. It is silent outside a repository."""
    top = runner.read_git_or_empty(".", "rev-parse", "--show-toplevel")
    if not top:
        return []
    return [*_check_location(top), *_check_task_records(top), *_check_settings(top)]


def _check_location(top: str) -> list[DoctorFinding]:
    move = describe_move(os.environ, top)
    return [warn(FINDING_LABEL, f"{move.sentence}; close the dashboard and run", move.command)] if move else []


def _check_task_records(top: str) -> list[DoctorFinding]:
    try:
        records = read_task_records(repos.find_common_git_folder(top))
        ways = way_back.list_ways_back(repos.find_repository(top))
    except SotError as error:
        return [warn("task records", error.message)]
    findings = [warn("task records", records.damage)] if records.damage else []
    for way in ways:
        if way.record.outcome is Outcome.OPEN:
            fact = f"the folder of {way.record.title or way.record.branch} {way.fact}"
            findings.append(warn("task records", fact, way.command))
    return findings


def _check_settings(top: str) -> list[DoctorFinding]:
    try:
        missing = question.list_missing_settings(question.read_question(top, only_if_due=True))
    except (SotError, OSError) as error:
        return [DoctorFinding(FindingLevel.WARN, "project", f"its settings are not known: {describe_error(error)}")]
    return [DoctorFinding(FindingLevel.WARN, "project", problem, command) for problem, command in missing]


def check_disk_use(_: DoctorCheckInputs) -> list[DoctorFinding]:
    items = disk_use.list_stored_items(os.environ)
    idle = sum(item.size for item in items if item.is_idle)
    fact = disk_use.describe_sizes(items)
    if idle < _WORTH_FREEING_BYTES:
        return [ok("disk use", fact, quiet=not items)]
    return [ok("disk use", f"{fact}; {disk_use.format_size(idle)} can be freed", disk_use.FREE_COMMAND)]
