"""A lock names its true holder, is not kept by a caller that gave up, and is not taken for free when unreadable."""

import errno
import os
import threading
from pathlib import Path
from unittest.mock import Mock

import pytest

from sot_tui.comm import inbox_lock, lock_files, lock_inspection, registry_lock
from sot_tui.comm.inbox_lock import HeldInboxLock, LockMode
from tests.support.fake_system import FakeMachine, JumpingClock
from tests.support.mailbox import mail_home

pytestmark = pytest.mark.guard


@pytest.fixture
def home(comm_home):
    return mail_home(comm_home, clock=JumpingClock())


def test_inbox_lock_granted_after_the_timeout_is_released(home):
    def acquire(seconds):
        return inbox_lock.acquire_inbox_lock(home, "late", LockMode.WRITER, "local m1", seconds)

    first = acquire(0)
    assert isinstance(acquire(0.001), inbox_lock.InboxLockTimeout)
    inbox_lock.release_inbox_lock(home, first)
    for thread in threading.enumerate():
        if thread.name == "inbox-lock-late":
            thread.join(60)
    second = acquire(0)
    assert isinstance(second, HeldInboxLock)
    inbox_lock.release_inbox_lock(home, second)


def test_registry_lock_with_an_unreadable_age_is_still_shown_as_held(home, monkeypatch):
    Path(home.registry_lock_path).write_text(FakeMachine("far", "m2").start().record().serialized_lock_file_line)
    monkeypatch.setattr(home.disk, "stat", Mock(side_effect=OSError(errno.EIO, "I/O error")))
    assert lock_inspection.inspect_lock(home).state is lock_files.LockFileState.HELD


def test_registry_lock_that_links_to_a_dead_holders_record_is_not_cleared(home, private_folder):
    machine = FakeMachine()
    record = machine.start().record()
    machine.end(int(record.pid))
    (private_folder / "record").write_text(record.serialized_lock_file_line)
    os.symlink(private_folder / "record", home.registry_lock_path)
    outcome = registry_lock.clear_stale_lock(home.replace(procs=machine.start()))
    assert isinstance(outcome, registry_lock.RegistryLockNotCleared)
    assert os.path.islink(home.registry_lock_path)


def test_holder_record_names_the_child_after_a_fork(home, monkeypatch):
    machine = FakeMachine()
    home = home.replace(procs=machine.start())
    child = machine.start()
    lock_files.get_own_lock_holder_identity(home)
    monkeypatch.setattr(home.procs, "pid", child.pid)
    assert lock_files.get_own_lock_holder_identity(home).record == child.record()
