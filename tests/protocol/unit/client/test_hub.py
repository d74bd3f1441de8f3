"""Mail between the hub and a linked machine, when a link fails or is overloaded."""

import asyncio
import json
import os
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from sot_tui.base import paths
from sot_tui.client import links, rpc
from sot_tui.engine.mail import hub
from sot_tui.engine.mail.filer import DeliveryRequest, InboxDeliverer, InboxDeliveryFailure, InboxDeliverySuccess
from sot_tui.engine.mail.hub_link import HubLink
from tests.protocol.unit.client.stand_ins import SlowHandler, home
from tests.support.control_client import DEADLINE_S
from tests.support.scripted_daemon import line

__all__ = ["home"]

pytestmark = pytest.mark.guard


MAIL = DeliveryRequest("web", "h", "build is green")
HOSTS = 'hub = "hub"\n[host.hub]\ndaemon = true\n[host.atlas]\nfrontend = true\n'
# Sends its first argument, and ends once it has saved the response to request 9 in its second.
FAKE_SSH = """printf %s "$1"
while read -r frame; do case $frame in *'"id":9,"kind":"res"'*) printf %s "$frame" > "$2"; exit;; esac; done"""


class LinkedMachine:
    """A machine's connection to the hub, on which every frame is sent at once."""

    def __init__(self, host):
        self.hello = SimpleNamespace(host=host)
        self.offers = asyncio.Queue()

    def send(self, data):
        self.offers.put_nowait(rpc.decode_frame(data))
        sent = asyncio.get_running_loop().create_future()
        sent.set_result(True)
        return sent


@pytest.fixture
def mail_hub(home):
    return hub.MailHub(home, {"SOT_INBOX_LOCK_WAIT_SECS": "60"}, "hub", AsyncMock(return_value=None), Mock())


async def test_recipients_answer_to_an_offer_counts_if_another_machine_disconnects(mail_hub):
    recipient = LinkedMachine("a")
    other = LinkedMachine("b")
    mail_hub.add_link(recipient)
    mail_hub.add_link(other)
    delivery = asyncio.create_task(mail_hub(MAIL))
    offer = await recipient.offers.get()
    _ = await other.offers.get()
    mail_hub.remove_link(other)
    mail_hub.handle_response(recipient, offer.replace(kind="res", payload={"ok": True}))
    assert isinstance(await delivery, InboxDeliverySuccess)


async def test_waiting_offer_is_not_sent_if_its_link_is_lost(mail_hub, monkeypatch):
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
    monkeypatch.setattr(rpc, "build_ssh_bridge_command", lambda *_, **__: command)
    failures = asyncio.Queue()
    connected = Mock()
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


async def test_link_is_never_up_unless_the_hub_clearly_accepts_its_hello(linked_home, monkeypatch):
    frames = line("evt", "hello", {}) + line("res", "hello", []) + line("req", "ping", {})
    reason, was_up = await run_link_until_it_fails(linked_home, monkeypatch, frames)
    assert "is no object" in reason
    assert not was_up


async def test_link_tells_the_hub_if_filing_an_offer_crashes(linked_home, monkeypatch):
    monkeypatch.setattr(InboxDeliverer, "deliver_message", AsyncMock(side_effect=KeyError("bug")))
    frames = line("res", "hello", {}) + line("req", "comm.file", MAIL.to_forwarding_payload(), 9)
    await run_link_until_it_fails(linked_home, monkeypatch, frames)
    response = json.loads(linked_home.disk.read(f"{linked_home.path}/response"))
    assert "KeyError" in response["payload"]["error"]


async def test_offers_beyond_the_limit_of_a_link_wait(linked_home, monkeypatch):
    monkeypatch.setattr("sot_tui.engine.mail.hub_link.PENDING_LIMIT", 1)
    monkeypatch.setattr(InboxDeliverer, "deliver_message", handler := SlowHandler(InboxDeliverySuccess()))
    frames = line("res", "hello", {}) + b"".join(
        line("req", "comm.file", MAIL.to_forwarding_payload(), number) for number in (8, 9)
    )
    await run_link_until_it_fails(linked_home, monkeypatch, frames)
    assert handler.most_running == 1
