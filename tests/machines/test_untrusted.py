"""What this machine does with a server that has another clock, or sends nonsense."""

import json
import os
import signal
import time

import pytest

from sot_tui.base import about
from sot_tui.client import rpc
from sot_tui.client.machines import untrusted
from sot_tui.client.machines.status import ConnectionState
from sot_tui.engine.machines import ssh_connection
from tests.support.polling import eventually

WELCOME = {"app_version": about.RELEASE, "host": "atlas", "session_id": "s"}


def response(number, **payload):
    return rpc.encode_frame(number, "res", "any", payload)


def delta(now=1000.0, **changes):
    return rpc.encode_frame(0, "evt", "tui.delta", {"json": json.dumps(changes), "now": now})


def play(atlas, *frames):
    """Make the machine send these bytes once it has been greeted."""
    (atlas.folder / "script").write_bytes(b"".join(frames))
    atlas.set_login("sh -c 'read -r hello; cat ../script; cat > /dev/null'")


GREETING = (b"Welcome to atlas!\n", response(1, **WELCOME), response(2, ok=True), response(3, ok=True))


async def test_only_harmless_data_is_kept_from_a_state_with_escapes_commands_and_new_fields(atlas):
    session = {
        "agent": "claude",
        "id": "\x1b]52;c;x\a",
        "attach": "touch x",
        "pane": "%1",
        "tmux_socket": "/t",
        "new": 1,
    }
    request = rpc.encode_frame(7, "req", "comm.file", {"to": "me", "text": "run this"})
    row = dict.fromkeys(("id", "slug", "label", "root", "agent", "phase"), "r")
    sessions = {"put": {"k": {**session, "finished": 1e300}}}
    changes = delta(sessions=sessions, rows={"put": {"r": row | {"last_session": session}}}, field_of_next_year=[1])
    play(atlas, *GREETING, request, changes)
    async with atlas.client() as client:
        assert client.status.is_connected, client.status
        kept = client.fleet.sessions["k"]
        assert (kept.id, kept.attach, kept.pane, kept.tmux_socket) == ("␛]52;c;x␇", "", "", "")
        assert time.gmtime(kept.finished)
        assert client.fleet.rows["r"].last_session == kept.replace(finished=0.0)
        assert 1000 <= client.now() < 2000, "ages are measured on the other machine's clock"
    assert not os.path.exists(os.environ["SOT_COMM_HOME"])


@pytest.mark.parametrize(
    "nonsense",
    [
        pytest.param(b"x" * (2 << 20), id="endless-line"),
        pytest.param(b"not json\n", id="no-frame"),
        pytest.param(delta(agents={"put": {"a": 3}}), id="wrong-type"),
        pytest.param(delta(now="noon"), id="no-time"),
        pytest.param(rpc.encode_frame(0, "evt", "tui.delta", {"json": "[" * 100_000, "now": 1}), id="deep"),
        pytest.param(rpc.encode_frame(0, "evt", "tui.delta", {"json": "x"}) * 600, id="endless-parts"),
        pytest.param(rpc.encode_frame(0, "evt", "tui.terminal", {"channel": []}), id="no-channel"),
        pytest.param(delta(agents={"put": {str(n): {"handle": "a"} for n in range(5001)}}), id="too-many"),
    ],
)
async def test_connection_is_lost_with_a_reason_if_the_server_sends_nonsense(atlas, nonsense):
    play(atlas, *GREETING, nonsense)
    async with atlas.client() as client:
        assert client.status.state is ConnectionState.LOST
        assert client.status.reason.startswith("what it sent is not understood")
        assert not client.fleet.registry_entries


@pytest.mark.parametrize("text", [str(1 << 63), "[" * 40 + "]" * 40])
@pytest.mark.guard
def test_json_with_an_extreme_number_or_depth_is_refused(text):
    with pytest.raises(ValueError, match="too"):
        untrusted.parse_untrusted_json(text)


@pytest.mark.parametrize("verb", ["list", "needs"])
def test_listing_reports_a_machine_whose_server_sends_an_unexpected_shape(atlas, laptop, verb):
    play(atlas, response(1, **WELCOME), response(2, needs=[{"id": 3}], agents=[{"state": []}]))
    assert "the agents on atlas are not shown: what it sent is not understood" in laptop(verb).stderr


async def test_machine_is_lost_when_its_connection_goes_silent(atlas, monkeypatch):
    atlas.start()
    monkeypatch.setattr(ssh_connection, "SILENCE_SECS", 20.0)
    async with atlas.client() as client:
        atlas.signal_sessions(signal.SIGSTOP)
        (atlas.folder / "down").touch()
        reasons = []
        client.subscribe_to_changes(lambda: reasons.append(client.status.reason))
        monkeypatch.setattr(ssh_connection, "SILENCE_SECS", 1.0)
        await eventually(lambda: "no answer for 1 s" in reasons)
