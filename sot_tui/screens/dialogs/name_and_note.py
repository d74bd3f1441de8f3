"""A dialog for giving an agent a custom name, which replaces its title, and a one-line note."""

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
    WHERE = Where.NAME
    DEFAULT_CSS = "NameAndNote Field#name, NameAndNote Field#note { background: $foreground 10%; margin: 0 0 1 0; }"

    def __init__(self, desk: Desk, key: str, agent_name: str) -> None:
        super().__init__(desk)
        self._key, self._called = key, agent_name

    def compose(self) -> ComposeResult:
        mark = self.desk.marks.of(self._key)
        with Vertical(classes="frame"):
            yield show.Words(show.ours("[b]Name[/] [$second]for $name; it replaces the title[/]", name=self._called))
            yield Field(show.plain(mark.name), "Leave empty for the default", id="name", compact=True)
            yield show.Words(Content.styled("Note", "b"))
            yield Field(show.plain(mark.note), "Text or #tags", id="note", compact=True, select_on_focus=False)
            yield KeyLine(Where.NAME)

    def action_next(self) -> None:
        self.focus_next()

    @on(Input.Submitted)
    def action_keep(self) -> None:
        self.desk.mark(self._key, **{name: self.piece(name, Field).value.strip() for name in ("name", "note")})
        self.dismiss()
