"""The entries of the agent registry, and whether it could be read."""

from enum import Enum

from msgspec import field

from sot_tui.base.records import Record
from sot_tui.fleet.values.states import State


class RegistryEntry(Record):
    """The displayed fields of one registry entry, which is one part of an `AgentView`. All strings are untrusted."""

    handle: str
    host: str = ""
    """The declared host name of the agent's machine; may be empty."""
    workspace_id: str = ""
    """The id of the agent's row; empty outside a row."""
    repo: str = ""
    root: str = ""
    expertise: tuple[str, ...] = ()
    """The topics that the agent offers to answer questions about."""
    status: str = ""
    """The lifecycle status, `idle` or `spawning`."""
    state: State | None = None
    """The recorded work state, or else the one derived from the facts; None if the entry has neither."""
    summary: str = ""
    fact: str = ""
    """The fact that determined the state: `dialog`, `question`, `floor`, `waiting`, `done`, or empty."""
    turn_started_by: str = field(default="", name="by")
    """Who started the running turn, `user` or `machine`; empty when none runs."""
    is_done: bool = field(default=False, name="done")
    """Whether the `is_done` fact is set, regardless of the state."""
    joined: str = ""
    last_seen: str = ""
    status_at: str = ""
    is_malformed: bool = field(default=False, name="malformed")
    """The registry's value for this handle is not a JSON object."""
    question: str | None = None
    """`question` and `waiting` are facts that outlast a turn, regardless of the state; None if unset."""
    waiting: str | None = None
    note: str = ""


class RegistryReadStatus(Enum):
    """The outcome of the last attempt to read the registry."""

    NOT_YET = "not_yet"
    PRESENT = "present"
    UNREADABLE = "unreadable"


class RegistryReadResult(Record):
    """Whether the registry could be read, and its protocol version."""

    status: RegistryReadStatus = field(default=RegistryReadStatus.NOT_YET, name="reading")
    read_at: float | None = None
    """The time of the last successful read, from which the fleet's agents date."""
    missing: bool = False
    error: str = field(default="", name="why")
    """The read error; empty while reads succeed."""
    version: object = None
    """The registry's `protocol_version`, or None if it has none."""
    no_home: bool = False
    """The comm home does not exist."""
