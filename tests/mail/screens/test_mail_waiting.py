"""A message to the person is not lost among broadcasts: it stays a need until it was opened, whatever was listed."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from sot_tui.comm.registry import read_registry
from sot_tui.fleet import as_json
from sot_tui.fleet.reading import scan
from sot_tui.fleet.values import Fleet
from sot_tui.screens.mail import message_list
from tests.support.screens.mail_fixtures import IDLE, ME, body, index, mail_to, open_mail
from tests.support.screens.real_engine import HOST, joined_dashboard, put_entries

if TYPE_CHECKING:
    from pathlib import Path

    import pytest

    from sot_tui.comm.home import CommHome

SMALL = (80, 24)


def broadcasts(home: CommHome, count: int) -> None:
    mail_to(home, ME, *(f"to all {at}" for at in range(count)), to="")


async def test_direct_message_below_broadcasts_is_selected_and_shown(
    comm_home: Path,
) -> None:
    home = put_entries(comm_home, anna=IDLE)
    broadcasts(home, 20)
    mail_to(home, ME, "for you alone")
    broadcasts(home, 20)
    async with joined_dashboard(comm_home, SMALL) as opened:
        await open_mail(opened, ME)
        await opened.until(lambda: body(opened) == "for you alone")
        assert index(opened).selected_key == "21"


async def test_message_that_was_shown_long_enough_is_opened_on_leaving_between_two_ticks(comm_home, monkeypatch):
    monkeypatch.setattr(message_list, "MARK_OPENED_SECS", 0)
    monkeypatch.setattr(message_list.MessageListScreen, "refresh_on_clock_tick", lambda _: None)
    mail_to(put_entries(comm_home, anna=IDLE), ME, "first")
    async with joined_dashboard(comm_home, SMALL) as opened:
        await open_mail(opened, ME)
        await opened.until(lambda: body(opened) == "first")
        await opened.pilot.press("escape")
        await opened.until(lambda: "message" not in opened.widget_text("#top"))


async def test_direct_message_stays_a_need_if_the_user_leaves_before_opening_it(
    comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The cursor passes the batch; header, line, title, jump key and `--json` go on counting what was not opened."""
    monkeypatch.setattr(message_list, "MARK_OPENED_SECS", 1e9)
    home = put_entries(comm_home, anna=IDLE)
    mail_to(home, ME, "first", "second")
    async with joined_dashboard(comm_home, SMALL) as opened:
        await open_mail(opened, ME)
        cursor = comm_home / "read" / f"{ME}.cursor"
        await opened.until(lambda: cursor.exists() and cursor.read_text().startswith("2 "))
        await opened.until(lambda: opened.fleet.get_mail(ME).waiting == 2)
        assert opened.fleet.get_mail(ME).unread == 0
        assert "Delivered, read" in opened.widget_text("#letter-head"), "what a sender is told follows the cursor"
        await opened.pilot.press("escape")
        assert "2 messages" in opened.widget_text("#top")
        assert "2 messages for you" in opened.line_of(ME)
        assert "2 messages" in opened.app.title
        await opened.pilot.press("g", "j", "space")
        assert opened.lines.selected_key == ME
        # What `sot-tui list --json` prints is made of this look.
        environ = {**os.environ, "SOT_SELF_HOST": HOST}
        seen = scan.scan_fleet(home, environ, read_registry(home))
        assert isinstance(seen, Fleet)
        said = as_json.serialize_fleet(seen, home.clock.now())
        assert said["counts"]["mail"] == 2
        mine = next(one for one in said["agents"] if one["handle"] == said["operator"])
        assert (mine["mail"]["unread"], mine["mail"]["waiting"], mine["needs_you"]) == (0, 2, "mail")
    # It is kept: the next dashboard counts it, and a message that is opened is counted no more.
    async with joined_dashboard(comm_home, SMALL) as opened:
        assert "2 messages" in opened.widget_text("#top")
        await open_mail(opened, ME)
        await opened.until(lambda: body(opened) == "first")
        await opened.pilot.press("enter")
        await opened.until(lambda: opened.fleet.get_mail(ME).waiting == 1)
        await opened.pilot.press("escape", "space")
        await opened.until(lambda: body(opened) == "second")
        await opened.pilot.press("enter")
        await opened.until(lambda: opened.fleet.get_mail(ME).waiting == 0)
        await opened.pilot.press("escape", "escape")
        assert "message" not in opened.widget_text("#top")
        assert "Nobody needs you" in opened.widget_text("#top")


async def test_new_direct_message_out_of_sight_is_announced_and_a_key_or_click_goes_to_it(
    comm_home: Path,
) -> None:
    home = put_entries(comm_home, anna=IDLE)
    broadcasts(home, 40)
    async with joined_dashboard(comm_home, SMALL) as opened:
        await open_mail(opened, ME)
        await opened.until(lambda: len(index(opened).line_keys) == 40)
        await opened.pilot.press("g")
        for key, text in (("space", "one"), ("", "two")):
            mail_to(home, ME, text)
            await opened.until(lambda: "1 unread below" in opened.widget_text("#mail-title"))
            assert body(opened) != text
            if key:
                await opened.pilot.press(key)
            else:
                await opened.pilot.click("#mail-title")
            await opened.until(lambda text=text: body(opened) == text)  # type: ignore[misc]  # its default binds it
            await opened.until(lambda: opened.fleet.get_mail(ME).unseen_count == 0, "it was shown for a second")
            assert "unread" not in opened.widget_text("#mail-title")
            await opened.pilot.press("g")
        await opened.pilot.press("space")
        assert "no unread messages here" in opened.widget_text("#message")


async def test_direct_message_older_than_the_first_page_is_selected(
    comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(message_list, "MARK_OPENED_SECS", 1e9)
    home = put_entries(comm_home, anna=IDLE)
    mail_to(home, ME, "for you alone")
    async with joined_dashboard(comm_home, SMALL) as opened:
        await open_mail(opened, ME)
        await opened.until(lambda: opened.fleet.get_mail(ME).waiting == 1)
        await opened.pilot.press("escape")
        broadcasts(home, 400)
        await opened.until(lambda: opened.fleet.get_mail(ME).total == 401)
        screen = await open_mail(opened, ME)
        await opened.until(lambda: len(index(opened).line_keys) == 401)
        assert len(screen._messages) < 401
    async with joined_dashboard(comm_home, SMALL) as opened:
        await open_mail(opened, ME)
        await opened.pilot.press("G")
        await opened.until(lambda: "1 unread above" in opened.widget_text("#mail-title"))
        await opened.pilot.press("space")
        await opened.until(lambda: body(opened) == "for you alone")


async def test_no_message_waits_after_the_inbox_is_replaced(comm_home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """What an inbox holds no more can never be opened, so it must not be a need for good."""
    monkeypatch.setattr(message_list, "MARK_OPENED_SECS", 1e9)
    home = put_entries(comm_home, anna=IDLE)
    mail_to(home, ME, "first", "second", "third")
    async with joined_dashboard(comm_home, SMALL) as opened:
        await open_mail(opened, ME)
        await opened.until(lambda: opened.fleet.get_mail(ME).waiting == 3)
        path = comm_home / "inbox" / f"{ME}.jsonl"
        fresh = path.with_name("fresh")
        fresh.write_bytes(b"".join(path.read_bytes().splitlines(keepends=True)[:1]))
        fresh.rename(path)
        await opened.until(lambda: opened.fleet.get_mail(ME).waiting == 1)
