"""Provides a substitute working folder for resuming a conversation whose own folder cannot be used.

For example, agents may not start in `~`, or in any other folder that contains sot-tui's state folder.
"""

import os
from collections.abc import Mapping

from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
lazy from sot_tui.agents.conversations import PastConversation


def _get_substitute_folders_parent(environ: Mapping[str, str]) -> str:
    return f"{paths.home_folder(environ)}/conversations"


def make_substitute_folder_path(environ: Mapping[str, str], conversation: PastConversation) -> str:
    """Return the folder in which to resume a conversation whose own working folder cannot be used.

    The path is the same on each resume, but new for each fork.
    """
    name = conversation.id[-8:]  # Codex ids begin with a timestamp
    if conversation.fork:
        name += f"-fork-{os.urandom(2).hex()}"
    return f"{_get_substitute_folders_parent(environ)}/{name}"


def create_substitute_folder(environ: Mapping[str, str], folder: str) -> None:
    """Create the substitute working folder for resuming a conversation. Raises RefusedError on failure.

    `folder` must be a path that `make_substitute_folder_path` returned; any other is refused.
    """
    parent, _, name = folder.rpartition("/")
    if parent != _get_substitute_folders_parent(environ) or not name.strip(".") or not name.isprintable():
        raise RefusedError(f"{folder} is not a folder for a conversation")
    try:
        os.makedirs(folder, exist_ok=True)
    except OSError as error:
        raise RefusedError(f"Could not make {folder}: {error.strerror}") from error
