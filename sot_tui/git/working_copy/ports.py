"""Gives each worktree a block of TCP ports, which it keeps for as long as its folder exists.

A block is reserved by a link in `tui/ports/` that is named after its first port and points at the worktree.
"""

import errno
import fcntl
import os
import zlib
lazy import socket

from sot_tui.base import paths
from sot_tui.base.disk import Disk

VARIABLE = "SOT_PORT"
BLOCK_SIZE = 10
BLOCKS = range(20000, 30000, BLOCK_SIZE)
"""Below the ports that Linux and macOS give to outgoing connections."""


def reserve_ports(top: str) -> int:
    """Return the first port of a worktree's block, reserving a free block if it has none. Raises OSError."""
    folder = f"{paths.tui_state_folder(os.environ)}/ports"
    paths.make_folder(Disk(), folder)
    with open(f"{folder}/lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for name in filter(str.isdecimal, os.listdir(folder)):
            link = f"{folder}/{name}"
            if os.readlink(link) == top:
                return int(name)
            if not os.path.exists(link):  # its worktree is gone
                os.unlink(link)
        start = zlib.crc32(os.fsencode(top)) % len(BLOCKS)  # so that the users of one machine rarely collide
        for step in range(len(BLOCKS)):
            first: int = BLOCKS[(start + step) % len(BLOCKS)]
            link = f"{folder}/{first}"
            if not os.path.lexists(link) and all(map(_is_free, range(first, first + BLOCK_SIZE))):
                os.symlink(top, link)
                return first
    raise OSError(errno.EADDRINUSE, f"no {BLOCK_SIZE} ports in a row are free from {BLOCKS.start} to {BLOCKS.stop}")


def _is_free(port: int) -> bool:
    for family, address in ((socket.AF_INET, "127.0.0.1"), (socket.AF_INET6, "::1")):
        try:
            with socket.socket(family) as probe:
                probe.bind((address, port))
        except OSError as error:
            if error.errno == errno.EADDRINUSE:
                return False
    return True
