"""The service is killed while it types a task, or a check's try, into the real Claude Code."""

import subprocess
import sys

import pytest

from tests.planned.night import Night
from tests.support.machine import DEADLINE_SECS
from tests.support.polling import until
from tests.system.live.work.test_night_live import prepare

pytestmark = pytest.mark.live

DYING_DAEMON = """
import itertools, os, signal, sys
from sot_tui import sotd
from sot_tui.base import race_points
from sot_tui.engine.prompts.plugin_route import ClaudePluginConnections
ClaudePluginConnections.get_route_for_pid = lambda *_: None  # as if the plugin were slow to connect
fatal, number, count, sys.argv = sys.argv[1], int(sys.argv[2]), itertools.count(1), ["sotd", "run"]
race_points.set_race_point_listener(
    lambda point: point == fatal and next(count) == number and os.kill(os.getpid(), signal.SIGKILL)
)
sotd.main()
"""


@pytest.mark.parametrize("number", ["1", "2"], ids=["task", "try"])
@pytest.mark.parametrize("point", ["typing.begun", "typing.pasted", "typing.entered"])
def test_work_goes_on_and_each_prompt_arrives_once(machine, subscribe, point, number):
    night = Night(machine)
    _, (claude, _) = prepare(night, subscribe, ("- mended", "- mended"))
    machine.daemon = subprocess.Popen([sys.executable, "-c", DYING_DAEMON, point, number], stderr=subprocess.DEVNULL)
    until(lambda: machine.ask("ping"))
    night.plan_list("- mended", "--tries", "2")
    machine.daemon.wait(2 * DEADLINE_SECS)
    machine.daemon = None
    machine.start()
    until(lambda: night.states() == {"mended": "passed"}, night.describe)
    assert ["FAILED" in prompt for prompt in claude.prompts()] == [False, True]
