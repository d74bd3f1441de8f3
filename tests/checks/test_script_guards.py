"""A script that the check runs through an interpreter is one of the check's own files."""

import pytest

from sot_tui.work.checks.changed_tests import CheckFiles

pytestmark = pytest.mark.guard


@pytest.mark.parametrize(
    "command", ["bash tools/ci.sh", "ruff check && sh tools/ci.sh", "python3 tools/ci.sh", "uv run python tools/ci.sh"]
)
def test_script_when_an_interpreter_runs_it_then_it_is_part_of_the_check(command):
    assert CheckFiles(command).is_setting("tools/ci.sh")
