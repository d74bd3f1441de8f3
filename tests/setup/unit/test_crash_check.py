"""`doctor` points to the crash log."""

import json
import os

import pytest

from sot_tui.base import crash_log
from sot_tui.cli.commands import doctor


def crash_findings(capfd):
    doctor.main(["--json"])
    return [finding for finding in json.loads(capfd.readouterr().out)["findings"] if finding["what"] == "crash"]


@pytest.mark.slow
def test_doctor_names_the_crash_log_and_warns_for_a_week_after_a_crash(capfd):
    assert crash_findings(capfd) == []
    crash_log.report_crash(os.environ, ZeroDivisionError())
    (recent,) = crash_findings(capfd)
    assert recent["level"] == "warn"
    assert crash_log.crash_log_path(os.environ) in recent["fact"]
    os.utime(crash_log.crash_log_path(os.environ), (1, 1))
    assert [finding["level"] for finding in crash_findings(capfd)] == ["ok"]
