"""The id of a repository or a worktree, in the file `sot-tui-id` of its git folder.

Unlike a path or a file's time, it stays the same through a move, a backup and a restore. A copy has the same id, and an
agent can write it, so an id alone must never allow anything.
"""

import os
import re
from contextlib import suppress

from sot_tui.base.disk import Disk

_FILE = "sot-tui-id"
_MAX_FILE_BYTES = 64


def make_id() -> str:
    return os.urandom(8).hex()


def read_folder_id(git_folder: str) -> str | None:
    with suppress(OSError):
        data = Disk().read_with_size_limit(f"{git_folder}/{_FILE}", _MAX_FILE_BYTES).strip()
        if re.fullmatch(rb"[0-9a-f]{16}", data):
            return data.decode()
    return None


def write_folder_id(git_folder: str, folder_id: str) -> None:
    """Raises OSError."""
    Disk().write_atomically(f"{git_folder}/{_FILE}", f"{folder_id}\n".encode())


def ensure_folder_id(git_folder: str) -> str:
    """Return a git folder's id, and give it one if it has none. Raises OSError."""
    folder_id = read_folder_id(git_folder)
    if folder_id is None:
        folder_id = make_id()
        write_folder_id(git_folder, folder_id)
    return folder_id
