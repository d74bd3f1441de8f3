"""What a person does with mail that is there, each task by keys and by mouse: read, look, search, copy, go back."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from textual.events import MouseScrollDown
from textual.widgets import Input

from sot_tui.comm import inbox
from sot_tui.engine.client import ReadInbox
from sot_tui.screens.app import SotApp
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.mail import message_list
from sot_tui.screens.mail.compose import ComposeScreen
from sot_tui.screens.mail.mail_search import MailSearchScreen, SentMessagesScreen, ThreadListScreen, ThreadScreen
from sot_tui.screens.mail.unsent import DraftsScreen
from sot_tui.screens.widgets.reader import TextViewer
from tests.support.screens.fleets import FakeClient, fleet
from tests.support.screens.mail_fixtures import (
    IDLE,
    ME,
    InboxScreen,
    body,
    index,
    mail_to,
    mark_all_read,
    open_mail,
    read_inbox,
    visible_index_lines,
    wait_for_screen,
)
from tests.support.screens.real_engine import joined_dashboard, put_entries

if TYPE_CHECKING:
    from pathlib import Path

    from sot_tui.comm.home import CommHome
    from tests.support.screens.real_engine import OpenDashboard

ROOMY = (240, 40)
"""Where every key has its place in the key line."""
WAYS = pytest.mark.parametrize("way", ["keys", "mouse"])


async def click_row(opened: OpenDashboard, row: int, times: int = 1) -> None:
    """Click a line of the index."""
    await opened.pilot.click(index(opened), offset=(8, row), times=times)


def cursor_of(home: CommHome, handle: str) -> int:
    """Return how many lines the cursor of a handle has passed."""
    batch = inbox.read_unread_batch(home, handle)
    assert isinstance(batch, inbox.UnreadMessageBatch)
    return batch.start


# -- reading ----------------------------------------------------------------------------------------------------------


@WAYS
async def test_whole_batch_of_own_mail_is_listed_before_the_cursor_passes_it(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        mail_to(home, ME, "one", "two", "three")
        await opened.until(lambda: opened.fleet.get_mail(ME).unread == 3)
        if way == "keys":
            opened.nav.select(ME)
            await opened.pilot.press("m")
        else:
            await opened.click_top_bar("message")
        await wait_for_screen(opened, InboxScreen)
        await opened.until(lambda: len(index(opened).line_keys) == 3)
        await opened.until(lambda: cursor_of(home, ME) == 3)
        assert "your inbox" in opened.widget_text("#mail-title")
        await opened.until(lambda: opened.fleet.get_mail(ME).unread == 0)


@WAYS
async def test_viewing_other_mail_shows_each_message_and_moves_no_cursor(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "one", "two\n\nwith more", "three")
    async with joined_dashboard(comm_home, ROOMY) as opened:
        if way == "keys":
            opened.nav.select("bob")
            await opened.pilot.press("enter")
        else:
            await opened.click_line("bob", times=2)
        await wait_for_screen(opened, InboxScreen)
        await opened.until(lambda: len(index(opened).line_keys) == 3)
        assert "they stay unread" in opened.widget_text("#mail-title")
        for row, key, text in ((2, "G", "three"), (1, "k", "two\n\nwith more"), (0, "g", "one")):
            await (opened.pilot.press(key) if way == "keys" else click_row(opened, row))
            await opened.until(lambda text=text: body(opened) == text)  # type: ignore[misc]
            assert "Delivered, not read yet" in opened.widget_text("#letter-head")
        assert not list((comm_home / "read").iterdir())
        mark_all_read(home, "bob")
        await opened.until(
            lambda: "Delivered, read" in opened.widget_text("#letter-head"), "its own session has read it"
        )


@WAYS
async def test_opened_message_scrolls_and_one_step_back_returns_to_the_index(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "\n".join(f"line {at}" for at in range(200)))
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await open_mail(opened, "bob")
        await opened.until(lambda: len(index(opened).line_keys) == 1)
        reader = opened.app.screen.query_one("#letter-text", TextViewer)
        await (opened.pilot.press("enter") if way == "keys" else click_row(opened, 0, times=2))
        await opened.until(lambda: reader.has_focus)
        if way == "keys":
            await opened.pilot.press("pagedown")
        else:
            await opened.pilot._post_mouse_events([MouseScrollDown], "#letter-text", offset=(3, 3))
        await opened.until(lambda: reader.scroll_offset.y > 0)
        await opened.trigger_action(way, "escape", "back")
        await opened.until(lambda: index(opened).has_focus)
        assert isinstance(opened.app.screen, InboxScreen)
        await opened.trigger_action(way, "escape", "back")
        await opened.until(lambda: opened.app.screen is opened.nav)


async def test_wheel_over_the_index_scrolls_only_the_index_and_selects_nothing(
    comm_home: Path,
) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", *(f"number {at}" for at in range(60)))
    mark_all_read(home, "bob")
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, "bob")
        await opened.until(lambda: len(index(opened).line_keys) == 60)
        await opened.pilot.press("g")
        await opened.until(lambda: body(opened) == "number 0")
        nav_at = opened.lines.scroll_offset.y
        await opened.pilot._post_mouse_events([MouseScrollDown], "#index", offset=(5, 3))
        await opened.until(lambda: index(opened).scroll_offset.y > 0)
        assert (index(opened).selected_key, body(opened)) == ("1", "number 0")
        assert opened.app.screen.query_one("#letter-text", TextViewer).scroll_offset.y == 0
        assert opened.lines.scroll_offset.y == nav_at


# -- what leads on ----------------------------------------------------------------------------------------------------


@WAYS
async def test_reply_quotes_the_original_and_is_filed(comm_home: Path, way: str) -> None:
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        mail_to(opened.home, ME, "which branch?")
        await open_mail(opened, ME)
        await opened.until(lambda: len(index(opened).line_keys) == 1)
        await opened.trigger_action(way, "r", "reply")
        await wait_for_screen(opened, ComposeScreen)
        await opened.pilot.press(*"main")
        await (opened.pilot.press("ctrl+s") if way == "keys" else opened.pilot.click("#compose-send"))
        await wait_for_screen(opened, InboxScreen)
        assert opened.widget_text("#message") == "Delivered to @anna"
        (line,) = read_inbox(comm_home, "anna")
        assert str(line["msg"]).endswith("> which branch?\n\nmain")


@WAYS
async def test_search_hit_opens_in_its_inbox_and_moves_no_cursor(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "anna", "schema v3", sender="bob")
    mail_to(home, "bob", "schema v4", "numbers")
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await open_mail(opened, "bob")
        await opened.trigger_action(way, "slash", "search")
        await wait_for_screen(opened, MailSearchScreen)
        await opened.pilot.press(*"schema from:bob")
        await opened.until(lambda: len(index(opened).line_keys) == 1 and "1 found" in opened.widget_text("#mail-title"))
        if way == "keys":
            await opened.pilot.press("enter", "enter")
        else:
            await click_row(opened, 0, times=2)
        await wait_for_screen(opened, InboxScreen)
        await opened.until(lambda: body(opened) == "schema v3")
        assert "Messages to anna" in opened.widget_text("#mail-title")
        await opened.trigger_action(way, "escape", "back")
        await wait_for_screen(opened, MailSearchScreen)
        assert opened.app.screen.query_one("#search-words", Input).value == "schema from:bob"
        await opened.trigger_action(way, "escape", "back")
        await wait_for_screen(opened, InboxScreen)
        assert not list((comm_home / "read").iterdir())


@WAYS
async def test_opened_thread_shows_both_directions_and_leads_back(
    comm_home: Path, way: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(message_list, "MARK_OPENED_SECS", float("inf"))  # however slowly this machine shows it
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, ME, "from anna", sender="anna", age=30)
    mail_to(home, "anna", "to anna", sender=ME, age=20)
    mail_to(home, ME, "from bob", sender="bob", age=10)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await open_mail(opened, ME)
        await opened.until(lambda: len(index(opened).line_keys) == 2)
        await opened.trigger_action(way, "t", "threads")
        await wait_for_screen(opened, ThreadListScreen)
        await opened.until(lambda: list(index(opened).line_keys) == ["bob", "anna"])
        await (opened.pilot.press("G", "enter") if way == "keys" else click_row(opened, 1, times=2))
        await wait_for_screen(opened, ThreadScreen)
        await opened.until(lambda: len(index(opened).line_keys) == 2)

        def heads() -> list[str]:
            return [line[2:].split("  ")[0].strip() for line in visible_index_lines(opened)]

        await opened.until(lambda: heads() == ["● anna", "○ → anna"])
        await opened.trigger_action(way, "escape", "back")
        await wait_for_screen(opened, ThreadListScreen)
        await opened.trigger_action(way, "t", "threads")
        await wait_for_screen(opened, InboxScreen)


@WAYS
async def test_sent_view_says_whether_each_recipient_has_read_the_message(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "anna", "to anna", sender=ME, age=20)
    mail_to(home, "bob", "to bob", sender=ME, age=10)
    mark_all_read(home, "anna")
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await open_mail(opened, ME)
        await opened.trigger_action(way, "s", "sent")
        await wait_for_screen(opened, SentMessagesScreen)
        await opened.until(lambda: len(index(opened).line_keys) == 2)
        assert [line[2] for line in visible_index_lines(opened)] == ["○", "✓"]
        await (opened.pilot.press("G") if way == "keys" else click_row(opened, 1))
        await opened.until(lambda: "Delivered, read" in opened.widget_text("#letter-head"))
        assert body(opened) == "to anna"
        await (opened.pilot.press("g") if way == "keys" else click_row(opened, 0))
        await opened.until(lambda: "Delivered, not read yet" in opened.widget_text("#letter-head"))
        await opened.trigger_action(way, "s", "sent")
        await wait_for_screen(opened, InboxScreen)


@WAYS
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
        await wait_for_screen(opened, InboxScreen)
        assert opened.widget_text("#message") == "Delivered to 2 of 2 agents."
        assert [line["msg"] for handle in ("anna", "bob") for line in read_inbox(comm_home, handle)] == ["green"] * 2


@WAYS
async def test_compose_from_the_mail_screen_opens_a_new_message_and_returns(comm_home: Path, way: str) -> None:
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await open_mail(opened, "anna")
        await opened.trigger_action(way, "c", "new message")
        await wait_for_screen(opened, ComposeScreen)
        assert opened.app.screen.query_one("#compose-to", Input).value == "anna"
        await (opened.pilot.press("escape") if way == "keys" else opened.pilot.click("#compose-close"))
        await wait_for_screen(opened, InboxScreen)
        await opened.trigger_action(way, "u", "drafts")
        await wait_for_screen(opened, DraftsScreen)
        await opened.until(lambda: "No drafts" in opened.screen_text())
        await opened.trigger_action(way, "escape", "back")
        await wait_for_screen(opened, InboxScreen)


# -- copying and the editor -------------------------------------------------------------------------------------------


@WAYS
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
        await opened.pilot.mouse_down("#letter-text", offset=(0, 1))
        await opened.pilot.hover("#letter-text", offset=(5, 1))
        await opened.pilot.mouse_up("#letter-text", offset=(5, 1))
        await opened.pilot.press("ctrl+c")
        await opened.until(lambda: opened.app.clipboard == "second")


@WAYS
async def test_editor_reports_a_terminal_that_cannot_be_suspended_and_leaves_no_file(comm_home: Path, way: str) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "one")
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await open_mail(opened, "bob")
        await opened.until(lambda: len(index(opened).line_keys) == 1)
        await opened.trigger_action(way, "o", "editor")
        await opened.until(lambda: opened.widget_text("#message") == "An editor cannot be opened from this window")
        assert list((comm_home.parent / "state").rglob("message.txt")) == []


@WAYS
async def test_reload_reads_the_inbox_again(way: str) -> None:
    client = FakeClient(fleet())
    app = SotApp(client)
    async with app.run_test(size=ROOMY) as pilot:
        app.nav.select("Docs-box")
        await pilot.press("m")
        await pilot.pause()
        await pilot.pause()
        before = len([command for command in client.commands if isinstance(command, ReadInbox) and command.newest > 2])
        if way == "keys":
            await pilot.press("R")
        else:
            line = app.screen.query_one("#keys")
            await pilot.click(line, offset=(str(line.render()).index(" refresh") + 2, 0))
        await pilot.pause()
        after = [command for command in client.commands if isinstance(command, ReadInbox) and command.newest > 2]
        assert len(after) == before + 1


async def test_message_key_is_not_offered_without_a_message_and_says_so(comm_home: Path) -> None:
    put_entries(comm_home, anna=IDLE, bob=IDLE)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        await open_mail(opened, "bob")
        for key, label in (("enter", "open"), ("r", "reply"), ("y", "copy"), ("o", "editor")):
            opened.app.dashboard.last_outcome = None
            assert f" {label}  " not in opened.widget_text("#keys")
            await opened.pilot.press(key)
            await opened.until(lambda: opened.widget_text("#message") == "No message is selected")
            assert isinstance(opened.app.screen, InboxScreen)
