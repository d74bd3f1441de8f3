"""Why a line says what it says: the evidence, as `sot-tui explain` prints it."""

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

_LABELS = {"live": "reachable", "mail": "messages", "row": "terminal", "root": "folder", "wake": "not told"}
"""The screen's words for labels that `explain` prints."""
_MOST_CELLS, _LABEL_CELLS, _MOST_LINES = 90, 11, 12


class Details(Dialog[None]):
    """The details of one line, kept up to date."""

    WHERE = Where.DETAILS

    def __init__(self, desk: Desk, key: str) -> None:
        super().__init__(desk)
        self._key = key

    def compose(self) -> ComposeResult:
        """Lay out the text."""
        with VerticalScroll(classes="frame"):
            yield show.Words(id="details")
            yield KeyLine(Where.DETAILS)

    def time_passed(self) -> None:
        """Show what is known now."""
        fleet, now, line = self.desk.fleet, self.desk.now(), self.desk.line(self._key)
        if line is None:
            self.put("details", Content("It is no longer in the list.\n"))
            return
        one, room = line.one, self.room(_MOST_CELLS) - 1
        facts = [
            ("status", wording.status(fleet, line, now)),
            ("your note", line.mark.note),
            ("address", "" if one.label else rules.named(one)),
            ("agent", line.label.runs if line.label.agent else ""),
            ("machine", one.host),
            *(self.desk.git.details(line) if self.desk.git else ()),
            ("needs you", glance.reason(line.why) if line.why else ""),
            *(fact for fact in explanation.explain(fleet, one, now) if fact.label not in {"needs you", "set aside"}),
        ]
        told = [
            show.hang(_LABELS.get(label, label).capitalize(), text, room, _LABEL_CELLS, _MOST_LINES)
            for label, text in facts
            if text
        ]
        self.put("details", Content("\n").join([show.words(line.label.heading, "b"), Content(""), *told, Content("")]))

    on_resize = fleet_changed = time_passed
