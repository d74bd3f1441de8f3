"""Deletes what a removed agent's terminal has left in its folder: recordings, screens, notes and briefings.

The names and arguments of its conversations stay. They hold nothing that was said, and a conversation that is resumed
later needs them to get its sandbox back.
"""

import os
from collections.abc import Mapping

from sot_tui.agents import conversations
from sot_tui.agents.prompts.attachments import AttachmentStore
from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.git import side_folders

HAND_OVER_FOLDER = "hand-over"
_KEPT_FILES = ("supervisor.lock", "sandboxed")


def list_remains(row_folder: str) -> list[str]:
    """Return the paths to delete once the terminal is removed. Raises OSError."""
    remains = []
    for name in _list_names(row_folder):
        path = f"{row_folder}/{name}"
        if name == HAND_OVER_FOLDER:  # the folder stays, since a successor's arguments name it
            remains += [f"{path}/{note}" for note in _list_names(path)]
        elif name not in _KEPT_FILES and not name.startswith(conversations.FILE):
            remains.append(path)
    return remains


def delete_remains(environ: Mapping[str, str], row: str) -> None:
    """Call this only once the terminal is removed and its agent has exited. Raises OSError."""
    for path in list_remains(paths.row_folder(environ, row)):
        side_folders.delete_path(path)
    AttachmentStore(Disk(), environ).release(row)


def _list_names(folder: str) -> list[str]:
    return os.listdir(folder) if os.path.isdir(folder) and not os.path.islink(folder) else []
