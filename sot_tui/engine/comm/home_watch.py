"""Watches the comm home for file changes.

This only speeds things up: polling finds any change within two seconds. Folders are watched rather than files, because
a watch on a file is lost when the file is replaced. The watch is not recursive, because the folder can contain project
trees and stray files. The helper files used for locking change with every write, and are ignored. A folder that was
removed and recreated sends no more events, so the watch ends when that happens.
"""

import asyncio
import os
from collections.abc import Callable, Collection
from contextlib import aclosing

from sot_tui.comm import mounts
from sot_tui.engine import folder_changes
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.executors import SingleThreadExecutor

STEP_MS = 25
"""The polling step where inotify is unavailable. The user waits for up to two steps."""
DEBOUNCE_MS = 50
"""During continuous changes, a notification is sent after this many milliseconds."""
PAUSE_SECS = 0.05
"""The pause after each notification: the first change shows at once, and a burst leaves time to handle keys.

There is no pause when only the lock changed, because its holder's write is about to follow.
"""
CHECK_SECS = 2.0
"""How often to check that the folders have not been replaced."""
MAILBOXES_PER_SCAN = 64
"""How many mailboxes each scan checks in rotation, even without a file event for them."""

_LOCAL_KINDS = mounts.FRESH_READ_TYPES | {"overlay"}
_WATCHED_NAMES = frozenset({"registry.json", ".registry.lock"})
_WATCHED_SUFFIXES = {"inbox": ".jsonl", "read": ".cursor"}


def can_path_affect_dashboard(home: CommHome, path: str) -> bool:
    """Return whether a change to this path can affect the state that the dashboard shows."""
    folder, name = os.path.split(path)
    if folder == home.path:
        return name in _WATCHED_NAMES
    suffix = _WATCHED_SUFFIXES.get(os.path.basename(folder))
    return suffix is not None and name.endswith(suffix)


class MailboxChangeTracker:
    """Tracks which mailboxes may have changed since the last scan.

    Unless file events are reliable, every mailbox counts as possibly changed.
    """

    def __init__(self) -> None:
        self._events_reliable = False
        self._unchanged: set[str] = set()
        self._rotation_offset = 0

    def mark_all_mailboxes_changed(self, *, reliable: bool) -> None:
        """Make the next scan check all mailboxes. `reliable` says whether file events can be trusted from now on."""
        self._events_reliable = reliable
        self.check_all_next()

    def check_all_next(self) -> None:
        self._unchanged = set()

    def mark_mailboxes_changed(self, paths: Collection[str]) -> None:
        """Make the next scan check the mailboxes that these files belong to."""
        self._unchanged -= {os.path.basename(path).rpartition(".")[0] for path in paths}

    def take_mailboxes_to_check(self, handles: Collection[str]) -> set[str]:
        """Return the addresses whose mailboxes must be checked now, and mark them as checked."""
        self._rotation_offset += MAILBOXES_PER_SCAN
        if self._rotation_offset >= len(handles):
            self._rotation_offset = 0
        all_handles = set(handles)
        due = (all_handles - self._unchanged).union(
            list(handles)[self._rotation_offset : self._rotation_offset + MAILBOXES_PER_SCAN]
        )
        self._unchanged = all_handles if self._events_reliable else set()
        return due


async def watch_mail_folder(
    home: CommHome,
    disk: SingleThreadExecutor,
    changed: Callable[[], None],
    mark_healthy: Callable[[], None],
    mailboxes: MailboxChangeTracker | None = None,
) -> None:
    """Call `changed` after each file change in the comm home.

    Returns if a watched folder is replaced or the watcher ends. The caller should then start watching again.
    """
    folders = (home.path, home.inbox_folder, home.cursor_folder)
    mailboxes = mailboxes or MailboxChangeTracker()
    started = False
    folder_ids, local = await disk.run(
        lambda: (_read_folder_inodes(folders), all(_is_on_local_disk(home, folder) for folder in folders))
    )
    batches = folder_changes.watch_folders(
        folders,
        lambda change, path: change is change.deleted if path in folders else can_path_affect_dashboard(home, path),
        secs=CHECK_SECS,
        step_ms=STEP_MS,
        debounce_ms=DEBOUNCE_MS,
    )
    try:
        async with aclosing(batches):
            async for paths in batches:
                # The watch is certainly in place once it yields. Changes before that had no event.
                if not started:
                    started = True
                    mailboxes.mark_all_mailboxes_changed(reliable=local)
                if paths:
                    mailboxes.mark_mailboxes_changed(paths)
                    changed()
                    if paths != {home.registry_lock_path}:
                        await asyncio.sleep(PAUSE_SECS)
                if paths.intersection(folders) or await disk.run(lambda: _read_folder_inodes(folders)) != folder_ids:
                    break
                mark_healthy()
        # This raises if a folder is gone, which is an error, unlike a replaced one.
        await disk.run(_read_folder_inodes, folders)
    finally:
        mailboxes.mark_all_mailboxes_changed(reliable=False)
        changed()


def _is_on_local_disk(home: CommHome, folder: str) -> bool:
    mount = mounts.find_mount_for_path_cached(home, folder)
    return mount is not None and mount.fs_type in _LOCAL_KINDS


def _read_folder_inodes(folders: tuple[str, ...]) -> list[tuple[int, int]]:
    """Return the device and inode of each folder. Raises FileNotFoundError if one is gone."""
    return [(file_stat.st_dev, file_stat.st_ino) for file_stat in map(os.stat, folders)]
