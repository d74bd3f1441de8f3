"""Value types for a terminal: one agent running in one project folder (docs/reference/socket.md).

A terminal's configuration is saved in a file. Its lifecycle state is only observed, and not saved. This module does no
I/O.
"""

import re
from collections.abc import Container
from enum import Enum

from sot_tui.base.records import Record
lazy from sot_tui.agents.conversations import PastConversation
lazy from sot_tui.agents.sessions.session import Session


class TerminalPhase(Enum):
    """The lifecycle state of a terminal. The values are those of the socket protocol."""

    STOPPED = "stopped"
    """Never started, or not polled yet."""
    STARTING = "starting"
    READY = "ready"
    """The agent is running. Only in this phase may it be woken."""
    ENDING = "ending"
    ENDED = "ended_no_respawn"
    """The agent has exited or was stopped, and is not restarted automatically."""
    TERMINAL = "terminal"
    """The capsule crashed too often or could not be started."""
    UNREACHABLE = "unreachable"
    """The capsule does not respond."""
    FOREIGN = "foreign"
    """The run was started by another implementation, and is left alone."""


RUNNING_PHASES = frozenset({TerminalPhase.STARTING, TerminalPhase.READY})
"""The phases in which the daemon keeps a row's handle live (LIV-04)."""
FINAL_PHASES = frozenset({TerminalPhase.TERMINAL, TerminalPhase.ENDED})
"""The phases in which a row holds no handle (docs/reference/socket.md)."""
STARTUP_CONCURRENCY = 4
"""The number of rows adopted or resumed concurrently at daemon startup (docs/reference/socket.md)."""


class Row(Record):
    """An agent terminal: one agent or shell in one project folder, with its saved settings and last known state."""

    id: str
    slug: str
    label: str
    root: str
    """The absolute path of the project folder."""
    created: int
    """Seconds since the epoch."""
    agent: str = "none"
    """The key of the agent's definition in the catalog."""
    agent_name: str = ""
    """The handle assigned at creation; empty if none."""
    agent_handle: str = ""
    """The handle that the row's session has declared; empty if none."""
    task: str = ""
    title: str = ""
    """The title that its task had in the user's list."""
    account: str = ""
    command: tuple[str, ...] = ()
    """For a row without an agent, the command to run instead of a shell."""
    arguments: tuple[str, ...] = ()
    """Extra arguments for the agent, as given for the first start."""
    program: str = ""
    """The agent's program as the user typed it; empty to use the catalog's."""
    phase: TerminalPhase = TerminalPhase.STOPPED
    activation_error: str = ""
    """Why the last start failed."""
    is_held: bool = False
    """The last start was not made, because the agent would not have got its environment back. Not saved."""
    run: str = ""
    """The id of the current run; empty if the row has never run."""
    ended: str = ""
    """A description of how the last run ended; empty while it runs."""
    ended_at: float = 0.0
    crashed: bool = False
    """Whether the last run failed without having been asked to stop."""
    folder: str = ""
    """The agent's working directory if that is below the root, such as a package in a monorepo."""
    beside: str = ""
    """For a side shell, the id of its agent's row, or the folder of a session that has no row."""
    is_shared: bool = False
    """Whether the user has let it share its folder. It stays set when the others have gone, as their files stay."""
    past: PastConversation | None = None
    """The conversation to resume at the next start. Not saved."""
    notes: tuple[str, ...] = ()
    """What the last start could not take from the user's shell. Not saved."""
    last_session: Session | None = None
    """See `RowSnapshot.last_session`. It is saved with the run."""
    task_argument: str | None = None
    """The task to pass on the command line of one start. Not saved."""
    loads_conversation: bool = False
    """This run has resumed an agent that `loads_conversation_late`. Not saved."""

    @property
    def cwd(self) -> str:
        return self.folder or self.root

    @property
    def started_at(self) -> float:
        """The time at which the agent was last started, decoded from its run id; 0 if the id holds no time."""
        # A run id is a version 7 UUID, whose first twelve digits are the Unix time in milliseconds.
        match = re.match(r"([0-9a-f]{8})-([0-9a-f]{4})-7", self.run)
        return int(match[1] + match[2], 16) / 1000 if match else 0.0

    def is_unneeded_companion_shell(self, ids: Container[str]) -> bool:
        """Return whether this is a shell that was opened next to an agent and is no longer needed.

        That is the case if the shell has stopped or the agent's terminal is gone. `ids` are the existing terminals'
        ids.
        """
        # `beside` is either a terminal's id or a folder.
        is_orphan = not self.beside.startswith("/") and self.beside not in ids
        has_stopped = self.phase in FINAL_PHASES or self.phase is TerminalPhase.STOPPED
        return bool(self.beside) and (is_orphan or has_stopped)

    @property
    def legacy_session_name(self) -> str:
        """The name that older clients of the daemon's socket show for this terminal (docs/reference/socket.md)."""
        return f"sot-be-{self.slug}"


def generate_run_id(now: float, random: bytes) -> str:
    """Return a new id for one start of an agent: a version 7 UUID, which sorts by time (RFC 9562).

    `random` must be ten bytes.
    """
    number = int.from_bytes(int(now * 1000).to_bytes(6, "big") + random[:10], "big")
    # Set the version and variant bits.
    number = (number & ~(0xF << 76)) | (0x7 << 76)
    number = (number & ~(0x3 << 62)) | (0x2 << 62)
    text = f"{number:032x}"
    return "-".join((text[:8], text[8:12], text[12:16], text[16:20], text[20:]))


class TerminalRequestRefused(Record):
    """The reason why a request about a terminal was refused. Nothing was changed."""

    code: str
    message: str
    extra: tuple[tuple[str, object], ...] = ()
    """Additional fields for the error response."""
    cause: str = ""
    """See `StartRowResult.cause`."""


class NewTerminalSpec(Record):
    """The parameters for creating an agent terminal (docs/reference/socket.md)."""

    label: str
    root: str
    agent: str = ""
    """If empty, `autostart_claude` chooses between Claude Code and a shell."""
    autostart_claude: bool = False
    agent_name: str = ""
    task: str = ""
    title: str = ""
    account: str = ""
    runtime: str = ""
    command: tuple[str, ...] = ()
    folder: str = ""
    caller_pid: int = 0
    """The pid of the process whose environment the row inherits; 0 for the engine's."""
    size: tuple[int, int] | None = None
    beside: str = ""
    past: PastConversation | None = None
    arguments: tuple[str, ...] = ()
    program: str = ""
    replaces_ended: bool = False
    """Whether to remove an existing row in that folder if its agent has ended."""
    shares_folder: bool = False
    """Whether it may start although the folder is in use."""


def build_unknown_terminal_refusal(key: str) -> TerminalRequestRefused:
    return TerminalRequestRefused("unknown_workspace", f"unknown workspace: {key}")
