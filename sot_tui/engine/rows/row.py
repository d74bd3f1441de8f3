"""A row as a value: one project folder running one agent, and where its run stands (docs/wire.md).

The row's file keeps what was declared; the phase is what was last observed. Nothing here touches a disk.
"""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING

from sot_tui.engine.asks.frozen_dataclass import frozen

if TYPE_CHECKING:
    from collections.abc import Container

    from sot_tui.agents.conversations import Past


class Phase(Enum):
    """Where the run of a row stands; the value is the wire's word."""

    STOPPED = "stopped"
    """It has never run, or its run was not looked at yet."""
    STARTING = "starting"
    READY = "ready"
    """Its agent runs; only now may it be woken."""
    ENDING = "ending"
    ENDED = "ended_no_respawn"
    """Its agent has ended, by itself or because it was asked to; it is not started again by itself."""
    TERMINAL = "terminal"
    """Its capsule crashed too often, or could not be started."""
    UNREACHABLE = "unreachable"
    """Its capsule does not answer."""
    FOREIGN = "foreign"
    """Its run belongs to another implementation; it is left alone."""


RUNS = frozenset({Phase.STARTING, Phase.READY})
"""The phases in which the daemon keeps a row's handle live (LIV-04)."""
LATCHED = frozenset({Phase.TERMINAL, Phase.ENDED})
"""The phases in which a row holds no handle (docs/wire.md)."""
BOOT_AT_ONCE = 4
"""Rows that are adopted or resumed at the same time when the daemon starts (docs/wire.md)."""


@frozen
class Row:
    """One row."""

    id: str
    slug: str
    label: str
    root: str
    """The project folder, absolute."""
    created: int
    """When it was made, in seconds since the epoch."""
    agent: str = "none"
    """The key of its agent's table."""
    agent_name: str = ""
    """The handle it was made with; empty when it was given none."""
    agent_handle: str = ""
    """The handle its session declared; empty when it never did."""
    task: str = ""
    account: str = ""
    command: tuple[str, ...] = ()
    """What a row without an agent runs in place of a shell."""
    arguments: tuple[str, ...] = ()
    """Extra arguments for its agent, as they were given for the first start."""
    program: str = ""
    """The agent's program as the user typed it in a command; empty for the one in its table."""
    phase: Phase = Phase.STOPPED
    activation_error: str = ""
    """Why the last start failed."""
    run: str = ""
    """The id of the run the pointer names; empty when it has never run."""
    ended: str = ""
    """How the last run ended, in words; empty while it runs."""
    ended_at: float = 0.0
    crashed: bool = False
    """The last run ended badly, and nobody had asked it to end."""
    folder: str = ""
    """Where its agent works, if that is below the root: a package of a monorepo."""
    beside: str = ""
    """For a side shell, the id of its agent's row, or the folder of a session that has no row."""
    past: Past | None = None
    """The conversation that its next start takes up; it is not saved."""

    @property
    def cwd(self) -> str:
        """Return the folder that its agent starts in."""
        return self.folder or self.root

    def is_spent_shell(self, ids: Container[str]) -> bool:
        """Tell whether this is a side shell that no longer runs, or whose agent's row is not among `ids`."""
        is_orphan = not self.beside.startswith("/") and self.beside not in ids
        return bool(self.beside) and (is_orphan or self.phase in LATCHED or self.phase is Phase.STOPPED)

    @property
    def session_name(self) -> str:
        """Return the name that older clients show (docs/wire.md)."""
        return f"sot-be-{self.slug}"


def run_id(now: float, random: bytes) -> str:
    """Return a new run's id, a UUID of version 7: its order is that of time (RFC 9562). `random` is ten bytes."""
    number = int.from_bytes(int(now * 1000).to_bytes(6, "big") + random[:10], "big")
    number = (number & ~(0xF << 76)) | (0x7 << 76)
    number = (number & ~(0x3 << 62)) | (0x2 << 62)
    text = f"{number:032x}"
    return "-".join((text[:8], text[8:12], text[12:16], text[16:20], text[20:]))


@frozen
class Refused:
    """A request about a row was refused before anything changed."""

    code: str
    sentence: str
    extra: tuple[tuple[str, object], ...] = ()
    """Further keys of the answer."""


@frozen
class Wanted:
    """A row that somebody asks for (docs/wire.md)."""

    label: str
    root: str
    agent: str = ""
    """Empty: by `autostart_claude`."""
    autostart_claude: bool = False
    agent_name: str = ""
    task: str = ""
    account: str = ""
    runtime: str = ""
    command: tuple[str, ...] = ()
    folder: str = ""
    asker: int = 0
    """The process whose environment it gets; 0 for the engine's own."""
    size: tuple[int, int] | None = None
    beside: str = ""
    past: Past | None = None
    arguments: tuple[str, ...] = ()
    program: str = ""
    replaces_ended: bool = False
    """Whether a row in that folder whose agent has ended is removed to make room."""
