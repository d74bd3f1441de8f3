"""Where the pane or a tile shows an agent's open question, and whether the terminal or the conversation stays above it.

A question reaches the dashboard in two ways. A *request* is reported by the agent's hook or server, or sent by mail.
A *dialog* is detected on the screen of the agent's terminal. Often both stand for the same question.

A question is never shown twice. The pane draws a request in place of the agent's own dialog, unless the user has
entered the pane. Any other dialog is shown as the agent drew it, or like a request if it does not fit.
"""

from collections.abc import Callable
from time import monotonic
from typing import NamedTuple

from textual.content import Content
lazy from textual.widget import Widget

from sot_tui.base.records import Record
from sot_tui.fleet.values.requests import NON_BLOCKING
from sot_tui.fleet.values.states import State
from sot_tui.screens import show
from sot_tui.screens.answers.questions import AgentQuestion, question_from_request
from sot_tui.screens.answers.rows import render_answer_hints_below_dialog
from sot_tui.screens.list import wording
from sot_tui.screens.terminals.question import DetectedTerminalDialog, detect_dialog_on_screen
from sot_tui.screens.terminals.viewport import is_row_blank
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.answers.view import AgentQuestionView
lazy from sot_tui.screens.conversation.view import ConversationView
lazy from sot_tui.screens.terminals.view import TerminalView
lazy from sot_tui.screens.window_state import MachineState
lazy from sot_tui.wake.terminal import ScreenSnapshot

_GAP_ROWS = 1
"""The blank rows between a conversation and the question below it."""


class ShownQuestionState(NamedTuple):
    """The question that the pane shows, and whether the user could read all of it."""

    question: AgentQuestion | None = None
    fully_visible: bool = False
    """Whether the question is on the screen now, and each of its rows has been shown at some time."""

    @property
    def is_reported(self) -> bool:
        """Whether there is a question that is known without the agent's screen."""
        return self.question is not None and not self.question.is_from_screen


class PlacedQuestion(Record):
    """A shown question and its position. By default, there is no question."""

    shown: ShownQuestionState = ShownQuestionState()
    window_rows: range = range(0)
    """The rows of the dashboard's window that the question occupies."""


class PaneState(Record):
    """What the pane shows during one redraw."""

    machine: MachineState
    entry: AgentListEntry | None
    width: int
    shows_conversation: bool
    is_entered: bool
    """Whether the user has moved the focus into the pane, to type or to read."""
    is_watched: bool
    """Whether the pane is in sight, and not hidden or covered by another screen."""
    names_keys: bool = True
    """Whether a note may name the list's keys. They do not work in a tile."""


class _OpenQuestion(NamedTuple):
    """A blocked agent's first open request, and the dialog in its terminal. Either or both may be missing."""

    request: AgentQuestion | None = None
    dialog: DetectedTerminalDialog | None = None
    other_request_count: int = 0
    """How many more of the agent's requests wait for an answer."""


class QuestionPlacer:
    """Divides the pane between the question view and the terminal or conversation above it.

    `count_content_rows` returns how many of the pane's rows these views have between them.
    """

    def __init__(
        self,
        pane: Widget,
        terminal: TerminalView,
        conversation: ConversationView,
        question_view: AgentQuestionView,
        count_content_rows: Callable[[], int],
    ) -> None:
        self._pane = pane
        self._terminal = terminal
        self._conversation = conversation
        self._question_view = question_view
        self._count_content_rows = count_content_rows
        self.keys_by_row: dict[int, str] = {}
        """The key of each option of the agent's own dialog, by the option's row in the window."""
        self._max_terminal_height: int | None = None
        """Ends the terminal at the agent's own dialog, so that the extra answers come directly below the dialog."""
        self._parsed_screen: ScreenSnapshot | None = None
        self._parsed_dialog: DetectedTerminalDialog | None = None
        """The dialog on `_parsed_screen`, kept so that each screen is parsed only once."""

    def place_question(self, state: PaneState) -> PlacedQuestion:
        """Show the agent's open question or else a note on its state, and show or hide the views above."""
        previous_keys_by_row = self.keys_by_row
        previous_max_height = self._max_terminal_height
        placed = self._arrange_views(state)
        if self._max_terminal_height != previous_max_height:
            self._terminal.styles.max_height = self._max_terminal_height
        if self.keys_by_row != previous_keys_by_row:
            # A dialog's options have moved, so a click now may have been aimed at their old positions.
            self._question_view.moved_at = monotonic()
        return placed

    def count_question_rows(self, state: PaneState) -> int:
        """Return how many rows are enough for the agent's open question, however it is shown; 0 if it has none."""
        if state.entry is None or state.entry.state is not State.BLOCKED:
            return 0
        request, dialog, _ = self._find_open_question(state)
        if request:
            return self._question_view.count_rows_needed_for_question(request, state.width)
        if dialog and not dialog.question.is_cut:
            footer = render_answer_hints_below_dialog(dialog.question, state.width)
            rewrapped_rows = self._question_view.count_rows_needed_for_question(dialog.question, state.width)
            return max(len(dialog.rows) + len(footer), rewrapped_rows)
        # The question may be anywhere on the agent's screen, or in the note that stands below it or in its place.
        screen = self._terminal.current_snapshot
        text_rows = sum(not is_row_blank(row) for row in screen.rows) if screen else 0
        note = _format_note_below_conversation(state, state.entry)
        note_rows = note.get_height({}, state.width - 1) + _GAP_ROWS
        return text_rows + note_rows

    def _arrange_views(self, state: PaneState) -> PlacedQuestion:
        fleet = state.machine.fleet
        now = state.machine.now()
        terminal = self._terminal
        request, dialog, other_request_count = self._find_open_question(state)
        self.keys_by_row = {}
        self._max_terminal_height = None

        if state.entry and state.shows_conversation:
            terminal.display = False
            if request:
                return self._show_request_below_conversation(state, request, other_request_count)
            self._conversation.display = True
            self._question_view.show_note_instead_of_question(_format_note_below_conversation(state, state.entry))
            return PlacedQuestion()

        self._conversation.display = False
        has_screen = terminal.current_snapshot is not None
        has_terminal = state.is_entered or has_screen or terminal.is_opening or terminal.is_live
        if request and not state.is_entered:
            # A terminal may stay above the request only if it will not ask the same question: either its dialog was
            # found and can be hidden, or it has none because the request blocks nothing.
            is_asked_once = dialog is not None or request.request.channel in NON_BLOCKING
            terminal.display = has_terminal and is_asked_once and self._does_question_fit(request, state.width)
            terminal.hide_rows_starting_at(dialog.rows.start if dialog else None)
            return self._show_in_question_view(state, request, other_request_count)

        # `display` is set only once in a redraw. Each change of it asks for a layout, and so for the next redraw.
        if dialog and not terminal.is_typing:
            return self._show_terminal_dialog(state, dialog)

        terminal.display = has_terminal
        terminal.hide_rows_starting_at(None)
        # The note names the dashboard's keys, which do nothing while keys are meant for the terminal.
        are_keys_for_terminal = terminal.is_typing or terminal.is_input_held()
        if state.entry and has_screen and state.names_keys and not are_keys_for_terminal:
            note = wording.format_note_below_terminal(fleet, state.entry, now)
        else:
            note = Content("")
        self._question_view.show_note_instead_of_question(note)
        # A hook may hold a request for which the agent draws no dialog. It is returned, but not as visible.
        undrawn_request = None if dialog else request
        return PlacedQuestion(ShownQuestionState(undrawn_request))

    # -- finding the question ------------------------------------------------------------------------------------------

    def _find_open_question(self, state: PaneState) -> _OpenQuestion:
        entry = state.entry
        if entry is None or entry.state is not State.BLOCKED or state.machine.outage:
            return _OpenQuestion()
        requests = entry.agent.answerable_requests(state.machine.now())
        if not requests:
            dialog = None if self._terminal.is_typing else self._detect_dialog()
            return _OpenQuestion(dialog=dialog)
        first, *others = requests
        request = question_from_request(first, entry.agent.work_folder)
        if first.channel not in NON_BLOCKING:
            return _OpenQuestion(request, self._detect_dialog(), len(others))
        # This request blocks nothing in the terminal, so a digit typed there is not meant as its answer.
        if state.is_entered:
            return _OpenQuestion()
        return _OpenQuestion(request, other_request_count=len(others))

    def _detect_dialog(self) -> DetectedTerminalDialog | None:
        """Return the dialog on the terminal's screen. The last screen of a terminal that has ended does not count."""
        screen = self._terminal.current_snapshot if self._terminal.is_live else None
        if screen is not self._parsed_screen:
            self._parsed_dialog = None if screen is None else detect_dialog_on_screen(screen)
            self._parsed_screen = screen
        return self._parsed_dialog

    # -- showing the question ------------------------------------------------------------------------------------------

    def _show_request_below_conversation(
        self, state: PaneState, request: AgentQuestion, other_request_count: int
    ) -> PlacedQuestion:
        """Show a request. If it needs the whole pane, hide the conversation, unless the user has entered the pane."""
        self._conversation.display = state.is_entered or self._does_question_fit(request, state.width, _GAP_ROWS)
        gap = _GAP_ROWS if self._does_question_fit(request, state.width, _GAP_ROWS) else 0
        return self._show_in_question_view(state, request, other_request_count, gap)

    def _show_terminal_dialog(self, state: PaneState, dialog: DetectedTerminalDialog) -> PlacedQuestion:
        """Show the agent's own dialog with a footer. If it is too large, rewrap its question in the question view."""
        terminal = self._terminal
        question = dialog.question
        footer = render_answer_hints_below_dialog(question, state.width)
        rows_above_footer = self._count_content_rows() - len(footer)
        may_rewrap = not question.is_cut and not state.is_entered
        is_too_large = dialog.columns > state.width or len(dialog.rows) > rows_above_footer
        if may_rewrap and is_too_large:
            terminal.display = self._does_question_fit(question, state.width)
            terminal.hide_rows_starting_at(dialog.rows.start)
            return self._show_in_question_view(state, question, other_request_count=0)

        terminal.display = True
        terminal.hide_rows_starting_at(dialog.rows.stop)
        self._max_terminal_height = dialog.rows.stop
        self._question_view.show_only_footer_rows(footer)
        located = terminal.locate_screen_rows(dialog.rows, dialog.columns)
        self.keys_by_row = {
            window_row: dialog.keys_by_row[row] for window_row, row in located.items() if row in dialog.keys_by_row
        }
        window_rows = range(min(located), max(located) + 1) if located else range(0)
        is_whole = bool(window_rows) and not question.is_cut
        fully_visible = self._is_question_view_on_screen() and is_whole
        return PlacedQuestion(ShownQuestionState(question, fully_visible), window_rows)

    def _show_in_question_view(
        self, state: PaneState, question: AgentQuestion, other_request_count: int, gap: int = 0
    ) -> PlacedQuestion:
        question_view = self._question_view
        max_rows = self._count_content_rows() - gap
        ticked_keys = state.machine.dashboard.ticks.list_ticked_option_keys(question)
        question_view.show_question(question, state.width, max_rows, ticked_keys, other_request_count, gap=gap)
        is_on_screen = self._is_question_view_on_screen()
        if is_on_screen and state.is_watched and self._pane.screen.is_active:
            question_view.mark_visible_rows_seen()
        fully_visible = is_on_screen and question_view.all_seen
        return PlacedQuestion(ShownQuestionState(question, fully_visible), question_view.region.line_range)

    def _does_question_fit(self, question: AgentQuestion, width: int, gap: int = 0) -> bool:
        """Return whether the question leaves at least one row for the terminal or conversation above it."""
        return self._question_view.count_rows_needed_for_question(question, width) + gap < self._count_content_rows()

    def _is_question_view_on_screen(self) -> bool:
        if not self._pane.display or not self._question_view.is_laid_out:
            return False
        return self._pane.region.contains_region(self._question_view.region)


def _format_note_below_conversation(state: PaneState, entry: AgentListEntry) -> Content:
    """Describe the state of an agent that has no request that the pane could show."""
    fleet = state.machine.fleet
    now = state.machine.now()
    if entry.state is State.BLOCKED:
        summary = show.make_sanitized_content(wording.format_agent_summary(fleet, entry, now), "$state-blocked")
        advice = show.make_sanitized_content(wording.explain_how_to_answer_question(entry, now), "$second")
        return summary + "\n" + advice if state.names_keys else summary
    if not state.names_keys:
        return Content("")
    if entry.agent.row or entry.state is not State.ENDED:
        return wording.format_note_below_terminal(fleet, entry, now)
    return show.make_sanitized_content(wording.format_agent_state_and_summary(fleet, entry, now))
