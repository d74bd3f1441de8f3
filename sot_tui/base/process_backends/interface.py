"""The functions that every process backend provides.

Each raises ProcessLookupError if the process has exited, and another OSError if the answer cannot be read.
"""

from collections.abc import Iterable, Mapping
from typing import Protocol
lazy import os

from sot_tui.base.records import Record


class ProcessStatus(Record):
    """The status of a running process, which the kernel shows even to other OS users."""

    parent: int
    """The parent's pid; 0 at the root of the process tree."""
    name: str
    """The kernel's short name for the process."""
    start_tick: int = 0
    """The start time on a clock that never goes back; 0 if the system has no such clock."""
    is_stopped: bool = False


class ProcessBackend(Protocol):
    """A module that reads process information from the operating system."""

    def list_pids(self) -> list[int]: ...

    def read_process_status(self, pid: int) -> ProcessStatus:
        """Return a process's parent, name and state. A zombie counts as exited."""

    def read_owner_uid(self, pid: int) -> int:
        """Return the effective user id of a process."""

    def read_process_age_secs(self, pid: int) -> float:
        """Return the seconds since the process started."""

    def read_arguments(self, pid: int) -> list[str]: ...

    def read_environment(self, pid: int) -> dict[str, str]: ...

    def read_executable(self, pid: int) -> str: ...

    def read_cwd(self, pid: int) -> str: ...

    def read_controlling_terminal(self, pid: int) -> str:
        """Return a process's controlling terminal as a path below /dev, such as `pts/3`; "" if it has none."""

    def find_terminal_of_stdin(self, pid: int) -> str: ...

    def list_children(self, pid: int) -> list[int]: ...

    def list_listening_ports(self, pid: int) -> list[int]: ...

    def find_lock_holders(self, files: Mapping[str, os.stat_result], candidates: Iterable[int]) -> dict[str, int]:
        """Map the path of each locked file to the pid that holds it."""
