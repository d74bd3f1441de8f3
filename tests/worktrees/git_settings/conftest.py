import subprocess

import pytest

from tests.support import git_3
from tests.worktrees.e2e.test_worktrees import PERSON


@pytest.fixture
def sh(tmp_path, monkeypatch):
    """Return a function that runs a shell script in `tmp_path`, and returns its output."""
    for name, value in PERSON.items():
        monkeypatch.setenv(name, value)

    def run(script):
        return subprocess.check_output(["sh", "-ec", script], cwd=tmp_path, text=True).strip()

    return run


@pytest.fixture
def with_git_3(monkeypatch):
    git_3.use_or_skip(monkeypatch)
