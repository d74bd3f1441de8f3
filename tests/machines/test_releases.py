"""Two machines work together only with the same release."""

import pytest

from sot_tui.base import about
from sot_tui.client import rpc
from sot_tui.client.machines import handshake
from sot_tui.client.machines.status import ConnectionState
from sot_tui.engine.control_socket.ops.admission import ClientHello, HandshakeValidator
from sot_tui.engine.machines import client as machine_client
from tests.machines.scripted_ssh import reply
from tests.support.polling import eventually

HERE = f"and this machine runs {about.RELEASE}"
OLDER = f"it runs sot-tui 0.8.0 {HERE}; `sot-tui machine add atlas` upgrades it"
NEWER = f"it runs sot-tui 10.0.0 {HERE}; upgrade sot-tui on this machine"


def pretend_version(atlas, *, installed, running=""):
    """Make the machine report these versions. Any other command leaves the file `ran`."""
    (atlas.folder / "hello").write_bytes(reply(1, app_version=running or installed))
    (atlas.folder / "script").write_text(
        f"""case $1 in
        *--version) echo "sot-tui {installed}, sot-comm protocol v1";;
        *"machine serve"*) echo "sot-tui: close the dashboard" >&2; read -r hello; cat ../hello; cat >/dev/null;;
        *) touch ../ran;;
        esac"""
    )
    atlas.set_login('sh ../script "$1"')


@pytest.mark.parametrize(("version", "sentence"), [("0.8.0+gf219219", OLDER), ("10.0.0", NEWER)], ids=["old", "new"])
def test_commands_name_the_mismatch_and_run_nothing_there(atlas, laptop, version, sentence):
    pretend_version(atlas, installed=version)
    assert laptop("machine", "list").stdout == f"atlas  atlas  needs upgrade: {sentence}\n"
    assert sentence in laptop("--on", "atlas", "needs", code=1).stderr
    assert sentence in laptop("--on", "atlas", "despawn", "api", code=1).stderr
    assert not (atlas.folder / "ran").exists()


def test_newer_machine_is_never_downgraded(atlas, laptop):
    pretend_version(atlas, installed="10.0.0")
    assert NEWER in laptop("machine", "add", "atlas", "--install", code=1).stderr
    assert not (atlas.folder / "ran").exists()


def test_add_says_what_still_runs_the_older_release(atlas, laptop):
    pretend_version(atlas, installed=about.RELEASE, running="0.8.0")
    assert "is installed. On atlas: close the dashboard" in laptop("machine", "add", "atlas", code=1).stderr


@pytest.mark.shorten(machine_client, RECONNECT_PAUSES=(0.05,))
async def test_dashboard_connects_by_itself_once_the_machine_is_upgraded(atlas, other_machines):
    pretend_version(atlas, installed="0.8.0")
    async with atlas.client() as client:
        assert client.status.state is ConnectionState.NEEDS_UPGRADE
        assert client.status.reason == OLDER
        await eventually(lambda: len(other_machines.calls()) > 2)
        atlas.set_login()
        await eventually(lambda: client.status.is_connected)


def test_daemon_refuses_only_another_machines_sot_tui_of_another_release():
    def validate(**changes):
        hello = handshake.build_hello("lap", is_dashboard=True) | changes
        frame = rpc.decode_frame(rpc.encode_frame(1, "req", "hello", hello))
        return HandshakeValidator("2.0.0+g1111111", "atlas", "/comm").validate(frame)

    rejection = validate(app_version="0.8.0+gf219219")
    assert rejection.code == "protocol_mismatch"  # for this code, a laptop with 0.8 shows the message as it is
    assert rejection.message == "it runs sot-tui 2.0.0 and this machine runs 0.8.0; upgrade sot-tui on this machine"
    assert isinstance(validate(app_version="2.0.0+g2222222"), ClientHello)
    assert isinstance(validate(app_version="0.8.0", client_id="my-script"), ClientHello)
    assert isinstance(validate(app_version="0.8.0", remote=False, role="link", name=""), ClientHello)
