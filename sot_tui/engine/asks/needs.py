"""Commands that answer, clear or set aside what needs the person."""

from __future__ import annotations

import re

from sot_tui.engine.asks.command import AboutRows, Command, Outcome
from sot_tui.engine.asks.frozen_dataclass import frozen
from sot_tui.engine.asks.limits import ChangeAccount, ContinueLimited
from sot_tui.engine.asks.mail import Send
from sot_tui.engine.asks.prompts import AboutPrompts
from sot_tui.engine.asks.rows import CreateRow
from sot_tui.fleet.values import Request  # noqa: TC001  (the wire reads field types at run time)


@frozen
class ClearDone(Command[Outcome]):
    """A person viewed this line: clear its `done`, if it is an entry of this box (WRK-18)."""

    handle: str


@frozen
class SetAside(Command[Outcome]):
    """Set the need of a handle aside until something about it changes, or take that back."""

    handle: str
    aside: bool = True


@frozen
class Leave(Command[Outcome]):
    """Remove the registry entry of a stale handle; the sentence is the leave verb's own."""

    handle: str


@frozen
class RowDialog:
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


@frozen
class ReadWholeDialog(AboutRows, Command[RowDialog]):
    """Bring all of a dialog that is cut: the row's terminal is made taller for a moment."""

    row: str


@frozen
class ReadDialog(AboutRows, Command[RowDialog]):
    """Read a row's screen, and bring the dialog on it."""

    row: str


@frozen
class AnswerDialog(AboutRows, Command[Outcome]):
    """Give an answer in a row, if its screen still shows the very dialog that a person has seen."""

    row: str
    key: str
    """`1` to `9`."""
    seen: tuple[str, ...]
    """`RowDialog.lines` as they stood before the person."""


@frozen
class AnswerNeed(Command[Outcome]):
    """Answer what waits under an id, by the numbers of its options or in words."""

    id: str
    numbers: tuple[int, ...] = ()
    text: str = ""
    way: str = "in the list"
    """How it was given, for the event log."""


@frozen
class OnScreens:
    """The dialogs that only keys can answer, each with the key of its line."""

    requests: tuple[tuple[str, Request], ...] = ()


@frozen
class ReadScreens(AboutRows, Command[OnScreens]):
    """Read the screens of the rows that are blocked and ask at no door."""


@frozen
class SetAway(Command[Outcome]):
    """The person leaves, or is back."""

    away: bool


ANSWERS = (AnswerDialog, AnswerNeed, SetAway, ChangeAccount, ContinueLimited, AboutPrompts)
"""The commands that are done only for a process that `session.person` lets answer."""


def is_answer(command: object) -> bool:
    """Tell whether a command is one of these, or a message that can count as the answer to a question."""
    if isinstance(command, Send):
        return bool(re.search(r"\[(question|answer) [0-9a-f]{8}", command.text))
    if isinstance(command, CreateRow):
        return bool(command.task.strip())  # its first task is a prompt
    return isinstance(command, ANSWERS)
