"""What the person set aside: kept whole and private, for each comm home; what cannot be read is not written over."""

import os
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.comm.home import CommHome
from sot_tui.fleet import snoozes
from sot_tui.fleet.snoozes import StoredSnoozes
from sot_tui.fleet.values.attention import AgentStateWhenSnoozed
from tests.support.fake_system import MountedDisk

MARK = AgentStateWhenSnoozed("blocked", "2026-05-29T18:04:00Z", 2, "2026-05-29T18:00:00Z")


@pytest.fixture
def home(comm_home: Path) -> CommHome:
    return CommHome(str(comm_home))


def test_snoozes_are_private_and_are_read_back_after_a_restart(home: CommHome) -> None:
    assert snoozes.write_snoozes(home, os.environ, {"MyRepo-box": MARK}) == ""
    assert snoozes.read_snoozes(home, os.environ) == StoredSnoozes({"MyRepo-box": MARK}, "")
    path = paths.snoozed_agents_file_path(os.environ)
    assert os.stat(path).st_mode & 0o777 == 0o600
    for folder in (paths.daemon_state_folder(os.environ), paths.tui_state_folder(os.environ)):
        assert os.stat(folder).st_mode & 0o777 == 0o700
    assert os.listdir(paths.tui_state_folder(os.environ)) == ["aside.json"]


def test_missing_file_means_no_snoozes_and_is_not_created(home: CommHome) -> None:
    assert snoozes.read_snoozes(home, os.environ) == StoredSnoozes({}, "")
    assert not os.path.exists(paths.daemon_state_folder(os.environ))


def test_snoozes_of_two_comm_homes_are_both_kept(home: CommHome) -> None:
    other = home.replace(path="/elsewhere")
    snoozes.write_snoozes(home, os.environ, {"a": MARK})
    snoozes.write_snoozes(other, os.environ, {"b": MARK})
    assert (
        dict(snoozes.read_snoozes(home, os.environ).by_handle),
        dict(snoozes.read_snoozes(other, os.environ).by_handle),
    ) == (
        {"a": MARK},
        {"b": MARK},
    )
    snoozes.write_snoozes(other, os.environ, {})
    assert snoozes.read_snoozes(other, os.environ) == StoredSnoozes({}, "")
    assert dict(snoozes.read_snoozes(home, os.environ).by_handle) == {"a": MARK}


@pytest.mark.parametrize("data", [b"{", b"[]", b"\xff", b'{"x": NaN}'], ids=["torn", "no-object", "no-text", "nan"])
def test_unreadable_snooze_file_hides_nothing_and_is_left_alone(home: CommHome, data: bytes) -> None:
    snoozes.write_snoozes(home, os.environ, {"a": MARK})
    path = paths.snoozed_agents_file_path(os.environ)
    with open(path, "wb") as file:
        file.write(data)
    seen = snoozes.read_snoozes(home, os.environ)
    assert dict(seen.by_handle) == {}
    assert seen.error.startswith(f"{path} could not be read: ")
    assert snoozes.write_snoozes(home, os.environ, {"b": MARK}) == seen.error
    with open(path, "rb") as file:
        assert file.read() == data


@pytest.mark.parametrize("said", ['{"state": 1}', '{"unread": true}', '{"oldest": []}', "7", "null"])
def test_only_the_malformed_snooze_is_ignored(home: CommHome, said: str) -> None:
    snoozes.write_snoozes(home, os.environ, {})
    paths.make_tui_state_folder(home.disk, os.environ)
    with open(paths.snoozed_agents_file_path(os.environ), "w", encoding="utf-8") as file:
        file.write(f'{{"{home.path}": {{"a": {said}, "b": {{"state": "done"}}}}}}')
    assert dict(snoozes.read_snoozes(home, os.environ).by_handle) == {"b": AgentStateWhenSnoozed("done")}


@pytest.mark.parametrize("step", ["open", "write", "flush", "rename", "mkdir"])
def test_failed_write_is_reported_and_keeps_the_old_snoozes(home: CommHome, step: str) -> None:
    class Failing(MountedDisk):
        def __getattribute__(self, name: str) -> object:
            if name == step:
                return self.fail
            return super().__getattribute__(name)

        def fail(self, *words: object) -> None:
            if step != "open" or ".tmp." in str(words[0]):
                raise OSError(28, "No space left on device")
            raise FileNotFoundError(2, "No such file or directory")

    broken = home.replace(disk=Failing())
    if step != "mkdir":
        snoozes.write_snoozes(home, os.environ, {"a": MARK})
    before = snoozes.read_snoozes(home, os.environ)
    assert snoozes.write_snoozes(broken, os.environ, {"b": MARK}).endswith(
        "could not be written: No space left on device"
    )
    assert snoozes.read_snoozes(home, os.environ) == before
    if step != "mkdir":
        assert os.listdir(paths.tui_state_folder(os.environ)) == ["aside.json"]
