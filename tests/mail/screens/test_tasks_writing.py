"""What a person does to write, and with what is not sent, each task by keys and by mouse; only words are typed."""

from pathlib import Path

import pytest
from textual.widgets import Button, Input

from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.mail.unsent import DraftsScreen
from sot_tui.screens.widgets.lines import LineList
from tests.dashboard.input_ways import by_keys_in_gate, by_mouse_in_gate
from tests.support.screens.mail_fixtures import (
    IDLE,
    ME,
    STALE,
    ComposeScreen,
    compose_area,
    index,
    read_inbox,
    wait_for_screen,
)
from tests.support.screens.real_engine import OpenDashboard, joined_dashboard, put_entries
from tests.support.screens.transports import either_transport
from tests.support.sweeps import over_socket_in_gate

__all__ = ["either_transport"]
ROOMY = (200, 40)
"""Where every key has its place in the key line."""
WAYS = pytest.mark.parametrize("way", ["keys", "mouse"])


def drafts(comm_home: Path) -> list[str]:
    """Return what is kept of what is not sent."""
    return [path.read_text() for path in (comm_home.parent / "state").rglob("drafts/*.json")]


async def refused(opened: OpenDashboard, handle: str, text: str) -> None:
    """Have a message to a handle refused, and close it."""
    opened.nav.select(handle)
    await opened.pilot.press("r")
    await wait_for_screen(opened, ComposeScreen)
    await opened.pilot.press(*text, "ctrl+s")
    await opened.until(lambda: f"FAILED -> @{handle}" in opened.screen_text())
    await opened.pilot.press("escape")
    await opened.until(lambda: opened.app.screen is opened.nav)


@by_mouse_in_gate
@over_socket_in_gate
async def test_new_message_goes_to_the_chosen_recipient_and_shows_the_protocols_line(comm_home: Path, way: str) -> None:
    put_entries(comm_home, anna=IDLE, bob=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await opened.trigger_action(way, "c")
        await wait_for_screen(opened, ComposeScreen)
        known = opened.app.screen.query_one("#compose-known", LineList)
        await opened.until(lambda: list(known.line_keys) == ["anna", "bob"])
        if way == "keys":
            await opened.pilot.press("down", "tab", "tab", *"hello", "ctrl+s")
        else:
            await opened.pilot.click(known, offset=(6, 1))
            await opened.until(lambda: "@bob is online" in opened.screen_text())
            await opened.pilot.click("#compose-text")
            await opened.pilot.press(*"hello")
            await opened.pilot.click("#compose-send")
        await opened.until(lambda: opened.app.screen is opened.nav)
        assert opened.widget_text("#message") == "Delivered to @bob"
        assert [(line["from"], line["msg"]) for line in read_inbox(comm_home, "bob")] == [(ME, "hello")]
        assert read_inbox(comm_home, "anna") == []
        await opened.until(lambda: drafts(comm_home) == [], "nothing is left of the draft")


@pytest.mark.stress
async def test_message_is_filed_through_the_send_button_with_the_keyboard_alone(comm_home: Path) -> None:
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        opened.nav.select("anna")
        await opened.pilot.press("r")
        await wait_for_screen(opened, ComposeScreen)
        await opened.pilot.press(*"hi")
        opened.app.screen.query_one("#compose-to", Input).focus()
        for _ in range(8):
            if isinstance(opened.app.focused, Button):
                break
            await opened.pilot.press("shift+tab")
        assert opened.app.focused is not None
        assert opened.app.focused.id == "compose-close"
        await opened.pilot.press("shift+tab", "enter")
        await opened.until(lambda: opened.app.screen is opened.nav)
        assert [line["msg"] for line in read_inbox(comm_home, "anna")] == ["hi"]


@pytest.mark.stress
@WAYS
async def test_message_that_cannot_be_sent_says_why_and_stays_unchanged(comm_home: Path, way: str) -> None:
    put_entries(comm_home, anna=STALE, bob=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await opened.trigger_action(way, "c")
        await wait_for_screen(opened, ComposeScreen)
        for typed, said in (
            ("", "Not sent: choose a recipient first"),
            ("bob", "Not sent: the message is empty"),
            ("anna", "FAILED -> @anna: no live session holds @anna"),
        ):
            opened.app.screen.query_one("#compose-to", Input).value = typed
            if typed == "anna":
                compose_area(opened).text = "are you there?"
            # A button that was pressed takes no click while it shows that it was.
            send = opened.app.screen.query_one("#compose-send", Button)
            await opened.until(lambda send=send: not send.has_class("-active"))  # type: ignore[misc]
            await (opened.pilot.press("ctrl+s") if way == "keys" else opened.pilot.click(send))
            await opened.until(lambda said=said: said in opened.screen_text())  # type: ignore[misc]
        assert isinstance(opened.app.screen, ComposeScreen)
        assert compose_area(opened).text == "are you there?"
        assert not (comm_home / "inbox" / "bob.jsonl").exists()


@by_mouse_in_gate
@over_socket_in_gate
async def test_closed_draft_is_kept_counted_and_can_be_resumed(comm_home: Path, way: str) -> None:
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        opened.nav.select("anna")
        await opened.trigger_action(way, "r", "write")
        await wait_for_screen(opened, ComposeScreen)
        await opened.pilot.press(*"half")
        await (opened.pilot.press("escape") if way == "keys" else opened.pilot.click("#compose-close"))
        await opened.until(lambda: opened.app.screen is opened.nav)
        await opened.until(lambda: "1 draft" in opened.widget_text("#top"))
        await opened.until(lambda: ['"text": "half"' in kept for kept in drafts(comm_home)] == [True])
        await (opened.pilot.press("u") if way == "keys" else opened.click_top_bar("draft"))
        await wait_for_screen(opened, DraftsScreen)
        if way == "keys":
            await opened.pilot.press("enter")
        else:
            await opened.pilot.click(index(opened), offset=(8, 0), times=2)
        await wait_for_screen(opened, ComposeScreen)
        assert compose_area(opened).text == "half"
        await opened.pilot.press(*" and half")
        await (opened.pilot.press("ctrl+s") if way == "keys" else opened.pilot.click("#compose-send"))
        await wait_for_screen(opened, DraftsScreen)
        await opened.until(lambda: "No drafts" in opened.screen_text())
        assert [line["msg"] for line in read_inbox(comm_home, "anna")] == ["half and half"]
        await opened.trigger_action(way, "escape", "back")
        await opened.until(lambda: opened.app.screen is opened.nav)
        assert opened.widget_text("#top").strip() == "Nobody needs you"


@pytest.mark.stress
@WAYS
async def test_retried_unsent_message_is_refused_or_filed_and_removed_only_once_filed(
    comm_home: Path, way: str
) -> None:
    put_entries(comm_home, anna=STALE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await refused(opened, "anna", "hi")
        await (opened.pilot.press("u") if way == "keys" else opened.click_top_bar("not sent"))
        await wait_for_screen(opened, DraftsScreen)
        assert "FAILED -> @anna: no live session holds @anna" in opened.widget_text("#letter-head")
        opened.app.dashboard.last_outcome = None
        await opened.trigger_action(way, "ctrl+s", "send again")
        await opened.until(lambda: opened.widget_text("#message") == "FAILED -> @anna: no live session holds @anna")
        assert len(index(opened).line_keys) == 1
        put_entries(comm_home, anna=IDLE)
        await opened.trigger_action(way, "ctrl+s", "send again")
        await opened.until(lambda: opened.widget_text("#message") == "Delivered to @anna")
        await opened.until(lambda: not index(opened).line_keys)
        assert [line["msg"] for line in read_inbox(comm_home, "anna")] == ["hi"]
        assert "send again" not in opened.widget_text("#keys"), "what can do nothing is not offered"
        await opened.pilot.press("ctrl+s")
        await opened.until(lambda: opened.widget_text("#message") == "There are no drafts")


@pytest.mark.stress
@WAYS
async def test_deleting_an_unsent_message_keeps_it_on_no_and_removes_its_file_on_yes(comm_home: Path, way: str) -> None:
    put_entries(comm_home, anna=STALE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await refused(opened, "anna", "hi")
        await opened.pilot.press("u")
        await wait_for_screen(opened, DraftsScreen)
        await opened.until(lambda: len(drafts(comm_home)) == 1)
        await opened.trigger_action(way, "D", "delete")
        await wait_for_screen(opened, ConfirmDialog)
        await (opened.pilot.press("escape") if way == "keys" else opened.pilot.click("#confirm-no"))
        await wait_for_screen(opened, DraftsScreen)
        assert len(drafts(comm_home)) == 1
        await opened.trigger_action(way, "delete", "delete")
        await wait_for_screen(opened, ConfirmDialog)
        await (opened.pilot.press("left", "enter") if way == "keys" else opened.pilot.click("#confirm-yes"))
        await opened.until(lambda: not drafts(comm_home))
        await opened.until(lambda: "No drafts" in opened.screen_text())


@pytest.mark.stress
@WAYS
async def test_broadcast_files_nothing_on_no_and_a_copy_for_each_on_yes(comm_home: Path, way: str) -> None:
    put_entries(comm_home, anna=IDLE, bob=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await opened.trigger_action(way, "b")
        await wait_for_screen(opened, ComposeScreen)
        await opened.pilot.press(*"green")
        for yes in (False, True):
            await (opened.pilot.press("ctrl+s") if way == "keys" else opened.pilot.click("#compose-send"))
            await wait_for_screen(opened, ConfirmDialog)
            assert "Send this to 2 agents?" in opened.screen_text()
            if way == "keys":
                await opened.pilot.press(*(("right", "enter") if yes else ("enter",)))
            else:
                await opened.pilot.click("#confirm-yes" if yes else "#confirm-no")
            await opened.until(lambda: not isinstance(opened.app.screen, ConfirmDialog))
            if not yes:
                assert read_inbox(comm_home, "anna") == read_inbox(comm_home, "bob") == []
        await opened.until(lambda: opened.app.screen is opened.nav)
        assert opened.widget_text("#message") == "Delivered to 2 of 2 agents."
        assert [line["msg"] for handle in ("anna", "bob") for line in read_inbox(comm_home, handle)] == ["green"] * 2
        assert read_inbox(comm_home, ME) == []


@by_keys_in_gate
async def test_editor_reports_a_terminal_that_cannot_be_suspended_and_keeps_the_text(comm_home: Path, way: str) -> None:
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        opened.nav.select("anna")
        await opened.pilot.press("r")
        await wait_for_screen(opened, ComposeScreen)
        await opened.pilot.press("x")
        await opened.trigger_action(way, "ctrl+o", "editor")
        await opened.until(lambda: "An editor cannot be opened" in opened.screen_text())
        assert compose_area(opened).text == "x"
        assert list((comm_home.parent / "state").rglob("message.txt")) == []


@over_socket_in_gate
async def test_draft_is_stored_although_its_dialog_closes_while_it_is_being_saved(comm_home: Path) -> None:
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        opened.nav.select("anna")
        await opened.pilot.press("r")
        await wait_for_screen(opened, ComposeScreen)
        dialog = opened.app.screen
        store = dialog.dashboard.drafts
        async with store._storage_lock:
            await opened.pilot.press("x")
            await opened.until(lambda: store.get("to:anna").stored)
            await opened.pilot.press("escape")
            await opened.until(lambda: not dialog.is_attached)
        await opened.until(lambda: ['"text": "x"' in kept for kept in drafts(comm_home)] == [True])
