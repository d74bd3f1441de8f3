"""The theme picker. It previews the highlighted theme and remembers the chosen one."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on
from textual.containers import Vertical
from textual.content import Content

from sot_tui.fleet.own_marks import SCREEN
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.widgets.lines import Lines, Piece
from sot_tui.screens.widgets.status_lines import KeyLine

if TYPE_CHECKING:
    from textual.app import ComposeResult


class ThemePicker(Dialog[None]):
    """Lists the available themes, with sot-tui's own first."""

    WHERE = Where.THEME
    DEFAULT_CSS = """
    ThemePicker { background: transparent; }
    ThemePicker > Vertical.frame { max-width: 32; height: 16; }
    ThemePicker #themes { height: 1fr; }
    """

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.Words(Content.styled("Theme", "b"))
            yield Lines(lambda name, _, chosen: (Piece("▌ " if chosen else "  ", "bar"), Piece(name)), id="themes")
            yield KeyLine(Where.THEME)

    def on_mount(self) -> None:
        self._kept = self.app.theme
        names = sorted(self.app.available_themes, key=lambda name: (not name.startswith("sot-"), name))
        self.piece("themes", Lines).show(names, first=self._kept)

    @on(Lines.Moved)
    def _preview(self, event: Lines.Moved) -> None:
        if self.is_open:
            self.app.theme = event.key

    @on(Lines.Opened)
    def action_keep(self) -> None:
        """Save the previewed theme. It applies until the `theme` setting is changed."""
        self.desk.mark(SCREEN, theme=self.app.theme, instead_of=self.desk.set_theme)
        self.dismiss()

    def action_back(self) -> None:
        """Restore the previous theme and close."""
        self.app.theme = self._kept
        self.dismiss()
