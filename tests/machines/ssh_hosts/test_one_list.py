"""A laptop's view of the agents on a server, through real ssh and sshd."""

import json
import shlex
import subprocess

import pytest

from tests.support.polling import until

pytestmark = pytest.mark.e2e


def list_there(laptop):
    code, out, err = laptop.run("sot-tui", "list", "--json")
    assert code == 0, err
    listing = json.loads(out)
    return listing["machines"][0]["state"], [agent["listed_as"] for agent in listing["agents"] if agent["machine"]]


def add(laptop, host):
    code, out, err = laptop.run("sot-tui", "machine", "add", host)
    assert (code, out[:5]) == (0, "Added"), err


def test_server_behind_a_jump_host_is_reached_by_one_connection_that_forwards_nothing(network):
    laptop, gate, atlas = network.make("laptop", "gate", "atlas")
    with (laptop.folder / "ssh/ssh_config").open("a") as config:
        config.write(
            "Host atlas\nProxyJump gate\nForwardAgent yes\nRemoteForward 2222 localhost:22\nRequestTTY force\n"
        )
    laptop.env["SSH_AUTH_SOCK"] = str(laptop.folder / "agent")
    laptop.start("ssh-agent", "-D", "-a", laptop.env["SSH_AUTH_SOCK"], stdout=subprocess.DEVNULL)
    until((laptop.folder / "agent").exists, "the ssh agent listens")
    add(laptop, "atlas")
    assert laptop.run("sot-tui", "spawn", f"atlas:{atlas.project}", "--agent", "none")[0] == 0
    until(lambda: list_there(laptop) == ("connected", ["work@atlas"]), "the server's terminal is listed")

    assert len(gate.run("ss", "-Htn", "state", "established", "sport = :22")[1].splitlines()) == 1
    assert ":2222" not in atlas.run("ss", "-Htln")[1]
    assert "ssh-" not in atlas.run("ss", "-Hxl")[1], "sshd has made no socket for a forwarded agent"

    network.disconnect(atlas)
    assert list_there(laptop) == ("lost", [])
    network.reconnect(atlas)
    until(lambda: list_there(laptop) == ("connected", ["work@atlas"]), "the server is back", 120)


def test_key_with_the_documented_forced_command_serves_the_list_and_nothing_else(network):
    laptop, atlas = network.make("laptop", "atlas")
    keys = network.key.with_suffix(".pub")
    keys.write_text(f'restrict,command="sot-tui machine serve" {keys.read_text()}')
    add(laptop, "atlas")
    assert laptop.run("sot-tui", "spawn", f"atlas:{atlas.project}", "--agent", "none")[0] == 0
    until(lambda: list_there(laptop) == ("connected", ["work@atlas"]), "the server's terminal is listed")
    for command in (
        ("sot-tui", "--on", "atlas", "info"),
        ("ssh", "atlas", f"touch {shlex.quote(str(atlas.folder))}/x"),
    ):
        code, out, err = laptop.run(*command)
        assert (code, out) == (1, "")
        assert "this key only serves" in err
    assert not (atlas.folder / "x").exists()
