"""Appends to a log file that is rotated at a fixed size."""

import os
from contextlib import suppress

from sot_tui.base import paths
lazy from sot_tui.base.disk import Disk

FILE_BYTES = 1 << 20
"""The size at which a log file is rotated. One old file is kept, so a log takes at most twice this."""


def append_with_rotation(disk: Disk, path: str, data: bytes, limit: int = FILE_BYTES, flags: int = 0) -> None:
    """Append to a log, creating its folder, and rotating it first if `data` would not fit. Raises OSError."""
    paths.make_folder(disk, os.path.dirname(path))
    with disk.opened(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | flags) as descriptor:
        is_full = False
        with suppress(OSError):
            is_full = disk.size(descriptor) + len(data) > limit
        if not is_full:
            disk.write(descriptor, data)
            return
        is_our_turn = True
        with suppress(OSError):  # a mount without locks
            is_our_turn = disk.try_lock(descriptor)
        # If another writer has rotated the log already, the path names a new file, or none yet.
        with suppress(FileNotFoundError):
            if is_our_turn and os.path.samestat(disk.fstat(descriptor), disk.stat_following_links(path)):
                disk.rename(path, f"{path}.1")
    disk.append(path, data, flags)
