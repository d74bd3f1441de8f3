"""The prompt queues on disk: `tui/prompts.json`. The engine writes it; commands only read it."""

from __future__ import annotations

from sot_tui.base import paths
from sot_tui.base.json_file import JsonFile
from sot_tui.base.json_values import decode_stored, encode_value
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.fleet.values import PromptQueue, QueuedPrompt

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from sot_tui.comm.home import CommHome

BY_USER, AGENT_ENDED, UNDELIVERED = "user", "ended", "undelivered"
"""The values of `StoredPromptQueue.hold`."""

_FILE_BYTES = 1 << 25


class StoredPrompt(NamedTuple):
    id: str
    text: str
    queued_at: float = 0.0
    attempt: str = ""
    """The id of a delivery in progress. It is saved before sending, so a restarted engine can check the outcome."""
    skips_pause: bool = False
    """The user sent this prompt to an idle agent while the queue was paused."""
    first_task: bool = False


class StoredPromptQueue(NamedTuple):
    """One agent's prompt queue, as stored on disk."""

    prompts: tuple[StoredPrompt, ...] = ()
    name: str = ""
    """The agent's display name, used to label drafts that remain after it ends."""
    owner: str = ""
    """Distinguishes this agent from a later one with the same key; empty if unknown."""
    acknowledged: str | None = None
    """The stopped turn that the user has acknowledged, which no longer pauses the queue. None before the first poll."""
    hold: str = ""
    """The cause of a pause that only the user can end."""
    paused: str = ""
    """The displayed reason for the pause, whether it comes from `hold` or from a stopped turn."""

    def to_prompt_queue(self, waiting: str = "", line: str = "", stuck: bool = False) -> PromptQueue:
        """Convert to a `PromptQueue`, the read-only form that the dashboard shows."""
        prompts = tuple(
            QueuedPrompt(prompt.id, prompt.text, prompt.queued_at, bool(prompt.attempt)) for prompt in self.prompts
        )
        return PromptQueue(prompts, self.paused, waiting, line if stuck or self.hold == UNDELIVERED else "")


class QueueFileContents(NamedTuple):
    """The contents of `tui/prompts.json`."""

    queues: Mapping[str, StoredPromptQueue]
    delivered: tuple[str, ...] = ()
    """The ids of the latest delivered prompts, so that a repeated command is recognised."""


def queue_file_path(environ: Mapping[str, str]) -> str:
    return f"{paths.tui_state_folder(environ)}/prompts.json"


def read_queue_file(home: CommHome, environ: Mapping[str, str]) -> QueueFileContents:
    """Read the prompt queues from disk. Raises OSError, which includes `json_file.DamagedFileError`."""
    try:
        return JsonFile(home.disk, queue_file_path(environ), _FILE_BYTES).read(_parse_queue_file)
    except FileNotFoundError:
        return QueueFileContents({})


def write_queue_file(home: CommHome, environ: Mapping[str, str], stored: QueueFileContents) -> None:
    """Write the prompt queues to disk atomically. Raises OSError."""
    JsonFile(home.disk, queue_file_path(environ)).write(encode_value(stored))


def _parse_queue_file(fields: dict[str, Any]) -> QueueFileContents:
    queues = {}
    for key, stored in fields["queues"].items():
        queue = decode_stored(StoredPromptQueue, stored)
        if stored["prompts"]:  # a queue without this key is damaged, not empty
            queues[key] = queue
    return QueueFileContents(queues, tuple(map(str, fields["delivered"])))
