"""Identifies this process as a lock holder, and decides whether another holder is provably dead.

A holder's record is `name:machine:boot:pidns:pid:start` (LCK-01). An unreadable field is written `-` and matches
nothing (LCK-04). Only the machine a holder ran on can prove it dead: within one boot and pid namespace, the pid has
vanished or has a new start time (PRF-01); or machine id and host name match but the boot differs (PRF-02). Elapsed time
is not evidence, so a holder that is frozen or cannot be checked from here counts as alive (PRF-07).
"""

from __future__ import annotations

import os
import re
import sys
from enum import Enum
from functools import lru_cache
from itertools import count

from sot_tui.base import runner
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple, Protocol

if TYPE_CHECKING:
    from collections.abc import Callable

UNREAD = "-"
"""Marks a field that could not be read. It matches nothing, not even itself."""

_FIELD = r"[^:/\s\x00-\x1f\x7f]+"
_RECORD = re.compile(rf"({_FIELD}):({_FIELD}):({_FIELD}):({_FIELD}):((?!0+:)[0-9]{{1,19}}):({_FIELD})\n")
_UNFIT = re.compile(r"[:/\s\x00-\x1f\x7f]")
_PLACEHOLDER_ID = "uninitialized"
"""The contents of /etc/machine-id on any machine whose first boot has not finished (machine-id(5))."""


class Procs(Protocol):
    """Provides information about the machine and its processes. Tests pass a fake."""

    def host_name(self) -> str: ...

    def machine_id(self) -> str:
        """Return the machine's id (Linux /etc/machine-id, macOS the host UUID), or `-`."""

    def boot_id(self) -> str:
        """Return the id of the current boot, or `-`."""

    def pid_namespace(self) -> str:
        """Return the pid namespace's inode number (macOS: `darwin`), or `-`."""

    def pid(self) -> int: ...

    def start_of(self, pid: int) -> str | None:
        """Return a process's start time (Linux: stat field 22), `-` if unreadable, or None if the process is gone."""

    def serial(self) -> int:
        """Return a number that is unique within this process, for temp file names."""

    def listing(self) -> str | None:
        """Return the output of `ps` for all processes on macOS (empty if it fails); None on other systems."""


class SystemProcs:
    """Process information from the real system. Values that cannot change are cached per process."""

    _serial = count(1)
    _read: tuple[int, dict[str, str]] = (0, {})

    def host_name(self) -> str:
        return os.uname().nodename

    def machine_id(self) -> str:
        return self._once("machine", _machine_id)

    def boot_id(self) -> str:
        return self._once("boot", _boot_id)

    def pid_namespace(self) -> str:
        return self._once("namespace", _pid_namespace)

    def pid(self) -> int:
        return os.getpid()

    def start_of(self, pid: int) -> str | None:
        if pid == os.getpid():
            return self._once("start", lambda: _start_of(pid) or UNREAD)
        return _start_of(pid)

    def serial(self) -> int:
        return next(SystemProcs._serial)

    def listing(self) -> str | None:
        return _printed_by_ps() if sys.platform == "darwin" else None

    def _once(self, key: str, read: Callable[[], str]) -> str:
        pid, cache = SystemProcs._read
        if pid != os.getpid():  # a forked child has its own pid and start time
            cache = {}
            SystemProcs._read = (os.getpid(), cache)
        if key not in cache:
            cache[key] = read()
        return cache[key]


class Record(NamedTuple):
    """Identifies the process that holds a lock or created a marker file."""

    name: str
    """The kernel's host name up to the first dot, in lower case."""
    machine: str
    boot: str
    namespace: str
    pid: str
    start: str
    """The process's start time."""

    @property
    def line(self) -> str:
        """The record as stored in a lock or marker file, with a trailing newline."""
        return ":".join(self) + "\n"

    @property
    def id(self) -> str:
        """The record as used in file names, with dots instead of colons (LCK-06)."""
        return ".".join(self)

    @property
    def proves(self) -> bool:
        """Whether machine, boot, namespace and start time are all known, so that the record identifies one process."""
        return UNREAD not in {self.machine, self.boot, self.namespace, self.start}

    @property
    def proves_nothing(self) -> bool:
        """Whether machine, boot, namespace and start time are all unknown, so that no machine can prove it dead."""
        return {self.machine, self.boot, self.namespace, self.start} == {UNREAD}


class Proof(Enum):
    """The result of checking whether a process is alive. Only the first three members prove that it is dead."""

    GONE = "gone"
    """Dead: the pid no longer exists in the same boot and pid namespace."""
    REUSED = "reused"
    """Dead: the pid has a different start time, so another process has reused it."""
    REBOOTED = "rebooted"
    """Dead: the machine has rebooted."""
    RUNNING = "running"
    """Presumed alive: the pid is running on this machine."""
    NAMESPACE = "namespace"
    """Unknown: the process is in another pid namespace on this machine."""
    ELSEWHERE = "elsewhere"
    """Unknown: the process is, or may be, on another machine."""
    UNABLE = "unable"
    """Unknown: this machine cannot prove any process dead in this comm home."""
    NO_FIELDS = "no fields"
    """Unknown on every machine: the record has no proof fields."""


class Verdict(NamedTuple):
    """Whether a lock holder is alive, with explanations for the FAILED line and for the locks screen."""

    proof: Proof
    why: str
    """The `<why>` of the FAILED line (FLD-01)."""
    words: str
    """The explanation shown on the locks screen."""

    @property
    def dead(self) -> bool:
        """Whether the process is proved to be dead."""
        return self.proof in {Proof.GONE, Proof.REUSED, Proof.REBOOTED}


def own_record(procs: Procs, *, fresh_reads: bool) -> Record:
    """Return this process's record. Its proof fields are `-` if comm home reads may be stale (LCK-05)."""
    name, pid = procs.host_name(), procs.pid()
    if not fresh_reads:
        return _record(name, UNREAD, UNREAD, UNREAD, pid, UNREAD)
    return _record(name, procs.machine_id(), procs.boot_id(), procs.pid_namespace(), pid, procs.start_of(pid) or UNREAD)


@lru_cache(maxsize=8)
def _record(name: str, machine: str, boot: str, namespace: str, pid: int, start: str) -> Record:
    label = name.split(".", 1)[0].strip().lower()
    return Record(_fit(label), _fit(machine), _fit(boot), _fit(namespace), str(pid), _fit(start))


def parse_record(data: bytes) -> Record | None:
    """Parse the contents of a lock or marker file; None if they are not a valid record.

    The newline is required, because a truncated record would seem to have a different start time. Slashes are rejected,
    because in a marker's name they could lead outside the comm home. Pid 0 is rejected, because the kernel takes it to
    mean the caller's process group.
    """
    match = _RECORD.fullmatch(data.decode("utf-8", "replace"))
    return Record(*match.groups()) if match and "\ufffd" not in match[0] else None


def is_own(record: Record, me: Record) -> bool:
    """Return whether `record` identifies this process: all fields match, and no proof field is unreadable."""
    return record == me and me.proves


def judge(record: Record, me: Record, get_start_time: Callable[[int], str | None]) -> Verdict:
    """Decide whether the process in `record` is provably dead, as seen from the process `me`.

    `get_start_time` is called only for a pid in the same boot and pid namespace as `me`.
    """
    machines_differ = UNREAD not in {record.machine, me.machine} and record.machine != me.machine
    if not machines_differ and _equal(record.boot, me.boot):
        if not _equal(record.namespace, me.namespace):
            return Verdict(
                Proof.NAMESPACE,
                "it is in another pid namespace",
                "cannot be proved from here: another pid namespace of this machine",
            )
        return _judge_pid(record, get_start_time(int(record.pid)))
    if record.proves_nothing:
        return Verdict(
            Proof.NO_FIELDS, "it is on another machine", "cannot be proved anywhere: the record has no proof fields"
        )
    if UNREAD in {me.machine, me.boot, me.namespace}:
        return Verdict(
            Proof.UNABLE,
            "this box cannot prove a death in this comm home",
            "cannot be proved from here: this box proves no deaths in this comm home",
        )
    if _equal(record.machine, me.machine) and _equal(record.name, me.name) and record.boot != UNREAD:
        return Verdict(Proof.REBOOTED, "its machine was restarted", "dead: this machine has been restarted since")
    return Verdict(Proof.ELSEWHERE, "it is on another machine", "cannot be proved from here: another machine")


def _judge_pid(record: Record, current_start: str | None) -> Verdict:
    if current_start is None:
        return Verdict(Proof.GONE, f"pid {record.pid} is gone", f"dead: same boot, pid {record.pid} is gone")
    if UNREAD in {current_start, record.start}:
        return Verdict(
            Proof.RUNNING, "it is running", f"cannot be proved: pid {record.pid} runs, and a start could not be read"
        )
    if current_start != record.start:
        return Verdict(
            Proof.REUSED,
            f"pid {record.pid} is another process now",
            f"dead: same boot, pid {record.pid} is another process now",
        )
    return Verdict(Proof.RUNNING, "it is running", f"alive: pid {record.pid} runs on this machine")


def _equal(first: str, second: str) -> bool:
    return first == second != UNREAD


def _fit(field: str) -> str:
    """Return `field`, or the unreadable mark `-` if it is empty or contains a separator."""
    return field if field and not _UNFIT.search(field) else UNREAD


def _machine_id(path: str = "/etc/machine-id") -> str:
    if sys.platform == "darwin":
        return _of_macos("host_uuid")
    value = _first_line(path) if sys.platform == "linux" else UNREAD
    return value if value != _PLACEHOLDER_ID else UNREAD


def _boot_id() -> str:
    if sys.platform == "darwin":
        return _of_macos("boot_session")
    return _first_line("/proc/sys/kernel/random/boot_id") if sys.platform == "linux" else UNREAD


def _pid_namespace() -> str:
    if sys.platform == "darwin":
        return "darwin"
    try:
        return str(os.stat("/proc/self/ns/pid").st_ino) if _proc_is_ours("/proc") else UNREAD
    except OSError:
        return UNREAD


def _start_of(pid: int, proc: str = "/proc") -> str | None:
    if sys.platform == "darwin":
        from sot_tui.base import darwin  # noqa: PLC0415  (only macOS needs it and ctypes)

        try:
            start = darwin.start_of(pid)
        except OSError:
            return UNREAD
        return None if start is None and _is_gone(pid) else start or UNREAD
    if sys.platform != "linux" or not _proc_is_ours(proc):
        return UNREAD
    try:
        with open(f"{proc}/{pid}/stat", "rb") as file:
            status = file.read()
    except (FileNotFoundError, ProcessLookupError):
        # /proc can hide other users' processes (hidepid), so check with a signal.
        return None if _is_gone(pid) else UNREAD
    except OSError:
        return UNREAD
    fields = status[status.rfind(b")") + 1 :].split()
    if len(fields) <= 19 or _has_own_boot_clock(proc):
        return UNREAD
    return fields[19].decode("ascii", "replace")


def _is_gone(pid: int) -> bool:
    """Return whether `pid` does not exist in this pid namespace. Signal 0 only checks, and is never delivered."""
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return True
    except (OSError, OverflowError):
        return False
    return False


def _proc_is_ours(proc: str) -> bool:
    """Return whether /proc belongs to this process's pid namespace. A new namespace may inherit the old /proc."""
    try:
        return os.readlink(f"{proc}/self") == str(os.getpid())
    except OSError:
        return False


def _has_own_boot_clock(proc: str) -> bool:
    """Return whether this process is in a time namespace with a boot time offset (time_namespaces(7)).

    The offset shifts all start times, so those recorded by other processes would seem to have changed.
    """
    try:
        with open(f"{proc}/self/timens_offsets", "rb") as file:
            return any(line.split() != [b"boottime", b"0", b"0"] for line in file if line.startswith(b"boottime"))
    except FileNotFoundError:
        return False  # a kernel without time namespaces
    except OSError:
        return True


def _of_macos(function_name: str) -> str:
    from sot_tui.base import darwin  # noqa: PLC0415  (as above)

    try:
        return str(getattr(darwin, function_name)())
    except OSError:
        return UNREAD


def _first_line(path: str) -> str:
    try:
        with open(path, "rb") as file:  # text mode would load another codec each time a verb starts
            return file.readline().decode("ascii", "replace").strip() or UNREAD
    except OSError:
        return UNREAD


def _printed_by_ps() -> str:
    return runner.output_of(["/bin/ps", "-axww", "-o", "pid=", "-o", "ppid=", "-o", "args="], 5)
