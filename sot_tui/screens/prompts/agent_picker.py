"""A dialog for choosing one of the agents that accept prompts."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on
from textual.containers import Vertical

from sot_tui.fleet.machine_keys import prefix_key_with_machine
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.list import wording
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan
from sot_tui.screens.widgets.status_lines import KeyHintLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.screens.window_state import WindowState


class AgentPicker(Dialog[str]):
    """A dialog that returns the key of the chosen agent's prompt queue, or an empty string if cancelled."""

    WHERE = KeyContext.PICK_AGENT
    DEFAULT_CSS = """
    AgentPicker > Vertical.frame { max-width: 72; height: 16; }
    AgentPicker #agents { height: 1fr; margin-top: 1; }
    """

    def __init__(self, window_state: WindowState) -> None:
        super().__init__(window_state)
        lines = sorted(window_state.all_agents.entries.values(), key=lambda line: line.name)
        self._lines = {
            prefix_key_with_machine(line.machine, target): line for line in lines if (target := line.agent.queue_key)
        }

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(show.make_sanitized_content("Which agent is this prompt for?", "b"))
            yield LineList(self._paint_entry, id="agents")
            yield KeyHintLine(KeyContext.PICK_AGENT)

    def on_mount(self) -> None:
        self.get_cached_child("agents", LineList).set_line_keys(tuple(self._lines))

    def _paint_entry(self, target: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        line, cells = self._lines[target], width // 2
        machine = self.window_state.machine_state_for_entry(line)
        status = show.sanitize(wording.format_agent_state_and_summary(machine.fleet, line, machine.now()))
        return (
            StyledTextSpan("▌ " if selected else "  ", "bar"),
            StyledTextSpan(show.fit_to_width(show.sanitize(line.label.name_and_title), cells)),
            StyledTextSpan(show.fit_to_width(f" {status}", width - cells - 2), "dim"),
        )

    @on(LineList.Opened)
    def action_accept(self) -> None:
        self.dismiss(self.get_cached_child("agents", LineList).selected_key)

    def action_back(self) -> None:
        self.dismiss("")
