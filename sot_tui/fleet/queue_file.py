"""The prompt queues on disk: `tui/prompts.json`. The engine writes it; commands only read it."""

from __future__ import annotations

from sot_tui.base import paths
from sot_tui.base.json_file import JsonFile
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.fleet.values import PromptQueue, QueuedPrompt

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from sot_tui.comm.home import Home

BY_USER, AGENT_ENDED, UNDELIVERED = "user", "ended", "undelivered"
"""The values of `Queue.hold`."""

_FILE_BYTES = 1 << 25


class Prompt(NamedTuple):
    id: str
    text: str
    queued_at: float = 0.0
    attempt: str = ""
    """The id of a delivery in progress. It is saved before sending, so a restarted engine can check the outcome."""
    skips_pause: bool = False
    """The user sent this prompt to an idle agent while the queue was paused."""
    first_task: bool = False


class Queue(NamedTuple):
    """One agent's prompt queue, as stored on disk."""

    prompts: tuple[Prompt, ...] = ()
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

    def shown(self, waiting: str = "", line: str = "", stuck: bool = False) -> PromptQueue:
        """Convert to the `PromptQueue` that is published in the fleet."""
        prompts = tuple(
            QueuedPrompt(prompt.id, prompt.text, prompt.queued_at, bool(prompt.attempt)) for prompt in self.prompts
        )
        return PromptQueue(prompts, self.paused, waiting, line if stuck or self.hold == UNDELIVERED else "")


class Stored(NamedTuple):
    """The contents of `tui/prompts.json`."""

    queues: Mapping[str, Queue]
    delivered: tuple[str, ...] = ()
    """The ids of the latest delivered prompts, so that a repeated command is recognised."""


def path(environ: Mapping[str, str]) -> str:
    return f"{paths.own_state(environ)}/prompts.json"


def read(home: Home, environ: Mapping[str, str]) -> Stored:
    """Read the prompt queues from disk. Raises OSError, which includes `json_file.Damaged`."""
    try:
        return JsonFile(home.disk, path(environ), _FILE_BYTES).read(_parse)
    except FileNotFoundError:
        return Stored({})


def write(home: Home, environ: Mapping[str, str], stored: Stored) -> None:
    """Write the prompt queues to disk atomically. Raises OSError."""
    queues = {
        key: {**queue._asdict(), "prompts": [prompt._asdict() for prompt in queue.prompts]}
        for key, queue in stored.queues.items()
    }
    JsonFile(home.disk, path(environ)).write({"queues": queues, "delivered": list(stored.delivered)})


def _parse(fields: dict[str, Any]) -> Stored:
    queues = {key: _queue(queue) for key, queue in fields["queues"].items()}
    return Stored({key: queue for key, queue in queues.items() if queue.prompts}, tuple(map(str, fields["delivered"])))


def _queue(fields: dict[str, Any]) -> Queue:
    prompts = tuple(Prompt(**_known(prompt, Prompt("", ""))) for prompt in fields["prompts"])
    acknowledged = fields.get("acknowledged")
    queue = Queue(**_known({**fields, "prompts": prompts, "acknowledged": None}, Queue()))
    return queue._replace(acknowledged=None if acknowledged is None else str(acknowledged))


def _known(fields: dict[str, Any], example: Prompt | Queue) -> dict[str, Any]:
    """Drop unknown fields. Raises TypeError if a field's type differs from its type in `example`."""
    known = {name: fields[name] for name in example._fields if name in fields}
    for name, value in known.items():
        expected = type(getattr(example, name))
        if not isinstance(value, int | float if expected is float else expected):
            raise TypeError(name)
    return known
