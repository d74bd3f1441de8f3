"""Periodically returns freed memory to the operating system, since glibc keeps most of it otherwise."""

import asyncio
import ctypes
from collections.abc import Callable
from contextlib import suppress

from sot_tui.engine.features import add_service

INTERVAL_SECS = 60.0


async def trim_heaps_periodically(mark_healthy: Callable[[], None]) -> None:
    """Call `malloc_trim` until cancelled. Otherwise each thread's heap would stay at its peak size."""
    libc = ctypes.CDLL(None)
    while True:
        await asyncio.sleep(INTERVAL_SECS)
        with suppress(AttributeError):  # not glibc
            libc.malloc_trim(0)
        mark_healthy()


add_service("memory", lambda _, healthy: trim_heaps_periodically(healthy), writes=False)
