"""Asks when a prompt is to be sent."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on
from textual.containers import Vertical
from textual.widgets import Input

from sot_tui.base.errors import UsageError
from sot_tui.fleet.planned.conditions import EXAMPLES, StartCondition, format_condition, parse_condition
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.status_lines import KeyHintLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.screens.window_state import WindowState


class SendWhenDialog(Dialog[StartCondition | None]):
    WHERE = KeyContext.SEND_WHEN
    DEFAULT_CSS = """
    SendWhenDialog TextField#when { background: $foreground 10%; }
    SendWhenDialog #when-note { height: auto; margin-bottom: 1; }
    """

    def __init__(self, window_state: WindowState, current: StartCondition) -> None:
        super().__init__(window_state)
        self._current = current
        self._text = show.sanitize(format_condition(current, window_state.now())) if current.kind else ""

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(show.make_sanitized_content("When shall the prompt be sent?", "b"))
            yield TextField(self._text, "now", id="when", compact=True)
            yield show.SanitizedTextWidget(show.make_sanitized_content(EXAMPLES, "$second"), id="when-note")
            yield KeyHintLine(KeyContext.SEND_WHEN)

    @on(Input.Submitted)
    def action_accept(self) -> None:
        text = self.get_cached_child("when", TextField).value
        try:
            self.dismiss(self._current if text == self._text else parse_condition(text, self.window_state.now()))
        except UsageError as error:
            self.set_widget_text("when-note", show.make_sanitized_content(error.message, "$error"))
