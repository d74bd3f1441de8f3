"""The lock that allows only one engine per state directory (docs/reference/socket.md).

It is a kernel file lock rather than a pid file, so it is released however the process ends. The lock file records the
engine's process and version, so they can be read even if that engine does not respond.

File locks are unreliable on network mounts, so the engine refuses to start on one and tells the user what to change.
macOS cannot report which process holds this kind of lock. To prove its pid, the engine therefore also holds a POSIX
lock on a second file.
"""

import os
import sys
from collections.abc import Mapping
from contextlib import suppress

from msgspec.structs import astuple

from sot_tui.base import about, paths
from sot_tui.base.disk import read_first_bytes
from sot_tui.base.process_backends import posix_lock
from sot_tui.base.records import Record
from sot_tui.comm.mounts import NETWORK_TYPES, find_mount_for_path_cached
lazy from sot_tui.comm.home import CommHome

_MAX_RECORD_BYTES = 4096


class HeldDaemonLock(Record):
    """The daemon lock, held by this process until `release_daemon_lock` or exit."""

    descriptor: int
    proof: int | None = None
    """The descriptor of the POSIX lock; None if it could not be taken."""


class DaemonLockHolder(Record):
    """The process that holds the daemon lock, as recorded in the lock file."""

    pid: str
    """Empty if unknown."""
    home: str = ""
    """The holder's comm home, or empty if unknown. Untrusted text."""
    process_kind: str = ""
    """`dashboard` or `daemon`, or empty if unknown. Untrusted text."""
    version: str = ""
    built: str = ""
    """The commit time of the holder's build, from `about.read_commit_time`."""
    installation: str = ""
    """The folder whose new builds the holder moves to by itself, or empty if it does not."""

    @property
    def build(self) -> about.Build:
        return about.Build(self.version, self.built)


class DaemonLockUnavailable(Record):
    """The lock cannot be used in this state directory, so no engine can run."""

    reason: str
    """The cause, and how the user can fix it."""


def try_acquire_daemon_lock(
    home: CommHome, environ: Mapping[str, str], process_kind: str = "dashboard", kept: HeldDaemonLock | None = None
) -> HeldDaemonLock | DaemonLockHolder | DaemonLockUnavailable:
    """Try once to acquire the daemon lock, without blocking. `process_kind` is recorded in the lock file.

    `kept` is the lock that this process has held since before an `exec`. It is taken over without being released.
    """
    path = paths.daemon_lock_path(environ)
    kind = _detect_network_filesystem(home, paths.daemon_state_folder(environ))
    if kind:
        return DaemonLockUnavailable(
            f"{paths.daemon_state_folder(environ)} is on {kind}, where no lock shows whether another dashboard runs; "
            "set XDG_STATE_HOME to a folder on this machine's own disk"
        )
    build = about.get_running_build()
    holder = DaemonLockHolder(
        str(home.procs.pid()), home.path, process_kind, build.version, build.commit_time, about.INSTALLATION
    )
    try:
        paths.make_daemon_state_folder(home.disk, environ)
        descriptor = kept.descriptor if kept else home.disk.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND)
    except OSError as error:
        return DaemonLockUnavailable(f"{path} could not be opened: {error.strerror}")
    try:
        if not home.disk.try_lock(descriptor):
            _close_quietly(home, descriptor)
            return read_last_lock_holder(home, environ)
    except OSError as error:
        _close_quietly(home, descriptor)
        return DaemonLockUnavailable(f"{path} could not be locked: {error.strerror}")
    with suppress(OSError):  # the lock is valid even if the record cannot be written
        home.disk.truncate(descriptor, 0)
        home.disk.write(descriptor, os.fsencode("".join(f"{field}\n" for field in astuple(holder))))
    proof = None
    with suppress(OSError):  # the lock still excludes other engines, but hooks will not trust this one
        proof = posix_lock.recreate_and_lock_file(paths.daemon_pid_lock_path(environ))
    if kept and kept.proof is not None:
        posix_lock.release_lock(kept.proof)
    return HeldDaemonLock(descriptor, proof)


def release_daemon_lock(home: CommHome, held: HeldDaemonLock) -> None:
    if held.proof is not None:
        posix_lock.release_lock(held.proof)
    _close_quietly(home, held.descriptor)


def is_daemon_lock_still_valid(home: CommHome, environ: Mapping[str, str], held: HeldDaemonLock) -> bool:
    """Return whether a held lock still excludes other engines. False once its file is deleted or replaced."""
    try:
        return os.path.samestat(home.disk.fstat(held.descriptor), home.disk.stat(paths.daemon_lock_path(environ)))
    except FileNotFoundError:
        return False
    except OSError:
        return True  # a failed stat does not prove that the file is gone


def is_daemon_lock_held(home: CommHome, environ: Mapping[str, str]) -> bool:
    """Return whether any process holds the lock. Raises OSError if that cannot be checked."""
    with suppress(FileNotFoundError), home.disk.opened(paths.daemon_lock_path(environ), os.O_RDONLY) as descriptor:
        return not home.disk.try_lock(descriptor, shared=True)
    return False


def read_last_lock_holder(home: CommHome, environ: Mapping[str, str]) -> DaemonLockHolder:
    """Return the holder recorded in the lock file, without checking that it still holds the lock."""
    try:
        lines = os.fsdecode(read_first_bytes(home.disk, paths.daemon_lock_path(environ), _MAX_RECORD_BYTES)).split("\n")
    except OSError:
        return DaemonLockHolder("")
    # Another daemon implementation may write anything here.
    return (
        DaemonLockHolder(*lines[: len(DaemonLockHolder.__struct_fields__)])
        if lines[0].isdecimal()
        else DaemonLockHolder("")
    )


def find_current_lock_holder(home: CommHome, environ: Mapping[str, str]) -> DaemonLockHolder:
    """Return the process that holds the daemon lock now, or an empty holder if none can be confirmed.

    The pid in the lock file is checked with the kernel, because another process may have reused it.
    """
    recorded = read_last_lock_holder(home, environ)
    if recorded.pid and is_daemon_lock_held_by_process(home, environ, int(recorded.pid)):
        return recorded
    return DaemonLockHolder("")


def is_daemon_lock_held_by_process(home: CommHome, environ: Mapping[str, str], pid: int) -> bool:
    """Return whether the kernel confirms that process `pid` holds the daemon lock. False if it cannot be checked."""
    if read_last_lock_holder(home, environ).pid != str(pid):
        return False
    try:
        return posix_lock.find_lock_holder_pid(paths.daemon_pid_lock_path(environ)) == pid
    except OSError:
        return False


def _close_quietly(home: CommHome, descriptor: int) -> None:
    with suppress(OSError):  # close() releases the descriptor even if it fails
        home.disk.close(descriptor)


def _detect_network_filesystem(home: CommHome, root: str) -> str:
    """Return the file system type if `root` is on a network mount, otherwise ""."""
    if sys.platform == "darwin":
        try:
            return "" if home.disk.is_on_local_mount(_nearest_existing_path(home, root)) else "a network mount"
        except OSError:
            return ""  # opening the lock file will report the error
    mount = find_mount_for_path_cached(home, root)
    return mount.fs_type if mount is not None and mount.fs_type in NETWORK_TYPES else ""


def _nearest_existing_path(home: CommHome, path: str) -> str:
    """Return `path` or its nearest ancestor that exists."""
    while path != "/":
        try:
            home.disk.stat_following_links(path)
        except FileNotFoundError:
            path = os.path.dirname(path)
        else:
            break
    return path
