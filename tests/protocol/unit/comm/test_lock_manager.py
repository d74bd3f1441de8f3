"""The inbox lock's manager: what each mount's identity is, who appends where, and what a hub does with the record."""

import os
import stat
from pathlib import Path

import pytest

from sot_tui.base.disk import Disk
from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.comm import mounts
from sot_tui.comm.home import CommHome
from sot_tui.comm.mounts import InboxLockManagerRecord, LockManagerCheckResult
from tests.support.mailbox import MACHINE_WITHOUT_ID, MachineWithId

ROOT = b"1 0 8:1 / / rw,relatime - ext4 /dev/root rw\n"


class MountedDisk(Disk):
    """A disk whose mounts are a text; it fails a link or a rename when told to."""

    def __init__(self, mountinfo: bytes, own_disk: bool = False) -> None:
        self.mountinfo = mountinfo
        self.own_disk = own_disk
        self.winner = ""
        self.flushed = False
        self.fault: OSError | None = None

    def read_mount_table(self) -> bytes:
        return self.mountinfo

    def link(self, source: str, target: str) -> None:
        assert self.flushed
        if self.winner:
            with open(target, "w") as file:
                file.write(self.winner)
        if self.fault is not None:
            raise self.fault
        super().link(source, target)

    def flush(self, descriptor: int) -> None:
        super().flush(descriptor)
        self.flushed = True

    def rename(self, source: str, target: str) -> None:
        assert self.flushed
        super().rename(source, target)

    def is_on_local_mount(self, path: str) -> bool:
        return self.own_disk and bool(path)


def home_on(path: Path, kind: str, options: str = "rw", *, procs: SystemProcessInfo | None = None) -> CommHome:
    (path / "inbox").mkdir(parents=True, exist_ok=True)
    line = f"2 1 0:9 / {path} rw,relatime - {kind} server:/export {options}\n".encode()
    return CommHome(str(path), MountedDisk(ROOT + line), procs=procs or MachineWithId())


@pytest.mark.parametrize(
    ("kind", "options", "identity"),
    [
        ("nfs4", "rw,vers=4.2,local_lock=none,addr=1.2.3.4", "nfs4 server:/export"),
        ("nfs4", "rw,vers=4,local_lock=none", "nfs4 server:/export"),
        ("nfs4", "rw,vers=4.2,local_lock=flock", "none@m1"),
        ("nfs4", "rw,local_lock=none", "none@m1"),
        ("nfs", "rw,vers=3,local_lock=none", "none@m1"),
        ("nfs", "rw,vers=4.2,local_lock=none", "none@m1"),
        *[(kind, "rw", "local m1") for kind in ("ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs")],
        ("tmpfs", "rw", "none@m1"),
        ("overlay", "rw", "none@m1"),
        ("fuse.sshfs", "rw", "none@m1"),
    ],
)
def test_lock_identity_of_each_mount_matches_the_daemons_name_for_it(
    comm_home: Path, kind: str, options: str, identity: str
) -> None:
    assert mounts.identify_file_locking_system(home_on(comm_home, kind, options)) == identity


@pytest.mark.parametrize(("kind", "identity"), [("ext4", "none"), ("tmpfs", "none")])
def test_lock_identity_is_a_bare_none_without_a_machine_id(comm_home: Path, kind: str, identity: str) -> None:
    assert mounts.identify_file_locking_system(home_on(comm_home, kind, procs=MACHINE_WITHOUT_ID)) == identity
    nfs = home_on(comm_home, "nfs4", "vers=4.2,local_lock=none", procs=MACHINE_WITHOUT_ID)
    assert mounts.identify_file_locking_system(nfs) == "nfs4 server:/export"


def test_lock_identity_uses_the_inbox_folders_own_mount(comm_home: Path) -> None:
    home = home_on(comm_home, "ext4")
    assert isinstance(home.disk, MountedDisk)
    home.disk.mountinfo += f"3 2 0:10 / {comm_home}/inbox rw - tmpfs tmpfs rw\n".encode()
    assert mounts.identify_file_locking_system(home) == "none@m1"


def test_lock_identity_is_recomputed_when_the_mounts_or_the_folder_change(comm_home: Path) -> None:
    """What was found for a folder counts while its mounts and the folder itself are the same, and no longer."""
    near = comm_home.parent / "near"
    far = comm_home.parent / "far"
    for place in (near, far):
        (place / "inbox").mkdir(parents=True)
    comm_home.symlink_to(near)
    nfs = b"2 1 0:9 / %s rw - nfs4 nas:/home rw,vers=4.2,local_lock=none\n" % os.fsencode(far)
    disk = MountedDisk(ROOT + nfs)
    home = CommHome(str(comm_home), disk=disk, procs=MachineWithId("m1"))
    assert [mounts.identify_file_locking_system(home) for _ in "ab"] == ["local m1", "local m1"]
    comm_home.unlink()
    comm_home.symlink_to(far)
    assert [mounts.identify_file_locking_system(home) for _ in "ab"] == ["nfs4 nas:/home", "nfs4 nas:/home"]
    disk.mountinfo = ROOT + nfs.replace(b"nas:/home", b"nas:/other")
    assert mounts.identify_file_locking_system(home) == "nfs4 nas:/other"


def test_lock_identity_is_none_with_the_machine_id_if_the_mounts_are_unknown(comm_home: Path) -> None:
    assert (
        mounts.identify_file_locking_system(CommHome(str(comm_home), MountedDisk(b"garbage"), procs=MachineWithId()))
        == "none@m1"
    )


@pytest.mark.parametrize(
    ("record", "appends"),
    [
        ("local m1\nm1\n", "local m1"),
        ("local m1\nm2\n", "local m1"),
        ("local m1", "local m1"),
        ("local m1 \nm1\n", None),
        ("local m2\nm1\n", None),
        ("none@m1\nm1\n", None),
        ("none\n", None),
        ("\nlocal m1\n", None),
        ("", None),
        (None, None),
    ],
)
def test_only_line_1_of_the_record_decides_who_appends_here(
    comm_home: Path, record: str | None, appends: str | None
) -> None:
    """RT1-11, RT1-18, RT1-19: only the record's first line decides whether two lock managers match."""
    home = home_on(comm_home, "ext4")
    if record is not None:
        (comm_home / "inbox-lock-manager").write_text(record)
    assert mounts.get_lock_manager_if_may_write_inbox(home) == appends


def test_two_bare_none_identities_never_allow_an_append(comm_home: Path) -> None:
    """RT1-07: `none` without a machine id is not even equal to itself."""
    home = home_on(comm_home, "tmpfs", procs=MACHINE_WITHOUT_ID)
    (comm_home / "inbox-lock-manager").write_text("none\n")
    assert mounts.get_lock_manager_if_may_write_inbox(home) is None


def test_unreadable_record_allows_no_append(comm_home: Path) -> None:
    home = home_on(comm_home, "ext4")
    (comm_home / "inbox-lock-manager").mkdir()
    assert mounts.get_lock_manager_if_may_write_inbox(home) is None


def test_only_the_daemon_appends_on_systems_other_than_linux(comm_home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """RT1-09: off Linux, scripts never append directly, and the daemon records `none@<id>`."""
    home = home_on(comm_home, "ext4")
    (comm_home / "inbox-lock-manager").write_text("none@m1\n")
    monkeypatch.setattr("sys.platform", "darwin")
    assert mounts.identify_file_locking_system(home) == "none@m1"
    assert mounts.get_lock_manager_if_may_write_inbox(home) is None
    assert mounts.get_lock_manager_if_may_write_inbox(home, daemon=True) == "none@m1"


# -- the hub's record


def record_of(path: Path) -> str | None:
    found = path / "inbox-lock-manager"
    return found.read_text() if found.exists() else None


def drafts(path: Path) -> list[str]:
    return [name for name in os.listdir(path) if name.startswith(".inbox-lock-manager")]


@pytest.mark.parametrize("named_hub", [True, False])
def test_hub_on_its_own_disk_creates_a_missing_record(comm_home: Path, *, named_hub: bool) -> None:
    home = home_on(comm_home, "ext4")
    assert mounts.write_lock_manager_file_if_hub(home, named_hub=named_hub) == LockManagerCheckResult("local m1", "")
    assert record_of(comm_home) == "local m1\nm1\n"
    assert stat.S_IMODE((comm_home / "inbox-lock-manager").stat().st_mode) == 0o600
    assert drafts(comm_home) == []
    assert mounts.get_lock_manager_if_may_write_inbox(home) == "local m1"


@pytest.mark.parametrize("before", [None, "nfs4 server:/old\nm1\n"])
def test_guest_never_writes_the_record(comm_home: Path, before: str | None) -> None:
    home = home_on(comm_home, "nfs4", "vers=4.2,local_lock=none")
    if before is not None:
        (comm_home / "inbox-lock-manager").write_text(before)
    assert mounts.write_lock_manager_file_if_hub(home, named_hub=False) == LockManagerCheckResult(
        "nfs4 server:/export", ""
    )
    assert record_of(comm_home) == before


def test_mac_that_counts_the_disk_as_local_is_a_hub(comm_home: Path) -> None:
    home = home_on(comm_home, "overlay")
    assert isinstance(home.disk, MountedDisk)
    home.disk.own_disk = True
    assert mounts.write_lock_manager_file_if_hub(home, named_hub=False) == LockManagerCheckResult("none@m1", "")
    assert record_of(comm_home) == "none@m1\nm1\n"


@pytest.mark.parametrize("writer", ["m1", "m2", ""])
def test_record_whose_line_1_matches_is_left_alone(comm_home: Path, writer: str) -> None:
    home = home_on(comm_home, "ext4")
    path = comm_home / "inbox-lock-manager"
    path.write_text(f"local m1\n{writer}")
    before = path.stat().st_ino
    assert mounts.write_lock_manager_file_if_hub(home, named_hub=True) == LockManagerCheckResult("local m1", "")
    assert (path.stat().st_ino, path.read_text()) == (before, f"local m1\n{writer}")


def test_record_from_the_same_machine_is_replaced_after_a_remount(comm_home: Path) -> None:
    home = home_on(comm_home, "ext4")
    (comm_home / "inbox-lock-manager").write_text("nfs4 server:/export\nm1\n")
    assert mounts.write_lock_manager_file_if_hub(home, named_hub=True) == LockManagerCheckResult("local m1", "")
    assert record_of(comm_home) == "local m1\nm1\n"
    assert drafts(comm_home) == []


@pytest.mark.parametrize(
    ("before", "writer"),
    [("local m2\nm2\n", "machine m2"), ("local m2\n", "an unknown machine"), ("x", "an unknown machine")],
)
def test_record_from_another_machine_is_untouched_and_gives_an_error(comm_home: Path, before: str, writer: str) -> None:
    home = home_on(comm_home, "ext4")
    (comm_home / "inbox-lock-manager").write_text(before)
    named = before.split("\n", 1)[0]
    assert mounts.write_lock_manager_file_if_hub(home, named_hub=True).error == (
        f"the inbox lock record names {named}, written by {writer}, a different lock manager from this hub's local m1: "
        f"stop every daemon on this comm folder, delete {comm_home}/inbox-lock-manager, then start the hub"
    )
    assert record_of(comm_home) == before


@pytest.mark.parametrize("before", [None, "none\n", "local m1\nm1\n"])
def test_hub_without_a_machine_id_writes_no_record_and_names_the_recovery(comm_home: Path, before: str | None) -> None:
    home = home_on(comm_home, "ext4", procs=MACHINE_WITHOUT_ID)
    if before is not None:
        (comm_home / "inbox-lock-manager").write_text(before)
    found = mounts.write_lock_manager_file_if_hub(home, named_hub=True)
    assert found == LockManagerCheckResult(
        "none",
        f"this hub has no machine id, so it cannot own the inbox lock record at {comm_home}/inbox-lock-manager: "
        "give this machine a machine id (/etc/machine-id on Linux), then restart the daemon",
    )
    assert record_of(comm_home) == before


@pytest.mark.parametrize(("winner", "fault"), [("local m1\nm1\n", False), ("local m2\nm2\n", True)])
def test_record_is_read_again_if_another_daemon_writes_it_first(comm_home: Path, winner: str, *, fault: bool) -> None:
    """RT1-14: when two daemons race to create the record, the loser uses the one that got there first."""
    home = home_on(comm_home, "ext4")
    assert isinstance(home.disk, MountedDisk)
    home.disk.winner = winner
    assert bool(mounts.write_lock_manager_file_if_hub(home, named_hub=True).error) is fault
    assert record_of(comm_home) == winner
    assert drafts(comm_home) == []


def test_unwritable_record_is_reported_and_leaves_no_temp_file(comm_home: Path) -> None:
    home = home_on(comm_home, "ext4")
    assert isinstance(home.disk, MountedDisk)
    home.disk.fault = OSError(1, "Operation not permitted")
    assert mounts.write_lock_manager_file_if_hub(home, named_hub=True).error == (
        f"the inbox lock record at {comm_home}/inbox-lock-manager could not be written: Operation not permitted"
    )
    assert drafts(comm_home) == []


def test_mac_that_cannot_tell_whether_the_disk_is_local_is_a_guest(comm_home: Path) -> None:
    """RT1-12: a disk is treated as remote unless it is known to be local."""

    class Untold(MountedDisk):
        def is_on_local_mount(self, path: str) -> bool:
            raise OSError(5, "Input/output error", path)

    home = home_on(comm_home, "overlay")
    home = home.replace(disk=Untold(ROOT.replace(b"ext4", b"overlay")))
    assert mounts.write_lock_manager_file_if_hub(home, named_hub=False) == LockManagerCheckResult("none@m1", "")
    assert record_of(comm_home) is None


def test_nfs_hub_without_a_machine_id_writes_a_record_with_an_unknown_writer(comm_home: Path) -> None:
    home = home_on(comm_home, "nfs4", "vers=4.2,local_lock=none", procs=MACHINE_WITHOUT_ID)
    assert mounts.write_lock_manager_file_if_hub(home, named_hub=True) == LockManagerCheckResult(
        "nfs4 server:/export", ""
    )
    assert record_of(comm_home) == "nfs4 server:/export\n"
    (comm_home / "inbox-lock-manager").write_text("local m1\n-\n")
    assert "written by machine -" in mounts.write_lock_manager_file_if_hub(home, named_hub=True).error
    assert record_of(comm_home) == "local m1\n-\n"
    (comm_home / "inbox-lock-manager").write_text("local m1\n")
    assert "written by an unknown machine" in mounts.write_lock_manager_file_if_hub(home, named_hub=True).error
    assert record_of(comm_home) == "local m1\n"


def test_existing_lock_record_gives_both_lines(comm_home: Path) -> None:
    home = home_on(comm_home, "ext4")
    assert mounts.read_lock_manager_record(home) is None
    (comm_home / "inbox-lock-manager").write_text("local m1\nm2\nmore\n")
    assert mounts.read_lock_manager_record(home) == InboxLockManagerRecord("local m1", "m2")
