"""The registry lock, step by step: one process at a time on a real disk, a clock that jumps, a table of processes."""

import errno
import itertools
import os
import stat
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base.disk import Disk
from sot_tui.base.errors import UsageError
from sot_tui.base.process_proof import ProcessRecord
from sot_tui.base.race_points import set_race_point_listener
from sot_tui.comm import lock_files, lock_inspection, registry_lock
from sot_tui.comm.home import CommHome
from sot_tui.comm.lock_files import LockFileState
from sot_tui.comm.lock_inspection import RegistryLockReclaimMarkers, inspect_lock, inspect_reclaim_markers
from sot_tui.comm.registry_lock import (
    HeldRegistryLock,
    LockAlreadyFree,
    LockNotAcquired,
    RegistryLockNotCleared,
    RegistryLockTimeout,
    StaleLockCleared,
    acquire_registry_lock,
    clear_stale_lock,
    release_registry_lock,
)
from tests.protocol.faults.disks import CountingDisk, Step
from tests.support.fake_system import STALE_MOUNT, FakeMachine, FakeProcess, JumpingClock, MountedDisk

ELSEWHERE = ProcessRecord("otherbox", "m2", "b2", "1", "4242", "77")


class World:
    """One comm home, one clock, one machine; a process of it is a `CommHome`."""

    def __init__(self, path: Path) -> None:
        self.path = str(path)
        self.clock = JumpingClock()
        self.machine = FakeMachine()
        self.lock = f"{path}/.registry.lock"

    def process(self, disk: Disk | None = None, pid: int | None = None) -> CommHome:
        return CommHome(self.path, disk or MountedDisk(), self.clock, self.machine.start(pid))

    def record(self, home: CommHome) -> ProcessRecord:
        assert isinstance(home.procs, FakeProcess)
        return home.procs.record()

    def dead(self) -> ProcessRecord:
        home = self.process()
        record = self.record(home)
        self.machine.end(home.procs.pid())
        return record

    def hold(self, record: ProcessRecord | bytes, path: str = "") -> None:
        with open(path or self.lock, "wb") as file:
            file.write(record.serialized_lock_file_line.encode() if isinstance(record, ProcessRecord) else record)

    def marker(self, record: ProcessRecord) -> str:
        return f"{self.lock}.reclaim.{record.id_for_file_names}"

    def holder(self, path: str = "") -> str:
        with open(path or self.lock, encoding="ascii") as file:
            return file.read()

    def files(self) -> list[str]:
        return sorted(os.listdir(self.path))


@pytest.fixture
def world(tmp_path: Path) -> Iterator[World]:
    registry_lock.pop_holders_of_removed_stale_locks()
    yield World(tmp_path)
    registry_lock._reset_mutex_after_fork()  # a test that ends inside leaves nobody waiting


@pytest.fixture
def points() -> Iterator[list[str]]:
    found: list[str] = []
    set_race_point_listener(found.append)
    yield found
    set_race_point_listener(None)


def taken(outcome: HeldRegistryLock | LockNotAcquired) -> HeldRegistryLock:
    assert isinstance(outcome, HeldRegistryLock), outcome
    return outcome


def refused(outcome: HeldRegistryLock | LockNotAcquired) -> str:
    assert isinstance(outcome, LockNotAcquired), outcome
    return outcome.message


class Acting(MountedDisk):
    """A disk on which something happens elsewhere right before a step."""

    def __init__(self, name: str, path: str, act: Callable[[], None], *, times: int = 1) -> None:
        super().__init__()
        self.name = name
        self.target = path
        self.act = act
        self.times = times

    def _at(self, name: str, path: str) -> None:
        if self.times and name == self.name and path == self.target:
            self.times -= 1
            self.act()

    def link(self, source: str, target: str) -> None:
        self._at("link", target)
        super().link(source, target)

    def open(self, path: str, flags: int) -> int:
        self._at("open", path)
        return super().open(path, flags)

    def unlink(self, path: str) -> None:
        self._at("unlink", path)
        super().unlink(path)


class Refusing(MountedDisk):
    """A disk that answers some steps on a path with an error, done or not."""

    def __init__(self, name: str, path: str, error: int, *, times: int = 99, done: bool = False) -> None:
        super().__init__()
        self.name = name
        self.target = path
        self.error = error
        self.times = times
        self.lies = done

    def _refuse(self, name: str, path: str, act: Callable[[], Any]) -> Any:
        if name != self.name or path != self.target or not self.times:
            return act()
        self.times -= 1
        if self.lies:
            act()
        raise OSError(self.error, os.strerror(self.error), path)

    def link(self, source: str, target: str) -> None:
        self._refuse("link", target, lambda: super(Refusing, self).link(source, target))

    def open(self, path: str, flags: int) -> int:
        found: int = self._refuse("open", path, lambda: super(Refusing, self).open(path, flags))
        return found

    def stat(self, path: str) -> os.stat_result:
        found: os.stat_result = self._refuse("stat", path, lambda: super(Refusing, self).stat(path))
        return found

    def unlink(self, path: str) -> None:
        self._refuse("unlink", path, lambda: super(Refusing, self).unlink(path))


# -- take and release -------------------------------------------------------------------------------------------------


def test_taken_lock_names_its_holder_and_leaves_no_temp_file(world: World) -> None:
    home = world.process()
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    assert world.holder() == "box:m1:b1:4026531836:1001:101\n"
    assert held.record == world.record(home)
    assert world.files() == [".registry.lock"]
    assert stat.S_IMODE(os.stat(world.lock).st_mode) == 0o600
    assert os.stat(world.lock).st_nlink == 1
    release_registry_lock(home, held)
    assert world.files() == []
    assert world.clock.slept == []


def test_taking_a_free_lock_needs_few_steps(world: World) -> None:
    disk = CountingDisk()
    home = world.process(disk)
    release_registry_lock(home, taken(acquire_registry_lock(home, RegistryLockTimeout.RULED)))
    steps = [
        step.name for step in disk.steps if step.name not in {"read_mount_table", "real_path", "stat_following_links"}
    ]
    assert steps == ["open", "write", "close", "link", "stat", "unlink", "stat", "unlink"]


@pytest.mark.parametrize("error", [errno.EEXIST, errno.EIO, errno.ESTALE, errno.ETIMEDOUT, errno.EPERM])
def test_lock_is_taken_if_the_link_was_made_despite_an_error(world: World, error: int) -> None:
    """TAK-03: if `link` reports an error but did create the lock, the caller holds it."""
    home = world.process(Refusing("link", world.lock, error, times=1, done=True))
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT))
    assert world.holder() == held.record.serialized_lock_file_line
    assert world.files() == [".registry.lock"]
    assert world.clock.slept == []


def test_failed_link_does_not_take_a_lock_that_another_holds(world: World) -> None:
    world.hold(world.record(world.process()))
    assert "is held by box pid 1001 start 101" in refused(
        acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT)
    )
    assert world.files() == [".registry.lock"]


def test_take_neither_uses_nor_touches_an_existing_temp_file_with_its_name(world: World) -> None:
    """Two takers of one temp file would each find it to be the lock."""
    home = world.process()
    left = f"{world.lock}.tmp.{world.record(home).id_for_file_names}.1"
    world.hold(b"left\n", left)
    os.link(left, world.lock)
    world.hold(ELSEWHERE)  # the same file under both names
    assert "is held by otherbox pid 4242" in refused(acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT))
    assert world.holder() == world.holder(left) == ELSEWHERE.serialized_lock_file_line


def test_two_machines_with_the_same_name_and_pid_are_different_takers(world: World) -> None:
    """Without proof fields two records can be one text; the temp files still are two."""
    disk = MountedDisk(STALE_MOUNT)
    one = CommHome(world.path, disk, world.clock, FakeMachine(machine="m1").start(7))
    two = CommHome(world.path, disk, world.clock, FakeMachine(machine="m2").start(7))
    held = taken(acquire_registry_lock(one, RegistryLockTimeout.HEARTBEAT))
    registry_lock._thread_mutex.release()  # the other one is another process
    assert "No box can prove box pid 7 dead" in refused(acquire_registry_lock(two, RegistryLockTimeout.HEARTBEAT))
    registry_lock._thread_mutex.acquire()
    release_registry_lock(one, held)


def test_release_keeps_a_lock_that_was_removed_by_hand_and_taken_by_another(world: World) -> None:
    home = world.process()
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    os.unlink(world.lock)
    world.hold(ELSEWHERE)
    os.utime(world.lock, (1, 1))  # a moment of its own, as it may have the inode of the other
    release_registry_lock(home, held)
    assert world.holder() == ELSEWHERE.serialized_lock_file_line
    assert not registry_lock._thread_mutex.locked()


def test_release_gives_the_turn_back_if_the_lock_is_gone_or_its_status_is_unreadable(world: World) -> None:
    home = world.process()
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    os.unlink(world.lock)
    release_registry_lock(home, held)
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    release_registry_lock(home.replace(disk=Refusing("stat", world.lock, errno.EIO)), held)
    assert world.files() == []
    assert not registry_lock._thread_mutex.locked()


# -- bounds -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("wait", "tries", "bound"), [(RegistryLockTimeout.RULED, 200, 10.0), (RegistryLockTimeout.TOUCH, 20, 1.0)]
)
def test_lock_of_a_live_process_is_tried_every_50_ms_until_the_bound(
    world: World, wait: RegistryLockTimeout, tries: int, bound: float
) -> None:
    """BND-01: a waiter retries at 50 ms intervals until its deadline."""
    world.hold(world.record(world.process()))
    disk = CountingDisk()
    refused(acquire_registry_lock(world.process(disk), wait))
    assert sum(world.clock.slept) == pytest.approx(bound)
    assert all(slept == pytest.approx(0.05) for slept in world.clock.slept)
    links = [step for step in disk.steps if step.name == "link"]
    assert len(links) == pytest.approx(tries, abs=1)  # the last one falls on the deadline, as floats have it
    assert {step.args[1] for step in links} == {world.lock}


def test_heartbeat_tries_the_lock_once_and_does_not_sleep(world: World) -> None:
    world.hold(world.record(world.process()))
    disk = CountingDisk()
    refused(acquire_registry_lock(world.process(disk), RegistryLockTimeout.HEARTBEAT))
    assert world.clock.slept == []
    assert len([step for step in disk.steps if step.name == "link"]) == 1


def test_variable_sets_the_bound_of_ruled_waits_only(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    world.hold(world.record(world.process()))
    monkeypatch.setenv("SOT_LOCK_WAIT_SECS", "0.3")
    refused(acquire_registry_lock(world.process(), RegistryLockTimeout.RULED))
    assert sum(world.clock.slept) == pytest.approx(0.3)
    refused(acquire_registry_lock(world.process(), RegistryLockTimeout.TOUCH))
    assert sum(world.clock.slept) == pytest.approx(1.3)
    monkeypatch.setenv("SOT_LOCK_WAIT_SECS", "0")
    refused(acquire_registry_lock(world.process(), RegistryLockTimeout.RULED))
    assert sum(world.clock.slept) == pytest.approx(1.3)


@pytest.mark.parametrize("wrong", ["soon", "-1", "1e3", "inf", "86401"])
def test_invalid_wait_variable_is_a_usage_error_and_takes_nothing(
    world: World, monkeypatch: pytest.MonkeyPatch, wrong: str
) -> None:
    monkeypatch.setenv("SOT_LOCK_WAIT_SECS", wrong)
    with pytest.raises(UsageError) as caught:
        acquire_registry_lock(world.process(), RegistryLockTimeout.RULED)
    assert caught.value.message == f"SOT_LOCK_WAIT_SECS is not a number of seconds from 0 to 86400: {wrong!r}"
    assert world.files() == []
    taken(acquire_registry_lock(world.process(), RegistryLockTimeout.TOUCH))


def test_lock_released_within_the_bound_is_taken_at_the_next_try(world: World) -> None:
    world.hold(world.record(world.process()))

    def released(_: float) -> None:
        if sum(world.clock.slept) > 2.999 and os.path.exists(world.lock):
            os.unlink(world.lock)

    world.clock.on_sleep = released
    taken(acquire_registry_lock(world.process(), RegistryLockTimeout.RULED))
    assert sum(world.clock.slept) == pytest.approx(3.0)


def test_no_try_starts_after_the_deadline_even_if_the_lock_is_freed_then(world: World) -> None:
    """BND-09: once the deadline has passed, there are no more attempts."""
    world.hold(world.record(world.process()))

    def released(_: float) -> None:
        if sum(world.clock.slept) > 0.999:
            os.unlink(world.lock)

    world.clock.on_sleep = released
    sentence = refused(acquire_registry_lock(world.process(), RegistryLockTimeout.TOUCH))
    assert sentence.endswith(
        "was held by box pid 1001 start 101 when last read (it is running); it may have been released since. Retry."
    )
    assert world.files() == []


@pytest.mark.parametrize("error", [errno.EPERM, errno.EOPNOTSUPP, errno.EACCES, errno.EROFS, errno.EMLINK])
def test_take_reports_at_once_that_links_cannot_be_made(world: World, error: int) -> None:
    sentence = refused(
        acquire_registry_lock(world.process(Refusing("link", world.lock, error)), RegistryLockTimeout.RULED)
    )
    assert sentence == (
        f"registry lock {world.lock} was not taken: cannot hard-link in {world.path}: "
        f"{errno.errorcode[error]} ({os.strerror(error)})"
    )
    assert world.clock.slept == []
    assert world.files() == []


def test_no_reclaim_starts_if_a_later_link_returns_after_the_deadline(world: World) -> None:
    """BND-06: each failed retry is followed by a deadline check."""
    dead = world.dead()
    world.hold(world.record(world.process()))
    links = []

    def slow() -> None:
        links.append(1)
        if len(links) == 2:
            world.hold(dead)
            world.clock.advance(60)

    sentence = refused(
        acquire_registry_lock(world.process(Acting("link", world.lock, slow, times=9)), RegistryLockTimeout.RULED)
    )
    assert len(links) == 2
    assert world.files() == [".registry.lock"]
    assert sentence.endswith(": it took the lock just then. If it is dead, run any comm command on box.")


def test_take_leaves_no_temp_file_if_its_record_cannot_be_written(world: World) -> None:
    class Full(MountedDisk):
        def write(self, descriptor: int, data: bytes) -> None:
            os.write(descriptor, data[:9])
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    sentence = refused(acquire_registry_lock(world.process(Full()), RegistryLockTimeout.RULED))
    assert f"its record could not be written in {world.path}: ENOSPC (No space left on device)" in sentence
    assert world.files() == []


@pytest.mark.parametrize("error", [errno.EIO, errno.ESTALE, errno.ENOENT])
def test_take_retries_after_a_transient_error(world: World, error: int) -> None:
    taken(acquire_registry_lock(world.process(Refusing("link", world.lock, error, times=3)), RegistryLockTimeout.RULED))
    assert sum(world.clock.slept) == pytest.approx(0.15)


def test_take_in_a_missing_home_says_what_could_not_be_written(world: World) -> None:
    home = world.process().replace(path=f"{world.path}/none")
    sentence = refused(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    assert sentence == (
        f"registry lock {home.registry_lock_path} was not taken: its record could not be written in {home.path}: "
        "ENOENT (No such file or directory)"
    )
    assert world.clock.slept == []


# -- reclaim ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("wait", list(RegistryLockTimeout))
def test_dead_holder_is_reclaimed_on_the_first_try_even_after_the_deadline(
    world: World, wait: RegistryLockTimeout
) -> None:
    """RCL-01, RCL-09: a dead holder's lock is reclaimed and taken in the first attempt, whatever the deadline."""
    dead = world.dead()
    world.hold(dead)
    home = world.process()
    held = taken(acquire_registry_lock(home, wait))
    assert world.clock.slept == [1.0]
    assert world.holder() == held.record.serialized_lock_file_line
    assert world.files() == [".registry.lock", os.path.basename(world.marker(dead))]
    assert world.holder(world.marker(dead)) == held.record.serialized_lock_file_line
    assert stat.S_IMODE(os.stat(world.marker(dead)).st_mode) == 0o600
    release_registry_lock(home, held)
    assert world.files() == [os.path.basename(world.marker(dead))]
    assert registry_lock.pop_holders_of_removed_stale_locks(threading.get_ident()) == [dead]
    assert registry_lock.pop_holders_of_removed_stale_locks() == []  # it is told once


def test_reclaim_is_reported_only_by_the_thread_that_did_it(world: World) -> None:
    dead = world.dead()
    world.hold(dead)
    home = world.process()
    writer = threading.Thread(
        target=lambda: release_registry_lock(home, taken(acquire_registry_lock(home, RegistryLockTimeout.RULED)))
    )
    writer.start()
    writer.join()
    assert registry_lock.pop_holders_of_removed_stale_locks(threading.get_ident()) == []
    assert registry_lock.pop_holders_of_removed_stale_locks() == [dead]


def test_reclaim_steps_come_in_the_contracts_order(world: World, points: list[str]) -> None:
    """RCL-02, RSD-02: a reclaim creates its marker, waits 1 s, and rereads the holder before deleting the lock."""
    dead = world.dead()
    world.hold(dead)
    disk = CountingDisk()
    taken(acquire_registry_lock(world.process(disk), RegistryLockTimeout.RULED))
    names = [
        (step.name, os.path.basename(str(step.args[-1] if step.name == "link" else step.args[0])))
        for step in disk.steps
        if step.name in {"refresh_folder_cache", "link", "unlink", "open"} and ".tmp." not in str(step.args[-1])
        if ".tmp." not in str(step.args[0]) or step.name == "link"
    ]
    lock = ".registry.lock"
    marker = os.path.basename(world.marker(dead))
    folder = os.path.basename(world.path)
    assert names == [
        ("link", lock),
        ("refresh_folder_cache", folder),
        ("open", lock),
        ("link", marker),
        ("refresh_folder_cache", folder),
        ("open", lock),
        ("unlink", lock),
        ("link", lock),
    ]
    assert points == [
        "lock.recorded",
        "lock.failed",
        "lock.judged",
        "lock.recorded",
        "lock.marked",
        "lock.settled",
        "lock.reread",
        "lock.removed",
        "lock.recorded",
        "lock.taken",
    ]


def test_holder_whose_pid_was_reused_is_reclaimed(world: World) -> None:
    dead = world.dead()
    world.hold(dead)
    world.machine.start(int(dead.pid))
    taken(acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT))


def test_holder_from_before_a_reboot_is_reclaimed(world: World) -> None:
    world.hold(world.record(world.process()))
    world.machine.reboot()
    taken(acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT))


def unprovable(world: World) -> list[ProcessRecord]:
    live = world.record(world.process())
    return [
        live,
        live.replace(start="-"),
        live.replace(namespace="4026532999"),
        live.replace(pid="99999", namespace="-"),
        live.replace(machine="m2", boot="b0"),
        live.replace(name="clone", boot="b0"),
        live.replace(machine="-", boot="-", namespace="-", start="-", pid="99999"),
        ELSEWHERE,
    ]


@pytest.mark.parametrize("kind", range(8))
@pytest.mark.slow
def test_holder_that_cannot_be_proved_dead_is_never_forced(world: World, kind: int) -> None:
    """PRF-07: a lock is broken only on proof that its holder is dead, however long the wait."""
    holder = unprovable(world)[kind]
    world.hold(holder)
    world.clock.wall += 1_000_000
    for wait in RegistryLockTimeout:
        refused(acquire_registry_lock(world.process(), wait))
    assert isinstance(clear_stale_lock(world.process()), RegistryLockNotCleared)
    assert world.files() == [".registry.lock"]
    assert world.holder() == holder.serialized_lock_file_line


def test_mount_without_fresh_reads_reclaims_nothing_and_writes_no_proof(
    world: World,
) -> None:
    """LCK-05, PRF-04: on a mount that may serve stale data, the proof fields are left as `-`."""
    world.hold(world.dead())
    sentence = refused(acquire_registry_lock(world.process(MountedDisk(STALE_MOUNT)), RegistryLockTimeout.RULED))
    assert (
        ": this box cannot prove a death in this comm home. If it is dead: run any comm command on box, or, if "
        in sentence
    )
    assert world.files() == [".registry.lock"]
    os.unlink(world.lock)
    held = taken(acquire_registry_lock(world.process(MountedDisk(STALE_MOUNT)), RegistryLockTimeout.RULED))
    assert world.holder() == held.record.serialized_lock_file_line == f"box:-:-:-:{held.record.pid}:-\n"


def test_lock_that_another_took_during_the_settle_is_not_removed(world: World) -> None:
    world.hold(world.dead())
    other = world.record(world.process())

    def settle(seconds: float) -> None:
        if seconds == 1.0:
            os.unlink(world.lock)
            world.hold(other)

    world.clock.on_sleep = settle
    sentence = refused(acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT))
    assert world.holder() == other.serialized_lock_file_line
    assert f"is held by box pid {other.pid} start {other.start} (" in sentence
    assert sentence.endswith(": it took the lock during the reclaim. If it is dead, run any comm command on box.")


def test_lock_that_is_gone_after_the_settle_is_taken_by_the_next_try(world: World) -> None:
    def settle(seconds: float) -> None:
        if seconds == 1.0:
            os.unlink(world.lock)

    world.hold(world.dead())
    world.clock.on_sleep = settle
    taken(acquire_registry_lock(world.process(), RegistryLockTimeout.RULED))
    assert world.clock.slept == [1.0, pytest.approx(0.05)]


def test_take_reports_a_lock_that_is_gone_after_the_settle_and_the_deadline(world: World) -> None:
    world.hold(world.dead())
    world.clock.on_sleep = lambda _: os.unlink(world.lock)
    sentence = refused(acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT))
    assert sentence == f"registry lock {world.lock} was not taken by the deadline: it was released just then. Retry."


def test_retake_fails_and_removes_nobody_if_another_retakes_first(world: World) -> None:
    other = world.record(world.process())
    world.hold(world.dead())
    done: list[str] = []

    def at(point: str) -> None:
        if point == "lock.removed":
            done.append(point)
            world.hold(other)

    set_race_point_listener(at)
    try:
        sentence = refused(acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT))
    finally:
        set_race_point_listener(None)
    assert done == ["lock.removed"]
    assert world.holder() == other.serialized_lock_file_line
    assert ": it took the lock during the reclaim. If it is dead," in sentence


def test_failed_reread_keeps_the_lock_and_the_next_try_adopts_the_marker(world: World) -> None:
    dead = world.dead()
    world.hold(dead)
    disk = Refusing("open", world.lock, errno.EIO, times=0)
    seen: list[int] = []

    def once(seconds: float) -> None:
        if seconds == 1.0 and not seen:
            seen.append(1)
            disk.times = 1

    world.clock.on_sleep = once
    home = world.process(disk)
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    assert world.clock.slept == [1.0, pytest.approx(0.05), 1.0]  # a second try, which settles anew
    assert world.holder(world.marker(dead)) == held.record.serialized_lock_file_line


@pytest.mark.parametrize("error", [errno.EIO, errno.ESTALE, errno.EACCES])
def test_dead_lock_that_cannot_be_removed_is_not_taken(world: World, error: int) -> None:
    dead = world.dead()
    world.hold(dead)
    sentence = refused(
        acquire_registry_lock(world.process(Refusing("unlink", world.lock, error)), RegistryLockTimeout.HEARTBEAT)
    )
    assert world.holder() == dead.serialized_lock_file_line
    assert f": it is dead, but the lock could not be removed ({errno.errorcode[error]} (" in sentence


def test_lock_is_retaken_if_its_removal_succeeds_but_reports_it_as_gone(world: World) -> None:
    world.hold(world.dead())
    taken(
        acquire_registry_lock(
            world.process(Refusing("unlink", world.lock, errno.ENOENT, times=1, done=True)),
            RegistryLockTimeout.HEARTBEAT,
        )
    )


# -- markers ----------------------------------------------------------------------------------------------------------


def test_walk_passes_the_marker_of_a_reclaimer_that_died_too(world: World) -> None:
    """RCL-04: when a reclaimer dies, a waiter takes over through a marker named after it."""
    chain = [world.dead() for _ in range(5)]
    world.hold(chain[0])
    for one, other in itertools.pairwise(chain):
        world.hold(other, world.marker(one))
    held = taken(acquire_registry_lock(world.process(), RegistryLockTimeout.RULED))
    assert world.clock.slept == [1.0]
    assert world.holder(world.marker(chain[-1])) == held.record.serialized_lock_file_line
    assert len(world.files()) == 6  # every marker is kept


def test_walk_stops_at_its_first_marker_after_the_deadline(world: World) -> None:
    """BND-06: following a chain of markers stops when time runs out."""
    one = world.dead()
    two = world.dead()
    three = world.dead()
    world.hold(one)
    world.hold(two, world.marker(one))
    sentence = refused(acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT))
    assert ": it is dead, but its reclaim chain was still being walked at the deadline. If it is dead, run" in sentence
    assert not os.path.exists(world.marker(two))
    assert world.clock.slept == []
    # A clock that passes the deadline within the walk is seen at the next marker.
    world.hold(three, world.marker(two))
    slow = Acting("open", world.marker(two), lambda: world.clock.advance(60))
    assert "was still being walked at the deadline" in refused(
        acquire_registry_lock(world.process(slow), RegistryLockTimeout.RULED)
    )
    assert not os.path.exists(world.marker(three))


@pytest.mark.parametrize("wait", list(RegistryLockTimeout))
def test_only_the_live_reclaimer_acts(world: World, wait: RegistryLockTimeout) -> None:
    """RCL-03: a waiter leaves the reclaim to whoever made the marker."""
    dead = world.dead()
    live = world.record(world.process())
    world.hold(dead)
    world.hold(live, world.marker(dead))
    sentence = refused(acquire_registry_lock(world.process(), wait))
    assert f"is held by box pid {dead.pid} start {dead.start} (" in sentence
    assert (
        f": it is dead, but its reclaim by box pid {live.pid} did not finish: it is running. "
        "If it is dead, run any comm command on box."
    ) in sentence
    assert world.holder() == dead.serialized_lock_file_line


def test_nobody_can_pass_a_marker_that_names_a_record_already_passed(world: World) -> None:
    """RCL-08: the walk stops when the markers form a cycle."""
    one = world.dead()
    two = world.dead()
    world.hold(one)
    world.hold(two, world.marker(one))
    world.hold(one, world.marker(two))
    sentence = refused(acquire_registry_lock(world.process(), RegistryLockTimeout.RULED))
    assert sentence.endswith(
        f": its reclaim marker {world.marker(two)} names {one.serialized_lock_file_line.strip()}, which its reclaim "
        "chain already holds, "
        f"so no reclaim can pass it. If its holder is dead, remove {world.lock} by hand and retry."
    )
    assert f"registry lock {world.lock} still held (" in sentence
    assert world.holder() == one.serialized_lock_file_line


def test_walk_adopts_a_marker_that_names_this_process(world: World) -> None:
    home = world.process()
    dead = world.dead()
    world.hold(dead)
    world.hold(world.record(home), world.marker(dead))
    taken(acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT))
    assert world.clock.slept == [1.0]
    assert os.path.exists(world.marker(dead))  # it is kept: what the walk passed was another's


def test_process_without_a_machine_id_adopts_no_marker(world: World) -> None:
    """RCL-07: a process without proof fields treats no lock or marker as its own."""
    world.machine.machine = "-"
    home = world.process()
    dead = world.dead()
    world.hold(dead)
    world.hold(world.record(home), world.marker(dead))
    assert "did not finish: it is running" in refused(acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT))
    os.unlink(world.marker(dead))
    world.hold(world.record(home))
    assert "it is running" in refused(acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT))
    assert world.files() == [".registry.lock"]


@pytest.mark.parametrize(
    ("content", "why"),
    [
        (b"what is this\n", "names no holder (what is this), so no reclaim can pass it"),
        (b"", "names no holder (it is empty), so no reclaim can pass it"),
        (None, "is a folder, so no reclaim can pass it"),
    ],
)
@pytest.mark.slow
def test_nobody_can_pass_a_marker_that_does_not_parse(world: World, content: bytes | None, why: str) -> None:
    dead = world.dead()
    world.hold(dead)
    if content is None:
        os.mkdir(world.marker(dead))
    else:
        world.hold(content, world.marker(dead))
    sentence = refused(acquire_registry_lock(world.process(), RegistryLockTimeout.RULED))
    assert (
        f": its reclaim marker {world.marker(dead)} {why}. If its holder is dead, remove {world.lock} by hand"
        in sentence
    )


def test_lock_stays_if_a_marker_cannot_be_read(world: World) -> None:
    dead = world.dead()
    world.hold(dead)
    world.hold(world.dead(), world.marker(dead))
    disk = Refusing("open", world.marker(dead), errno.EACCES)
    sentence = refused(acquire_registry_lock(world.process(disk), RegistryLockTimeout.HEARTBEAT))
    assert (
        f": it is dead, but its reclaim marker {world.marker(dead)} could not be read (EACCES (Permission" in sentence
    )
    assert world.holder() == dead.serialized_lock_file_line


def test_lock_stays_if_the_marker_cannot_be_taken(world: World) -> None:
    dead = world.dead()
    world.hold(dead)
    disk = Refusing("link", world.marker(dead), errno.ENOSPC)
    sentence = refused(acquire_registry_lock(world.process(disk), RegistryLockTimeout.HEARTBEAT))
    assert (
        f": it is dead, but its reclaim marker could not be taken (cannot hard-link in {world.path}: ENOSPC" in sentence
    )
    assert world.files() == [".registry.lock"]


@pytest.mark.parametrize("error", [errno.EEXIST, errno.EIO])
def test_marker_is_taken_if_its_link_was_made_despite_an_error(world: World, error: int) -> None:
    dead = world.dead()
    world.hold(dead)
    taken(
        acquire_registry_lock(
            world.process(Refusing("link", world.marker(dead), error, times=1, done=True)),
            RegistryLockTimeout.HEARTBEAT,
        )
    )


def test_walk_retries_the_name_of_a_marker_that_was_just_removed(world: World) -> None:
    dead = world.dead()
    world.hold(dead)
    world.hold(world.record(world.process()), world.marker(dead))
    disk = Acting("open", world.marker(dead), lambda: os.unlink(world.marker(dead)))
    taken(acquire_registry_lock(world.process(disk), RegistryLockTimeout.HEARTBEAT))


def test_walk_tries_the_name_of_a_vanishing_marker_exactly_four_times(
    world: World,
) -> None:
    """A server can say "exists" of a name that nobody finds: the walk must end, and the lock stays."""
    dead = world.dead()
    world.hold(dead)
    disk = Refusing("link", world.marker(dead), errno.EEXIST)
    sentence = refused(acquire_registry_lock(world.process(disk), RegistryLockTimeout.HEARTBEAT))
    assert "its reclaim marker was removed just then" in sentence
    assert 99 - disk.times == registry_lock.MAX_MARKER_RETRIES + 1
    assert world.holder() == dead.serialized_lock_file_line


# -- a lock that a thread of this process left ------------------------------------------------------------------------


def test_lock_left_by_a_thread_is_reclaimed_through_a_marker_naming_this_process(
    world: World, points: list[str]
) -> None:
    """LAY-07, RCL-05: the daemon reclaims a lock that its own thread abandoned, then deletes its own marker."""
    disk = CountingDisk()
    home = world.process(disk)
    me = world.record(home)
    world.hold(me)
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT))
    assert world.clock.slept == [1.0]
    assert world.files() == [".registry.lock"]
    changes = [
        Step(step.name, (step.args[-1] if step.name == "link" else step.args[0],))
        for step in disk.steps
        if step.name in {"link", "unlink"}
    ]
    order = [
        changes.index(Step("link", (world.marker(me),))),
        changes.index(Step("unlink", (world.lock,))),
        changes.index(Step("unlink", (world.marker(me),))),
        len(changes) - changes[::-1].index(Step("link", (world.lock,))),
    ]
    assert order == sorted(order)  # a holder that dies with a marker naming itself wedges the lock
    assert "lock.marked" in points
    release_registry_lock(home, held)


def test_next_take_of_the_same_process_clears_a_failed_release(world: World) -> None:
    disk = Refusing("unlink", world.lock, errno.EIO, times=1)
    home = world.process(disk)
    release_registry_lock(home, taken(acquire_registry_lock(home, RegistryLockTimeout.RULED)))
    assert world.files() == [".registry.lock"]
    assert "it is running" in refused(acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT))
    release_registry_lock(home, taken(acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT)))
    assert world.files() == []


def test_marker_is_removed_too_if_the_left_lock_is_gone_after_the_settle(world: World) -> None:
    home = world.process()
    world.hold(world.record(home))
    world.clock.on_sleep = lambda _: os.unlink(world.lock)
    refused(acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT))
    assert world.files() == []


def test_marker_stays_until_adopted_if_the_reread_of_a_left_lock_fails(world: World) -> None:
    disk = Refusing("open", world.lock, errno.EIO, times=0)
    home = world.process(disk)
    me = world.record(home)
    world.hold(me)
    world.clock.on_sleep = lambda _: setattr(disk, "times", 1)
    sentence = refused(acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT))
    assert world.files() == [".registry.lock", os.path.basename(world.marker(me))]
    assert "its record could not be read (EIO" in sentence or "is held by" in sentence
    world.clock.on_sleep = None
    disk.times = 0
    release_registry_lock(home, taken(acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT)))
    assert world.files() == []


def test_no_marker_is_removed_if_the_walk_from_a_left_lock_passed_another(world: World) -> None:
    """RCL-06: the marker stays if the walk met another process's record."""
    home = world.process()
    me = world.record(home)
    dead = world.dead()
    world.hold(me)
    world.hold(dead, world.marker(me))
    taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    assert os.path.exists(world.marker(me))
    assert os.path.exists(world.marker(dead))


def test_lock_is_taken_even_if_the_own_marker_cannot_be_removed(world: World) -> None:
    home = world.process()
    me = world.record(home)
    world.hold(me)
    taken(
        acquire_registry_lock(
            home.replace(disk=Refusing("unlink", world.marker(me), errno.EIO)), RegistryLockTimeout.HEARTBEAT
        )
    )
    assert os.path.exists(world.marker(me))


# -- one thread at a time ---------------------------------------------------------------------------------------------


def test_wait_for_another_threads_turn_is_bounded(world: World) -> None:
    """FLD-09: a thread that times out behind another reports that the lock `was not tried`."""
    home = world.process()
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    disk = CountingDisk()
    for wait, bound in (
        (RegistryLockTimeout.HEARTBEAT, 0.0),
        (RegistryLockTimeout.TOUCH, 1.0),
        (RegistryLockTimeout.RULED, 10.0),
    ):
        began = world.clock.mono
        assert refused(acquire_registry_lock(home.replace(disk=disk), wait)) == (
            f"registry lock {world.lock} was not tried: another thread of this daemon held its turn past the bound"
        )
        assert world.clock.mono - began == pytest.approx(bound)
    assert disk.steps == []
    release_registry_lock(home, held)


def test_late_turn_counts_against_the_same_deadline(world: World) -> None:
    """BND-07: time spent queueing behind other threads comes out of the lock's timeout."""
    home = world.process()
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    other = world.record(world.process())

    def leaves(_: float) -> None:
        if sum(world.clock.slept) > 5.999 and world.holder() != other.serialized_lock_file_line:
            release_registry_lock(home, held)
            world.hold(other)

    world.clock.on_sleep = leaves
    began = world.clock.mono
    assert f"is held by box pid {other.pid}" in refused(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    assert world.clock.mono - began == pytest.approx(10.0)


def test_turn_that_comes_after_the_bound_still_gets_one_try(world: World) -> None:
    """BND-06: a thread whose turn has come makes one attempt, reclaim included, however late it is."""
    home = world.process()
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    world.clock.on_sleep = lambda _: release_registry_lock(home, held) if world.files() else None
    taken(acquire_registry_lock(home, RegistryLockTimeout.TOUCH))


def test_many_writing_threads_enter_one_at_a_time(tmp_path: Path) -> None:
    home = CommHome(str(tmp_path), MountedDisk())
    inside = [0]
    most = [0]

    def work() -> None:
        for _ in range(5):
            held = taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
            inside[0] += 1
            most[0] = max(most[0], inside[0])
            inside[0] -= 1
            release_registry_lock(home, held)

    threads = [threading.Thread(target=work) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert most == [1]
    assert os.listdir(tmp_path) == []


@pytest.mark.filterwarnings("ignore:This process:DeprecationWarning")
def test_child_forked_inside_a_turn_has_its_own_turn(world: World) -> None:
    home = world.process()
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    child = os.fork()
    if child == 0:
        os._exit(7 if registry_lock._thread_mutex.acquire(blocking=False) else 8)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
    release_registry_lock(home, held)


# -- who this process is, on which mount -------------------------------------------------------------------------------


class Mounted(MountedDisk):
    """A disk that counts how often its mounts are looked at."""

    looks = 0

    def read_mount_table(self) -> bytes:
        self.looks += 1
        return super().read_mount_table()


def test_taking_locks_checks_the_mount_once_a_second(world: World) -> None:
    """A mount that has changed must be seen soon; a look for each take would cost more than the take."""
    lock_files._identity_cache.clear()  # or others' homes may push this one's out
    disk = Mounted()
    home = world.process(disk)
    other = world.process(disk)
    for passed, looks in ((0.0, 2), (0.5, 2), (0.499, 2), (0.001, 4), (0.9, 4)):
        world.clock.advance(passed)
        for one in (home, other):
            release_registry_lock(one, taken(acquire_registry_lock(one, RegistryLockTimeout.RULED)))
        assert disk.looks == looks


def test_process_that_works_on_many_homes_caches_only_a_few(tmp_path: Path) -> None:
    lock_files._identity_cache.clear()
    kept = []
    for number in range(3 * lock_files.IDENTITY_CACHE_SIZE):
        folder = tmp_path / str(number)
        folder.mkdir()
        home = World(folder).process()
        release_registry_lock(home, taken(acquire_registry_lock(home, RegistryLockTimeout.RULED)))
        kept.append(len(lock_files._identity_cache))
    assert max(kept) == lock_files.IDENTITY_CACHE_SIZE


# -- what lies at the lock's path -------------------------------------------------------------------------------------


def test_lock_that_is_a_pipe_or_a_link_hangs_nobody_and_is_not_followed(world: World) -> None:
    os.mkfifo(world.lock)
    assert "its record names no holder (it is no regular file)" in refused(
        acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT)
    )
    os.unlink(world.lock)
    dead = world.dead()
    world.hold(dead, f"{world.path}/elsewhere")
    os.symlink(f"{world.path}/elsewhere", world.lock)
    assert "its record names no holder (it is no regular file)" in refused(
        acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT)
    )
    assert inspect_lock(world.process()).state is LockFileState.UNPARSABLE
    assert world.files() == [".registry.lock", "elsewhere"]


def test_long_or_strange_lock_record_is_reported_in_one_plain_line(world: World) -> None:
    world.hold(b"\x1b[31m" + b"x" * 9000 + b"\nmore\n")
    sentence = refused(acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT))
    assert len(sentence) < 700
    assert sentence.isprintable()


def test_no_marker_is_made_from_a_field_that_would_lead_out_of_the_home(world: World) -> None:
    world.hold(b"../../../tmp/x:m1:b1:4026531836:99999:1\n")
    assert "its record names no holder (../../../tmp/x:m1:b1:4026531836:99999:1)" in refused(
        acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT)
    )


# -- clear ------------------------------------------------------------------------------------------------------------


def test_clear_says_that_a_free_lock_is_free(world: World) -> None:
    assert clear_stale_lock(world.process()) == LockAlreadyFree(f"registry lock {world.lock} is free")
    home = world.process().replace(path=f"{world.path}/none")
    assert clear_stale_lock(home) == LockAlreadyFree(f"registry lock {home.registry_lock_path} is free")
    assert not os.path.exists(home.path)


def test_clear_removes_a_dead_holders_lock_without_taking_it(world: World) -> None:
    dead = world.dead()
    world.hold(dead)
    assert clear_stale_lock(world.process()) == StaleLockCleared(
        f"cleared registry lock {world.lock}, held by box pid {dead.pid}"
    )
    assert world.clock.slept == [1.0]
    assert world.files() == [os.path.basename(world.marker(dead))]
    assert not registry_lock._thread_mutex.locked()


def test_clear_has_no_deadline_for_a_long_chain(world: World) -> None:
    chain = [world.dead() for _ in range(4)]
    world.hold(chain[0])
    for one, other in itertools.pairwise(chain):
        world.hold(other, world.marker(one))
    slow = Acting("open", world.marker(chain[1]), lambda: world.clock.advance(600))
    assert isinstance(clear_stale_lock(world.process(slow)), StaleLockCleared)


def test_clear_removes_a_lock_left_by_a_thread_of_this_process(world: World) -> None:
    home = world.process()
    world.hold(world.record(home))
    assert isinstance(clear_stale_lock(home), StaleLockCleared)
    assert world.files() == []


def test_clear_waits_for_another_reclaimer_and_reports_it(world: World) -> None:
    dead = world.dead()
    other = world.process()
    world.hold(dead)
    world.hold(world.record(other), world.marker(dead))

    def finishes(_: float) -> None:
        if sum(world.clock.slept) > 0.699 and os.path.exists(world.lock):
            os.unlink(world.lock)

    world.clock.on_sleep = finishes
    sentence = f"registry lock {world.lock} was cleared by another writer"
    assert clear_stale_lock(world.process()) == StaleLockCleared(sentence, by_another=True)
    assert sum(world.clock.slept) == pytest.approx(0.7)


def test_clear_names_the_new_holder_if_another_reclaimed_and_took_the_lock(world: World) -> None:
    dead = world.dead()
    other = world.record(world.process())
    world.hold(dead)
    world.hold(other, world.marker(dead))

    def retakes(_: float) -> None:
        if sum(world.clock.slept) > 0.699:
            world.hold(other)

    world.clock.on_sleep = retakes
    assert clear_stale_lock(world.process()) == StaleLockCleared(
        f"registry lock {world.lock} was cleared by another writer; box pid {other.pid} holds it now", by_another=True
    )
    assert world.holder() == other.serialized_lock_file_line


def test_clear_refuses_after_two_seconds_if_the_reclaimer_does_not_finish(world: World) -> None:
    dead = world.dead()
    other = world.record(world.process())
    world.hold(dead)
    world.hold(other, world.marker(dead))
    outcome = clear_stale_lock(world.process())
    assert isinstance(outcome, RegistryLockNotCleared)
    assert sum(world.clock.slept) == pytest.approx(2.0)
    assert world.holder() == dead.serialized_lock_file_line


def test_clear_passes_the_marker_of_a_reclaimer_that_dies_meanwhile(world: World) -> None:
    dead = world.dead()
    other = world.process()
    world.hold(dead)
    world.hold(world.record(other), world.marker(dead))
    world.clock.on_sleep = lambda _: world.machine.end(other.procs.pid())
    assert isinstance(clear_stale_lock(world.process()), StaleLockCleared)


def test_clear_finds_the_lock_free_if_the_holder_releases_it(world: World) -> None:
    live = world.process()
    world.hold(world.record(live))
    opens = []

    def gone() -> None:
        opens.append(1)
        if len(opens) == 2:
            os.unlink(world.lock)

    assert clear_stale_lock(world.process(Acting("open", world.lock, gone, times=2))) == LockAlreadyFree(
        f"registry lock {world.lock} is free"
    )


def test_clear_waits_for_another_thread_and_then_reports_it(world: World) -> None:
    home = world.process()
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    outcome = clear_stale_lock(home)
    assert outcome == RegistryLockNotCleared(
        f"NOT cleared: registry lock {world.lock} was not tried: another thread of this daemon held its turn "
        "past the bound"
    )
    release_registry_lock(home, held)


# -- look -------------------------------------------------------------------------------------------------------------


def test_inspection_writes_and_takes_nothing_whatever_is_at_the_path(world: World) -> None:
    home = world.process(disk := CountingDisk())
    looks = [inspect_lock(home)]
    for content in (world.dead(), ELSEWHERE, world.record(home), b"what is this\n"):
        world.hold(content)
        looks.append(inspect_lock(home))
    os.unlink(world.lock)
    os.mkdir(world.lock)
    looks.append(inspect_lock(home))
    assert [one.state for one in looks] == [
        LockFileState.FREE,
        LockFileState.HELD,
        LockFileState.HELD,
        LockFileState.HELD,
        LockFileState.UNPARSABLE,
        LockFileState.OLDER_VERSION,
    ]
    assert [one.provable for one in looks] == [False, True, False, True, False, False]
    assert [step for step in disk.steps if step.changes] == []
    assert world.clock.slept == []


def test_inspection_describes_a_dead_holders_record_age_and_proof(world: World) -> None:
    dead = world.dead()
    world.hold(dead)
    os.utime(world.lock, (world.clock.wall - 12.5, world.clock.wall - 12.5))
    found = inspect_lock(world.process())
    assert found.record == dead
    assert found.age_s == pytest.approx(12.5)
    assert found.verdict == f"dead: same boot, pid {dead.pid} is gone"
    assert found.provable
    assert found.message.startswith(
        f"registry lock {world.lock} is held by box pid {dead.pid} start {dead.start} (13s old)"
    )
    assert found.message.endswith(found.recovery)


def test_inspection_of_an_unprovable_holder_gives_the_same_recovery_as_a_failed_take(world: World) -> None:
    world.hold(ELSEWHERE)
    home = world.process()
    found = inspect_lock(home)
    assert found.verdict == "cannot be proved from here: another machine"
    assert not found.provable
    assert refused(acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT)).endswith(found.recovery)


def test_inspection_does_not_call_this_processs_active_lock_left(world: World) -> None:
    home = world.process()
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    found = inspect_lock(home)
    assert found.verdict == f"alive: pid {held.record.pid} runs on this machine"
    assert not found.provable
    release_registry_lock(home, held)
    world.hold(held.record)
    assert inspect_lock(home).verdict == "left by a thread of this process"
    assert inspect_lock(home).provable


def test_inspection_does_not_call_a_lock_left_if_this_process_releases_it_meanwhile(world, monkeypatch):
    home = world.process()
    held = [taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))]
    read_age = lock_inspection.read_registry_lock_age

    def read_age_and_release(_home):
        age = read_age(home)
        release_registry_lock(home, held.pop())
        return age

    monkeypatch.setattr(lock_inspection, "read_registry_lock_age", read_age_and_release)
    assert inspect_lock(home).state is LockFileState.FREE


def test_lock_age_is_not_negative_after_the_clock_steps_back(world: World) -> None:
    world.hold(ELSEWHERE)
    os.utime(world.lock, (world.clock.wall + 500, world.clock.wall + 500))
    found = inspect_lock(world.process())
    assert found.age_s == 0.0
    assert "(0s old)" in found.message


# -- a look at the markers ---------------------------------------------------------------------------------------------


def test_inspection_lists_the_locks_own_marker_chain_and_counts_the_others(world: World) -> None:
    holder = world.dead()
    one = world.dead()
    live = world.process()
    world.hold(holder)
    world.hold(one, world.marker(holder))
    world.hold(world.record(live), world.marker(one))
    world.hold(one, world.marker(world.dead()))
    before = world.files()
    seen = inspect_reclaim_markers(world.process(), holder)
    assert [(marker.path, marker.of, marker.by) for marker in seen.chain] == [
        (world.marker(holder), holder, one),
        (world.marker(one), one, world.record(live)),
    ]
    assert [marker.verdict for marker in seen.chain] == [
        f"dead: same boot, pid {one.pid} is gone",
        f"alive: pid {world.record(live).pid} runs on this machine",
    ]
    assert seen.others == 1
    assert world.files() == before


def test_chain_ends_at_a_marker_that_names_an_earlier_record(world: World) -> None:
    one = world.dead()
    two = world.dead()
    world.hold(two, world.marker(one))
    world.hold(one, world.marker(two))
    assert [marker.by for marker in inspect_reclaim_markers(world.process(), one).chain] == [two, one]


@pytest.mark.parametrize(
    ("data", "state", "verdict"),
    [
        pytest.param(
            b"who\n", LockFileState.UNPARSABLE,
            "cannot be proved anywhere: the marker names nobody, so no reclaim can ",
            id="unparsable",
        ),
        pytest.param(
            None,
            LockFileState.UNPARSABLE,
            "cannot be proved anywhere: the marker names nobody, so no reclaim can ",
            id="a-link",
        ),
    ],
)  # fmt: skip
def test_marker_that_names_nobody_ends_the_chain_and_says_so(
    world: World, data: bytes | None, state: LockFileState, verdict: str
) -> None:
    holder = world.dead()
    if data is None:
        os.symlink("nowhere", world.marker(holder))
    else:
        world.hold(data, world.marker(holder))
    (marker,) = inspect_reclaim_markers(world.process(), holder).chain
    assert (marker.state, marker.by) == (state, None)
    assert marker.verdict.startswith(verdict)


def test_markers_of_a_free_lock_are_only_counted(world: World) -> None:
    world.hold(ELSEWHERE, world.marker(world.dead()))
    assert inspect_reclaim_markers(world.process(), None) == RegistryLockReclaimMarkers((), 1)


def test_number_of_markers_is_unknown_if_the_folder_cannot_be_listed(world: World) -> None:
    class Unlisted(MountedDisk):
        def listdir(self, path: str) -> list[str]:
            raise PermissionError(errno.EACCES, path)

    assert inspect_reclaim_markers(world.process(Unlisted()), None).others is None


def test_lock_is_not_called_dead_if_its_holder_releases_and_exits_during_inspection(tmp_path, monkeypatch):
    world = World(tmp_path)
    holder = world.process()
    observer = world.process()
    held = acquire_registry_lock(holder, RegistryLockTimeout.RULED)
    start_time = observer.procs.read_process_start_time
    pid = holder.procs.pid()

    def exit_first(asked):
        if asked == pid and os.path.exists(world.lock):
            release_registry_lock(holder, held)
            world.machine.end(pid)
        return start_time(asked)

    monkeypatch.setattr(observer.procs, "read_process_start_time", exit_first)
    assert inspect_lock(observer).state is LockFileState.FREE
