"""What a person does about locks, each task by keys and by mouse: look, recover, cancel, go back."""

import asyncio
import re
from pathlib import Path

import pytest
from textual.widgets import Button

from sot_tui.comm.home import CommHome
from sot_tui.engine.client import InspectAllLocks, ReadEventLog
from sot_tui.screens.app import SotApp
from sot_tui.screens.dialogs.recover import LockRecoveryDialog
from sot_tui.screens.locks import LocksScreen
from sot_tui.screens.widgets import status_lines
from sot_tui.screens.widgets.lines import LineList
from tests.dashboard.input_ways import WAYS, by_keys_in_gate
from tests.dashboard.old_lock import hold_old_lock
from tests.support.screens.fleets import FakeClient, fleet
from tests.support.screens.mail_fixtures import IDLE, wait_for_screen
from tests.support.screens.real_engine import OpenDashboard, joined_dashboard, kill, put_entries
from tests.support.screens.transports import either_transport
from tests.support.sweeps import over_socket_in_gate

__all__ = ["either_transport"]
DONE: dict[str, object] = {"state": "done", "done": True, "note": "built", "summary": "built"}
ROOMY = (160, 40)
"""Where every key has its place in the key line."""


@pytest.fixture(autouse=True)
def lasting_line(monkeypatch):
    monkeypatch.setattr(status_lines, "LOCK_CLEARED_NOTICE_SECS", float("inf"))


async def die_with_the_lock(opened: OpenDashboard, home: CommHome) -> int:
    """Have a process die with the registry lock, and wait for the banner."""
    holder = await asyncio.to_thread(hold_old_lock, home)
    kill(holder)
    await opened.until(lambda: "^r clears it" in opened.widget_text("#lock-banner"), "the banner")
    return holder.pid


async def open_dialog(opened: OpenDashboard, way: str) -> LockRecoveryDialog:
    await (opened.pilot.press("ctrl+r") if way == "keys" else opened.pilot.click("#lock-banner"))
    await wait_for_screen(opened, LockRecoveryDialog)
    dialog = opened.app.screen
    assert isinstance(dialog, LockRecoveryDialog)
    await opened.until(lambda: dialog.query_one("#recover-go", Button).display, "there is something to recover")
    return dialog


@pytest.mark.parametrize(
    "way",
    [
        pytest.param("the key twice", marks=pytest.mark.stress),
        pytest.param("the buttons by keys", marks=pytest.mark.stress),
        "the mouse",
    ],
)
@over_socket_in_gate
async def test_recovered_lock_of_a_dead_holder_is_gone_and_the_next_write_succeeds(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        pid = await die_with_the_lock(opened, home)
        dialog = await open_dialog(opened, "mouse" if way == "the mouse" else "keys")
        assert f"pid {pid} is gone" in opened.widget_text("#recover-record").replace("\n", " ")
        assert "next status update would clear it too" in opened.widget_text("#recover-what")
        assert opened.app.focused is dialog.query_one("#recover-cancel", Button), "Cancel is the default"
        if way == "the key twice":
            await opened.pilot.press("ctrl+r")
        elif way == "the mouse":
            await opened.pilot.click("#recover-go")
        else:
            await opened.pilot.press("tab", "enter")
        await opened.until(lambda: opened.app.screen is opened.nav, "it was cleared")
        said = opened.widget_text("#message")
        assert re.match(rf"cleared registry lock {re.escape(home.registry_lock_path)}, held by .*pid {pid}", said), said
        assert not (comm_home / ".registry.lock").exists()
        put_entries(comm_home, bob=IDLE)
        await opened.until(lambda: "bob" in opened.lines.line_keys)
        await opened.until(lambda: "cleared by you" in opened.widget_text("#lock-banner"))


async def test_events_say_which_of_our_writes_cleared_the_lock_of_a_dead_holder(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=DONE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        pid = await die_with_the_lock(opened, home)
        opened.nav.select("anna")
        await opened.pilot.press("d")
        await opened.until(lambda: not (comm_home / ".registry.lock").exists(), "the write of the view clears it")
        await opened.until(lambda: "cleared by sot-tui" in opened.widget_text("#lock-banner"))
        events = await opened.engine.run_command(ReadEventLog())
        told = [line.text for line in events.lines if "was cleared by" in line.text]
        assert len(told) == 1
        assert re.fullmatch(rf"the registry lock of \S+ pid {pid} was cleared by our own write \(clear done\)", told[0])


@pytest.mark.parametrize(
    "how",
    [pytest.param("escape", marks=pytest.mark.stress), "enter", pytest.param("a click", marks=pytest.mark.stress)],
)
async def test_cancelling_the_dialog_leaves_the_lock_unchanged(comm_home: Path, how: str) -> None:
    home = put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await die_with_the_lock(opened, home)
        record = (comm_home / ".registry.lock").read_bytes()
        await open_dialog(opened, "mouse" if how == "a click" else "keys")
        await (opened.pilot.click("#recover-cancel") if how == "a click" else opened.pilot.press(how))
        await opened.until(lambda: opened.app.screen is opened.nav)
        assert (comm_home / ".registry.lock").read_bytes() == record
        assert not list(comm_home.glob(".registry.lock.reclaim.*"))


async def test_lock_of_a_live_holder_survives_clicks_all_over_the_dialog(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        holder = await asyncio.to_thread(hold_old_lock, home)
        try:
            record = (comm_home / ".registry.lock").read_bytes()
            await opened.until(
                lambda: "^r details" in opened.widget_text("#lock-banner"), "the banner promises nothing"
            )
            await opened.pilot.click("#lock-banner")
            await wait_for_screen(opened, LockRecoveryDialog)
            await opened.until(lambda: "It cannot be cleared from here" in opened.widget_text("#recover-what"))
            assert not opened.app.screen.query_one("#recover-go", Button).display
            assert "clear lock" not in opened.widget_text("#keys"), "what can do nothing is not offered"
            frame = opened.app.screen.query_one("#recover").region
            for y in range(frame.y + 1, frame.bottom - 1):
                if isinstance(opened.app.screen, LockRecoveryDialog):
                    await opened.pilot.click(offset=(frame.right - 4, y))
            assert (comm_home / ".registry.lock").read_bytes() == record
            assert not list(comm_home.glob(".registry.lock.reclaim.*"))
        finally:
            kill(holder)


@pytest.mark.stress
@pytest.mark.parametrize("way", WAYS)
async def test_choosing_the_lock_of_a_dead_holder_leads_to_recovery_and_shows_the_result(
    comm_home: Path, way: str
) -> None:
    home = put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await die_with_the_lock(opened, home)
        await opened.trigger_action(way, "l")
        await wait_for_screen(opened, LocksScreen)
        lines = opened.app.screen.query_one("#locks", LineList)
        await opened.until(lambda: "is gone" in opened.screen_text())
        await opened.trigger_action(way, "ctrl+r", "clear lock")
        await wait_for_screen(opened, LockRecoveryDialog)
        await (opened.pilot.press("ctrl+r") if way == "keys" else opened.pilot.click("#recover-go"))
        await wait_for_screen(opened, LocksScreen)
        await opened.until(lambda: "nobody" in opened.screen_text() and list(lines.line_keys) == ["registry"])
        assert not (comm_home / ".registry.lock").exists()
        assert "clear lock" not in opened.widget_text("#keys"), "what can do nothing is not offered"
        await opened.pilot.press("ctrl+r")
        why = "The address book is not locked"
        await opened.until(lambda: opened.widget_text("#message") == why)
        await opened.trigger_action(way, "escape", "back")
        await opened.until(lambda: opened.app.screen is opened.nav)


@by_keys_in_gate
async def test_refresh_inspects_the_locks_on_disk_again(way: str) -> None:
    client = FakeClient(fleet())
    app = SotApp(client)
    async with app.run_test(size=ROOMY) as pilot:
        await pilot.press("l")
        await pilot.pause()
        await pilot.pause()
        app.screen.refresh_on_clock_tick = lambda: None  # else it looks by itself, once a second
        await pilot.pause()
        before = len(client.commands_of_type(InspectAllLocks))
        assert before
        if way == "keys":
            await pilot.press("R")
        else:
            line = app.screen.query_one("#keys")
            await pilot.click(line, offset=(str(line.render()).index(" refresh") + 2, 0))
        await pilot.pause()
        assert len(client.commands_of_type(InspectAllLocks)) == before + 1
