"""`doctor --report` can be pasted in public."""

import os
from pathlib import Path

from sot_tui.base import crash_log
from sot_tui.cli.commands import doctor
from tests.support.isolation import SYSTEM_PATH


def test_report_has_versions_and_the_place_of_a_crash_but_nothing_private(capfd, monkeypatch):
    monkeypatch.setenv("PATH", SYSTEM_PATH)
    secret = "my prompt with a token"
    try:
        raise KeyError(secret)  # noqa: TRY301
    except KeyError as error:
        crash_log.report_crash({**os.environ, "SOT_TRACEBACK": "1"}, error)
    assert secret in Path(crash_log.crash_log_path(os.environ)).read_text()

    assert doctor.main(["--report"]) == 0
    report = capfd.readouterr().out
    assert all(part in report for part in ("sot-tui 0.", "git 2.", "KeyError", "unit/test_bug_report.py:"))
    assert not any(part in report for part in (secret, os.environ["HOME"], str(Path(__file__).parent)))


def test_program_that_fails_to_give_its_version_is_not_called_missing(capfd, monkeypatch, tmp_path):
    (tmp_path / "codex").write_text("#!/bin/sh\nexit 1\n")
    (tmp_path / "codex").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))

    assert doctor.main(["--report"]) == 0
    report = capfd.readouterr().out
    assert "codex is installed, but did not give its version" in report
    assert "claude not found" in report
