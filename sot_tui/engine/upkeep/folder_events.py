"""Changes in some folders, as the system reports them (decision 0055).

On Linux the event loop waits on inotify itself, which costs nothing at rest. Elsewhere `watchfiles` does the work; its
thread wakes at every step, whether or not anything has happened.
"""

from __future__ import annotations

import asyncio
import errno
import os
import struct
import sys
from contextlib import ExitStack, aclosing, suppress
from importlib.util import find_spec
from typing import TYPE_CHECKING

from sot_tui.engine.duties import until

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Collection, Iterator

    from sot_tui.engine.executors import Executor

HAS_INOTIFY = sys.platform == "linux" and find_spec("_ctypes") is not None
LOST = ""
"""Stands among the paths after an overflow of the kernel's queue or a chmod of a folder: anything may have changed."""

_EVENT = struct.Struct("iIII")
_WANTED = 0xFC6
"""IN_MODIFY, ATTRIB, MOVED_FROM, MOVED_TO, CREATE, DELETE, DELETE_SELF and MOVE_SELF: a read is no event."""
_GONE = 0x8800
"""IN_IGNORED and IN_MOVE_SELF."""
_READ_BYTES = 1 << 16
_LEAST_STEP_MS, _DEBOUNCE_MS = 16, 50
_LIMITS = {errno.ENOSPC: "no inotify watch is left", errno.EMFILE: "no inotify instance or descriptor is left"}


async def changes(
    folders: Collection[str], disk: Executor, gather_s: float, quiet_s: float | None = None
) -> AsyncGenerator[set[str]]:
    """Yield the paths that have changed, `gather_s` after the first of them, and an empty set after `quiet_s`.

    With inotify, the first set is empty and says that watching has begun, and a folder that goes away ends it.
    """
    if not HAS_INOTIFY:
        from watchfiles import awatch  # noqa: PLC0415  (slow to import)

        batches = awatch(
            *folders,
            watch_filter=None,
            step=max(_LEAST_STEP_MS, int(gather_s * 1000)),
            debounce=_DEBOUNCE_MS,
            rust_timeout=int(quiet_s * 1000) if quiet_s else None,
            yield_on_timeout=bool(quiet_s),
            recursive=False,
        )
        async with aclosing(batches):
            async for batch in batches:
                yield {path for _, path in batch}
        return
    opened = ExitStack()
    try:
        descriptor, watched = await disk.run(lambda: _open(folders, opened))
        yield set()
        while True:
            events = []
            if await _readable(descriptor, quiet_s):
                await asyncio.sleep(gather_s)
                events = list(_events(descriptor))
            if any(mask & _GONE for _, mask, _ in events):
                return
            yield {f"{watched[number]}/{name}" if name else LOST for number, _, name in events}
    finally:
        disk.post(opened.close)  # closing takes the kernel milliseconds, and the opening may still be under way


def _open(folders: Collection[str], opened: ExitStack) -> tuple[int, dict[int, str]]:
    import ctypes  # noqa: PLC0415  (after the first frame)

    def checked(result: int, path: str | None = None) -> int:
        if result < 0:
            code = ctypes.get_errno()
            raise OSError(code, _LIMITS.get(code) or os.strerror(code), path)
        return result

    libc = ctypes.CDLL(None, use_errno=True)
    descriptor = checked(libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC))
    opened.callback(os.close, descriptor)
    add = libc.inotify_add_watch
    return descriptor, {checked(add(descriptor, os.fsencode(path), _WANTED), path): path for path in folders}


async def _readable(descriptor: int, seconds: float | None) -> bool:
    loop, ready = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(descriptor, ready.set)
    try:
        return await until(ready, seconds)
    finally:
        loop.remove_reader(descriptor)


def _events(descriptor: int) -> Iterator[tuple[int, int, str]]:
    """Yield the watch, the kind and the file name of waiting events; the read touches no disk and never blocks."""
    with suppress(BlockingIOError):
        data, at = os.read(descriptor, _READ_BYTES), 0
        while at < len(data):
            number, mask, _, length = _EVENT.unpack_from(data, at)
            at += _EVENT.size + length
            yield number, mask, os.fsdecode(data[at - length : at].rstrip(b"\0"))
