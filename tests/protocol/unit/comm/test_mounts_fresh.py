"""Which mount holds a path, and whether reads from it are fresh (PRF-04 to PRF-06)."""

import ctypes
import errno
import os
import struct
import subprocess
import sys
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from sot_tui.base import darwin
from sot_tui.base.disk import MOUNTINFO, Disk
from sot_tui.base.process_proof import _read_process_start_time
from sot_tui.comm import mounts
from sot_tui.comm.home import CommHome
from sot_tui.comm.mounts import (
    comm_home_guarantees_fresh_reads,
    find_comm_home_mount,
    find_mount,
    mount_guarantees_fresh_reads,
    parse_mountinfo,
)
from tests.support.fake_system import JumpingClock
from tests.support.mailbox import mail_home

ROOT = "27 1 254:0 / / rw,relatime - ext4 /dev/vda rw,discard"


def _line(number: int, parent: int, point: str, kind: str = "xfs", options: str = "rw") -> str:
    return (
        f"{number} {parent} 0:{number} / {point} rw,relatime shared:{number} master:3 - {kind} /dev/x{number} {options}"
    )


def _id(path: str, *lines: str) -> str | None:
    mount = find_mount(path, parse_mountinfo("\n".join(lines).encode() + b"\n"))
    return mount and mount.id


def test_mount_parser_handles_optional_fields_and_escapes() -> None:
    text = rb"36 35 98:0 /mnt1 /a\040b\011c\012d\134e rw,noatime master:1 shared:2 - nfs4 srv:/ex\040port rw,vers=4.2"
    (mount,) = parse_mountinfo(text + b"\n")
    assert (mount.id, mount.parent, mount.fs_type) == ("36", "35", "nfs4")
    assert mount.point == "/a b\tc\nd\\e"
    assert mount.source == "srv:/ex port"
    assert mount.options == {"rw", "noatime", "vers=4.2"}


def test_mount_parser_skips_a_malformed_line() -> None:
    text = b"\nnonsense\n1 2 3\n36 35 98:0 / /a rw no dash ext4\n36 35 98:0 / /a rw - ext4\n" + ROOT.encode()
    assert [mount.id for mount in parse_mountinfo(text)] == ["27"]


@pytest.mark.parametrize(
    ("path", "lines", "expected"),
    [
        pytest.param("/home/u/.sot-comm", [ROOT], "27", id="the root alone"),
        pytest.param("/home/u", [ROOT, _line(30, 27, "/home")], "30", id="the deepest"),
        pytest.param("/homestead", [ROOT, _line(30, 27, "/home")], "27", id="not half a name"),
        pytest.param("/home", [ROOT, _line(30, 27, "/home")], "30", id="the mount point itself"),
        pytest.param("/home/u", [ROOT, _line(30, 27, "/home"), _line(31, 30, "/home")], "31", id="stacked: on top"),
        pytest.param("/home/u", [ROOT, _line(31, 30, "/home"), _line(30, 27, "/home")], "31", id="whatever the order"),
        pytest.param("/home/u", [ROOT, _line(30, 27, "/home"), _line(31, 27, "/home")], "31", id="equals: the last"),
        pytest.param("/a/b/c", [ROOT, _line(30, 27, "/a/b"), _line(31, 27, "/a")], "31", id="hidden by a later one"),
        pytest.param("/a/b/c", [ROOT, _line(31, 27, "/a"), _line(30, 31, "/a/b")], "30", id="made on the later one"),
        pytest.param("/x", ["19 19 0:1 / / rw - rootfs rootfs rw", _line(27, 19, "/")], "27", id="a root on a root"),
        pytest.param("/x", [_line(30, 27, "/x")], None, id="no root is listed"),
        pytest.param("/x", [], None, id="nothing is listed"),
        pytest.param("/x", [ROOT, _line(30, 31, "/x"), _line(31, 30, "/x")], "27", id="a circle beside the root"),
    ],
)
def test_nested_mounts_resolve_to_the_one_that_the_kernel_uses(
    path: str, lines: list[str], expected: str | None
) -> None:
    assert _id(path, *lines) == expected


@pytest.fixture
def home(comm_home):
    return mail_home(comm_home, clock=JumpingClock())


@pytest.mark.guard
def test_reads_prove_no_death_if_macos_cannot_tell_the_mount_type(home, monkeypatch):
    monkeypatch.setattr(mounts, "sys", Mock(platform="darwin"))
    monkeypatch.setattr(home.disk, "is_on_local_mount", Mock(side_effect=OSError(errno.EIO, "I/O error")))
    assert not mounts.comm_home_guarantees_fresh_reads(home)


@pytest.mark.parametrize(
    ("kind", "options", "fresh"),
    [
        *[(kind, "rw", True) for kind in ("ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "tmpfs")],
        ("nfs", "rw,vers=3,local_lock=none", True),
        ("nfs4", "rw,vers=4.2", True),
        ("nfs", "rw,nocto", False),
        ("nfs4", "rw,vers=4.2,nocto", False),
        ("nfs4", "rw,noctoo", True),
        *[(kind, "rw", False) for kind in ("overlay", "fuse.sshfs", "cifs", "vfat", "9p", "ramfs", "nfsd", "ext", "")],
    ],
)
def test_only_the_contracts_mount_types_give_fresh_reads(kind: str, options: str, *, fresh: bool) -> None:
    """PRF-04, PRF-05: reads are fresh on the known local file systems, and on NFS unless `nocto` is set."""
    (mount,) = parse_mountinfo(_line(30, 27, "/x", kind or "-", options).encode())
    assert mount_guarantees_fresh_reads(mount) is fresh


class Told(Disk):
    """A disk whose mountinfo is a given text, or cannot be read."""

    def __init__(self, text: bytes | None) -> None:
        self.text = text

    def read_mount_table(self) -> bytes:
        if self.text is None:
            raise PermissionError(13, "no")
        return self.text


def test_home_behind_a_link_uses_the_mount_of_the_target(tmp_path: Path) -> None:
    real = tmp_path / "real"
    real.mkdir()
    (tmp_path / "link").symlink_to(real)
    text = "\n".join([ROOT, _line(40, 27, str(real), "overlay")]).encode()
    mount = find_comm_home_mount(CommHome(str(tmp_path / "link"), Told(text)))
    assert mount is not None
    assert mount.fs_type == "overlay"


@pytest.mark.parametrize(
    ("text", "proves"),
    [(ROOT.encode(), True), (ROOT.replace("ext4", "overlay").encode(), False), (b"", False), (None, False)],
)
def test_home_proves_only_what_is_known_about_its_mount(tmp_path: Path, text: bytes | None, *, proves: bool) -> None:
    assert comm_home_guarantees_fresh_reads(CommHome(str(tmp_path), Told(text))) is proves


def test_mount_of_a_real_home_agrees_with_the_kernels_device(tmp_path: Path) -> None:
    """The mount found here carries the device number of the folder itself (field 3 of mountinfo)."""
    for path in (str(tmp_path), "/dev/shm", "/proc", "/"):
        if os.path.isdir(path):
            mount = find_comm_home_mount(CommHome(path))
            assert mount is not None
            lines = Path(MOUNTINFO).read_text(encoding="utf-8").splitlines()
            (device,) = [line.split()[2] for line in lines if line.split()[0] == mount.id]
            found = os.stat(path).st_dev
            assert device == f"{os.major(found)}:{os.minor(found)}" or mount.fs_type == "btrfs"


def test_macos_structure_fields_are_at_the_offsets_in_the_headers() -> None:
    """No Mac is here: the layouts of sys/mount.h and sys/sysctl.h, written out by hand."""
    statfs = struct.pack("=IiQQQQQ2iIIII16s", 4096, 1, 1, 1, 1, 1, 1, 1, 2, 501, 3, 0x1000 | 0x4000, 0, b"apfs")
    assert darwin.parse_statfs_flags(statfs) & darwin.MNT_LOCAL
    remote = struct.pack("=IiQQQQQ2iIIII16s", 4096, 1, 1, 1, 1, 1, 1, 1, 2, 501, 3, 0x4000, 0, b"nfs")
    assert not darwin.parse_statfs_flags(remote) & darwin.MNT_LOCAL
    assert darwin.parse_kinfo_start_time(struct.pack("=qi", 1_780_000_000, 999_999) + bytes(632)) == "1780000000"
    assert darwin.parse_kinfo_start_time(b"") is None
    assert darwin.format_uuid(bytes(range(16))) == "00010203-0405-0607-0809-0A0B0C0D0E0F"


class MacLibrary:
    """What a Mac's own calls would answer: a code, what they fill in, and the error they leave."""

    def __init__(self, code: int = 0, error: int = 0, data: bytes = b"") -> None:
        self.code = code
        self.error = error
        self.data = data

    def _answer(self, room: Any, size: Any) -> int:
        ctypes.set_errno(self.error)
        ctypes.memmove(room, self.data, len(self.data))
        if size is not None:
            size._obj.value = len(self.data)
        return self.code

    def gethostuuid(self, room: Any, _wait: Any) -> int:
        return self._answer(room, None)

    def sysctl(self, name: Any, _count: int, room: Any, size: Any, *_new: Any) -> int:
        assert list(name)[:3] == [1, 14, 1]
        return self._answer(room, size)

    def sysctlbyname(self, name: bytes, room: Any, size: Any, *_new: Any) -> int:
        assert name == b"kern.bootsessionuuid"
        return self._answer(room, size)


def test_macos_call_gives_a_value_or_unread_and_never_a_guess(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """No Mac is here, so something stands for its library; the calls' names and places are all that is proved."""

    def answers(code: int = 0, error: int = 0, data: bytes = b"") -> None:
        monkeypatch.setattr(ctypes, "CDLL", lambda *_name, **_words: MacLibrary(code, error, data))

    answers(data=bytes(range(16)))
    assert darwin.read_host_uuid() == "00010203-0405-0607-0809-0A0B0C0D0E0F"
    answers(data=b"B-1\0")
    assert darwin.read_boot_session_uuid() == "B-1"
    answers(data=struct.pack("=qi", 1_780_000_000, 9) + bytes(632))
    assert darwin.read_process_start_time(7) == "1780000000"
    answers()
    assert darwin.read_process_start_time(7) is None
    answers(-1, errno.ESRCH)
    assert darwin.read_process_start_time(7) is None
    answers(-1, errno.EPERM, bytes(16))
    with pytest.raises(PermissionError):
        darwin.read_host_uuid()
    with pytest.raises(PermissionError):
        darwin.read_boot_session_uuid()
    with pytest.raises(PermissionError):
        darwin.read_process_start_time(7)


def test_macos_cannot_give_the_mount_of_a_missing_path(tmp_path: Path) -> None:
    """The one call that every system here has, whatever lies in what it fills in."""
    assert darwin.is_on_local_mount(str(tmp_path)) in {True, False}
    with pytest.raises(FileNotFoundError):
        darwin.is_on_local_mount(f"{tmp_path}/none")


def test_macos_process_without_a_start_time_is_gone_only_if_its_pid_does_not_exist(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    ended = subprocess.Popen([sys.executable, "-c", ""])
    ended.wait()
    monkeypatch.setattr(sys, "platform", "darwin")
    monkeypatch.setattr(ctypes, "CDLL", lambda *_name, **_words: MacLibrary())
    assert _read_process_start_time(os.getpid()) == "-"
    assert _read_process_start_time(ended.pid) is None


def test_cache_keeps_few_of_many_homes_and_each_gets_its_own_answer(tmp_path: Path) -> None:
    disk = Told(f"{ROOT}\n".encode())
    mounts._mount_cache.clear()
    kept = []
    for number in range(3 * mounts._MOUNT_CACHE_SIZE):
        folder = tmp_path / str(number)
        folder.mkdir()
        found = mounts.find_mount_for_path_cached(CommHome(str(folder), disk=disk), str(folder))
        assert found is not None
        assert found.fs_type == "ext4"
        kept.append(len(mounts._mount_cache))
    assert max(kept) == mounts._MOUNT_CACHE_SIZE
