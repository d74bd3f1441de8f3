"""The disk's opens and reads, whatever lies at a path: none of them waits for anybody or goes on for ever."""

import errno
import fcntl
import os
import signal
import socket
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from sot_tui.base.disk import Disk, NotRegularFileError
from tests.support.process_resources import list_open_files_below

DISK = Disk()


def pipe(path: str) -> None:
    os.mkfifo(path)


def listener(path: str) -> None:
    with socket.socket(socket.AF_UNIX) as one:
        one.bind(path)


def device(path: str) -> None:
    os.symlink(os.devnull, path)


THINGS = pytest.mark.parametrize("thing", [pipe, listener, device])


@pytest.mark.parametrize(
    "flags",
    [os.O_RDONLY, os.O_RDWR | os.O_APPEND | os.O_CREAT, os.O_WRONLY | os.O_CREAT | os.O_TRUNC],
    ids=["read", "append", "write"],
)
@THINGS
def test_open_reports_at_once_that_a_path_is_not_a_regular_file(
    tmp_path: Path, thing: Callable[[str], None], flags: int
) -> None:
    """A pipe at the place of an inbox once kept every hook, and so the agent's turn, waiting for a writer; a device
    once filled the memory."""
    path = str(tmp_path / "x")
    thing(path)
    before = list_open_files_below(os.path.realpath(path))
    with pytest.raises(NotRegularFileError) as caught:
        DISK.open(path, flags)
    assert (caught.value.strerror, caught.value.filename) == ("it is no regular file", path)
    assert not isinstance(caught.value, FileNotFoundError)
    assert list_open_files_below(os.path.realpath(path)) == before


def test_pipe_is_not_a_regular_file_even_with_its_other_end_open(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "x")
    end = os.open(tmp_path / "x", os.O_RDWR)
    with pytest.raises(NotRegularFileError):
        DISK.open(f"{tmp_path}/x", os.O_WRONLY)
    with pytest.raises(NotRegularFileError):
        DISK.read(f"{tmp_path}/x")
    os.close(end)


def test_open_reports_that_a_path_is_a_folder(tmp_path: Path) -> None:
    with pytest.raises(IsADirectoryError, match="Is a directory"):
        DISK.open(str(tmp_path), os.O_RDONLY)


def test_open_follows_a_link_to_a_file_unless_links_are_refused(tmp_path: Path) -> None:
    (tmp_path / "file").write_bytes(b"x")
    (tmp_path / "link").symlink_to(tmp_path / "file")
    assert DISK.read(f"{tmp_path}/link") == b"x"
    with pytest.raises(NotRegularFileError):
        DISK.open(f"{tmp_path}/link", os.O_RDONLY | os.O_NOFOLLOW)
    (tmp_path / "circle").symlink_to(tmp_path / "circle")
    with pytest.raises(OSError, match="symbolic links") as caught:
        DISK.read(f"{tmp_path}/circle")
    assert caught.value.errno == errno.ELOOP


@pytest.mark.parametrize(
    ("size", "limit", "whole"), [(0, 0, True), (5, 5, True), (6, 5, False), (1 << 30, 4096, False)]
)
def test_bounded_read_fails_if_there_is_more_data(tmp_path: Path, size: int, limit: int, *, whole: bool) -> None:
    path = str(tmp_path / "x")
    with open(path, "wb") as file:
        file.truncate(size)
    if whole:
        assert DISK.read_with_size_limit(path, limit) == bytes(size)
        return
    with pytest.raises(OSError, match="File too large") as caught:
        DISK.read_with_size_limit(path, limit)
    assert caught.value.errno == errno.EFBIG


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has leases")
def test_open_waits_until_a_lease_on_the_file_is_released(tmp_path: Path) -> None:
    """A file server leases a file to each client with a delegation. An open that never waits is refused then, which
    would be mail that is not filed on a good day."""
    path = str(tmp_path / "x")
    descriptor = os.open(path, os.O_RDONLY | os.O_CREAT)
    called: list[int] = []

    def give_back(number: int, _: object) -> None:
        called.append(number)
        fcntl.fcntl(descriptor, fcntl.F_SETLEASE, fcntl.F_UNLCK)

    before = signal.signal(signal.SIGIO, give_back)
    try:
        fcntl.fcntl(descriptor, fcntl.F_SETLEASE, fcntl.F_RDLCK)
        opened = DISK.open(path, os.O_RDWR | os.O_APPEND)
        DISK.write(opened, b"kept")
        DISK.close(opened)
    finally:
        signal.signal(signal.SIGIO, before)
        os.close(descriptor)
    assert called
    assert DISK.read(path) == b"kept"


def test_close_releases_the_descriptor(tmp_path: Path) -> None:
    descriptor = DISK.open(f"{tmp_path}/x", os.O_RDWR | os.O_CREAT)
    DISK.close(descriptor)
    with pytest.raises(OSError, match="Bad file descriptor"):
        os.fstat(descriptor)


def test_flush_that_the_kernel_refuses_is_not_reported_as_success() -> None:
    reader, writer = os.pipe()
    with pytest.raises(OSError, match="Invalid argument"):
        DISK.flush(writer)
    os.close(reader)
    os.close(writer)


@pytest.mark.skipif(sys.platform != "linux", reason="a folder of /proc alone cannot be flushed")
def test_folder_flush_that_the_kernel_refuses_is_not_reported_as_success() -> None:
    with pytest.raises(OSError, match="Invalid argument"):
        DISK.flush_folder("/proc/self")


def test_revalidate_reports_a_path_that_is_missing_or_not_a_folder(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    DISK.refresh_folder_cache(str(tmp_path))
    with pytest.raises(NotADirectoryError):
        DISK.refresh_folder_cache(f"{tmp_path}/file")
    with pytest.raises(FileNotFoundError):
        DISK.refresh_folder_cache(f"{tmp_path}/none")


@pytest.mark.skipif(sys.platform != "linux", reason="what stands for a Mac here is this system")
def test_only_a_mac_is_asked_for_the_mount_and_for_a_full_flush(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Elsewhere neither is asked for: a mount that is not there is no fault."""
    missing = f"{tmp_path}/none"
    assert DISK.is_on_local_mount(missing) is False
    asked: list[int] = []
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", 51, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", lambda _descriptor, command: asked.append(command))
    reader, writer = os.pipe()
    monkeypatch.setattr("sys.platform", "darwin")
    DISK.flush(writer)
    assert asked == [51]
    with pytest.raises(FileNotFoundError):
        DISK.is_on_local_mount(missing)
    os.close(reader)
    os.close(writer)


def test_exists_handles_a_file_a_dangling_link_and_nothing(tmp_path: Path) -> None:
    dangling = tmp_path / "dangling"
    dangling.symlink_to(tmp_path / "nothing")
    assert DISK.exists(str(tmp_path))
    assert not DISK.exists(str(dangling))
    assert not DISK.exists(str(tmp_path / "nothing"))


@pytest.mark.guard
def test_data_is_flushed_before_a_file_is_replaced(tmp_path):
    flushed = []
    disk = type("RecordingDisk", (Disk,), {"flush": lambda *_: flushed.append(os.listdir(tmp_path))})()
    disk.replace(str(tmp_path / "temp"), str(tmp_path / "file"), b"data")
    assert flushed == [["temp"]]
