"""What a topic's server can do to a push, on real connections: break off, redirect, dawdle, drip, and never end.

NFA-08: a failed HTTP request is retried a limited number of times.
"""

import socket
import struct
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from threading import Event as Flag, Thread

import pytest

from sot_tui.base.clock import SystemClock
from sot_tui.notify import sender as senders
from sot_tui.notify.decide import PushNotification
from sot_tui.notify.sender import PushSender, PushSendResult
from sot_tui.notify.settings import PushTarget
from tests.notify.ntfy import ScriptedNtfy
from tests.support.fake_system import JumpingClock
from tests.support.polling import until

NOTICE = PushNotification("project · earth:3", "body", "done")
GOOD = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
DELIVERED = PushSendResult(delivered=True, status=200)
RESET = struct.pack("ii", 1, 0)
"""A socket that lingers for no time: its close is a reset."""


class Server:
    """Plays one scene for each connection that comes, then no more."""

    def __init__(self, listener: socket.socket) -> None:
        self.url = f"http://127.0.0.1:{listener.getsockname()[1]}/topic"
        self.requests: list[bytes] = []
        self.over = Flag()

    def request(self, peer: socket.socket) -> None:
        said = b""
        while not said.endswith(NOTICE.body.encode()):
            part = peer.recv(65536)
            if not part:
                return
            said += part
        self.requests.append(said)


@contextmanager
def playing(*scenes: Callable[[Server, socket.socket], None]) -> Iterator[Server]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        server = Server(listener)
        listener.settimeout(60)

        def play() -> None:
            for scene in scenes:
                peer, _ = listener.accept()
                with peer:
                    peer.settimeout(60)
                    try:
                        scene(server, peer)
                    except BrokenPipeError, ConnectionResetError:
                        continue  # the sender has heard enough

        thread = Thread(target=play)
        thread.start()
        try:
            yield server
        finally:
            server.over.set()
            thread.join()


def takes(server: Server, peer: socket.socket) -> None:
    server.request(peer)
    peer.sendall(GOOD)


def resets_unread(server: Server, peer: socket.socket) -> None:
    del server
    peer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)


def resets_after_the_request(server: Server, peer: socket.socket) -> None:
    server.request(peer)
    peer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)


def breaks_off_its_answer(server: Server, peer: socket.socket) -> None:
    server.request(peer)
    peer.sendall(b"HTTP/1.1 2")


def says_nonsense(server: Server, peer: socket.socket) -> None:
    server.request(peer)
    peer.sendall(b"\x00\xff not HTTP at all\r\n\r\n")


def says_an_endless_line(server: Server, peer: socket.socket) -> None:
    server.request(peer)
    peer.sendall(b"HTTP/1.1 200 OK\r\nX: " + b"x" * 200_000)


TRANSPORT_FAULTS = (
    resets_unread,
    resets_after_the_request,
    breaks_off_its_answer,
    says_nonsense,
    says_an_endless_line,
)


def send(server: Server) -> tuple[PushSendResult, list[float]]:
    """Send one push, and return what came of it and for how long it was waited in between."""
    clock = JumpingClock()
    return PushSender(PushTarget(server.url, ""), "", clock).send(NOTICE), clock.slept


@pytest.mark.parametrize("fault", TRANSPORT_FAULTS)
def test_transport_failure_is_retried_once_after_a_second(
    fault: Callable[[Server, socket.socket], None],
) -> None:
    with playing(fault, takes) as server:
        assert send(server) == (DELIVERED, [1.0])
        assert len(server.requests) == (1 if fault is resets_unread else 2)


@pytest.mark.parametrize("fault", TRANSPORT_FAULTS)
def test_second_transport_failure_gets_no_third_attempt(
    fault: Callable[[Server, socket.socket], None],
) -> None:
    with playing(fault, fault) as server:  # a third connection would be refused, or hang
        assert send(server) == (PushSendResult(delivered=False), [1.0])


@pytest.mark.parametrize("code", [301, 302, 303, 307, 308])
def test_redirect_is_refused_and_the_token_goes_to_nobody_else(topic: ScriptedNtfy, code: int) -> None:
    def redirects(server: Server, peer: socket.socket) -> None:
        server.request(peer)
        peer.sendall(f"HTTP/1.1 {code} x\r\nLocation: {topic.url}\r\nContent-Length: 0\r\n\r\n".encode())

    with playing(redirects) as server:
        sent = PushSender(PushTarget(server.url, "SECRET"), "", JumpingClock()).send(NOTICE)
        assert sent == PushSendResult(delivered=False, status=code)
        assert len(server.requests) == 1
    assert not topic.requests


def test_status_line_counts_even_if_the_response_body_never_ends() -> None:
    """The sender needs only the status code and does not wait for the body."""
    heard_enough = Flag()

    def never_ends(server: Server, peer: socket.socket) -> None:
        server.request(peer)
        peer.sendall(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
        try:
            while not server.over.wait(0.01):  # the pace of the body
                peer.sendall(b"1\r\nx\r\n")
        except OSError:
            heard_enough.set()

    with playing(never_ends) as server:
        assert send(server) == (DELIVERED, [])
        assert heard_enough.wait(60)


def test_late_or_trickled_response_within_the_deadline_counts_as_delivered() -> None:
    def dawdles(server: Server, peer: socket.socket) -> None:
        server.request(peer)
        for place in range(len(GOOD)):
            server.over.wait(0.01)
            peer.sendall(GOOD[place : place + 1])

    with playing(dawdles) as server:
        assert send(server) == (DELIVERED, [])


@pytest.mark.parametrize("said", ["", "soon", "-5", "1.5", "٣", "Thu, 28 May 2020 20:27:20 GMT", "0"])
def test_invalid_retry_after_delays_the_next_push_by_the_shortest_pause(said: str) -> None:
    def refuses(server: Server, peer: socket.socket) -> None:
        server.request(peer)
        peer.sendall(f"HTTP/1.1 429 x\r\nRetry-After: {said}\r\nContent-Length: 0\r\n\r\n".encode())

    with playing(refuses, takes) as server:
        clock = JumpingClock()
        sends = PushSender(PushTarget(server.url, ""), "", clock)
        assert sends.send(NOTICE) == PushSendResult(delivered=False, status=429)
        assert sends.send(NOTICE) == DELIVERED
        assert clock.slept == [5.0]


def test_delayed_pushes_go_once_after_a_rate_limit_and_refused_ones_are_not_resent(
    topic: ScriptedNtfy,
) -> None:
    """A 429 fails immediately, and its Retry-After delays the next push."""
    topic.script = [429, 200, 200]
    topic.headers = {"Retry-After": "5"}
    clock = JumpingClock()
    sends = PushSender(PushTarget(topic.url, ""), "", clock)
    assert sends.send(NOTICE.replace(body="refused")) == PushSendResult(delivered=False, status=429)
    assert sends.send(NOTICE.replace(body="held")) == DELIVERED
    assert sends.send(NOTICE.replace(body="after")) == DELIVERED
    assert topic.bodies == ["refused", "held", "after"]
    assert clock.slept == [5.0]


@pytest.mark.slow
def test_attempts_of_a_delayed_push_are_bounded_by_its_remaining_time(
    topic: ScriptedNtfy, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A delivery ends within eleven seconds, wherever it stalls."""
    monkeypatch.setattr(senders, "TOTAL_SECS", 4.0)
    monkeypatch.setattr(senders, "ATTEMPT_SECS", 50.0)
    topic.replies_allowed.clear()
    clock = SystemClock()
    began = time.monotonic()
    assert PushSender(PushTarget(topic.url, ""), "", clock).send(NOTICE) == PushSendResult(delivered=False)
    assert time.monotonic() - began < senders.ATTEMPT_SECS
    until(lambda: topic.requests, "the request")
    assert len(topic.requests) == 1
