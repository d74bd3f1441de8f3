import pytest

from tests.merges.conftest import box, machine, project
from tests.pulls.local_github import github
from tests.support.forking.preloaded import forked_subprocesses

__all__ = ["box", "forked_subprocesses", "github", "machine", "project"]


@pytest.fixture
def shop(github, project):
    """Return a project whose main branch is on the local GitHub."""
    github.publish(project.work)
    return project
