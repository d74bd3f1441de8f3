"""How a hub combines its links' answers, in every order, with scripted boxes on real sockets.

See RT2-03 to RT2-08, and Links in docs/reference/socket.md.
"""

import asyncio
import itertools
import json
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.protocol.contract.test_daemon_sentences import MAIL, boxes, home_at, live
from tests.support.control_client import ControlClient, request, request_like_script
from tests.support.in_process_daemon import InProcessDaemon, daemon
from tests.support.polling import eventually

pytestmark = pytest.mark.as_user

WITH_A_LAB = """\
hub = "atlas"
[host.atlas]
daemon = true
frontend = true
[host.lab]
daemon = true
frontend = true
[host.wing]
daemon = true
[host.desk]
frontend = true
"""
NOT_HERE = {"error": "no box knows that handle: far", "code": "not_here"}
STALE = {"error": "no live session holds @far", "code": "no_live_session"}
HELD = {"error": "the inbox lock for @far was held for 2s — nothing was appended", "code": "file_failed"}
OK = {"ok": True}
MAY_BE = {"error": "the daemon on lab did not answer within 1.2s; @far may still be filed", "code": "file_failed"}


class Linked(ControlClient):
    """A box that holds a link: it says what the test has it say."""

    async def offer(self) -> tuple[int, Any]:
        """Return the number and the message of the next offer."""
        found = await self.frame("comm.file", "req")
        return found["id"], found["payload"]

    def answer(self, number: int, payload: object, op: str = "comm.file") -> None:
        body = json.dumps(payload, ensure_ascii=False, separators=(",", ":"))
        self.send(f'{{"v":1,"id":{number},"kind":"res","op":"{op}","payload":{body}}}\n'.encode())


@asynccontextmanager
async def linked(one: InProcessDaemon, *hosts: str) -> AsyncIterator[list[Linked]]:
    async with AsyncExitStack() as stack:
        found = []
        for host in hosts:
            link = await stack.enter_async_context(Linked(one.path))
            await link.send_hello(role="link", name=f"sotd-{host}", host=host)
            found.append(link)
        yield found


def sending(one: InProcessDaemon, **more: object) -> asyncio.Task[Any]:
    return asyncio.create_task(request_like_script(one.path, "comm.file", {**MAIL, "to": "far", **more}))


@pytest.fixture
async def one(comm_home: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[InProcessDaemon]:
    monkeypatch.setenv("SOT_INBOX_LOCK_WAIT_SECS", "600")  # who waits for that, waits too long for the test
    async with daemon(home_at(comm_home, h=live())) as found:
        yield found


@pytest.fixture
async def brief(comm_home: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[InProcessDaemon]:
    """A hub that waits for an offer for 1.2 s."""
    monkeypatch.setenv("SOT_INBOX_LOCK_WAIT_SECS", "0.2")
    async with daemon(home_at(comm_home, h=live())) as found:
        yield found


# -- the offer --------------------------------------------------------------------------------------------------------


async def test_each_link_gets_the_same_forwarded_request_for_a_handle_the_hub_does_not_list(
    one: InProcessDaemon,
) -> None:
    """RT2-03: mail for an unknown handle goes to all links in parallel, as a `comm.file` with `forwarded` set."""
    async with linked(one, "lab", "desk") as links:
        said = sending(one, text="grün\n😀", broadcast=True)
        offers = [await link.offer() for link in links]  # nobody has answered yet
        for _, payload in offers:
            assert payload == {**MAIL, "to": "far", "text": "grün\n😀", "broadcast": True, "forwarded": True}
        assert offers[0][0] != offers[1][0]
        links[0].answer(offers[0][0], NOT_HERE)
        links[1].answer(offers[1][0], OK)
        assert await said == OK
        assert not [line for link in links for line in link.lines[2:]]


async def test_no_link_is_asked_if_the_hub_lists_the_handle_or_the_request_was_forwarded(
    one: InProcessDaemon,
) -> None:
    """RT2-02, RT2-08: links hear neither of the hub's own handles nor of forwarded requests."""
    async with linked(one, "lab") as (lab,):
        assert await request_like_script(one.path, "comm.file", MAIL) == OK
        assert await sending(one, forwarded=True) == NOT_HERE
        assert await lab.ask("ping", {}) == OK
        assert len(lab.lines) == 2, "an offer came"


# -- what the answers come to -----------------------------------------------------------------------------------------


@pytest.mark.parametrize("order", list(itertools.permutations(range(3))))
async def test_one_ok_means_filed_whatever_the_order_of_the_answers(
    one: InProcessDaemon, order: tuple[int, ...]
) -> None:
    """RT2-03: the earliest `ok` wins."""
    async with linked(one, "lab", "desk", "moon") as links:
        said = sending(one)
        numbers = [(await link.offer())[0] for link in links]
        for place in order:
            links[place].answer(numbers[place], (NOT_HERE, STALE, OK)[place])
        assert await said == OK


async def test_hub_waits_for_nobody_else_after_an_ok(one: InProcessDaemon) -> None:
    async with linked(one, "lab", "desk") as (lab, desk):
        said = sending(one)
        await lab.offer()
        desk.answer((await desk.offer())[0], OK)
        assert await said == OK


@pytest.mark.parametrize(("first", "second"), [(STALE, HELD), (HELD, STALE), ({"error": "unknown op: x"}, STALE)])
async def test_without_an_ok_the_first_refusal_other_than_not_here_is_passed_on_verbatim(
    one: InProcessDaemon, first: dict[str, str], second: dict[str, str]
) -> None:
    """RT2-03: without an `ok`, the earliest refusal other than `not_here` is relayed unchanged."""
    async with linked(one, "lab", "desk", "moon") as (lab, desk, moon):
        said = sending(one)
        numbers = [(await link.offer())[0] for link in (lab, desk, moon)]
        lab.answer(numbers[0], NOT_HERE)
        moon.answer(numbers[2], first)
        await moon.ask("ping", {})  # it was heard
        desk.answer(numbers[1], second)
        assert await said == {"code": "file_failed", **first}


async def test_message_may_still_be_filed_if_a_link_does_not_answer_in_time(brief: InProcessDaemon) -> None:
    """RT2-04, RES-08: a link times out one second after the lock wait; the sender learns the mail may yet arrive."""
    async with linked(brief, "desk", "lab") as (desk, lab):
        said = sending(brief)
        desk.answer((await desk.offer())[0], NOT_HERE)
        await lab.offer()
        assert await said == MAY_BE
        assert (f"mail to @far was not filed: {MAY_BE['error']}", False) in brief.log


async def test_refusal_wins_over_a_link_that_does_not_answer(brief: InProcessDaemon) -> None:
    async with linked(brief, "desk", "lab") as (desk, lab):
        said = sending(brief)
        desk.answer((await desk.offer())[0], STALE)
        await lab.offer()
        assert await said == STALE


async def test_answer_says_that_no_machine_knows_the_handle_or_which_are_not_linked(one: InProcessDaemon) -> None:
    """RT2-05: when nobody knows the handle, the refusal lists any boxes that should be linked but are not."""
    assert await sending(one) == NOT_HERE
    boxes(WITH_A_LAB)
    nobody = {"error": "no linked box knows that handle: far; not linked: lab, desk", "code": "not_here"}
    assert await sending(one) == nobody
    async with linked(one, "lab") as (lab,):
        said = sending(one)
        lab.answer((await lab.offer())[0], NOT_HERE)
        assert await said == {**nobody, "error": "no linked box knows that handle: far; not linked: desk"}
        async with linked(one, "Desk") as (desk,):
            said = sending(one)
            for link in (lab, desk):
                link.answer((await link.offer())[0], NOT_HERE)
            assert await said == NOT_HERE
    boxes("hub =")
    assert await sending(one) == NOT_HERE


async def test_machine_that_has_the_handle_files_among_twenty_linked_ones(one: InProcessDaemon) -> None:
    async with linked(one, *(f"box{number}" for number in range(20))) as links:
        said = sending(one)
        numbers = [(await link.offer())[0] for link in links]
        for link, number in zip(links[:-1], numbers[:-1], strict=True):
            link.answer(number, NOT_HERE)
        links[-1].answer(numbers[-1], OK)
        assert await said == OK
        said = sending(one)
        for link in reversed(links):
            link.answer((await link.offer())[0], NOT_HERE)
        assert await said == NOT_HERE


async def test_two_messages_to_one_handle_each_get_their_own_answer(one: InProcessDaemon) -> None:
    async with linked(one, "lab") as (lab,):
        said = {text: sending(one, text=text) for text in ("first", "second")}
        offers = {payload["text"]: number for number, payload in (await lab.offer(), await lab.offer())}
        assert offers["first"] != offers["second"]
        lab.answer(offers["second"], OK)
        assert await said["second"] == OK
        assert not said["first"].done()
        lab.answer(offers["first"], HELD)
        assert await said["first"] == HELD


# -- what is no answer ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("garbage", ["yes", None, [], {}, {"ok": 1}, {"ok": "true"}, {"filed": True}, {"ok": False}])
async def test_answer_that_is_neither_ok_nor_a_refusal_never_counts_as_filed(
    brief: InProcessDaemon, garbage: object
) -> None:
    async with linked(brief, "lab") as (lab,):
        said = sending(brief)
        lab.answer((await lab.offer())[0], garbage)
        assert await said == MAY_BE


async def test_answer_with_another_op_number_or_link_is_ignored(one: InProcessDaemon) -> None:
    async with linked(one, "lab", "desk") as (lab, desk):
        said = sending(one)
        numbers = [(await link.offer())[0] for link in (lab, desk)]
        lab.answer(numbers[0], OK, op="ping")
        lab.answer(numbers[1], OK)
        lab.answer(10_000, OK)
        desk.answer(numbers[0], OK)
        async with ControlClient(one.path) as other:
            await other.send_hello()
            other.send(f'{{"v":1,"id":{numbers[0]},"kind":"res","op":"comm.file","payload":{{"ok":true}}}}\n'.encode())
            assert await other.ask("ping", {}) == OK
        for link in (lab, desk):
            assert await link.ask("ping", {}) == OK  # what it said before was heard
        assert not said.done()
        desk.answer(numbers[1], NOT_HERE)
        desk.answer(numbers[1], OK)  # it has answered; both come in one burst
        assert await desk.ask("ping", {}) == OK
        lab.answer(numbers[0], NOT_HERE)
        assert await said == NOT_HERE


async def test_late_answer_is_dropped_and_does_not_affect_the_next_offer(
    brief: InProcessDaemon,
) -> None:
    async with linked(brief, "lab") as (lab,):
        said = sending(brief)
        late, _ = await lab.offer()
        assert await said == MAY_BE
        said = sending(brief)
        number, _ = await lab.offer()
        lab.answer(late, OK)
        assert await lab.ask("ping", {}) == OK
        assert not said.done()
        lab.answer(number, STALE)
        assert await said == STALE


async def test_link_lost_during_an_offer_gives_may_still_be_filed_at_once(one: InProcessDaemon) -> None:
    async with linked(one, "lab", "desk") as (lab, desk):
        said = sending(one)
        await lab.offer()
        desk.answer((await desk.offer())[0], NOT_HERE)
        lab.writer.transport.abort()
        words = "the daemon on lab did not answer within 601s; @far may still be filed"
        assert await said == {"error": words, "code": "file_failed"}
        await eventually(lambda: ("the box lab is not linked any more", False) in one.log)
        said = sending(one)
        desk.answer((await desk.offer())[0], NOT_HERE)
        assert await said == NOT_HERE


async def test_invalid_frame_during_an_offer_gives_may_still_be_filed_at_once(
    one: InProcessDaemon,
) -> None:
    async with linked(one, "lab") as (lab,):
        said = sending(one)
        await lab.offer()
        lab.send(b"what?\n")
        assert (await said)["error"].endswith("; @far may still be filed")


@pytest.mark.slow
async def test_link_lost_before_any_of_an_offer_was_sent_counts_as_not_linked(
    one: InProcessDaemon,
) -> None:
    """What never left this box is filed nowhere, and its sender is not told that it may be."""
    boxes(WITH_A_LAB.replace("[host.desk]\nfrontend = true\n", ""))
    async with linked(one, "lab") as (lab,):
        lab.reader._transport.pause_reading()  # type: ignore[attr-defined]  # a box whose daemon stands still
        sent = [sending(one, text="x" * 900_000) for _ in range(3)]
        hub = one.server._hub
        await eventually(lambda: len(hub._pending_offers) == 3)
        lab.writer.transport.abort()
        said = sorted([(await one_said)["error"] for one_said in sent])
        assert said == [
            "no linked box knows that handle: far; not linked: lab",
            "no linked box knows that handle: far; not linked: lab",
            "the daemon on lab did not answer within 601s; @far may still be filed",
        ]


async def test_only_the_newest_link_of_a_machine_is_asked(one: InProcessDaemon) -> None:
    async with linked(one, "lab", "desk") as (older, desk):
        said = sending(one)
        await older.offer()
        desk.answer((await desk.offer())[0], NOT_HERE)
        async with linked(one, "LAB") as (newer,):
            assert (await said)["error"].endswith("; @far may still be filed")
            assert await older.read_to_eof() == b""
            said = sending(one)
            newer.answer((await newer.offer())[0], OK)
            assert await said == OK
            await eventually(
                lambda: [words for words, _ in one.log if "a newer link of its box took its place" in words]
            )
            assert ("the box lab is not linked any more", False) not in one.log


async def test_offer_that_would_no_longer_fit_a_frame_is_refused_and_not_sent(one: InProcessDaemon) -> None:
    empty = len(request("comm.file", {**MAIL, "to": "far", "text": ""})) - 1
    text = "x" * ((1 << 20) - empty)
    async with linked(one, "lab") as (lab,):
        said = await sending(one, text=text)
        assert said["code"] == "file_failed"
        assert said["error"].endswith("bytes; cap is 1048576")
        assert await lab.ask("ping", {}) == OK
        assert len(lab.lines) == 2


# -- how the links stand ----------------------------------------------------------------------------------------------


async def test_links_query_says_who_is_linked_and_who_should_be(one: InProcessDaemon) -> None:
    boxes(WITH_A_LAB)
    assert (await request_like_script(one.path, "version.query", {}))["links"] == {
        "hub": "",
        "up": False,
        "since_s": 0,
        "why": "",
        "next_try_s": 0,
        "linked": [],
        "missing": ["lab", "desk"],
    }
    async with linked(one, "lab", "moon\x1b"):
        said = (await request_like_script(one.path, "version.query", {}))["links"]
        assert (said["linked"], said["missing"]) == (["lab", "moon␛"], ["desk"])
        assert ("the box lab is linked", True) in one.log


async def test_link_that_pings_and_then_goes_silent_is_no_longer_linked(
    one: InProcessDaemon, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Only a link that has pinged is dropped for silence (docs/reference/socket.md)."""
    monkeypatch.setattr("sot_tui.engine.control_socket.server.SILENCE_SECS", 0.3)
    async with linked(one, "quiet", "lab") as (quiet, lab):
        assert await lab.ask("ping", {}) == OK
        assert await lab.read_to_eof() == b""
        await eventually(lambda: one.server._hub.list_connected_host_names() == ("quiet",))
        assert await quiet.ask("accounts.list", {})
