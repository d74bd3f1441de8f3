"""The registry lock, step by step: one process at a time on a real disk, a clock that jumps, a table of processes."""

from __future__ import annotations

import errno
import itertools
import os
import stat
import threading
from typing import TYPE_CHECKING, Any

import pytest

from sot_tui.base.errors import UsageError
from sot_tui.base.process_proof import ProcessRecord
from sot_tui.base.race_points import set_race_point_listener
from sot_tui.comm import lock_files, registry_lock
from sot_tui.comm.home import CommHome
from sot_tui.comm.lock_files import LockFileState
from sot_tui.comm.lock_inspection import inspect_lock, inspect_reclaim_markers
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

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from sot_tui.base.disk import Disk

ELSEWHERE = ProcessRecord("otherbox", "m2", "b2", "1", "4242", "77")


class World:
    """One comm home, one clock, one machine; a process of it is a `CommHome`."""

    def __init__(self, path: Path) -> None:
        self.path, self.clock, self.machine = str(path), JumpingClock(), FakeMachine()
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
        self.name, self.target, self.act, self.times = name, path, act, times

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
        self.name, self.target, self.error, self.times, self.lies = name, path, error, times, done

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


def test_take_when_free_then_the_lock_names_its_holder_and_no_temp_file_is_left(world: World) -> None:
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


def test_take_when_free_then_its_steps_are_few(world: World) -> None:
    disk = CountingDisk()
    home = world.process(disk)
    release_registry_lock(home, taken(acquire_registry_lock(home, RegistryLockTimeout.RULED)))
    steps = [
        step.name for step in disk.steps if step.name not in {"read_mount_table", "real_path", "stat_following_links"}
    ]
    assert steps == ["open", "write", "close", "link", "stat", "unlink", "stat", "unlink"]


@pytest.mark.parametrize("error", [errno.EEXIST, errno.EIO, errno.ESTALE, errno.ETIMEDOUT, errno.EPERM])
def test_take_when_the_link_is_answered_with_an_error_but_was_made_then_it_is_taken(world: World, error: int) -> None:
    """TAK-03: if `link` reports an error but did create the lock, the caller holds it."""
    home = world.process(Refusing("link", world.lock, error, times=1, done=True))
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT))
    assert world.holder() == held.record.serialized_lock_file_line
    assert world.files() == [".registry.lock"]
    assert world.clock.slept == []


def test_take_when_the_lock_is_anothers_then_a_failed_link_is_no_take(world: World) -> None:
    world.hold(world.record(world.process()))
    assert "is held by box pid 1001 start 101" in refused(
        acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT)
    )
    assert world.files() == [".registry.lock"]


def test_take_when_a_temp_file_has_its_name_then_it_is_neither_used_nor_touched(world: World) -> None:
    """Two takers of one temp file would each find it to be the lock."""
    home = world.process()
    left = f"{world.lock}.tmp.{world.record(home).id_for_file_names}.1"
    world.hold(b"left\n", left)
    os.link(left, world.lock)
    world.hold(ELSEWHERE)  # the same file under both names
    assert "is held by otherbox pid 4242" in refused(acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT))
    assert world.holder() == world.holder(left) == ELSEWHERE.serialized_lock_file_line


def test_take_when_two_machines_share_a_name_and_a_pid_then_they_are_two_takers(world: World) -> None:
    """Without proof fields two records can be one text; the temp files still are two."""
    disk = MountedDisk(STALE_MOUNT)
    one = CommHome(world.path, disk, world.clock, FakeMachine(machine="m1").start(7))
    two = CommHome(world.path, disk, world.clock, FakeMachine(machine="m2").start(7))
    held = taken(acquire_registry_lock(one, RegistryLockTimeout.HEARTBEAT))
    registry_lock._thread_mutex.release()  # the other one is another process
    assert "No box can prove box pid 7 dead" in refused(acquire_registry_lock(two, RegistryLockTimeout.HEARTBEAT))
    registry_lock._thread_mutex.acquire()
    release_registry_lock(one, held)


def test_release_when_the_lock_was_removed_by_hand_and_taken_by_another_then_it_stays(world: World) -> None:
    home = world.process()
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    os.unlink(world.lock)
    world.hold(ELSEWHERE)
    os.utime(world.lock, (1, 1))  # a moment of its own, as it may have the inode of the other
    release_registry_lock(home, held)
    assert world.holder() == ELSEWHERE.serialized_lock_file_line
    assert not registry_lock._thread_mutex.locked()


def test_release_when_the_lock_is_gone_or_its_status_cannot_be_read_then_the_turn_is_given_back(world: World) -> None:
    home = world.process()
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    os.unlink(world.lock)
    release_registry_lock(home, held)
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    release_registry_lock(home._replace(disk=Refusing("stat", world.lock, errno.EIO)), held)
    assert world.files() == []
    assert not registry_lock._thread_mutex.locked()


# -- bounds -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("wait", "tries", "bound"), [(RegistryLockTimeout.RULED, 200, 10.0), (RegistryLockTimeout.TOUCH, 20, 1.0)]
)
def test_take_when_a_live_process_holds_it_then_is_tried_each_50_ms_until_the_bound(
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


def test_take_when_it_is_the_heartbeat_then_one_try_is_made_and_no_sleep(world: World) -> None:
    world.hold(world.record(world.process()))
    disk = CountingDisk()
    refused(acquire_registry_lock(world.process(disk), RegistryLockTimeout.HEARTBEAT))
    assert world.clock.slept == []
    assert len([step for step in disk.steps if step.name == "link"]) == 1


def test_take_when_the_variable_sets_a_bound_then_it_is_the_ruled_ones(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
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
def test_take_when_the_variable_makes_no_sense_then_it_is_a_misuse_and_nothing_is_taken(
    world: World, monkeypatch: pytest.MonkeyPatch, wrong: str
) -> None:
    monkeypatch.setenv("SOT_LOCK_WAIT_SECS", wrong)
    with pytest.raises(UsageError) as caught:
        acquire_registry_lock(world.process(), RegistryLockTimeout.RULED)
    assert caught.value.message == f"SOT_LOCK_WAIT_SECS is not a number of seconds from 0 to 86400: {wrong!r}"
    assert world.files() == []
    taken(acquire_registry_lock(world.process(), RegistryLockTimeout.TOUCH))


def test_take_when_the_holder_releases_within_the_bound_then_it_is_taken_at_the_next_try(world: World) -> None:
    world.hold(world.record(world.process()))

    def released(_: float) -> None:
        if sum(world.clock.slept) > 2.999 and os.path.exists(world.lock):
            os.unlink(world.lock)

    world.clock.on_sleep = released
    taken(acquire_registry_lock(world.process(), RegistryLockTimeout.RULED))
    assert sum(world.clock.slept) == pytest.approx(3.0)


def test_take_when_the_lock_is_freed_at_the_deadline_then_no_try_starts_after_it(world: World) -> None:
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
def test_take_when_links_cannot_be_made_then_says_so_at_once(world: World, error: int) -> None:
    sentence = refused(
        acquire_registry_lock(world.process(Refusing("link", world.lock, error)), RegistryLockTimeout.RULED)
    )
    assert sentence == (
        f"registry lock {world.lock} was not taken: cannot hard-link in {world.path}: "
        f"{errno.errorcode[error]} ({os.strerror(error)})"
    )
    assert world.clock.slept == []
    assert world.files() == []


def test_take_when_a_later_link_comes_back_past_the_deadline_then_no_reclaim_starts(world: World) -> None:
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


def test_take_when_its_record_cannot_be_written_then_no_temp_file_is_left(world: World) -> None:
    class Full(MountedDisk):
        def write(self, descriptor: int, data: bytes) -> None:
            os.write(descriptor, data[:9])
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    sentence = refused(acquire_registry_lock(world.process(Full()), RegistryLockTimeout.RULED))
    assert f"its record could not be written in {world.path}: ENOSPC (No space left on device)" in sentence
    assert world.files() == []


@pytest.mark.parametrize("error", [errno.EIO, errno.ESTALE, errno.ENOENT])
def test_take_when_a_fault_may_pass_then_is_tried_again(world: World, error: int) -> None:
    taken(acquire_registry_lock(world.process(Refusing("link", world.lock, error, times=3)), RegistryLockTimeout.RULED))
    assert sum(world.clock.slept) == pytest.approx(0.15)


def test_take_when_the_home_is_missing_then_says_what_could_not_be_written(world: World) -> None:
    home = world.process()._replace(path=f"{world.path}/none")
    sentence = refused(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    assert sentence == (
        f"registry lock {home.registry_lock_path} was not taken: its record could not be written in {home.path}: "
        "ENOENT (No such file or directory)"
    )
    assert world.clock.slept == []


# -- reclaim ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("wait", list(RegistryLockTimeout))
def test_take_when_the_holder_is_dead_then_it_is_reclaimed_on_the_first_try_even_past_the_deadline(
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


def test_reclaimed_when_another_thread_has_cleared_a_lock_then_it_is_that_threads_to_tell(world: World) -> None:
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


def test_take_when_it_reclaims_then_its_steps_come_in_the_contracts_order(world: World, points: list[str]) -> None:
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
    lock, marker, folder = ".registry.lock", os.path.basename(world.marker(dead)), os.path.basename(world.path)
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


def test_take_when_the_pid_was_given_to_another_process_then_the_holder_is_reclaimed(world: World) -> None:
    dead = world.dead()
    world.hold(dead)
    world.machine.start(int(dead.pid))
    taken(acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT))


def test_take_when_the_machine_was_rebooted_then_the_holder_is_reclaimed(world: World) -> None:
    world.hold(world.record(world.process()))
    world.machine.reboot()
    taken(acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT))


def unprovable(world: World) -> list[ProcessRecord]:
    live = world.record(world.process())
    return [
        live,
        live._replace(start="-"),
        live._replace(namespace="4026532999"),
        live._replace(pid="99999", namespace="-"),
        live._replace(machine="m2", boot="b0"),
        live._replace(name="clone", boot="b0"),
        live._replace(machine="-", boot="-", namespace="-", start="-", pid="99999"),
        ELSEWHERE,
    ]


@pytest.mark.parametrize("kind", range(8))
@pytest.mark.slow
def test_take_when_the_holder_cannot_be_proved_dead_then_it_is_never_forced(world: World, kind: int) -> None:
    """PRF-07: a lock is broken only on proof that its holder is dead, however long the wait."""
    holder = unprovable(world)[kind]
    world.hold(holder)
    world.clock.wall += 1_000_000
    for wait in RegistryLockTimeout:
        refused(acquire_registry_lock(world.process(), wait))
    assert isinstance(clear_stale_lock(world.process()), RegistryLockNotCleared)
    assert world.files() == [".registry.lock"]
    assert world.holder() == holder.serialized_lock_file_line


def test_take_when_the_mount_proves_no_fresh_read_then_nothing_is_reclaimed_and_no_proof_is_written(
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


def test_take_when_another_took_the_lock_during_the_settle_then_it_is_not_removed(world: World) -> None:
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


def test_take_when_the_lock_is_gone_after_the_settle_then_it_is_taken_by_the_next_try(world: World) -> None:
    def settle(seconds: float) -> None:
        if seconds == 1.0:
            os.unlink(world.lock)

    world.hold(world.dead())
    world.clock.on_sleep = settle
    taken(acquire_registry_lock(world.process(), RegistryLockTimeout.RULED))
    assert world.clock.slept == [1.0, pytest.approx(0.05)]


def test_take_when_the_lock_is_gone_after_the_settle_and_the_deadline_over_then_says_so(world: World) -> None:
    world.hold(world.dead())
    world.clock.on_sleep = lambda _: os.unlink(world.lock)
    sentence = refused(acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT))
    assert sentence == f"registry lock {world.lock} was not taken by the deadline: it was released just then. Retry."


def test_take_when_another_retakes_first_then_the_retake_fails_and_nobody_is_removed(world: World) -> None:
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


def test_take_when_the_reread_fails_then_the_lock_stays_and_the_next_try_adopts_the_marker(world: World) -> None:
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
def test_take_when_the_dead_lock_cannot_be_removed_then_it_is_not_taken(world: World, error: int) -> None:
    dead = world.dead()
    world.hold(dead)
    sentence = refused(
        acquire_registry_lock(world.process(Refusing("unlink", world.lock, error)), RegistryLockTimeout.HEARTBEAT)
    )
    assert world.holder() == dead.serialized_lock_file_line
    assert f": it is dead, but the lock could not be removed ({errno.errorcode[error]} (" in sentence


def test_take_when_the_removal_says_gone_though_it_was_made_then_the_lock_is_retaken(world: World) -> None:
    world.hold(world.dead())
    taken(
        acquire_registry_lock(
            world.process(Refusing("unlink", world.lock, errno.ENOENT, times=1, done=True)),
            RegistryLockTimeout.HEARTBEAT,
        )
    )


# -- markers ----------------------------------------------------------------------------------------------------------


def test_walk_when_the_reclaimer_died_too_then_its_marker_is_passed(world: World) -> None:
    """RCL-04: when a reclaimer dies, a waiter takes over through a marker named after it."""
    chain = [world.dead() for _ in range(5)]
    world.hold(chain[0])
    for one, other in itertools.pairwise(chain):
        world.hold(other, world.marker(one))
    held = taken(acquire_registry_lock(world.process(), RegistryLockTimeout.RULED))
    assert world.clock.slept == [1.0]
    assert world.holder(world.marker(chain[-1])) == held.record.serialized_lock_file_line
    assert len(world.files()) == 6  # every marker is kept


def test_walk_when_the_deadline_is_over_then_it_goes_no_further_than_its_first_marker(world: World) -> None:
    """BND-06: following a chain of markers stops when time runs out."""
    one, two, three = world.dead(), world.dead(), world.dead()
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
def test_walk_when_the_reclaimer_lives_then_only_it_acts(world: World, wait: RegistryLockTimeout) -> None:
    """RCL-03: a waiter leaves the reclaim to whoever made the marker."""
    dead, live = world.dead(), world.record(world.process())
    world.hold(dead)
    world.hold(live, world.marker(dead))
    sentence = refused(acquire_registry_lock(world.process(), wait))
    assert f"is held by box pid {dead.pid} start {dead.start} (" in sentence
    assert (
        f": it is dead, but its reclaim by box pid {live.pid} did not finish: it is running. "
        "If it is dead, run any comm command on box."
    ) in sentence
    assert world.holder() == dead.serialized_lock_file_line


def test_walk_when_a_marker_names_a_record_it_has_passed_then_nobody_can_pass_it(world: World) -> None:
    """RCL-08: the walk stops when the markers form a cycle."""
    one, two = world.dead(), world.dead()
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


def test_walk_when_a_marker_names_this_process_then_it_is_adopted(world: World) -> None:
    home = world.process()
    dead = world.dead()
    world.hold(dead)
    world.hold(world.record(home), world.marker(dead))
    taken(acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT))
    assert world.clock.slept == [1.0]
    assert os.path.exists(world.marker(dead))  # it is kept: what the walk passed was another's


def test_walk_when_this_process_has_no_machine_id_then_it_adopts_no_marker(world: World) -> None:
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
def test_walk_when_a_marker_does_not_parse_then_nobody_can_pass_it(
    world: World, content: bytes | None, why: str
) -> None:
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


def test_walk_when_a_marker_cannot_be_read_then_the_lock_stays(world: World) -> None:
    dead = world.dead()
    world.hold(dead)
    world.hold(world.dead(), world.marker(dead))
    disk = Refusing("open", world.marker(dead), errno.EACCES)
    sentence = refused(acquire_registry_lock(world.process(disk), RegistryLockTimeout.HEARTBEAT))
    assert (
        f": it is dead, but its reclaim marker {world.marker(dead)} could not be read (EACCES (Permission" in sentence
    )
    assert world.holder() == dead.serialized_lock_file_line


def test_walk_when_the_marker_cannot_be_taken_then_the_lock_stays(world: World) -> None:
    dead = world.dead()
    world.hold(dead)
    disk = Refusing("link", world.marker(dead), errno.ENOSPC)
    sentence = refused(acquire_registry_lock(world.process(disk), RegistryLockTimeout.HEARTBEAT))
    assert (
        f": it is dead, but its reclaim marker could not be taken (cannot hard-link in {world.path}: ENOSPC" in sentence
    )
    assert world.files() == [".registry.lock"]


@pytest.mark.parametrize("error", [errno.EEXIST, errno.EIO])
def test_walk_when_the_markers_link_lies_then_the_marker_was_taken(world: World, error: int) -> None:
    dead = world.dead()
    world.hold(dead)
    taken(
        acquire_registry_lock(
            world.process(Refusing("link", world.marker(dead), error, times=1, done=True)),
            RegistryLockTimeout.HEARTBEAT,
        )
    )


def test_walk_when_a_marker_is_removed_just_then_then_its_name_is_tried_again(world: World) -> None:
    dead = world.dead()
    world.hold(dead)
    world.hold(world.record(world.process()), world.marker(dead))
    disk = Acting("open", world.marker(dead), lambda: os.unlink(world.marker(dead)))
    taken(acquire_registry_lock(world.process(disk), RegistryLockTimeout.HEARTBEAT))


def test_walk_when_a_marker_vanishes_again_and_again_then_its_name_is_tried_four_times_and_no_more(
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


def test_take_when_a_thread_left_the_lock_then_it_is_reclaimed_through_a_marker_naming_this_process(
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


def test_take_when_a_release_failed_then_the_next_take_of_this_process_clears_it(world: World) -> None:
    disk = Refusing("unlink", world.lock, errno.EIO, times=1)
    home = world.process(disk)
    release_registry_lock(home, taken(acquire_registry_lock(home, RegistryLockTimeout.RULED)))
    assert world.files() == [".registry.lock"]
    assert "it is running" in refused(acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT))
    release_registry_lock(home, taken(acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT)))
    assert world.files() == []


def test_take_when_the_left_lock_is_gone_after_the_settle_then_the_marker_goes_too(world: World) -> None:
    home = world.process()
    world.hold(world.record(home))
    world.clock.on_sleep = lambda _: os.unlink(world.lock)
    refused(acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT))
    assert world.files() == []


def test_take_when_the_left_locks_reread_fails_then_the_marker_stays_until_it_is_adopted(world: World) -> None:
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


def test_take_when_the_walk_from_a_left_lock_passed_another_then_no_marker_is_removed(world: World) -> None:
    """RCL-06: the marker stays if the walk met another process's record."""
    home = world.process()
    me, dead = world.record(home), world.dead()
    world.hold(me)
    world.hold(dead, world.marker(me))
    taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    assert os.path.exists(world.marker(me))
    assert os.path.exists(world.marker(dead))


def test_take_when_the_own_marker_cannot_be_removed_then_the_lock_is_taken_all_the_same(world: World) -> None:
    home = world.process()
    me = world.record(home)
    world.hold(me)
    taken(
        acquire_registry_lock(
            home._replace(disk=Refusing("unlink", world.marker(me), errno.EIO)), RegistryLockTimeout.HEARTBEAT
        )
    )
    assert os.path.exists(world.marker(me))


# -- one thread at a time ---------------------------------------------------------------------------------------------


def test_turn_when_another_thread_is_inside_then_the_wait_for_it_is_bounded(world: World) -> None:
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
        assert refused(acquire_registry_lock(home._replace(disk=disk), wait)) == (
            f"registry lock {world.lock} was not tried: another thread of this daemon held its turn past the bound"
        )
        assert world.clock.mono - began == pytest.approx(bound)
    assert disk.steps == []
    release_registry_lock(home, held)


def test_turn_when_it_comes_late_then_it_counts_inside_the_same_deadline(world: World) -> None:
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


def test_turn_when_it_comes_past_the_bound_then_a_try_is_still_made(world: World) -> None:
    """BND-06: a thread whose turn has come makes one attempt, reclaim included, however late it is."""
    home = world.process()
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    world.clock.on_sleep = lambda _: release_registry_lock(home, held) if world.files() else None
    taken(acquire_registry_lock(home, RegistryLockTimeout.TOUCH))


def test_turn_when_many_threads_write_then_they_go_in_one_by_one(tmp_path: Path) -> None:
    home = CommHome(str(tmp_path), MountedDisk())
    inside, most = [0], [0]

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
def test_turn_when_forked_inside_then_the_child_has_its_own(world: World) -> None:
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


def test_self_when_locks_are_taken_then_the_mount_is_looked_at_once_a_second(world: World) -> None:
    """A mount that has changed must be seen soon; a look for each take would cost more than the take."""
    lock_files._identity_cache.clear()  # or others' homes may push this one's out
    disk = Mounted()
    home, other = world.process(disk), world.process(disk)
    for passed, looks in ((0.0, 2), (0.5, 2), (0.499, 2), (0.001, 4), (0.9, 4)):
        world.clock.advance(passed)
        for one in (home, other):
            release_registry_lock(one, taken(acquire_registry_lock(one, RegistryLockTimeout.RULED)))
        assert disk.looks == looks


def test_self_when_one_process_works_on_many_homes_then_few_are_kept_in_mind(tmp_path: Path) -> None:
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


def test_lock_when_it_is_a_pipe_or_a_link_then_nobody_hangs_and_nothing_is_followed(world: World) -> None:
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


def test_lock_when_its_record_is_long_or_strange_then_the_sentence_stays_one_plain_line(world: World) -> None:
    world.hold(b"\x1b[31m" + b"x" * 9000 + b"\nmore\n")
    sentence = refused(acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT))
    assert len(sentence) < 700
    assert sentence.isprintable()


def test_lock_when_a_field_would_lead_out_of_the_home_then_no_marker_is_made_of_it(world: World) -> None:
    world.hold(b"../../../tmp/x:m1:b1:4026531836:99999:1\n")
    assert "its record names no holder (../../../tmp/x:m1:b1:4026531836:99999:1)" in refused(
        acquire_registry_lock(world.process(), RegistryLockTimeout.HEARTBEAT)
    )


# -- clear ------------------------------------------------------------------------------------------------------------


def test_clear_when_free_then_says_so(world: World) -> None:
    assert clear_stale_lock(world.process()) == LockAlreadyFree(f"registry lock {world.lock} is free")
    home = world.process()._replace(path=f"{world.path}/none")
    assert clear_stale_lock(home) == LockAlreadyFree(f"registry lock {home.registry_lock_path} is free")
    assert not os.path.exists(home.path)


def test_clear_when_the_holder_is_dead_then_clears_it_and_does_not_take_it(world: World) -> None:
    dead = world.dead()
    world.hold(dead)
    assert clear_stale_lock(world.process()) == StaleLockCleared(
        f"cleared registry lock {world.lock}, held by box pid {dead.pid}"
    )
    assert world.clock.slept == [1.0]
    assert world.files() == [os.path.basename(world.marker(dead))]
    assert not registry_lock._thread_mutex.locked()


def test_clear_when_the_chain_is_long_then_no_deadline_ends_it(world: World) -> None:
    chain = [world.dead() for _ in range(4)]
    world.hold(chain[0])
    for one, other in itertools.pairwise(chain):
        world.hold(other, world.marker(one))
    slow = Acting("open", world.marker(chain[1]), lambda: world.clock.advance(600))
    assert isinstance(clear_stale_lock(world.process(slow)), StaleLockCleared)


def test_clear_when_a_thread_of_this_process_left_it_then_clears_it(world: World) -> None:
    home = world.process()
    world.hold(world.record(home))
    assert isinstance(clear_stale_lock(home), StaleLockCleared)
    assert world.files() == []


def test_clear_when_another_is_reclaiming_then_it_is_given_time_and_told_of(world: World) -> None:
    dead, other = world.dead(), world.process()
    world.hold(dead)
    world.hold(world.record(other), world.marker(dead))

    def finishes(_: float) -> None:
        if sum(world.clock.slept) > 0.699 and os.path.exists(world.lock):
            os.unlink(world.lock)

    world.clock.on_sleep = finishes
    sentence = f"registry lock {world.lock} was cleared by another writer"
    assert clear_stale_lock(world.process()) == StaleLockCleared(sentence, by_another=True)
    assert sum(world.clock.slept) == pytest.approx(0.7)


def test_clear_when_another_reclaimed_and_took_it_then_says_who_has_it_now(world: World) -> None:
    dead, other = world.dead(), world.record(world.process())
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


def test_clear_when_the_reclaimer_does_not_finish_then_refuses_after_two_seconds(world: World) -> None:
    dead, other = world.dead(), world.record(world.process())
    world.hold(dead)
    world.hold(other, world.marker(dead))
    outcome = clear_stale_lock(world.process())
    assert isinstance(outcome, RegistryLockNotCleared)
    assert sum(world.clock.slept) == pytest.approx(2.0)
    assert world.holder() == dead.serialized_lock_file_line


def test_clear_when_the_reclaimer_dies_meanwhile_then_its_marker_is_passed(world: World) -> None:
    dead, other = world.dead(), world.process()
    world.hold(dead)
    world.hold(world.record(other), world.marker(dead))
    world.clock.on_sleep = lambda _: world.machine.end(other.procs.pid())
    assert isinstance(clear_stale_lock(world.process()), StaleLockCleared)


def test_clear_when_the_holder_itself_releases_then_it_is_free(world: World) -> None:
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


def test_clear_when_another_thread_is_inside_then_waits_and_then_says_so(world: World) -> None:
    home = world.process()
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    outcome = clear_stale_lock(home)
    assert outcome == RegistryLockNotCleared(
        f"NOT cleared: registry lock {world.lock} was not tried: another thread of this daemon held its turn "
        "past the bound"
    )
    release_registry_lock(home, held)


# -- look -------------------------------------------------------------------------------------------------------------


def test_look_when_anything_lies_there_then_nothing_is_written_or_taken(world: World) -> None:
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


def test_look_when_the_holder_is_dead_then_gives_record_age_and_proof_in_words(world: World) -> None:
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


def test_look_when_the_holder_cannot_be_proved_then_gives_the_failed_lines_own_recovery(world: World) -> None:
    world.hold(ELSEWHERE)
    home = world.process()
    found = inspect_lock(home)
    assert found.verdict == "cannot be proved from here: another machine"
    assert not found.provable
    assert refused(acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT)).endswith(found.recovery)


def test_look_when_this_process_is_inside_then_its_own_lock_is_not_called_left(world: World) -> None:
    home = world.process()
    held = taken(acquire_registry_lock(home, RegistryLockTimeout.RULED))
    found = inspect_lock(home)
    assert found.verdict == f"alive: pid {held.record.pid} runs on this machine"
    assert not found.provable
    release_registry_lock(home, held)
    world.hold(held.record)
    assert inspect_lock(home).verdict == "left by a thread of this process"
    assert inspect_lock(home).provable


def test_look_when_the_clock_stepped_back_then_the_age_is_not_negative(world: World) -> None:
    world.hold(ELSEWHERE)
    os.utime(world.lock, (world.clock.wall + 500, world.clock.wall + 500))
    found = inspect_lock(world.process())
    assert found.age_s == 0.0
    assert "(0s old)" in found.message


# -- a look at the markers ---------------------------------------------------------------------------------------------


def test_markers_when_looked_at_then_the_locks_own_chain_is_told_and_the_others_are_counted(world: World) -> None:
    holder, one = world.dead(), world.dead()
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


def test_markers_when_one_names_a_record_before_it_then_the_chain_ends(world: World) -> None:
    one, two = world.dead(), world.dead()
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
def test_marker_when_it_names_nobody_then_ends_the_chain_and_says_so(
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


def test_markers_when_the_lock_is_free_then_only_their_number_is_told(world: World) -> None:
    world.hold(ELSEWHERE, world.marker(world.dead()))
    assert inspect_reclaim_markers(world.process(), None) == ((), 1)


def test_markers_when_the_folder_cannot_be_listed_then_their_number_is_not_known(world: World) -> None:
    class Unlisted(MountedDisk):
        def listdir(self, path: str) -> list[str]:
            raise PermissionError(errno.EACCES, path)

    assert inspect_reclaim_markers(world.process(Unlisted()), None).others is None


def test_inspection_when_the_holder_releases_and_exits_meanwhile_then_the_lock_is_not_called_dead(
    tmp_path, monkeypatch
):
    world = World(tmp_path)
    holder, observer = world.process(), world.process()
    held = acquire_registry_lock(holder, RegistryLockTimeout.RULED)
    start_time, pid = observer.procs.read_process_start_time, holder.procs.pid()

    def exit_first(asked):
        if asked == pid and os.path.exists(world.lock):
            release_registry_lock(holder, held)
            world.machine.end(pid)
        return start_time(asked)

    monkeypatch.setattr(observer.procs, "read_process_start_time", exit_first)
    assert inspect_lock(observer).state is LockFileState.FREE
