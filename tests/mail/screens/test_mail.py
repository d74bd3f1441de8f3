"""An inbox on a real comm home: a peek moves nothing, a poll moves the cursor, and a person's own mark stays theirs."""

from __future__ import annotations

import fcntl
import os
from typing import TYPE_CHECKING

import pytest
from textual.events import MouseScrollDown

from sot_tui.comm import frames, inbox
from sot_tui.engine.client import ReadMessage
from sot_tui.screens.mail import message_list
from sot_tui.screens.mail.mail import MAX_CACHED_MESSAGES, PAGE_SIZE
from sot_tui.screens.widgets.reader import TextViewer
from tests.support.mailbox import TS
from tests.support.screens.mail_fixtures import (
    IDLE,
    ME,
    InboxScreen,
    body,
    index,
    mail_to,
    open_mail,
    visible_index_lines,
)
from tests.support.screens.real_engine import joined_dashboard, put_entries

if TYPE_CHECKING:
    from pathlib import Path

    from sot_tui.comm.home import CommHome


def fill(home: CommHome, handle: str, count: int) -> None:
    """Put many lines into an inbox at once."""
    with open(home.inbox_path(handle), "ab") as file:
        file.write(
            b"".join(frames.encode_frame("anna", handle, "r", f"number {at}.", TS) for at in range(1, count + 1))
        )


async def test_opening_the_mail_of_another_handle_moves_no_cursor(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "first", "second\n\nwith more")
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, "bob")
        await opened.until(lambda: len(index(opened).line_keys) == 2)
        text = opened.screen_text()
        assert "they stay unread" in text
        assert "first" in text
        assert "not read yet" in text
        await opened.pilot.press("j")
        assert "with more" in opened.screen_text()
        await opened.pilot.press("escape")
        assert opened.app.screen is opened.nav
        assert not (comm_home / "read" / "bob.cursor").exists()
        assert opened.fleet.get_mail("bob").unread == 2


async def test_opening_own_mail_lists_the_whole_batch_and_sets_the_cursor_from_its_bytes(
    comm_home: Path,
) -> None:
    put_entries(comm_home, anna=IDLE)
    async with joined_dashboard(comm_home) as opened:
        mail_to(opened.home, ME, *(f"number {at}" for at in range(30)))
        mail_to(opened.home, ME, "to all", to="")
        await opened.until(lambda: opened.fleet.get_mail(ME).unread == 30)
        assert "30 messages" in opened.widget_text("#top")
        await opened.click_top_bar("message")
        await opened.until(lambda: isinstance(opened.app.screen, InboxScreen))
        await opened.until(lambda: len(index(opened).line_keys) == 31)
        cursor = comm_home / "read" / f"{ME}.cursor"
        await opened.until(cursor.exists)
        batch = inbox.read_unread_batch(opened.home, ME)
        assert isinstance(batch, inbox.UnreadMessageBatch)
        assert (batch.start, batch.lines) == (31, [])
        await opened.until(lambda: opened.fleet.get_mail(ME).unread == 0)
        await opened.until(lambda: "Delivered, read" in opened.widget_text("#letter-head"))
        # What comes while it is open is listed too, a broadcast as well, which nobody counts.
        mail_to(opened.home, ME, "one more")
        await opened.until(lambda: len(index(opened).line_keys) == 32)
        mail_to(opened.home, ME, "to all again", to="")
        await opened.until(lambda: len(index(opened).line_keys) == 33)
        await opened.until(lambda: cursor.read_text().startswith("33 "))


async def test_own_mail_is_read_even_if_only_uncounted_messages_arrived(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE)
    mail_to(home, ME, "to all", to="")
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, ME)
        await opened.until(lambda: "Delivered, read" in opened.widget_text("#letter-head"))


async def test_no_own_mail_is_skipped_while_a_writer_holds_the_inbox(
    comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A read that times out is retried, so no mail is skipped."""
    put_entries(comm_home, anna=IDLE)
    monkeypatch.setenv("SOT_INBOX_READ_WAIT_SECS", "0")
    async with joined_dashboard(comm_home) as opened:
        mail_to(opened.home, ME, "hello")
        await opened.until(lambda: opened.fleet.get_mail(ME).unread == 1)
        descriptor = os.open(comm_home / "inbox" / f"{ME}.lock", os.O_RDWR)
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        try:
            await open_mail(opened, ME)
            await opened.until(lambda: "is being written" in opened.widget_text("#message"))
            assert index(opened).line_keys == ()
            assert not (comm_home / "read" / f"{ME}.cursor").exists()
        finally:
            os.close(descriptor)
        await opened.until(lambda: len(index(opened).line_keys) == 1, "read again")
        await opened.until((comm_home / "read" / f"{ME}.cursor").exists)


# -- which message was opened


async def test_viewed_message_is_marked_as_opened_and_stays_so_after_a_restart(
    comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A dot and bold say "new"; what was passed by is still new, what was stayed on, entered or clicked is not."""
    home = put_entries(comm_home, anna=IDLE)
    mail_to(home, ME, "first", "second", "third", "fourth")
    monkeypatch.setattr(message_list, "MARK_OPENED_SECS", 1e9)
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, ME)
        await opened.until(lambda: len(index(opened).line_keys) == 4)
        assert [line[2] for line in visible_index_lines(opened)] == ["●"] * 4
        await opened.pilot.press("j", "j", "enter")
        await opened.until(lambda: "●" not in visible_index_lines(opened)[2])
        await opened.pilot.press("escape")
        await opened.pilot.click(index(opened), offset=(8, 3))
        await opened.until(lambda: "●" not in visible_index_lines(opened)[3])
        assert [line[2] for line in visible_index_lines(opened)[:2]] == ["●", "●"]
        monkeypatch.setattr(message_list, "MARK_OPENED_SECS", 1.0)
        await opened.pilot.press("g")
        await opened.until(lambda: "●" not in visible_index_lines(opened)[0], "who stays on a message has opened it")
        assert visible_index_lines(opened)[1][2] == "●"
    monkeypatch.setattr(message_list, "MARK_OPENED_SECS", 1e9)
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, ME)
        await opened.until(lambda: len(index(opened).line_keys) == 4)
        assert [line[2] for line in visible_index_lines(opened)] == [" ", "●", " ", " "]
        assert "second" in body(opened), "the first new message is the one that is shown"
    # It is the person's own: no session sees it, and only the person can read it.
    assert {path.name for path in comm_home.iterdir()} <= {
        "inbox", "read", "self", "registry.json", "inbox-lock-manager"
    }  # fmt: skip


async def test_no_other_message_is_marked_after_the_inbox_is_truncated_or_replaced(
    comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(message_list, "MARK_OPENED_SECS", float("inf"))  # however slowly this machine shows it
    home = put_entries(comm_home, anna=IDLE)
    mail_to(home, ME, "first", "second")
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, ME)
        await opened.until(lambda: len(index(opened).line_keys) == 2)
        await opened.pilot.press("G", "enter")
        await opened.until(lambda: "●" not in visible_index_lines(opened)[1])
        await opened.pilot.press("escape")  # what is open when it changes is read, and marked for that
        path = comm_home / "inbox" / f"{ME}.jsonl"
        first = path.read_bytes().split(b"\n")[0] + b"\n"
        other = frames.encode_frame("anna", ME, "r", "another second", TS)
        fresh = path.with_name("fresh")
        fresh.write_bytes(first + other)
        fresh.rename(path)
        await opened.pilot.press("R")
        await opened.until(lambda: "another second" in "".join(visible_index_lines(opened)))
        assert "●" in visible_index_lines(opened)[1]


# -- big ones


async def test_big_inbox_opens_at_its_tail_and_loads_older_lines_on_demand(
    comm_home: Path,
) -> None:
    count = 3000
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    fill(home, "bob", count)
    async with joined_dashboard(comm_home) as opened:
        screen = await open_mail(opened, "bob")
        await opened.until(lambda: f"number {count}." in "".join(visible_index_lines(opened)))
        assert "3,000 messages" in opened.widget_text("#mail-title")
        assert len(index(opened).line_keys) == count, "every line has its place from the start"
        assert len(screen._messages) == PAGE_SIZE
        await opened.pilot.press("g")
        await opened.until(lambda: "number 1." in "".join(visible_index_lines(opened)))
        assert body(opened) == "number 1."
        index(opened).select_key("1500")
        await opened.until(lambda: "number 1500." in "".join(visible_index_lines(opened)))
        assert len(screen._messages) <= 3 * PAGE_SIZE
        for _ in range(20):
            await opened.pilot.press("pageup")
        await opened.until(lambda: "…" not in "".join(visible_index_lines(opened)))
        await opened.pilot.press("G")
        await opened.until(lambda: body(opened) == f"number {count}.")
        assert not (comm_home / "read" / "bob.cursor").exists()


async def test_big_new_batch_opens_at_its_tail_and_the_cursor_passes_all_of_it(
    comm_home: Path,
) -> None:
    home = put_entries(comm_home, anna=IDLE)
    fill(home, ME, 2000)
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, ME)
        await opened.until(lambda: "number 2000." in "".join(visible_index_lines(opened)))
        assert len(index(opened).line_keys) == 2000
        cursor = comm_home / "read" / f"{ME}.cursor"
        await opened.until(cursor.exists)
        assert cursor.read_text().startswith("2000 ")


async def test_replaced_or_shrunken_inbox_shows_its_new_lines(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    fill(home, "bob", 600)
    async with joined_dashboard(comm_home) as opened:
        screen = await open_mail(opened, "bob")
        await opened.until(lambda: "number 600." in "".join(visible_index_lines(opened)))
        await opened.pilot.press("g")
        await opened.until(lambda: body(opened) == "number 1.")
        (comm_home / "inbox" / "bob.jsonl").write_bytes(frames.encode_frame("anna", "bob", "r", "all that is left", TS))
        await opened.until(lambda: len(index(opened).line_keys) == 1)
        await opened.until(lambda: body(opened) == "all that is left")
        assert set(screen._messages) == {1}


async def test_inbox_lines_are_read_again_when_more_are_viewed_than_are_cached(
    comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert MAX_CACHED_MESSAGES > 50 * PAGE_SIZE
    monkeypatch.setattr("sot_tui.screens.mail.mail.MAX_CACHED_MESSAGES", 600)
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    fill(home, "bob", 3000)
    async with joined_dashboard(comm_home) as opened:
        screen = await open_mail(opened, "bob")
        await opened.until(lambda: "number 3000." in "".join(visible_index_lines(opened)))
        for line in (2500, 2000, 1500, 1000, 500, 1, 3000):
            index(opened).select_key(f"{line}")
            await opened.until(lambda line=line: body(opened) == f"number {line}.")  # type: ignore[misc]
            assert len(screen._messages) <= 600


async def test_inbox_that_becomes_unreadable_keeps_its_list_and_shows_the_reason(
    comm_home: Path,
) -> None:
    """Unreadable is never empty."""
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "first", "second")
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, "bob")
        await opened.until(lambda: len(index(opened).line_keys) == 2)
        path = comm_home / "inbox" / "bob.jsonl"
        path.rename(path.with_name("elsewhere"))
        path.mkdir()
        await opened.pilot.press("R")
        await opened.until(
            lambda: opened.widget_text("#message") == "the inbox of @bob could not be read: Is a directory",
            "the reason",
        )
        assert len(index(opened).line_keys) == 2
        assert "first" in opened.screen_text()


# -- long ones


@pytest.mark.parametrize("text", ["word " * 60_000, "é" * 300_000], ids=["words", "one word"])
async def test_long_message_shows_its_beginning_at_once_and_says_where_the_rest_is(comm_home: Path, text: str) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", text)
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, "bob")
        await opened.until(lambda: "and 200,000 more characters. Press o" in body(opened))
        shown = body(opened).split("… and 200,000")[0]
        assert "".join(shown.split()) == "".join(text[:100_000].split())
        await opened.pilot.press("enter", "G")
        await opened.until(lambda: "more characters" in opened.screen_text())


async def test_message_that_vanishes_before_it_is_fully_read_says_so(comm_home: Path) -> None:
    """A stranger's text is never shown under its head."""
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "x" * 5000)
    async with joined_dashboard(comm_home) as opened:
        screen = await open_mail(opened, "bob")
        await opened.until(lambda: body(opened) == "x" * 5000 or len(body(opened)) > 5000)
        letter = screen.selected_message()
        assert letter is not None
        path = comm_home / "inbox" / "bob.jsonl"
        for left in (frames.encode_frame("anna", "bob", "r", "y" * 5000, TS), b""):
            path.write_bytes(left)
            gone = await opened.engine.run_command(ReadMessage(letter))
            assert gone.text == ""
            assert gone.error == "it is no longer there: the inbox of @bob was cut back, or is another one"
            screen._show_message_body(letter, gone)
        assert "it is no longer there" in body(opened)


# -- the mouse, and narrow screens


async def test_wheel_scrolls_only_the_panel_under_the_pointer(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    fill(home, "bob", 100)
    mail_to(home, "bob", "\n".join(f"line {at}" for at in range(100)))
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, "bob")
        reader = opened.app.screen.query_one("#letter-text", TextViewer)
        await opened.until(lambda: len(index(opened).line_keys) == 101)
        await opened.pilot.press("G")
        await opened.until(lambda: "line 99" in body(opened))
        top = index(opened).scroll_offset.y
        reader.post_message(MouseScrollDown(reader, 5, 5, 0, 0, 0, shift=False, meta=False, ctrl=False))
        await opened.until(lambda: reader.scroll_offset.y > 0)
        assert index(opened).scroll_offset.y == top


async def test_double_click_on_a_message_gives_it_the_focus(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "first", "\n".join(f"line {at}" for at in range(100)))
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, "bob")
        await opened.until(lambda: len(index(opened).line_keys) == 2)
        await opened.pilot.click(index(opened), offset=(8, 1), times=2)
        reader = opened.app.screen.query_one("#letter-text", TextViewer)
        await opened.until(lambda: reader.has_focus)
        await opened.pilot.press("j", "j", "pagedown")
        assert reader.scroll_offset.y > 2
        await opened.pilot.press("g")
        assert reader.scroll_offset.y == 0
        await opened.pilot.press("escape")
        assert index(opened).has_focus
        await opened.pilot.press("escape")
        assert opened.app.screen is opened.nav


async def test_opened_message_fills_a_narrow_screen(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "first", "second")
    async with joined_dashboard(comm_home, size=(50, 20)) as opened:
        await open_mail(opened, "bob")
        await opened.until(lambda: len(index(opened).line_keys) == 2)
        await opened.pilot.press("enter")
        await opened.until(lambda: not index(opened).display)
        assert "first" in opened.screen_text()
        await opened.pilot.press("escape")
        await opened.until(lambda: index(opened).display and index(opened).has_focus)
        await opened.pilot.press("j")
        assert body(opened) == "second"


async def test_detail_shows_the_last_mail_of_the_selected_handle(comm_home: Path) -> None:
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    async with joined_dashboard(comm_home) as opened:
        opened.nav.select("bob")
        mail_to(home, "bob", "schema v3 is on main")
        await opened.until(lambda: "from anna schema v3 is on main" in " ".join(opened.widget_text("#known").split()))
        assert not (comm_home / "read" / "bob.cursor").exists()
