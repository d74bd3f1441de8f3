"""Identifies this process as a lock holder, and decides whether another lock holder is provably dead.

A holder is recorded as `name:machine:boot:pidns:pid:start` (LCK-01). A field that could not be read is written as `-`,
and never counts as equal to anything (LCK-04).

Only the machine that a holder ran on can prove it dead, and there are two proofs. First: the boot and pid namespace are
the same, but the pid is gone or has another start time (PRF-01). Second: the machine id and host name are the same, but
the machine has rebooted since (PRF-02).

A lock's age proves nothing. A holder that is suspended, or cannot be checked from here, counts as alive (PRF-07).
"""

import os
import re
import sys
from collections.abc import Callable
from enum import Enum
from functools import lru_cache
from itertools import count
from typing import Protocol

from msgspec.structs import astuple

from sot_tui.base import processes
from sot_tui.base.process_backends import procfs
from sot_tui.base.processes import UnknownProcessInfo
from sot_tui.base.records import Record
lazy from sot_tui.base import darwin
lazy from sot_tui.base.process_backends.interface import ProcessStatus

UNREADABLE_FIELD = "-"
"""Marks a field that could not be read. It matches nothing, not even itself."""

_FIELD = r"[^:/\s\x00-\x1f\x7f]+"
_RECORD = rf"({_FIELD}):({_FIELD}):({_FIELD}):({_FIELD}):((?!0+:)[0-9]{{1,19}}):({_FIELD})\n"
"""Compiled on first use: that takes half a millisecond, and a hook reads a record only if the lock is taken."""
_FORBIDDEN_CHARS = re.compile(r"[:/\s\x00-\x1f\x7f]")
"""What a field of a process record cannot hold: `:`, `/`, whitespace and control characters."""
_PLACEHOLDER_ID = "uninitialized"
"""The contents of /etc/machine-id on any machine whose first boot has not finished (machine-id(5))."""


class ProcessInfoProvider(Protocol):
    """Provides information about the machine and its processes. Tests pass a fake."""

    def host_name(self) -> str: ...

    def machine_id(self) -> str:
        """Return the machine's id (/etc/machine-id on Linux, the host UUID on macOS), or `-` if it is unreadable."""

    def boot_id(self) -> str:
        """Return the id that the system assigned to the current boot, or `-` if it is unreadable."""

    def pid_namespace(self) -> str:
        """Return the inode number of this process's pid namespace, `darwin` on macOS, or `-` if it is unreadable."""

    def pid(self) -> int: ...

    def read_process_start_time(self, pid: int) -> str | None:
        """Return a process's start time, `-` if it is unreadable, or None if the process has exited.

        On Linux the value is field 22 of the process's `stat` file.
        """

    def next_temp_file_number(self) -> int:
        """Return a number that is unique within this process, for temp file names."""

    def read_process_status(self, pid: int) -> ProcessStatus | UnknownProcessInfo | None:
        """Return a process's parent, name and state; None if it has exited."""

    def read_process_arguments(self, pid: int) -> list[str] | UnknownProcessInfo:
        """Return a process's arguments, from argv[0]; empty if it has exited."""


class SystemProcessInfo:
    """Process information from the real system. Values that cannot change are cached per process."""

    _serial = count(1)
    _cache: tuple[int, dict[str, str]] = (0, {})

    def host_name(self) -> str:
        return os.uname().nodename

    def machine_id(self) -> str:
        return self._get_value_cached_per_process("machine", _read_machine_id)

    def boot_id(self) -> str:
        return self._get_value_cached_per_process("boot", _read_boot_id)

    def pid_namespace(self) -> str:
        return self._get_value_cached_per_process("namespace", _read_pid_namespace)

    def pid(self) -> int:
        return os.getpid()

    def read_process_start_time(self, pid: int) -> str | None:
        if pid == os.getpid():
            return self._get_value_cached_per_process(
                "start", lambda: _read_process_start_time(pid) or UNREADABLE_FIELD
            )
        return _read_process_start_time(pid)

    def next_temp_file_number(self) -> int:
        return next(SystemProcessInfo._serial)

    def read_process_status(self, pid: int) -> ProcessStatus | UnknownProcessInfo | None:
        return processes.read_process_status(pid)

    def read_process_arguments(self, pid: int) -> list[str] | UnknownProcessInfo:
        return processes.read_arguments(pid)

    def _get_value_cached_per_process(self, key: str, read: Callable[[], str]) -> str:
        pid, cache = SystemProcessInfo._cache
        if pid != os.getpid():  # a forked child has its own pid and start time
            cache = {}
            SystemProcessInfo._cache = (os.getpid(), cache)
        if key not in cache:
            cache[key] = read()
        return cache[key]


class ProcessRecord(Record):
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
    def serialized_lock_file_line(self) -> str:
        """This process record as stored in a lock or reclaim marker file, with a trailing newline."""
        return ":".join(astuple(self)) + "\n"

    @property
    def id_for_file_names(self) -> str:
        """This process record as used in file names, with dots instead of colons (LCK-06)."""
        return ".".join(astuple(self))

    @property
    def has_all_identity_fields(self) -> bool:
        """Whether the machine id, boot id, pid namespace and start time are all known, making the record unique."""
        return UNREADABLE_FIELD not in {self.machine, self.boot, self.namespace, self.start}

    @property
    def has_no_identity_fields(self) -> bool:
        """Whether the machine id, boot id, pid namespace and start time are all unknown.

        Such a process can never be proved dead.
        """
        return {self.machine, self.boot, self.namespace, self.start} == {UNREADABLE_FIELD}


class ProcessLiveness(Enum):
    """The result of checking whether a process is alive. Only GONE, REUSED and REBOOTED prove that it is dead."""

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


class LivenessVerdict(Record):
    """Whether a lock holder is alive, with explanations for the error message and the dashboard's locks screen."""

    liveness: ProcessLiveness
    reason: str
    """The `<why>` of the FAILED line (FLD-01)."""
    explanation: str
    """The explanation shown on the locks screen."""

    @property
    def is_dead(self) -> bool:
        """Whether the process is proved to be dead."""
        return self.liveness in {ProcessLiveness.GONE, ProcessLiveness.REUSED, ProcessLiveness.REBOOTED}


def build_record_for_this_process(procs: ProcessInfoProvider, *, fresh_reads: bool) -> ProcessRecord:
    """Return the record that identifies this process as a lock holder.

    Pass `fresh_reads=False` if the lock's file system may return outdated file contents. The machine id, boot id, pid
    namespace and start time are then written as `-`. Without them, no other process can prove this one dead and remove
    its lock (LCK-05).
    """
    name = procs.host_name()
    pid = procs.pid()
    if not fresh_reads:
        return _build_process_record(name, UNREADABLE_FIELD, UNREADABLE_FIELD, UNREADABLE_FIELD, pid, UNREADABLE_FIELD)
    return _build_process_record(
        name,
        procs.machine_id(),
        procs.boot_id(),
        procs.pid_namespace(),
        pid,
        procs.read_process_start_time(pid) or UNREADABLE_FIELD,
    )


@lru_cache(maxsize=8)
def _build_process_record(name: str, machine: str, boot: str, namespace: str, pid: int, start: str) -> ProcessRecord:
    label = name.split(".", 1)[0].strip().lower()
    return ProcessRecord(*map(_sanitize_record_field, (label, machine, boot, namespace, str(pid), start)))


def parse_process_record(data: bytes) -> ProcessRecord | None:
    """Parse a lock file or reclaim marker into the identity of the process that wrote it; None if it is invalid.

    The final newline is required, because a truncated record would seem to have a different start time. Slashes are
    rejected, because the record is used in file names and could lead outside the message folder. Pid 0 is rejected,
    because the kernel takes it to mean the caller's process group.
    """
    match = re.fullmatch(_RECORD, data.decode("utf-8", "replace"))
    return ProcessRecord(*match.groups()) if match and "\ufffd" not in match[0] else None


def is_current_process(record: ProcessRecord, me: ProcessRecord) -> bool:
    """Return whether `record` identifies this process: all fields match, and none is marked unreadable."""
    return record == me and me.has_all_identity_fields


def check_process_liveness(
    record: ProcessRecord, me: ProcessRecord, get_start_time: Callable[[int], str | None]
) -> LivenessVerdict:
    """Check whether the process in `record` can be proved dead. `me` identifies the process that is checking.

    `get_start_time` is called only if both processes are in the same boot and pid namespace.
    """
    machines_differ = UNREADABLE_FIELD not in {record.machine, me.machine} and record.machine != me.machine
    # A pid means something only within one boot and one pid namespace (PRF-01).
    if not machines_differ and _are_fields_known_and_equal(record.boot, me.boot):
        if not _are_fields_known_and_equal(record.namespace, me.namespace):
            return LivenessVerdict(
                ProcessLiveness.NAMESPACE,
                "it is in another pid namespace",
                "cannot be proved from here: another pid namespace of this machine",
            )
        return _check_pid_liveness(record, get_start_time(int(record.pid)))
    # From here on the pid cannot be checked, so only a reboot can prove the holder dead (PRF-02).
    if record.has_no_identity_fields:
        return LivenessVerdict(
            ProcessLiveness.NO_FIELDS,
            "it is on another machine",
            "cannot be proved anywhere: the record has no proof fields",
        )
    if UNREADABLE_FIELD in {me.machine, me.boot, me.namespace}:
        return LivenessVerdict(
            ProcessLiveness.UNABLE,
            "this box cannot prove a death in this comm home",
            "cannot be proved from here: this box proves no deaths in this comm home",
        )
    if (
        _are_fields_known_and_equal(record.machine, me.machine)
        and _are_fields_known_and_equal(record.name, me.name)
        and record.boot != UNREADABLE_FIELD
    ):
        return LivenessVerdict(
            ProcessLiveness.REBOOTED, "its machine was restarted", "dead: this machine has been restarted since"
        )
    return LivenessVerdict(
        ProcessLiveness.ELSEWHERE, "it is on another machine", "cannot be proved from here: another machine"
    )


def _check_pid_liveness(record: ProcessRecord, current_start: str | None) -> LivenessVerdict:
    if current_start is None:
        return LivenessVerdict(
            ProcessLiveness.GONE, f"pid {record.pid} is gone", f"dead: same boot, pid {record.pid} is gone"
        )
    if UNREADABLE_FIELD in {current_start, record.start}:
        return LivenessVerdict(
            ProcessLiveness.RUNNING,
            "it is running",
            f"cannot be proved: pid {record.pid} runs, and a start could not be read",
        )
    if current_start != record.start:
        return LivenessVerdict(
            ProcessLiveness.REUSED,
            f"pid {record.pid} is another process now",
            f"dead: same boot, pid {record.pid} is another process now",
        )
    return LivenessVerdict(ProcessLiveness.RUNNING, "it is running", f"alive: pid {record.pid} runs on this machine")


def _are_fields_known_and_equal(first: str, second: str) -> bool:
    return first == second != UNREADABLE_FIELD


def _sanitize_record_field(field: str) -> str:
    """Return `field` for use in a lock file, or `-` (meaning unknown) if it is empty or contains a separator."""
    return field if field and not _FORBIDDEN_CHARS.search(field) else UNREADABLE_FIELD


def _read_machine_id(path: str = "/etc/machine-id") -> str:
    if sys.platform == "darwin":
        return _read_macos_boot_or_machine_uuid(of_boot=False)
    value = _read_first_line(path) if sys.platform == "linux" else UNREADABLE_FIELD
    return value if value != _PLACEHOLDER_ID else UNREADABLE_FIELD


def _read_boot_id() -> str:
    if sys.platform == "darwin":
        return _read_macos_boot_or_machine_uuid(of_boot=True)
    return _read_first_line(procfs.BOOT_ID) if sys.platform == "linux" else UNREADABLE_FIELD


def _read_pid_namespace() -> str:
    if sys.platform == "darwin":
        return "darwin"
    try:
        return procfs.read_pid_namespace()
    except OSError:
        return UNREADABLE_FIELD


def _read_process_start_time(pid: int, proc: str = procfs.ROOT) -> str | None:
    if sys.platform == "darwin":
        try:
            start = darwin.read_process_start_time(pid)
        except OSError:
            return UNREADABLE_FIELD
        if start is None and processes.is_pid_unused(pid):
            return None
        return start or UNREADABLE_FIELD
    try:
        return procfs.read_start_time_in_ticks(pid, proc)
    except FileNotFoundError, ProcessLookupError:
        # /proc can hide other users' processes (hidepid), so check with a signal.
        return None if processes.is_pid_unused(pid) else UNREADABLE_FIELD
    except OSError:
        return UNREADABLE_FIELD


def _read_macos_boot_or_machine_uuid(*, of_boot: bool) -> str:
    """Return the UUID of the current boot if `of_boot` is set, else the machine's UUID; `-` if it is unreadable."""
    try:
        return darwin.read_boot_session_uuid() if of_boot else darwin.read_host_uuid()
    except OSError:
        return UNREADABLE_FIELD


def _read_first_line(path: str) -> str:
    try:
        with open(path, "rb") as file:  # text mode would load another codec each time a verb starts
            return file.readline().decode("ascii", "replace").strip() or UNREADABLE_FIELD
    except OSError:
        return UNREADABLE_FIELD
