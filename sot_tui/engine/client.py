"""The interface from the UI to the engine: the fleet, and commands.

Only immutable values cross this interface, so the UI also works with an engine in another process. A change
notification carries no data: a listener reads `fleet`. An expected failure, such as a refused send or a busy inbox, is
a result and not an exception. Everything in `command_types/` is exported from here.
"""

from collections.abc import Callable, Collection
from typing import Protocol

from sot_tui.base.records import Record
from sot_tui.client.command import *
from sot_tui.client.command import IN_PROCESS as IN_PROCESS, Command as Command, CommandOrigin as CommandOrigin
from sot_tui.command_types.answers import *
from sot_tui.command_types.checks import *
from sot_tui.command_types.events import *
from sot_tui.command_types.history import *
from sot_tui.command_types.lifecycle import *
from sot_tui.command_types.limits import *
from sot_tui.command_types.locks import *
from sot_tui.command_types.machine_setup import *
from sot_tui.command_types.mail import *
from sot_tui.command_types.merges import *
from sot_tui.command_types.planned import *
from sot_tui.command_types.prompts import *
from sot_tui.command_types.pulls import *
from sot_tui.command_types.reviews import *
from sot_tui.command_types.servers import *
from sot_tui.command_types.terminals import *
from sot_tui.engine.terminals.terminal_values import (
    KeyPress as KeyPress,
    MouseInput as MouseInput,
    ScrollbackPage as ScrollbackPage,
    TerminalSnapshot as TerminalSnapshot,
)
lazy from sot_tui.engine.terminals.capsule.capsule_client import CapsuleClient
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.wake.cells import Cell as Cell
lazy from sot_tui.wake.terminal import ScreenSnapshot

type TerminalViewer = CapsuleClient
"""A live view of an agent's terminal: its screen and input. Requests raise once the terminal is gone."""


class TerminalUnavailable(Record):
    """Returned instead of a `TerminalViewer` when an agent has no live terminal on this machine."""

    message: str
    """Why there is no terminal, or how the row's last run ended."""
    screen: ScreenSnapshot | None = None
    """The row's last screen, if it was saved."""
    ended: float | None = None
    """When the last run ended; None if unknown."""


class EngineClient(Protocol):
    """The interface through which the dashboard reads the agents' state and sends commands to an engine."""

    @property
    def fleet(self) -> Fleet: ...

    def now(self) -> float:
        """Return the engine's current time, for computing ages."""
        ...

    def subscribe_to_changes(self, changed: Callable[[], None]) -> Callable[[], None]:
        """Call `changed` after each visible change to the agents' state; return a function that unsubscribes."""
        ...

    async def run_command[T](self, command: Command[T]) -> T:
        """Run a command and return its result."""
        ...

    async def open_viewer(self, row: str) -> TerminalViewer | TerminalUnavailable:
        """Open a live view of a terminal on this machine, by its id."""
        ...


class LocalEngine(EngineClient, Protocol):
    """The interface of an engine in the caller's own process. The caller can state who sent each command."""

    async def run_command[T](self, command: Command[T], origin: CommandOrigin = IN_PROCESS) -> T:
        """Run a command. The caller's permission to send it must already have been checked."""
        ...

    async def refresh_fleet(self, changed_folders: Collection[str]) -> None:
        """Read again what other processes have written, and the work in these folders."""
        ...

    def keep_user_reachable(self) -> None:
        """Register the user's address if it has none, and keep it live."""
        ...

    def log_refused_caller(self, action: str, origin: CommandOrigin, reason: str) -> None:
        """Log that a caller was refused. `action` is a command name, or describes what the caller tried."""
        ...
