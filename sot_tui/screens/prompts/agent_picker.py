"""A dialog for choosing one of the agents that accept prompts."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on
from textual.containers import Vertical

from sot_tui.fleet.prompts import target_of
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.list import wording
from sot_tui.screens.widgets.lines import Lines, Piece
from sot_tui.screens.widgets.status_lines import KeyLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.screens.desk import Desk


class AgentPicker(Dialog[str]):
    """Returns the chosen agent's queue key, or an empty string if cancelled."""

    WHERE = Where.PICK_AGENT
    DEFAULT_CSS = """
    AgentPicker > Vertical.frame { max-width: 72; height: 16; }
    AgentPicker #agents { height: 1fr; margin-top: 1; }
    """

    def __init__(self, desk: Desk) -> None:
        super().__init__(desk)
        lines = sorted(desk.glance.lines.values(), key=lambda line: line.name)
        self._lines = {target: line for line in lines if (target := target_of(desk.fleet, line.one))}

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.Words(show.words("Which agent is this prompt for?", "b"))
            yield Lines(self._paint, id="agents")
            yield KeyLine(Where.PICK_AGENT)

    def on_mount(self) -> None:
        self.piece("agents", Lines).show(tuple(self._lines))

    def _paint(self, target: str, width: int, selected: bool) -> tuple[Piece, ...]:
        line, cells = self._lines[target], width // 2
        status = show.plain(wording.status(self.desk.fleet, line, self.desk.now()))
        return (
            Piece("▌ " if selected else "  ", "bar"),
            Piece(show.fit(show.plain(line.label.heading), cells)),
            Piece(show.fit(f" {status}", width - cells - 2), "dim"),
        )

    @on(Lines.Opened)
    def action_keep(self) -> None:
        self.dismiss(self.piece("agents", Lines).selected)

    def action_back(self) -> None:
        self.dismiss("")
