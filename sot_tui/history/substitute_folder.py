"""A substitute working folder for resuming a conversation that began where sot-tui may not start agents.

That is any folder that contains the state root, as `~` does.
"""

from __future__ import annotations

import os

from sot_tui.base import paths
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sot_tui.agents.conversations import PastConversation


def path_for_conversation(conversation: PastConversation) -> str:
    """Return the substitute folder for a conversation: always the same one, but a new one for each fork."""
    name = conversation.id[-8:] + f"-fork-{os.urandom(2).hex()}" * conversation.fork  # Codex ids begin with a timestamp
    return f"{paths.home_folder(os.environ)}/conversations/{name}"


def create_folder(folder: str) -> str:
    """Create a folder and its parents. Return an error message, or "" on success."""
    try:
        os.makedirs(folder, exist_ok=True)
    except OSError as error:
        return f"Could not make {folder}: {error.strerror}"
    return ""
