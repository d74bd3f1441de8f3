import pytest

from tests.checks.workshop import Workshop
from tests.merging.conftest import box, forked_subprocesses, machine, open_dashboard, project

__all__ = ["box", "forked_subprocesses", "machine", "open_dashboard", "project"]


@pytest.fixture
def shop(project, tmp_path):
    return Workshop(project, tmp_path)
