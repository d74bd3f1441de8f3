"""The registry on the disk: three answers to a read, one way to write, the stamps, and liveness."""

import errno
import json
import math
import os
import stat
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.base.disk import Disk
from sot_tui.base.errors import UsageError
from sot_tui.base.race_points import set_race_point_listener
from sot_tui.comm import registry
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.comm.registry import (
    Registry,
    RegistryReadFailed,
    RegistryWriteFailed,
    RegistryWriteSucceeded,
    update_registry,
)
from sot_tui.comm.registry_lock import (
    HeldRegistryLock,
    RegistryLockTimeout,
    acquire_registry_lock,
    release_registry_lock,
)
from tests.protocol.faults.disks import CountingDisk, FailingDisk, Step
from tests.protocol.golden.tables import rows
from tests.support.fake_system import EPOCH, FakeMachine, JumpingClock
from tests.support.oracles import file_version

BOOK = {"protocol_version": 1, "agents": {"a-box": {"host": "box", "last_seen": "2026-05-29T18:04:00Z"}}}


@pytest.fixture
def home(tmp_path: Path) -> CommHome:
    made = CommHome(str(tmp_path / "comm"), Disk(), JumpingClock(), FakeMachine().start())
    ensure_comm_home(made)
    put(made, json.dumps(BOOK).encode())
    return made


def raw(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def put(home: CommHome, data: bytes) -> None:
    with open(home.registry_path, "wb") as file:
        file.write(data)


def book(home: CommHome) -> Any:
    with open(home.registry_path, "rb") as file:
        return json.loads(file.read())


def set_summary(text: str) -> Callable[[Registry], bool]:
    def change(found: Registry) -> bool:
        found.entries_by_handle["a-box"]["summary"] = text
        return True

    return change


class Flaky(CountingDisk):
    """A disk on which the first reads of the registry fail or are empty; it says what was done between them."""

    def __init__(self, *answers: bytes | OSError) -> None:
        super().__init__()
        self.answers = list(answers)

    def step(self, step: Step, act: Callable[[], Any]) -> Any:
        found = super().step(step, act)
        if step.name == "read_all" and self.answers:
            answer = self.answers.pop(0)
            if isinstance(answer, OSError):
                raise answer
            return answer
        return found


STALE = OSError(errno.ESTALE, os.strerror(errno.ESTALE))


# -- reading ----------------------------------------------------------------------------------------------------------


def test_existing_registry_is_read_once(home: CommHome) -> None:
    disk = CountingDisk()
    found = registry.read_registry(home.replace(disk=disk))
    assert isinstance(found, Registry)
    assert found.entry("a-box") == BOOK["agents"]["a-box"]  # type: ignore[index]
    assert [step.name for step in disk.steps] == ["open", "read_all", "close"]


@pytest.mark.parametrize("failures", [1, 2, 3])
@pytest.mark.parametrize("answer", [STALE, OSError(errno.EIO, "x"), b""])
def test_failed_or_empty_read_is_retried_three_times(home: CommHome, answer: bytes | OSError, failures: int) -> None:
    """WRI-13: an error or an empty read gets up to three fresh retries over roughly 200 ms."""
    disk = Flaky(*[answer] * failures)
    found = registry.read_registry(home.replace(disk=disk))
    assert isinstance(found, Registry)
    assert [step.name for step in disk.steps] == [
        *["open", "read_all", "close", "refresh_folder_cache"] * failures,
        *["open", "read_all", "close"],
    ]
    clock = home.clock
    assert isinstance(clock, JumpingClock)
    assert clock.slept == [0.1] * (failures - 1)


def test_registry_is_unreadable_after_four_failed_reads(home: CommHome) -> None:
    disk = Flaky(*[STALE] * 9)
    assert registry.read_registry(home.replace(disk=disk)) == RegistryReadFailed(
        missing=False, why="Stale file handle", errno=errno.ESTALE
    )
    assert len(disk.answers) == 5
    assert registry.read_registry(home.replace(disk=Flaky(*[b""] * 9))) == RegistryReadFailed(
        missing=False, why="it is empty"
    )


def test_bytes_that_do_not_parse_are_never_read_again(home: CommHome) -> None:
    """WRI-15: malformed content fails on the first read."""
    put(home, b"not json\n")
    disk = CountingDisk()
    found = registry.read_registry(home.replace(disk=disk))
    assert found == RegistryReadFailed(missing=False, why="it is not one JSON document with an object .agents")
    assert [step.name for step in disk.steps] == ["open", "read_all", "close"]


def test_missing_file_is_detected_at_the_open(home: CommHome) -> None:
    """WRI-14: only `open` decides whether the file exists; `stat` is not consulted."""
    os.unlink(home.registry_path)
    disk = CountingDisk()
    assert registry.read_registry(home.replace(disk=disk)) == RegistryReadFailed(
        missing=True, why="there is no registry.json"
    )
    assert [step.name for step in disk.steps] == ["open"]
    assert registry.read_registry(CommHome(home.path + "/none", Disk(), home.clock)).missing  # type: ignore[union-attr]


def test_registry_that_may_not_be_opened_is_unreadable_and_not_missing(home: CommHome) -> None:
    for error in (errno.EACCES, errno.ELOOP, errno.ENOTDIR, errno.ESTALE):
        found = registry.read_registry(home.replace(disk=FailingDisk(1, error, until=99)))
        assert found == RegistryReadFailed(missing=False, why=os.strerror(error), errno=error)


def test_failed_read_followed_by_a_missing_file_counts_as_missing(home: CommHome) -> None:
    class Gone(Flaky):
        def step(self, step: Step, act: Callable[[], Any]) -> Any:
            if step.name == "refresh_folder_cache":
                os.unlink(home.registry_path)
            return super().step(step, act)

    found = registry.read_registry(home.replace(disk=Gone(STALE)))
    assert found == RegistryReadFailed(missing=True, why="there is no registry.json")


# -- writing ----------------------------------------------------------------------------------------------------------


def test_replace_writes_the_whole_new_registry_if_the_change_asks_for_it(home: CommHome) -> None:
    written = update_registry(home, set_summary("new"), RegistryLockTimeout.RULED)
    assert isinstance(written, RegistryWriteSucceeded)
    assert book(home)["agents"]["a-box"]["summary"] == "new"
    assert dict(written.registry.entries_by_handle) == book(home)["agents"]
    assert stat.S_IMODE(os.stat(home.registry_path).st_mode) == 0o600
    assert sorted(os.listdir(home.path)) == ["inbox", "read", "registry.json", "self"]


def test_replace_with_nothing_to_write_keeps_the_same_file(home: CommHome) -> None:
    before = file_version(home.registry_path)
    written = update_registry(home, lambda _: False, RegistryLockTimeout.RULED)
    assert isinstance(written, RegistryWriteSucceeded)
    assert file_version(home.registry_path) == before
    assert ".registry.lock" not in os.listdir(home.path)


@pytest.mark.parametrize("data", [b"", b"not json\n", b"[]", b'{"agents":[]}', b'{"agents":{}}\n{"agents":{}}\n', None])
def test_replace_neither_writes_nor_repairs_an_unreadable_registry(home: CommHome, data: bytes | None) -> None:
    os.unlink(home.registry_path)
    if data is not None:
        put(home, data)
    asked: list[Registry] = []

    def change(found: Registry) -> bool:
        asked.append(found)
        return True

    outcome = update_registry(home, change, RegistryLockTimeout.RULED)
    assert outcome == RegistryWriteFailed("FAILED: the registry could not be read or updated, so nothing was written")
    assert not asked
    if data is None:
        assert not os.path.exists(home.registry_path)  # writers never create it
    else:
        assert raw(home.registry_path) == data
    assert not [name for name in os.listdir(home.path) if name.startswith((".registry", "registry.json."))]


def test_replace_releases_the_lock_and_writes_nothing_if_the_change_raises(home: CommHome) -> None:
    def change(found: Registry) -> bool:
        found.entries_by_handle["a-box"]["summary"] = object()
        return True

    with pytest.raises(TypeError):
        update_registry(home, change, RegistryLockTimeout.RULED)
    assert book(home) == BOOK
    assert isinstance(
        update_registry(home, set_summary("again"), RegistryLockTimeout.HEARTBEAT), RegistryWriteSucceeded
    )


def test_leftover_temp_file_does_not_hinder_a_replace_whatever_its_mode_or_target(
    home: CommHome, tmp_path: Path
) -> None:
    temp = home.registry_path + ".tmp"
    with open(temp, "w", encoding="ascii") as file:
        file.write("junk" * 1000)
    os.chmod(temp, 0o644)
    assert isinstance(update_registry(home, set_summary("one"), RegistryLockTimeout.RULED), RegistryWriteSucceeded)
    assert stat.S_IMODE(os.stat(home.registry_path).st_mode) == 0o600
    (tmp_path / "elsewhere").write_text("precious")
    os.symlink(tmp_path / "elsewhere", temp)
    assert isinstance(update_registry(home, set_summary("two"), RegistryLockTimeout.RULED), RegistryWriteSucceeded)
    assert (tmp_path / "elsewhere").read_text() == "precious"
    assert not os.path.islink(home.registry_path)
    assert book(home)["agents"]["a-box"]["summary"] == "two"


def test_replace_keeps_the_change_of_another_writer_in_between(home: CommHome) -> None:
    def change(found: Registry) -> bool:
        found.entries_by_handle["b-box"] = {"host": "other"}
        return True

    assert isinstance(registry.read_registry(home), Registry)
    assert isinstance(update_registry(home, change, RegistryLockTimeout.RULED), RegistryWriteSucceeded)
    assert isinstance(update_registry(home, set_summary("x"), RegistryLockTimeout.RULED), RegistryWriteSucceeded)
    assert set(book(home)["agents"]) == {"a-box", "b-box"}


def test_replace_takes_no_lock_if_the_caller_holds_it(home: CommHome) -> None:
    held = acquire_registry_lock(home, RegistryLockTimeout.RULED)
    assert isinstance(held, HeldRegistryLock)
    try:
        assert isinstance(
            registry.update_registry_while_locked(home, held, set_summary("inside")), RegistryWriteSucceeded
        )
        assert os.path.exists(home.registry_lock_path)
    finally:
        release_registry_lock(home, held)
    assert book(home)["agents"]["a-box"]["summary"] == "inside"


def test_replace_does_not_overwrite_newer_data_if_the_lock_was_removed_by_hand(
    home: CommHome,
) -> None:
    """A writer frozen for long, its lock removed by hand and taken by another: the other's write must stand."""

    def frozen(found: Registry) -> bool:
        found.entries_by_handle["a-box"]["summary"] = "old picture"
        os.unlink(home.registry_lock_path)
        with open(home.registry_lock_path, "w", encoding="ascii") as file:
            file.write("other:m2:b2:1:5:6\n")
        put(home, json.dumps({"agents": {"theirs": {}}}).encode())
        return True

    outcome = update_registry(home, frozen, RegistryLockTimeout.RULED)
    assert outcome == RegistryWriteFailed("FAILED: the registry could not be read or updated, so nothing was written")
    assert book(home) == {"agents": {"theirs": {}}}
    assert raw(home.registry_lock_path) == b"other:m2:b2:1:5:6\n"
    assert not os.path.exists(f"{home.registry_path}.tmp")


def test_replace_reports_a_held_lock_in_the_contracts_words(home: CommHome) -> None:
    with open(home.registry_lock_path, "w", encoding="ascii") as file:
        file.write("otherbox:m2:b2:1:5:6\n")
    outcome = update_registry(home, set_summary("x"), RegistryLockTimeout.RULED)
    assert isinstance(outcome, RegistryWriteFailed)
    assert outcome.message.startswith(
        f"ERROR: registry lock {home.registry_lock_path} is held by otherbox pid 5 start 6 ("
    )
    assert book(home) == BOOK


# -- liveness and stamps ----------------------------------------------------------------------------------------------

NOW = EPOCH


def _seen(text: str) -> str:
    if not text.startswith("{NOW"):
        return text
    offset = text.removeprefix("{NOW").removesuffix("s}")
    return format_timestamp(NOW + int(offset))


@pytest.mark.parametrize("row", rows("live"), ids=lambda row: repr(row["last_seen"]))
def test_liveness_matches_the_golden_table(row: dict[str, Any]) -> None:
    assert registry.is_entry_recently_seen({"last_seen": _seen(row["last_seen"])}, NOW) is row["live"]


@pytest.mark.parametrize(("age", "live"), [(599, True), (600, False), (601, False), (0, True), (-1, True)], ids=str)
def test_stamp_under_600_seconds_old_counts_as_live(age: int, *, live: bool) -> None:
    """LIV-01: liveness needs a well-formed `last_seen` from the last ten minutes."""
    assert registry.is_entry_recently_seen({"last_seen": format_timestamp(NOW - age)}, NOW) is live


@pytest.mark.parametrize("entry", [None, 5, "x", [], {}, {"last_seen": None}, {"last_seen": 5}, {"last_seen": ["x"]}])
def test_entry_without_a_stamp_is_not_live(entry: object) -> None:
    assert registry.is_entry_recently_seen(entry, NOW) is False


def test_variable_sets_how_long_an_entry_is_live(monkeypatch: pytest.MonkeyPatch) -> None:
    entry = {"last_seen": format_timestamp(NOW - 100)}
    monkeypatch.setenv("COMM_LIVE_SECS", "50")
    assert registry.is_entry_recently_seen(entry, NOW) is False
    assert registry.is_entry_recently_seen(entry, NOW, 600) is True
    monkeypatch.setenv("COMM_LIVE_SECS", "")
    assert registry.is_entry_recently_seen(entry, NOW) is True
    for wrong in ("ten", "-5", "1e3", "inf", "nan", "5s", "86401", " 5", "٣", "1.", ".5", "0x10"):
        monkeypatch.setenv("COMM_LIVE_SECS", wrong)
        with pytest.raises(UsageError) as caught:
            registry.is_entry_recently_seen(entry, NOW)
        assert caught.value.message == f"COMM_LIVE_SECS is not a number of seconds from 0 to 86400: {wrong!r}"


def test_touch_stamps_only_the_entry_of_its_handle(home: CommHome) -> None:
    registry.update_last_seen(home, "a-box")
    assert book(home)["agents"]["a-box"] == {"host": "box", "last_seen": format_timestamp(EPOCH)}
    before = file_version(home.registry_path)
    registry.update_last_seen(home, "nobody")
    assert file_version(home.registry_path) == before


@pytest.mark.parametrize("data", [b"", b"junk", None, b'{"agents":{"a-box":7}}'])
def test_touch_is_silent_if_the_registry_is_unusable(home: CommHome, data: bytes | None) -> None:
    os.unlink(home.registry_path)
    if data is not None:
        put(home, data)
    registry.update_last_seen(home, "a-box")
    assert not os.path.exists(home.registry_path) if data is None else raw(home.registry_path) == data


def test_touch_gives_up_silently_after_a_second_if_the_lock_is_held(home: CommHome) -> None:
    with open(home.registry_lock_path, "w", encoding="ascii") as file:
        file.write("otherbox:m2:b2:1:5:6\n")
    began = home.clock.monotonic()
    registry.update_last_seen(home, "a-box")
    assert home.clock.monotonic() - began == pytest.approx(1.0)
    assert book(home) == BOOK


def done_book(**entry: object) -> bytes:
    return json.dumps(
        {"agents": {"a-box": {"host": "box", "state": "done", "done": True, "note": "n", **entry}}}
    ).encode()


def test_clear_done_removes_only_done_once_the_user_has_viewed_it(home: CommHome) -> None:
    """WRK-18: viewing removes the `done` fact and turns a `done` state into `idle`; the rest is unchanged."""
    put(home, done_book(summary="s", status_at="x", last_seen="y", odd=[1]))
    assert isinstance(registry.clear_done_flag(home, "a-box", "BOX"), RegistryWriteSucceeded)
    assert book(home)["agents"]["a-box"] == {
        "host": "box",
        "state": "idle",
        "note": "n",
        "summary": "s",
        "status_at": "x",
        "last_seen": "y",
        "odd": [1],
    }
    put(home, done_book(state="working"))
    assert isinstance(registry.clear_done_flag(home, "a-box", "box"), RegistryWriteSucceeded)
    assert book(home)["agents"]["a-box"]["state"] == "working"


@pytest.mark.parametrize("entry", [{"host": "other"}, {"host": None}, {"host": 5}, {"host": ""}])
def test_clear_done_takes_no_lock_for_another_hosts_entry(home: CommHome, entry: dict[str, object]) -> None:
    put(home, done_book(**entry))
    disk = CountingDisk()
    assert registry.clear_done_flag(home.replace(disk=disk), "a-box", "box") is None
    assert [step for step in disk.steps if step.changes] == []


def test_clear_done_takes_no_lock_if_nothing_is_done(home: CommHome) -> None:
    for handle in ("a-box", "nobody"):
        disk = CountingDisk()
        assert registry.clear_done_flag(home.replace(disk=disk), handle, "box") is None
        assert [step for step in disk.steps if step.changes] == []
    put(home, b"junk")
    assert registry.clear_done_flag(home, "a-box", "box") is None


def test_clear_done_writes_nothing_if_another_cleared_it_first(home: CommHome) -> None:
    put(home, done_book())

    class Between(CountingDisk):
        def step(self, step: Step, act: Callable[[], Any]) -> Any:
            if step.name == "link":
                put(home, done_book().replace(b'"done": true, ', b""))
            return super().step(step, act)

    disk = Between()
    assert registry.clear_done_flag(home.replace(disk=disk), "a-box", "box") is None
    assert "rename" not in {step.name for step in disk.steps}


def test_clear_done_reports_a_held_lock_after_a_second(home: CommHome) -> None:
    put(home, done_book())
    with open(home.registry_lock_path, "w", encoding="ascii") as file:
        file.write("otherbox:m2:b2:1:5:6\n")
    outcome = registry.clear_done_flag(home, "a-box", "box")
    assert isinstance(outcome, RegistryWriteFailed)
    assert outcome.message.startswith("ERROR: registry lock ")


def test_replace_passes_each_named_test_point_in_order(home: CommHome) -> None:
    """The races of the stress tests are made at these points: one that is not said is a race that is never run."""
    points: list[str] = []
    set_race_point_listener(points.append)
    try:
        assert isinstance(update_registry(home, set_summary("x"), RegistryLockTimeout.RULED), RegistryWriteSucceeded)
    finally:
        set_race_point_listener(None)
    assert [point for point in points if point != "lock.recorded"] == [
        "lock.taken",
        "registry.read",
        "registry.flushed",
        "registry.renamed",
        "lock.released",
    ]


class Stuck(Disk):
    """A disk on which no file takes another's place."""

    def rename(self, old: str, new: str) -> None:
        raise OSError(errno.EIO, "Input/output error", old, None, new)


def test_replace_leaves_no_temp_file_if_the_rename_fails(home: CommHome) -> None:
    before = sorted(os.listdir(home.path))
    failed = update_registry(home.replace(disk=Stuck()), set_summary("x"), RegistryLockTimeout.RULED)
    assert failed == RegistryWriteFailed(
        "FAILED: the registry update could not be renamed into place (Input/output error), so nothing was written"
    )
    assert sorted(os.listdir(home.path)) == before
    assert book(home) == BOOK


def test_forget_row_removes_only_that_rows_entries_on_this_machine() -> None:
    entries: dict[str, Any] = {
        "its": {"host": "Box", "workspace_id": "ws-1"},
        "named": {"host": "box", "workspace_id": ""},
        "away": {"host": "far", "workspace_id": "ws-1"},
        "nowhere": {"workspace_id": "ws-1"},
        "other": {"host": "box", "workspace_id": "ws-2"},
        "free": {"host": "box"},
        "odd": ["ws-1"],
    }
    found = registry.parse_registry(json.dumps({"agents": entries}).encode())
    assert found is not None
    assert registry.remove_row_entries(found, "ws-1", "named", "box")
    assert list(found.entries_by_handle) == ["away", "nowhere", "other", "free", "odd"]
    assert not registry.remove_row_entries(found, "ws-1", "other", "box")
    assert list(found.entries_by_handle) == ["away", "nowhere", "other", "free", "odd"]


@pytest.mark.guard
def test_registry_update_that_is_not_valid_json_fails_and_keeps_the_file(home):
    Path(home.registry_path).write_text('{"agents":{}}')

    def add_nan(snapshot):
        snapshot.entries_by_handle["h"] = {"cost": math.nan}
        return True

    assert registry.update_registry(home, add_nan, RegistryLockTimeout.TOUCH).message == registry.NOT_WRITTEN
    assert Path(home.registry_path).read_text() == '{"agents":{}}'
