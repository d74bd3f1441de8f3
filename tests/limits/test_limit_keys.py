"""The keys for a limit, in a small window that may change nothing."""

import pytest

from sot_tui.engine.client import ChangeAccount, CommandOutcome, ContinueStoppedAgents, HandOverWork, ListFolders
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.screens.app import SotApp
from tests.limits.test_limit_rules import HIT, fleet_of
from tests.support.screens.fleets import FakeClient, fleet
from tests.support.screens.real_engine import OpenDashboard


@pytest.mark.parametrize("key", ["C", "U"])
async def test_limit_key_in_a_read_only_window_says_so_and_asks_nothing(key):
    client = FakeClient(fleet(rows=fleet_of(HIT, HIT).rows, role=EngineRole.READ_ONLY, read_only_reason="Only looking"))
    app = SotApp(client)
    async with app.run_test(size=(50, 20)) as pilot:
        opened = OpenDashboard(None, client, app, pilot)
        await opened.until(lambda: "Limited" in opened.screen_text())
        await pilot.press(key)
        await opened.until(lambda: "Only looking" in opened.screen_text())
        assert app.screen is opened.nav
        assert not any(isinstance(one, ChangeAccount | ContinueStoppedAgents | ListFolders) for one in client.commands)


async def test_edited_prompt_is_kept_if_the_hand_over_is_cancelled_or_refused():
    client = FakeClient(
        fleet().replace(registry_entries={}, mail={}, rows={"r0": fleet_of(HIT).rows["r0"].replace(is_agent=True)})
    )
    client.answers[HandOverWork] = CommandOutcome(succeeded=False, message="The disk is full")
    app = SotApp(client)
    async with app.run_test(size=(50, 20)) as pilot:
        opened = OpenDashboard(None, client, app, pilot)

        async def press_at(text, *keys):
            await opened.until(lambda: text in opened.screen_text(), text)
            await pilot.press(*keys)

        for typed, key in (("a", "escape"), ("b", "ctrl+s")):
            await opened.until(lambda: app.screen is opened.nav)
            await press_at("Limited", "U")
            await press_at("a fresh conversation", "down", "enter")
            await press_at("To OpenAI", typed, key)
            await opened.until(lambda: client.drafts)
        await press_at("The disk is full")
        (command,) = (command for command in client.commands if isinstance(command, HandOverWork))
        assert (command.agent, command.prompt) == ("codex", "Take over. Read /notes.mdab")
        assert [draft.text for draft in client.drafts.values()] == [command.prompt]
