"""A look after a look: what stands as it stood is not taken apart again, and nothing is shown that is no more so."""

import json
import os
import socket
from pathlib import Path

import pytest
from hypothesis import given, strategies as st

from sot_tui.base import config
from sot_tui.cli.shared import fleet_snapshot
from sot_tui.client import endpoints
from sot_tui.comm import frames, registry
from sot_tui.comm.home import CommHome
from sot_tui.comm.registry import Registry
from sot_tui.fleet import from_registry, snoozes
from sot_tui.fleet.reading import scan
from sot_tui.fleet.values.attention import AgentStateWhenSnoozed
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry_lock import STUCK_LOCK_SECS, RegistryLockPhase
from tests.support.fake_system import JumpingClock
from tests.support.mailbox import TS, mail_home

ENTRIES: st.SearchStrategy[dict[str, object]] = st.dictionaries(
    st.sampled_from(["a", "b", "c", "ä\n"]),
    st.sampled_from(
        [
            {"state": "working", "summary": "x"},
            {"state": "working", "summary": "y"},
            {"done": True, "host": "box"},
            {"summary": "\ud800 half"},
            [],
            None,
            1,
            12,
        ]
    ),
)


def read(entries: dict[str, object], indent: int | None = None) -> Registry:
    book = registry.parse_registry(json.dumps({"protocol_version": 1, "agents": entries}, indent=indent).encode())
    assert book is not None
    return book


@given(st.lists(st.tuples(ENTRIES, st.sampled_from([None, 2])), max_size=6))
def test_repeated_scans_give_the_same_agents_as_a_fresh_scan(
    looks: list[tuple[dict[str, object], int | None]],
) -> None:
    named = from_registry.ParsedRegistryAgents()
    for entries, indent in looks:
        named = from_registry.parse_registry_agents(read(entries, indent), named)
        assert list(named.agents.items()) == list(from_registry.parse_registry_agents(read(entries)).agents.items())


def test_other_agents_stay_the_same_objects_when_one_entry_changes() -> None:
    first = from_registry.parse_registry_agents(read({"a": {"summary": "x"}, "b": {"summary": "x"}}))
    after = from_registry.parse_registry_agents(read({"a": {"summary": "x"}, "b": {"summary": "y"}}), first)
    assert after.agents["a"] is first.agents["a"]
    assert after.agents["b"].summary == "y"


def test_entry_changed_in_memory_is_not_looked_up_by_its_old_text() -> None:
    book = read({"a": {"summary": "x"}})
    first = from_registry.parse_registry_agents(read({"a": {"summary": "x"}}))
    book.entries_by_handle["a"]["summary"] = "y"
    assert from_registry.parse_registry_agents(book, first).agents["a"].summary == "y"


# -- one look at the whole --------------------------------------------------------------------------------------------


def seen(home: CommHome) -> Fleet:
    return scan.scan_fleet(home, os.environ, registry.read_registry(home))


@pytest.fixture
def home(comm_home: Path) -> CommHome:
    return mail_home(comm_home, clock=JumpingClock())


def test_missing_registry_gives_no_fleet(home: CommHome) -> None:
    assert fleet_snapshot.read_all_agent_states(home) is None


def test_fleet_names_every_agent_and_counts_mail_for_those_that_can_have_an_inbox(
    home: CommHome,
) -> None:
    Path(home.registry_path).write_text(json.dumps({"protocol_version": 1, "agents": {"a": {}, "b": {}, "../x": {}}}))
    Path(home.inbox_path("a")).write_bytes(frames.encode_frame("b", "a", "beta", "hello", TS) * 2)
    found = seen(home)
    assert list(found.registry_entries) == ["../x", "a", "b"]
    assert {handle: mail.unread for handle, mail in found.mail.items()} == {"a": 2, "b": 0}


@pytest.mark.parametrize(
    ("age_s", "looks"), [(None, 1), (0.0, 1), (STUCK_LOCK_SECS - 0.5, 1), (STUCK_LOCK_SECS, 2), (600.0, 2)]
)
def test_lock_is_checked_twice_if_it_has_long_been_held_and_otherwise_once(
    home: CommHome, age_s: float | None, looks: int
) -> None:
    """One look alone may meet a write of a moment on a file server whose clock is another."""
    clock = home.clock
    assert isinstance(clock, JumpingClock)
    Path(home.registry_path).write_text('{"agents": {}}')
    if age_s is not None:
        Path(home.registry_lock_path).write_text("box:m9:b9:1:4242:77\n")
        os.utime(home.registry_lock_path, (clock.now() - age_s, clock.now() - age_s))
    found = seen(home)
    assert clock.slept == [scan.LOCK_RECHECK_SECS] * (looks - 1)
    assert (found.lock.phase is RegistryLockPhase.FREE) is (age_s is None)


def test_startup_list_has_the_sessions_and_snoozes_if_no_engine_runs(home, monkeypatch):
    monkeypatch.setenv("SOT_SELF_HOST", "box")
    settings = config.load_config(os.environ)
    assert from_registry.build_startup_agent_snapshot(home, os.environ, settings) is None
    entries = {"a": {"state": "blocked"}, from_registry.get_user_mail_address("box", settings): {}}
    Path(home.registry_path).write_text(json.dumps({"protocol_version": 1, "agents": entries}))
    assert not snoozes.write_snoozes(home, os.environ, {"a": AgentStateWhenSnoozed("blocked", "", 0, "")})
    found = from_registry.build_startup_agent_snapshot(home, os.environ, settings)
    assert (list(found.registry_entries), list(found.snoozes), found.host, found.operator) == (["a"], ["a"], "box", "")

    path = Path(endpoints.local_socket_path(home, os.environ))
    path.parent.mkdir(parents=True)
    with socket.socket(socket.AF_UNIX) as engine:
        engine.bind(str(path))
        engine.listen()
        assert from_registry.build_startup_agent_snapshot(home, os.environ, settings) is None
    assert from_registry.build_startup_agent_snapshot(home, os.environ, settings), (
        "a dead engine's socket counts as none"
    )
