"""The pane beside the agent list: the selected agent's header, its terminal, conversation or result, and its question.

A question is never shown twice. If sot-tui received it through the agent's hook or server, the pane draws it in place
of the agent's own dialog, unless the user is typing in that terminal. Any other dialog is shown as the agent drew it,
and rewrapped only if it does not fit.

The divider beside a question turns thick once the whole question has been on the screen.
"""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING, ClassVar

from textual import on, work
from textual.containers import Horizontal
from textual.content import Content
from textual.message import Message
from textual.widgets import Input

from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import NamedTuple
from sot_tui.engine.client import InboxMessage, ReadInbox
from sot_tui.fleet.values import MAIL, State
from sot_tui.screens import actions, show
from sot_tui.screens.changes import status_text
from sot_tui.screens.conversation.values import transcript_for_agent
from sot_tui.screens.conversation.view import ConversationView
from sot_tui.screens.list import wording
from sot_tui.screens.requests import questions, rows
from sot_tui.screens.requests.view import AgentQuestionView
from sot_tui.screens.results.view import TaskResultView
from sot_tui.screens.terminal import question
from sot_tui.screens.terminal.heading import format_pane_header
from sot_tui.screens.terminal.view import TerminalView
from sot_tui.screens.widgets.field import TextField

if TYPE_CHECKING:
    from textual.app import ComposeResult
    from textual.binding import BindingType

    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.screens.terminal.question import DetectedTerminalDialog
    from sot_tui.screens.window_state import WindowState
    from sot_tui.wake.terminal import ScreenSnapshot

RECENT_MESSAGES = 4
_PLACEHOLDER_ROWS = RECENT_MESSAGES + 6
"""Enough for most agents, so that moving the cursor causes no new layout."""


class ShownQuestionState(NamedTuple):
    """The question that the pane shows, and whether the user could read all of it."""

    question: questions.AgentQuestion | None = None
    fully_visible: bool = False
    """Whether it is on the screen, and every row of it has been."""

    @property
    def is_reported(self) -> bool:
        """Whether there is a question that is known without the agent's screen."""
        return self.question is not None and not self.question.is_from_screen


class AgentPane(Horizontal):
    """Shows the selected agent's terminal or conversation, and its open question."""

    BLANK = True
    BINDINGS: ClassVar[list[BindingType]] = [
        *actions.make_key_bindings_for_context(actions.KeyContext.TERMINAL, "screen.")
    ]

    class Changed(Message):
        """Posted when the question changes, or the terminal connects or disconnects."""

    def __init__(self, window_state: WindowState) -> None:
        super().__init__(id="pane")
        self._window_state = window_state
        """The state of the shown agent's machine."""
        self.view = TerminalView(window_state.client, id="terminal")
        self.conversation = ConversationView(id="conversation")
        self.view.can_focus = self.conversation.can_focus = self.conversation.display = False
        self.shows_conversation = False
        self._prefers_conversation = False
        """Whether the user has switched the pane from terminals to conversations."""
        self.result = TaskResultView()
        self.result.display = self.shows_result = False
        self._result_left = ""
        """The finished task whose terminal the user has asked for in place of its result."""
        self._scrolled_back = ""
        """The handle whose conversation is shown only because its terminal has no scrollback."""
        self._watched = False
        self.is_entered = False
        """Whether the user has moved the focus into the pane, to type or to read."""
        self.search_field = TextField(id="row-words", compact=True, select_on_focus=False, max_length=200)
        self.search_field.intercepted_keys = frozenset({"escape", "enter", "up", "down"})
        self.search_field.key_handler = self.handle_search_key
        self._labels = {
            name: show.SanitizedTextWidget(id=name) for name in ("divider", "card", "known", "panel", "row-found")
        }
        self._search_line = Horizontal(self.search_field, self._labels["row-found"], id="row-search")
        self.search_field.placeholder = "Search"
        self.request_view = AgentQuestionView(id="ask")
        self._further_requests = 0
        self._keys_by_row: dict[int, str] = {}
        """The options of the agent's own dialog, by their row in the window."""
        self._terminal_rows: int | None = None
        """The terminal's maximum height, which keeps the extra answers directly below the agent's own dialog."""
        self.shown_question = ShownQuestionState()
        self.question_shown_at = 0.0
        """Monotonic time at which the shown question last changed."""
        self._line: AgentListEntry | None = None
        self._placeholder = Content("")
        self._parsed_dialog: tuple[ScreenSnapshot | None, DetectedTerminalDialog | None] = (None, None)
        self._recent_messages: tuple[str, tuple[InboxMessage, ...]] = ("", ())
        self._recent_messages_key: object = None
        self._last_posted_state: object = None
        self._divider_state: object = None

    def compose(self) -> ComposeResult:
        labels = self._labels
        yield labels["divider"]
        views = (labels["known"], self.result, self.view, self.conversation)
        yield show.NonPaintingContainer(labels["card"], *views, self.request_view, self._search_line, labels["panel"])

    def on_mount(self) -> None:
        """Redraw after every layout change, since that can hide or reveal part of a question."""
        self.screen.screen_layout_refresh_signal.subscribe(self, lambda _: self._redraw_pane())

    def show_agent(self, line: AgentListEntry | None, placeholder: Content, *, watched: bool) -> None:
        """Show an agent, or `placeholder` if there is none. Its terminal is connected only while `watched` is true."""
        self._line, self._placeholder, self._watched = line, placeholder, watched
        self._window_state = machine = self._window_state.machine_state_for_entry(line)
        self._result_left *= line is not None and line.identity == self._result_left
        self.shows_result = self.would_show_result(line)
        is_reachable = watched and not machine.outage and not self.shows_result
        self.view.switch_to_agent_terminal(line.agent.row if line and is_reachable else None, machine.client)
        self._choose_terminal_or_transcript()
        if any(session.transcript and not session.row for session in self._window_state.fleet.sessions.values()):
            self.conversation.preload_renderer_in_background()

    # -- terminal or conversation --------------------------------------------------------------------------------------

    def would_show_result(self, line: AgentListEntry | None) -> bool:
        """Return whether a finished task's result is shown. Entering the pane shows its terminal instead."""
        if line is None or not line.has_result or self.is_entered or self._prefers_conversation:
            return False
        is_reachable = not self._window_state.machine_state_for_entry(line).outage
        return is_reachable and line.identity != self._result_left and bool(line.agent.row or line.agent.session)

    def leave_result(self) -> None:
        self._result_left = self._line.identity if self._line else ""

    @property
    def visible_terminal_or_conversation(self) -> TerminalView | ConversationView:
        """The view that is shown now: the terminal or the conversation."""
        return self.conversation if self.shows_conversation else self.view

    @property
    def is_scrolled_away_from_end(self) -> bool:
        """Whether the user has scrolled away from the end."""
        if self.shows_conversation:
            return bool(self._scrolled_back) or not self.conversation.frame.at_end
        return bool(self.view.rows_scrolled_up)

    def scroll_to_end(self) -> None:
        """Scroll to the end, and return to the terminal if scrolling had switched to the conversation."""
        self.visible_terminal_or_conversation.action_last()
        if self._scrolled_back:
            self.show_conversation_or_terminal(to_conversation=False)

    def show_conversation_or_terminal(self, *, to_conversation: bool) -> None:
        """Switch the pane between showing the selected agent's conversation and its terminal."""
        self.close_search()
        self._prefers_conversation, self._scrolled_back, self._result_left = to_conversation, "", ""
        self._choose_terminal_or_transcript()

    @on(TerminalView.NoScrollback)
    def _switch_to_conversation_on_scroll(self, event: TerminalView.NoScrollback) -> None:
        if self._line and not self.shows_conversation:
            self._scrolled_back = self._line.identity
            self._choose_terminal_or_transcript()
        self.conversation.move_by_lines(event.lines)

    @on(ConversationView.ScrolledPastEnd)
    def _return_to_terminal_if_scrolled_away(self) -> None:
        if self._scrolled_back:
            self.scroll_to_end()

    def _choose_terminal_or_transcript(self) -> None:
        line = self._line
        transcript = (
            None if self._window_state.outage or self.shows_result else transcript_for_agent(self._window_state, line)
        )
        if line is None or line.identity != self._scrolled_back or self.view.is_typing:
            self._scrolled_back = ""
        if line and transcript and line.agent.row:
            # A dialog that only keys can answer is read on the terminal itself.
            has_dialog = line.state is State.BLOCKED and not line.agent.answerable_requests(self._window_state.now())
            self.view.has_conversation = not (self.view.is_typing or has_dialog)
            may_replace = self.view.has_conversation or (self.is_entered and not self.view.is_typing)
            is_wanted = self._prefers_conversation or self._scrolled_back or line.agent.is_resting
            transcript = transcript if may_replace and is_wanted else None
        else:
            self.view.has_conversation = False
        self.shows_conversation = transcript is not None
        is_growing = line is not None and line.state is State.WORKING
        self.conversation.show_transcript(transcript if self._watched else None, is_growing=is_growing)
        self._redraw_pane()

    @on(TerminalView.Changed)
    def _handle_terminal_change(self, event: TerminalView.Changed) -> None:
        event.stop()  # it comes with every frame, and would wake each container above
        self._redraw_pane()

    @on(ConversationView.Changed)
    @on(AgentQuestionView.Scrolled)
    def _redraw_pane(self) -> None:
        if not self.is_attached or not self.view.is_attached:
            return
        fleet, now, line, view = self._window_state.fleet, self._window_state.now(), self._line, self.view
        width = max(20, self._labels["card"].size.width)
        option_rows, terminal_rows = self._keys_by_row, self._terminal_rows
        asked, marked = self._show_question(line, width)
        if self._terminal_rows != terminal_rows:
            view.styles.max_height = self._terminal_rows
        if self._keys_by_row != option_rows:
            self.request_view.moved_at = monotonic()
        placeholder = self._placeholder
        has_body = (
            self.shows_result or self.shows_conversation or view.current_snapshot or view.is_opening or view.is_live
        )
        if line is not None and (outage := self._window_state.outage):
            placeholder = wording.format_last_known_agent_state(
                fleet, line, now, outage.format_headline_and_reason(self._window_state.local_machine_time())
            )
        elif line is not None and not asked.is_reported and not has_body:
            reason = view.not_live.sentence if view.not_live else ""
            placeholder = Content("\n").join(
                [
                    wording.format_text_for_unavailable_terminal(fleet, line, now, reason),
                    self._format_recent_messages(line, width),
                ]
            )
        self._labels["known"].display = bool(placeholder)
        self._labels["known"].set_content(placeholder)
        if placeholder:  # otherwise every change of an age would repaint the whole pane
            needed = placeholder.get_height({}, max(1, self._labels["card"].size.width - 1)) + 1
            self._labels["known"].styles.max_height = max(needed, _PLACEHOLDER_ROWS)
        self._show_result(width)
        git_details = (
            status_text.format_git_summary_for_pane(fleet, line, now) if line and not self.shows_result else ()
        )
        header = (
            format_pane_header(fleet, line, now, self._format_view_status_for_header(asked), width, git_details)
            if line
            else Content("")
        )
        self._labels["card"].set_content(header)
        if self._labels["panel"].display:

            def format_messages_for_width(cells: int) -> Content:
                return self._format_recent_messages(line, cells) if line and not placeholder else Content("")

            self._labels["panel"].set_content(
                status_text.render_changes_panel(fleet, line, width, format_messages_for_width)
                if line
                else format_messages_for_width(width)
            )
        current, hits = view.match_number_and_total
        search_status = f" {current} of {hits}" if hits else " No matches" if self.search_field.value else ""
        if self.shows_conversation:
            search_status = f" {self.conversation.frame.search_state}"
        self._labels["row-found"].set_content(Content.styled(search_status, "$second"))
        self._draw_divider(marked if asked.fully_visible else range(0))
        if asked != self.shown_question:
            self.shown_question, self.question_shown_at = asked, monotonic()
        if self._last_posted_state != (
            state := (asked, view.is_live, view.is_opening, self.shows_conversation, self.shows_result)
        ):
            self._last_posted_state = state
            self.post_message(self.Changed())

    def _show_result(self, width: int) -> None:
        self.result.display = self.shows_result
        if self._line and self.shows_result:
            rows = self.size.height - 1 - self.has_class("beside")
            self.result.show_result(self._window_state, self._line, width - 1, rows)

    def _format_view_status_for_header(self, asked: ShownQuestionState) -> str:
        view, snapshot = self.view, self.view.snapshot
        if self.shows_conversation:
            return "" if self.conversation.frame.at_end else "more below ↓"
        if snapshot is None or not view.display:
            return "last screen" if view.not_live and view.not_live.screen else ""
        if asked.is_reported and view.is_typing:
            return "its question is in the list"
        if view.rows_scrolled_up:
            return f"{show.pluralize(view.rows_scrolled_up, 'line')} back"
        if snapshot.lag:
            return f"{max(1, snapshot.lag >> 10)} KiB behind"
        return "cut at the right edge" if snapshot.screen.columns > view.size.width + 1 > 1 else ""

    # -- the question --------------------------------------------------------------------------------------------------

    def _show_question(self, line: AgentListEntry | None, width: int) -> tuple[ShownQuestionState, range]:
        """Show the agent's open question, if any. Return what was shown, and the window rows that it occupies."""
        fleet = self._window_state.fleet
        now = self._window_state.now()
        view = self.view
        entered = self.is_entered
        request, dialog = self._find_open_request_and_dialog(line)
        self._keys_by_row, self._terminal_rows = {}, None
        if line and self.shows_conversation:
            return self._show_question_below_conversation(line, request, width)
        self.conversation.display = False
        has_terminal = entered or view.current_snapshot is not None or view.is_opening or view.is_live
        if request and not entered:
            is_mail = request.request.door == MAIL
            view.display = (
                has_terminal and (dialog is not None or is_mail) and self._does_question_fit_in_pane(request, width)
            )
            view.hide_rows_starting_at(dialog.rows.start if dialog else None)
            return self._show_question_in_question_view(request, width)
        view.display = has_terminal
        if dialog and not view.is_typing:
            return self._show_terminal_dialog(dialog, width)
        view.hide_rows_starting_at(None)
        is_watching = view.current_snapshot and not view.is_typing
        self.request_view.show_note_instead_of_question(
            wording.format_note_below_terminal(fleet, line, now) if line and is_watching else Content("")
        )
        # A hook may hold a request that the agent does not draw.
        return ShownQuestionState(None if dialog else request), range(0)

    def _show_terminal_dialog(self, dialog: DetectedTerminalDialog, width: int) -> tuple[ShownQuestionState, range]:
        """Show a question that an agent asks in its terminal.

        The terminal's own dialog is shown with a footer. If it does not fit in the pane, the dashboard may draw the
        question itself instead. Return the question as shown, and the window rows that it occupies.
        """
        view, asked = self.view, dialog.question
        footer = rows.render_answer_hints_below_dialog(asked, width)
        room = self._rows_between_header_and_panel() - len(footer)
        if not (asked.is_cut or self.is_entered) and (dialog.columns > width or len(dialog.rows) > room):
            view.display = self._does_question_fit_in_pane(asked, width)
            view.hide_rows_starting_at(dialog.rows.start)
            return self._show_question_in_question_view(asked, width)
        view.hide_rows_starting_at(dialog.rows.stop)
        self._terminal_rows = dialog.rows.stop
        self.request_view.show_only_footer_rows(footer)
        shown = view.map_terminal_rows_to_dashboard_rows(dialog.rows, dialog.columns)
        if shown:
            self._keys_by_row = {shown.start + row - dialog.rows.start: key for row, key in dialog.keys_by_row.items()}
        return ShownQuestionState(asked, self._is_question_fully_visible() and bool(shown) and not asked.is_cut), shown

    def _show_question_below_conversation(
        self, line: AgentListEntry, request: questions.AgentQuestion | None, width: int
    ) -> tuple[ShownQuestionState, range]:
        fleet = self._window_state.fleet
        now = self._window_state.now()
        note = self.request_view.show_note_instead_of_question
        self.view.display = False
        self.conversation.display = self.is_entered or not request or self._does_question_fit_in_pane(request, width, 1)
        if request:
            return self._show_question_in_question_view(
                request, width, gap=int(self._does_question_fit_in_pane(request, width, 1))
            )
        if line.state is State.BLOCKED:
            asks = show.make_sanitized_content(wording.format_agent_summary(fleet, line, now), "$state-blocked")
            note(
                asks + "\n" + show.make_sanitized_content(wording.explain_how_to_answer_question(line, now), "$second")
            )
        elif line.agent.row or line.state is not State.ENDED:
            note(wording.format_note_below_terminal(fleet, line, now))
        else:
            note(show.make_sanitized_content(wording.format_agent_state_and_summary(fleet, line, now)))
        return ShownQuestionState(), range(0)

    def _find_open_request_and_dialog(
        self, line: AgentListEntry | None
    ) -> tuple[questions.AgentQuestion | None, DetectedTerminalDialog | None]:
        """Return a blocked agent's first open request, and the dialog detected in its terminal. Either may be None."""
        if line is None or line.state is not State.BLOCKED or self._window_state.outage:
            return None, None
        waiting = line.agent.answerable_requests(self._window_state.now())
        self._further_requests = max(0, len(waiting) - 1)
        if not waiting:
            return None, None if self.view.is_typing else self._detect_dialog_on_terminal_screen()
        request = questions.question_from_request(waiting[0], line.agent.work_folder)
        if waiting[0].door == MAIL:  # it blocks nothing in the terminal
            return None if self.is_entered else request, None
        return request, self._detect_dialog_on_terminal_screen()

    def _rows_between_header_and_panel(self) -> int:
        """Return how many rows the pane has left for content, below its header and above its bottom panel."""
        panel = self._labels["panel"]
        return self.size.height - 1 - (panel.outer_size.height if panel.display else 0)

    def _does_question_fit_in_pane(self, asked: questions.AgentQuestion, width: int, gap: int = 0) -> bool:
        return (
            self.request_view.count_rows_needed_for_question(asked, width) + gap < self._rows_between_header_and_panel()
        )

    def _show_question_in_question_view(
        self, asked: questions.AgentQuestion, width: int, gap: int = 0
    ) -> tuple[ShownQuestionState, range]:
        view = self.request_view
        view.show_question(
            asked,
            width,
            self._rows_between_header_and_panel() - gap,
            self._window_state.ticks.list_ticked_option_keys(asked),
            self._further_requests,
            gap=gap,
        )
        if (is_on_screen := self._is_question_fully_visible()) and self._watched and self.screen.is_active:
            view.mark_visible_rows_seen()
        return ShownQuestionState(asked, is_on_screen and view.all_seen), view.region.line_range

    def _is_question_fully_visible(self) -> bool:
        view = self.request_view
        return self.display and view.is_laid_out and self.region.contains_region(view.region)

    @on(TerminalView.Clicked)
    def _answer_by_click(self, event: TerminalView.Clicked) -> None:
        """If the user clicked an option of a dialog in the agent's terminal, answer with that option.

        Any other click is passed on, and focuses the terminal.
        """
        key = self._keys_by_row.get(event.screen_row)
        if key and event.on_text and not self.view.is_typing:
            event.stop()
            self.app.call_later(self.app.run_action, f"act('answer', '{key}')", self.screen)

    def _detect_dialog_on_terminal_screen(self) -> DetectedTerminalDialog | None:
        screen = self.view.current_snapshot if self.view.is_live else None
        if screen is not self._parsed_dialog[0]:
            self._parsed_dialog = (screen, screen and question.detect_dialog_on_screen(screen))
        return self._parsed_dialog[1]

    def _draw_divider(self, marked: range) -> None:
        beside = self.has_class("beside")
        thin = ("│", "$primary") if self.is_entered else ("│" if beside else " ", "$foreground 20%")
        thick = ("┃" if beside else "▌", "$state-blocked")
        if self._divider_state != (state := (thin, thick, marked, self.region.line_range)):
            self._divider_state = state
            cells = (Content.styled(*(thick if row in marked else thin)) for row in self.region.line_range)
            self._labels["divider"].set_content(Content("\n").join(cells))

    # -- recent messages -----------------------------------------------------------------------------------------------

    def _format_recent_messages(self, line: AgentListEntry, width: int) -> Content:
        """Return an agent's latest messages. They are reloaded when the agent or its mail changes."""
        key, mail = line.identity, line.agent.mail
        if self.display and line.agent.is_registered and self._recent_messages_key != (key, mail):
            self._recent_messages_key = (key, mail)
            self._load_recent_messages(line)
        return wording.format_recent_messages(
            self._recent_messages[1] if self._recent_messages[0] == key else (), self._window_state.now(), width
        )

    @work(group="letters", exclusive=True, exit_on_error=False)
    async def _load_recent_messages(self, line: AgentListEntry) -> None:
        client = self._window_state.machine_state_for_entry(line).client
        self._recent_messages = (
            line.identity,
            (await client.run_command(ReadInbox(line.agent.address, newest=RECENT_MESSAGES))).letters,
        )
        self._redraw_pane()

    # -- searching -----------------------------------------------------------------------------------------------------

    def open_search(self) -> None:
        self._search_line.display = True
        self.screen.set_focus(self.search_field)

    def close_search(self) -> None:
        if self._search_line.display:
            self.screen.set_focus(self.visible_terminal_or_conversation)
            self._search_line.display = False
            self.search_field.value = ""
            self.view.end_search()
            self.conversation.search("")

    def handle_search_key(self, key: str) -> bool:
        """Handle a key in the search field: Escape closes the field, and the navigation keys move between matches."""
        if key == "escape":
            self.close_search()
        elif self.shows_conversation:
            self.conversation.go_to_next_match(1 if key == "down" else -1)
        else:
            self._go_to_next_match(1 if key == "down" else -1)
        return True

    @work(group="search", exit_on_error=False)
    async def _go_to_next_match(self, direction: int) -> None:
        await self.view.go_to_next_match(direction)

    @on(Input.Changed)
    def _handle_search_text_change(self, event: Input.Changed) -> None:
        if self.shows_conversation:
            self.conversation.search(event.value)
        else:
            self._search_terminal(event.value)

    @work(group="search", exclusive=True, exit_on_error=False)
    async def _search_terminal(self, query: str) -> None:
        try:
            await self.view.search(query)
        except SotError as error:
            self._window_state.show_error(error.message)
