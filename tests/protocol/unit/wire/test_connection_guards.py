"""A fault or an odd frame affects only its own request or connection, and is never taken for a success."""

import asyncio
import errno
import json
import os
import socket
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from sot_tui.base import paths, peers, processes
from sot_tui.base.errors import RefusedError
from sot_tui.engine.control import hub, listener, server
from sot_tui.engine.control.links import HubLink
from sot_tui.engine.mail.filer import DeliveryRequest, InboxDeliverer, InboxDeliveryFailure, InboxDeliverySuccess
from sot_tui.engine.ops.admission import ClientHello, HandshakeValidator
from sot_tui.engine.ops.request import OpReply
from sot_tui.wire import client as wire, links
from tests.support.control_client import DEADLINE_S, ControlClient, hello, request, request_like_script
from tests.support.fake_system import JumpingClock
from tests.support.in_process_daemon import daemon
from tests.support.mailbox import mail_home
from tests.support.scripted_daemon import ScriptedDaemon, line

pytestmark = pytest.mark.guard

MAIL = DeliveryRequest("web", "h", "build is green")
HOSTS = 'hub = "hub"\n[host.hub]\ndaemon = true\n[host.atlas]\nfrontend = true\n'
# Sends its first argument, and ends once it has saved the response to request 9 in its second.
FAKE_SSH = """printf %s "$1"
while read -r frame; do case $frame in *'"id":9,"kind":"res"'*) printf %s "$frame" > "$2"; exit;; esac; done"""


@pytest.fixture
def home(comm_home):
    return mail_home(comm_home)


def ping(peer):
    return wire.send_request(JumpingClock(), peer.endpoint, wire.ClientIdentity("box", "", "cli"), "ping", {}, 60)


def test_request_when_an_event_of_the_same_name_comes_first_then_it_is_not_the_response(private_folder):
    with ScriptedDaemon(private_folder / "sock", {"ping": {"error": "no"}}) as peer:
        peer.between_replies = line("evt", "ping", {"ok": True})
        assert wire.describe_response_error(ping(peer)) == "no"


def test_request_when_the_daemon_is_suspended_then_it_is_not_left_to_run_later(home, monkeypatch):
    monkeypatch.setattr(processes, "is_stopped_by_signal", lambda _: True)
    bound = listener.open_control_socket(home, path := f"{home.path}/sock")
    try:
        identity = wire.ClientIdentity("box", "", "cli")
        answer = wire.send_request(JumpingClock(), f"unix:{path}", identity, "ping", {}, 1)
    finally:
        listener.close_control_socket(home, bound)
    assert answer.unsent
    assert "kill -CONT" in answer.reason


@pytest.mark.parametrize("payload", [{"why": 1}, {"up": "no"}, {"since_s": "1"}, {"linked": "abc"}, {"missing": [1]}])
def test_link_status_when_a_field_has_the_wrong_type_then_it_is_unknown(payload):
    assert links.parse_link_status(payload) is None


def test_hello_when_the_dashboard_is_too_old_then_it_is_told_to_reopen():
    def validate(**fields):
        frame = wire.decode_frame(hello(client_id="sot-tui", name="dashboard-1", **fields))
        return HandshakeValidator("9.9", "atlas", "/comm").validate(frame)

    assert isinstance(validate(lenient=True), ClientHello)
    assert validate().code == "outdated_window"


def test_socket_path_when_it_cannot_be_inspected_then_it_is_refused(home):
    with pytest.raises(RefusedError, match="could not be looked at"):
        listener.probe_socket(home, f"{home.lock_manager_file_path}/sock")


async def test_socket_when_the_start_is_cancelled_while_it_opens_then_it_is_removed(home):
    opening = asyncio.get_running_loop().create_future()
    starting = asyncio.create_task(listener.await_listener_or_close_on_cancel(home, opening))
    await asyncio.sleep(0)
    starting.cancel()
    opening.set_result(bound := listener.open_control_socket(home, f"{home.path}/sock"))
    with bound.socket:
        await asyncio.gather(starting, return_exceptions=True)
        assert not os.path.lexists(bound.path)


async def test_server_when_the_registry_is_missing_or_a_connection_or_handler_fails_then_it_serves_on(
    home, monkeypatch
):
    ops = {**server.build_op_table(), "crash": AsyncMock(side_effect=KeyError("bug"))}
    monkeypatch.setattr(server, "build_op_table", lambda: ops)
    async with daemon(home, why_not_user=Mock(side_effect=KeyError("bug"))) as running:
        async with ControlClient(running.path) as client:
            client.send(hello(role="link"))
            assert not await client.read_to_eof()
        assert (await request_like_script(running.path, "crash", {}))["code"] == "handler_error"
        assert "error" not in await request_like_script(running.path, "ping", {})


class LinkedMachine:
    """A machine's connection to the hub, on which every frame is sent at once."""

    def __init__(self, host):
        self.hello = SimpleNamespace(host=host)
        self.offers = asyncio.Queue()

    def send(self, data):
        self.offers.put_nowait(wire.decode_frame(data))
        sent = asyncio.get_running_loop().create_future()
        sent.set_result(True)
        return sent


@pytest.fixture
def mail_hub(home):
    return hub.MailHub(home, {"SOT_INBOX_LOCK_WAIT_SECS": "60"}, "hub", AsyncMock(return_value=None), Mock())


async def test_offer_when_another_machine_disconnects_then_the_recipients_answer_still_counts(mail_hub):
    recipient, other = LinkedMachine("a"), LinkedMachine("b")
    mail_hub.add_link(recipient)
    mail_hub.add_link(other)
    delivery = asyncio.create_task(mail_hub(MAIL))
    offer, _ = await recipient.offers.get(), await other.offers.get()
    mail_hub.remove_link(other)
    mail_hub.handle_response(recipient, offer._replace(kind="res", payload={"ok": True}))
    assert isinstance(await delivery, InboxDeliverySuccess)


async def test_offer_when_its_link_is_lost_while_it_waits_then_it_is_not_sent(mail_hub, monkeypatch):
    monkeypatch.setattr(hub, "OFFERS_LIMIT", 1)
    mail_hub.add_link(machine := LinkedMachine("a"))
    deliveries = asyncio.gather(mail_hub(MAIL), mail_hub(MAIL))
    await machine.offers.get()
    mail_hub.remove_link(machine)
    sent, waiting = await deliveries
    assert isinstance(sent, InboxDeliveryFailure)
    assert (sent.code, waiting.code) == ("file_failed", links.NOT_HERE)
    assert machine.offers.empty()


async def run_link_until_it_fails(home, monkeypatch, frames):
    """Run the link to a hub that sends `frames`. Return the reason for its end, and whether it was ever up."""
    command = ["sh", "-c", FAKE_SSH, "sh", frames.decode(), f"{home.path}/response"]
    monkeypatch.setattr(wire, "build_ssh_bridge_command", lambda *_, **__: command)
    failures, connected = asyncio.Queue(), Mock()
    link = HubLink(home, os.environ, "atlas", Mock(), failures.put_nowait)
    task = asyncio.create_task(link.maintain_link(connected))
    try:
        return await asyncio.wait_for(failures.get(), DEADLINE_S), connected.called
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
        link.close()


@pytest.fixture
def linked_home(home):
    path = Path(paths.hosts_file_path(os.environ))
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(HOSTS)
    return home


async def test_link_when_the_hub_does_not_clearly_accept_its_hello_then_it_is_never_up(linked_home, monkeypatch):
    frames = line("evt", "hello", {}) + line("res", "hello", []) + line("req", "ping", {})
    reason, was_up = await run_link_until_it_fails(linked_home, monkeypatch, frames)
    assert "is no object" in reason
    assert not was_up


async def test_link_when_filing_an_offer_crashes_then_the_hub_is_told(linked_home, monkeypatch):
    monkeypatch.setattr(InboxDeliverer, "deliver_message", AsyncMock(side_effect=KeyError("bug")))
    frames = line("res", "hello", {}) + line("req", "comm.file", MAIL.to_forwarding_payload(), 9)
    await run_link_until_it_fails(linked_home, monkeypatch, frames)
    response = json.loads(linked_home.disk.read(f"{linked_home.path}/response"))
    assert "KeyError" in response["payload"]["error"]


class SlowHandler:
    """A request handler that yields to the loop, and records how many calls overlap."""

    def __init__(self, result):
        self.result, self.running, self.most_running = result, 0, 0

    async def __call__(self, *_args):
        self.running += 1
        self.most_running = max(self.most_running, self.running)
        await asyncio.sleep(0)
        self.running -= 1
        return self.result


async def test_link_when_offers_exceed_its_limit_then_they_wait(linked_home, monkeypatch):
    monkeypatch.setattr("sot_tui.engine.control.links.PENDING_LIMIT", 1)
    monkeypatch.setattr(InboxDeliverer, "deliver_message", handler := SlowHandler(InboxDeliverySuccess()))
    frames = line("res", "hello", {}) + b"".join(
        line("req", "comm.file", MAIL.to_forwarding_payload(), number) for number in (8, 9)
    )
    await run_link_until_it_fails(linked_home, monkeypatch, frames)
    assert handler.most_running == 1


async def test_connection_when_requests_exceed_its_limit_then_they_wait_and_a_refusal_keeps_its_text(home, monkeypatch):
    monkeypatch.setattr("sot_tui.engine.ops.connection.PENDING_LIMIT", 1)
    ops = {"slow": SlowHandler(OpReply({})), "refused": AsyncMock(side_effect=RefusedError("not now"))}
    monkeypatch.setattr(server, "build_op_table", lambda: ops)
    async with daemon(home) as running, ControlClient(running.path) as client:
        client.send(hello() + request("slow", {}) * 2)
        assert (await client.ask("refused", {}))["error"] == "refused payload: not now"
    assert ops["slow"].most_running == 1


async def test_server_when_an_accept_or_a_peer_check_fails_then_the_next_client_is_served(home, monkeypatch):
    accept, failures = listener.accept_connection, [OSError(errno.EMFILE, "Too many open files")]

    async def accept_after_failure(bound):
        if failures:
            raise failures.pop()
        return await accept(bound)

    monkeypatch.setattr(server, "ACCEPT_PAUSE_SECS", 0)
    monkeypatch.setattr(listener, "accept_connection", accept_after_failure)
    monkeypatch.setattr(peers, "get_peer_pid", Mock(side_effect=[OSError, os.getpid()]))
    async with daemon(home) as running:
        async with ControlClient(running.path) as client:
            assert not await client.read_to_eof()
        assert "error" not in await request_like_script(running.path, "ping", {})


def test_socket_when_its_path_is_too_long_or_holds_another_kind_of_socket_then_it_is_refused(home):
    with pytest.raises(RefusedError, match="could not listen"):
        listener.open_control_socket(home, f"{home.path}/{'x' * 120}")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as other:
        other.bind(path := f"{home.path}/sock")
        with pytest.raises(RefusedError, match="could not be looked at"):
            listener.open_control_socket(home, path)
    assert os.path.lexists(path)
