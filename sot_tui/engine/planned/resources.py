"""Finds out whether disk or memory is too nearly used up to start a task. It blocks. What is unknown holds nothing."""

import os
import re
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from sot_tui.base import runner

MIN_DISK_BYTES = 2 << 30
MIN_FILES = 20_000
MIN_MEMORY_BYTES = 512 << 20
MIN_SHARE = 0.1
"""A small disk or memory is short only once this share of it is all that is free."""


def describe_shortage(folders: Iterable[str], system: Path = Path("/")) -> str:
    """Return what is short for writing to these folders, which need not exist yet, or ""."""
    if any(map(_is_disk_short, folders)):
        return "the disk is nearly full"
    is_short = any(_is_short(free, total, MIN_MEMORY_BYTES) for free, total in _measure_memory(system))
    return "memory is nearly used up" if is_short else ""


def _is_short(free: int, total: int, enough: int) -> bool:
    return free < min(enough, total * MIN_SHARE)


def _is_disk_short(folder: str) -> bool:
    for existing in (Path(folder), *Path(folder).parents):
        with suppress(OSError):
            disk = os.statvfs(existing)
            has_few_files = _is_short(disk.f_favail, disk.f_files, MIN_FILES)
            free = disk.f_bavail * disk.f_frsize
            total = disk.f_blocks * disk.f_frsize
            return has_few_files or _is_short(free, total, MIN_DISK_BYTES)
    return False


def _read_counters(file: Path) -> dict[str, int]:
    return {name: int(value) for name, value in re.findall(r"(?m)^(\w+):? +(\d+)", file.read_text())}


def _measure_memory(system: Path) -> Iterator[tuple[int, int]]:
    """Yield the available and total bytes of the machine, and of each control group that limits this process."""
    with suppress(OSError, ValueError, KeyError):
        if sys.platform == "darwin":
            sysctl = ("/usr/sbin/sysctl", "-n", "kern.memorystatus_level", "hw.memsize")
            percent, total = map(int, runner.run_and_capture_stdout(sysctl, 2).split())
            yield total * percent // 100, total
        else:
            machine = _read_counters(system / "proc/meminfo")
            yield machine["MemAvailable"] * 1024, machine["MemTotal"] * 1024
            own = Path((system / "proc/self/cgroup").read_text().partition("0::/")[2].strip())
            for group in (system / "sys/fs/cgroup" / name for name in (own, *own.parents)):
                with suppress(OSError, ValueError):  # it has no limit
                    limit, used = (int((group / f"memory.{name}").read_text()) for name in ("max", "current"))
                    yield limit - used + _read_counters(group / "memory.stat")["inactive_file"], limit
