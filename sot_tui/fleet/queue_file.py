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
    """One queued prompt."""

    id: str
    text: str
    queued_at: float = 0.0
    attempt: str = ""
    """Names a delivery that has begun. It is saved first, so that the next engine can find out how it ended."""
    skips_pause: bool = False
    """The user gave it to an idle agent while the queue was paused."""
    first_task: bool = False


class Queue(NamedTuple):
    """The prompts for one agent."""

    prompts: tuple[Prompt, ...] = ()
    name: str = ""
    """What the agent was called, for the drafts that outlive it."""
    owner: str = ""
    """Tells this agent from a later one under the same key; empty if that is not known."""
    acknowledged: str | None = None
    """The stopped turn that the user knows of, and that therefore pauses nothing. None before the first look."""
    hold: str = ""
    """A pause that lasts until the user ends it."""
    paused: str = ""
    """The reason that is shown, of a hold or of a stopped turn."""

    def shown(self, waiting: str = "", line: str = "", stuck: bool = False) -> PromptQueue:
        """Return it as the fleet holds it."""
        prompts = tuple(QueuedPrompt(one.id, one.text, one.queued_at, bool(one.attempt)) for one in self.prompts)
        return PromptQueue(prompts, self.paused, waiting, line if stuck or self.hold == UNDELIVERED else "")


class Stored(NamedTuple):
    """The whole file."""

    queues: Mapping[str, Queue]
    delivered: tuple[str, ...] = ()
    """The ids of the latest delivered prompts, so that a repeated command is recognised."""


def path(environ: Mapping[str, str]) -> str:
    """Return the file's path."""
    return f"{paths.own_state(environ)}/prompts.json"


def read(home: Home, environ: Mapping[str, str]) -> Stored:
    """Return the queues. Raises OSError, which includes `json_file.Damaged`."""
    try:
        return JsonFile(home.disk, path(environ), _FILE_BYTES).read(_parse)
    except FileNotFoundError:
        return Stored({})


def write(home: Home, environ: Mapping[str, str], stored: Stored) -> None:
    """Replace the file in one step; raises OSError."""
    queues = {
        key: {**queue._asdict(), "prompts": [prompt._asdict() for prompt in queue.prompts]}
        for key, queue in stored.queues.items()
    }
    JsonFile(home.disk, path(environ)).write({"queues": queues, "delivered": list(stored.delivered)})


def _parse(fields: dict[str, Any]) -> Stored:
    queues = {key: _queue(queue) for key, queue in fields["queues"].items()}
    return Stored({key: one for key, one in queues.items() if one.prompts}, tuple(map(str, fields["delivered"])))


def _queue(fields: dict[str, Any]) -> Queue:
    prompts = tuple(Prompt(**_known(prompt, Prompt("", ""))) for prompt in fields["prompts"])
    acknowledged = fields.get("acknowledged")
    queue = Queue(**_known({**fields, "prompts": prompts, "acknowledged": None}, Queue()))
    return queue._replace(acknowledged=None if acknowledged is None else str(acknowledged))


def _known(fields: dict[str, Any], example: Prompt | Queue) -> dict[str, Any]:
    """Return the fields that this version knows; raises TypeError if one has another type than in the example."""
    known = {name: fields[name] for name in example._fields if name in fields}
    for name, value in known.items():
        expected = type(getattr(example, name))
        if not isinstance(value, int | float if expected is float else expected):
            raise TypeError(name)
    return known
