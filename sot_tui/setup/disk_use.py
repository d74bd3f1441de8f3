"""Measures and frees the disk space that holds nothing of the user's: check folders, caches and old recordings.

It never touches a ref, a worktree or mail, and it leaves whatever a running check, merge or agent uses.
"""

import os
import stat
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from enum import Enum

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.records import Record
from sot_tui.fleet.reading.stored_terminals import StoredTerminals, read_stored_terminal_ids
from sot_tui.git import side_folders
from sot_tui.git.merges import locking
from sot_tui.git.working_copy.processes_inside import find_process_in_folder
from sot_tui.history import index, removed_agents

FREE_COMMAND = "sot-tui worktree-clean --caches"
_BLOCK_BYTES = 512
_UNITS = ("kB", "MB", "GB")


class StoredKind(Enum):
    CHECK_FOLDER = "check folders"
    CACHE = "caches"
    RECORDING = "recordings"


class StoredItem(Record):
    """A repository's check folder, a worktree's caches, the search index, or a terminal's recordings and notes."""

    kind: StoredKind
    paths: tuple[str, ...]
    owner: str
    """The shared git folder, the worktree, the index's file or the terminal's id."""
    size: int = 0
    is_idle: bool = False


def list_stored_items(environ: Mapping[str, str]) -> list[StoredItem]:
    """Return what we store, with its size and whether it could be freed now."""
    check_folders = side_folders.read_owners(side_folders.SCRATCH)
    items = [StoredItem(StoredKind.CHECK_FOLDER, (path,), common) for path, common in check_folders.items()]
    for path, worktree in side_folders.read_owners(side_folders.CACHES).items():
        # The folders that an agent's sandbox was given stay, since it may not create them again.
        contents = tuple(f"{folder}/{name}" for folder in _list_folders(path) for name in _list_names(folder))
        if contents:
            items.append(StoredItem(StoredKind.CACHE, contents, worktree))
    for folder in _list_folders(os.path.dirname(paths.row_folder(environ, "any"))):
        with suppress(OSError):
            if remains := removed_agents.list_remains(folder):
                items.append(StoredItem(StoredKind.RECORDING, tuple(remains), os.path.basename(folder)))
    search_index = index.index_path(environ)
    if index_files := tuple(filter(os.path.lexists, (search_index, f"{search_index}-journal"))):
        items.append(StoredItem(StoredKind.CACHE, index_files, search_index))
    terminals = read_stored_terminal_ids(Disk(), environ)
    measured = []
    for item in items:
        with _claim(item, terminals) as is_idle:
            pass  # no check should wait while its folder is measured
        measured.append(item.replace(size=_measure(item.paths), is_idle=is_idle))
    return measured


def free_items(environ: Mapping[str, str], items: Iterable[StoredItem]) -> Iterator[tuple[StoredItem, str | None]]:
    """Delete those of the items that are still idle. Yield each item, with the reason if it stays."""
    terminals = read_stored_terminal_ids(Disk(), environ)
    for item in items:
        try:
            with _claim(item, terminals) as is_idle:
                for path in item.paths if is_idle else ():
                    side_folders.delete_path(path)
        except OSError as error:
            yield item, error.strerror
        else:
            yield item, None if is_idle else "it is in use now"


def _list_names(folder: str) -> list[str]:
    with suppress(OSError):
        return os.listdir(folder)
    return []


def _list_folders(parent: str) -> list[str]:
    """List the folders in a folder. A link, which an agent may have made, is none."""
    children = (f"{parent}/{name}" for name in _list_names(parent))
    return [path for path in children if os.path.isdir(path) and not os.path.islink(path)]


@contextmanager
def _claim(item: StoredItem, terminals: StoredTerminals) -> Iterator[bool]:
    """Yield whether an item is idle. No check or merge starts in an idle check folder until the block ends."""
    if item.kind is StoredKind.RECORDING:
        yield terminals.is_complete and item.owner not in terminals.ids
    elif item.kind is StoredKind.CACHE:
        yield not find_process_in_folder(item.owner)
    else:
        with locking.try_lock_repository(item.owner) as is_locked:
            yield is_locked and not find_process_in_folder(item.paths[0])


def _measure(roots: Iterable[str]) -> int:
    """Return the bytes that these files and folders take. A file with several links counts once."""
    blocks = {}
    pending = list(roots)
    while pending:
        path = pending.pop()
        with suppress(OSError):  # a check may be deleting it
            status = os.lstat(path)
            blocks[status.st_dev, status.st_ino] = status.st_blocks
            if stat.S_ISDIR(status.st_mode):
                pending += [f"{path}/{name}" for name in _list_names(path)]
    return sum(blocks.values()) * _BLOCK_BYTES


def format_size(size: float) -> str:
    for unit in _UNITS:
        size /= 1000
        if size < 999.5 or unit == _UNITS[-1]:
            break
    return f"{size:.1f} {unit}" if unit != _UNITS[0] and size < 9.95 else f"{size:,.0f} {unit}"


def describe_sizes(items: Iterable[StoredItem]) -> str:
    """Return a text such as `check folders 321 MB, caches 0 kB, recordings 12 MB`."""
    sizes = dict.fromkeys(StoredKind, 0)
    for item in items:
        sizes[item.kind] += item.size
    return ", ".join(f"{kind.value} {format_size(size)}" for kind, size in sizes.items())
