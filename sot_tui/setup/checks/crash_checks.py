"""`doctor`'s check for past dashboard crashes."""

from __future__ import annotations

import os

from sot_tui.base import crash_log
from sot_tui.base.clock import format_age
from sot_tui.setup.checks.finding import DoctorCheckInputs, DoctorFinding, FindingLevel, quote_for_shell

RECENT_SECS = 7 * 86400
"""An older crash is still mentioned, but is no longer a warning."""


def check_crash_log(subject: DoctorCheckInputs) -> list[DoctorFinding]:
    """Report when the dashboard last crashed, and where the traceback is."""
    path = crash_log.crash_log_path(os.environ)
    try:
        crashed_at = crash_log.last_crash_time(subject.home.disk, os.environ)
    except OSError:
        return []  # the check of the state root reports this
    if crashed_at is None:
        return []
    age = subject.home.clock.now() - crashed_at
    fact = f"the dashboard crashed {format_age(max(age, 0))} ago; attach {path} to a bug report"
    return [
        DoctorFinding(
            FindingLevel.WARN if age < RECENT_SECS else FindingLevel.OK,
            "crash",
            fact,
            f"tail -n 40 {quote_for_shell(path)}",
        )
    ]
