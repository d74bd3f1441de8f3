"""The interface from the UI to the engine: a snapshot of all agents (the fleet), and commands.

Only immutable values cross this interface, so the UI also works with an engine in another process. A change
notification carries no data: a listener reads `fleet`. An expected failure, such as a refused send or a busy inbox, is
a result and not an exception. Everything in `engine/command_types/` is exported from here.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol, TypeVar

from sot_tui.engine.command_types.checks import *  # noqa: F403
from sot_tui.engine.command_types.command import *  # noqa: F403
from sot_tui.engine.command_types.command import (
    IN_PROCESS as IN_PROCESS,
    Command as Command,
    CommandOrigin as CommandOrigin,
)
from sot_tui.engine.command_types.events import *  # noqa: F403
from sot_tui.engine.command_types.frozen_dataclass import frozen
from sot_tui.engine.command_types.history import *  # noqa: F403
from sot_tui.engine.command_types.limits import *  # noqa: F403
from sot_tui.engine.command_types.locks import *  # noqa: F403
from sot_tui.engine.command_types.machine_setup import *  # noqa: F403
from sot_tui.engine.command_types.mail import *  # noqa: F403
from sot_tui.engine.command_types.merges import *  # noqa: F403
from sot_tui.engine.command_types.needs import *  # noqa: F403
from sot_tui.engine.command_types.planned import *  # noqa: F403
from sot_tui.engine.command_types.prompts import *  # noqa: F403
from sot_tui.engine.command_types.pulls import *  # noqa: F403
from sot_tui.engine.command_types.reviews import *  # noqa: F403
from sot_tui.engine.command_types.rows import *  # noqa: F403
from sot_tui.engine.rows.terminal_values import (
    KeyPress as KeyPress,
    MouseInput as MouseInput,
    ScrollbackPage as ScrollbackPage,
    TerminalSnapshot as TerminalSnapshot,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from sot_tui.fleet.values import Fleet
    from sot_tui.wake.cells import Cell as Cell
    from sot_tui.wake.terminal import ScreenSnapshot

_T = TypeVar("_T")


class TerminalViewer(Protocol):
    """A live view of an agent's terminal: its screen and input. Requests raise once the terminal is gone."""

    @property
    def close_reason(self) -> str:
        """Return why the connection was closed; empty while it is open."""
        ...

    async def fetch_screen_snapshot(self) -> TerminalSnapshot: ...

    async def read_scrollback(self, start: int, count: int) -> ScrollbackPage:
        """Return `count` lines of the scrollback, beginning at `start`."""
        ...

    def on_changed(self, changed: Callable[[], None]) -> None:
        """Register a callback for when the terminal's screen has changed since the last snapshot was fetched."""
        ...

    def on_copied(self, copied: Callable[[str], None]) -> None:
        """Register a callback that receives each string that the program in the terminal copies to the clipboard."""
        ...

    def on_closed(self, closed: Callable[[], None]) -> None:
        """Register a callback for when the connection to the agent's terminal ends."""
        ...

    async def send_keys(self, pressed: Iterable[KeyPress]) -> str:
        """Send keystrokes to the agent's terminal. Return an error message, or "" on success."""
        ...

    async def send_mouse_event(self, mouse: MouseInput) -> str:
        """Send a mouse event to the agent's terminal. Return an error message, or "" on success."""
        ...

    async def paste(self, text: str) -> str:
        """Paste text of any length into the agent's terminal. Return an error message, or "" on success."""
        ...

    async def resize(self, columns: int, lines: int, who: str = "") -> str:
        """Resize the agent's terminal. Return an error message, or "" on success."""
        ...

    async def close(self) -> None:
        """Disconnect from the terminal; its agent keeps running."""
        ...


@frozen
class TerminalUnavailable:
    """Returned instead of a `TerminalViewer` when an agent has no live terminal on this machine."""

    sentence: str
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

    async def run_command(self, command: Command[_T]) -> _T:
        """Run a command and return its result."""
        ...

    async def open_viewer(self, row: str) -> TerminalViewer | TerminalUnavailable:
        """Open a live view of an agent terminal (row) on this machine, by its id."""
        ...


class LocalEngine(EngineClient, Protocol):
    """The interface of an engine in the caller's own process. The caller can state who sent each command."""

    async def run_command(self, command: Command[_T], origin: CommandOrigin = IN_PROCESS) -> _T:
        """Run a command. The caller's permission to send it must already have been checked."""
        ...

    def log_refused_caller(self, action: str, origin: CommandOrigin, reason: str) -> None:
        """Log that a caller was refused. `action` is a command name, or describes what the caller tried."""
        ...
