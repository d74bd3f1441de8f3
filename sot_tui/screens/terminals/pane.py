"""The pane beside the agent list: the selected agent's header, its terminal, conversation or result, and its question.

The pane chooses among the three views and draws the labels around them. `question_placement.py` places the question.
The divider beside a question turns thick once the whole question has been on the screen.
"""

from time import monotonic
from typing import ClassVar

from textual import on
from textual.containers import Horizontal
from textual.content import Content
from textual.message import Message
lazy from textual.app import ComposeResult
lazy from textual.binding import BindingType

from sot_tui.base.plurals import pluralize
from sot_tui.fleet.values.states import State
from sot_tui.screens import actions, show
from sot_tui.screens.answers.view import AgentQuestionView
from sot_tui.screens.conversation.values import transcript_for_agent
from sot_tui.screens.conversation.view import ConversationView
from sot_tui.screens.list import wording
from sot_tui.screens.results.view import TaskResultView
from sot_tui.screens.reviews import status_text
from sot_tui.screens.terminals.divider import PaneDivider
from sot_tui.screens.terminals.heading import format_pane_header
from sot_tui.screens.terminals.question_placement import PaneState, QuestionPlacer, ShownQuestionState
from sot_tui.screens.terminals.search_line import PaneSearchLine
from sot_tui.screens.terminals.sizing import TerminalSizer
from sot_tui.screens.terminals.view import TerminalView
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.screens.terminals.last_exchange import LastExchange
lazy from sot_tui.screens.window_state import MachineState
lazy from sot_tui.wake.terminal import ScreenSnapshot

_MIN_WIDTH = 20
"""Text is laid out for at least this many cells, even if the pane is narrower or has no size yet."""
_HEADER_ROWS = 1
_PADDING = 1
"""The padding that `nav.tcss` gives the placeholder (top and right) and, beside the list, the result (top)."""
_RESULT_MARGIN_CELLS = 1
_EXCHANGE_ROWS = 1
_PLACEHOLDER_ROWS = 10
"""Enough for most agents' placeholder, so that moving the cursor causes no new layout."""
_BYTES_PER_KIB = 1024


class AgentPane(Horizontal):
    """Shows the selected agent's terminal, conversation or result, and its open question.

    All three views stay mounted, and `shows_result` and `shows_conversation` say which is in use. `_redraw_pane` sets
    `shown_question`, from which the list decides whether an answer key may act.
    """

    BLANK = True
    BINDINGS: ClassVar[list[BindingType]] = [
        *actions.make_key_bindings_for_context(actions.KeyContext.TERMINAL, "screen.")
    ]

    class Changed(Message):
        """Posted when the question changes, or the terminal connects or disconnects."""

    def __init__(self, machine_state: MachineState) -> None:
        super().__init__(id="pane")
        self._machine_state = machine_state
        """The state of the shown agent's machine."""
        self._entry: AgentListEntry | None = None
        """The shown agent's entry in the list."""
        self._default_placeholder = Content("")
        self._is_watched = False
        self.is_entered = False
        """Whether the user has moved the focus into the pane, to type or to read."""

        self.view = TerminalView(machine_state.client, id="terminal")
        """The agent's terminal."""
        self.view.can_focus = False
        self._sizer = TerminalSizer(self.view, machine_state.dashboard, is_passed_by=True)
        self.conversation = ConversationView(id="conversation")
        self.conversation.can_focus = False
        self.conversation.display = False
        self.result = TaskResultView()
        self.result.display = False
        self.shows_conversation = False
        self.shows_result = False
        self._prefers_conversation = False
        """Whether the user has switched the pane from terminals to conversations."""
        self._agent_with_dismissed_result = ""
        """The identity of the finished agent whose terminal the user has asked for in place of its result."""
        self._agent_scrolled_into_conversation = ""
        """The identity of the agent whose conversation is shown only because its terminal has no scrollback."""

        self._divider = PaneDivider()
        self._header = show.SanitizedTextWidget(id="card")
        self._warning = show.SanitizedTextWidget(id="format-warning")
        """Says that the agent's screen or log is not understood."""
        self._placeholder = show.SanitizedTextWidget(id="known")
        """The text that stands in for a missing terminal."""
        self._bottom_panel = show.SanitizedTextWidget(id="panel")
        """The agent's changed files and last exchange, in a large window."""
        self._exchange_line = show.SanitizedTextWidget(id="exchange")
        """The agent's last exchange, if there is no bottom panel."""
        self._last_exchange: LastExchange | None = None
        self._search_line = PaneSearchLine(
            self.view,
            self.conversation,
            shows_conversation=lambda: self.shows_conversation,
            can_switch_view=self._can_search_switch_view,
            switch_view=self._switch_view_for_search,
            show_error=self._show_error_for_shown_machine,
        )
        self.search_field = self._search_line.field

        self.request_view = AgentQuestionView(id="ask")
        self._question_placer = QuestionPlacer(
            self, self.view, self.conversation, self.request_view, self._count_content_rows
        )
        self.shown_question = ShownQuestionState()
        self.question_shown_at = 0.0
        """Monotonic time at which the shown question last changed."""
        self._last_posted_state: object = None

    def compose(self) -> ComposeResult:
        yield self._divider
        yield show.NonPaintingContainer(
            self._header,
            self._warning,
            self._placeholder,
            self.result,
            self.view,
            self.conversation,
            self.request_view,
            self._search_line,
            self._exchange_line,
            self._bottom_panel,
        )

    def on_mount(self) -> None:
        """Redraw after every layout change, since that can hide or reveal part of a question."""
        self.screen.screen_layout_refresh_signal.subscribe(self, lambda _: self._redraw_pane())

    def show_agent(self, entry: AgentListEntry | None, placeholder: Content, *, watched: bool) -> None:
        """Show an agent, or `placeholder` if there is none. Its terminal is connected only while `watched` is true."""
        self._entry = entry
        self._default_placeholder = placeholder
        self._is_watched = watched
        machine = self._machine_state.dashboard.get_machine(entry)
        self._machine_state = machine
        if not self._is_showing_agent(self._agent_with_dismissed_result):
            self._agent_with_dismissed_result = ""
        self.shows_result = self.would_show_result(entry)
        should_connect = watched and not machine.outage and not self.shows_result
        row = entry.agent.row if entry and should_connect else None
        self.view.switch_to_agent_terminal(row, machine.client)
        self._choose_view_and_redraw()
        if self._last_exchange is None and self._is_there_any_mail():
            self.call_after_refresh(self._start_following_mail)
        # A session that runs outside our terminals can only be shown as a conversation.
        if any(session.transcript and not session.row for session in machine.fleet.sessions.values()):
            self.conversation.preload_renderer_in_background()

    def fit_terminal(self, size: tuple[int, int]) -> None:
        """Give the terminal this size, unless another view is shown in its place."""
        self._sizer.fit(None if self.shows_conversation else self._entry, size, may_be_small=True)

    def _is_there_any_mail(self) -> bool:
        machines = self._machine_state.dashboard.machines.values()
        return any(inbox.total for machine in machines for inbox in machine.fleet.mail.values())

    def _start_following_mail(self) -> None:
        if self._last_exchange is None:
            self._last_exchange = LastExchange(self, self._machine_state, on_loaded=self._redraw_pane)
            self._redraw_pane()

    def show_bottom_panel(self, *, is_shown: bool) -> None:
        self._bottom_panel.display = is_shown

    def _is_showing_agent(self, identity: str) -> bool:
        return self._entry is not None and self._entry.identity == identity

    def _show_error_for_shown_machine(self, message: str) -> None:
        self._machine_state.show_error(message)

    # -- choosing the view ---------------------------------------------------------------------------------------------

    def would_show_result(self, entry: AgentListEntry | None) -> bool:
        """Return whether a finished task's result is shown. Entering the pane shows its terminal instead."""
        if entry is None or not entry.has_result:
            return False
        if self.is_entered or self._prefers_conversation:
            return False
        if self._machine_state.dashboard.get_machine(entry).outage:
            return False
        if entry.identity == self._agent_with_dismissed_result:
            return False
        return bool(entry.agent.row or entry.agent.session)

    def leave_result(self) -> None:
        """Show the agent's terminal in place of its result, until the user selects another agent or view."""
        self._agent_with_dismissed_result = self._entry.identity if self._entry else ""

    @property
    def visible_terminal_or_conversation(self) -> TerminalView | ConversationView:
        """The view that is shown now: the terminal or the conversation."""
        return self.conversation if self.shows_conversation else self.view

    @property
    def is_scrolled_away_from_end(self) -> bool:
        """Whether the user has scrolled away from the end."""
        if self.shows_conversation:
            return bool(self._agent_scrolled_into_conversation) or not self.conversation.frame.at_end
        return bool(self.view.rows_scrolled_up)

    def scroll_to_end(self) -> None:
        """Scroll to the end, and return to the terminal if scrolling had switched to the conversation."""
        self.visible_terminal_or_conversation.action_last()
        if self._agent_scrolled_into_conversation:
            self.show_conversation_or_terminal(to_conversation=False)

    def show_conversation_or_terminal(self, *, to_conversation: bool) -> None:
        """Switch the pane between showing the selected agent's conversation and its terminal."""
        self.close_search()
        self._prefers_conversation = to_conversation
        self._agent_scrolled_into_conversation = ""
        self._agent_with_dismissed_result = ""
        self._choose_view_and_redraw()

    @on(TerminalView.NoScrollback)
    def _switch_to_conversation_on_scroll(self, event: TerminalView.NoScrollback) -> None:
        if self._entry and not self.shows_conversation:
            self._agent_scrolled_into_conversation = self._entry.identity
            self._choose_view_and_redraw()
        self.conversation.move_by_lines(event.lines)

    @on(ConversationView.ScrolledPastEnd)
    def _return_to_terminal_if_scrolled_away(self) -> None:
        if self._agent_scrolled_into_conversation:
            self.scroll_to_end()

    def _choose_view_and_redraw(self) -> None:
        """Decide between the terminal and the conversation. An agent that has only a conversation shows that."""
        entry = self._entry
        terminal = self.view
        may_read_transcript = not self._machine_state.outage and not self.shows_result
        transcript = transcript_for_agent(self._machine_state.dashboard, entry) if may_read_transcript else None
        if terminal.is_typing or not self._is_showing_agent(self._agent_scrolled_into_conversation):
            self._agent_scrolled_into_conversation = ""

        if entry and transcript and entry.agent.row:
            has_dialog = self._is_blocked_without_request(entry)
            terminal.has_conversation = not terminal.is_typing and not has_dialog
            self.shows_conversation = self._should_conversation_replace_terminal(entry, has_dialog=has_dialog)
        else:
            terminal.has_conversation = False
            self.shows_conversation = transcript is not None

        shown_transcript = transcript if self.shows_conversation and self._is_watched else None
        is_growing = entry is not None and entry.state is State.WORKING
        self.conversation.show_transcript(shown_transcript, is_growing=is_growing)
        self._redraw_pane()

    def _is_blocked_without_request(self, entry: AgentListEntry) -> bool:
        return entry.state is State.BLOCKED and not entry.agent.answerable_requests(self._machine_state.now())

    def _should_conversation_replace_terminal(self, entry: AgentListEntry, *, has_dialog: bool) -> bool:
        """Decide for an agent that has both. `has_dialog` says that it waits at a dialog that only keys can answer."""
        if self.view.is_typing:
            return False
        if has_dialog and not self.is_entered:  # the user can read such a dialog only on the terminal
            return False
        is_chosen_by_user = self._prefers_conversation or bool(self._agent_scrolled_into_conversation)
        return is_chosen_by_user or entry.agent.is_resting

    # -- drawing -------------------------------------------------------------------------------------------------------

    @on(TerminalView.Changed)
    def _handle_terminal_change(self, event: TerminalView.Changed) -> None:
        event.stop()  # this message comes with every frame, and would wake each container above the pane
        self._redraw_pane()

    @on(ConversationView.Changed)
    @on(AgentQuestionView.Scrolled)
    def _redraw_pane(self) -> None:
        """Update the question, the result and the labels. Post `Changed` if the question or the view has changed."""
        if not self.is_attached or not self.view.is_attached:
            return
        fleet = self._machine_state.fleet
        now = self._machine_state.now()
        width = max(_MIN_WIDTH, self._header.size.width)
        self._draw_warning(fleet)
        state = self._capture_state(width)
        self._draw_exchange_line(state)
        placed = self._question_placer.place_question(state)
        self._draw_placeholder(fleet, now, placed.shown)
        self._draw_result(width)
        self._draw_header(fleet, now, width, placed.shown)
        self._draw_bottom_panel(fleet, width)
        self._search_line.update_match_count()
        self._draw_divider(thick_rows=placed.window_rows if placed.shown.fully_visible else range(0))
        # Below the list, a terminal has the window's whole width, as it does for typing.
        self.set_class(self.view.display and placed.shown.question is None and not self.has_class("beside"), "flush")
        self._publish_changes(placed.shown)

    def _capture_state(self, width: int) -> PaneState:
        return PaneState(
            machine=self._machine_state,
            entry=self._entry,
            width=width,
            shows_conversation=self.shows_conversation,
            is_entered=self.is_entered,
            is_watched=self._is_watched,
        )

    def _count_content_rows(self) -> int:
        """Return how many rows the pane has between its header and its bottom panel or last exchange."""
        panel_rows = self._bottom_panel.outer_size.height if self._bottom_panel.display else 0
        return self.size.height - self._count_top_rows() - panel_rows - self._count_exchange_rows()

    def _count_exchange_rows(self) -> int:
        return _EXCHANGE_ROWS if self._exchange_line.display else 0

    def _count_top_rows(self) -> int:
        warning_rows = self._warning.outer_size.height if self._warning.display else 0
        return _HEADER_ROWS + warning_rows

    def _draw_warning(self, fleet: Fleet) -> None:
        warning = fleet.format_warnings.get(self._entry.agent.id) if self._entry else None
        # A terminal in which the user types has the size of the whole pane.
        self._warning.display = warning is not None and not self.view.is_typing
        if warning:
            self._warning.set_content(show.make_sanitized_content(warning.text))

    def _draw_placeholder(self, fleet: Fleet, now: float, shown: ShownQuestionState) -> None:
        """Say why there is nothing to show: no agent is selected, its machine is offline, or it has no terminal."""
        entry = self._entry
        terminal = self.view
        has_terminal = terminal.current_snapshot is not None or terminal.is_opening or terminal.is_live
        has_view = self.shows_result or self.shows_conversation or has_terminal
        outage = self._machine_state.outage
        if entry and outage:
            reason = outage.format_headline_and_reason(self._machine_state.dashboard.now())
            text = wording.format_last_known_agent_state(fleet, entry, now, reason)
        elif entry and not has_view and not shown.is_reported:
            reason = terminal.not_live.message if terminal.not_live else ""
            text = wording.format_text_for_unavailable_terminal(fleet, entry, now, reason)
        else:
            text = self._default_placeholder

        self._placeholder.display = bool(text)
        self._placeholder.set_content(text)
        if text:
            # The text holds ages. Without a limit on its height, each change of an age would repaint the whole pane.
            text_width = max(1, self._header.size.width - _PADDING)
            needed_rows = text.get_height({}, text_width) + _PADDING
            self._placeholder.styles.max_height = max(needed_rows, _PLACEHOLDER_ROWS)

    def _draw_result(self, width: int) -> None:
        self.result.display = self.shows_result
        if self._entry and self.shows_result:
            rows = self.size.height - self._count_top_rows() - self._count_exchange_rows()
            if self.has_class("beside"):
                rows -= _PADDING
            self.result.show_result(self._machine_state, self._entry, width - _RESULT_MARGIN_CELLS, rows)

    def _draw_header(self, fleet: Fleet, now: float, width: int, shown: ShownQuestionState) -> None:
        entry = self._entry
        if entry is None:
            self._header.set_content(Content(""))
            return
        git_details = () if self.shows_result else status_text.format_git_summary_for_pane(fleet, entry, now)
        view_status = self._format_view_status(shown)
        self._header.set_content(format_pane_header(fleet, entry, now, view_status, width, git_details))

    def _format_view_status(self, shown: ShownQuestionState) -> str:
        """Return the note at the header's right end that says why the view is not live or not complete, or ""."""
        terminal = self.view
        snapshot = terminal.snapshot
        if self.shows_conversation:
            return "" if self.conversation.frame.at_end else "more below ↓"
        if snapshot is None or not terminal.display:
            if not (terminal.not_live and terminal.not_live.screen):
                return ""
            return "last screen, cropped" if terminal.hides_columns or terminal.hides_rows else "last screen"
        if shown.is_reported and terminal.is_typing:
            return "its question is in the list"
        if terminal.rows_scrolled_up:
            return f"{pluralize(terminal.rows_scrolled_up, 'line')} back"
        if snapshot.lag:
            return f"{max(1, snapshot.lag // _BYTES_PER_KIB)} KiB behind"
        return self._describe_cropping(snapshot.screen, shown)

    def _describe_cropping(self, screen: ScreenSnapshot, shown: ShownQuestionState) -> str:
        terminal = self.view
        # Below the list, the bar beside a question takes one column of the terminal.
        is_only_bar = shown.question is not None and screen.columns == terminal.outer_size.width + 1
        if terminal.hides_columns and not is_only_bar:
            return "cropped" if terminal.is_typing else f"cropped ({actions.key_label_for('to_terminal')})"
        if shown.question or not terminal.hides_rows:
            return ""
        return "cropped" if self.is_entered else f"cropped above ({actions.key_label_for('scroll_back')})"

    def _draw_bottom_panel(self, fleet: Fleet, width: int) -> None:
        if not self._bottom_panel.display:
            return
        if self._entry is None:
            content = Content("")
        else:
            content = status_text.render_changes_panel(fleet, self._entry, width, self._format_last_exchange)
        self._bottom_panel.set_content(content)

    def _draw_exchange_line(self, state: PaneState) -> None:
        """Name the last exchange in the pane's last row, unless an entered view or a question needs that row."""
        line = self._exchange_line
        exchange = self._last_exchange
        entry = self._entry_with_mail
        if exchange is None or entry is None or (self.view.is_typing and not self._bottom_panel.display):
            line.display = False
            return
        if self._is_watched:
            exchange.load_if_outdated(entry)
        text = self._format_last_exchange(state.width)
        # The row stays while the next agent's mail is loaded, so that moving the cursor causes no needless layout.
        is_wanted = bool(text) or (line.display and exchange.is_loading(entry))
        line.display = is_wanted and self._has_row_to_spare(state)
        line.set_content(text)

    def _has_row_to_spare(self, state: PaneState) -> bool:
        if self.is_entered or self._bottom_panel.display:
            return False
        if self.shows_result and state.entry and state.entry.state is State.BLOCKED:
            return False  # the question is part of the result, which lists the messages itself
        other_rows = self.size.height - self._count_top_rows() - _EXCHANGE_ROWS
        return self._question_placer.count_question_rows(state) < other_rows

    @property
    def _entry_with_mail(self) -> AgentListEntry | None:
        """The shown agent, if it has an address and its machine can be asked."""
        entry = self._entry
        return entry if entry and entry.agent.address and not self._machine_state.outage else None

    def _format_last_exchange(self, width: int) -> Content:
        entry = self._entry_with_mail
        if self._last_exchange is None or entry is None:
            return Content("")
        return self._last_exchange.format_line(entry, width - _PADDING, names_key=not self.view.is_typing)

    def _draw_divider(self, thick_rows: range) -> None:
        """Draw the line at the pane's left edge. `thick_rows` are rows of the window."""
        top = self.region.y if thick_rows else 0
        thick_lines = range(thick_rows.start - top, thick_rows.stop - top)
        self._divider.show_state(thick_lines, is_beside_list=self.has_class("beside"), is_entered=self.is_entered)

    def _publish_changes(self, shown: ShownQuestionState) -> None:
        """Set `shown_question`, and post `Changed` if the question, the connection or the view is not as before."""
        if shown != self.shown_question:
            self.shown_question = shown
            self.question_shown_at = monotonic()
        view = self.view
        connection = (view.is_live, view.is_opening, view.is_typing and view.is_input_held())
        state = (shown, connection, self.shows_conversation, self.shows_result)
        if state != self._last_posted_state:
            self._last_posted_state = state
            self.post_message(self.Changed())

    # -- input ---------------------------------------------------------------------------------------------------------

    @on(TerminalView.Clicked)
    def _answer_by_click(self, event: TerminalView.Clicked) -> None:
        """If the user clicked an option of a dialog in the agent's terminal, answer with that option.

        Any other click is passed on, and focuses the terminal.
        """
        key = self._question_placer.keys_by_row.get(event.screen_row)
        if key and event.on_text and not self.view.is_typing:
            event.stop()
            self.app.call_later(self.app.run_action, f"act('answer', '{key}')", self.screen)

    def open_search(self) -> None:
        self._search_line.open()

    def close_search(self) -> None:
        self._search_line.close()

    def handle_search_key(self, key: str) -> bool:
        return self._search_line.handle_search_key(key)

    def _can_search_switch_view(self) -> bool:
        """Return whether the agent has a conversation behind its terminal, and nothing holds the pane to either."""
        entry = self._entry
        if entry is None or entry.agent.row is None or self._machine_state.outage:
            return False
        if self.view.is_typing or self._prefers_conversation or entry.agent.is_resting:
            return False
        return transcript_for_agent(self._machine_state.dashboard, entry) is not None

    def _switch_view_for_search(self, *, to_conversation: bool) -> None:
        """Show the conversation as scrolling up does, so that the same keys lead back to the terminal."""
        self._agent_scrolled_into_conversation = self._entry.identity if self._entry and to_conversation else ""
        self._choose_view_and_redraw()
