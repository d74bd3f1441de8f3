"""`doctor`'s check for past dashboard crashes."""

from __future__ import annotations

import os

from sot_tui.base import crash_log
from sot_tui.base.clock import age_text
from sot_tui.setup.checks.finding import Finding, Level, Subject, word

RECENT_SECS = 7 * 86400
"""An older crash is still mentioned, but is no longer a warning."""


def check(subject: Subject) -> list[Finding]:
    """Report when the dashboard last crashed, and where the traceback is."""
    path = crash_log.path(os.environ)
    try:
        crashed_at = crash_log.last_crash(subject.home.disk, os.environ)
    except OSError:
        return []  # the check of the state root reports this
    if crashed_at is None:
        return []
    age = subject.home.clock.now() - crashed_at
    fact = f"the dashboard crashed {age_text(max(age, 0))} ago; attach {path} to a bug report"
    return [Finding(Level.WARN if age < RECENT_SECS else Level.OK, "crash", fact, f"tail -n 40 {word(path)}")]
