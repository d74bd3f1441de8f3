"""The watch: a hint that something in the comm home changed. Without hints, the tick finds it within two seconds.

The folders are watched, not the files, because a file that is replaced is soon watched no more; and not what lies below
them, because a comm home holds project trees and litter. Lock temps and markers come and go with every write and say
nothing. A folder that was removed and made again is silent for ever, so the watch ends when one is another than before.
"""

from __future__ import annotations

import asyncio
import os
from contextlib import aclosing
from typing import TYPE_CHECKING

from sot_tui.comm import mounts
from sot_tui.engine import folder_changes

if TYPE_CHECKING:
    from collections.abc import Callable, Collection

    from sot_tui.comm.home import Home
    from sot_tui.engine.executors import Executor

STEP_MS = 25
"""Milliseconds between two looks of a watcher that cannot rest. A person waits for it up to twice."""
DEBOUNCE_MS = 50
"""Milliseconds after which a hint is given while changes go on."""
PAUSE_SECS = 0.05
"""Seconds after a hint before the next: the first change is shown at once, and a storm of them leaves room for keys.
After a lock that was taken there are none: what its holder writes is waited for."""
CHECK_SECS = 2.0
"""Seconds between two looks at whether the folders are still the same."""
IN_TURN = 64
"""Mailboxes that each look checks although no event has named them."""

_LOCAL_KINDS = mounts.FRESH_KINDS | {"overlay"}
_NAMES = frozenset({"registry.json", ".registry.lock"})
_ENDINGS = {"inbox": ".jsonl", "read": ".cursor"}


def says_something(home: Home, path: str) -> bool:
    """Tell whether a change of this path can change the fleet."""
    folder, name = os.path.split(path)
    if folder == home.path:
        return name in _NAMES
    return name.endswith(_ENDINGS.get(os.path.basename(folder), "/"))


class Mailboxes:
    """Which mailboxes a look has to check: all, unless the kernel is known to report every write (decision 0055)."""

    def __init__(self) -> None:
        self._reported = False
        self._unchanged: set[str] = set()
        self._turn = 0

    def start_over(self, *, reported: bool) -> None:
        """Have all checked at the next look; `reported` says whether events can be relied on from now on."""
        self._reported, self._unchanged = reported, set()

    def changed(self, paths: Collection[str]) -> None:
        """Take note of events."""
        self._unchanged -= {os.path.basename(path).rpartition(".")[0] for path in paths}

    def due(self, handles: Collection[str]) -> set[str]:
        """Return those of the handles that are to be checked now."""
        self._turn = self._turn + IN_TURN if self._turn + IN_TURN < len(handles) else 0
        everyone = set(handles)
        due = (everyone - self._unchanged).union(list(handles)[self._turn : self._turn + IN_TURN])
        self._unchanged = everyone if self._reported else set()
        return due


async def watch(
    home: Home, disk: Executor, changed: Callable[[], None], well: Callable[[], None], boxes: Mailboxes | None = None
) -> None:
    """Call `changed` after each change, until a folder is another one or the watcher ends; then it is started anew."""
    folders, boxes, begun = (home.path, home.inboxes, home.cursors), boxes or Mailboxes(), False
    were, local = await disk.run(lambda: (_which(folders), all(_is_local(home, folder) for folder in folders)))
    batches = folder_changes.batches(
        folders,
        lambda change, path: change is change.deleted if path in folders else says_something(home, path),
        secs=CHECK_SECS,
        step_ms=STEP_MS,
        most_ms=DEBOUNCE_MS,
    )
    try:
        async with aclosing(batches):
            async for paths in batches:
                if not begun:
                    begun = True
                    boxes.start_over(reported=local)
                if paths:
                    boxes.changed(paths)
                    changed()
                    if paths != {home.lock}:
                        await asyncio.sleep(PAUSE_SECS)
                if paths.intersection(folders) or await disk.run(lambda: _which(folders)) != were:
                    break
                well()
        await disk.run(lambda: _which(folders))  # a folder that is gone is a fault, and not just another one
    finally:
        boxes.start_over(reported=False)
        changed()


def _is_local(home: Home, folder: str) -> bool:
    mount = mounts.mount_under(home, folder)
    return mount is not None and mount.kind in _LOCAL_KINDS


def _which(folders: tuple[str, ...]) -> list[tuple[int, int]]:
    """Return which folders these are; raises FileNotFoundError when one is gone."""
    return [(found.st_dev, found.st_ino) for found in map(os.stat, folders)]
