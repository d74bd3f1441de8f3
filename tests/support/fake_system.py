"""Fakes for time, mounts and processes: a clock that never waits, a configurable mount table and a process table."""

from collections.abc import Callable

from sot_tui.base import processes
from sot_tui.base.disk import Disk
from sot_tui.base.process_proof import ProcessRecord, build_record_for_this_process

FRESH_MOUNT = b"27 1 254:0 / / rw,relatime - ext4 /dev/vda rw\n"
"""A mountinfo on which all reads count as fresh, so that tests behave the same in a container."""
STALE_MOUNT = b"27 1 0:40 / / rw,relatime - overlay overlay rw\n"
"""A mountinfo on which no read counts as fresh."""

EPOCH = 1_780_000_000.0
"""The start time of every fake wall clock."""


class JumpingClock:
    """A clock whose `sleep` records the duration and advances both times without waiting."""

    def __init__(self, now: float = EPOCH) -> None:
        self.wall = now
        self.mono = 1000.0
        self.slept: list[float] = []
        self.on_sleep: Callable[[float], None] | None = None
        """Called after each sleep, to simulate other processes."""

    def now(self) -> float:
        return self.wall

    def monotonic(self) -> float:
        return self.mono

    def sleep(self, seconds: float) -> None:
        self.slept.append(seconds)
        self.advance(seconds)
        if self.on_sleep is not None:
            self.on_sleep(seconds)

    def advance(self, seconds: float) -> None:
        # Round to microseconds, so that twenty steps of 0.05 add up to exactly 1.
        self.wall = round(self.wall + seconds, 6)
        self.mono = round(self.mono + seconds, 6)


class MountedDisk(Disk):
    """The real disk with a fake mount table."""

    def __init__(self, mountinfo: bytes = FRESH_MOUNT) -> None:
        self.mountinfo = mountinfo

    def read_mount_table(self) -> bytes:
        return self.mountinfo

    def is_on_local_mount(self, path: str) -> bool:
        del path
        return self.mountinfo == FRESH_MOUNT


class FakeMachine:
    """A fake machine, whose processes are a table of pids and start times."""

    def __init__(self, name: str = "box", machine: str = "m1", boot: str = "b1", namespace: str = "4026531836") -> None:
        self.name = name
        self.machine = machine
        self.boot = boot
        self.namespace = namespace
        self.running: dict[int, str] = {}
        self.ticks = 100
        self.pids = 1000

    def start(self, pid: int | None = None) -> FakeProcess:
        """Start a fake process, optionally with a given free pid."""
        self.pids += 1
        self.ticks += 1
        pid = pid or self.pids
        assert pid not in self.running
        self.running[pid] = str(self.ticks)
        return FakeProcess(self, pid)

    def end(self, pid: int) -> None:
        self.running.pop(pid, None)

    def reboot(self) -> None:
        self.running.clear()
        self.boot = f"{self.boot}+"
        self.ticks = 100


class FakeProcess:
    """A process on a fake machine, with its view of that machine and of the other processes."""

    def __init__(self, machine: FakeMachine, pid: int) -> None:
        self.machine = machine
        self._pid = pid
        self._serial = 0

    def host_name(self) -> str:
        return self.machine.name

    def machine_id(self) -> str:
        return self.machine.machine

    def boot_id(self) -> str:
        return self.machine.boot

    def pid_namespace(self) -> str:
        return self.machine.namespace

    def pid(self) -> int:
        return self._pid

    def read_process_start_time(self, pid: int) -> str | None:
        return self.machine.running.get(pid)

    def read_process_status(self, pid):
        return processes.read_process_status(pid)

    def read_process_arguments(self, pid):
        return processes.read_arguments(pid)

    def next_temp_file_number(self) -> int:
        self._serial += 1
        return self._serial

    def record(self) -> ProcessRecord:
        return build_record_for_this_process(self, fresh_reads=True)
