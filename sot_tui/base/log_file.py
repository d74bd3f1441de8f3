"""Appends to a log file that is rotated at a fixed size."""

from __future__ import annotations

import os

from sot_tui.base import paths
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sot_tui.base.disk import Disk

FILE_BYTES = 1 << 20
"""The size at which a log file is rotated. One old file is kept, so a log takes at most twice this."""


def append_with_rotation(disk: Disk, path: str, data: bytes) -> None:
    """Append to a log, creating its folder, and rotating it first if `data` would not fit. Raises OSError."""
    paths.make_folder(disk, os.path.dirname(path))
    descriptor = _open_log_with_rotation(disk, path, len(data))
    try:
        disk.write(descriptor, data)
    finally:
        disk.close(descriptor)


def _open_log_with_rotation(disk: Disk, path: str, extra_bytes: int) -> int:
    descriptor = disk.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    try:
        full = disk.size(descriptor) + extra_bytes > FILE_BYTES
    except OSError:
        full = False
    if not full:
        return descriptor
    disk.close(descriptor)
    disk.rename(path, f"{path}.1")
    return disk.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
