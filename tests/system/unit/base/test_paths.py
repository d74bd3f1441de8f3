"""Where sot-tui keeps its own files."""

import json
import os
from pathlib import Path

import pytest

from sot_tui.base import machine_name, paths
from sot_tui.base.disk import Disk
from tests.support.fake_system import FakeMachine

HOME = {"HOME": "/h"}


@pytest.mark.parametrize(
    ("environ", "config", "state"),
    [
        pytest.param(HOME, "/h/.config/sot", "/h/.local/state/sot", id="nothing-set"),
        pytest.param({"HOME": "/h/"}, "/h/.config/sot", "/h/.local/state/sot", id="home-with-a-slash"),
        pytest.param({"HOME": "/"}, "/.config/sot", "/.local/state/sot", id="home-is-the-root"),
        pytest.param(HOME | {"XDG_CONFIG_HOME": "/c", "XDG_STATE_HOME": "/s/"}, "/c/sot", "/s/sot", id="both-set"),
        pytest.param(
            HOME | {"XDG_CONFIG_HOME": "", "XDG_STATE_HOME": ""}, "/h/.config/sot", "/h/.local/state/sot", id="empty"
        ),
        pytest.param(
            HOME | {"XDG_CONFIG_HOME": "c", "XDG_STATE_HOME": "./s"},
            "/h/.config/sot",
            "/h/.local/state/sot",
            id="relative-counts-as-unset",
        ),
        pytest.param(HOME | {"XDG_CONFIG_HOME": "/", "XDG_STATE_HOME": "/"}, "/sot", "/sot", id="the-root"),
    ],
)
def test_folders_follow_the_environment_variables(environ: dict[str, str], config: str, state: str) -> None:
    assert paths.config_folder(environ) == config
    assert paths.settings_file(environ) == f"{config}/tui.toml"
    assert paths.daemon_state_folder(environ) == state
    assert paths.tui_state_folder(environ) == f"{state}/tui"


def test_variable_chooses_the_topology_file() -> None:
    assert paths.hosts_file_path(HOME) == "/h/.config/sot/hosts.toml"
    assert paths.hosts_file_path(HOME | {"SOT_HOSTS": "/x/hosts"}) == "/x/hosts"


def test_lane_socket_path_is_used_up_to_the_length_limit_and_not_beyond() -> None:
    longest = "/" + "r" * (paths.MAX_SOCKET_PATH_BYTES - len("//lane.sock"))
    assert paths.capsule_socket_path(longest) == f"{longest}/lane.sock"
    assert paths.capsule_socket_path(f"{longest}r").startswith(f"{paths.fallback_socket_folder()}/")
    accented = "/" + "é" * 60  # bytes count, not signs
    assert paths.capsule_socket_path(accented).startswith(f"{paths.fallback_socket_folder()}/")


def test_state_root_on_a_missing_disk_raises_the_error_of_the_failed_step(
    tmp_path: Path,
) -> None:
    """A `~/.local/state` that led to a disk not mounted was tried again for ever, and no dashboard began."""
    (tmp_path / "state").symlink_to("/not/mounted")
    with pytest.raises(FileNotFoundError):
        paths.make_daemon_state_folder(Disk(), {"XDG_STATE_HOME": f"{tmp_path}/state"})
    paths.make_daemon_state_folder(Disk(), {"XDG_STATE_HOME": f"{tmp_path}/a/b"})
    assert (tmp_path / "a/b/sot").is_dir()


@pytest.mark.guard
@pytest.mark.parametrize(
    ("machine", "stored", "name"), [("m1", "old", "old"), ("m2", "old", "box"), ("m1", "a/b", "box")]
)
def test_stored_machine_name_is_not_used_if_it_is_another_machines_or_a_path(machine, stored, name):
    paths.make_tui_state_folder(Disk(), os.environ)
    Path(machine_name.machine_name_file_path(os.environ)).write_text(json.dumps({"id": machine, "name": stored}))
    assert machine_name.get_stable_machine_name(os.environ, FakeMachine().start()) == name
