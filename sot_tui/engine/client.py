"""What a screen knows of the engine: the newest fleet, a notice that it changed, and commands with their outcomes.

Everything that crosses here is a frozen value, so that the same screens can be served by an engine in another process.
A notice carries no payload: whoever cares reads `fleet`, the newest there is. An outcome that can happen on a good day
(a refused send, a busy inbox, a lock that another writer cleared) is a value; the protocol fixes its wording.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Protocol, TypeVar

from sot_tui.engine.asks.command import *  # noqa: F403
from sot_tui.engine.asks.command import IN_PROCESS as IN_PROCESS, Command as Command, Origin as Origin
from sot_tui.engine.asks.events import *  # noqa: F403
from sot_tui.engine.asks.frozen_dataclass import frozen
from sot_tui.engine.asks.limits import *  # noqa: F403
from sot_tui.engine.asks.locks import *  # noqa: F403
from sot_tui.engine.asks.mail import *  # noqa: F403
from sot_tui.engine.asks.needs import *  # noqa: F403
from sot_tui.engine.asks.prompts import *  # noqa: F403
from sot_tui.engine.asks.rows import *  # noqa: F403
from sot_tui.engine.rows.terminal_values import History as History, Key as Key, Mouse as Mouse, Snapshot as Snapshot

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from sot_tui.engine.rows.lane_client import LaneStatus as RowStatus
    from sot_tui.fleet.values import Fleet
    from sot_tui.wake.cells import Cell as Cell
    from sot_tui.wake.terminal import Screen

_T = TypeVar("_T")


class Viewer(Protocol):
    """A row's live terminal: what it shows, and what a person does at it. What is asked of one that is gone raises."""

    @property
    def has_ended(self) -> bool:
        """Tell whether the row said that its run is over."""
        ...

    @property
    def why_closed(self) -> str:
        """Return why nothing more comes; empty while something may."""
        ...

    async def status(self) -> RowStatus:
        """Return how the row stands."""
        ...

    async def snapshot(self) -> Snapshot:
        """Return what its terminal shows."""
        ...

    async def history(self, start: int, count: int) -> History:
        """Return rows that were scrolled off."""
        ...

    def on_changed(self, changed: Callable[[], None]) -> None:
        """Have `changed` called when there is another screen than the last one that was asked for."""
        ...

    def on_copied(self, copied: Callable[[str], None]) -> None:
        """Have `copied` called with each text that the program wants on the clipboard."""
        ...

    def on_closed(self, closed: Callable[[], None]) -> None:
        """Have `closed` called when nothing more comes."""
        ...

    async def keys(self, pressed: Iterable[Key]) -> str:
        """Press keys; return why not."""
        ...

    async def mouse(self, mouse: Mouse) -> str:
        """Do what a mouse does; return why not."""
        ...

    async def paste(self, text: str) -> str:
        """Paste a text of any length; return why not."""
        ...

    async def resize(self, columns: int, lines: int, who: str = "") -> str:
        """Give the terminal a size; return why not."""
        ...

    async def close(self) -> None:
        """Look no more; the row goes on."""
        ...


@frozen
class NotLive:
    """A row has no live terminal here."""

    sentence: str
    """Why, or how its last run ended."""
    screen: Screen | None = None
    """What its terminal showed last, when that was kept."""
    ended: float | None = None
    """When its last run ended; None when that is not known."""


class Client(Protocol):
    """One engine, from the side of a screen."""

    @property
    def fleet(self) -> Fleet:
        """Return the newest fleet."""
        ...

    def now(self) -> float:
        """Return the moment that ages are taken against."""
        ...

    def listen(self, changed: Callable[[], None]) -> Callable[[], None]:
        """Have `changed` called after each visible change; return what ends that."""
        ...

    async def do(self, command: Command[_T]) -> _T:
        """Carry out a command and return its outcome."""
        ...

    async def viewer(self, row: str) -> Viewer | NotLive:
        """Open the live terminal of a row of this box, by the row's id."""
        ...


class LocalEngine(Client, Protocol):
    """An engine as its own process sees it: only there can a command be given an origin."""

    async def do(self, command: Command[_T], origin: Origin = IN_PROCESS) -> _T:
        """Run a command for a caller whose right to send it has been checked."""
        ...

    def log_refusal(self, command: Command[Any], origin: Origin, why: str) -> None:
        """Log a command that its caller was not allowed to send."""
        ...
