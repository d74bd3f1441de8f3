"""A click clears only what the person aimed at: lines that moved under the pointer by themselves are not hit."""

import pytest
from msgspec.structs import astuple
from textual.pilot import Pilot

from sot_tui.engine.client import MarkTurnSeen
from sot_tui.fleet.values.registry_lock import RegistryLockState
from sot_tui.screens.app import SotApp
from sot_tui.screens.dialogs.recover import LockRecoveryDialog
from sot_tui.screens.events import EventsScreen
from sot_tui.screens.mail.screen import MessagesScreen
from sot_tui.screens.mail.unsent import DraftsScreen
from sot_tui.screens.show import SanitizedTextWidget
from sot_tui.screens.widgets import lines as the_lines
from sot_tui.screens.widgets.lines import LineList
from tests.dashboard.input_ways import by_mouse_in_gate
from tests.support.screens.fleets import DEAD_HOLDER_LOCK, ENTRIES, FREE_LOCK, FakeClient, agents, entry, fleet
from tests.support.screens.real_engine import find_visible_row

DONE = {
    name: entry(at=100 + at, state="done", done=True, summary="ready") for at, name in enumerate(("B-box", "A-box"))
}
WEDGED = RegistryLockState(*astuple(DEAD_HOLDER_LOCK))


async def lay_out(pilot: Pilot[None], client: FakeClient, **changes: object) -> None:
    client.show(client.fleet.replace(**changes))  # type: ignore[arg-type]  # a test names fields
    await pilot.pause()
    await pilot.pause()


@pytest.mark.parametrize("how", ["a banner", "the order"])
async def test_click_clears_nothing_if_another_line_has_moved_under_the_pointer(
    how: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    client = FakeClient(fleet(registry_entries=agents(ENTRIES | DONE)))
    app = SotApp(client)
    async with app.run_test(size=(200, 40)) as pilot:
        await pilot.pause()
        lines = app.screen.query_one("#fleet", LineList)
        monkeypatch.setattr(the_lines, "CLICK_GRACE_SECS", 3600.0)  # however slow this machine is
        aimed = lines.region.y + find_visible_row(lines, "A-box" if how == "the order" else "B-box")
        if how == "a banner":
            await lay_out(pilot, client, lock=WEDGED)
        else:
            older = {"C-box": entry(at=9000, state="blocked", summary="?", dialog="?")}
            await lay_out(pilot, client, registry_entries=agents(ENTRIES | DONE | older))
        before = lines.selected_key
        await pilot.click(offset=(10, aimed))
        assert client.commands_of_type(MarkTurnSeen) == []
        assert lines.selected_key == before
        assert "click again" in str(app.screen.query_one("#message", SanitizedTextWidget).content)
        monkeypatch.setattr(the_lines, "CLICK_GRACE_SECS", 0.0)
        key = lines._line_key_at_row(aimed - lines.region.y)
        await pilot.click(offset=(10, aimed))
        assert lines.selected_key == key, "once the lines have stood for a moment, a click is a click"


async def test_click_counts_if_only_other_lines_have_moved(monkeypatch: pytest.MonkeyPatch) -> None:
    client = FakeClient(fleet(registry_entries=agents(ENTRIES | DONE)))
    app = SotApp(client)
    async with app.run_test(size=(200, 40)) as pilot:
        await pilot.pause()
        lines = app.screen.query_one("#fleet", LineList)
        monkeypatch.setattr(the_lines, "CLICK_GRACE_SECS", 3600.0)
        young = {"Z-box": entry(at=5, state="idle")}
        await lay_out(pilot, client, registry_entries=agents(ENTRIES | DONE | young))
        await pilot.click(offset=(10, lines.region.y + find_visible_row(lines, "B-box")))
        assert client.commands_of_type(MarkTurnSeen) == [MarkTurnSeen("B-box")]


@by_mouse_in_gate
@pytest.mark.parametrize(
    ("keys", "kind"),
    [
        (("e",), EventsScreen),
        (("m",), MessagesScreen),
        pytest.param(("m", "m"), MessagesScreen, marks=pytest.mark.stress),
        pytest.param(("m", "s"), MessagesScreen, marks=pytest.mark.stress),
        pytest.param(("m", "slash"), MessagesScreen, marks=pytest.mark.stress),
        (("u",), DraftsScreen),
    ],
)
async def test_every_screen_reports_a_stuck_lock_and_leads_to_recovery(
    keys: tuple[str, ...], kind: type[object], way: str
) -> None:
    client = FakeClient(fleet(lock=FREE_LOCK))
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause()
        await pilot.press(*keys)
        await pilot.pause()
        assert isinstance(app.screen, kind)
        banner = app.screen.query_one("#lock-banner", SanitizedTextWidget)
        assert banner.styles.display == "none"
        await pilot.press("ctrl+r")
        assert "is not locked" in str(app.screen.query_one("#message", SanitizedTextWidget).content)
        await lay_out(pilot, client, lock=WEDGED)
        assert banner.display
        assert "clears it" in str(banner.content)
        await (pilot.press("ctrl+r") if way == "keys" else pilot.click(banner))
        await pilot.pause()
        assert isinstance(app.screen, LockRecoveryDialog)
