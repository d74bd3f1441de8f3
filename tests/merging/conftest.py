import pytest

from tests.e2e.conftest import box, machine, open_dashboard
from tests.e2e.verbs.test_worktrees import PERSON
from tests.merging.project import Project
from tests.preloaded import forked_subprocesses

__all__ = ["box", "forked_subprocesses", "machine", "open_dashboard"]


@pytest.fixture
def project(box, monkeypatch):
    for name, value in PERSON.items():
        monkeypatch.setenv(name, value)
    return Project(box)
