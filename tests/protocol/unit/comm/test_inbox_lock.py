"""The inbox lock: chosen by lock kind, bounded, and never left behind."""

import fcntl
import os
import stat
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from sot_tui.base.clock import SystemClock
from sot_tui.base.disk import Disk
from sot_tui.base.errors import UsageError
from sot_tui.comm import inbox_lock
from sot_tui.comm.inbox_lock import (
    HeldInboxLock,
    InboxLockFailed,
    InboxLockTimeout,
    LockMode,
    acquire_inbox_lock,
    read_lock_timeout_from_env,
    release_inbox_lock,
)
from tests.support.mailbox import mail_home
from tests.support.polling import until

LOCAL = "local m1"
NFS = "nfs4 server:/export"


class JumpingClock(SystemClock):
    """A clock whose sleep takes no time; it remembers how long each one was."""

    def __init__(self) -> None:
        self.moment = 100.0
        self.slept: list[float] = []

    def monotonic(self) -> float:
        return self.moment

    def sleep(self, seconds: float) -> None:
        self.slept.append(seconds)
        self.moment += seconds


class LockDisk(Disk):
    """A disk that notes how descriptors were opened and locked, and can refuse a lock."""

    def __init__(self, refusal: OSError | None = None) -> None:
        self.flags: list[int] = []
        self.operations: list[int] = []
        self.refusal = refusal

    def open(self, path: str, flags: int) -> int:
        self.flags.append(flags)
        return super().open(path, flags)

    def lock(self, descriptor: int, operation: int) -> None:
        self.operations.append(operation)
        if self.refusal is not None:
            raise self.refusal
        super().lock(descriptor, operation)


@contextmanager
def other_holder(path: Path, operation: int = fcntl.LOCK_EX) -> Iterator[int]:
    """Hold the lock on a descriptor of another opening, as another process would."""
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
    fcntl.flock(descriptor, operation)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def is_free(path: Path) -> bool:
    descriptor = os.open(path, os.O_RDWR)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    finally:
        os.close(descriptor)
    return True


def descriptors_on(path: Path) -> list[int]:
    """Return this process's descriptors on a file, found by trying: not every system lists them."""
    wanted = (path.stat().st_dev, path.stat().st_ino)
    found = []
    for descriptor in range(256):
        with suppress(OSError):
            status = os.fstat(descriptor)
            if (status.st_dev, status.st_ino) == wanted:
                found.append(descriptor)
    return found


@pytest.fixture
def lock_file(comm_home: Path) -> Path:
    return comm_home / "inbox" / "a.lock"


@pytest.mark.parametrize("manager", [LOCAL, NFS])
@pytest.mark.parametrize("grip", list(LockMode))
def test_free_lock_is_held_until_release_and_starts_no_thread(
    comm_home: Path, lock_file: Path, manager: str, grip: LockMode
) -> None:
    home = mail_home(comm_home)
    before = set(threading.enumerate())
    held = acquire_inbox_lock(home, "a", grip, manager, 2.0)
    assert isinstance(held, HeldInboxLock)
    assert set(threading.enumerate()) <= before
    assert not is_free(lock_file)
    release_inbox_lock(home, held)
    assert is_free(lock_file)
    assert stat.S_IMODE(lock_file.stat().st_mode) == 0o600
    with pytest.raises(OSError, match="Bad file descriptor"):
        os.fstat(held.descriptor)


@pytest.mark.parametrize("grip", list(LockMode))
@pytest.mark.parametrize("manager", [LOCAL, NFS])
def test_every_lock_mode_opens_its_descriptor_read_write(
    comm_home: Path, lock_file: Path, manager: str, grip: LockMode
) -> None:
    """RDR-02: readers open the lock file for reading and writing, just as writers do."""
    disk = LockDisk()
    home = mail_home(comm_home, disk=disk)
    disk.flags.clear()
    with other_holder(lock_file):
        assert isinstance(acquire_inbox_lock(home, "a", grip, manager, 0.02), InboxLockTimeout)
    assert disk.flags
    assert all(flags & os.O_ACCMODE == os.O_RDWR for flags in disk.flags)


@pytest.mark.parametrize("manager", [LOCAL, NFS])
def test_shared_lock_admits_readers_but_not_writers(comm_home: Path, lock_file: Path, manager: str) -> None:
    home = mail_home(comm_home)
    with other_holder(lock_file, fcntl.LOCK_SH):
        held = acquire_inbox_lock(home, "a", LockMode.READER, manager, 0)
        assert isinstance(held, HeldInboxLock)
        release_inbox_lock(home, held)
        assert isinstance(acquire_inbox_lock(home, "a", LockMode.WRITER, manager, 0), InboxLockTimeout)


def test_lock_on_nfs4_is_tried_every_15_to_25_ms_until_the_bound(comm_home: Path, lock_file: Path) -> None:
    """WAI-03: the lock is polled at random intervals of 15 to 25 ms until time runs out."""
    clock = JumpingClock()
    disk = LockDisk()
    home = mail_home(comm_home, clock=clock, disk=disk)
    with other_holder(lock_file):
        assert isinstance(acquire_inbox_lock(home, "a", LockMode.WRITER, NFS, 2.0), InboxLockTimeout)
    assert all(operation & fcntl.LOCK_NB for operation in disk.operations)
    assert len(disk.operations) == len(clock.slept) + 1
    assert sum(clock.slept) == pytest.approx(2.0)
    assert all(0.015 <= pause <= 0.025 for pause in clock.slept[:-1])
    assert len({round(pause, 4) for pause in clock.slept}) > 20


@pytest.mark.parametrize("manager", [LOCAL, "none@m1"])
def test_blocked_waiter_is_woken_when_the_holder_releases(comm_home: Path, lock_file: Path, manager: str) -> None:
    disk = LockDisk()
    home = mail_home(comm_home, disk=disk)
    with other_holder(lock_file) as holder:
        outcome: list[object] = []
        waiting = threading.Thread(
            target=lambda: outcome.append(acquire_inbox_lock(home, "a", LockMode.WRITER, manager, 30))
        )
        waiting.start()
        until(lambda: fcntl.LOCK_EX in disk.operations)  # the blocking call, after the one that does not block
        fcntl.flock(holder, fcntl.LOCK_UN)
        waiting.join(60)
    (held,) = outcome
    assert isinstance(held, HeldInboxLock)
    assert disk.operations == [fcntl.LOCK_EX | fcntl.LOCK_NB, fcntl.LOCK_EX]
    assert not is_free(lock_file)
    release_inbox_lock(home, held)
    assert is_free(lock_file)


def test_lock_granted_too_late_is_released_at_once(comm_home: Path, lock_file: Path) -> None:
    """A waiter that gave up is woken by the kernel all the same; it must not sit on the lock."""
    home = mail_home(comm_home)
    with other_holder(lock_file):
        assert isinstance(acquire_inbox_lock(home, "a", LockMode.WRITER, LOCAL, 0.05), InboxLockTimeout)
        assert inbox_lock._LockWaiterThread.abandoned
    until(lambda: not inbox_lock._LockWaiterThread.abandoned)
    until(lambda: is_free(lock_file))


def test_no_more_threads_are_started_once_many_waiters_were_abandoned(comm_home: Path, lock_file: Path) -> None:
    home = mail_home(comm_home)
    with other_holder(lock_file):
        for _ in range(inbox_lock._MAX_ABANDONED_THREADS + 3):
            assert isinstance(acquire_inbox_lock(home, "a", LockMode.READER, LOCAL, 0.01), InboxLockTimeout)
        assert len(inbox_lock._LockWaiterThread.abandoned) == inbox_lock._MAX_ABANDONED_THREADS
    until(lambda: not inbox_lock._LockWaiterThread.abandoned)


def test_take_without_a_wait_tries_once_and_starts_no_thread(comm_home: Path, lock_file: Path) -> None:
    disk = LockDisk()
    home = mail_home(comm_home, disk=disk)
    with other_holder(lock_file):
        assert isinstance(acquire_inbox_lock(home, "a", LockMode.READER, LOCAL, 0), InboxLockTimeout)
        assert not inbox_lock._LockWaiterThread.abandoned
    assert disk.operations == [fcntl.LOCK_SH | fcntl.LOCK_NB]


@pytest.mark.parametrize("manager", [LOCAL, NFS])
def test_lock_file_that_cannot_be_opened_gives_an_error_that_says_so(
    comm_home: Path, lock_file: Path, manager: str
) -> None:
    home = mail_home(comm_home)
    lock_file.mkdir()
    assert acquire_inbox_lock(home, "a", LockMode.READER, manager, 1.0) == InboxLockFailed("cannot open its lock file")


@pytest.mark.parametrize("manager", [LOCAL, NFS])
def test_failed_flock_gives_its_code_and_its_own_text(comm_home: Path, manager: str) -> None:
    """RDR-08: a flock failure is reported with its error code and message."""
    disk = LockDisk(OSError(37, "No locks available"))
    home = mail_home(comm_home, disk=disk)
    assert acquire_inbox_lock(home, "a", LockMode.READER, manager, 1.0) == InboxLockFailed(
        "flock 37: No locks available"
    )


def test_nothing_is_held_after_a_signal_interrupts_the_wait(
    comm_home: Path, lock_file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    home = mail_home(comm_home)

    def interrupted(_timeout: float) -> bool:
        raise KeyboardInterrupt

    with other_holder(lock_file):
        waiter = inbox_lock._LockWaiterThread(home, "a", LockMode.WRITER)
        monkeypatch.setattr(waiter._ended, "wait", interrupted)
        with pytest.raises(KeyboardInterrupt):
            waiter.acquire_before_deadline(home.clock.monotonic() + 30)
        assert inbox_lock._LockWaiterThread.abandoned
    until(lambda: not inbox_lock._LockWaiterThread.abandoned)
    until(lambda: is_free(lock_file))


def test_lock_is_released_if_a_signal_comes_with_the_grant(
    comm_home: Path, lock_file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    home = mail_home(comm_home)
    waiter = inbox_lock._LockWaiterThread(home, "a", LockMode.WRITER)
    wait = waiter._ended.wait

    def interrupted(_timeout: float) -> bool:
        wait(20)
        raise KeyboardInterrupt

    monkeypatch.setattr(waiter._ended, "wait", interrupted)
    with pytest.raises(KeyboardInterrupt):
        waiter.acquire_before_deadline(home.clock.monotonic() + 30)
    assert is_free(lock_file)


def test_failed_blocking_call_gives_its_code_and_text_and_leaks_no_descriptor(comm_home: Path, lock_file: Path) -> None:
    class BrokenDisk(Disk):
        def lock(self, descriptor: int, operation: int) -> None:
            if not operation & fcntl.LOCK_NB:
                raise OSError(4, "Interrupted system call")
            super().lock(descriptor, operation)

    home = mail_home(comm_home, disk=BrokenDisk())
    with other_holder(lock_file):
        assert acquire_inbox_lock(home, "a", LockMode.WRITER, LOCAL, 30) == InboxLockFailed(
            "flock 4: Interrupted system call"
        )
    assert not descriptors_on(lock_file)


def test_busy_lock_leaks_no_descriptor(comm_home: Path, lock_file: Path) -> None:
    home = mail_home(comm_home)
    with other_holder(lock_file):
        assert isinstance(acquire_inbox_lock(home, "a", LockMode.WRITER, NFS, 0.02), InboxLockTimeout)
    assert not descriptors_on(lock_file)


@pytest.mark.parametrize(
    ("said", "seconds"),
    [(None, 2.0), ("", 2.0), ("0", 0.0), ("1", 1.0), ("0.25", 0.25), ("10", 10.0)],
)
def test_numeric_wait_bound_is_that_many_seconds(said: str | None, seconds: float) -> None:
    environ = {} if said is None else {"SOT_INBOX_LOCK_WAIT_SECS": said}
    assert read_lock_timeout_from_env(inbox_lock.WRITE_TIMEOUT_VARIABLE, environ) == seconds


def test_unset_wait_bound_is_the_contracts_default() -> None:
    assert (
        read_lock_timeout_from_env(inbox_lock.WRITE_TIMEOUT_VARIABLE, {}),
        read_lock_timeout_from_env(inbox_lock.READ_TIMEOUT_VARIABLE, {}),
    ) == (2.0, 3.0)


@pytest.mark.parametrize("said", ["abc", "-1", "1s", " 1", "1e3", "nan", "inf", "9" * 400, ".", "１"])
def test_invalid_wait_bound_is_a_usage_error_that_names_the_variable(said: str) -> None:
    with pytest.raises(UsageError, match=r"^SOT_INBOX_READ_WAIT_SECS is not a number of seconds from 0 to [0-9]+: "):
        read_lock_timeout_from_env(inbox_lock.READ_TIMEOUT_VARIABLE, {"SOT_INBOX_READ_WAIT_SECS": said})
