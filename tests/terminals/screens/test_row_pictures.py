"""Pictures of a terminal that was entered: its colours, looked at in part, searched, ended."""

import pytest

from sot_tui.engine.client import TerminalUnavailable
from tests.support.screens.fake_viewer import FakeViewer, read_recording
from tests.support.screens.pictures import EXTREMES, assert_snapshot
from tests.support.screens.scenes import press
from tests.terminals.screens.test_row import entered

PERMISSION = read_recording("claude-2.1.332-permission-bash-80x24")
LOOKS = (
    "\x1b[31mred \x1b[32mgreen \x1b[94mblue \x1b[33myellow\x1b[0m  \x1b[38;5;208m256 \x1b[48;5;17mground\x1b[0m\r\n"
    "\x1b[38;2;255;120;200mtrue colour\x1b[0m \x1b[1mbold\x1b[0m \x1b[2mdim\x1b[0m \x1b[3mitalic\x1b[0m "
    "\x1b[7mreverse\x1b[0m \x1b[9mstrike\x1b[0m\r\n"
    "\x1b[4msingle\x1b[0m \x1b[4:2mdouble\x1b[0m \x1b[4:3mcurly\x1b[0m \x1b[4:4mdotted\x1b[0m\r\n"
    "漢字 ✓ é 👩‍💻 ─│┌┐ end\r\n\x1b]2;a title \x1b[0m\r\n"
).encode()
LINES = "".join(f"\x1b[3{at % 7 + 1}mline {at}\x1b[0m of what was printed\r\n" for at in range(1, 201)).encode()


@pytest.mark.parametrize("theme", ["sot-dark", "sot-light", "sot-mono"])
async def test_looks(theme, svg, txt):
    async with entered(FakeViewer(LOOKS), "enter", (50, 20), theme) as (one, _):
        assert_snapshot(one.pilot, svg, txt)


@EXTREMES
async def test_looking_in_part(size, theme, svg, txt):
    viewer = FakeViewer(PERMISSION, lag=30_000)
    async with entered(viewer, "v", size, theme, "? touch") as (one, _):
        assert_snapshot(one.pilot, svg, txt)


@EXTREMES
async def test_searched(size, theme, svg, txt):
    async with entered(FakeViewer(LINES), "v", size, theme) as (one, _):
        await press(one, "slash", *"line 12", "enter", "enter")
        assert_snapshot(one.pilot, svg, txt)


@EXTREMES
async def test_ended(size, theme, svg, txt):
    gone = TerminalUnavailable("it exited with 134", FakeViewer(PERMISSION).terminal.snapshot(0.0))
    async with entered(gone, "enter", size, theme, "x") as (one, _):
        assert_snapshot(one.pilot, svg, txt)


async def test_nothing_kept(svg, txt):
    async with entered(TerminalUnavailable("no screen was kept"), "enter", does="-") as (one, _):
        assert_snapshot(one.pilot, svg, txt)
