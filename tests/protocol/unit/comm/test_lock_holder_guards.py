"""A lock names its true holder, is not kept by a caller that gave up, and is not taken for free when unreadable."""

import errno
import math
import os
import threading
from pathlib import Path
from unittest.mock import Mock

import pytest

from sot_tui.base import paths
from sot_tui.base.process_proof import parse_process_record
from sot_tui.comm import inbox_lock, lock_files, lock_inspection, mounts, registry, registry_lock
from sot_tui.comm.inbox_lock import HeldInboxLock, LockMode
from sot_tui.comm.registry_lock import RegistryLockTimeout
from sot_tui.wire import daemon_lock
from tests.support.fake_system import FakeMachine, JumpingClock
from tests.support.mailbox import mail_home

pytestmark = pytest.mark.guard


@pytest.fixture
def home(comm_home):
    return mail_home(comm_home, clock=JumpingClock())


def test_inbox_lock_when_it_is_granted_after_the_timeout_then_it_is_released(home):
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


def test_registry_lock_when_its_age_cannot_be_read_then_it_is_still_shown_as_held(home, monkeypatch):
    Path(home.registry_lock_path).write_text(FakeMachine("far", "m2").start().record().serialized_lock_file_line)
    monkeypatch.setattr(home.disk, "stat", Mock(side_effect=OSError(errno.EIO, "I/O error")))
    assert lock_inspection.inspect_lock(home).state is lock_files.LockFileState.HELD


def test_registry_lock_when_it_is_a_link_to_a_dead_holders_record_then_it_is_not_cleared(home, private_folder):
    machine = FakeMachine()
    record = machine.start().record()
    machine.end(int(record.pid))
    (private_folder / "record").write_text(record.serialized_lock_file_line)
    os.symlink(private_folder / "record", home.registry_lock_path)
    outcome = registry_lock.clear_stale_lock(home._replace(procs=machine.start()))
    assert isinstance(outcome, registry_lock.RegistryLockNotCleared)
    assert os.path.islink(home.registry_lock_path)


def test_holder_record_when_the_process_has_forked_then_it_names_the_child(home, monkeypatch):
    machine = FakeMachine()
    home, child = home._replace(procs=machine.start()), machine.start()
    lock_files.get_own_lock_holder_identity(home)
    monkeypatch.setattr(home.procs, "pid", child.pid)
    assert lock_files.get_own_lock_holder_identity(home).record == child.record()


@pytest.mark.parametrize("name", ["", "a:b", "a/b", "a b"])
def test_holder_record_when_the_host_name_is_empty_or_has_a_separator_then_it_still_parses(name):
    record = FakeMachine(name).start().record()
    assert parse_process_record(record.serialized_lock_file_line.encode()) == record


def test_registry_when_an_update_is_not_valid_json_then_it_fails_and_the_file_stays(home):
    Path(home.registry_path).write_text('{"agents":{}}')

    def add_nan(snapshot):
        snapshot.entries_by_handle["h"] = {"cost": math.nan}
        return True

    assert registry.update_registry(home, add_nan, RegistryLockTimeout.TOUCH).message == registry.NOT_WRITTEN
    assert Path(home.registry_path).read_text() == '{"agents":{}}'


def test_daemon_lock_when_its_recorded_holder_has_released_it_then_no_process_is_named(home):
    held = daemon_lock.try_acquire_daemon_lock(home, os.environ)
    try:
        assert daemon_lock.find_current_lock_holder(home, os.environ).pid == str(os.getpid())
    finally:
        daemon_lock.release_daemon_lock(home, held)
    assert Path(paths.daemon_lock_path(os.environ)).read_text().startswith(f"{os.getpid()}\n")
    assert not daemon_lock.find_current_lock_holder(home, os.environ).pid


def test_daemon_lock_when_its_file_cannot_be_checked_then_the_engine_keeps_it(home, monkeypatch):
    held = daemon_lock.try_acquire_daemon_lock(home, os.environ)
    monkeypatch.setattr(home.disk, "stat", Mock(side_effect=OSError(errno.EIO, "I/O error")))
    try:
        assert daemon_lock.is_daemon_lock_still_valid(home, os.environ, held)
    finally:
        daemon_lock.release_daemon_lock(home, held)


def test_daemon_lock_when_its_pid_file_cannot_be_made_then_it_still_excludes_others(home):
    os.makedirs(paths.daemon_pid_lock_path(os.environ))
    held = daemon_lock.try_acquire_daemon_lock(home, os.environ)
    try:
        assert isinstance(daemon_lock.try_acquire_daemon_lock(home, os.environ), daemon_lock.DaemonLockHolder)
    finally:
        daemon_lock.release_daemon_lock(home, held)


def test_mount_when_macos_cannot_tell_its_type_then_its_reads_prove_no_death(home, monkeypatch):
    monkeypatch.setattr(mounts, "sys", Mock(platform="darwin"))
    monkeypatch.setattr(home.disk, "is_on_local_mount", Mock(side_effect=OSError(errno.EIO, "I/O error")))
    assert not mounts.comm_home_guarantees_fresh_reads(home)
