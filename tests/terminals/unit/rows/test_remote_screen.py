"""Another machine's screen and errors are untrusted, and only a viewed turn is marked as seen there."""

from types import SimpleNamespace

import pytest

from sot_tui.client import rpc
from sot_tui.client.topology import NoRouteToMachine
from sot_tui.comm.home import CommHome
from sot_tui.engine.terminals import remote_screens

pytestmark = pytest.mark.guard


HOSTILE = "\x1b[2J"


def reply(error="", **payload):
    return SimpleNamespace(payload=payload, error_message=error)


class Remote:
    """A machine with one agent, whose daemon gives the same answer to every request."""

    def __init__(self):
        self.agent = SimpleNamespace(host=f"far{HOSTILE}", workspace_id="ws-1", is_done=True)
        self.fleet = SimpleNamespace(registry_entries={"api": self.agent}, host="box", is_host=True)
        self.route = "route"
        self.answer = reply(lines=["hi"])
        self.operations = []
        self.client = remote_screens.RemoteScreenClient(SimpleNamespace(home=CommHome("/nowhere"), environ={}))

    def send_request(self, _clock, _endpoint, _caller, operation, *_, **__):
        self.operations.append(operation)
        return self.answer

    async def view(self, handle="api", *, viewed=True):
        self.operations.clear()
        return await self.client.fetch_screen(self.fleet, handle, viewed=viewed)


@pytest.fixture
def remote(monkeypatch):
    remote = Remote()
    monkeypatch.setattr(rpc, "send_request", remote.send_request)
    monkeypatch.setattr(remote_screens.endpoints, "read_route_to_machine", lambda *_: remote.route)
    yield remote
    remote.client.close()


async def test_reason_why_a_screen_cannot_be_fetched_is_escaped(remote):
    for remote.answer in (reply(lines=[1, "\u202e"]), reply(HOSTILE, lines=[]), rpc.NoResponse(HOSTILE)):
        fault = (await remote.view()).error
        assert fault
        assert fault.isprintable()
    remote.route = NoRouteToMachine(HOSTILE)
    assert (await remote.view()).error.isprintable()
    remote.agent.workspace_id = ""
    assert "nothing to show" in (await remote.view()).error
    assert "not in the address book" in (await remote.view("gone")).error


async def test_huge_screen_is_truncated(remote):
    remote.answer = reply(lines=["x" * 2000] * 600)
    assert (await remote.view()).lines == ("x" * 1000,) * 500


async def test_writing_dashboard_marks_a_viewed_turn_as_seen_only_if_it_is_finished(remote):
    async def marks(**options):
        await remote.view(**options)
        return "workspace.activate" in remote.operations

    assert (await marks(), await marks(viewed=False)) == (True, False)
    assert not (await remote.client.mark_turn_seen(remote.fleet, "api")).succeeded
    remote.agent.is_done = False
    assert not await marks()
    remote.agent.is_done = True
    remote.fleet.is_host = False
    assert not await marks()
