"""A script that the check runs is one of the check's own files, however it is started."""

import pytest

from sot_tui.work.checks.changed_tests import CheckFiles

pytestmark = pytest.mark.guard


@pytest.mark.parametrize(
    "command",
    [
        "bash tools/ci.sh",
        "ruff check && sh tools/ci.sh",
        "python3 tools/ci.sh",
        "uv run python tools/ci.sh",
        "sh -e tools/ci.sh",
        "/bin/bash -euo pipefail 'tools/ci.sh'",
        "bash -lc './tools/ci.sh --all'",
        "python -u -W error tools/ci.sh",
        "uv run --frozen tools/ci.sh",
        "CI=1 TZ='Etc/GMT 0' ./tools/ci.sh",
        "env CI=1 timeout 10m tools/ci.sh",
        "cd . && . tools/ci.sh",
    ],
)
def test_script_when_the_check_runs_it_then_it_is_part_of_the_check(command):
    assert CheckFiles(command).is_setting("tools/ci.sh")


def test_makefile_when_a_variable_comes_before_make_then_it_is_part_of_the_check():
    assert CheckFiles("CI=1 make test").is_setting("Makefile")


@pytest.mark.parametrize(
    "command", ["bash -n app", "ruby -c app", "node --check app", "node --test app", "ruff check . app", "mypy app"]
)
def test_file_when_the_check_only_reads_it_then_it_is_checked_code(command):
    assert "app" not in CheckFiles(command)
