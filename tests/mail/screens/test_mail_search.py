"""Messages from many inboxes: search, sent, threads; what is known of each is said, and nothing is moved."""

import asyncio
import base64
from copy import replace
from pathlib import Path

import pytest
from textual.widgets import Input

from sot_tui.comm.home import CommHome
from sot_tui.engine.client import MailSearchPosition, MailSearchResult, MessageKind, SearchMail, YesNoUnknown
from sot_tui.screens.app import SotApp
from sot_tui.screens.mail import shown
from sot_tui.screens.mail.compose import ComposeScreen
from sot_tui.screens.mail.drafts import Draft
from sot_tui.screens.mail.fate import describe_delivery
from sot_tui.screens.mail.listings import MAX_RESULTS
from sot_tui.screens.mail.screen import MessagesScreen
from sot_tui.screens.mail.sharing import MAX_COPY_BYTES
from sot_tui.screens.widgets.lines import LineList
from sot_tui.screens.widgets.reader import TextViewer
from tests.support.screens.fleets import FakeClient, fleet, inbox_message
from tests.support.screens.mail_fixtures import (
    IDLE,
    ME,
    body,
    index,
    listed_names,
    mail_to,
    mark_all_read,
    open_mail,
    page_texts,
    read_inbox,
    wait_for_screen,
)
from tests.support.screens.real_engine import joined_dashboard, put_entries


def talk(path: Path) -> CommHome:
    """Put some talk into the inboxes of three."""
    home = put_entries(path, anna=IDLE, bob=IDLE)
    mail_to(home, ME, "the schema is on main", age=400)
    mail_to(home, "anna", "which schema?", sender=ME, age=300)
    mail_to(home, "anna", "not for you", sender="bob", age=200)
    mail_to(home, ME, "schema v3\n\nof course", age=100)
    mail_to(home, "bob", "all: schema day", sender=ME, to="", age=50)
    mail_to(home, "ghost", "a schema for one who left", sender="carl", age=20)
    return home


async def search(opened, words):
    screen = await open_mail(opened, "anna")
    await opened.pilot.press("slash")
    field = screen.query_one("#search-words", Input)
    assert field.has_focus
    field.value = words
    await opened.until(
        lambda: screen.listing.machines and not screen.listing.pending and screen.pane.is_settled.is_set()
    )
    return screen


async def test_search_lists_hits_from_every_inbox_newest_first(comm_home, monkeypatch):
    monkeypatch.setattr(shown, "DWELL_SECS", float("inf"))
    home = talk(comm_home)
    mail_to(home, "anna", "all: schema day", sender=ME, to="", age=49)
    async with joined_dashboard(comm_home, size=(140, 30)) as opened:
        screen = await search(opened, "SCHEMA")
        assert listed_names(opened) == ["○ @carl → @ghost", "○ You to all", "anna → You", "○ You → anna", "anna → You"]
        assert "5 found" in opened.widget_text("#mail-title")
        assert [segment.text for segment in screen.pane.view.render_line(1) if segment.style.bold] == ["schema"]
        assert not list((comm_home / "read").iterdir()), "nothing was moved"


async def test_search_hit_is_shown_in_its_conversation(comm_home):
    home = talk(comm_home)
    mail_to(home, "anna", *(f"later {at}" for at in range(300)), sender=ME)
    async with joined_dashboard(comm_home) as opened:
        screen = await search(opened, "which from:operator to:anna")
        assert page_texts(opened)[:2] == ["which schema?", "schema v3\n\nof course"]
        assert screen.pane.view.selected_message.text == "which schema?"
        await opened.pilot.press("enter", "slash")
        await opened.until(lambda: screen.query_one("#search-words", Input).has_focus)
        await opened.pilot.press("escape")
        await opened.until(lambda: "Messages of anna" in opened.widget_text("#mail-title"))


async def test_changing_the_search_words_ends_the_old_search(comm_home: Path) -> None:
    talk(comm_home)
    async with joined_dashboard(comm_home) as opened:
        await search(opened, "schema")
        field = opened.app.screen.query_one("#search-words", Input)
        field.value = "nobody wrote this"
        await opened.until(lambda: "Nothing found" in opened.screen_text())
        field.value = ""
        await opened.until(lambda: "Type words to find" in opened.screen_text())
        field.value = "course"
        await opened.until(lambda: len(index(opened).line_keys) == 1)


async def test_only_new_hits_are_shown_if_the_words_change_during_a_search() -> None:
    client = FakeClient(fleet())

    async def found(command: SearchMail) -> MailSearchResult:
        await asyncio.sleep(0.05)
        asked = len(client.commands)
        if command.words == ("old",):
            return MailSearchResult(
                (inbox_message(asked, "Docs-box", "old", 9, inbox="Docs-box"),),
                MailSearchPosition(("Docs-box",), asked),
            )
        return MailSearchResult((inbox_message(1, "Docs-box", "new", 9, inbox="Notes-box"),))

    client.answers[SearchMail] = found
    app = SotApp(client)
    async with app.run_test(size=(120, 30)) as pilot:
        await pilot.press("m", "slash", *"old")
        lines = app.screen.query_one("#threads", LineList)
        while len(lines.line_keys) < 2:
            await pilot.pause(0.01)
        app.screen.query_one("#search-words", Input).value = "new"
        while list(lines.line_keys) != ["/Notes-box/1/1-3"]:
            await pilot.pause(0.01)
        asked = len(client.commands)
        await pilot.pause(0.1)
        assert list(lines.line_keys) == ["/Notes-box/1/1-3"]
        assert len(client.commands) == asked


async def test_search_delivers_hits_in_parts_and_leaving_ends_it() -> None:
    client = FakeClient(fleet())
    parts = [0]

    async def more(_: SearchMail) -> MailSearchResult:
        await asyncio.sleep(0.05)
        parts[0] += 1
        one = inbox_message(parts[0], "Docs-box", f"hit {parts[0]}", 100 - parts[0], inbox="Docs-box")
        return MailSearchResult((one,), MailSearchPosition(("Docs-box", "Notes-box"), 5, seen=parts[0]))

    client.answers[SearchMail] = more
    app = SotApp(client)
    async with app.run_test(size=(120, 30)) as pilot:
        await pilot.press("m", "slash", "x")
        lines = None
        for _ in range(200):
            await pilot.pause(0.02)
            if isinstance(app.screen, MessagesScreen):
                lines = app.screen.query_one("#threads", LineList)
                if len(lines.line_keys) > 3:
                    break
        assert lines is not None
        assert len(lines.line_keys) > 3
        assert "loading …" in str(app.screen.query_one("#mail-title").render())
        first, second = client.commands_of_type(SearchMail)[:2]
        assert first == SearchMail(("x",))
        assert second == SearchMail(("x",), position=MailSearchPosition(("Docs-box", "Notes-box"), 5, seen=1))
        await pilot.press("escape", "escape")
        await pilot.pause()
        asked = parts[0]
        await pilot.pause(0.1)
        assert parts[0] <= asked + 1


async def test_search_stops_and_says_so_when_it_finds_too_much(monkeypatch: pytest.MonkeyPatch) -> None:
    assert MAX_RESULTS >= 1000
    monkeypatch.setattr("sot_tui.screens.mail.listings.MAX_RESULTS", 3)
    client = FakeClient(fleet())
    many = tuple(inbox_message(at, "Docs-box", "hit", at, inbox="Docs-box") for at in range(1, 5))
    client.answers[SearchMail] = MailSearchResult(
        many, MailSearchPosition(("Docs-box",), 5), ("@x: only the newest 500 are shown",)
    )
    app = SotApp(client)
    async with app.run_test(size=(120, 30)) as pilot:
        await pilot.press("m", "slash", "x")
        for _ in range(100):
            await pilot.pause(0.02)
            if client.commands_of_type(SearchMail):
                break
        await pilot.pause()
        assert len(client.commands_of_type(SearchMail)) == 1
        problems = str(app.screen.query_one("#mail-problems").render())
        assert problems == "stopped at 3; add words to narrow it down; @x: only the newest 500 are shown"


# -- sent


async def test_sent_view_shows_what_was_sent_and_whether_it_was_read(comm_home):
    home = talk(comm_home)
    async with joined_dashboard(comm_home, size=(140, 30)) as opened:
        await open_mail(opened, ME)
        await opened.pilot.press("s")
        await opened.until(lambda: listed_names(opened) == ["○ You to all", "○ You → anna"])
        assert "2 messages · 2 not read yet" in opened.widget_text("#mail-title")
        await opened.pilot.press("j")
        await opened.until(lambda: "anna has not read this yet" in body(opened))
        mark_all_read(home, "anna")
        await opened.until(lambda: "has not read" not in body(opened) and listed_names(opened)[1] == "✓ You → anna")
        assert index(opened).selected_key == index(opened).line_keys[1], "the selection stays with its message"


async def test_sent_view_among_an_agents_conversations_is_that_agents(comm_home):
    talk(comm_home)
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, "bob")
        await opened.pilot.press("s")
        await opened.until(lambda: listed_names(opened) == ["○ bob → anna"])
        assert "Sent by bob" in opened.widget_text("#mail-title")


@pytest.mark.parametrize(
    ("one", "words"),
    [
        (inbox_message(1, "a", "x", 1, inbox="b"), "Delivered, not read yet"),
        (inbox_message(1, "a", "x", 1, inbox="b", read=True), "Delivered, read"),
        (
            replace(inbox_message(1, "a", "x", 1, inbox="b"), was_woken=YesNoUnknown.YES),
            "Delivered, agent notified, not read yet",
        ),
        (
            replace(inbox_message(1, "a", "x", 1, inbox="b"), was_woken=YesNoUnknown.NO),
            "Delivered, agent not notified yet, not read yet",
        ),
        (replace(inbox_message(1, "a", "x", 1, inbox="b"), was_skipped=True), "Delivered, never read"),
        (inbox_message(1, "", "x", 1, inbox="b", kind=MessageKind.UNPARSED), "In the inbox"),
    ],
)
def test_unknown_fact_about_a_message_is_not_shown(one: object, words: str) -> None:
    from sot_tui.engine.client import InboxMessage

    assert isinstance(one, InboxMessage)
    assert describe_delivery(one) == words


# -- copying


async def test_message_is_copied_whole_and_escaped(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "one\x1b[2J\ntwo\ttabs")
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, "bob")
        await opened.until(lambda: len(index(opened).line_keys) == 1)
        await opened.pilot.press("y")
        await opened.until(lambda: opened.app.clipboard == "one␛[2J\ntwo    tabs")
        assert opened.widget_text("#message") == "Copied 19 characters (if your terminal allows it)"


async def test_copy_of_a_long_message_takes_a_bounded_part_and_says_so(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "é" * 90_000)
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, "bob")
        await opened.until(lambda: len(index(opened).line_keys) == 1)
        await opened.pilot.press("y")
        await opened.until(lambda: opened.app.clipboard == "é" * (MAX_COPY_BYTES // 2))
        assert len(base64.b64encode(opened.app.clipboard.encode())) < 100_000
        assert opened.widget_text("#message").startswith("Copied the first 35,000 of 90,000 characters")


# -- the pieces


async def test_reader_wraps_a_long_text_without_blocking_the_event_loop() -> None:
    client = FakeClient(fleet())
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        app.dashboard.drafts.get_or_add_draft(Draft("to:anna", "anna", "word " * 20_000))
        await pilot.press("u")
        await pilot.pause()
        reader = app.screen.query_one("#letter-text", TextViewer)
        for _ in range(100):
            await pilot.pause(0.01)
            if len(reader.text_wrapped_so_far.split()) == 20_000:
                break
        assert len(reader.text_wrapped_so_far.split()) == 20_000
        assert max(map(len, reader.text_wrapped_so_far.split("\n"))) <= reader.line_width_in_cells
        # Another width wraps it anew, and what was begun for the old one is dropped.
        before = reader.line_width_in_cells
        await pilot.resize_terminal(50, 20)
        for _ in range(100):
            await pilot.pause(0.01)
            if reader.line_width_in_cells < before and len(reader.text_wrapped_so_far.split()) == 20_000:
                break
        assert max(map(len, reader.text_wrapped_so_far.split("\n"))) <= reader.line_width_in_cells


# -- by the mouse alone


@pytest.mark.stress
async def test_message_can_be_found_answered_and_sent_with_the_mouse_alone(comm_home: Path) -> None:
    """The key line can be clicked: search, the hit, the reply, and Send; only the words themselves are typed."""
    talk(comm_home)
    async with joined_dashboard(comm_home, size=(120, 30)) as opened:
        await opened.click_top_bar("message")
        await wait_for_screen(opened, MessagesScreen)
        await opened.until(lambda: "of course" in body(opened))
        await opened.click_key("search")
        await opened.pilot.press(*"main")
        await opened.until(lambda: "1 found" in opened.widget_text("#mail-title") and "on main" in body(opened))
        await opened.pilot.click("#reply-text")
        await opened.pilot.press("o", "k")
        await opened.click_key("send")
        await opened.until(lambda: opened.widget_text("#message") == "Delivered to @anna")
        assert str(read_inbox(comm_home, "anna")[-1]["msg"]).endswith("> the schema is on main\n\nok")
        await opened.click_key("keep draft")
        await opened.until(lambda: "new message" in opened.widget_text("#keys"))
        await opened.click_key("new message")
        await wait_for_screen(opened, ComposeScreen)
        await opened.pilot.click("#compose-close")
        await wait_for_screen(opened, MessagesScreen)
