"""One engine per state root and box: a kernel lock decides, and it goes with its process."""

import errno
import os
import subprocess
import sys
from pathlib import Path
from unittest.mock import Mock

import pytest
from msgspec.structs import astuple

from sot_tui.base import about, paths
from sot_tui.client import daemon_lock
from sot_tui.client.daemon_lock import DaemonLockHolder, DaemonLockUnavailable, HeldDaemonLock
from sot_tui.comm.home import CommHome
from tests.support.fake_system import FRESH_MOUNT, MountedDisk

BUILD = (*astuple(about.get_running_build()), about.INSTALLATION)

_HOLDER = (
    "import os, sys; from sot_tui.client import daemon_lock; from sot_tui.comm.home import get_current_comm_home; "
    "print(type(daemon_lock.try_acquire_daemon_lock(get_current_comm_home(), os.environ)).__name__, "
    "flush=True); sys.stdin.read()"
)


@pytest.fixture
def home(comm_home: Path) -> CommHome:
    return CommHome(str(comm_home))


def test_free_lock_is_taken_and_names_its_holder(home: CommHome) -> None:
    assert not daemon_lock.is_daemon_lock_held(home, os.environ)
    held = daemon_lock.try_acquire_daemon_lock(home, os.environ)
    assert isinstance(held, HeldDaemonLock)
    assert daemon_lock.is_daemon_lock_held(home, os.environ)
    path = paths.daemon_lock_path(os.environ)
    assert os.stat(path).st_mode & 0o777 == 0o600
    assert os.stat(paths.daemon_state_folder(os.environ)).st_mode & 0o777 == 0o700
    assert daemon_lock.try_acquire_daemon_lock(home, os.environ) == DaemonLockHolder(
        str(os.getpid()), home.path, "dashboard", *BUILD
    )
    daemon_lock.release_daemon_lock(home, held)
    assert not daemon_lock.is_daemon_lock_held(home, os.environ)
    again = daemon_lock.try_acquire_daemon_lock(home, os.environ)
    assert isinstance(again, HeldDaemonLock)
    daemon_lock.release_daemon_lock(home, again)


def test_lock_is_free_at_once_after_its_process_is_killed(home: CommHome) -> None:
    holder = subprocess.Popen([sys.executable, "-c", _HOLDER], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    assert holder.stdout is not None
    assert holder.stdout.readline().strip() == "HeldDaemonLock"
    assert daemon_lock.try_acquire_daemon_lock(home, os.environ) == DaemonLockHolder(
        str(holder.pid), home.path, "dashboard", *BUILD
    )
    holder.kill()
    holder.communicate()
    held = daemon_lock.try_acquire_daemon_lock(home, os.environ)
    assert isinstance(held, HeldDaemonLock)
    daemon_lock.release_daemon_lock(home, held)


@pytest.mark.parametrize("said", [b"", b"x\ny\n", b"\xff\n", b"12"], ids=["empty", "no-pid", "no-text", "no-home"])
def test_kernel_decides_the_lock_whatever_its_file_says(home: CommHome, said: bytes) -> None:
    held = daemon_lock.try_acquire_daemon_lock(home, os.environ)
    assert isinstance(held, HeldDaemonLock)
    with open(paths.daemon_lock_path(os.environ), "wb") as file:
        file.write(said)
    assert daemon_lock.try_acquire_daemon_lock(home, os.environ) == DaemonLockHolder("12" if said == b"12" else "", "")
    daemon_lock.release_daemon_lock(home, held)


@pytest.mark.parametrize("kind", ["nfs4", "nfs", "9p", "fuse.sshfs"])
def test_lock_on_a_network_mount_is_refused_with_a_hint(home: CommHome, kind: str) -> None:
    """`daemon.lock` belongs in the state root and must not be on a network mount."""
    shared = home.replace(disk=MountedDisk(f"27 1 0:40 / / rw - {kind} srv:/ rw\n".encode()))
    refused = daemon_lock.try_acquire_daemon_lock(shared, os.environ)
    assert isinstance(refused, DaemonLockUnavailable)
    assert refused.reason.startswith(f"{paths.daemon_state_folder(os.environ)} is on {kind}, ")
    assert refused.reason.endswith("set XDG_STATE_HOME to a folder on this machine's own disk")
    assert not os.path.exists(paths.daemon_state_folder(os.environ))


def test_lock_is_refused_if_the_mac_says_that_the_mount_is_not_local(
    home: CommHome, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.platform", "darwin")
    assert isinstance(
        daemon_lock.try_acquire_daemon_lock(home.replace(disk=MountedDisk(b"")), os.environ), DaemonLockUnavailable
    )
    held = daemon_lock.try_acquire_daemon_lock(home.replace(disk=MountedDisk(FRESH_MOUNT)), os.environ)
    assert isinstance(held, HeldDaemonLock)
    daemon_lock.release_daemon_lock(home, held)


@pytest.mark.parametrize("step", ["mkdir", "open", "lock"])
def test_failed_step_of_taking_the_lock_is_reported(home: CommHome, step: str) -> None:
    class Failing(MountedDisk):
        def __getattribute__(self, name: str) -> object:
            return self.fail if name == step else super().__getattribute__(name)

        def fail(self, *words: object) -> None:
            raise OSError(30, f"Read-only file system {len(words)}")

    refused = daemon_lock.try_acquire_daemon_lock(home.replace(disk=Failing()), os.environ)
    assert isinstance(refused, DaemonLockUnavailable)
    assert "Read-only file system" in refused.reason


def test_lock_no_longer_counts_once_its_file_is_removed_or_replaced(comm_home: Path) -> None:
    home = CommHome(str(comm_home))
    held = daemon_lock.try_acquire_daemon_lock(home, os.environ, "daemon")
    assert isinstance(held, daemon_lock.HeldDaemonLock)
    assert daemon_lock.is_daemon_lock_still_valid(home, os.environ, held)
    said = daemon_lock.read_last_lock_holder(home, os.environ)
    assert (said.pid, said.home, said.process_kind) == (str(os.getpid()), home.path, "daemon")
    path = Path(paths.daemon_lock_path(os.environ))
    path.rename(path.with_name("moved"))
    assert not daemon_lock.is_daemon_lock_still_valid(home, os.environ, held)
    path.touch()
    assert not daemon_lock.is_daemon_lock_still_valid(home, os.environ, held)
    assert daemon_lock.read_last_lock_holder(home, os.environ).pid == ""
    daemon_lock.release_daemon_lock(home, held)
    path.unlink()
    assert daemon_lock.read_last_lock_holder(home, os.environ) == daemon_lock.DaemonLockHolder("", "")


def test_nothing_remains_of_an_earlier_holders_longer_record(home: CommHome) -> None:
    path = Path(paths.daemon_lock_path(os.environ))
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    path.write_text("7\n/a/much/longer/home/than/this/one\n" + "daemon\n" * 99)
    held = daemon_lock.try_acquire_daemon_lock(home, os.environ)
    assert isinstance(held, HeldDaemonLock)
    assert path.read_text() == f"{os.getpid()}\n{home.path}\ndashboard\n{BUILD[0]}\n{BUILD[1]}\n{BUILD[2]}\n"
    daemon_lock.release_daemon_lock(home, held)


def test_mac_is_asked_about_the_parent_folder_if_the_state_root_does_not_exist_yet(
    home: CommHome, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Asked(MountedDisk):
        def is_on_local_mount(self, path: str) -> bool:
            asked.append(path)
            return False

    asked: list[str] = []
    monkeypatch.setattr("sys.platform", "darwin")
    state = os.environ["XDG_STATE_HOME"]
    monkeypatch.setenv("XDG_STATE_HOME", f"{state}/not/there")
    for folder in (state, "/"):
        assert isinstance(
            daemon_lock.try_acquire_daemon_lock(home.replace(disk=Asked()), os.environ), DaemonLockUnavailable
        )
        assert asked.pop() == folder
        monkeypatch.setenv("XDG_STATE_HOME", "/not/there")


@pytest.mark.guard
def test_released_daemon_lock_names_no_process(home):
    held = daemon_lock.try_acquire_daemon_lock(home, os.environ)
    try:
        assert daemon_lock.find_current_lock_holder(home, os.environ).pid == str(os.getpid())
    finally:
        daemon_lock.release_daemon_lock(home, held)
    assert Path(paths.daemon_lock_path(os.environ)).read_text().startswith(f"{os.getpid()}\n")
    assert not daemon_lock.find_current_lock_holder(home, os.environ).pid


@pytest.mark.guard
def test_engine_keeps_a_daemon_lock_whose_file_cannot_be_checked(home, monkeypatch):
    held = daemon_lock.try_acquire_daemon_lock(home, os.environ)
    monkeypatch.setattr(home.disk, "stat", Mock(side_effect=OSError(errno.EIO, "I/O error")))
    try:
        assert daemon_lock.is_daemon_lock_still_valid(home, os.environ, held)
    finally:
        daemon_lock.release_daemon_lock(home, held)


def test_kept_lock_is_taken_over_with_a_fresh_record(home):
    kept = daemon_lock.try_acquire_daemon_lock(home, os.environ, "dashboard")
    held = daemon_lock.try_acquire_daemon_lock(home, os.environ, "daemon", kept)
    assert held.descriptor == kept.descriptor
    assert daemon_lock.find_current_lock_holder(home, os.environ).process_kind == "daemon"
    daemon_lock.release_daemon_lock(home, held)


@pytest.mark.guard
def test_daemon_lock_excludes_others_even_if_its_pid_file_cannot_be_created(home):
    os.makedirs(paths.daemon_pid_lock_path(os.environ))
    held = daemon_lock.try_acquire_daemon_lock(home, os.environ)
    try:
        assert isinstance(daemon_lock.try_acquire_daemon_lock(home, os.environ), daemon_lock.DaemonLockHolder)
    finally:
        daemon_lock.release_daemon_lock(home, held)
