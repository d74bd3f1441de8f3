"""An older version waiting for our lock (OLD-02)."""

import os
from pathlib import Path

import pytest

from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.comm.lock_files import LockFileState
from sot_tui.comm.lock_inspection import inspect_lock
from sot_tui.comm.registry_lock import (
    HeldRegistryLock,
    LockNotAcquired,
    RegistryLockTimeout,
    acquire_registry_lock,
    release_registry_lock,
)


def test_mkdir_of_an_older_waiter_fails_and_our_lock_stays(tmp_path: Path) -> None:
    """OLD-02: our lock file blocks an older version's `mkdir`, so that version keeps waiting."""
    home = CommHome(str(tmp_path))
    ensure_comm_home(home)
    held = acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT)
    assert isinstance(held, HeldRegistryLock)
    record = Path(home.registry_lock_path).read_bytes()
    with pytest.raises(FileExistsError):
        os.mkdir(home.registry_lock_path)
    assert Path(home.registry_lock_path).read_bytes() == record
    release_registry_lock(home, held)
    os.mkdir(home.registry_lock_path)
    assert inspect_lock(home).state is LockFileState.OLDER_VERSION
    assert isinstance(acquire_registry_lock(home, RegistryLockTimeout.HEARTBEAT), LockNotAcquired)
    assert os.path.isdir(home.registry_lock_path)
