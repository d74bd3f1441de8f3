"""The pane names the selected agent's last exchange, and the key line offers unread mail."""

import asyncio

import pytest

from sot_tui.agents.sessions.session import Session
from sot_tui.engine.client import ListThreads, MessageKind
from tests.answers.screens.test_requests import ASKED
from tests.support.screens.fleets import NOW, inbox_message, unread_summary
from tests.support.screens.mail_fixtures import IDLE, ME, body, mail_to, mark_all_read
from tests.support.screens.real_engine import joined_dashboard, put_entries
from tests.support.screens.scenes import Scene, open_scene, press

SIZES = pytest.mark.parametrize(
    "size",
    [(80, 24), pytest.param((120, 40), marks=pytest.mark.stress), pytest.param((200, 60), marks=pytest.mark.stress)],
    ids=str,
)
TO_API = inbox_message(1, "docs-box", "Which port?", 540, inbox="api-box")


def deliver(scene, *messages):
    scene.messages = messages
    unread = sum(message.inbox == ME and not message.opened for message in messages)
    changed = {ME: unread_summary(unread), "api-box": unread_summary(0).replace(total=len(messages))}
    scene.show(scene.fleet.replace(mail={**scene.fleet.mail, **changed}))
    return scene


async def see(opened, text):
    await opened.until(lambda: text in opened.screen_text(), text)


async def wait_for_threads(opened):
    pane = opened.nav.pane
    await opened.until(lambda: pane._last_exchange and pane._last_exchange._listing.entries)


@SIZES
async def test_line_follows_received_and_sent_mail_and_the_key_opens_it(comm_home, size):
    home = put_entries(comm_home, anna=IDLE, bob=IDLE, carl=IDLE)
    mail_to(home, "anna", "Which port?", sender="bob", age=7300)
    mark_all_read(home, "anna")
    async with joined_dashboard(comm_home, size) as opened:
        opened.nav.select("anna")
        await see(opened, "From bob: Which port? · 2h · m read")
        mail_to(home, "bob", "Between others", sender="carl")
        mail_to(home, "anna", "To everybody", sender="carl", to="")
        mail_to(home, "carl", "> Which port?\n\nUse 8080", sender="anna", age=3700)
        await see(opened, "To carl: Use 8080 · 1h · m read")
        await opened.pilot.press("m")
        await opened.until(lambda: "Use 8080" in body(opened))
    assert not (comm_home / "read" / "carl.cursor").exists()


@pytest.mark.parametrize(
    ("sender", "line"),
    [("docs-box", "From Claude Code in docs: Which port? · 9m"), ("api-box", "To you: Look · 15m · m read")],
)
async def test_line_names_the_key_only_if_the_users_unread_mail_is_this_exchange(sender, line):
    scene = deliver(Scene({"api": "* Busy", "docs": "o"}), inbox_message(1, sender, "Look", 900), TO_API)
    async with open_scene(scene) as opened:
        opened.nav.select("api-box")
        await opened.until(lambda: opened.widget_text("#exchange") == line, line)
        await press(opened, "m")
        await opened.until(lambda: "Look" in body(opened))


async def test_own_broadcast_is_named_as_one():
    broadcast = inbox_message(1, "api-box", "CI is down", 60, inbox="docs-box", kind=MessageKind.BROADCAST)
    async with open_scene(deliver(Scene({"api": "* Busy"}), broadcast)) as opened:
        await see(opened, "To all: CI is down")


@pytest.mark.parametrize("has_terminal", [True, False])
async def test_mail_of_an_earlier_agent_at_the_address_is_left_out(has_terminal):
    scene = Scene({"api": "o"})
    age = 300 if has_terminal else 90_000  # the second is when every sample agent has joined
    rows = {"api": scene.fleet.rows["api"].replace(created_at=NOW - age + 0.5)} if has_terminal else {}
    scene.show(scene.fleet.replace(rows=rows))
    earlier = inbox_message(1, "docs-box", "For the last one", age + 1, inbox="api-box")
    async with open_scene(deliver(scene, earlier)) as opened:
        opened.nav.select("api-box")
        await wait_for_threads(opened)
        assert "For the last one" not in opened.screen_text()
        deliver(scene, earlier, inbox_message(2, "docs-box", "Welcome", age, inbox="api-box"))
        await see(opened, "Welcome")


async def test_slow_engine_gets_one_request_at_a_time_and_no_other_agents_mail_is_shown():
    scene = deliver(Scene({"api": "* Busy", "docs": "o", "web": "o"}), TO_API)
    list_threads = scene.answers[ListThreads]
    may_answer = asyncio.Event()
    asked = []

    async def answer_late(command):
        asked.append(command.party)
        await may_answer.wait()
        return await list_threads(command)

    async with open_scene(scene) as opened:
        await see(opened, "From Claude Code in docs: Which port?")
        scene.answers[ListThreads] = answer_late
        for address in ("web-box", "api-box", "docs-box"):
            opened.nav.select(address)
            await press(opened)
            assert "Which port?" not in opened.screen_text()
        may_answer.set()
        await see(opened, "To Claude Code in api: Which port?")
        assert asked == ["web-box", "docs-box"]


@SIZES
async def test_line_resizes_no_agent_and_names_no_key_while_the_user_types(size):
    scene = deliver(Scene({"api": "* Busy"}), TO_API)
    viewer = scene.viewers["api"]
    async with open_scene(scene, size) as opened:
        pane = opened.nav.pane
        await see(opened, "Which port?")
        assert not viewer.sized_by
        await press(opened, "enter")
        await opened.until(lambda: viewer.sized_by and "m read" not in opened.screen_text())
        assert pane.view.size.height == viewer.terminal.snapshot(0.0).lines
        await press(opened, "f12")
        await see(opened, "Which port?")


@pytest.mark.parametrize(
    "is_reported", [True, pytest.param(False, marks=pytest.mark.stress)], ids=["request", "dialog"]
)
async def test_line_gives_its_row_to_a_question_that_needs_it(is_reported):
    has_line = set()
    for length in range(8, 13) if is_reported else range(3, 9):
        command = "\n   ".join(f"make step{number}" for number in range(length))
        scene = Scene({"api": f"? {command}"})
        if is_reported:
            request = ASKED.replace(lines=tuple(command.split("\n")))
            session = Session("claude", "s", "/src/api", row="api")
            scene.show(scene.fleet.replace(sessions={"row:api": session}, requests={request.id: request}))
        async with open_scene(scene, (80, 24)) as opened:
            pane = opened.nav.pane
            await opened.until(lambda pane=pane: pane.shown_question.question and pane.request_view.is_laid_out)
            assert pane.shown_question.is_reported == is_reported
            steps = opened.screen_text().count("make step")
            was_whole = pane.shown_question.fully_visible
            deliver(scene, TO_API)
            await wait_for_threads(opened)
            assert opened.screen_text().count("make step") == steps
            assert pane.shown_question.fully_visible == was_whole
            has_line.add("Which port?" in opened.screen_text())
    assert has_line == {True, False}


async def test_long_hostile_text_is_inert_and_leaves_room_for_the_age_and_key():
    text = "\x1b[2J[b]日本" * 40
    scene = deliver(Scene({"api": "* Busy"}), inbox_message(1, text, text, 540, inbox="api-box"))
    async with open_scene(scene) as opened:
        await see(opened, "… · 9m · m read")
        assert ": ␛[2J[b]" in opened.widget_text("#exchange")
        assert "\x1b" not in opened.screen_text()


@pytest.mark.parametrize(
    ("activity", "keys"),
    [
        ("? make", ""),
        pytest.param("+ Done", "", marks=pytest.mark.stress),
        pytest.param("x", "", marks=pytest.mark.stress),
        ("* Busy", "plus"),
    ],
)
async def test_key_line_offers_unread_mail_at_80_columns(activity, keys):
    async with open_scene({"api": activity, "docs": "? make"}, (80, 24)) as opened:
        opened.nav.select("api-box")
        await press(opened, *keys.split())
        assert "m messages" not in opened.widget_text("#keys")
        deliver(opened.engine, inbox_message(1, "docs-box", "Look", 5))
        await opened.until(lambda: "m messages" in opened.widget_text("#keys"))
