import pytest

from tests.forking.preloaded import forked_subprocesses
from tests.merging.conftest import box, machine, project
from tests.pulls.local_github import github

__all__ = ["box", "forked_subprocesses", "github", "machine", "project"]


@pytest.fixture
def shop(github, project):
    """Return a project whose main branch is on the local GitHub."""
    github.publish(project.work)
    return project
