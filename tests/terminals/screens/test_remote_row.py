"""A row of another box on the screen: what it shows, how old that is, and why there is nothing."""

import asyncio
from collections.abc import Callable

import pytest
from syrupy.assertion import SnapshotAssertion

from sot_tui.engine.client import ReadRemoteScreen, RemoteAgentScreen
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.screens.terminals import remote_row
from tests.support.screens.fleets import FakeClient, fleet_with_rows
from tests.support.screens.pictures import EXTREMES, SIZES, Size, assert_snapshot, open_fleet

pytestmark = pytest.mark.usefixtures("one_time_zone")
TO_IT = ("slash", *"r-l", "enter")
SHOWN = RemoteAgentScreen(("$ make test", "412 passed in 31.2s", "\x1b[31mnot red\x1b[0m [b]not bold[/b]", "", "$ "))
SILENT = RemoteAgentScreen(error="the daemon on laptop did not answer at ssh:laptop: Connection timed out")


def laid_out(*answers: RemoteAgentScreen) -> Callable[[FakeClient], None]:
    """Answer one after the other; the last one again and again."""
    left = list(answers)

    async def answer(asked: ReadRemoteScreen) -> RemoteAgentScreen:
        assert asked.handle == "Paper-laptop"
        if not left:
            await asyncio.Event().wait()
        return left.pop(0)

    def lay_out(client: FakeClient) -> None:
        client.answers[ReadRemoteScreen] = answer

    return lay_out


def over_there() -> Fleet:
    """Return a fleet in which a handle of another box is a row's."""
    shown = fleet_with_rows()
    one = shown.registry_entries["Paper-laptop"].replace(workspace_id="ws-paper-1")
    return shown.replace(registry_entries={**shown.registry_entries, "Paper-laptop": one})


@EXTREMES
async def test_shown(size: Size, theme: str, svg: SnapshotAssertion, txt: SnapshotAssertion) -> None:
    async with open_fleet(size, over_there(), *TO_IT, "enter", theme=theme, prepare_client=laid_out(SHOWN)) as pilot:
        assert_snapshot(pilot, svg, txt)


@SIZES
async def test_silent(size: Size, svg: SnapshotAssertion, txt: SnapshotAssertion) -> None:
    async with open_fleet(size, over_there(), *TO_IT, "v", prepare_client=laid_out(SILENT)) as pilot:
        assert_snapshot(pilot, svg, txt)


async def test_silent_after_a_while(
    svg: SnapshotAssertion, txt: SnapshotAssertion, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The last picture stays, and is said to be old."""
    monkeypatch.setattr(remote_row, "POLL_SECS", 0.0)
    async with open_fleet((80, 24), over_there(), *TO_IT, "enter", prepare_client=laid_out(SHOWN, SILENT)) as pilot:
        assert_snapshot(pilot, svg, txt)


async def test_asked(svg: SnapshotAssertion, txt: SnapshotAssertion) -> None:
    async with open_fleet((80, 24), over_there(), *TO_IT, "enter", prepare_client=laid_out()) as pilot:
        assert_snapshot(pilot, svg, txt)
