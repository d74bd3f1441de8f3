"""An engine that stops finishes what it has accepted, hands its agents over, and frees its lock."""

import asyncio
import os
import socket
import threading
from contextlib import AsyncExitStack, closing
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.base import paths
from sot_tui.client import daemon_lock, rpc
from sot_tui.engine import core as core_module
from sot_tui.engine.control_socket.ops.connection import PeerConnection
from sot_tui.engine.daemon import restart
from sot_tui.engine.mail import hub_link
from sot_tui.engine.mail.filer import InboxDeliverer, InboxDeliverySuccess
from sot_tui.engine.service import Engine
from sot_tui.engine.window import host_or_client
from sot_tui.engine.window.connection import EngineConnection
from sot_tui.fleet.values.fleet import Fleet
from tests.support.control_client import ControlClient, hello, request
from tests.support.mailbox import mail_home

pytestmark = pytest.mark.guard


MAIL = {"from": "web", "to": "api", "text": "hello"}


@pytest.fixture
def home(comm_home):
    return mail_home(comm_home)


@pytest.fixture
def delivery(monkeypatch):
    """Make a delivery set `has_begun`, and succeed once `may_end()` is true."""
    delivery = SimpleNamespace(has_begun=asyncio.Event(), may_end=bool)

    async def deliver_message(*_):
        delivery.has_begun.set()
        while True:
            if delivery.may_end():
                return InboxDeliverySuccess()
            await asyncio.sleep(0)

    monkeypatch.setattr(InboxDeliverer, "deliver_message", deliver_message)
    return delivery


async def let_other_tasks_run():
    for _ in range(20):
        await asyncio.sleep(0)


async def test_engine_that_stops_during_a_delivery_answers_logs_and_frees_its_lock(home, delivery):
    async with AsyncExitStack() as clients:
        async with Engine(home, os.environ, window=False) as engine:
            await engine.serving.wait()
            sender = await clients.enter_async_context(ControlClient(engine.server.config.path))
            delivery.may_end = lambda: not os.path.exists(sender.path)
            sender.send(hello() + request("comm.file", MAIL))
            await delivery.has_begun.wait()
        assert (await sender.frame("comm.file"))["payload"] == {"ok": True}
    assert Path(paths.events_log_path(os.environ)).read_text().endswith("stopped\n")
    assert not daemon_lock.is_daemon_lock_held(home, os.environ)


@pytest.mark.shorten(core_module, SHUTDOWN_SECS=600)
async def test_stopping_engine_waits_for_a_write_in_progress(home):
    core = core_module.EngineCore(home, os.environ, Fleet())
    has_begun = threading.Event()
    may_end = threading.Event()
    writing = asyncio.create_task(core.run_in_thread("registry", lambda: (has_begun.set(), may_end.wait())))
    await asyncio.to_thread(has_begun.wait)
    stopping = asyncio.create_task(core.close())
    await let_other_tasks_run()
    has_waited = not stopping.done()
    may_end.set()
    await asyncio.gather(stopping, writing)
    assert has_waited


async def test_link_that_stops_during_a_delivery_still_tells_the_hub(home, delivery):
    ours, hub = socket.socketpair()
    with hub, closing(hub_link.HubLink(home, os.environ, "me", lambda *_: None, print)) as link:
        hub.sendall(rpc.encode_frame(1, "res", "hello", {}) + request("comm.file", MAIL))
        reader, writer = await asyncio.open_connection(sock=ours)
        ssh = SimpleNamespace(stdin=writer, stdout=reader, pid=0)
        serving = asyncio.create_task(link._exchange_frames_with_hub(ssh, int))
        await delivery.has_begun.wait()
        serving.cancel()
        await let_other_tasks_run()
        delivery.may_end = lambda: True
        await asyncio.gather(serving, return_exceptions=True)
        await let_other_tasks_run()
        assert b'"op":"comm.file","payload":{"ok":true}' in hub.recv(1 << 16)


async def test_terminals_of_a_connection_are_closed_when_it_ends():
    ours, theirs = socket.socketpair()
    with theirs:
        peer = PeerConnection(*await asyncio.open_connection(sock=ours), 0)
        open_terminals = ["api"]
        peer.terminals[1] = SimpleNamespace(close=open_terminals.clear)
        await peer.close()
    assert not open_terminals


async def run_window(home):
    """Run a window that is closed as soon as it has an engine."""
    closed = asyncio.Event()
    options = {"show_wait": print, "readonly": False, "why_not_user": lambda *_: ""}
    await host_or_client.EngineProvider(home, os.environ, lambda _: closed.set(), closed, **options).run(None)


async def test_last_window_offers_its_agents_to_a_daemon_when_it_closes(home, monkeypatch):
    policies = []

    async def start_daemon(_self, _fleet, on_leave, **_):
        policies.append(on_leave)

    monkeypatch.setattr(host_or_client.DaemonTakeover, "start_daemon_if_needed", start_daemon)
    await run_window(home)
    assert set(policies) == {"rows"}


async def test_lock_is_free_for_another_window_if_the_engine_cannot_start(home, monkeypatch):
    monkeypatch.setattr(host_or_client, "Engine", None)
    with pytest.raises(TypeError):
        await run_window(home)
    assert not daemon_lock.is_daemon_lock_held(home, os.environ)


@pytest.mark.parametrize("readonly", [True, False])
async def test_read_only_window_replaces_no_daemon(home, monkeypatch, readonly):
    async def run_nothing(*_):
        return ""

    monkeypatch.setattr(restart, "upgrade_daemon", lambda *_: "upgraded")
    monkeypatch.setattr(host_or_client.EngineProvider, "run", run_nothing)
    async with EngineConnection(home, os.environ, readonly=readonly, why_not_user=lambda *_: "") as window:
        assert (window.upgrade_news is None) == readonly
