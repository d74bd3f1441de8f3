"""The details dialog: the evidence behind an agent's status, as printed by `sot-tui explain`."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.containers import VerticalScroll
from textual.content import Content

from sot_tui.fleet import explanation, glance, state as rules
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.list import wording
from sot_tui.screens.widgets.status_lines import KeyLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.screens.desk import Desk

_MOST_CELLS, _LABEL_CELLS, _MOST_LINES = 90, 11, 12


class Details(Dialog[None]):
    """Shows one agent's details and keeps them up to date."""

    WHERE = Where.DETAILS

    def __init__(self, desk: Desk, key: str) -> None:
        super().__init__(desk)
        self._key = key

    def compose(self) -> ComposeResult:
        with VerticalScroll(classes="frame"):
            yield show.Words(id="details")
            yield KeyLine(Where.DETAILS)

    def time_passed(self) -> None:
        fleet, now, line = self.desk.fleet, self.desk.now(), self.desk.line(self._key)
        if line is None:
            self.put("details", Content("It is no longer in the list.\n"))
            return
        agent, width = line.one, self.room(_MOST_CELLS) - 1
        facts = [
            ("status", wording.status(fleet, line, now)),
            ("your note", line.mark.note),
            ("address", "" if agent.label else rules.named(agent)),
            ("agent", line.label.runs if line.label.agent else ""),
            ("machine", agent.host),
            *(self.desk.git.details(line) if self.desk.git else ()),
            ("needs you", glance.reason(line.why) if line.why else ""),
            *(fact for fact in explanation.explain(fleet, agent, now) if fact.label not in {"needs you", "set aside"}),
        ]
        rows = [
            show.hang(explanation.display_label(label).capitalize(), text, width, _LABEL_CELLS, _MOST_LINES)
            for label, text in facts
            if text
        ]
        self.put("details", Content("\n").join([show.words(line.label.heading, "b"), Content(""), *rows, Content("")]))

    on_resize = fleet_changed = time_passed
