"""What a person does with mail that is there, each task by keys and by mouse: read, look, search, copy, go back."""

from pathlib import Path

import pytest
from textual.events import MouseScrollDown
from textual.widgets import Input

from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.mail.compose import ComposeScreen
from sot_tui.screens.mail.unsent import DraftsScreen
from tests.dashboard.input_ways import WAYS, by_keys_in_gate, by_mouse_in_gate
from tests.support.screens.mail_fixtures import (
    IDLE,
    ME,
    MessagesScreen,
    body,
    cursor_of,
    index,
    listed_names,
    mail_to,
    mark_all_read,
    open_mail,
    page_texts,
    read_inbox,
    wait_for_screen,
)
from tests.support.screens.real_engine import OpenDashboard, joined_dashboard, put_entries

ROOMY = (240, 40)
"""Where every key has its place in the key line."""


async def click_row(opened: OpenDashboard, row: int, times: int = 1) -> None:
    """Click a line of the index."""
    await opened.click_list_line(index(opened), index(opened).line_keys[row], times=times)


# -- reading ----------------------------------------------------------------------------------------------------------


@pytest.mark.stress
@pytest.mark.parametrize("way", WAYS)
async def test_own_mail_is_shown_before_the_cursor_passes_it(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        mail_to(home, ME, "one", "two", "three")
        await opened.until(lambda: opened.fleet.get_mail(ME).unread == 3)
        if way == "keys":
            opened.nav.select(ME)
            await opened.pilot.press("m")
        else:
            await opened.click_top_bar("message")
        await wait_for_screen(opened, MessagesScreen)
        await opened.until(lambda: len(page_texts(opened)) == 3)
        await opened.until(lambda: cursor_of(home, ME) == 3)
        await opened.until(lambda: opened.fleet.get_mail(ME).unread == 0)


@by_keys_in_gate
async def test_viewing_other_mail_shows_each_message_and_moves_no_cursor(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "one", "two\n\nwith more", "three")
    async with joined_dashboard(comm_home, ROOMY) as opened:
        if way == "keys":
            opened.nav.select("bob")
            await opened.pilot.press("enter")
        else:
            await opened.click_line("bob", times=2)
        await wait_for_screen(opened, MessagesScreen)
        await opened.until(lambda: len(page_texts(opened)) == 3)
        view = opened.app.screen.pane.view
        await (opened.pilot.press("enter", "k") if way == "keys" else opened.pilot.click(view, offset=(5, 5)))
        await opened.until(lambda: view.selected_message.text == "two\n\nwith more")
        assert body(opened).count("bob has not read this yet") == 3
        assert not list((comm_home / "read").iterdir())
        mark_all_read(home, "bob")
        await opened.until(lambda: "has not read" not in body(opened), "its own session has read it")


@by_mouse_in_gate
async def test_opened_message_scrolls_and_one_step_back_returns_to_the_index(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "\n".join(f"line {at}" for at in range(200)))
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await open_mail(opened, "bob")
        await opened.until(lambda: len(index(opened).line_keys) == 1)
        reader = opened.app.screen.pane.view
        await (opened.pilot.press("enter") if way == "keys" else click_row(opened, 0, times=2))
        await opened.until(lambda: reader.has_focus)
        if way == "keys":
            await opened.pilot.press("pagedown")
        else:
            await opened.pilot._post_mouse_events([MouseScrollDown], "#thread", offset=(3, 3))
        await opened.until(lambda: "line 0" not in body(opened))
        await opened.trigger_action(way, "escape", "back")
        await opened.until(lambda: index(opened).has_focus)
        assert isinstance(opened.app.screen, MessagesScreen)
        await opened.trigger_action(way, "escape", "back")
        await opened.until(lambda: opened.app.screen is opened.nav)


async def test_wheel_over_the_index_scrolls_only_the_index_and_selects_nothing(
    comm_home: Path,
) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    for at in range(60):
        mail_to(home, "bob", f"number {at}", sender=f"agent{at}", age=100 * at)
    mark_all_read(home, "bob")
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, "bob")
        await opened.until(lambda: len(index(opened).line_keys) == 60)
        await opened.pilot.press("g")
        await opened.until(lambda: page_texts(opened) == ["number 0"])
        nav_at = opened.lines.scroll_offset.y
        await opened.pilot._post_mouse_events([MouseScrollDown], "#threads", offset=(5, 3))
        await opened.until(lambda: index(opened).scroll_offset.y > 0)
        assert page_texts(opened) == ["number 0"]
        assert opened.lines.scroll_offset.y == nav_at


# -- what leads on ----------------------------------------------------------------------------------------------------


@pytest.mark.stress
@pytest.mark.parametrize("way", WAYS)
async def test_reply_is_filed_and_appears_below_the_message(comm_home: Path, way: str) -> None:
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        mail_to(opened.home, ME, "which branch?", age=5)
        await open_mail(opened, ME)
        await opened.until(lambda: len(index(opened).line_keys) == 1)
        await opened.trigger_action(way, "r", "reply")
        await opened.pilot.press(*"main")
        await opened.trigger_action(way, "ctrl+s", "send")
        await opened.until(lambda: page_texts(opened) == ["which branch?", "main"])
        assert opened.widget_text("#message") == "Delivered to @anna"
        assert [(line["from"], line["msg"]) for line in read_inbox(comm_home, "anna")] == [(ME, "main")]


@by_keys_in_gate
async def test_search_sent_mail_and_all_conversations_each_lead_back(comm_home, way):
    async def go(key, label, names):
        await opened.trigger_action(way, key, label)
        await opened.until(lambda: listed_names(opened) == names and not screen.listing.pending, str(names))
        await opened.until(screen.pane.is_settled.is_set)

    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "anna", "schema v3", sender="bob", age=100)
    mail_to(home, "anna", "numbers", sender=ME)
    everything = ["○ You, anna", "○ anna, bob"]
    async with joined_dashboard(comm_home, ROOMY) as opened:
        screen = await open_mail(opened, "bob")
        await go("t", "show all", everything)
        assert page_texts(opened) == ["schema v3"]
        await go("s", "sent", ["○ You → anna"])
        await go("s", "sent", everything)
        await go("slash", "search", [])
        await opened.pilot.press(*"from:bob")
        await opened.until(lambda: listed_names(opened) == ["○ bob → anna"])
        await go("escape", "back", everything)
        await go("m", "agent's threads", ["○ anna, bob"])
        assert not list((comm_home / "read").iterdir())


@pytest.mark.stress
@pytest.mark.parametrize("way", WAYS)
async def test_broadcast_from_the_mail_screen_asks_and_files_a_copy_for_each(comm_home: Path, way: str) -> None:
    put_entries(comm_home, anna=IDLE, bob=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await open_mail(opened, "anna")
        await opened.trigger_action(way, "b", "to all")
        await wait_for_screen(opened, ComposeScreen)
        await opened.pilot.press(*"green")
        await (opened.pilot.press("ctrl+s") if way == "keys" else opened.pilot.click("#compose-send"))
        await wait_for_screen(opened, ConfirmDialog)
        await (opened.pilot.press("right", "enter") if way == "keys" else opened.pilot.click("#confirm-yes"))
        await wait_for_screen(opened, MessagesScreen)
        assert opened.widget_text("#message") == "Delivered to 2 of 2 agents."
        assert [line["msg"] for handle in ("anna", "bob") for line in read_inbox(comm_home, handle)] == ["green"] * 2


@by_keys_in_gate
async def test_compose_from_the_mail_screen_opens_a_new_message_and_returns(comm_home: Path, way: str) -> None:
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await open_mail(opened, "anna")
        await opened.trigger_action(way, "c", "new message")
        await wait_for_screen(opened, ComposeScreen)
        assert opened.app.screen.query_one("#compose-to", Input).value == "anna"
        await (opened.pilot.press("escape") if way == "keys" else opened.pilot.click("#compose-close"))
        await wait_for_screen(opened, MessagesScreen)
        await opened.trigger_action(way, "u", "drafts")
        await wait_for_screen(opened, DraftsScreen)
        await opened.until(lambda: "No drafts" in opened.screen_text())
        await opened.trigger_action(way, "escape", "back")
        await wait_for_screen(opened, MessagesScreen)


# -- copying and the editor -------------------------------------------------------------------------------------------


@by_keys_in_gate
async def test_copy_puts_the_escaped_message_on_the_clipboard(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "one\x1b[2J\ntwo")
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await open_mail(opened, "bob")
        await opened.until(lambda: len(index(opened).line_keys) == 1)
        await opened.trigger_action(way, "y", "copy")
        await opened.until(lambda: opened.app.clipboard == "one␛[2J\ntwo")
        assert opened.widget_text("#message").startswith("Copied 11 characters")


async def test_copy_takes_the_part_selected_with_the_mouse(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "first line\nsecond line")
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await open_mail(opened, "bob")
        await opened.until(lambda: "second line" in body(opened))
        await opened.pilot.mouse_down("#thread", offset=(3, 2))
        await opened.pilot.hover("#thread", offset=(8, 2))
        await opened.pilot.mouse_up("#thread", offset=(8, 2))
        await opened.until(lambda: opened.app.clipboard == "second")
        opened.app.copy_to_clipboard("other")
        await opened.pilot.press("ctrl+c")
        await opened.until(lambda: opened.app.clipboard == "second")


@by_keys_in_gate
async def test_editor_reports_a_terminal_that_cannot_be_suspended_and_leaves_no_file(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "one")
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await open_mail(opened, "bob")
        await opened.until(lambda: len(index(opened).line_keys) == 1)
        await opened.trigger_action(way, "o", "editor")
        await opened.until(lambda: opened.widget_text("#message") == "An editor cannot be opened from this window")
        assert list((comm_home.parent / "state").rglob("message.txt")) == []


@by_keys_in_gate
async def test_reload_finds_mail_that_nobody_counts(comm_home, way):
    home = put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await open_mail(opened, "anna")
        mail_to(home, "gone", "to an address that has left")
        await opened.trigger_action(way, "R", "refresh")
        await opened.until(lambda: listed_names(opened) == ["○ anna, @gone"])


async def test_message_key_is_not_offered_without_a_message_and_says_so(comm_home: Path) -> None:
    put_entries(comm_home, anna=IDLE, bob=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await open_mail(opened, "bob")
        for key, label in (("enter", "read"), ("r", "reply"), ("y", "copy"), ("o", "editor")):
            opened.app.dashboard.last_outcome = None
            assert f" {label}  " not in opened.widget_text("#keys")
            await opened.pilot.press(key)
            await opened.until(lambda: opened.widget_text("#message") == "No message is selected")
            assert isinstance(opened.app.screen, MessagesScreen)
