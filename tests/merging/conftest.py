import pytest

from tests.e2e.conftest import box, machine, open_dashboard
from tests.e2e.verbs.test_worktrees import PERSON
from tests.forking.preloaded import forked_subprocesses
from tests.merging.project import Project

__all__ = ["box", "forked_subprocesses", "machine", "open_dashboard"]


@pytest.fixture
def project(box, monkeypatch):
    for name, value in PERSON.items():
        monkeypatch.setenv(name, value)
    return Project(box)
