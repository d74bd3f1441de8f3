"""The details dialog: the evidence behind an agent's status, as printed by `sot-tui explain`."""

from textual.containers import VerticalScroll
from textual.content import Content
lazy from textual.app import ComposeResult

from sot_tui.fleet import explanation, overview
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.list import wording
from sot_tui.screens.reviews import status_text
from sot_tui.screens.widgets.status_lines import KeyHintLine
lazy from sot_tui.screens.window_state import MachineState

_MAX_WIDTH = 90
_LABEL_CELLS = 13
_MAX_LINES = 12


class AgentDetailsDialog(Dialog[None]):
    """Shows one agent's details and keeps them up to date."""

    KEY_CONTEXT = KeyContext.DETAILS

    def __init__(self, machine_state: MachineState, key: str) -> None:
        super().__init__(machine_state)
        self._key = key

    def compose(self) -> ComposeResult:
        with VerticalScroll(classes="frame"):
            yield show.SanitizedTextWidget(id="details")
            yield KeyHintLine(KeyContext.DETAILS)

    def refresh_on_clock_tick(self) -> None:
        fleet = self.machine_state.fleet
        now = self.machine_state.now()
        line = self.machine_state.find_agent_list_entry(self._key)
        if line is None:
            self.set_widget_text("details", Content("It is no longer in the list.\n"))
            return
        agent = line.agent
        width = self.usable_width(_MAX_WIDTH) - 1
        facts = [
            ("status", wording.format_agent_state_and_summary(fleet, line, now)),
            ("your note", line.mark.note),
            ("address", agent.mention if agent.is_registered else ""),
            ("agent", line.label.kind_and_location if line.label.agent else ""),
            ("machine", agent.host),
            *status_text.format_git_details(fleet, line, now),
            ("needs you", overview.describe_why_user_is_needed(line.why) if line.why else ""),
            *(
                fact
                for fact in explanation.explain_agent_state(fleet, agent, now)
                if fact.label not in {"needs you", "set aside"}
            ),
        ]
        rows = [
            show.format_with_hanging_indent(
                explanation.translate_explain_label_for_display(label).capitalize(),
                text,
                width,
                _LABEL_CELLS,
                _MAX_LINES,
            )
            for label, text in facts
            if text
        ]
        self.set_widget_text(
            "details",
            Content("\n").join(
                [show.make_sanitized_content(line.label.name_and_title, "b"), Content(""), *rows, Content("")]
            ),
        )

    on_resize = refresh_from_agent_snapshot = refresh_on_clock_tick
