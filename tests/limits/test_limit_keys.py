"""The keys for a limit, in a small window that may change nothing."""

import pytest

from sot_tui.engine.client import ChangeAccount, ContinueStoppedAgents, ListFolders
from sot_tui.fleet.values import EngineRole
from sot_tui.screens.app import SotApp
from tests.limits.test_limit_rules import HIT, fleet_of
from tests.support.screens.fleets import FakeClient, fleet
from tests.support.screens.real_engine import OpenDashboard


@pytest.mark.parametrize("key", ["C", "U"])
async def test_key_when_read_only_then_it_says_so_and_asks_nothing(key):
    client = FakeClient(fleet(rows=fleet_of(HIT, HIT).rows, stance=EngineRole.READ_ONLY, stance_why="Only looking"))
    app = SotApp(client)
    async with app.run_test(size=(50, 20)) as pilot:
        opened = OpenDashboard(None, client, app, pilot)
        await opened.until(lambda: "r0" in opened.screen_text())
        await pilot.press(key)
        await opened.until(lambda: "Only looking" in opened.screen_text())
        assert app.screen is opened.nav
        assert not any(isinstance(one, ChangeAccount | ContinueStoppedAgents | ListFolders) for one in client.commands)
