"""Where a daemon is reached: what an endpoint may say, and who is asked in which order."""

import os
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from sot_tui.client import endpoints
from sot_tui.client.endpoints import EndpointLookupResult, SshEndpoint, UnixEndpoint
from sot_tui.client.topology import NoRouteToMachine
from sot_tui.comm.home import CommHome

DISCARDED = "comm-lib: discarding an endpoint this version cannot dial: "
BOXES = """\
hub = "atlas"
[host.atlas]
daemon = true
[host.desk]
daemon = true
frontend = true
[host.lab]
daemon = true
"""


@pytest.fixture
def home(comm_home: Path) -> CommHome:
    return CommHome(str(comm_home))


@contextmanager
def listening(label: str = "sot") -> Iterator[str]:
    """Let something listen where a daemon of this label would; yield its endpoint."""
    folder = Path(os.environ["XDG_RUNTIME_DIR"], "sot", "sessions")
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(folder / f"{label}.sock"))
        yield f"unix:{folder / label}.sock"


def boxes(text: str = BOXES) -> None:
    file = Path(os.environ["XDG_CONFIG_HOME"], "sot", "hosts.toml")
    file.parent.mkdir(exist_ok=True)
    file.write_text(text)


@pytest.mark.parametrize(
    ("endpoint", "names"),
    [
        ("unix:/run/x.sock", UnixEndpoint("/run/x.sock")),
        ("unix:/a:b c", UnixEndpoint("/a:b c")),
        ("ssh:hub", SshEndpoint("hub", "")),
        ("ssh:hub/desk.lab-1", SshEndpoint("hub", "desk.lab-1")),
        ("unix:x.sock", None),
        ("unix:", None),
        ("unix:/a\0b", None),
        ("ssh:", None),
        ("ssh:hub/", None),
        ("ssh:Hub", None),
        ("ssh:-oX", None),
        ("ssh:hub/../x", None),
        ("ssh:hub desk", None),
        ("ssh:hub\n", None),
        ("tcp:1.2.3.4:5", None),
        ("pipe:sot", None),
        ("/run/x.sock", None),
        ("", None),
    ],
)
def test_only_an_endpoint_that_can_be_dialled_is_parsed(endpoint: str, names: object) -> None:
    assert endpoints.parse_endpoint(endpoint) == names


def test_own_daemon_is_not_found_if_nothing_listens(home: CommHome) -> None:
    assert endpoints.find_local_daemon(home, os.environ) == EndpointLookupResult("")


def test_own_daemon_is_found_at_its_usual_socket(home: CommHome) -> None:
    with listening() as endpoint:
        assert endpoints.find_local_daemon(home, os.environ) == EndpointLookupResult(endpoint)
        assert endpoints.find_local_daemon(home, {**os.environ, "SOT_BACKEND_LABEL": "Other"}) == EndpointLookupResult(
            ""
        )
    with listening("my_lab") as endpoint:
        assert endpoints.find_local_daemon(home, {**os.environ, "SOT_BACKEND_LABEL": "My.Lab"}) == EndpointLookupResult(
            endpoint
        )


def test_plain_file_is_not_taken_for_the_own_daemon(home: CommHome) -> None:
    folder = Path(os.environ["XDG_RUNTIME_DIR"], "sot", "sessions")
    folder.mkdir(mode=0o700, parents=True)
    (folder / "sot.sock").touch()
    assert endpoints.find_local_daemon(home, os.environ) == EndpointLookupResult("")


@pytest.mark.parametrize(
    ("said", "endpoint"),
    [
        ({"SOT_SOCKET": "/a"}, "unix:/a"),
        ({"SOT_SOCKET": "a"}, ""),
        ({"SOT_SOCKET": "/a", "SOT_SPAWN_ENDPOINT": "unix:/b"}, "unix:/b"),
        ({"SOT_SOCKET": "/a", "SOT_SPAWN_ENDPOINT": ""}, "unix:/a"),
        ({"SOT_SOCKET": "/a", "SOT_RELAY_ENDPOINT": "unix:/b"}, "unix:/a"),
    ],
)
def test_first_variable_that_is_set_locates_the_own_daemon(home: CommHome, said: dict[str, str], endpoint: str) -> None:
    with listening() as own:
        assert endpoints.find_local_daemon(home, {**os.environ, **said}) == EndpointLookupResult(endpoint)
        assert endpoints.find_local_daemon(home, {**os.environ, **said}, "ssh:hub") == EndpointLookupResult("ssh:hub")
        assert endpoints.find_local_daemon(home, os.environ) == EndpointLookupResult(own)


def test_own_daemon_has_no_fallback_if_the_given_one_cannot_be_dialled(home: CommHome) -> None:
    with listening():
        said = {**os.environ, "SOT_SPAWN_ENDPOINT": "tcp:x:1", "SOT_SOCKET": "/a"}
        assert endpoints.find_local_daemon(home, said) == EndpointLookupResult("", (DISCARDED + "tcp:x:1",))
        assert endpoints.find_local_daemon(home, os.environ, "pipe:x") == EndpointLookupResult(
            "", (DISCARDED + "pipe:x",)
        )
        assert endpoints.find_local_daemon_or_hub(
            home, {**said, "SOT_RELAY_ENDPOINT": "unix:/r"}, "box"
        ) == EndpointLookupResult("", (DISCARDED + "tcp:x:1",))


@pytest.mark.parametrize("fault", ["open", "link", "missing", "relative"])
def test_session_socket_moves_elsewhere_if_the_runtime_folder_is_not_private(home: CommHome, fault: str) -> None:
    folder = Path(os.environ["XDG_RUNTIME_DIR"])
    said = {"XDG_RUNTIME_DIR": str(folder)}
    assert endpoints.socket_path_for_label(home, said, "sot") == f"{folder}/sot/sessions/sot.sock"
    if fault == "open":
        folder.chmod(0o710)
    elif fault == "link":
        said = {"XDG_RUNTIME_DIR": str(folder.with_name("link"))}
        folder.with_name("link").symlink_to(folder)
    elif fault == "missing":
        said = {}
    else:
        said = {"XDG_RUNTIME_DIR": os.path.relpath(folder)}
    user = os.geteuid()
    assert endpoints.socket_path_for_label(home, said, "sot") in {
        f"/run/user/{user}/sot/sessions/sot.sock",
        f"/tmp/sot-{user}/sessions/sot.sock",
    }


# -- the hub ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("said", "found"),
    [
        ({"SOT_RELAY_ENDPOINT": "unix:/r", "SOT_SPAWN_ENDPOINT": "unix:/s"}, EndpointLookupResult("unix:/r")),
        ({"SOT_SPAWN_ENDPOINT": "unix:/s"}, EndpointLookupResult("unix:/s")),
        (
            {"SOT_RELAY_ENDPOINT": "tcp:r", "SOT_SPAWN_ENDPOINT": "unix:/s"},
            EndpointLookupResult("unix:/s", (DISCARDED + "tcp:r",)),
        ),
        (
            {"SOT_RELAY_ENDPOINT": "tcp:r", "SOT_SPAWN_ENDPOINT": "tcp:s"},
            EndpointLookupResult("ssh:atlas", (DISCARDED + "tcp:r", DISCARDED + "tcp:s")),
        ),
        ({}, EndpointLookupResult("ssh:atlas")),
        ({"SOT_SOCKET": "/own"}, EndpointLookupResult("ssh:atlas")),
    ],
)
def test_another_machine_finds_the_hub_by_the_variable_or_else_the_topology(
    home: CommHome, said: dict[str, str], found: EndpointLookupResult
) -> None:
    boxes()
    with listening():
        assert endpoints.find_hub(home, {**os.environ, **said}, "desk") == found


def test_hub_machine_uses_its_own_daemon_as_the_hub(home: CommHome) -> None:
    boxes()
    assert endpoints.find_hub(home, os.environ, "atlas") == EndpointLookupResult("")
    with listening() as endpoint:
        assert endpoints.find_hub(home, os.environ, "atlas") == EndpointLookupResult(endpoint)
    assert endpoints.find_hub(home, {**os.environ, "SOT_SOCKET": "/own"}, "atlas") == EndpointLookupResult("unix:/own")


def test_machine_that_is_not_a_frontend_reaches_the_hub_by_its_accounts_link(home: CommHome) -> None:
    boxes()
    assert endpoints.find_hub(home, os.environ, "lab") == EndpointLookupResult(
        f"unix:/run/user/{os.geteuid()}/sot-relay.sock"
    )


def test_own_daemon_is_the_hub_if_there_is_no_topology(home: CommHome) -> None:
    assert endpoints.find_hub(home, os.environ, "box") == EndpointLookupResult("")
    with listening() as endpoint:
        assert endpoints.find_hub(home, os.environ, "box") == EndpointLookupResult(endpoint)


@pytest.mark.parametrize(("text", "why"), [(BOXES, "`far` is not a listed host"), ("hub = 7\n", "it names no hub")])
def test_own_daemon_is_never_the_hub_if_the_topology_gives_no_route(home: CommHome, text: str, why: str) -> None:
    boxes(text)
    with listening():
        found = endpoints.find_hub(home, {**os.environ, "SOT_SOCKET": "/own"}, "far")
    assert not found.endpoint
    assert len(found.warnings) == 1
    assert found.warnings[0].startswith("comm-lib: the topology gives no way to the hub: ")
    assert why in found.warnings[0]


def test_own_daemon_is_asked_before_the_hub_as_the_owner_of_the_folder(home: CommHome) -> None:
    boxes()
    assert endpoints.find_local_daemon_or_hub(home, os.environ, "desk") == EndpointLookupResult("ssh:atlas")
    with listening() as endpoint:
        assert endpoints.find_local_daemon_or_hub(home, os.environ, "desk") == EndpointLookupResult(endpoint)


def test_session_socket_gets_its_own_short_name_if_the_path_is_too_long(home: CommHome) -> None:
    """A path over 107 bytes (103 on macOS) is replaced by a short hashed name under `/tmp/sot-<uid>`."""
    run = Path(os.environ["XDG_RUNTIME_DIR"])
    found = set()
    for name in ("a" * 120, "b" * 120):
        deep = run / name
        deep.mkdir(mode=0o700)
        path = endpoints.socket_path_for_label(home, {"XDG_RUNTIME_DIR": str(deep)}, "sot")
        assert path == endpoints.socket_path_for_label(home, {"XDG_RUNTIME_DIR": str(deep)}, "sot"), (
            "both sides find it"
        )
        assert path.startswith(f"/tmp/sot-{os.geteuid()}/sessions/")
        found.add(path)
    assert len(found) == 2
    room = endpoints.PATH_LIMIT - len(f"{run}/") - len("/sot/sessions/sot.sock")
    for length in (room, room + 1):
        (run / ("c" * length)).mkdir(mode=0o700)
        path = endpoints.socket_path_for_label(home, {"XDG_RUNTIME_DIR": f"{run}/{'c' * length}"}, "sot")
        assert path.startswith(str(run)) is (length == room)
        assert len(path) <= endpoints.PATH_LIMIT


def test_longest_socket_path_is_bound_and_one_byte_more_is_not(comm_home: Path) -> None:
    path = f"{comm_home.parent}/".ljust(endpoints.PATH_LIMIT, "x")
    with socket.socket(socket.AF_UNIX) as one:
        one.bind(path)
    with socket.socket(socket.AF_UNIX) as one, pytest.raises(OSError, match="AF_UNIX path too long"):
        one.bind(f"{path}yy")  # Linux takes one more, without its closing NUL


def test_route_to_a_machine_follows_the_machine_list_or_says_why_there_is_none(home: CommHome) -> None:
    assert isinstance(endpoints.read_route_to_machine(home, os.environ, "atlas", "lab"), NoRouteToMachine)
    boxes()
    assert endpoints.read_route_to_machine(home, os.environ, "atlas", "LAB") == "ssh:lab"
    boxes("[")
    assert isinstance(endpoints.read_route_to_machine(home, os.environ, "atlas", "lab"), NoRouteToMachine)


@pytest.mark.guard
def test_folder_owned_by_another_account_is_not_private(tmp_path, monkeypatch):
    assert endpoints.is_private_dir(CommHome(""), str(tmp_path))
    other = os.geteuid() + 1
    monkeypatch.setattr(os, "geteuid", lambda: other)
    assert not endpoints.is_private_dir(CommHome(""), str(tmp_path))


@pytest.mark.guard
def test_file_is_not_a_private_folder(tmp_path):
    (tmp_path / "file").touch(0o600)
    assert not endpoints.is_private_dir(CommHome(""), str(tmp_path / "file"))
