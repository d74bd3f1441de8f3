"""The topology file: what it may hold, what breaks it, and how a box reaches its hub."""

import os
from pathlib import Path

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.base.toml_file import MAX_FILE_BYTES
from sot_tui.client import topology
from sot_tui.client.topology import MachineConfig, MachineTopology, NoRouteToMachine

GOOD = """\ufeff# the boxes
hub = "atlas"
[host.atlas]
daemon = true
[host.desk]
daemon = true
frontend = true
colour = "red"   # not known: one warning
[host.lab]
daemon = true
[monitor]
gpu1 = ""
"""
HUB = "[host.a]\ndaemon = true\n"


def written(text: str | bytes | None) -> dict[str, str]:
    file = Path(os.environ["XDG_CONFIG_HOME"], "sot", "hosts.toml")
    file.parent.mkdir(exist_ok=True)
    if text is not None:
        file.write_bytes(text.encode() if isinstance(text, str) else text)
    return dict(os.environ)


def test_topology_in_the_accepted_subset_gives_the_machines_and_one_warning() -> None:
    assert topology.read_topology(written(GOOD)) == MachineTopology(
        "atlas",
        {
            "atlas": MachineConfig(daemon=True),
            "desk": MachineConfig(daemon=True, frontend=True),
            "lab": MachineConfig(daemon=True),
        },
        ("[host.desk]: the key 'colour' is not known",),
    )


def test_every_machine_is_a_hub_if_there_is_no_topology_file() -> None:
    environ = written(None)
    assert topology.read_topology(environ) is None
    assert topology.is_hub(environ, "any")


def test_sot_hosts_variable_chooses_the_topology_file(tmp_path: Path) -> None:
    file = tmp_path / "boxes"
    file.write_text('hub = "a"\n' + HUB)
    assert topology.is_hub({**written(GOOD), "SOT_HOSTS": str(file)}, "a")


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("", "it names no hub"),
        ("hub = \n", "Invalid value"),
        (HUB, "it names no hub"),
        ('hub = ""\n' + HUB, "it names no hub"),
        ("hub = true\n" + HUB, "it names no hub"),
        ('hub = "a"\nhub = "a"\n' + HUB, "Cannot overwrite a value"),
        ('hub = "a"\n' + HUB + HUB, "Cannot declare"),
        ('hub = "a"\n' + HUB + "daemon = true\n", "Cannot overwrite a value"),
        ('hub = "a"\nport = 7\n' + HUB, "'port' is not known there"),
        ('hub = "a"\n[box]\n' + HUB, "'box' is not known there"),
        ('hub = "a"\nhost = "a"\n', "'host' is not known there"),
        ('hub = "a"\n[host]\nx = 1\n', "'x' is not a plain host name"),
        ('hub = "a"\n[host."A B"]\n' + HUB, "'A B' is not a plain host name"),
        ('hub = "a"\n[host.-a]\n' + HUB, "'-a' is not a plain host name"),
        ('hub = "b"\n' + HUB, "the hub 'b' is not listed"),
        ('hub = "a"\n[host.a]\n', "the hub 'a' has no daemon = true"),
        ('hub = "a"\n[host.a]\ndaemon = false\n', "the hub 'a' has no daemon = true"),
        ('hub = "a"\n[host.a]\ndaemon = 2\n', "'daemon' has a value that is not allowed"),
        ('hub = "a"\n' + HUB + "x = 1.5\n", "'x' has a value that is not allowed"),
        ('hub = "a"\n' + HUB + "x = []\n", "'x' has a value that is not allowed"),
        ('hub = "a"\n' + HUB + "[monitor]\ng = []\n", "[monitor] has a value that is not allowed"),
        (b"\xff", "line 1 is not UTF-8"),
    ],
)
def test_one_broken_rule_invalidates_the_whole_topology_file(text: str | bytes, why: str) -> None:
    environ = written(text)
    found = topology.read_topology(environ)
    assert isinstance(found, NoRouteToMachine)
    assert found.reason.startswith(environ["XDG_CONFIG_HOME"])
    assert why in found.reason
    assert not topology.is_hub(environ, "a")


def test_no_part_of_an_oversized_topology_file_counts() -> None:
    """What stands behind the bound may break a rule, and one broken rule is a file that says nothing."""
    environ = written('hub = "a"\n' + HUB + "#" * MAX_FILE_BYTES + '\nhub = "b"\n')
    found = topology.read_topology(environ)
    assert isinstance(found, NoRouteToMachine)
    assert found.reason.endswith("hosts.toml: File too large")
    assert not topology.is_hub(environ, "a")


def test_unreadable_topology_names_no_hub() -> None:
    environ = written(None)
    Path(environ["XDG_CONFIG_HOME"], "sot", "hosts.toml").mkdir()
    assert isinstance(topology.read_topology(environ), NoRouteToMachine)
    assert not topology.is_hub(environ, "a")


@pytest.mark.parametrize(
    ("host", "way"),
    [
        ("atlas", ""),
        ("desk", "ssh:atlas"),
        ("lab", "unix:/run/user/7/sot-relay.sock"),
        ("far", NoRouteToMachine("`far` is not a listed host")),
    ],
)
def test_each_kind_of_machine_has_its_own_route_to_the_hub(host: str, way: object) -> None:
    found = topology.read_topology(written(GOOD))
    assert isinstance(found, MachineTopology)
    assert topology.find_route_to_hub(found, host, "/run/user/7") == way
    assert topology.is_hub(written(GOOD), host) is (host == "atlas")


@pytest.mark.parametrize(
    ("host", "name", "way"),
    [
        ("atlas", "lab", "ssh:lab"),
        ("atlas", "desk", "unix:/run/sot-host-desk.sock"),
        ("desk", "atlas", "ssh:atlas"),
        ("desk", "lab", "ssh:atlas/lab"),
        ("lab", "atlas", "unix:/run/sot-relay.sock"),
        ("lab", "desk", NoRouteToMachine("`lab` has a way to its hub alone")),
        ("lab", "moon", NoRouteToMachine("`moon` is not a listed host")),
        ("moon", "lab", NoRouteToMachine("`moon` is not a listed host")),
        ("atlas", "quiet", NoRouteToMachine("no daemon runs on `quiet`")),
    ],
)
def test_route_between_each_pair_of_machines_follows_the_plan(
    host: str, name: str, way: str | NoRouteToMachine
) -> None:
    found = topology.read_topology(written(GOOD + "[host.quiet]\n".replace("[monitor]", "")))
    assert isinstance(found, MachineTopology)
    assert topology.find_route_to_machine(found, host, name, "/run") == way


def test_plan_lists_each_reachable_machine_and_refuses_an_unlisted_one() -> None:
    found = topology.read_topology(written(GOOD))
    assert isinstance(found, MachineTopology)
    assert topology.format_routes(found, "atlas", "/run", "unix:/own") == (
        "self atlas",
        "hub atlas",
        "relay-endpoint unix:/own",
        "dial desk unix:/run/sot-host-desk.sock",
        "dial lab ssh:lab",
    )
    assert topology.format_routes(found, "lab", "/run", "unix:/own") == (
        "self lab",
        "hub atlas",
        "relay-endpoint unix:/run/sot-relay.sock",
        "dial atlas unix:/run/sot-relay.sock",
    )
    with pytest.raises(RefusedError, match="`moon` is not a listed host"):
        topology.format_routes(found, "moon", "/run", "unix:/own")


@pytest.mark.parametrize("text", ["hub = '{}'\n", "hub = 'a'\n[host.'{}']\ndaemon = true\n", "'{}' = 1\n"])
def test_overlong_name_in_a_topology_is_quoted_in_part(text: str) -> None:
    found = topology.read_topology(written(text.format("x" * 5000)))
    assert isinstance(found, NoRouteToMachine)
    assert f"'{'x' * 80}…'" in found.reason
    assert "x" * 81 not in found.reason
