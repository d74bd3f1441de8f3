"""The crash log says where a crash happened, and nothing about what the user wrote."""

import os
from pathlib import Path

import pytest

from sot_tui.base import crash_log
from sot_tui.base.disk import Disk

SECRET = "hunter" + "2"


@pytest.fixture
def environ(tmp_path):
    return {"XDG_STATE_HOME": str(tmp_path / "state")}


def fail_with(prompt):
    raise KeyError(prompt)


def crash():
    try:
        fail_with(SECRET)
    except KeyError as cause:
        error = ValueError(SECRET)
        error.__cause__ = cause
        return ExceptionGroup(SECRET, [error])


def test_crash_log_is_private_and_has_only_types_and_lines_and_no_secret(environ):
    assert crash_log.last_crash_time(Disk(), environ) is None
    sentence = crash_log.report_crash(environ, crash())
    log = Path(crash_log.crash_log_path(environ))
    assert sentence == f"internal error: ValueError. The traceback is in {log}"
    assert "KeyError" in log.read_text()
    assert "in fail_with" in log.read_text()
    assert SECRET not in log.read_text()
    assert log.stat().st_mode & 0o777 == 0o600
    assert crash_log.last_crash_time(Disk(), environ) == log.stat().st_mtime


def test_error_messages_are_logged_on_request(environ):
    crash_log.report_crash({**environ, "SOT_TRACEBACK": "1"}, crash())
    assert SECRET in Path(crash_log.crash_log_path(environ)).read_text()


def test_log_stays_bounded_over_repeated_crashes(environ, monkeypatch):
    monkeypatch.setattr(crash_log, "MAX_LOG_BYTES", 4000)
    for _ in range(50):
        crash_log.report_crash(environ, crash())
    logs = list(Path(crash_log.crash_log_path(environ)).parent.iterdir())
    assert len(logs) == 2
    assert all(0 < log.stat().st_size <= 4000 for log in logs)


def test_user_gets_the_traceback_if_the_log_cannot_be_written(environ):
    os.makedirs(crash_log.crash_log_path(environ))
    sentence = crash_log.report_crash(environ, crash())
    assert "could not be written: Is a directory" in sentence
    assert "in fail_with" in sentence


def test_logged_warning_is_not_a_crash(environ):
    crash_log.log_warning(environ, "asyncio", crash())
    assert "KeyError" in Path(crash_log.warnings_log_path(environ)).read_text()
    assert crash_log.last_crash_time(Disk(), environ) is None
