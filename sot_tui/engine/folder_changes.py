"""Watches folders with `watchfiles`, without waking the CPU while nothing changes (docs/internals/engine.md).

The `watchfiles` thread loops: it sleeps one step, calls `stop_event.is_set()`, and checks for changes. On Linux, our
`is_set` blocks until the kernel reports an event in one of the folders, so the thread stays idle and the step can be
short. Without inotify, as on macOS, `is_set` lengthens the step once the folders have been quiet for a while.
"""

import asyncio
import ctypes
import os
import select
import sys
import threading
import time
from collections.abc import AsyncGenerator, Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

lazy from watchfiles import Change, watch

from sot_tui.base import real_paths

REPORTS_OPEN_FILES = sys.platform == "linux"
"""Whether a write is reported while the file is still open. FSEvents on macOS waits until it is closed."""
STEP_MS = 10
"""Changes are reported after this many quiet milliseconds, where the thread can block on inotify."""
QUIET_STEP_MS = 250
"""The step without inotify while nothing changes. The first change after that is reported within two steps."""
QUIET_AFTER_SECS = 5.0
"""How long after the last change the longer step begins."""
_AWAKE_STEPS = 5
"""Steps without blocking after an event, since `watchfiles` learns of it in another thread that may lag."""
_MAX_BACKOFF_STEPS = 10
"""How many times the blocking timeout can quadruple; the result is longer than any watcher's timeout."""
_INOTIFY_MASK = 0xFC6
"""The inotify(7) mask: a file is modified, moved, created or deleted, its attributes change, or the folder goes."""


class _BlockingStopEvent:
    """A `stop_event` for `watchfiles` that keeps the watcher thread asleep while nothing changes.

    Its `is_set` method blocks until a folder changes, `set` is called, or a timeout expires.
    """

    def __init__(self, folders: Collection[str], secs: float, step_ms: int = STEP_MS) -> None:
        self._quiet_wait_ms = max(0, QUIET_STEP_MS - step_ms)
        self.last_change = time.monotonic()
        self._secs = secs
        self._is_set = False
        self._awake = -_MAX_BACKOFF_STEPS
        """Above 0, the steps left without blocking. From 0 down, it counts the quiet steps since then."""
        self._waiting = threading.Lock()
        self._poll = select.poll()
        self._stop_reader, self._stop_writer = os.pipe()
        self.events = _open_inotify(folders)
        """The inotify descriptor; None if inotify is unavailable."""
        if self.events is not None:
            self._poll.register(self.events, select.POLLIN)
        self._poll.register(self._stop_reader, select.POLLIN)

    def set(self) -> None:
        if not self._is_set:
            self._is_set = True
            # The byte wakes a blocked `is_set`, and the lock keeps the descriptors open until that has returned.
            os.write(self._stop_writer, b".")
            with self._waiting:
                for descriptor in (self._stop_writer, self._stop_reader, self.events):
                    if descriptor is not None:
                        os.close(descriptor)

    def is_set(self) -> bool:
        """Return whether the watcher must stop. If nothing is happening, first block in the watcher's thread."""
        with self._waiting:
            if self.events is not None and not self._is_set:
                self._awake -= 1
                # Each quiet step blocks four times as long as the one before.
                block_ms = min(self._secs * 1000, STEP_MS * 4 ** min(1 - self._awake, _MAX_BACKOFF_STEPS))
                if self._poll.poll(0 if self._awake > 0 else block_ms):
                    self._awake = _AWAKE_STEPS
                    # The events only wake this thread, so they are read and discarded.
                    with suppress(BlockingIOError):
                        os.read(self.events, 1 << 16)
            elif not self._is_set and time.monotonic() - self.last_change >= QUIET_AFTER_SECS:
                self._poll.poll(self._quiet_wait_ms)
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
    unavailable. Paths are spelled as in `folders`, although macOS reports real ones (`/private/var` for `/var`).
    """
    spellings: dict[str, list[str]] = {}
    for folder in folders:
        spellings.setdefault(real_paths.realpath_with_on_disk_case(folder), []).append(folder)

    def list_path_aliases(path: str) -> list[str]:
        parent, name = os.path.split(path)
        aliases = [*spellings.get(path, ()), *(f"{folder}/{name}" for folder in spellings.get(parent, ()))]
        return aliases or [path]

    def passes_watch_filter(change: Change, path: str) -> bool:
        return watch_filter is None or any(watch_filter(change, spelled) for spelled in list_path_aliases(path))

    stop = _BlockingStopEvent(folders, secs, step_ms)
    changes = watch(
        *spellings,
        watch_filter=passes_watch_filter,
        step=step_ms if stop.events is None else STEP_MS,
        debounce=debounce_ms,
        stop_event=stop,
        rust_timeout=int(secs * 1000),
        yield_on_timeout=True,
        recursive=False,
    )
    # `watchfiles.awatch` is not used: since anyio 4.17, cancelling it waits for the thread, which is blocked on `stop`.
    # This thread is not a daemon, because one that is still in native code can crash the interpreter's exit.
    thread = ThreadPoolExecutor(max_workers=1, thread_name_prefix="sot-watch")
    try:
        while True:
            batch = await asyncio.wrap_future(thread.submit(next, changes, None))
            if batch is None:
                return
            if batch:
                stop.last_change = time.monotonic()
            yield {spelled for _, path in batch for spelled in list_path_aliases(path)}
    finally:
        stop.set()
        thread.submit(changes.close)  # it runs after a pending `next` has seen `stop`
        thread.shutdown(wait=False)
