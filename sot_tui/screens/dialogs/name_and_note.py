"""The user's own name for a line, which takes the place of its title, and one line of notes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on
from textual.containers import Vertical
from textual.content import Content
from textual.widgets import Input

from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.widgets.field import Field
from sot_tui.screens.widgets.status_lines import KeyLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.screens.desk import Desk


class NameAndNote(Dialog[None]):
    """Two fields."""

    WHERE = Where.NAME
    DEFAULT_CSS = "NameAndNote Field#name, NameAndNote Field#note { background: $foreground 10%; margin: 0 0 1 0; }"

    def __init__(self, desk: Desk, key: str, called: str) -> None:
        super().__init__(desk)
        self._key, self._called = key, called

    def compose(self) -> ComposeResult:
        """Lay out the fields."""
        mark = self.desk.marks.of(self._key)
        with Vertical(classes="frame"):
            yield show.Words(show.ours("[b]Name[/] [$second]for $name; it replaces the title[/]", name=self._called))
            yield Field(show.plain(mark.name), "Leave empty for the default", id="name", compact=True)
            yield show.Words(Content.styled("Note", "b"))
            yield Field(show.plain(mark.note), "Text or #tags", id="note", compact=True, select_on_focus=False)
            yield KeyLine(Where.NAME)

    def action_next(self) -> None:
        """Go to the other field."""
        self.focus_next()

    @on(Input.Submitted)
    def action_keep(self) -> None:
        """Save both."""
        self.desk.mark(self._key, **{name: self.piece(name, Field).value.strip() for name in ("name", "note")})
        self.dismiss()
