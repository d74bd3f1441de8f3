"""What a planned task runs gives way to the dashboard and to the user's own programs."""

import os
from pathlib import Path

import pytest

from sot_tui.work.priority import NICENESS
from tests.support.polling import until

pytestmark = pytest.mark.slow


def test_busy_command_of_a_task_is_lowered_with_its_session_and_the_engine_is_not(night):
    own = os.getpriority(os.PRIO_PROCESS, 0)
    pid_file = night.machine.write("pid", "")
    night.machine.write("build", "echo $$ > ~/pid; until [ -e ~/go ]; do :; done")
    night.plan("build", "setsid -w sh ~/build")
    try:
        until(pid_file.read_text, night.describe)
        pid = int(pid_file.read_text())
        until(lambda: os.getpriority(os.PRIO_PROCESS, pid) >= NICENESS, night.describe)
        session = Path(f"/proc/{pid}/autogroup")
        if session.exists():
            until(lambda: session.read_text().split()[-1] == str(NICENESS), session.read_text)
        assert os.getpriority(os.PRIO_PROCESS, night.machine.daemon.pid) == own
    finally:
        night.machine.write("go", "")
