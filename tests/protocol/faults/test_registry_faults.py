"""The registry, with the disk failing, lying or dying at every single step of a replace and of `ensure_comm_home`.

The invariants: the registry is the old one or the new one, whole, never absent or partial; what was answered
`RegistryWriteSucceeded` stands there and what was answered "nothing was written" does not; nothing is ever repaired;
the next writer gets through.
"""

import errno
import json
import os
import stat
import tempfile
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from sot_tui.comm import registry, registry_lock
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.comm.registry import (
    Registry,
    RegistryLockTimeout,
    RegistryWriteFailed,
    RegistryWriteSucceeded,
    update_registry,
)
from tests.protocol.faults.disks import CountingDisk, CrashingDisk, FailingDisk, Step, crashes, record_steps
from tests.support.fake_system import FakeMachine, JumpingClock, MountedDisk

pytestmark = pytest.mark.disk

OLD = b'{"protocol_version":1,"agents":{"a-box":{"host":"box","n":"old"},"other":{"n": 1e1000}}}\n'
ERRORS = (errno.EIO, errno.ESTALE, errno.ENOSPC, errno.EACCES, errno.EEXIST)
FOREVER = 10**9


class Quick(MountedDisk):
    """A disk for the processes beside the one that is tested: nobody cuts its power."""

    def flush(self, descriptor: int) -> None:
        pass


class Scene:
    """A comm home with a registry, and two processes on one machine."""

    def __init__(self, path: str, disk: CountingDisk, *, made: bool = True) -> None:
        clock = JumpingClock()
        self.machine = FakeMachine()
        self.me = CommHome(f"{path}/comm", disk, clock, self.machine.start())
        self.other = CommHome(f"{path}/comm", Quick(), clock, self.machine.start())
        self.outcome: RegistryWriteSucceeded | RegistryWriteFailed | None = None
        if made:
            ensure_comm_home(self.other)
            with open(self.me.registry_path, "wb") as file:
                file.write(OLD)

    def replace(self) -> None:
        self.outcome = update_registry(self.me, writes("new"), RegistryLockTimeout.TOUCH)

    def state(self) -> str:
        found = registry.read_registry(self.other)
        assert isinstance(found, Registry), found
        assert b'"other":{"n": 1e1000}' in self.other.disk.read(self.me.registry_path)
        return str((found.entry("a-box") or {})["n"])


def writes(text: str) -> Callable[[Registry], bool]:
    def change(found: Registry) -> bool:
        found.entries_by_handle["a-box"]["n"] = text
        return True

    return change


def _count(run: Callable[[Scene], object], *, made: bool) -> list[str]:
    with tempfile.TemporaryDirectory() as folder:
        steps = record_steps(lambda disk: run(Scene(folder, disk, made=made)))
    return [f"{number}-{step.name}" for number, step in enumerate(steps, 1)]


def _params(labels: list[str]) -> list[object]:
    return [pytest.param(number, id=label) for number, label in enumerate(labels, 1)]


def _open_home(scene: Scene) -> None:
    """A comm home as an older version left it: open, without some folders, with a registry."""
    os.makedirs(f"{scene.me.path}/inbox", mode=0o755)
    os.makedirs(f"{scene.me.path}/probe/x", mode=0o755)
    for path in ("registry.json", "inbox/a.jsonl", "probe/x/file", "VERSION"):
        with open(f"{scene.me.path}/{path}", "wb") as file:
            file.write(OLD if path == "registry.json" else b"x")
        os.chmod(f"{scene.me.path}/{path}", 0o644)
    ensure_comm_home(scene.me)


def _new_home(scene: Scene) -> None:
    ensure_comm_home(scene.me)


REPLACE = _count(Scene.replace, made=True)
NEW_HOME = _count(_new_home, made=False)
OPEN_HOME = _count(_open_home, made=False)


@pytest.fixture(autouse=True)
def _turn() -> Iterator[None]:
    registry.parse_registry(b'{"agents":{}}')  # nothing is known from an earlier look
    yield
    registry_lock._reset_mutex_after_fork()


def test_counted_steps_include_every_step_that_matters() -> None:
    names = [label.partition("-")[2] for label in REPLACE]
    assert [name for name in names if name in {"link", "flush", "rename"}] == ["link", "flush", "rename"]
    assert names.index("flush") < names.index("rename")
    assert "link" in {label.partition("-")[2] for label in NEW_HOME}
    assert "chmod" in {label.partition("-")[2] for label in OPEN_HOME}


def next_writers_get_through(scene: Scene) -> None:
    before = scene.state()
    for home in (scene.me.replace(disk=Quick()), scene.other):
        written = update_registry(home, writes(before + "+"), RegistryLockTimeout.RULED)
        assert isinstance(written, RegistryWriteSucceeded), written
        assert scene.state() == before + "+"
    left = set(os.listdir(scene.me.path)) - {"inbox", "read", "self", "registry.json"}
    assert all(name.startswith(".registry.lock.tmp.") for name in left), left


@pytest.mark.parametrize("step", _params(REPLACE))
@pytest.mark.parametrize("until", [1, FOREVER], ids=["once", "from here on"])
@pytest.mark.parametrize("lie", [False, True], ids=["not done", "done"])
def test_replace_reports_the_true_outcome_if_a_step_fails(tmp_path: Path, step: int, until: int, *, lie: bool) -> None:
    for error in ERRORS:
        folder = tmp_path / errno.errorcode[error]
        folder.mkdir()
        scene = Scene(str(folder), FailingDisk(step, error, until=step + until, lie=lie))
        scene.replace()
        state = scene.state()
        assert isinstance(scene.outcome, RegistryWriteSucceeded | RegistryWriteFailed)
        if isinstance(scene.outcome, RegistryWriteSucceeded):
            assert state == "new"
        else:
            assert scene.outcome.message.startswith(("FAILED: the registry ", "ERROR: registry lock "))
            # A disk that answers nothing truly any more cannot be asked whether its rename was made.
            assert state == "old" or (lie and until == FOREVER)
        next_writers_get_through(scene)


@pytest.mark.parametrize("step", _params(REPLACE))
def test_registry_is_the_old_or_the_new_one_if_a_replace_dies_at_a_step(tmp_path: Path, step: int) -> None:
    for mode, after, part in (("before", False, None), ("after", True, None), ("torn", False, 30)):
        folder = tmp_path / mode
        folder.mkdir()
        scene = Scene(str(folder), CrashingDisk(step, after=after, part=part))
        assert crashes(scene.replace)
        registry_lock._reset_mutex_after_fork()
        scene.machine.end(scene.me.procs.pid())
        renamed = REPLACE.index(next(label for label in REPLACE if label.endswith("rename"))) + 1
        assert scene.state() == ("new" if step > renamed or (step == renamed and after) else "old")
        written = update_registry(scene.other, writes("next"), RegistryLockTimeout.RULED)
        assert isinstance(written, RegistryWriteSucceeded)
        assert scene.state() == "next"
        assert not os.path.exists(f"{scene.me.registry_path}.tmp")


@pytest.mark.parametrize("step", _params(REPLACE))
def test_unreadable_registry_stays_unchanged_if_a_step_of_a_replace_fails(tmp_path: Path, step: int) -> None:
    """WRI-21: an unreadable registry is never rewritten, since that would erase every entry."""
    for error in ERRORS:
        for number, data in enumerate((b"", b"not json\n", b'{"agents":[]}')):
            folder = tmp_path / f"{error}-{number}"
            folder.mkdir()
            scene = Scene(str(folder), FailingDisk(step, error))
            with open(scene.me.registry_path, "wb") as file:
                file.write(data)
            scene.replace()
            assert isinstance(scene.outcome, RegistryWriteFailed)
            assert scene.other.disk.read(scene.me.registry_path) == data


def check_home(home: CommHome, *, older: bool) -> None:
    """The home is made whole by the next call; a registry that was there is the same to the byte."""
    good = home.replace(disk=Quick())
    if os.path.exists(home.registry_path):
        assert good.disk.read(home.registry_path) in ({OLD} if older else {b'{"protocol_version":1,"agents":{}}\n'})
    elif older:
        raise AssertionError("the registry is gone")
    ensure_comm_home(good)
    assert json.loads(good.disk.read(home.registry_path))["protocol_version"] == 1
    for name in ("", "inbox", "read", "self"):
        assert stat.S_IMODE(os.stat(f"{home.path}/{name}").st_mode) == 0o700
    assert stat.S_IMODE(os.stat(home.registry_path).st_mode) == 0o600
    if older:
        assert good.disk.read(home.registry_path) == OLD
        assert stat.S_IMODE(os.stat(f"{home.path}/inbox/a.jsonl").st_mode) == 0o600
        assert stat.S_IMODE(os.stat(f"{home.path}/VERSION").st_mode) == 0o644
    assert isinstance(registry.read_registry(good), Registry)


@pytest.mark.parametrize(
    ("run", "step"),
    [pytest.param(_new_home, n, id=f"new-{label}") for n, label in enumerate(NEW_HOME, 1)]
    + [pytest.param(_open_home, n, id=f"open-{label}") for n, label in enumerate(OPEN_HOME, 1)],
)
@pytest.mark.slow
def test_ensure_home_loses_no_registry_on_a_fault_and_the_next_call_finishes(
    tmp_path: Path, run: Callable[[Scene], None], step: int
) -> None:
    disks: list[CountingDisk] = [CrashingDisk(step), CrashingDisk(step, after=False), CrashingDisk(step, part=5)]
    disks += [FailingDisk(step, error, lie=lie) for error in ERRORS for lie in (False, True)]
    disks += [FailingDisk(step, error, until=FOREVER) for error in ERRORS]
    for number, disk in enumerate(disks):
        folder = tmp_path / str(number)
        folder.mkdir()
        scene = Scene(str(folder), disk, made=False)
        with suppress(OSError):
            crashes(lambda scene=scene: run(scene))  # type: ignore[misc]
        check_home(scene.me, older=run is _open_home)


class Beside(CountingDisk):
    """A disk that lets something happen elsewhere right before a step."""

    def __init__(self, at: int) -> None:
        super().__init__()
        self.at = at
        self.act = list[Callable[[], object]]()

    def step(self, step: Step, act: Callable[[], Any]) -> Any:
        if len(self.steps) + 1 == self.at:
            for one in self.act:
                one()
        return super().step(step, act)


def joins_first(found: Registry) -> bool:
    found.entries_by_handle["first"] = {}
    return True


@pytest.mark.parametrize("step", _params(NEW_HOME))
def test_concurrent_ensure_home_calls_publish_one_registry_and_never_replace_it(tmp_path: Path, step: int) -> None:
    """LAY-05: both publish by hard link, so the slower one finds the name taken and changes nothing."""
    disk = Beside(step)
    scene = Scene(str(tmp_path), disk, made=False)
    disk.act += [
        lambda: ensure_comm_home(scene.other),
        lambda: update_registry(scene.other, joins_first, RegistryLockTimeout.RULED),
    ]
    ensure_comm_home(scene.me)
    found = registry.read_registry(scene.other)
    assert isinstance(found, Registry)
    assert found.entry("first") == {}
    assert set(os.listdir(scene.me.path)) == {"inbox", "read", "self", "registry.json"}
