"""A program's copy (OSC 52) goes to the viewers that ask for copies at that moment."""

import pytest

from tests.terminals.capsule.test_lane import lane_to, see

pytestmark = pytest.mark.e2e

COPIER = r"""stty -echo; while read text; do
printf '\033]52;c;%s\007copied %s\n' "$(printf %s "$text" | base64)" "$text"; done"""


async def test_viewer_gets_only_the_copies_made_after_it_asks(row):
    row.start_and_connect("sh", "-c", COPIER)
    async with lane_to(row) as lane:
        copies = []
        await lane.send_raw_input(b"early\n")
        await see(lane, "copied early")
        lane.on_copied(copies.append)
        await lane.send_raw_input(b"late\n")
        await see(lane, "copied late")
        await lane.fetch_terminal_status()
        assert copies == ["late"]
