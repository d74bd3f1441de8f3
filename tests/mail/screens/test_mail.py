"""Reading conversations on a real comm home: the list, the page, names and fates."""

import asyncio
import os
import re

import pytest

from sot_tui.comm import frames, inbox, questions
from sot_tui.comm.home import CommHome
from sot_tui.engine.client import ReadMessage
from sot_tui.engine.terminals.row import Row
from sot_tui.engine.terminals.store import TerminalRecordStore
from sot_tui.screens.mail.names import AddressBook
from sot_tui.screens.results.markdown import render_markdown
from tests.support.mailbox import TS
from tests.support.screens.fleets import fleet
from tests.support.screens.mail_fixtures import (
    IDLE,
    ME,
    STALE,
    body,
    flat_body,
    listed_names,
    mail_to,
    mark_all_read,
    open_mail,
    page_texts,
)
from tests.support.screens.pictures import open_fleet
from tests.support.screens.real_engine import joined_dashboard, put_entries


def fill(home: CommHome, handle: str, count: int) -> None:
    """Put many lines into an inbox at once."""
    with open(home.inbox_path(handle), "ab") as file:
        file.write(
            b"".join(frames.encode_frame("anna", handle, "r", f"number {at}.", TS) for at in range(1, count + 1))
        )


def rename(opened, handle, title):
    opened.app.machine_state.update_agent_marks(handle, name=title)


async def test_one_key_opens_the_selected_agents_whole_exchange_and_moves_no_cursor(comm_home):
    home = put_entries(comm_home, anna=IDLE, bob=IDLE, carl=IDLE)
    mail_to(home, "bob", "Use:\n\n```python\nsign(cookie)\n```", age=50)
    mail_to(home, "anna", "- keys\n- size", sender="bob", age=40)
    mail_to(home, "bob", "Agreed.", age=30)
    mail_to(home, "carl", "newer, but between others", age=10)
    async with joined_dashboard(comm_home) as opened:
        rename(opened, "anna", "Cookies")
        rename(opened, "bob", "Signer")
        opened.nav.select("bob")
        await opened.pilot.press("m")
        await opened.until(lambda: "Agreed." in body(opened))
        assert re.match(
            r"Cookies .* Use: sign\(cookie\) .* Signer .* • keys • size .* Cookies .* Agreed", flat_body(opened)
        )
        assert listed_names(opened) == ["○ Cookies, carl", "○ Cookies, Signer"]
        await opened.pilot.press("enter", "escape", "m")
        await opened.until(lambda: listed_names(opened) == ["○ Cookies, Signer"])
        await opened.pilot.press("escape")
        assert opened.app.screen is opened.nav
        assert not list((comm_home / "read").iterdir())


async def test_fate_is_shown_only_while_a_message_is_unread_or_unanswered(comm_home):
    home = put_entries(comm_home, anna=IDLE, bob=STALE)
    question = questions.AgentToAgentQuestion("0123abcd", "anna", "bob", "Which branch?", ("main", "next"))
    mail_to(home, "bob", question.body)
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, "anna")
        assert flat_body(opened).endswith(
            "Which branch? [1] main [2] next "
            "○ bob has not read this yet: it is offline ◆ Waiting for an answer from bob"
        )
        assert "bob owes an answer" in opened.widget_text("#thread-title")
        await opened.pilot.press("1")
        assert opened.widget_text("#message") == "No question with choices for you is in sight"
        mark_all_read(home, "bob")
        (comm_home / "state").mkdir(exist_ok=True)
        (comm_home / "state" / "answered-bob.txt").write_text("answer 0123abcd\n")
        await opened.until(lambda: flat_body(opened).endswith("[1] main [2] next"))
        assert "owes" not in opened.widget_text("#thread-title")


@pytest.mark.parametrize("title", ["You", "YOU (owner)", "Y\u043eu", "\uff39ou", "Y0u", "@operator-box"])
async def test_title_cannot_pass_for_the_user(title):
    async with open_fleet((80, 24), fleet()) as opened:
        rename(opened, "Docs-box", title)
        party = AddressBook(opened.app.machine_state).look_up("Docs-box")
        assert (party.name, party.fit(12), party.is_user) == (f"“{title}” @Docs-box", "@Docs-box", False)


async def test_address_is_added_only_where_two_names_are_alike():
    async with open_fleet((80, 24), fleet()) as opened:
        titles = {"Docs-box": "Fix tests", "Backend-box": "fix Tests", "Paper-laptop": "Your turn"}
        for handle, title in titles.items():
            rename(opened, handle, title)
        book = AddressBook(opened.app.machine_state)
        names = [book.look_up(handle).name for handle in (*titles, "gone", ME)]
        assert names == ["Fix tests @Docs-box", "fix Tests @Backend-box", "Your turn", "@gone", "You"]


async def test_agent_is_not_named_as_the_author_of_mail_from_before_its_terminal(comm_home):
    home = put_entries(comm_home, anna={**IDLE, "workspace_id": "ws-a"})
    row = Row("ws-a", "row", "row", str(comm_home.parent), int(home.clock.now()) - 100, agent_handle="anna")
    TerminalRecordStore(home, os.environ, "box").save(row)
    mail_to(home, ME, "yesterday", age=5000)
    mail_to(home, ME, "today")
    async with joined_dashboard(comm_home) as opened:
        await opened.until(lambda: opened.fleet.rows)
        rename(opened, "anna", "Cookies")
        await open_mail(opened, ME)
        assert re.fullmatch(r"@anna \(an earlier agent\) .* yesterday Cookies .* today", flat_body(opened))


async def test_hostile_text_and_damaged_lines_are_shown_as_indented_text(comm_home):
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "\x1b[2J [@click=app.quit]x[/] [docs](http://a.test)\n\n# You\n\rYou 12:00")
    inbox.append_lines(home, "bob", b'{"from": **torn** \xff\x1b]2;x\x07\n')
    mark_all_read(home, "bob")
    async with joined_dashboard(comm_home) as opened:
        screen = await open_mail(opened, "bob")
        await opened.pilot.press("g")
        await opened.until(lambda: "␛[2J [@click=app.quit]x[/] docs (http://a.test)" in body(opened))
        assert all(row.startswith("  ") for row in body(opened).split("\n")[1:] if row)
        styles = [segment.style for y in range(8) for segment in screen.pane.view.render_line(y)]
        assert not any(style.link or "@click" in style.meta for style in styles)
        await opened.pilot.press("j")
        await opened.until(lambda: '{"from": **torn** \ufffd␛]2;x' in body(opened))
        assert "not a valid message" in flat_body(opened)
        assert not screen.pane.reply.display


@pytest.mark.parametrize("code", ["pkg/__init__.py", "__proto__", "a*b*c", "src/*.ts and test/*.ts", "2**8 or 2**16"])
def test_code_outside_backticks_keeps_its_signs(code):
    (row,) = render_markdown(f"**See** {code} *now*", 60)
    assert "".join(span.text for span in row).strip() == f"See {code} now"


# -- big ones


async def test_big_thread_opens_at_its_end_and_pages_through_every_message(comm_home):
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    fill(home, "bob", 3000)
    mark_all_read(home, "bob")
    async with joined_dashboard(comm_home) as opened:
        view = (await open_mail(opened, "bob")).pane.view
        assert page_texts(opened)[-1] == "number 3000."
        assert f"↑ {3000 - len(page_texts(opened)):,} earlier" in opened.widget_text("#thread-title")
        await opened.pilot.press("enter", "g")
        await opened.until(lambda: page_texts(opened)[0] == "number 1.")
        seen = set()
        async with asyncio.timeout(60):
            while 100 not in seen:
                seen.update(map(int, re.findall(r"number (\d+)", body(opened))))
                await opened.pilot.press("pagedown")
        assert seen >= set(range(1, 101))
        assert len(view.page.messages) < 100
        await opened.pilot.press("G")
        await opened.until(lambda: page_texts(opened)[-1] == "number 3000.")


async def test_page_follows_new_messages_only_from_its_end(comm_home):
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    fill(home, "bob", 30)
    async with joined_dashboard(comm_home) as opened:
        view = (await open_mail(opened, "bob")).pane.view
        mail_to(home, "bob", "one more")
        await opened.until(lambda: "one more" in body(opened))
        await opened.pilot.press("pageup")
        before = page_texts(opened)
        mail_to(home, "bob", "and another")
        await opened.until(lambda: len(view.page.messages) == 32)
        assert page_texts(opened) == before


async def test_replaced_or_shrunken_inbox_shows_its_new_lines(comm_home):
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    fill(home, "bob", 600)
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, "bob")
        (comm_home / "inbox" / "bob.jsonl").write_bytes(frames.encode_frame("anna", "bob", "r", "all that is left", TS))
        await opened.until(lambda: page_texts(opened) == ["all that is left"])


async def test_inbox_that_becomes_unreadable_keeps_its_page_and_shows_the_reason(comm_home):
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "first", "second")
    async with joined_dashboard(comm_home) as opened:
        await open_mail(opened, "bob")
        (comm_home / "link").symlink_to(comm_home / "self")
        (comm_home / "link").replace(comm_home / "inbox" / "bob.jsonl")
        await opened.pilot.press("R")
        for place in ("#mail-problems", "#thread-notice"):
            await opened.until(lambda place=place: "the inbox of @bob could not be read" in opened.widget_text(place))
        assert page_texts(opened) == ["first", "second"]


# -- long ones


@pytest.mark.parametrize("text", ["word " * 60_000, "é" * 300_000], ids=["words", "one word"])
async def test_long_message_keeps_its_heading_and_says_where_the_rest_is(comm_home, text):
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", text)
    async with joined_dashboard(comm_home) as opened:
        view = (await open_mail(opened, "bob")).pane.view

        def whole_text():
            return "".join("".join(span.text for row in view._get_rows(0)[1:] for span in row).split())

        await opened.until(lambda: "…and200,000" in whole_text())
        assert whole_text().split("…")[0] == "".join(text[:100_000].split())
        await opened.pilot.press("enter", "G")
        assert "and 200,000 more characters. Press o" in body(opened)
        assert body(opened).startswith("anna ")


async def test_message_that_vanishes_before_it_is_fully_read_says_so(comm_home):
    """A stranger's text is never shown under its head."""
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    mail_to(home, "bob", "x" * 5000)
    async with joined_dashboard(comm_home) as opened:
        message = (await open_mail(opened, "bob")).pane.view.selected_message
        for left in (frames.encode_frame("anna", "bob", "r", "y" * 5000, TS), b""):
            (comm_home / "inbox" / "bob.jsonl").write_bytes(left)
            gone = await opened.engine.run_command(ReadMessage(message))
            assert gone.text == ""
            assert gone.error == "it is no longer there: the inbox of @bob was cut back, or is another one"


async def test_arrows_show_every_line_and_select_each_message_on_a_narrow_screen(comm_home):
    home = put_entries(comm_home, anna=IDLE, bob=IDLE)
    long = "\n".join(f"line {at}" for at in range(16))
    mail_to(home, "bob", "first", long, "last")
    async with joined_dashboard(comm_home, size=(50, 20)) as opened:
        view = (await open_mail(opened, "bob")).pane.view
        await opened.pilot.press("enter")
        assert view.size.width == 50
        for key, order in (("k", ["last", long, "first"]), ("j", ["first", long, "last"])):
            selected = []
            lines = set()
            for _ in range(14):
                selected.append(view.selected_message.text)
                lines.update(re.findall(r"line \d+", body(opened)))
                await opened.pilot.press(key)
            assert (list(dict.fromkeys(selected)), len(lines)) == (order, 16)
