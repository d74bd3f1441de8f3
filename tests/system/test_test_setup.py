"""The tests keep the user's settings and agents out, say which programs they lack, and can stop early."""

import os
import re
import shutil
import subprocess
import sys

import pytest

from tests.support.isolation import build_neutral_environ, hide_agents
from tests.support.suites import ROOT

SAMPLE_TESTS = """
import pytest
from tests.support.programs import require_program

@pytest.mark.needs("sh")
def test_present(): pass

@pytest.mark.needs("sh", "absent-a")
def test_marked(): pass

@pytest.mark.parametrize("name", ["absent-a", "absent-b"])
def test_called(name): require_program(name)
"""
FAILING_TESTS = """
import pytest

@pytest.mark.parametrize("number", range(2000))
def test_only_the_first_three_fail(number): assert number >= 3
"""


def run_sample_tests(folder, *options, source=SAMPLE_TESTS, **variables):
    (folder / "test_sample.py").write_text(source)
    environ = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", **variables}
    command = [sys.executable, "-m", "pytest", "-p", "tests.conftest", *options]
    return subprocess.run(command, cwd=folder, env=environ, capture_output=True, text=True, check=False)


def test_run_ends_by_naming_the_missing_programs(tmp_path):
    result = run_sample_tests(tmp_path)
    *_, totals, last_line = result.stdout.splitlines()
    assert result.returncode == 0
    assert "1 passed, 3 skipped" in totals
    assert last_line == "Tests were skipped because these programs are missing: absent-a (2), absent-b (1)."


def test_missing_program_is_a_failure_in_ci(tmp_path):
    result = run_sample_tests(tmp_path, CI="true")
    assert result.returncode == 1
    assert "absent-b is missing, and CI must install it" in result.stdout
    assert "skipped" not in result.stdout


@pytest.mark.slow
def test_worker_without_a_failure_also_stops_at_the_limit(tmp_path):
    options = ("-p", "xdist.plugin", "-n", "2", "--dist", "worksteal", "--maxfail", "3")
    result = run_sample_tests(tmp_path, *options, source=FAILING_TESTS)
    totals = re.search(r"3 failed(?:, (\d+) passed)?", result.stdout)
    assert totals, result.stdout
    assert int(totals[1] or 0) < 1000  # the second worker's share


def test_agent_is_hidden_but_the_other_programs_of_its_folder_are_not(tmp_path):
    for name in ("opencode", "node"):
        (tmp_path / name).touch(0o755)
    path = hide_agents(f"/absent:{tmp_path}")
    assert shutil.which("opencode", path=path) is None
    assert (tmp_path / "node").samefile(shutil.which("node", path=path))


def test_personal_settings_are_removed_and_a_proxy_is_kept_away_from_local_servers():
    personal = dict.fromkeys(["GIT_DIR", "TMUX", "NO_COLOR", "ANTHROPIC_API_KEY", "XDG_DATA_HOME"], "mine")
    kept = {"https_proxy": "proxy.example", "NIGHTS": "3", "SOT_TEST_ROUNDS": "2"}
    environ = build_neutral_environ(personal | kept | {"no_proxy": "intranet"})
    assert personal.keys().isdisjoint(environ)
    assert environ.items() >= kept.items()
    assert environ["no_proxy"] == "intranet,localhost,127.0.0.1,::1"
