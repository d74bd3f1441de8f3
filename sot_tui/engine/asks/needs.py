"""Commands that answer, clear or set aside what needs the person."""

from __future__ import annotations

from sot_tui.engine.asks.command import READS, USER_ONLY, WRITES, Command, FaultResult, Outcome, Result
from sot_tui.engine.asks.frozen_dataclass import frozen
from sot_tui.fleet.values import Request  # noqa: TC001  (the wire reads field types at run time)


@frozen
class ClearDone(Command[Outcome], name="clear_done", access=WRITES):
    """A person viewed this line: clear its `done`, if it is an entry of this box (WRK-18)."""

    handle: str


@frozen
class SetAside(Command[Outcome], name="set_aside", access=WRITES):
    """Set the need of a handle aside until something about it changes, or take that back."""

    handle: str
    aside: bool = True


@frozen
class Leave(Command[Outcome], name="leave", access=WRITES):
    """Remove the registry entry of a stale handle; the sentence is the leave verb's own."""

    handle: str


@frozen
class RowDialog(FaultResult):
    """The dialog that a row's agent shows."""

    lines: tuple[str, ...] = ()
    """What stands on its screen, without the box around it; empty when no dialog is known to be there."""
    keys: tuple[str, ...] = ()
    """The number keys of its options."""
    fault: str = ""
    """Why none is known; empty when there is one."""
    labels: tuple[str, ...] = ()
    """What each key answers, where the dialog has no numbers of its own."""
    cut: bool = False
    """The row's own terminal has no room for all of it."""
    effects: tuple[str, ...] = ()
    """The effect of each key (`agents/doors/effects.py`); empty from an older engine."""


@frozen
class ReadWholeDialog(Command[RowDialog], name="read_whole_dialog", access=READS):
    """Bring all of a dialog that is cut: the row's terminal is made taller for a moment."""

    row: str


@frozen
class ReadDialog(Command[RowDialog], name="read_dialog", access=READS):
    """Read a row's screen, and bring the dialog on it."""

    row: str


@frozen
class AnswerDialog(Command[Outcome], name="answer_dialog", access=USER_ONLY, if_refused="nothing was changed"):
    """Give an answer in a row, if its screen still shows the very dialog that a person has seen."""

    row: str
    key: str
    """`1` to `9`, or `0` to refuse."""
    seen: tuple[str, ...]
    """`RowDialog.lines` as they stood before the person."""


@frozen
class AnswerNeed(Command[Outcome], name="answer_need", access=USER_ONLY, if_refused="nothing was answered"):
    """Answer what waits under an id, by the numbers of its options or in words."""

    id: str
    numbers: tuple[int, ...] = ()
    text: str = ""
    way: str = "in the list"
    """How it was given, for the event log."""


@frozen
class OnScreens(Result):
    """The dialogs that only keys can answer, each with the key of its line."""

    requests: tuple[tuple[str, Request], ...] = ()


@frozen
class ReadScreens(Command[OnScreens], name="read_screens", access=READS):
    """Read the screens of the rows that are blocked and ask at no door."""


@frozen
class SetAway(Command[Outcome], name="set_away", access=USER_ONLY):
    """The person leaves, or is back."""

    away: bool
