"""Changes in folders, from `watchfiles`, without waking while there are none (decision 0055).

Its thread sleeps a step, asks whether it is to stop, and looks for changes, over and over. On Linux that question is
answered only once the kernel has an event in one of the folders, so the thread rests and the step can be short.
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
"""Milliseconds without a further change after which the changes are told, where the thread can rest."""
_AWAKE_STEPS = 5
"""Steps without a rest after an event; then rests grow. `watchfiles` hears of it in a thread that may be late."""
_GROWTHS = 10
"""How often a rest grows fourfold at most; that is longer than any watch asks for."""
_WRITES = 0xFC6
"""inotify(7): a file is modified, moved, made or deleted, or its attributes change; the folder itself goes."""


class _Stop:
    """The `stop_event` of a watch. `is_set` waits for an event in the folders, for `set`, or for so many seconds."""

    def __init__(self, folders: Collection[str], secs: float) -> None:
        self._secs, self._is_set, self._awake = secs, False, -_GROWTHS
        self._waiting, self._poll = threading.Lock(), select.poll()
        self._told, self._tell = os.pipe()
        self.events = _inotify(folders)
        for descriptor in () if self.events is None else (self.events, self._told):
            self._poll.register(descriptor, select.POLLIN)

    def set(self) -> None:
        if not self._is_set:
            self._is_set = True
            os.write(self._tell, b".")
            with self._waiting:
                for descriptor in (self._tell, self._told, self.events):
                    if descriptor is not None:
                        os.close(descriptor)

    def is_set(self) -> bool:
        with self._waiting:
            if self.events is not None and not self._is_set:
                self._awake -= 1
                rest_ms = min(self._secs * 1000, STEP_MS * 4 ** min(1 - self._awake, _GROWTHS))
                if self._poll.poll(0 if self._awake > 0 else rest_ms):
                    self._awake = _AWAKE_STEPS
                    with suppress(BlockingIOError):
                        os.read(self.events, 1 << 16)
        return self._is_set


def _inotify(folders: Collection[str]) -> int | None:
    """Return a descriptor that becomes readable when one of the folders changes; None where there is none to be had."""
    if os.environ.get("WATCHFILES_FORCE_POLLING") or "microsoft" in os.uname().release.lower():
        return None  # `watchfiles` polls there, and would find the change when its thread rests again
    with suppress(AttributeError, OSError):
        libc = ctypes.CDLL(None)
        descriptor: int = libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        if descriptor >= 0:
            if all(libc.inotify_add_watch(descriptor, os.fsencode(folder), _WRITES) >= 0 for folder in folders):
                return descriptor
            os.close(descriptor)
    return None


async def batches(
    folders: Collection[str], counts: Callable[[Change, str], bool] | None, *, secs: float, step_ms: int, most_ms: int
) -> AsyncGenerator[set[str]]:
    """Yield the paths that have changed and count, after at most `most_ms` of changes; none after `secs` without any.

    `step_ms` is the step where the thread cannot rest.
    """
    from watchfiles import awatch  # noqa: PLC0415  (the list need not wait for it)

    stop = _Stop(folders, secs)
    changes = awatch(
        *folders,
        watch_filter=counts,
        step=step_ms if stop.events is None else STEP_MS,
        debounce=most_ms,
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
