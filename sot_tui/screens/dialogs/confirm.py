"""A question before something that cannot be taken back: what will happen, and Cancel first."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.widgets import Button

from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.widgets.status_lines import KeyLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.screens.desk import Desk

_MOST_CELLS = 72
"""Cells of the frame at most, as its style sheet has it."""
_MOST_LINES = 4
"""Lines that one thing that will happen may take."""


class Confirm(Dialog[int]):
    """Asks, and is dismissed with the number of the answer, from 1; leaving it is a no, which is 0."""

    WHERE = Where.CONFIRM
    AUTO_FOCUS = "#confirm-no"

    def __init__(
        self,
        desk: Desk,
        question: str,
        lines: tuple[tuple[str, str], ...],
        verb: str,
        other_verb: str = "",
        *,
        ends_nothing: bool = False,
    ) -> None:
        """`other_verb` is a second thing that may be done instead; Enter alone does what `ends_nothing`."""
        super().__init__(desk)
        self._question, self._lines, self._verb, self._other_verb = question, lines, verb, other_verb
        self._ends_nothing = ends_nothing

    def compose(self) -> ComposeResult:
        """Lay out the question, what will happen, and the buttons, Cancel first."""
        with Vertical(id="confirm"):
            yield show.Words(show.words(self._question, "b"), id="confirm-question")
            yield show.Words(id="confirm-lines")
            with Horizontal(id="confirm-buttons", classes="three" if self._other_verb else ""):
                yield Button(Content("Cancel"), id="confirm-no", compact=True)
                yield Button(Content(self._verb), id="confirm-yes", variant="error", compact=True)
                if self._other_verb:
                    yield Button(Content(self._other_verb), id="confirm-other", variant="error", compact=True)
            yield KeyLine(Where.CONFIRM)

    def on_mount(self) -> None:
        """Say what will happen."""
        self.on_resize()
        if self._ends_nothing:
            self.set_focus(self.piece("confirm-yes", Button))

    def on_resize(self) -> None:
        """Lay out what will happen for the width."""
        room = self.room(_MOST_CELLS)
        label_cells = max(show.width(label) for label, _ in self._lines) + 2
        told = [show.hang(label, text, room, label_cells, _MOST_LINES) for label, text in self._lines]
        self.put("confirm-lines", Content("\n").join(told))

    @on(Button.Pressed, "#confirm-no")
    def action_back(self) -> None:
        """Answer no."""
        self.dismiss(0)

    @on(Button.Pressed, "#confirm-yes")
    def _yes(self) -> None:
        self.dismiss(1)

    @on(Button.Pressed, "#confirm-other")
    def _other_yes(self) -> None:
        self.dismiss(2)

    def action_keep(self) -> None:
        """Press the chosen button."""
        if isinstance(self.focused, Button):
            self.focused.press()

    def action_other(self) -> None:
        """Give the keys to the button on the left."""
        self.focus_previous("Button")

    def action_other_next(self) -> None:
        """Give the keys to the button on the right."""
        self.focus_next("Button")
