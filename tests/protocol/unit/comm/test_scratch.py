"""The small files of a session's hooks: their names, and that nothing of a draft stays behind."""

import os
from pathlib import Path

import pytest

from sot_tui.base.disk import Disk
from sot_tui.comm import scratch
from sot_tui.comm.home import CommHome


class Full(Disk):
    """A disk on which a file can be made, and nothing be written into it or put in its place."""

    def write(self, descriptor: int, data: bytes) -> None:
        raise OSError(28, f"No space left on device for {descriptor} {len(data)}")

    def rename(self, old: str, new: str) -> None:
        raise OSError(5, f"Input/output error at {old} and {new}")


@pytest.fixture
def home(comm_home: Path) -> CommHome:
    comm_home.mkdir(exist_ok=True)
    return CommHome(str(comm_home))


@pytest.mark.parametrize(
    ("text", "key"),
    [
        ("0b1c-9Z._", "0b1c-9Z._"),
        ("../../etc/x y\n", ".._.._etc_x_y_"),
        ("né", "n_"),
        ("x" * 150, "x" * 100),
        ("", ""),
    ],
)
def test_any_id_from_an_agent_gives_a_key_that_is_one_file_name_component(text: str, key: str) -> None:
    assert scratch.make_id_safe_for_file_name(text) == key


def test_committed_temp_file_replaces_its_target_and_leaves_nothing_else(home: CommHome) -> None:
    made = scratch.write_staged_temp_file(home, "a", "one")
    assert made is not None
    assert scratch.read_file(home, "a") == ""
    scratch.rename_staged_file_into_place(home, made)
    assert scratch.read_file(home, "a") == "one"
    assert os.listdir(home.state_folder) == ["a"]


def test_temp_file_that_the_disk_rejects_leaves_nothing_behind(home: CommHome) -> None:
    full = home.replace(disk=Full())
    assert scratch.write_staged_temp_file(full, "a", "one") is None
    assert os.listdir(home.state_folder) == []
    made = scratch.write_staged_temp_file(home, "a", "one")
    assert made is not None
    scratch.rename_staged_file_into_place(full, made)
    assert os.listdir(home.state_folder) == []
