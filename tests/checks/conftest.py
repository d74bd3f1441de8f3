import pytest

from sot_tui.comm.home import CommHome
from sot_tui.git.merges.context import MergeContext
from tests.checks.workshop import Workshop
from tests.merges.conftest import box, forked_subprocesses, machine, open_dashboard, project
from tests.planned.stand_ins import NOW
from tests.support.fake_system import JumpingClock

__all__ = ["box", "forked_subprocesses", "machine", "open_dashboard", "project"]


@pytest.fixture
def shop(project, tmp_path):
    return Workshop(project, tmp_path)


@pytest.fixture
def context(comm_home):
    return MergeContext(CommHome(str(comm_home), clock=JumpingClock(NOW)), list, print, lambda _: None, time_limit=100)
