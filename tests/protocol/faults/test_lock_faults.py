"""The registry lock, with the disk failing, lying or dying at every single step of take, release, reclaim and clear.

The steps of a run without faults are counted first; then each of them goes wrong once. Whatever happens: there are
never two holders, nobody alive loses the lock, and the next writers get through. The one exception is RSD-03: a process
that dies while it reclaims a lock that names itself.
"""

import errno
import os
import tempfile
from _thread import allocate_lock
from collections.abc import Callable, Iterator
from itertools import cycle, islice, product
from pathlib import Path
from typing import NamedTuple

import pytest

from sot_tui.base.process_proof import ProcessRecord
from sot_tui.comm import registry_lock
from sot_tui.comm.home import CommHome
from sot_tui.comm.registry_lock import (
    HeldRegistryLock,
    LockNotAcquired,
    RegistryLockTimeout,
    acquire_registry_lock,
    clear_stale_lock,
    release_registry_lock,
)
from tests.protocol.faults.disks import CountingDisk, CrashingDisk, FailingDisk, crashes, record_steps
from tests.support.fake_system import FakeMachine, FakeProcess, JumpingClock, MountedDisk

pytestmark = pytest.mark.disk

FOREVER = 10**9


class Scene:
    """A comm home of one machine, and the process `me` whose disk goes wrong."""

    def __init__(self, path: str, disk: CountingDisk) -> None:
        self.path = path
        self.clock = JumpingClock()
        self.machine = FakeMachine()
        self.lock = f"{path}/.registry.lock"
        self.live = self.home(MountedDisk())
        self.me = self.home(disk)
        self.held: HeldRegistryLock | None = None

    def home(self, disk: MountedDisk | CountingDisk | None = None) -> CommHome:
        return CommHome(self.path, disk or MountedDisk(), self.clock, self.machine.start())

    def record(self, home: CommHome) -> ProcessRecord:
        assert isinstance(home.procs, FakeProcess)
        return home.procs.record()

    def dead(self) -> ProcessRecord:
        home = self.home()
        record = self.record(home)
        self.machine.end(home.procs.pid())
        return record

    def write(self, record: ProcessRecord, of: ProcessRecord | None = None) -> None:
        with open(f"{self.lock}.reclaim.{of.id_for_file_names}" if of else self.lock, "w", encoding="ascii") as file:
            file.write(record.serialized_lock_file_line)

    def holder(self) -> str:
        try:
            with open(self.lock, encoding="ascii") as file:
                return file.read()
        except FileNotFoundError:
            return ""

    def take(self, wait: RegistryLockTimeout = RegistryLockTimeout.TOUCH) -> None:
        outcome = acquire_registry_lock(self.me, wait)
        self.held = outcome if isinstance(outcome, HeldRegistryLock) else None


def free(scene: Scene) -> None:
    scene.take()


def dead_holder(scene: Scene) -> None:
    scene.write(scene.dead())
    scene.take()


def dead_reclaimers(scene: Scene) -> None:
    chain = [scene.dead() for _ in range(3)]
    scene.write(chain[0])
    scene.write(chain[1], chain[0])
    scene.write(chain[2], chain[1])
    scene.take()


def left_by_a_thread(scene: Scene) -> None:
    scene.write(scene.record(scene.me))
    scene.take()


def live_holder(scene: Scene) -> None:
    scene.write(scene.record(scene.live))
    scene.take(RegistryLockTimeout.HEARTBEAT)


def live_reclaimer(scene: Scene) -> None:
    dead = scene.dead()
    scene.write(dead)
    scene.write(scene.record(scene.live), dead)
    scene.take(RegistryLockTimeout.HEARTBEAT)


def released(scene: Scene) -> None:
    outcome = acquire_registry_lock(scene.me.replace(disk=MountedDisk()), RegistryLockTimeout.RULED)
    assert isinstance(outcome, HeldRegistryLock)
    release_registry_lock(scene.me, outcome)


def cleared(scene: Scene) -> None:
    scene.write(scene.dead())
    clear_stale_lock(scene.me)


SCENES: list[Callable[[Scene], None]] = [
    free,
    dead_holder,
    dead_reclaimers,
    left_by_a_thread,
    live_holder,
    live_reclaimer,
    released,
    cleared,
]
GUARDED = {live_holder, live_reclaimer}
"""Scenes in which the lock may not be removed by anybody."""


class Point(NamedTuple):
    """A step of a scene, counted from 1."""

    scene: Callable[[Scene], None]
    step: int
    label: str


def _points() -> list[Point]:
    """Run each scene once without faults, and return every step it takes."""
    points = []
    for scene in SCENES:
        with tempfile.TemporaryDirectory() as folder:
            steps = record_steps(lambda disk, scene=scene, folder=folder: scene(Scene(folder, disk)))  # type: ignore[misc]
            registry_lock._reset_mutex_after_fork()
        points += [
            Point(scene, number, f"{scene.__name__}-{number}-{step.name}") for number, step in enumerate(steps, 1)
        ]
    return points


POINTS = _points()
at_every_step = pytest.mark.parametrize("point", [pytest.param(point, id=point.label) for point in POINTS])


@pytest.fixture(autouse=True)
def _turn() -> Iterator[None]:
    yield
    registry_lock._reset_mutex_after_fork()


def test_every_scenario_has_fault_points() -> None:
    assert {point.scene for point in POINTS} == set(SCENES)
    assert len(POINTS) > 120


def gets_through(home: CommHome, wait: RegistryLockTimeout = RegistryLockTimeout.RULED) -> None:
    outcome = acquire_registry_lock(home, wait)
    assert isinstance(outcome, HeldRegistryLock), outcome
    release_registry_lock(home, outcome)


def check_alive(scene: Scene, guarded: str, mode: str) -> None:
    """Whatever `me` met, it lives: it holds the lock alone, or nobody's lock was touched; then all get through."""
    holder = scene.holder()
    if scene.held is not None:
        assert holder == scene.held.record.serialized_lock_file_line, mode
        registry_lock._reset_mutex_after_fork()  # the other one is another process, whose turn is its own
        refusal = acquire_registry_lock(scene.home(), RegistryLockTimeout.HEARTBEAT)
        assert isinstance(refusal, LockNotAcquired), mode
        registry_lock._thread_mutex.acquire()
        release_registry_lock(scene.me.replace(disk=MountedDisk()), scene.held)
    assert not registry_lock._thread_mutex.locked(), mode
    if guarded:
        assert holder == guarded, mode
        os.unlink(scene.lock)  # the live one releases, and ends
        scene.machine.end(scene.live.procs.pid())
    gets_through(scene.me.replace(disk=MountedDisk()))
    gets_through(scene.home())


ERRORS = (errno.EIO, errno.ESTALE, errno.ENOSPC, errno.ENOENT, errno.EEXIST)
MANNERS = ((1, False), (1, True), (FOREVER, False), (FOREVER, True))
"""For how many steps the disk fails, and whether it does them all the same."""


def faults_at(point: Point, *, in_pairs: bool) -> list[tuple[int, tuple[int, bool]]]:
    """Return each error and each manner; a link and an unlink, which decide who holds, always get their product."""
    if in_pairs and not point.label.endswith("link"):
        return list(zip(ERRORS, islice(cycle(MANNERS), point.step, None), strict=False))
    return list(product(ERRORS, MANNERS))


@at_every_step
@pytest.mark.parametrize("in_pairs", [True, pytest.param(False, marks=pytest.mark.torture)], ids=["pairs", "all"])
@pytest.mark.slow
def test_lock_has_one_holder_and_all_get_through_if_a_step_fails(tmp_path: Path, point: Point, in_pairs: bool) -> None:
    for error, (until, lie) in faults_at(point, in_pairs=in_pairs):
        folder = tmp_path / f"{error}-{until}-{lie}"
        folder.mkdir()
        scene = Scene(str(folder), FailingDisk(point.step, error, until=point.step + until, lie=lie))
        guarded = ""
        try:
            point.scene(scene)
        finally:
            scene.me.disk.close_descriptors()  # type: ignore[attr-defined]
        if point.scene in GUARDED:
            guarded = scene.holder()
            assert guarded
        check_alive(scene, guarded, f"{point.label} {errno.errorcode[error]} until={until} lie={lie}")


@at_every_step
@pytest.mark.slow
def test_next_writer_reclaims_the_lock_if_the_process_dies_at_a_step(tmp_path: Path, point: Point) -> None:
    for mode, after, part in (("before", False, None), ("after", True, None), ("in a write", False, 7)):
        folder = tmp_path / mode
        folder.mkdir()
        disk = CrashingDisk(point.step, after=after, part=part)
        scene = Scene(str(folder), disk)
        assert crashes(lambda scene=scene: point.scene(scene))  # type: ignore[misc]
        registry_lock._reset_mutex_after_fork()
        me = scene.record(scene.me)
        scene.machine.end(scene.me.procs.pid())
        if point.scene in GUARDED:
            assert scene.holder() == scene.record(scene.live).serialized_lock_file_line or point.scene is live_reclaimer
            assert scene.holder(), mode
            os.unlink(scene.lock)
        outcome = acquire_registry_lock(scene.home(), RegistryLockTimeout.RULED)
        if isinstance(outcome, LockNotAcquired):
            # RSD-03: the lock and its marker name the same dead process, so only manual removal helps.
            assert point.scene is left_by_a_thread, mode
            assert (
                f"names {me.serialized_lock_file_line.strip()}, which its reclaim chain already holds, so "
                "no reclaim can pass it" in (outcome.message)
            )
            continue
        assert scene.holder() == outcome.record.serialized_lock_file_line
        release_registry_lock(scene.home(), outcome)
        gets_through(scene.home())


@at_every_step
def test_lock_never_has_a_second_holder_if_another_process_acts_at_a_step(tmp_path: Path, point: Point) -> None:
    """At each step of `me`, another process makes one whole try of its own: at most one of the two is inside."""
    held: list[tuple[CommHome, HeldRegistryLock]] = []

    class Between(CountingDisk):
        def step(self, step, act):  # type: ignore[no-untyped-def]  # as Counting has it
            if len(self.steps) + 1 == point.step:
                other = scene.home()
                mine = registry_lock._thread_mutex
                registry_lock._thread_mutex = allocate_lock()
                outcome = acquire_registry_lock(other, RegistryLockTimeout.HEARTBEAT)
                if isinstance(outcome, HeldRegistryLock):
                    held.append((other, outcome))
                registry_lock._thread_mutex = mine
            return super().step(step, act)

    scene = Scene(str(tmp_path), Between())
    point.scene(scene)
    assert not (held and scene.held), "two holders"
    if held:
        assert scene.holder() == held[0][1].record.serialized_lock_file_line
    elif scene.held:
        assert scene.holder() == scene.held.record.serialized_lock_file_line
