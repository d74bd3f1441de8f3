"""The client of a terminal process never takes silence, an error or a malformed reply for success."""

import asyncio
import json
import os
import socket
from types import SimpleNamespace

import pytest

from sot_tui.base import peers
from sot_tui.engine.terminals.capsule import capsule_client
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleClient, CapsuleUnreachable, CapsuleVersionMismatch
from sot_tui.engine.terminals.capsule.write_results import WriteRefused, Written

pytestmark = [pytest.mark.guard, pytest.mark.shorten(capsule_client, PASTE_CHARS=2, PASTE_PAUSE_SECS=0)]


class Peer:
    """Both streams of a connection. It answers each request with the next reply: fields, raw bytes or nothing."""

    def __init__(self, *replies):
        self.replies = list(replies)
        self.requests = []
        self.reader = asyncio.StreamReader()
        self.transport = SimpleNamespace(get_write_buffer_size=int)

    def write(self, line):
        self.requests.append(request := json.loads(line))
        reply = self.replies.pop(0) if self.replies else {}
        if isinstance(reply, dict):
            self.reader.feed_data(json.dumps({"id": request["id"], **reply}).encode() + b"\n")
        elif reply is not None:
            self.reader.feed_data(reply)
            self.reader.feed_eof()

    def get_extra_info(self, _name):
        return self.socket

    def close(self):
        self.is_closed = True

    async def wait_closed(self):
        pass


@pytest.fixture
async def connect():
    clients = []

    def connect(*replies, timeout=60):
        peer = Peer(*replies)
        clients.append(CapsuleClient(peer.reader, peer, timeout))
        return clients[-1], peer.requests

    yield connect
    for client in clients:
        await client.close()


@pytest.mark.parametrize(
    ("method", "reply", "reason"),
    [
        ("fetch_terminal_status", None, "may still arrive"),
        ("fetch_terminal_status", {"error": "broken"}, "broken"),
        ("fetch_terminal_status", {}, "a status without"),
        ("fetch_screen_snapshot", {"cols": 1, "lines": 1, "has_focus": False}, "a screen that cannot be read"),
        ("mark_status_viewed", b"nonsense\n", "cannot be read"),
        ("mark_status_viewed", b'{"id": 1} ', "has closed"),
    ],
)
async def test_unusable_reply_closes_the_connection(connect, method, reply, reason):
    client, requests = connect(reply, timeout=0 if reply is None else 60)
    for _ in range(2):
        with pytest.raises(CapsuleUnreachable, match=reason):
            await getattr(client, method)()
    assert len(requests) == 1


async def test_outdated_capsule_shows_no_screen_but_can_still_be_stopped(connect):
    client, requests = connect({"cols": 1, "lines": 1})
    with pytest.raises(CapsuleUnreachable, match="end it and run it again"):
        await client.fetch_screen_snapshot()
    assert await client.request_agent_stop("ended by the user") == ""
    assert [request["op"] for request in requests] == ["snapshot", "end"]


async def test_all_parts_of_the_scrollback_are_read_and_checked(connect):
    first = {"id": 1, "more": True, "cols": 1, "first": 0, "total": 1, "looks": [], "rows": {}}
    client, _ = connect(f'{json.dumps(first)}\n{{"id": 1}}\n{{"id": 1}}\n'.encode())
    with pytest.raises(CapsuleUnreachable, match="history that cannot be read"):
        await client.read_scrollback(0, 1)


async def test_none_of_an_oversized_input_is_sent(connect):
    client, requests = connect()
    assert "nothing was typed" in await client.send_raw_input(bytes(1 << 17))
    with pytest.raises(CapsuleUnreachable, match="nothing was asked"):
        await client.request_agent_stop("x" * (1 << 20))
    assert requests == []


async def test_paste_is_dropped_and_the_user_told_how_much_went_if_the_agent_stops_reading(connect, monkeypatch):
    monkeypatch.setattr(capsule_client, "PASTE_WAIT_SECS", -1)
    client, requests = connect({}, {"code": "input_refused", "error": "full"})
    assert await client.paste("abcdef") == "2 of 6 characters were pasted, and then: full"
    assert [request["part"] for request in requests] == ["first", "next", "drop"]


async def test_checked_typing_names_the_screen_and_input_that_were_seen(connect):
    client, requests = connect()
    await client.type_if_screen_unchanged(b"x", SimpleNamespace(screen=SimpleNamespace(revision=7), inputs=3))
    assert (requests[0]["revision"], requests[0]["inputs"]) == (7, 3)


@pytest.mark.parametrize(
    ("response", "result"), [({}, Written()), ({"code": "moved", "error": "it moved"}, WriteRefused("it moved"))]
)
async def test_checked_typing_is_refused_if_the_response_has_an_error(connect, response, result):
    client, _ = connect(response)
    snapshot = SimpleNamespace(screen=SimpleNamespace(revision=7), inputs=3)
    assert await client.type_if_screen_unchanged(b"x", snapshot) == result


async def test_peer_with_another_version_or_user_is_refused(monkeypatch):
    async def open_connection(*_, **__):
        return peer.reader, peer

    with pytest.raises(CapsuleUnreachable):
        await CapsuleClient.open("/no/such/socket", 60)
    monkeypatch.setattr(asyncio, "open_unix_connection", open_connection)
    peer = Peer({"error": "lane 2", "lane": 2})
    peer.socket, other_end = socket.socketpair()
    with peer.socket, other_end:
        with pytest.raises(CapsuleVersionMismatch):
            await CapsuleClient.open("path", 60)
        assert peer.is_closed
        other_user = os.geteuid() + 1
        with monkeypatch.context() as patch, pytest.raises(CapsuleUnreachable):  # noqa: PT012
            patch.setattr(peers.os, "geteuid", lambda: other_user)
            await CapsuleClient.open("path", 60)
    assert len(peer.requests) == 1
