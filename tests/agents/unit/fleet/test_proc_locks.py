"""Who holds an inbox lock: the kernel's list parsed, and looked at while real processes hold and wait."""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from sot_tui.base.process_backends import lock_table
from sot_tui.base.process_backends.lock_table import KernelLockEntry
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.fleet import proc_locks
from sot_tui.fleet.proc_locks import InboxLockHolders, InboxLockScan, ProcessUsingInboxLock
from tests.support.fake_system import FRESH_MOUNT, FakeMachine, JumpingClock, MountedDisk

LISTING = b"""\
1: FLOCK  ADVISORY  WRITE 4121 fe:00:131339 0 EOF
1: -> FLOCK  ADVISORY  WRITE 4200 fe:00:131339 0 EOF
1:  -> FLOCK  ADVISORY  READ 4201 fe:00:131339 0 EOF
2: POSIX  ADVISORY  READ 77 08:11:9 128 128
3: OFDLCK ADVISORY  WRITE -1 00:2a:9 0 EOF
4: LEASE  ACTIVE    READ  80 08:11:12 0 EOF
5: FLOCK  ADVISORY  WRITE 81 <none>:0 0 EOF
6: FLOCK
seven: FLOCK  ADVISORY  WRITE x 08:11:12 0 EOF
8: FLOCK  ADVISORY  WRITE 82 zz:11:12 0 EOF
9: LEASE  BREAKING  UNLCK 83 08:11:12 0 EOF
10: FLOCK  ADVISORY  WRITE 84 08:11:12 0

"""

_HOLDER = (
    "import fcntl, os, sys, time\n"
    "descriptor = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)\n"
    "print('ready', flush=True)\n"
    "fcntl.flock(descriptor, int(sys.argv[2]))\n"
    "print('held', flush=True)\n"
    "if sys.argv[3:]:\n"
    "    child = os.fork()\n"
    "    if child:\n"
    "        print(child, flush=True)\n"
    "        os._exit(0)\n"
    "sys.stdin.read()\n"
)
_WRITER = "2"
_READER = "1"
DEADLINE_SECS = 60.0


def test_parsed_lock_list_distinguishes_holders_waiters_and_kinds() -> None:
    assert lock_table.parse_proc_locks(LISTING) == (
        KernelLockEntry("FLOCK", True, 4121, (0xFE, 0), 131339, False),
        KernelLockEntry("FLOCK", True, 4200, (0xFE, 0), 131339, True),
        KernelLockEntry("FLOCK", False, 4201, (0xFE, 0), 131339, True),
        KernelLockEntry("POSIX", False, 77, (8, 0x11), 9, False),
        KernelLockEntry("OFDLCK", True, -1, (0, 0x2A), 9, False),
        KernelLockEntry("LEASE", False, 80, (8, 0x11), 12, False),
    )
    assert lock_table.parse_proc_locks(b"") == ()
    assert lock_table.parse_proc_locks(b"\xff\x00:\n") == ()


class Locker:
    """A real process that takes a lock, or waits for it."""

    def __init__(self, path: Path, how: str, *more: str) -> None:
        words = [sys.executable, "-c", _HOLDER, str(path), how, *more]
        self.process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert self.says() == "ready"

    @property
    def pid(self) -> int:
        return self.process.pid

    def says(self) -> str:
        assert self.process.stdout is not None
        return self.process.stdout.readline().strip()

    def close(self) -> None:
        self.process.kill()
        self.process.communicate()


@pytest.fixture
def lockers() -> Iterator[list[Locker]]:
    started: list[Locker] = []
    yield started
    for locker in started:
        locker.close()


@pytest.fixture
def home(comm_home: Path) -> CommHome:
    home = CommHome(str(comm_home))
    ensure_comm_home(home)
    return home


def inbox_file(home: CommHome, name: str) -> Path:
    return Path(home.inbox_folder) / name


def until_waits(home: CommHome, pid: int) -> InboxLockScan:
    """Look until the kernel lists a waiter; it blocks a moment after it said that it would."""
    deadline = time.monotonic() + DEADLINE_SECS
    while time.monotonic() < deadline:
        seen = proc_locks.scan_inbox_locks(home)
        if any(waiter.pid == pid for hold in seen.held for waiter in hold.waiters):
            return seen
    raise AssertionError(f"{pid} never waited: {proc_locks.scan_inbox_locks(home)}")


def test_scan_names_both_the_writer_that_holds_a_lock_and_the_one_that_waits(
    home: CommHome, lockers: list[Locker]
) -> None:
    path = inbox_file(home, "Docs-box.lock")
    lockers.append(holder := Locker(path, _WRITER))
    assert holder.says() == "held"
    lockers.append(waiter := Locker(path, _READER))
    seen = until_waits(home, waiter.pid)
    assert seen.unknown == ""
    (hold,) = seen.held
    assert hold.handle == "Docs-box"
    start = home.procs.read_process_start_time(holder.pid)
    assert [(one.pid, one.writes, one.start, one.gone) for one in hold.holders] == [(holder.pid, True, start, False)]
    assert [(one.pid, one.writes) for one in hold.waiters] == [(waiter.pid, False)]
    assert hold.holders[0].name.startswith("python")
    assert proc_locks.describe_lock_holders(hold).startswith("alive: ")
    assert f"kill {holder.pid}" in proc_locks.suggest_fix_for_stuck_lock(hold)


def test_scan_names_each_reader_that_shares_a_lock(home: CommHome, lockers: list[Locker]) -> None:
    path = inbox_file(home, "Docs-box.lock")
    for _ in range(2):
        lockers.append(Locker(path, _READER))
        assert lockers[-1].says() == "held"
    (hold,) = proc_locks.scan_inbox_locks(home).held
    assert {one.pid for one in hold.holders} == {one.pid for one in lockers}
    assert not any(one.writes for one in hold.holders)


def test_scan_says_that_a_child_holds_a_lock_whose_taker_has_ended(home: CommHome, lockers: list[Locker]) -> None:
    """A flock goes with its open file, which a fork shares; the kernel still names the one that took it."""
    if home.procs.pid_namespace() != proc_locks.FIRST_PID_NAMESPACE:
        pytest.skip("in a container, the kernel lists no lock whose taker has ended")
    lockers.append(taker := Locker(inbox_file(home, "Docs-box.lock"), _WRITER, "fork"))
    assert taker.says() == "held"
    child = int(taker.says())
    try:
        taker.process.wait()
        (hold,) = proc_locks.scan_inbox_locks(home).held
        assert [(one.pid, one.gone) for one in hold.holders] == [(taker.pid, True)]
        assert (
            proc_locks.describe_lock_holders(hold)
            == f"pid {taker.pid} has ended; a process that it started holds the lock on"
        )
        assert "kill" not in proc_locks.suggest_fix_for_stuck_lock(hold)
    finally:
        os.kill(child, 9)


def test_scan_reports_nothing_if_no_file_or_an_unrelated_file_is_locked(
    home: CommHome, lockers: list[Locker], tmp_path: Path
) -> None:
    inbox_file(home, "Docs-box.lock").touch()
    lockers.extend(Locker(path, _WRITER) for path in (tmp_path / "other.lock", inbox_file(home, "Docs-box.jsonl")))
    assert [locker.says() for locker in lockers] == ["held", "held"]
    assert proc_locks.scan_inbox_locks(home).held == ()


def test_scan_takes_no_lock_and_opens_no_file(home: CommHome, lockers: list[Locker]) -> None:
    """Holders are looked up in /proc/locks; no lock is taken to find out."""

    class Watching(MountedDisk):
        paths_opened: list[str] = []  # noqa: RUF012  (one test's own)

        def open(self, path: str, flags: int) -> int:
            self.paths_opened.append(path)
            return super().open(path, flags)

        def lock(self, descriptor: int, operation: int) -> None:
            raise AssertionError(f"a lock was tried: {descriptor}, {operation}")

    lockers.append(holder := Locker(inbox_file(home, "a.lock"), _WRITER))
    assert holder.says() == "held"
    disk = Watching()
    assert len(proc_locks.scan_inbox_locks(home.replace(disk=disk)).held) == 1
    assert [path for path in disk.paths_opened if not path.startswith("/proc/")] == []


class Told(MountedDisk):
    """A disk whose /proc/locks a test writes."""

    def __init__(self, listing: bytes | None, mountinfo: bytes = FRESH_MOUNT) -> None:
        super().__init__(mountinfo)
        self.listing = listing

    def read(self, path: str) -> bytes:
        if path != proc_locks.PROC_LOCKS:
            return super().read(path)
        if self.listing is None:
            raise PermissionError(13, "Permission denied")
        return self.listing


NFS = b"27 1 0:40 / / rw,relatime - nfs4 srv:/home rw,vers=4.2,local_lock=none\n"
OVERLAY = b"27 1 0:40 / / rw,relatime - overlay overlay rw\n"
CONTAINER = "a holder outside this pid namespace (a container) is not shown"
FIRST = "4026531836"
UNSEEN = [
    pytest.param(FRESH_MOUNT, FIRST, "", id="own-disk"),
    pytest.param(NFS, FIRST, "this folder is on nfs4: a lock that another machine holds is not shown", id="nfs"),
    pytest.param(
        OVERLAY, FIRST, "this folder is on overlay: a lock that is held from elsewhere is not shown", id="overlay"
    ),
    pytest.param(
        b"", FIRST, "whether other machines use this folder is not known, and their locks are not shown", id="no-mounts"
    ),
    pytest.param(FRESH_MOUNT, "4026532000", CONTAINER, id="container"),
    pytest.param(FRESH_MOUNT, "-", CONTAINER, id="namespace-unread"),
]


@pytest.mark.parametrize(("mountinfo", "namespace", "words"), UNSEEN)
def test_scan_says_which_holders_it_cannot_see(home: CommHome, mountinfo: bytes, namespace: str, words: str) -> None:
    """Unknown is said: an empty list is no proof that nobody holds a lock."""
    procs = FakeMachine(namespace=namespace).start()
    seen = proc_locks.scan_inbox_locks(home.replace(disk=Told(b"", mountinfo), procs=procs))
    assert (seen.held, seen.unknown, seen.unseen) == ((), "", words)


def test_locks_are_unknown_if_the_lock_list_cannot_be_read(home: CommHome) -> None:
    seen = proc_locks.scan_inbox_locks(home.replace(disk=Told(None)))
    assert (seen.held, seen.unknown) == ((), "the kernel's list could not be read: Permission denied")


def test_locks_are_unknown_on_another_operating_system(home: CommHome, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "platform", "darwin")
    assert proc_locks.scan_inbox_locks(home).unknown == "this system does not tell who holds a file lock"


def test_scan_looks_for_both_devices_if_the_mount_and_stat_disagree(home: CommHome) -> None:
    """On btrfs and on overlays stat tells another device than the kernel's own list does."""
    path = f"{home.inbox_folder}/Docs-box.lock"
    os.close(os.open(path, os.O_CREAT | os.O_WRONLY))
    inode = os.stat(path).st_ino
    listing = (
        f"1: FLOCK  ADVISORY  WRITE 4121 00:63:{inode} 0 EOF\n2: POSIX ADVISORY READ 9 00:63:{inode} 0 9\n".encode()
    )
    mountinfo = b"27 1 0:99 / / rw,relatime - btrfs /dev/vda rw\n"
    machine = FakeMachine()
    machine.start(4121)
    (hold,) = proc_locks.scan_inbox_locks(home.replace(disk=Told(listing, mountinfo), procs=machine.start())).held
    assert [one.pid for one in hold.holders] == [4121]
    assert proc_locks.scan_inbox_locks(home.replace(disk=Told(listing), procs=machine.start())).held == ()


def test_age_of_a_hold_grows_while_it_lasts_and_restarts_with_a_new_holder() -> None:
    clock = JumpingClock()
    one = ProcessUsingInboxLock(5, writes=True)
    other = ProcessUsingInboxLock(6, writes=True)
    first = InboxLockScan(
        (InboxLockHolders("a", (one,), (), 1000.0), InboxLockHolders("b", (one,), (), 1000.0)), mono=1000.0
    )
    clock.advance(7)
    again = InboxLockScan(
        (InboxLockHolders("a", (one,), (other,), 1007.0), InboxLockHolders("b", (other,), (), 1007.0)),
        mono=clock.monotonic(),
    )
    seen = proc_locks.carry_over_lock_first_seen_times(first, again)
    assert [seen.seconds_with_same_holders(hold) for hold in seen.held] == [7.0, 0.0]
    assert [hold.waiters for hold in seen.held] == [(other,), ()]


def test_process_that_the_kernel_does_not_name_is_described_as_such() -> None:
    assert (
        proc_locks.describe_process(ProcessUsingInboxLock(0, writes=True)) == "a process that the kernel does not name"
    )
    assert proc_locks.describe_process(ProcessUsingInboxLock(7, writes=True, name="vi")) == "pid 7 vi"
    assert proc_locks.describe_process(ProcessUsingInboxLock(7, writes=True)) == "pid 7"
    hold = InboxLockHolders("a", (), (ProcessUsingInboxLock(7, writes=True),))
    assert proc_locks.describe_lock_holders(hold) == "its holder is not shown; somebody waits for it"


def test_lock_without_a_pid_leads_to_no_process_lookup_and_no_advice_to_kill(
    home: CommHome,
) -> None:
    """Signal and start of pid 0 are those of this process's own group: it must never be taken for a holder's pid."""
    path = f"{home.inbox_folder}/h.lock"
    os.close(os.open(path, os.O_CREAT | os.O_WRONLY))
    status = os.stat(path)
    place = f"{os.major(status.st_dev):02x}:{os.minor(status.st_dev):02x}:{status.st_ino}"
    machine = FakeMachine()
    machine.start(4121)
    machine.running[0] = "77"
    for pid, known in (
        (0, ProcessUsingInboxLock(0, writes=True)),
        (4121, ProcessUsingInboxLock(4121, writes=True, start="101")),
    ):
        listing = f"1: FLOCK  ADVISORY  WRITE {pid} {place} 0 EOF\n".encode()
        (hold,) = proc_locks.scan_inbox_locks(home.replace(disk=Told(listing), procs=machine.start())).held
        assert hold.holders[0].replace(name="") == known
        assert ("kill" in proc_locks.suggest_fix_for_stuck_lock(hold)) is (pid > 0)
