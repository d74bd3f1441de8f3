"""A folder for a conversation that began where no row can be: in one that holds the state root, as `~` does."""

from __future__ import annotations

import os

from sot_tui.base import paths
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sot_tui.agents.conversations import Past


def path_for(past: Past) -> str:
    """Return the same folder each time for a conversation, and a new one for each fork."""
    name = past.id[-8:] + f"-fork-{os.urandom(2).hex()}" * past.fork  # Codex' ids begin with the time
    return f"{paths.home_folder(os.environ)}/conversations/{name}"


def make(folder: str) -> str:
    """Return why the folder could not be made; empty once it is there."""
    try:
        os.makedirs(folder, exist_ok=True)
    except OSError as error:
        return f"Could not make {folder}: {error.strerror}"
    return ""
