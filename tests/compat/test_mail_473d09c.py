"""Mail works between today's dashboard and a daemon of 0.6, which knows no threads, and the other way round."""

import math
import shlex
from dataclasses import replace

import pytest

from sot_tui.comm.threads import identify_thread
from sot_tui.engine.client import ENGINE_TOO_OLD, ListThreads, ReadInbox, ReadThread, SearchMail, ThreadStart
from sot_tui.screens.mail import engine_calls, old_engines, shown
from tests.compat.release import install
from tests.machines.mail_helpers import (
    QUESTION,
    deliver,
    list_page,
    open_messages,
    reply,
    select,
    wait_for_machine,
    wait_for_unread,
)
from tests.machines.test_one_list import dashboard
from tests.support.isolation import SYSTEM_PATH
from tests.support.polling import until
from tests.support.screens.mail_fixtures import IDLE, ME, read_inbox
from tests.support.screens.real_engine import put_entries

pytestmark = pytest.mark.e2e
ME_THERE = "operator-atlas"


@pytest.fixture(scope="module")
def commands_473d09c(tmp_path_factory):
    return install("473d09c", tmp_path_factory.mktemp("473d09c"))


@pytest.fixture
def far(other_machines, commands_473d09c, monkeypatch):
    """Return the message folder of a machine with the release. The first connection starts its daemon."""
    monkeypatch.setattr(shown, "DWELL_SECS", math.inf)
    atlas = other_machines.add("atlas")
    atlas.set_login(PATH=f"{commands_473d09c}:{SYSTEM_PATH}")
    put_entries(atlas.folder / "comm", api={"host": "atlas"}, web={"host": "atlas"})
    return atlas.folder / "comm"


async def wait_for_old_machine(opened):
    there = await wait_for_machine(opened)
    await opened.until(lambda: there.fleet.mail.keys() == there.fleet.registry_entries.keys(), "the counts")
    assert (await there.client.run_command(ListThreads())).code == ENGINE_TOO_OLD
    return there


async def test_old_server_gives_the_same_threads_as_a_new_engine(comm_home, far):
    put_entries(comm_home, api=IDLE, web=IDLE)
    for folder, user in ((comm_home, ME), (far, ME_THERE)):
        (folder / "inbox/web.jsonl").write_text("damaged\n")
        deliver(folder, "api", user, {"hello": 1, QUESTION: 3})
        deliver(folder, user, "api", {"hi": 2})
        deliver(folder, "gone", user, {QUESTION.replace("0123", "4567"): 4})
        deliver(folder, "web", "gone", {f"ping {number}": 10 + number for number in range(9)})
        deliver(folder, "gone", "web", {f"pong {number}": 10 + number for number in range(9)})
        for inbox in ("api", user):
            deliver(folder, "web", inbox, {"to everybody": 30}, to="")

    async def describe(machine, command):
        listed = await engine_calls.list_threads(machine, command)
        facts = [listed.left_out, listed.notes, listed.error]
        for summary in listed.threads:
            facts.append((summary.latest.preview, summary.unread, summary.has_unshown))
            for start in ThreadStart:
                page = await engine_calls.read_thread(machine, ReadThread(summary.thread, start=start, reach=2))
                facts.append((replace(page, messages=()), [(line.text, line.opened) for line in page.messages]))
        return facts

    async with dashboard(comm_home) as opened:
        there = await wait_for_old_machine(opened)
        assert len((await engine_calls.list_threads(there, ListThreads())).threads) == 5
        for command in (ListThreads(), ListThreads("api"), ListThreads("web", limit=1)):
            assert await describe(there, command) == await describe(opened.app.machine_state, command)


@pytest.mark.stress
async def test_count_of_an_old_server_goes_down_only_by_what_is_read_however_old_that_is(comm_home, far):
    deliver(far, "api", ME_THERE, {"long ago": 0})
    deliver(far, "web", ME_THERE, {f"report {number}": number for number in range(1, 601)}, to="")
    deliver(far, "web", ME_THERE, {"one": 700, "two": 701})
    async with dashboard(comm_home) as opened:
        await wait_for_old_machine(opened)
        await open_messages(opened)
        await wait_for_unread(opened, 3)
        await select(opened, "two")
        await opened.pilot.press("enter")
        await wait_for_unread(opened, 1)
        await opened.pilot.press("escape")
        await select(opened, "long ago")
        await reply(opened, "ok")
        await wait_for_unread(opened, 0)
        await opened.until(lambda: list_page(opened) == ["long ago", "ok"], "the reply")


async def test_old_server_is_asked_only_for_what_has_changed_and_its_limits_are_stated(comm_home, far, monkeypatch):
    deliver(far, "web", "api", {f"report {number}.": number for number in range(600)})
    thread = identify_thread("web", "api")
    async with dashboard(comm_home) as opened:
        there = await wait_for_old_machine(opened)
        assert (await engine_calls.list_threads(there, ListThreads())).notes == (old_engines.ONLY_RECENT,)
        run_command = there.client.run_command
        (hit,) = (await run_command(SearchMail(("report 7.",)))).messages
        fetches = []

        async def record(command):
            if isinstance(command, ReadInbox | SearchMail):
                fetches.append(command)
            return await run_command(command)

        monkeypatch.setattr(there.client, "run_command", record)
        await engine_calls.list_threads(there, ListThreads("web"))
        page = await engine_calls.read_thread(there, ReadThread(thread, hit))
        assert (page.messages[0].text, page.notes, fetches) == ("report 7.", (old_engines.ONLY_RECENT,), [])

        deliver(far, "api", "web", {"thanks": 700})
        await opened.until(lambda: there.fleet.get_mail("web").total, "the count")
        page = await engine_calls.read_thread(there, ReadThread(thread))
        assert (page.messages[-1].text, fetches) == ("thanks", [ReadInbox("web")])


@pytest.mark.stress
async def test_inbox_beyond_the_first_search_of_an_old_server_is_fetched_when_it_is_wanted(comm_home, far):
    handles = {f"gone-{number}" for number in range(257)}
    for handle in handles:
        deliver(far, "api", handle, {"hello": 1})
    async with dashboard(comm_home) as opened:
        there = await wait_for_old_machine(opened)
        listed = await engine_calls.list_threads(there, ListThreads())
        assert listed.notes == (old_engines.ONLY_RECENT,)
        skipped = min(handles - {summary.latest.inbox for summary in listed.threads})
        (summary,) = (await engine_calls.list_threads(there, ListThreads(skipped))).threads
        assert summary.latest.inbox == skipped


async def test_unreadable_inbox_of_an_old_server_is_named_and_tried_again(comm_home, far):
    inbox = far / "inbox/gone.jsonl"
    inbox.symlink_to(inbox)
    async with dashboard(comm_home) as opened:
        there = await wait_for_old_machine(opened)
        (note,) = (await engine_calls.list_threads(there, ListThreads())).notes
        assert "@gone could not be read" in note
        inbox.unlink()
        deliver(far, "api", "gone", {"hello": 1})
        listed = await engine_calls.list_threads(there, ListThreads())
        assert ([summary.latest.text for summary in listed.threads], listed.notes) == (["hello"], ())


@pytest.mark.as_user
@pytest.mark.parametrize("released_side", ["host", "dashboard", pytest.param("neither", marks=pytest.mark.stress)])
def test_mail_is_read_and_answered_in_a_second_window(machine, comm_home, commands_473d09c, released_side):
    """The first window hosts the engine, because an old daemon on this machine would be replaced."""

    def open_window(side):
        commands = commands_473d09c if side == released_side else machine.commands
        opened = machine.start_in_tmux(shlex.quote(f"{commands}/sot-tui"))
        opened.wait_for_text("1 message")
        return opened

    put_entries(comm_home, web=IDLE)
    deliver(comm_home, "web", ME, {"hello\n\nsecond paragraph": 1})
    host = open_window("host")
    until(lambda: machine.ask("ping"))
    window = open_window("dashboard")
    row = {"label": "", "root": str(machine.project), "agent": "none", "command": ["cat"]}
    created = machine.run_engine_command("create_row", **row)
    assert created["good"], created
    window.wait_for_text("Api")
    window.type("m")
    window.wait_for_text("second paragraph")
    window.type("r")
    window.wait_for_text("> hello" if released_side == "dashboard" else "^s send")
    window.type("thanks")
    window.wait_for_text("thanks")
    window.type("\x13")
    assert until(lambda: read_inbox(comm_home, "web"), window.text)[0]["msg"].endswith("thanks")
    until(lambda: "1 message" not in host.text(), host.text)
    knows_threads = "outcome" in machine.ask("tui.do", command="list_threads", fields={})
    assert knows_threads == (released_side != "host")
