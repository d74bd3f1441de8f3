"""Gives memory that was freed back to the system, which glibc by itself does only for the top of a heap."""

from __future__ import annotations

import asyncio
import ctypes
from contextlib import suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

EVERY_SECS = 60.0


async def keep(well: Callable[[], None]) -> None:
    """Do so for ever. Each thread has a heap of its own, and each heap would stay as large as it ever was."""
    libc = ctypes.CDLL(None)
    while True:
        await asyncio.sleep(EVERY_SECS)
        with suppress(AttributeError):  # another C library
            libc.malloc_trim(0)
        well()
