"""A confirmation dialog that lists the consequences of an action. Cancel has focus by default."""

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
"""Maximum width of the dialog; must match the style sheet."""
_MOST_LINES = 4
"""Maximum number of lines for each listed consequence."""


class Confirm(Dialog[int]):
    """Returns 1 for the main action, 2 for the alternative action, and 0 if cancelled."""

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
        """`other_verb` labels an optional second action. With `focus_confirm`, for harmless actions, Enter confirms."""
        super().__init__(desk)
        self._question, self._lines, self._verb, self._other_verb = question, lines, verb, other_verb
        self._ends_nothing = ends_nothing

    def compose(self) -> ComposeResult:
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
        self.on_resize()
        if self._ends_nothing:
            self.set_focus(self.piece("confirm-yes", Button))

    def on_resize(self) -> None:
        width = self.room(_MOST_CELLS)
        label_cells = max(show.width(label) for label, _ in self._lines) + 2
        rows = [show.hang(label, text, width, label_cells, _MOST_LINES) for label, text in self._lines]
        self.put("confirm-lines", Content("\n").join(rows))

    @on(Button.Pressed, "#confirm-no")
    def action_back(self) -> None:
        self.dismiss(0)

    @on(Button.Pressed, "#confirm-yes")
    def _yes(self) -> None:
        self.dismiss(1)

    @on(Button.Pressed, "#confirm-other")
    def _other_yes(self) -> None:
        self.dismiss(2)

    def action_keep(self) -> None:
        if isinstance(self.focused, Button):
            self.focused.press()

    def action_other(self) -> None:
        """Focus the previous button."""
        self.focus_previous("Button")

    def action_other_next(self) -> None:
        """Focus the next button."""
        self.focus_next("Button")
