"""The daemon's stamps: only what runs, only what is of this box, only `last_seen`, and a warning each minute."""

import json
import os
from pathlib import Path
from typing import Any

import pytest

from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.engine.comm import heartbeats
from tests.support.fake_system import EPOCH, JumpingClock, MountedDisk

NOW = "2026-05-28T20:26:40Z"


@pytest.fixture
def home(comm_home: Path) -> CommHome:
    home = CommHome(str(comm_home), MountedDisk(), JumpingClock(EPOCH))
    ensure_comm_home(home)
    return home


def put(home: CommHome, agents: dict[str, Any]) -> None:
    with open(home.registry_path, "w", encoding="utf-8") as file:
        json.dump({"protocol_version": 1, "agents": agents}, file)


def agents(home: CommHome) -> dict[str, Any]:
    with open(home.registry_path, encoding="utf-8") as file:
        found: dict[str, Any] = json.load(file)["agents"]
        return found


def test_stamp_updates_only_the_last_seen_of_running_rows(home: CommHome) -> None:
    """LIV-04: a row's `last_seen` is refreshed once a minute, and its work state is left alone."""
    entry = {"host": "BOX", "last_seen": "2020-01-01T00:00:00Z", "state": "idle", "floor": "user", "x": [1]}
    put(home, {"a-box": entry, "b-box": entry, "c-mac": {**entry, "host": "mac"}})
    assert heartbeats.update_agents_last_seen(home, ["a-box", "c-mac", "nobody"], "box") == ""
    assert agents(home) == {
        "a-box": {**entry, "last_seen": NOW},
        "b-box": entry,
        "c-mac": {**entry, "host": "mac"},
    }


def test_stamp_writes_nothing_and_names_the_holder_if_the_lock_is_held(home: CommHome) -> None:
    """LIV-05: if the lock is unavailable, the daemon skips the stamp and warns."""
    put(home, {"a-box": {"host": "box", "last_seen": ""}})
    with open(home.registry_lock_path, "w", encoding="utf-8") as file:
        file.write("no record")
    said = heartbeats.update_agents_last_seen(home, ["a-box"], "box")
    assert said.startswith(
        "row liveness stamp failed: the comm registry could not be locked, read or written; once a row's last stamp is "
        "ten minutes old, sends to it fail as no live session (handles: a-box). ERROR: "
    )
    assert agents(home)["a-box"]["last_seen"] == ""


def test_stamp_warns_and_leaves_an_unreadable_registry_alone(home: CommHome) -> None:
    with open(home.registry_path, "wb") as file:
        file.write(b"{")
    assert heartbeats.UPDATE_FAILED_WARNING in heartbeats.update_agents_last_seen(home, ["a-box"], "box")
    with open(home.registry_path, "rb") as file:
        assert file.read() == b"{"


def test_stamp_takes_no_lock_if_no_row_runs(home: CommHome) -> None:
    before = os.stat(home.path).st_mtime_ns
    assert heartbeats.update_agents_last_seen(home, [], "box") == ""
    assert os.stat(home.path).st_mtime_ns == before


def test_pass_is_due_when_handles_change_or_a_minute_goes_by() -> None:
    """A stamp is due after 60 s, or as soon as the set of handles changes."""
    clock = JumpingClock()
    passes = heartbeats.HeartbeatSchedule(clock)
    assert not passes.is_due(())
    assert passes.is_due(("a",))
    passes.record_heartbeat_round(("a",))
    clock.advance(59.9)
    assert not passes.is_due(("a",))
    assert passes.is_due(("a", "b"))
    assert passes.is_due(())
    clock.advance(0.1)
    assert passes.is_due(("a",))
    passes.record_heartbeat_round(())
    clock.advance(500.0)
    assert not passes.is_due(())


@pytest.mark.parametrize("step", [8 * 3600.0, -8 * 3600.0], ids=["slept", "set back"])
def test_pass_is_due_at_once_if_only_the_wall_clock_has_moved(step: float) -> None:
    """After a night's sleep each row was stale, and refused its mail, until the rest of the old minute had gone by."""
    clock = JumpingClock()
    passes = heartbeats.HeartbeatSchedule(clock)
    passes.record_heartbeat_round(("a",))
    clock.wall += step
    assert passes.is_due(("a",))
    passes.record_heartbeat_round(("a",))
    assert not passes.is_due(("a",))


def test_pass_is_due_again_if_an_agent_is_registered_after_its_first_heartbeat() -> None:
    passes = heartbeats.HeartbeatSchedule(JumpingClock())
    passes.record_heartbeat_round(("a",), unregistered=frozenset({"a"}))
    assert not passes.is_due(("a",), unregistered=frozenset({"a"}))
    assert passes.is_due(("a",))
    passes.record_heartbeat_round(("a",))
    assert not passes.is_due(("a",))
