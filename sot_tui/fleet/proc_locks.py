"""Finds the processes that hold or wait for inbox locks, using /proc/locks (Linux).

This module never takes a lock, because that could block a writer. It opens no lock file and writes nothing. /proc/locks
has no timestamps, so a lock's age counts from the first scan that saw it. Locks cannot be detected on other operating
systems, on other machines or in other pid namespaces; the result says which of these limits apply.
"""

import os
import sys

from sot_tui.base.process_backends import procfs
from sot_tui.base.process_backends.lock_table import KernelLockEntry, parse_proc_locks
from sot_tui.base.process_proof import UNREADABLE_FIELD
from sot_tui.base.records import Record
from sot_tui.comm.mounts import FRESH_READ_TYPES, NETWORK_TYPES, Mount, find_mount_for_path_cached
lazy from sot_tui.comm.home import CommHome

PROC_LOCKS = procfs.LOCKS
FIRST_PID_NAMESPACE = "4026531836"
"""The inode of the initial pid namespace, from which every lock holder on this machine is visible."""

_LOCK_SUFFIX = ".lock"


class ProcessUsingInboxLock(Record):
    """A process that holds or waits for an inbox lock."""

    pid: int
    writes: bool
    """True for an exclusive (write) lock, False for a shared one."""
    start: str = ""
    """The start time, in the format used to prove a process dead; empty if the process is gone or unreadable."""
    name: str = ""
    """The program name from the kernel. Untrusted."""
    gone: bool = False
    """The process has exited, so a child that inherited the lock still holds it."""


class InboxLockHolders(Record):
    """The processes that hold, or wait for, the lock of one agent's inbox."""

    handle: str
    holders: tuple[ProcessUsingInboxLock, ...]
    """One writer, or any number of readers; empty when only a waiter was seen."""
    waiters: tuple[ProcessUsingInboxLock, ...] = ()
    first_mono: float = 0.0
    """The monotonic time at which these holders were first seen. They may have held the lock for longer."""


class InboxLockScan(Record):
    """The result of one scan of the inbox locks."""

    held: tuple[InboxLockHolders, ...] = ()
    """Sorted by handle. Any other inbox is unlocked, as far as this machine can see."""
    unknown: str = ""
    """Why the scan failed; empty on success."""
    unseen: str = ""
    """Describes the locks that this machine cannot see; empty if it sees all."""
    mono: float = 0.0
    """The monotonic time of the scan."""

    def seconds_with_same_holders(self, lock: InboxLockHolders) -> float:
        """Return for how many seconds the lock has been observed with the same holders."""
        return max(0.0, self.mono - lock.first_mono)


def scan_inbox_locks(home: CommHome) -> InboxLockScan:
    """Find the processes that hold or wait for the inbox locks in a comm home."""
    mono = home.clock.monotonic()
    if sys.platform != "linux":
        return InboxLockScan(unknown="this system does not tell who holds a file lock", mono=mono)
    try:
        table = [line for line in parse_proc_locks(home.disk.read(PROC_LOCKS)) if line.kind == "FLOCK"]
        mount = find_mount_for_path_cached(home, home.inbox_folder)
        held = _find_held_locks(home, table, mount, mono) if table else ()
    except OSError as error:
        return InboxLockScan(unknown=f"the kernel's list could not be read: {error.strerror}", mono=mono)
    return InboxLockScan(held, unseen=_describe_undetectable_locks(home, mount), mono=mono)


def carry_over_lock_first_seen_times(previous: InboxLockScan, current: InboxLockScan) -> InboxLockScan:
    """Return the scan `current`, with each inbox lock's first-seen time copied from the scan `previous`.

    The time is copied only if the same processes still hold the lock.
    """
    previous_by_handle = {lock.handle: lock for lock in previous.held}
    locks = []
    for lock in current.held:
        earlier = previous_by_handle.get(lock.handle)
        if earlier is not None and earlier.holders == lock.holders:
            locks.append(lock.replace(first_mono=earlier.first_mono))
        else:
            locks.append(lock)
    return current.replace(held=tuple(locks))


def describe_process(process: ProcessUsingInboxLock) -> str:
    if process.pid <= 0:
        return "a process that the kernel does not name"
    name = f" {process.name}" if process.name else ""
    return f"pid {process.pid}{name}"


def describe_lock_holders(lock: InboxLockHolders) -> str:
    """Describe whether the lock's holders are still alive."""
    if not lock.holders:
        return "its holder is not shown; somebody waits for it"
    ended = [str(process.pid) for process in lock.holders if process.gone]
    if ended:
        return f"pid {', '.join(ended)} has ended; a process that it started holds the lock on"
    return "alive: the kernel lets the lock go by itself when its holder ends"


def suggest_fix_for_stuck_lock(lock: InboxLockHolders) -> str:
    """Return advice for the user about a lock that is not being released."""
    pids = " ".join(str(process.pid) for process in lock.holders if process.pid > 0 and not process.gone)
    if not pids:
        return "wait; nothing has to be cleared by hand"
    return f"wait; if it hangs, end it (kill {pids}): nothing has to be cleared by hand"


def _find_held_locks(
    home: CommHome, table: list[KernelLockEntry], mount: Mount | None, mono: float
) -> tuple[InboxLockHolders, ...]:
    by_file: dict[tuple[tuple[int, int], int], list[KernelLockEntry]] = {}
    for line in table:
        by_file.setdefault((line.device, line.inode), []).append(line)
    locks = []
    for name in sorted(_list_lock_files(home)):
        lines = _find_kernel_locks_on_file(home, f"{home.inbox_folder}/{name}", mount, by_file)
        if lines:
            holders = tuple(_inspect_lock_process(home, line) for line in lines if not line.waiting)
            waiters = tuple(_inspect_lock_process(home, line) for line in lines if line.waiting)
            locks.append(InboxLockHolders(name.removesuffix(_LOCK_SUFFIX), holders, waiters, mono))
    return tuple(locks)


def _list_lock_files(home: CommHome) -> list[str]:
    try:
        return [name for name in home.disk.listdir(home.inbox_folder) if name.endswith(_LOCK_SUFFIX)]
    except FileNotFoundError:
        return []


def _find_kernel_locks_on_file(
    home: CommHome, path: str, mount: Mount | None, by_file: dict[tuple[tuple[int, int], int], list[KernelLockEntry]]
) -> list[KernelLockEntry]:
    """Return the kernel's entries for a lock file, which it lists by device and inode.

    Both the device from `stat` and that of the mount are tried, because they differ on some file systems.
    """
    try:
        status = home.disk.stat(path)
    except FileNotFoundError:
        return []
    devices = {(os.major(status.st_dev), os.minor(status.st_dev))}
    if mount is not None:
        major, _, minor = mount.device.partition(":")
        if major.isdecimal() and minor.isdecimal():
            devices.add((int(major), int(minor)))
    return [line for device in devices for line in by_file.get((device, status.st_ino), [])]


def _inspect_lock_process(home: CommHome, line: KernelLockEntry) -> ProcessUsingInboxLock:
    if line.pid <= 0:
        return ProcessUsingInboxLock(line.pid, line.exclusive)
    start = home.procs.read_process_start_time(line.pid)
    if start is None:
        return ProcessUsingInboxLock(line.pid, line.exclusive, gone=True)
    status = home.procs.read_process_status(line.pid)
    name = status.name if status else ""
    return ProcessUsingInboxLock(line.pid, line.exclusive, "" if start == UNREADABLE_FIELD else start, name)


def _describe_undetectable_locks(home: CommHome, mount: Mount | None) -> str:
    """Return a warning about the locks that /proc/locks cannot show, or "" if it shows all of them.

    It misses locks held from other machines, or from outside this pid namespace.
    """
    caveats = []
    if mount is None:
        caveats.append("whether other machines use this folder is not known, and their locks are not shown")
    elif mount.fs_type in NETWORK_TYPES:
        caveats.append(f"this folder is on {mount.fs_type}: a lock that another machine holds is not shown")
    elif mount.fs_type not in FRESH_READ_TYPES:
        caveats.append(f"this folder is on {mount.fs_type}: a lock that is held from elsewhere is not shown")
    if home.procs.pid_namespace() != FIRST_PID_NAMESPACE:
        caveats.append("a holder outside this pid namespace (a container) is not shown")
    return "; ".join(caveats)
