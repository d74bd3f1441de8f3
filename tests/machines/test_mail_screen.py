"""The messages screen over two machines, each with a real engine."""

import asyncio
import math
import os
from copy import replace
from pathlib import Path
from time import monotonic

import pytest

from sot_tui.comm.threads import ThreadId, ThreadKind
from sot_tui.engine.client import ListThreads, ReadThread, ThreadStart
from sot_tui.screens.mail import engine_calls, shown, threads
from sot_tui.screens.terminals.question import READ_SECS
from tests.machines.mail_helpers import (
    QUESTION,
    deliver,
    list_page,
    list_previews,
    open_messages,
    reply,
    select,
    wait_for_machine,
    wait_for_unread,
)
from tests.machines.test_one_list import dashboard
from tests.support.screens.mail_fixtures import IDLE, ME, body, read_inbox
from tests.support.screens.real_engine import put_entries

pytestmark = pytest.mark.e2e
ME_THERE = "operator-atlas"


@pytest.fixture(autouse=True)
def _read_only_on_a_key(monkeypatch):
    monkeypatch.setattr(shown, "DWELL_SECS", math.inf)


@pytest.fixture
def far(atlas, comm_home):
    """Return the message folder of atlas, which has the agent `api`. This machine has `web`."""
    atlas.start()
    atlas.run("join", "--name", "api")
    put_entries(comm_home, web=IDLE)
    return atlas.folder / "comm"


async def test_first_answer_joins_the_selected_conversation_which_outlasts_an_outage(comm_home, atlas, far):
    deliver(far, "web", "api", {"ping": 1})
    async with dashboard(comm_home) as opened:
        await wait_for_machine(opened)
        screen = await open_messages(opened)
        key = screen.thread_list.selected_key
        deliver(comm_home, "api", "web", {"pong": 2})
        await opened.until(lambda: list_page(opened) == ["ping", "pong"], "both halves")
        assert screen.thread_list.line_keys == (key,)

        atlas.disconnect()
        await opened.until(lambda: "atlas" in opened.widget_text("#mail-problems"), "the list's warning")
        await opened.until(lambda: "atlas" in opened.widget_text("#thread-notice"), "the page's warning")
        assert list_page(opened) == ["ping", "pong"]
        deliver(far, "web", "api", {"thanks": 3})
        atlas.reconnect()
        await opened.until(lambda: list_page(opened) == ["ping", "pong", "thanks"], "what came meanwhile")
        await opened.until(lambda: "not connected" not in opened.screen_text(), "no warning")


@pytest.mark.stress
async def test_message_to_an_agent_that_has_left_is_traced_to_its_machine(comm_home, far):
    deliver(comm_home, "gone", "web", {"ping": 1})
    deliver(far, "web", "gone", {"pong": 2})
    async with dashboard(comm_home) as opened:
        await wait_for_machine(opened)
        screen = await open_messages(opened)
        await opened.until(lambda: len(list_page(opened)) == 2, "both halves")
        holders = [screen.pane.entry.find_holder(message).name for message in screen.pane.view.page.messages]
        assert holders == ["", "atlas"]


async def test_namesakes_stay_apart_even_with_identical_messages_and_get_their_own_replies(comm_home, far):
    put_entries(far, web={"host": "atlas"})
    for folder in (comm_home, far):
        deliver(folder, "web", "api", {"ready": 1})
    deliver(comm_home, "api", ME, {"from here": 2})
    deliver(far, "api", ME_THERE, {"from there": 3})
    async with dashboard(comm_home, api=IDLE) as opened:
        await wait_for_machine(opened)
        await open_messages(opened)
        assert list_previews(opened) == ["from here", "from there", "ready", "ready"]
        await wait_for_unread(opened, 2)
        await select(opened, "from there")
        await reply(opened, "ok")
        await opened.until(lambda: list_page(opened) == ["from there", "ok"], "the reply")
        await wait_for_unread(opened, 1)
        assert [line["from"] for line in read_inbox(far, "api")] == ["web", ME_THERE]
        assert len(read_inbox(comm_home, "api")) == 1


async def test_shared_folder_lists_everything_once_and_marks_mail_through_its_owner(comm_home, atlas):
    put_entries(comm_home, web=IDLE, api={"host": "atlas"})
    atlas.set_login(SOT_COMM_HOME=str(comm_home))
    await asyncio.to_thread(atlas.start)
    deliver(comm_home, "web", "api", {"ping": 1})
    deliver(comm_home, "api", ME_THERE, {"for you": 2})
    for inbox in ("api", ME, ME_THERE):
        deliver(comm_home, "web", inbox, {"to everybody": 3}, to="")
    async with dashboard(comm_home) as opened:
        there = await wait_for_machine(opened)
        await opened.until(lambda: ME in there.fleet.mail and ME_THERE in opened.fleet.mail, "one registry")
        await open_messages(opened)
        assert list_previews(opened) == ["for you", "ping", "to everybody"]
        await wait_for_unread(opened, 1)
        await select(opened, "for you")
        await opened.pilot.press("enter")
        await wait_for_unread(opened, 0)

        atlas.disconnect()
        await opened.until(lambda: there.outage, "the outage")
        deliver(comm_home, "api", "web", {"pong": 4})
        await select(opened, "pong")
        assert list_previews(opened) == ["for you", "pong", "to everybody"]
        assert list_page(opened) == ["ping", "pong"]


@pytest.mark.as_user
async def test_window_on_one_machine_shows_counts_and_answers_only_its_mail(comm_home, far):
    deliver(comm_home, "web", ME, {"from here": 1})
    deliver(far, "api", ME_THERE, {"from there": 2, QUESTION: 3})
    async with dashboard(comm_home, only="atlas") as opened:
        await wait_for_machine(opened)
        screen = await open_messages(opened)
        assert list_previews(opened) == ["Which branch?"]
        await wait_for_unread(opened, 1)
        await opened.until(lambda: screen.pane.question, "the question")
        readable_at = screen.pane.question_shown_at + READ_SECS
        await opened.until(lambda: monotonic() - opened.app.dashboard.screen_lag > readable_at, "time to read it")
        await opened.pilot.press("2")
        await opened.until(lambda: read_inbox(far, "api"), "the answer")
        assert read_inbox(far, "api")[0]["msg"].startswith("[answer 0123abcd 2] next")
        await wait_for_unread(opened, 0)


async def test_reply_to_the_far_side_of_an_exchange_goes_through_the_hub(comm_home, atlas):
    hosts = 'hub = "atlas"\n[host.atlas]\ndaemon = true\n[host.box]\ndaemon = true\nfrontend = true\n'
    for environ in (os.environ, atlas.env):
        path = Path(environ["XDG_CONFIG_HOME"], "sot/hosts.toml")
        path.parent.mkdir(parents=True, exist_ok=True)
        await asyncio.to_thread(path.write_text, hosts)
    await asyncio.to_thread(atlas.start)
    far = atlas.folder / "comm"
    put_entries(far, api={"host": "atlas"})
    put_entries(comm_home, web=IDLE)
    deliver(far, "web", "api", {"ping": 1})
    deliver(comm_home, "api", "web", {"pong": 2})
    async with dashboard(comm_home) as opened:
        await wait_for_machine(opened)
        screen = await open_messages(opened)
        await opened.until(lambda: "pong" in body(opened), "the page")
        await reply(opened, "stop")
        await opened.until(lambda: ME in screen.pane.entry.thread.parties if screen.pane.entry else False, "yours")
        deliver(comm_home, "api", ME, {"stopped": 90_000})
        await opened.until(lambda: [text.split()[-1] for text in list_page(opened)] == ["stop", "stopped"], "both")
        assert [line["from"] for line in read_inbox(far, "api")] == ["web", ME]


async def test_found_message_is_listed_once_and_shown_with_the_other_half(comm_home, far, other_machines):
    twin = other_machines.add("twin")
    twin.set_login(SOT_COMM_HOME=str(comm_home))
    deliver(far, "web", "api", {"ping": 1})
    deliver(comm_home, "api", "web", {"pong": 2})
    async with dashboard(comm_home) as opened:
        await wait_for_machine(opened)
        await wait_for_machine(opened, "twin")
        await opened.until(lambda: "operator-twin" in opened.fleet.mail, "one registry")
        screen = await open_messages(opened)
        await opened.pilot.press("slash", *"pong")
        await opened.until(lambda: screen.listing.terms == ("pong",) and not screen.listing.pending, "the search")
        assert list_previews(opened) == ["pong"]
        await opened.until(lambda: list_page(opened) == ["ping", "pong"], "both halves")


HALVES = {
    "alternating": (range(0, 60, 2), range(1, 60, 2)),
    "lopsided": (range(60), [0, 30, 70]),
    "one-after-the-other": (range(30, 60), range(30)),
    "same-seconds": (range(30), range(30)),
    "one-second": ([5] * 30, [5] * 30),
    "far-future": ([*range(15), "2999-01-01T00:00:00Z", *range(15, 30)], range(30)),
    "bad-timestamp": ([*range(15), "never", *range(15, 30)], range(30)),
}


async def page_through(entry, start):
    """Page from one end to the other, and return the texts by their position in the thread."""
    texts = {}
    around = None
    while True:
        page = await threads.read_page(entry, ReadThread(entry.thread, around, start, reach=4))
        known = len(texts)
        for position, message in enumerate(page.messages, page.earlier):
            assert texts.setdefault(position, message.text) == message.text, entry.thread
        assert len(texts) > known, entry.thread
        if len(texts) == page.earlier + len(page.messages) + page.later:
            return [texts[position] for position in range(len(texts))]
        around = page.messages[-2 if start is ThreadStart.FIRST else 1]


async def test_paging_in_either_direction_gives_each_message_of_both_halves_one_place(comm_home, far):
    for name, (here, there) in HALVES.items():
        deliver(comm_home, name, "web", {f"here {number}": at for number, at in enumerate(here)})
        deliver(far, "web", name, {f"there {number}": at for number, at in enumerate(there)})
    async with dashboard(comm_home) as opened:
        await wait_for_machine(opened)
        screen = await open_messages(opened)
        assert len(screen.listing.entries) == len(HALVES)
        for entry in screen.listing.entries:
            texts = await page_through(entry, ThreadStart.FIRST)
            assert await page_through(entry, ThreadStart.LAST) == texts
            for side, times in zip(("here", "there"), HALVES[entry.thread.parties[0]], strict=True):
                assert [text for text in texts if text.startswith(side)] == [f"{side} {n}" for n in range(len(times))]


@pytest.mark.stress
async def test_long_conversation_in_two_halves_opens_at_the_first_new_message(comm_home, far):
    deliver(far, "web", ME_THERE, {f"report {number}.": 2 * number + 200 for number in range(100)})
    deliver(comm_home, ME_THERE, "web", {f"order {number}.": 2 * number + 1 for number in range(200)})
    async with dashboard(comm_home) as opened:
        await wait_for_machine(opened)
        await open_messages(opened)
        await opened.until(lambda: "report 0." in body(opened) and "order 100." in body(opened), "the first new one")
        await wait_for_unread(opened, 100)


async def test_malformed_replies_are_reported_and_leave_the_other_machines_mail(comm_home, far, monkeypatch):
    deliver(comm_home, "web", ME, {"from here": 1})
    deliver(far, "api", ME_THERE, {"early": "0001-01-01T00:00:00Z", "late": "9999-12-31T23:59:59Z"})
    async with dashboard(comm_home) as opened:
        there = await wait_for_machine(opened)
        run_command = there.client.run_command
        listed = await run_command(ListThreads())
        (summary,) = listed.threads
        page = await run_command(ReadThread(summary.thread))
        replies = {}

        async def tamper(command):
            return replies.get(type(command)) or await run_command(command)

        monkeypatch.setattr(there.client, "run_command", tamper)
        for change in ({"earlier": -1}, {"later": -1}, {"messages": page.messages * 2}):
            replies[ReadThread] = replace(page, **change)
            assert "not understood" in (await engine_calls.read_thread(there, ReadThread(summary.thread))).error
        ids = [ThreadId(kind, parties) for parties in (("a", "b", "c"), ()) for kind in ThreadKind]
        for change in ({"unread": -1}, *({"thread": thread} for thread in ids)):
            replies[ListThreads] = replace(listed, threads=(replace(summary, **change),))
            assert "not understood" in (await engine_calls.list_threads(there, ListThreads())).error
        screen = await open_messages(opened)
        assert "not understood" in opened.widget_text("#mail-problems")
        assert list_previews(opened) == ["from here"]

        replies.clear()
        screen.action_reload()
        await select(opened, "late")
        assert list_page(opened) == ["early", "late"]
