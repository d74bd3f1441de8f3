"""The colours go from the user's terminal through the dashboard and the engine to a program that asks."""

import os
import sys

import pexpect
import pytest

from sot_tui.base.disk import Disk
from sot_tui.engine.terminals.colours.stored_colours import read_colours, store_colours
from sot_tui.wake.default_colours import DARK
from tests.support.polling import until
from tests.terminals.capsule.test_lane import lane_to, see
from tests.terminals.unit.test_theme_colours import CREAM, set_theme

pytestmark = pytest.mark.e2e


@pytest.mark.parametrize(("mode", "notice"), [("h", "^[[?997;1n"), ("l", "")])
async def test_program_learns_the_colours_at_its_start_and_of_changes_if_it_asks(row, mode, notice):
    store_colours(Disk(), os.environ, CREAM)
    row.start_and_connect("sh", "-c", rf"stty raw -echo; printf '\033[?2031{mode}\033]11;?\007\033[?996n'; cat -v")
    async with lane_to(row) as lane:
        await see(lane, "rgb:fdfd/f6f6/e3e3^G^[[?997;2n")
        await lane.set_colours(DARK)
        await lane.set_colours(DARK)
        await lane.send_raw_input(b"end")
        await see(lane, f"997;2n{notice}end")


@pytest.mark.daemon
@pytest.mark.usefixtures("comm_home")
def test_dashboard_reports_its_terminals_colours_and_then_those_of_a_new_theme():
    set_theme("sot-ansi")
    with pexpect.spawn(sys.executable, ["-m", "sot_tui"], timeout=60) as dashboard:

        def read_background():
            dashboard.expect(pexpect.TIMEOUT, timeout=0.05)  # a terminal must be read
            return read_colours(Disk(), os.environ).background

        dashboard.expect_exact(b"\x1b]11;?")
        dashboard.send(b"\x1b]11;rgb:fdfd/f6f6/e3e3\x07")
        until(lambda: read_background() == CREAM.background, "the terminal's colours are stored")
        set_theme("sot-dark")
        until(lambda: read_background() == "12151b", "the theme's colours are stored")
        dashboard.terminate()
