"""Reports the exit of other processes as an event, on systems that have process descriptors (Linux's pidfd)."""

import asyncio
import os
from collections.abc import Callable
from contextlib import suppress

MAX_WATCHED = 256
"""Each watched process takes a file descriptor, and a process may usually open 1,024."""


class ProcessExitWatcher:
    """Calls `on_exit` on the running event loop, once for each watched process that exits."""

    def __init__(self, on_exit: Callable[[], None]) -> None:
        self._on_exit = on_exit
        self._descriptors: dict[int, int] = {}
        self._exited: set[int] = set()
        """Processes that were reported. One that its parent has not reaped would otherwise be reported without end."""

    def set_watched_pids(self, pids: set[int]) -> bool:
        """Watch these processes and no others. Return False if some cannot be watched, so the caller must poll."""
        self._exited &= pids
        for pid in self._descriptors.keys() - pids:
            self._stop_watching(pid)
        open_descriptor = getattr(os, "pidfd_open", None)
        for pid in pids - self._exited - self._descriptors.keys():
            if open_descriptor and len(self._descriptors) < MAX_WATCHED:
                with suppress(OSError):  # it is gone already, or the kernel is older than 5.3
                    self._descriptors[pid] = open_descriptor(pid)
                    asyncio.get_running_loop().add_reader(self._descriptors[pid], self._report_exit, pid)
        return self._descriptors.keys() == pids

    def close(self) -> None:
        self.set_watched_pids(set())

    def _report_exit(self, pid: int) -> None:
        self._stop_watching(pid)
        self._exited.add(pid)
        self._on_exit()

    def _stop_watching(self, pid: int) -> None:
        descriptor = self._descriptors.pop(pid)
        asyncio.get_running_loop().remove_reader(descriptor)
        os.close(descriptor)
