"""A message to the user counts as unread until it was on the screen, and their cursor never passes it before that."""

import fcntl
import os
import re

import pytest
from textual.events import AppBlur

from sot_tui.base import paths
from sot_tui.comm import inbox
from sot_tui.comm.home import CommHome
from sot_tui.comm.registry import read_registry
from sot_tui.fleet import as_json, unopened_mail
from sot_tui.fleet.reading import scan
from sot_tui.screens.mail import shown
from tests.support.screens.mail_fixtures import (
    IDLE,
    ME,
    MessagesScreen,
    body,
    cursor_of,
    listed_names,
    mail_to,
    mark_all_read,
    open_mail,
    page_texts,
)
from tests.support.screens.real_engine import HOST, joined_dashboard, put_entries

SMALL = (80, 24)


def broadcasts(home: CommHome, count: int) -> None:
    mail_to(home, ME, *(f"to all {at}" for at in range(count)), to="")


@pytest.fixture
def no_dwelling(monkeypatch):
    """Only a key marks a message, however slowly this machine shows it."""
    monkeypatch.setattr(shown, "DWELL_SECS", float("inf"))


async def wait_for_count(opened, count):
    """Wait until the top bar and the screen both show `count`."""

    def find(place, noun):
        match = re.search(rf"(\d+) {noun}", opened.widget_text(place))
        return int(match[1]) if match else 0

    await opened.until(lambda: find("#top", "message") == find("#mail-title", "unread") == count, f"{count} unread")


async def test_unread_conversation_comes_first_and_stays_in_place_once_read(comm_home):
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, ME, "for you alone", age=500)
    mail_to(home, "bob", "between agents", age=100)
    broadcasts(home, 20)
    async with joined_dashboard(comm_home, SMALL) as opened:
        opened.nav.select("bob")
        await opened.pilot.press("m")
        await opened.until(lambda: page_texts(opened) == ["for you alone"])
        await wait_for_count(opened, 0)
        await opened.until(lambda: cursor_of(home, ME) == 1)
        assert listed_names(opened) == ["You, anna", "anna to all", "○ anna, bob"]
        assert " new " in body(opened)


@pytest.mark.usefixtures("no_dwelling")
async def test_message_that_was_shown_long_enough_is_read_on_leaving_between_two_ticks(comm_home, monkeypatch):
    monkeypatch.setattr(MessagesScreen, "refresh_on_clock_tick", lambda _: None)
    mail_to(put_entries(comm_home, anna=IDLE), ME, "first")
    async with joined_dashboard(comm_home, SMALL) as opened:
        await open_mail(opened, ME)
        monkeypatch.setattr(shown, "DWELL_SECS", 0)
        await opened.pilot.press("escape")
        await opened.until(lambda: "message" not in opened.widget_text("#top"))


@pytest.mark.usefixtures("no_dwelling")
async def test_cursor_waits_before_an_unshown_message_and_the_count_survives_a_restart(comm_home):
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, ME, "older", age=100)
    mail_to(home, ME, "newer", "newest", sender="bob")
    async with joined_dashboard(comm_home, SMALL) as opened:
        await open_mail(opened, ME)
        assert listed_names(opened) == ["● You, bob 2", "● You, anna 1"]
        await opened.pilot.press("j")
        await opened.until(lambda: "older" in body(opened))
        await opened.pilot.press("k", "enter")
        await wait_for_count(opened, 1)
        assert cursor_of(home, ME) == 0
        await opened.pilot.press("escape", "escape")
        await opened.until(lambda: "1 message for you" in opened.line_of(ME) and "1 message" in opened.app.title)
    # What `sot-tui list --json` prints without a daemon is made of this.
    scanned = scan.scan_fleet(home, {**os.environ, "SOT_SELF_HOST": HOST}, read_registry(home))
    assert as_json.serialize_fleet(scanned, home.clock.now())["counts"]["mail"] == 1
    async with joined_dashboard(comm_home, SMALL) as opened:
        await open_mail(opened, ME)
        await wait_for_count(opened, 1)
        assert page_texts(opened) == ["older"]
        await opened.pilot.press("enter")
        await wait_for_count(opened, 0)
        await opened.until(lambda: cursor_of(home, ME) == 3)
    protocol_files = {"inbox", "read", "self", "registry.json", "inbox-lock-manager"}
    assert {path.name for path in comm_home.iterdir()} <= protocol_files


@pytest.mark.usefixtures("no_dwelling")
async def test_space_or_a_click_on_the_title_leads_through_all_unread_messages(comm_home):
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, ME, *(f"number {at}" for at in range(1, 10)))
    mail_to(home, ME, "from bob", sender="bob", age=100)
    async with joined_dashboard(comm_home, SMALL) as opened:
        await open_mail(opened, ME)
        in_sight = body(opened).count("number")
        assert (page_texts(opened)[0], in_sight < 9) == ("number 1", True)
        await opened.pilot.press("space")
        await opened.until(lambda: "number 9" in body(opened))
        await wait_for_count(opened, 10 - in_sight)
        assert cursor_of(home, ME) == in_sight
        await opened.pilot.click("#mail-title")
        await opened.until(lambda: page_texts(opened) == ["from bob"])
        await opened.pilot.press("space")
        await wait_for_count(opened, 0)
        await opened.pilot.press("space")
        await opened.until(lambda: "no unread messages here" in opened.widget_text("#message"))


@pytest.mark.parametrize("absence", ["other window", "no keys"])
async def test_message_that_arrives_while_nobody_looks_stays_unread(comm_home, monkeypatch, absence):
    monkeypatch.setattr(shown, "DWELL_SECS", 0)
    home = put_entries(comm_home, anna=IDLE)
    mail_to(home, ME, "first")
    async with joined_dashboard(comm_home, SMALL) as opened:
        screen = await open_mail(opened, ME)
        await opened.until(lambda: cursor_of(home, ME) == 1)
        if absence == "no keys":
            opened.app.dashboard.typed_at -= shown.PRESENT_SECS
        else:
            opened.app.post_message(AppBlur())
            await opened.until(lambda: not opened.app.app_focus)
        mail_to(home, ME, "second")
        await opened.until(lambda: "second" in body(opened))
        await screen.pane.shown.wait_until_stored()
        assert cursor_of(home, ME) == 1
        await opened.pilot.press("k")
        await opened.until(lambda: cursor_of(home, ME) == 2)


async def test_mail_can_be_read_while_a_writer_holds_the_inbox(comm_home, monkeypatch):
    monkeypatch.setenv("SOT_INBOX_READ_WAIT_SECS", "0")
    home = put_entries(comm_home, anna=IDLE)
    mail_to(home, ME, "hello")
    async with joined_dashboard(comm_home) as opened:
        with (comm_home / "inbox" / f"{ME}.lock").open("r+") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            await open_mail(opened, ME)
            await opened.pilot.press("enter")
            assert page_texts(opened) == ["hello"]
            await opened.app.screen.pane.shown.wait_until_stored()
            assert cursor_of(home, ME) == 0
        await wait_for_count(opened, 0)
        mail_to(home, ME, "again")
        await opened.until(lambda: cursor_of(home, ME) == 2)


@pytest.mark.usefixtures("no_dwelling")
async def test_polled_messages_stay_unread_until_shown_or_their_inbox_is_replaced(comm_home):
    home = put_entries(comm_home, anna=IDLE)
    mail_to(home, ME, "first", "second", "third")
    batch = inbox.read_unread_batch(home, ME)
    unopened_mail.record_messages_as_unopened(home, paths.tui_state_folder(os.environ), ME, batch)
    mark_all_read(home, ME)
    async with joined_dashboard(comm_home, SMALL) as opened:
        await open_mail(opened, ME)
        await wait_for_count(opened, 3)
        path = comm_home / "inbox" / f"{ME}.jsonl"
        fresh = path.with_name("fresh")
        fresh.write_bytes(b"".join(path.read_bytes().splitlines(keepends=True)[:2]))
        fresh.rename(path)
        await wait_for_count(opened, 2)
        await opened.pilot.press("enter")
        await wait_for_count(opened, 0)
