import pytest

from tests.merges.prepared import repo
from tests.merges.project import Project
from tests.support.e2e.fixtures import box, machine, open_dashboard
from tests.support.forking.preloaded import forked_subprocesses
from tests.worktrees.e2e.test_worktrees import PERSON

__all__ = ["box", "forked_subprocesses", "machine", "open_dashboard", "repo"]


@pytest.fixture
def project(box, monkeypatch):
    for name, value in PERSON.items():
        monkeypatch.setenv(name, value)
    return Project(box)
