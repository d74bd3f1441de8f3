"""The disks that fail: what they say they do, they do."""

import errno
import os
from pathlib import Path

import pytest

from sot_tui.base.disk import Disk
from tests.protocol.faults.disks import DISK_OPERATIONS, CountingDisk, CrashingDisk, FailingDisk, crashes, record_steps
from tests.support.process_resources import list_open_files_below

pytestmark = pytest.mark.disk


def _put(disk: Disk, path: str) -> None:
    descriptor = disk.open(path, os.O_WRONLY | os.O_CREAT)
    try:
        disk.write(descriptor, b"abc")
    finally:
        disk.close(descriptor)


def test_every_primitive_method_of_the_disk_is_a_step() -> None:
    methods = {name for name in vars(Disk) if not name.startswith("_") and callable(getattr(Disk, name))}
    made_of_steps = {"read", "read_with_size_limit", "write_new_file", "replace", "write_atomically", "exists"}
    made_of_steps |= {"opened", "read_if_exists", "fingerprint", "append", "discard", "try_lock"}
    assert methods - made_of_steps - {"read_mount_table"} == set(DISK_OPERATIONS)


def test_counting_disk_records_each_step_of_a_write_in_order(tmp_path: Path) -> None:
    steps = record_steps(lambda disk: _put(disk, f"{tmp_path}/a"))
    assert [step.name for step in steps] == ["open", "write", "close"]
    assert [step.changes for step in steps] == [True, True, False]


def test_counted_read_consists_of_its_steps(tmp_path: Path) -> None:
    (tmp_path / "a").write_bytes(b"abc")
    assert [step.name for step in record_steps(lambda disk: disk.read(f"{tmp_path}/a"))] == [
        "open",
        "read_all",
        "close",
    ]


def test_failing_disk_skips_the_failed_step_and_does_the_rest(tmp_path: Path) -> None:
    disk = FailingDisk(2, errno.EIO)
    with pytest.raises(OSError, match="Input/output") as caught:
        _put(disk, f"{tmp_path}/a")
    assert caught.value.errno == errno.EIO
    assert (tmp_path / "a").read_bytes() == b""
    assert [step.name for step in disk.steps] == ["open", "write", "close"]


def test_lying_disk_does_the_step_and_leaks_no_descriptor(tmp_path: Path) -> None:
    with pytest.raises(OSError, match="Stale"):
        _put(FailingDisk(1, errno.ESTALE, lie=True), f"{tmp_path}/a")
    assert (tmp_path / "a").exists()
    assert not list_open_files_below(tmp_path)


@pytest.mark.parametrize(
    ("disk", "left"), [(CrashingDisk(2), b"abc"), (CrashingDisk(2, after=False), b""), (CrashingDisk(2, part=1), b"a")]
)
def test_disk_that_dies_during_a_write_leaves_the_given_part(tmp_path: Path, disk: CrashingDisk, left: bytes) -> None:
    assert crashes(lambda: _put(disk, f"{tmp_path}/a"))
    assert (tmp_path / "a").read_bytes() == left
    assert [step.name for step in disk.steps] == ["open", "write"]


def test_dead_disk_does_nothing_more(tmp_path: Path) -> None:
    disk = CrashingDisk(1)
    assert crashes(lambda: _put(disk, f"{tmp_path}/a"))
    assert crashes(lambda: disk.unlink(f"{tmp_path}/a"))
    assert (tmp_path / "a").exists()


def test_cleaning_up_a_counting_disk_closes_its_descriptors(tmp_path: Path) -> None:
    disk = CountingDisk()
    descriptor = disk.open(f"{tmp_path}/a", os.O_WRONLY | os.O_CREAT)
    disk.close_descriptors()
    with pytest.raises(OSError, match="Bad file"):
        os.fstat(descriptor)
