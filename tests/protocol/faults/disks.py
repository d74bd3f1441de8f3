"""`Disk` subclasses that count operations, or inject an error or a crash at a chosen one.

A test first runs on a `CountingDisk` to learn the number of steps, then once for each step with a fault there. A step
is one call of a `Disk` method, reading or writing. `Crash` is not an `Exception`, so the product cannot catch it. After
a crash the disk performs no more operations, not even from a `finally` block, as if the process had died.
"""

import os
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple

from sot_tui.base.disk import Disk
from tests.support.fake_system import FRESH_MOUNT

DISK_OPERATIONS = (
    "open", "read_all", "read_at", "size", "stat", "stat_following_links", "real_path", "is_on_local_mount", "listdir",
    "statvfs",
    "refresh_folder_cache", "close", "write", "flush", "flush_folder", "truncate", "link", "rename", "unlink",
    "mkdir", "rmdir",
    "chmod", "fstat", "lock",
)  # fmt: skip
"""The primitive `Disk` methods. Whole-file reads are built from these, except for reading the mount table."""

WRITING_OPERATIONS = frozenset(
    {"write", "flush", "flush_folder", "truncate", "link", "rename", "unlink", "mkdir", "rmdir", "chmod"}
)
"""The operations that modify the file system. An `open` with O_CREAT does too."""


class Crash(BaseException):
    """Simulates the death of the process."""


class Step(NamedTuple):
    """One call of a `Disk` method."""

    name: str
    args: tuple[Any, ...]

    @property
    def changes(self) -> bool:
        """Whether the step modifies the file system."""
        return self.name in WRITING_OPERATIONS or (self.name == "open" and bool(self.args[1] & os.O_CREAT))

    def __str__(self) -> str:
        return f"{self.name}({', '.join(str(argument)[-60:] for argument in self.args)})"


class CountingDisk(Disk):
    """The real disk, recording each operation and the descriptors that are open."""

    def __init__(self) -> None:
        self.steps: list[Step] = []
        self._opened: set[int] = set()

    def step(self, step: Step, operation: Callable[[], Any]) -> Any:
        """Record and perform one operation. Subclasses override this to inject faults."""
        self.steps.append(step)
        return self.track_descriptors(step, operation())

    def track_descriptors(self, step: Step, result: Any) -> Any:
        """Update the set of open descriptors after an operation, and return the operation's result."""
        if step.name == "open":
            self._opened.add(result)
        elif step.name == "close":
            self._opened.discard(step.args[0])
        return result

    def read_mount_table(self) -> bytes:
        """Return a mount table on which reads count as fresh. This counts as one step."""
        table: bytes = self.step(Step("read_mount_table", ()), lambda: FRESH_MOUNT)
        return table

    def close_descriptors(self) -> None:
        """Close all open descriptors, as the kernel does when a process dies."""
        for descriptor in self._opened:
            with suppress(OSError):
                os.close(descriptor)
        self._opened.clear()


class FailingDisk(CountingDisk):
    """A disk whose steps from `at` up to but excluding `until` fail with an errno. Steps count from 1.

    With `lie`, the operation succeeds but still reports the error, like a file server whose first reply was lost.
    """

    def __init__(self, at: int, error: int, *, until: int | None = None, lie: bool = False) -> None:
        super().__init__()
        self._from = at
        self._until = until or at + 1
        self._error = error
        self._lie = lie

    def step(self, step: Step, operation: Callable[[], Any]) -> Any:
        self.steps.append(step)
        if not self._from <= len(self.steps) < self._until:
            return self.track_descriptors(step, operation())
        if self._lie:
            result = self.track_descriptors(step, operation())
            if step.name == "open":  # the caller never gets this descriptor, so it would leak
                os.close(result)
                self._opened.discard(result)
        elif step.name == "close":  # close() releases the descriptor even when it fails
            self.track_descriptors(step, operation())
        path = next((argument for argument in step.args if isinstance(argument, str)), None)
        raise OSError(self._error, os.strerror(self._error), path)


class CrashingDisk(CountingDisk):
    """A disk that raises `Crash` at step `at` (from 1): after it, before it, or after `part` bytes of a write."""

    def __init__(self, at: int, *, after: bool = True, part: int | None = None) -> None:
        super().__init__()
        self._at = at
        self._after = after
        self._part = part
        self.dead = False

    def step(self, step: Step, operation: Callable[[], Any]) -> Any:
        if self.dead:
            raise Crash
        self.steps.append(step)
        if len(self.steps) < self._at:
            return self.track_descriptors(step, operation())
        self.dead = True
        if self._part is not None and step.name == "write":
            os.write(step.args[0], step.args[1][: self._part])
        elif self._after:
            with suppress(OSError):  # crash here even if the operation itself fails
                self.track_descriptors(step, operation())
        self.close_descriptors()
        raise Crash


def _wrap_as_step(name: str) -> Callable[..., Any]:
    real = getattr(Disk, name)

    def method(self: CountingDisk, *args: Any) -> Any:
        return self.step(Step(name, args), lambda: real(self, *args))

    return method


for _name in DISK_OPERATIONS:
    setattr(CountingDisk, _name, _wrap_as_step(_name))


def record_steps(run: Callable[[CountingDisk], object]) -> list[Step]:
    """Call `run` with a disk that never fails, and return the operations that it performed."""
    disk = CountingDisk()
    run(disk)
    disk.close_descriptors()
    return disk.steps


def crashes(run: Callable[[], object]) -> bool:
    """Call `run` and return whether it raised `Crash`."""
    try:
        run()
    except Crash:
        return True
    return False
