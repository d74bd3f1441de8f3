"""One tile of the grid: an agent's terminal or conversation, and its question, in a frame with its name."""

from time import monotonic

from textual import on
from textual.containers import Vertical
from textual.content import Content
from textual.message import Message
lazy from textual.events import Click

from sot_tui.base.plurals import pluralize
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.fleet.values.states import State
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.answers.view import AgentQuestionView
from sot_tui.screens.conversation.values import transcript_for_agent
from sot_tui.screens.conversation.view import ConversationView
from sot_tui.screens.list import wording
from sot_tui.screens.terminals.question_placement import PaneState, QuestionPlacer, ShownQuestionState
from sot_tui.screens.terminals.sizing import TerminalSizer
from sot_tui.screens.terminals.view import TerminalView
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.window_state import DashboardState

POLL_SECS = 0.5
"""All watched terminals are polled at the same instants, so that the grid is painted once for all of them."""
_HEADING_CELLS = 40
_MIN_WIDTH = 20
"""A question is laid out for at least this many cells, even if the tile has no size yet."""


class _TileTerminal(TerminalView, can_focus=False):
    def _next_poll_delay(self, spent: float) -> float:
        if self.is_typing:
            return super()._next_poll_delay(spent)
        return POLL_SECS - monotonic() % POLL_SECS


class _TileConversation(ConversationView, can_focus=False):
    ALLOW_SELECT = False


class _TileQuestion(AgentQuestionView):
    def on_click(self, event: Click) -> None:
        """Answer nothing. A click in a tile types there, and an answer would go to the selected tile."""
        event.prevent_default()


class GridTile(Vertical):
    """Shows one agent. The frame is heavy if the tile is selected, and double while the user types in it."""

    DEFAULT_CSS = """
    GridTile { border: round $foreground 25%; border-title-color: $foreground; border-subtitle-color: $second; }
    GridTile.asks { border: round $state-blocked; }
    GridTile.here { border: heavy $primary; }
    GridTile.typing { border: double $primary; }
    GridTile #question { height: auto; display: none; }
    """

    class QuestionChanged(Message):
        """Posted when the tile shows another question, or more or less of it."""

    def __init__(self, dashboard: DashboardState) -> None:
        self.view: TerminalView = _TileTerminal(dashboard.local.client)
        self._conversation = _TileConversation()
        self.request_view: AgentQuestionView = _TileQuestion(id="question")
        super().__init__(self.view, self._conversation, self.request_view, classes="tile")
        self._dashboard = dashboard
        self._sizer = TerminalSizer(self.view, dashboard, is_passed_by=False)
        self._question_placer = QuestionPlacer(
            self, self.view, self._conversation, self.request_view, lambda: self.size.height
        )
        self._entry: AgentListEntry | None = None
        self.shown_question = ShownQuestionState()
        self.question_shown_at = 0.0
        """Monotonic time at which the shown question last changed."""
        self._title = Content("")
        self._note = ""

    def on_mount(self) -> None:
        """A change of the layout can hide or reveal part of a question."""
        self.screen.screen_layout_refresh_signal.subscribe(self, lambda _: self._draw_question())

    def show_agent(self, entry: AgentListEntry | None, *, is_selected: bool) -> None:
        """Show an agent, or an empty frame."""
        self._entry = entry
        machine = self._dashboard.get_machine(entry)
        row = entry.agent.row if entry else None
        self.view.switch_to_agent_terminal(row, machine.client)
        is_growing = entry is not None and entry.state is State.WORKING
        transcript = None if row else transcript_for_agent(self._dashboard, entry)
        self._conversation.show_transcript(transcript, is_growing=is_growing)
        self._draw_question()
        asks = entry is not None and entry.why is AttentionReason.BLOCKED
        self.update_classes({"asks": asks, "here": is_selected, "typing": self.view.is_typing})
        title = self._format_title(entry) if entry else Content("")
        if title != self._title:
            self._title = title
            self.border_title = title
        self._draw_note()

    def fit_terminal(self) -> None:
        """Give the terminal the size of this tile, once the tile has one."""
        if self.size.area:
            self._sizer.fit(self._entry, (self.size.width, self.size.height))

    def _format_title(self, entry: AgentListEntry) -> Content:
        machine = self._dashboard.get_machine(entry)
        shape, part = wording.get_state_symbol_and_colour(entry)
        heading = show.fit_to_width(show.sanitize(entry.label.title or entry.caption), _HEADING_CELLS).rstrip()
        name = show.make_sanitized_content(f"{shape} {heading}  ", f"b $state-{part}")
        summary = wording.format_agent_summary(machine.fleet, entry, machine.now())
        return name + show.make_sanitized_content(summary, "$second")

    @on(AgentQuestionView.Scrolled)
    def _draw_question(self) -> None:
        if not self.is_attached or not self.view.is_attached:
            return
        entry = self._entry
        state = PaneState(
            machine=self._dashboard.get_machine(entry),
            entry=entry,
            width=max(_MIN_WIDTH, self.size.width),
            shows_conversation=entry is not None and entry.agent.row is None,
            is_entered=self.view.is_typing,
            is_watched=True,
            names_keys=False,
        )
        shown = self._question_placer.place_question(state).shown
        if shown != self.shown_question:
            self.shown_question = shown
            self.question_shown_at = monotonic()
            self.post_message(self.QuestionChanged())

    @on(TerminalView.Changed)
    def _handle_terminal_change(self, event: TerminalView.Changed) -> None:
        if self._entry and self._entry.state is State.BLOCKED:
            self._draw_question()
        self._draw_note()
        if not self.has_class("here"):
            event.stop()  # this comes with every frame, and the grid needs it only for the tile in use

    @on(TerminalView.Resized)
    def _draw_note(self) -> None:
        """Say in the frame's lower edge that the keys go here, or what is out of sight."""
        view = self.view
        is_cropped = view.display and (view.hides_columns or (view.hides_rows and not self.shown_question.question))
        if view.rows_scrolled_up:
            note = f"{pluralize(view.rows_scrolled_up, 'line')} back"
        elif view.is_typing:
            note = "typing · cropped" if is_cropped else "typing"
        elif is_cropped and self.has_class("here"):
            note = f"cropped: {key_label_for('zoom', KeyContext.WALL)} full screen"
        else:
            note = "cropped" if is_cropped else ""
        if note != self._note:
            self._note = note
            self.border_subtitle = Content(note)
