"""`doctor`'s check of the project in the current folder."""

from __future__ import annotations

from sot_tui.base.errors import SotError, describe_error
from sot_tui.setup.doctor.finding import DoctorCheckInputs, DoctorFinding, FindingLevel
from sot_tui.work import git
from sot_tui.work.working_copy import question


def check_project(_: DoctorCheckInputs) -> list[DoctorFinding]:
    """Warn about what the project's worktrees would lack. Outside a repository there is nothing to report."""
    top = git.read_output_or_empty(".", "rev-parse", "--show-toplevel")
    if not top:
        return []
    try:
        missing = question.list_missing_settings(question.read_question(top, only_if_due=True))
    except (SotError, OSError) as error:
        return [DoctorFinding(FindingLevel.WARN, "project", f"its settings are not known: {describe_error(error)}")]
    return [DoctorFinding(FindingLevel.WARN, "project", problem, command) for problem, command in missing]
