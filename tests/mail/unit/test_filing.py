"""The daemon files a message only where it may and while its sender waits, and reports success only if it did."""

import asyncio
import os
from types import SimpleNamespace

import pytest

from sot_tui.comm import inbox_lock, mounts
from sot_tui.engine.mail import filer
from sot_tui.engine.mail.filer import DeliveryRequest, InboxDeliverer, InboxDeliverySuccess
from tests.support.simulated_engine import run_inline

pytestmark = pytest.mark.guard

REQUEST = DeliveryRequest("anna", "api", "hello")


async def deliver(mail, request=REQUEST, delay=0):
    """Return why the message was refused, or "" if it was accepted."""

    async def run_late(function):
        mail.home.clock.advance(delay)
        return await run_inline(function)

    async def offer(_request):
        return filer.InboxDeliveryFailure("", "offered to other machines")

    outcome = await InboxDeliverer(mail.home, os.environ, "box", run_late, lambda *_: None, offer).deliver_message(
        request
    )
    return "" if outcome == InboxDeliverySuccess() else outcome.message


async def test_message_is_refused_if_its_recipient_cannot_take_it_here_and_now(mail, monkeypatch):
    mail.register("old", last_seen="2001-01-01T00:00:00Z")
    mail.register("far", host="atlas")
    unknown = REQUEST.replace(to="nobody")
    assert "offered" in await deliver(mail, unknown)
    assert "no box knows" in await deliver(mail, unknown.replace(forwarded=True))
    assert "no box knows" in await deliver(mail, REQUEST.replace(to="far", offered=True))
    assert "no live session" in await deliver(mail, REQUEST.replace(to="old"))
    mail.register("../api")
    assert await deliver(mail, REQUEST.replace(to="../api"))
    assert "was busy" in await deliver(mail, unknown, delay=60)
    assert "was busy" in await deliver(mail, delay=60)
    with monkeypatch.context() as patch:
        patch.setenv(inbox_lock.WRITE_TIMEOUT_VARIABLE, "soon")
        assert inbox_lock.WRITE_TIMEOUT_VARIABLE in await deliver(mail)
    mail.registry.write_text("{broken")
    assert "could not be read" in await deliver(mail)
    assert not list(mail.registry.parent.rglob("*.jsonl"))
    mail.registry.parent.rename(f"{mail.home.path}-moved")
    assert "no box knows" in await deliver(mail)


@pytest.mark.parametrize("fault", ["missing", "another", "none", "unreadable"])
async def test_message_is_not_appended_if_others_may_lock_the_inbox_differently(mail, monkeypatch, fault):
    record = mail.registry.with_name("inbox-lock-manager")
    record.unlink()
    if fault == "unreadable":
        record.mkdir()
    elif fault != "missing":
        record.write_text(f"{fault}\nm1\n")
    if fault == "none":
        monkeypatch.setattr(mounts, "identify_file_locking_system", lambda _: mounts.NO_MANAGER)
    assert "lock" in await deliver(mail)
    assert mail.read("api") == []


@pytest.fixture
def hub(mail, monkeypatch):
    """Make this machine forward to a hub, which answers with `hub.reply`."""

    def send_request(*_, **__):
        hub.requests += 1
        return hub.reply

    hub = SimpleNamespace(requests=0, route="hub", reply=SimpleNamespace(error_message="", payload={"ok": True}))
    mail.registry.with_name("inbox-lock-manager").write_text("another\nm1\n")
    monkeypatch.setattr(filer.topology, "is_hub", lambda *_: False)
    monkeypatch.setattr(mounts, "is_on_local_disk", lambda _: False)
    monkeypatch.setattr(filer.endpoints, "read_route_to_hub", lambda *_: hub.route)
    monkeypatch.setattr(filer.rpc, "send_request", send_request)
    return hub


async def test_remaining_senders_are_told_if_a_batch_fails_after_one_has_left(mail):
    async def fail(_function):
        gone.cancel()
        raise OSError("it broke")

    deliverer = InboxDeliverer(mail.home, os.environ, "box", fail, lambda *_: None)
    gone, other = (asyncio.create_task(deliverer.deliver_message(REQUEST)) for _ in range(2))
    with pytest.raises(OSError, match="it broke"):
        await asyncio.wait_for(other, 20)


async def test_forwarded_message_succeeds_only_on_the_hubs_ok_and_never_loops(mail, hub):
    assert "not its folder's hub" in await deliver(mail, REQUEST.replace(forwarded=True))
    assert "was busy" in await deliver(mail, delay=60)
    assert (hub.requests, await deliver(mail)) == (0, "")
    assert REQUEST.to_forwarding_payload()["forwarded"] is True
    for hub.reply, reason in (
        (SimpleNamespace(error_message="", payload={}), "neither ok"),
        (SimpleNamespace(error_message="it is full", error_code="full", payload={}), "it is full"),
        (filer.rpc.NoResponse("it is silent"), "it is silent"),
    ):
        assert reason in await deliver(mail)
    hub.route = filer.topology.NoRouteToMachine("it is broken")
    assert "it is broken" in await deliver(mail)


@pytest.mark.usefixtures("hub")
async def test_only_the_hub_offers_a_message_to_other_machines(mail):
    mail.registry.with_name("inbox-lock-manager").write_text(f"{mounts.identify_file_locking_system(mail.home)}\nm1\n")
    assert "no box knows" in await deliver(mail, REQUEST.replace(to="nobody"))
