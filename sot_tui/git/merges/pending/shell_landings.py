"""Tells engines which work `sot-tui merge` is landing: one file in `tui/landings/` for each running command.

A file counts only while its command holds a lock on it. So the notice outlasts a restart of the engine, needs no
engine, and ends with the command, even if that is killed.
"""

import fcntl
import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress

from sot_tui.base import paths

_SUFFIX = ".folders"


@contextmanager
def announce_landing(environ: Mapping[str, str], work_folders: Iterable[str]) -> Iterator[None]:
    """Mark the work in these folders as landing until the block ends. Raises OSError."""
    os.makedirs(paths.tui_state_folder(environ), mode=0o700, exist_ok=True)
    os.makedirs(_get_folder(environ), mode=0o700, exist_ok=True)
    for left_over in _list_files(environ):
        if not _read_if_locked(left_over):
            _remove(left_over)
    draft = f"{_get_folder(environ)}/{os.urandom(8).hex()}"
    try:
        with open(draft, "xb") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            file.write(b"\0".join(map(os.fsencode, work_folders)))
            file.flush()
            os.rename(draft, draft + _SUFFIX)  # only now, or another command could take it for left over
            yield
    finally:
        _remove(draft)
        _remove(draft + _SUFFIX)


def read_landing_folders(environ: Mapping[str, str]) -> tuple[str, ...]:
    """Return the work folders of all running commands. Raises OSError."""
    return tuple(sorted({folder for path in _list_files(environ) for folder in _read_if_locked(path)}))


def _get_folder(environ: Mapping[str, str]) -> str:
    return f"{paths.tui_state_folder(environ)}/landings"


def _list_files(environ: Mapping[str, str]) -> list[str]:
    folder = _get_folder(environ)
    try:
        return [f"{folder}/{name}" for name in os.listdir(folder) if name.endswith(_SUFFIX)]
    except FileNotFoundError, NotADirectoryError:
        return []


def _read_if_locked(path: str) -> list[str]:
    with suppress(FileNotFoundError), open(path, "rb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)  # shared, so that no reader takes another for a command
        except BlockingIOError:
            return [os.fsdecode(folder) for folder in file.read().split(b"\0") if folder]
    return []


def _remove(path: str) -> None:
    with suppress(OSError):
        os.unlink(path)
