"""Pushes behind a proxy, and at the server's limits. Every server here is the test's own."""

import os
import socket
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import pytest
from hypothesis import given, strategies as st

from sot_tui.comm.home import get_current_comm_home
from sot_tui.notify import sender
from sot_tui.notify.decide import PushNotification
from sot_tui.notify.rate_limit import RateLimitFile, RateLimitPause
from sot_tui.notify.sender import PushSender
from sot_tui.notify.settings import PushTarget
from sot_tui.setup import services
from tests.notify.ntfy import serving
from tests.support.e2e.cli_sandbox import CliSandbox
from tests.support.fake_system import JumpingClock
from tests.support.polling import eventually
from tests.terminals.rows.test_row_commands import engine_on

NOTICE = PushNotification("api", "done", "done")


@pytest.fixture
def topic(monkeypatch):
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    real = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda host, *more: real(host, *more) if host == "127.0.0.1" else [])
    monkeypatch.setattr(sender, "ATTEMPT_SECS", 60)
    with serving() as found:
        yield found


def test_push_goes_through_a_configured_proxy_within_the_size_limit(topic, monkeypatch):
    monkeypatch.setenv("HTTP_PROXY", f"ann:p%40@{urlsplit(topic.url).netloc}")
    assert PushSender(PushTarget("http://u:p@push.invalid/t", ""), "").send(NOTICE.replace(body="ä" * 3000)).delivered
    (got,) = topic.requests
    assert (got.path, got.headers["host"], got.body) == ("http://push.invalid/t", "push.invalid", "ä" * 2047)
    assert got.headers["proxy-authorization"] == "Basic YW5uOnBA"


@pytest.mark.guard
@pytest.mark.parametrize("scheme", ["socks5", "https"])
def test_proxy_that_cannot_be_used_is_not_bypassed(topic, monkeypatch, scheme):
    resolve = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda _host, *more: resolve("127.0.0.1", *more))
    monkeypatch.setenv("all_proxy", f"{scheme}://ann:SECRET@proxy.invalid")
    pushes = PushSender(PushTarget(topic.url.replace("127.0.0.1", "push.invalid"), ""), "", JumpingClock())
    failure = sender.explain_send_failure(pushes.send(NOTICE))
    assert not topic.requests
    assert "no_proxy" in failure
    assert "SECRET" not in failure
    monkeypatch.setenv("no_proxy", "push.invalid")
    assert pushes.send(NOTICE).delivered


@pytest.mark.usefixtures("topic")
def test_https_proxy_sees_neither_the_topic_nor_the_token(monkeypatch):
    with ThreadPoolExecutor() as pool, socket.create_server(("127.0.0.1", 0)) as proxy:
        monkeypatch.setenv("https_proxy", f"http://127.0.0.1:{proxy.getsockname()[1]}")
        pool.submit(PushSender(PushTarget("https://push.invalid/SECRET", "SECRET"), "", JumpingClock()).send, NOTICE)
        proxy.settimeout(60)
        with proxy.accept()[0] as peer:
            request = peer.recv(4096)
    assert request.startswith(b"CONNECT push.invalid:443 ")
    assert b"SECRET" not in request


@pytest.mark.parametrize(
    ("host", "exempt", "direct"),
    [
        ("localhost", "", True),
        ("[::1]", "", True),
        ("a.corp", "x, .CORP", True),
        ("acorp", "corp", False),
        ("a.corp:8", "a.corp:9", False),
        ("10.1.2.3", "10.0.0.0/8", True),
        ("a", "*", True),
    ],
)
@pytest.mark.guard
def test_exempt_host_uses_no_proxy(host, exempt, direct):
    assert (
        sender.find_proxy_for_url(urlsplit(f"https://{host}/t"), {"ALL_PROXY": "p:1", "no_proxy": exempt}) is None
    ) == direct


def test_service_file_has_the_proxies_without_their_passwords():
    text = services.build_service_file(
        {"https_proxy": "http://p:1", "http_proxy": "http://u:SECRET@p:1"}, "/sotd", "linux"
    ).text
    assert "https_proxy=http://p:1" in text
    assert "http_proxy=http://p:1" in text
    assert "SECRET" not in text


def test_an_hour_of_refused_hook_pushes_makes_few_requests_and_success_ends_the_pause(topic, tmp_path):
    clock = JumpingClock()
    target = PushTarget(topic.url, "")
    shared = RateLimitFile(get_current_comm_home(), str(tmp_path), target)
    topic.script = [429] * 6
    for _ in range(360):
        assert not PushSender(target, "", clock, shared).send(NOTICE).delivered
        clock.advance(10)
    assert len(topic.requests) == 6
    clock.advance(3600)
    assert PushSender(target, "", clock, shared).send(NOTICE).delivered
    assert shared.read() == RateLimitPause()


@given(st.lists(st.tuples(st.integers(-9000, 9000), st.text("019 -x", max_size=12)), max_size=9))
def test_pause_is_between_five_seconds_and_an_hour_for_any_clock_and_server(refusals):
    pause = RateLimitPause()
    now = 1e9
    for jump, header in refusals:
        now += jump
        pause = pause.extend_after_http_429(now, header)
        assert 5 <= pause.seconds_left(now) <= 3600


async def test_reached_limit_is_reported_by_notify_test_doctor_and_the_dashboard(topic, comm_home, monkeypatch):
    monkeypatch.setenv("STEWARD_NTFY_URL", topic.url)
    box = CliSandbox(comm_home.parent)
    topic.script = [429]
    assert b"daily limit" in box.run("notify", "test")[2]
    assert b"daily limit" in box.run("doctor")[1]
    async with engine_on(comm_home) as engine:
        await eventually(lambda: "daily limit" in str(engine.core.event_buffer.get_lines_after(0)))
