"""Returns freed memory to the operating system. By itself, glibc does that only for the top of a heap."""

from __future__ import annotations

import asyncio
import ctypes
from contextlib import suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

EVERY_SECS = 60.0


async def keep(mark_healthy: Callable[[], None]) -> None:
    """Call `malloc_trim` until cancelled. Otherwise each thread's heap would stay at its peak size."""
    libc = ctypes.CDLL(None)
    while True:
        await asyncio.sleep(EVERY_SECS)
        with suppress(AttributeError):  # not glibc
            libc.malloc_trim(0)
        mark_healthy()
