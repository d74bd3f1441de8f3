"""One tile of the grid: an agent's terminal or conversation, and its question, in a frame with its name."""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING

from textual import on
from textual.containers import Vertical
from textual.content import Content

from sot_tui.base.plurals import pluralize
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.fleet.values import State
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.answers import questions, rows
from sot_tui.screens.conversation.values import transcript_for_agent
from sot_tui.screens.conversation.view import ConversationView
from sot_tui.screens.list import wording
from sot_tui.screens.terminals.view import TerminalView

if TYPE_CHECKING:
    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.screens.window_state import DashboardState

POLL_SECS = 0.5
"""All watched terminals are polled at the same instants, so that the grid is painted once for all of them."""
_HEADING_CELLS = 40


class _TileTerminal(TerminalView, can_focus=False):
    def _next_poll_delay(self, spent: float) -> float:
        if self.is_typing:
            return super()._next_poll_delay(spent)
        return POLL_SECS - monotonic() % POLL_SECS


class _TileConversation(ConversationView, can_focus=False):
    ALLOW_SELECT = False


class GridTile(Vertical):
    """Shows one agent. The frame is heavy if the tile is selected, and double while the user types in it."""

    DEFAULT_CSS = """
    GridTile { border: round $foreground 25%; border-title-color: $foreground; border-subtitle-color: $second; }
    GridTile.asks { border: round $state-blocked; }
    GridTile.here { border: heavy $primary; }
    GridTile.typing { border: double $primary; }
    GridTile .question { height: auto; text-wrap: nowrap; }
    """

    def __init__(self, dashboard: DashboardState) -> None:
        self.view: TerminalView = _TileTerminal(dashboard.local.client)
        self._conversation = _TileConversation()
        self._question = show.SanitizedTextWidget(classes="question")
        super().__init__(self.view, self._conversation, self._question, classes="tile")
        self._dashboard = dashboard
        self._title = Content("")
        self._note = ""

    def show_agent(self, entry: AgentListEntry | None, size: tuple[int, int], *, is_selected: bool) -> None:
        """Show an agent, or an empty frame. `size` is the room inside the frame."""
        machine = self._dashboard.get_machine(entry)
        row = entry.agent.row if entry else None
        self.view.display = row is not None
        self._conversation.display = row is None
        self.view.switch_to_agent_terminal(row, machine.client)
        is_growing = entry is not None and entry.state is State.WORKING
        transcript = None if row else transcript_for_agent(self._dashboard, entry)
        self._conversation.show_transcript(transcript, is_growing=is_growing)
        question = self._render_question(entry, *size) if entry and not self.view.is_typing else Content("")
        self._question.display = bool(question)
        self._question.set_content(question)
        asks = entry is not None and entry.why is AttentionReason.BLOCKED
        self.update_classes({"asks": asks, "here": is_selected, "typing": self.view.is_typing})
        title = self._format_title(entry) if entry else Content("")
        if title != self._title:
            self._title = title
            self.border_title = title
        self._draw_note()

    def _format_title(self, entry: AgentListEntry) -> Content:
        machine = self._dashboard.get_machine(entry)
        shape, part = wording.get_state_symbol_and_colour(entry)
        heading = show.fit_to_width(show.sanitize(entry.label.title or entry.caption), _HEADING_CELLS).rstrip()
        name = show.make_sanitized_content(f"{shape} {heading}  ", f"b $state-{part}")
        summary = wording.format_agent_summary(machine.fleet, entry, machine.now())
        return name + show.make_sanitized_content(summary, "$second")

    def _render_question(self, entry: AgentListEntry, width: int, height: int) -> Content:
        """Return the first lines of the question that an agent is waiting on.

        The tile's own content is not enough: a terminal may show only the answer options, and a conversation may not
        show the question at all.
        """
        if entry.state is not State.BLOCKED:
            return Content("")
        machine = self._dashboard.get_machine(entry)
        now = machine.now()
        asked = questions.find_reported_question(entry.agent, now) or questions.question_from_summary(
            wording.format_agent_summary(machine.fleet, entry, now)
        )
        text = rows.render_question_text(asked, width, tinted=not self.app.native_ansi_color)
        shown = text[: max(1, height * 2 // 3 - 1)]
        hidden = pluralize(len(text) - len(shown), "more line") if len(text) > len(shown) else ""
        return Content("\n").join(row.content for row in (rows.render_divider_line(hidden, width, "$second"), *shown))

    @on(TerminalView.Changed)
    def _handle_terminal_change(self, event: TerminalView.Changed) -> None:
        self._draw_note()
        if not self.has_class("here"):
            event.stop()  # this comes with every frame, and the grid needs it only for the tile in use

    @on(TerminalView.Resized)
    def _draw_note(self) -> None:
        """Say in the frame's lower edge that the keys go here, or what is out of sight."""
        view = self.view
        if view.rows_scrolled_up:
            note = f"{pluralize(view.rows_scrolled_up, 'line')} back"
        elif view.is_typing:
            note = "typing"
        elif view.hides_top_of_screen and self.has_class("here"):
            note = f"more above: {key_label_for('zoom', KeyContext.WALL)} zooms"
        elif view.hides_top_of_screen:
            note = "scroll for more ↑"
        else:
            note = ""
        if note != self._note:
            self._note = note
            self.border_subtitle = Content(note)
