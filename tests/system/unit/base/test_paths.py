"""Where sot-tui keeps its own files."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from sot_tui.base import paths
from sot_tui.base.disk import Disk

if TYPE_CHECKING:
    from pathlib import Path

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
def test_folders_when_variables_are_set_then_these(environ: dict[str, str], config: str, state: str) -> None:
    assert paths.config_folder(environ) == config
    assert paths.settings_file(environ) == f"{config}/tui.toml"
    assert paths.daemon_state_folder(environ) == state
    assert paths.tui_state_folder(environ) == f"{state}/tui"


def test_topology_when_a_variable_names_it_then_that_file() -> None:
    assert paths.hosts_file_path(HOME) == "/h/.config/sot/hosts.toml"
    assert paths.hosts_file_path(HOME | {"SOT_HOSTS": "/x/hosts"}) == "/x/hosts"


def test_lane_socket_when_its_path_is_as_long_as_a_socket_s_may_be_then_it_is_used_and_a_longer_one_not() -> None:
    longest = "/" + "r" * (paths.MAX_SOCKET_PATH_BYTES - len("//lane.sock"))
    assert paths.capsule_socket_path(longest) == f"{longest}/lane.sock"
    assert paths.capsule_socket_path(f"{longest}r").startswith(f"{paths.fallback_socket_folder()}/")
    accented = "/" + "é" * 60  # bytes count, not signs
    assert paths.capsule_socket_path(accented).startswith(f"{paths.fallback_socket_folder()}/")


def test_state_root_when_its_disk_is_not_there_then_the_step_that_failed_is_raised(
    tmp_path: Path,
) -> None:
    """A `~/.local/state` that led to a disk not mounted was tried again for ever, and no dashboard began."""
    (tmp_path / "state").symlink_to("/not/mounted")
    with pytest.raises(FileNotFoundError):
        paths.make_daemon_state_folder(Disk(), {"XDG_STATE_HOME": f"{tmp_path}/state"})
    paths.make_daemon_state_folder(Disk(), {"XDG_STATE_HOME": f"{tmp_path}/a/b"})
    assert (tmp_path / "a/b/sot").is_dir()
