"""The WebSocket client that talks to Codex's server."""

import os
import socket
from contextlib import closing

import pytest

from sot_tui.agents.sessions.websocket import WebSocket
from sot_tui.base import peers
from tests.support.fake_system import JumpingClock

pytestmark = pytest.mark.guard


class ConnectedSocket(socket.socket):
    def connect(self, _address):
        pass


@pytest.fixture
def link():
    """Return a WebSocket, its clock and the server's end of its socket."""
    clock = JumpingClock()
    websocket = WebSocket(clock)
    (near, far) = socket.socketpair()
    websocket.socket.close()
    websocket.socket = ConnectedSocket(fileno=near.detach())
    websocket.set_deadline(60)
    with closing(websocket.socket), far:
        yield websocket, clock, far


def test_nothing_is_sent_to_a_socket_of_another_user(link, monkeypatch):
    websocket, _, far = link
    far.sendall(b"HTTP/1.1 101 OK\r\n\r\n")
    monkeypatch.setattr(peers, "get_peer_uid", lambda _: os.geteuid() + 1)
    with pytest.raises(peers.OtherUserError):
        websocket.connect("/unused")
    with pytest.raises(BlockingIOError):
        far.recv(1, socket.MSG_DONTWAIT)


def test_connection_fails_if_the_handshake_is_refused(link):
    websocket, _, far = link
    far.sendall(b"HTTP/1.1 403 No\r\n\r\n")
    with pytest.raises(ConnectionError):
        websocket.connect("/unused")


@pytest.mark.parametrize(
    ("data", "secs", "error", "message"),
    [
        (b"\x88\x00", 0, ConnectionError, "closed"),
        (b"\x81\x7f" + (1 << 25).to_bytes(8), 0, ConnectionError, "too much"),
        (b"\x81\x05{", 0, ConnectionError, "closed"),
        (b"\x81\x02{}", 60, TimeoutError, None),
    ],
)
def test_receiving_fails_on_a_closing_huge_truncated_or_late_message(link, data, secs, error, message):
    websocket, clock, far = link
    far.sendall(data)
    far.shutdown(socket.SHUT_WR)
    clock.advance(secs)
    with pytest.raises(error, match=message):
        websocket.receive()


def test_ping_is_answered(link):
    websocket, _, far = link
    far.sendall(b"\x89\x00")
    websocket.receive()
    assert far.recv(1, socket.MSG_DONTWAIT) == b"\x8a"
