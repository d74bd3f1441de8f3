"""Watches folders with `watchfiles`, without waking the CPU while nothing changes (decision 0055).

The `watchfiles` thread loops: it sleeps one step, calls `stop_event.is_set()`, and checks for changes. On Linux, our
`is_set` blocks until the kernel reports an event in one of the folders, so the thread stays idle and the step can be
short.
"""

from __future__ import annotations

import ctypes
import os
import select
import threading
from contextlib import aclosing, suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Callable, Collection

    from watchfiles import Change

STEP_MS = 10
"""Changes are reported after this many quiet milliseconds, where the thread can block on inotify."""
_AWAKE_STEPS = 5
"""Steps without blocking after an event, since `watchfiles` learns of it in another thread that may lag."""
_MAX_BACKOFF_STEPS = 10
"""How many times the blocking timeout can quadruple; the result is longer than any watcher's timeout."""
_INOTIFY_MASK = 0xFC6
"""The inotify(7) mask: a file is modified, moved, created or deleted, its attributes change, or the folder goes."""


class _BlockingStopEvent:
    """A `stop_event` for `watchfiles` whose `is_set` blocks until a folder changes, `set` is called, or a timeout."""

    def __init__(self, folders: Collection[str], secs: float) -> None:
        self._secs, self._is_set, self._awake = secs, False, -_MAX_BACKOFF_STEPS
        self._waiting, self._poll = threading.Lock(), select.poll()
        self._stop_reader, self._stop_writer = os.pipe()
        self.events = _open_inotify(folders)
        for descriptor in () if self.events is None else (self.events, self._stop_reader):
            self._poll.register(descriptor, select.POLLIN)

    def set(self) -> None:
        if not self._is_set:
            self._is_set = True
            os.write(self._stop_writer, b".")
            with self._waiting:
                for descriptor in (self._stop_writer, self._stop_reader, self.events):
                    if descriptor is not None:
                        os.close(descriptor)

    def is_set(self) -> bool:
        with self._waiting:
            if self.events is not None and not self._is_set:
                self._awake -= 1
                block_ms = min(self._secs * 1000, STEP_MS * 4 ** min(1 - self._awake, _MAX_BACKOFF_STEPS))
                if self._poll.poll(0 if self._awake > 0 else block_ms):
                    self._awake = _AWAKE_STEPS
                    with suppress(BlockingIOError):
                        os.read(self.events, 1 << 16)
        return self._is_set


def _open_inotify(folders: Collection[str]) -> int | None:
    """Return an inotify descriptor that becomes readable when one of the folders changes, or None if unavailable."""
    if os.environ.get("WATCHFILES_FORCE_POLLING") or "microsoft" in os.uname().release.lower():
        return None  # `watchfiles` polls there, and would find the change only after its thread has blocked again
    with suppress(AttributeError, OSError):
        libc = ctypes.CDLL(None)
        descriptor: int = libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        if descriptor >= 0:
            if all(libc.inotify_add_watch(descriptor, os.fsencode(folder), _INOTIFY_MASK) >= 0 for folder in folders):
                return descriptor
            os.close(descriptor)
    return None


async def watch_folders(
    folders: Collection[str],
    watch_filter: Callable[[Change, str], bool] | None,
    *,
    secs: float,
    step_ms: int,
    debounce_ms: int,
) -> AsyncGenerator[set[str]]:
    """Yield sets of changed paths that pass `watch_filter`, or an empty set after `secs` without a change.

    Continuous changes are batched for at most `debounce_ms`. `step_ms` is the polling step where inotify is
    unavailable.
    """
    from watchfiles import awatch  # noqa: PLC0415  (not needed to draw the first list)

    stop = _BlockingStopEvent(folders, secs)
    changes = awatch(
        *folders,
        watch_filter=watch_filter,
        step=step_ms if stop.events is None else STEP_MS,
        debounce=debounce_ms,
        stop_event=stop,
        rust_timeout=int(secs * 1000),
        yield_on_timeout=True,
        recursive=False,
    )
    try:
        async with aclosing(changes):
            async for batch in changes:
                yield {path for _, path in batch}
    finally:
        stop.set()
