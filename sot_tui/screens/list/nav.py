"""The main screen: the agent list, and beside it the pane that shows the selected agent.

It delegates Textual's events and key actions to the other classes in this package. An unreadable registry is shown as a
banner above the last good list, never as an empty list. Other screens are imported late, to keep the first frame fast.
"""

from functools import cached_property

from textual import on
from textual.containers import Vertical
from textual.events import DescendantFocus, Key, TextSelected
lazy from textual.app import ComposeResult
lazy from textual.content import Content
lazy from textual.widget import AwaitMount

from sot_tui.engine.client import CommandOutcome
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, UserAction, find_action
from sot_tui.screens.answers.questions import SUBMIT_KEY
from sot_tui.screens.base_screen import BaseScreen
from sot_tui.screens.list import wording
from sot_tui.screens.list.agent_actions import AgentActions
from sot_tui.screens.list.agent_list import AgentList
from sot_tui.screens.list.answering import QuestionAnswerer
from sot_tui.screens.list.availability import ActionAvailability
from sot_tui.screens.list.focus.key_router import KeyRouter
from sot_tui.screens.list.focus.terminal_focus import TerminalFocusController
from sot_tui.screens.list.list_actions import ListActions
from sot_tui.screens.list.main_layout import AgentListScreenLayout
from sot_tui.screens.list.pane_actions import PaneActions
from sot_tui.screens.list.replying import ReplyActions
from sot_tui.screens.list.seen import SeenWorkTracker
from sot_tui.screens.list.selection import AgentSelection
from sot_tui.screens.prompts.bar import PromptBoxWithQueueSummary
from sot_tui.screens.terminals.divider import PaneDivider
from sot_tui.screens.terminals.pane import AgentPane
from sot_tui.screens.terminals.view import TerminalView
from sot_tui.screens.widgets.filter import FilterLine
from sot_tui.screens.widgets.lines import LineList
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine, StuckLockBanner
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.list.opening import OpeningActions
lazy from sot_tui.screens.machines.connections import MachineConnections
lazy from sot_tui.screens.window_state import MachineState


class AgentListScreen(BaseScreen[None]):
    """The main screen, which shows the agent list. Its actions are described in `actions.TABLE`."""

    KEY_CONTEXT = KeyContext.AGENTS
    HIDES_UNAVAILABLE_KEYS = True
    BLANK = True
    AUTO_FOCUS = "#fleet"

    def __init__(self, machine_state: MachineState, connections: MachineConnections | None) -> None:
        super().__init__(machine_state)
        self.selection = AgentSelection(
            machine_state,
            on_move=self._refresh_terminal_pane,
            in_use=self._get_agent_with_input_focus,
            on_pick=self._switch_to_agent_clicked_while_typing,
        )
        self.pane = AgentPane(machine_state)
        self.prompt_bar = PromptBoxWithQueueSummary(machine_state, self._handle_prompt_box_toggle)
        self._cockpit = AgentListScreenLayout(self, self.selection, self.pane, self.prompt_bar)
        self._seen = SeenWorkTracker(self)
        self.terminal = TerminalFocusController(
            self, self.selection, self._cockpit, self._seen, self._refresh_terminal_pane
        )
        self.views = PaneActions(self, self.selection, self.terminal, self.pane, self._seen)
        self.router = KeyRouter(self, self.terminal, self._cockpit)
        self.answerer = QuestionAnswerer(self, self.selection, self.pane, self._is_typing_in_terminal_or_prompt)
        self._availability = ActionAvailability(self.selection, self.pane, self._seen, self.answerer)
        self.select = self.selection.select_entry
        self.go_to = self.terminal.close_screens_and_select_entry
        self.terminal_size = self._cockpit.get_new_terminal_size
        self.agents = AgentActions(
            self, self.selection, self.terminal, self._availability, self.terminal_size, connections
        )
        self._listing = ListActions(self, self.selection, self._seen, self._availability, self.go_to)
        self._replying = ReplyActions(self, self.selection, self.terminal, self.answerer, self.prompt_bar)
        machine_state.dashboard.on_answered = self.answerer.select_next_waiting_agent
        machine_state.dashboard.on_open_prompt = self._replying.open_prompt_draft

    def compose(self) -> ComposeResult:
        with Vertical(id="banners"):
            yield show.SanitizedTextWidget(id="role-banner", classes="banner")
            yield show.SanitizedTextWidget(id="registry-banner", classes="banner")
            yield StuckLockBanner(self.machine_state)
        yield self.selection.filter
        yield self._cockpit.compose()
        yield StatusMessageLine(self.machine_state)
        yield KeyHintLine(KeyContext.AGENTS)

    # -- state -------------------------------------------------------------------------------------------------------

    @property
    def selected_entry(self) -> AgentListEntry | None:
        return self.selection.selected_entry

    @property
    def is_typing_into_agent_terminal(self) -> bool:
        return self.terminal.is_typing_into_agent

    @property
    def active_context(self) -> KeyContext:
        return KeyContext.TERMINAL if self.terminal.agent else KeyContext.AGENTS

    @property
    def is_current(self) -> bool:
        """Whether the screen is visible.

        Textual's own property is also true while an opaque screen covers this one, which causes needless repaints.
        """
        return super().is_current and all(screen.is_modal for screen in self.app.screen_stack[1:])

    def list_has_focus(self) -> bool:
        return not self.terminal.agent and not self.prompt_bar.draft_being_edited

    def get_text_field_key_context(self) -> KeyContext | None:
        if self.prompt_bar.draft_being_edited:
            return KeyContext.PROMPT
        return KeyContext.SEARCH if self.focused is self.pane.search_field else super().get_text_field_key_context()

    def _is_typing_in_terminal_or_prompt(self) -> bool:
        return self.terminal.is_typing_into_agent or self.prompt_bar.draft_being_edited is not None

    def _get_agent_with_input_focus(self) -> AgentListEntry | None:
        if self.list_has_focus():
            return None
        return self.prompt_bar.recipient_entry or self.selection.selected_entry

    # -- drawing -----------------------------------------------------------------------------------------------------

    def refresh_on_clock_tick(self) -> None:
        if self not in self.app.screen_stack or not self.pane.is_attached:
            return
        fleet = self.machine_state.fleet
        now = self.machine_state.now()
        for name, text in (
            ("role", wording.format_read_only_or_away_banner(fleet)),
            ("registry", wording.format_registry_problem_banner(fleet, now)),
        ):
            self.get_cached_child(f"{name}-banner", show.SanitizedTextWidget).display = bool(text)
            self.set_widget_text(f"{name}-banner", text)
        self.selection.handle_unreported_cursor_move()
        self.selection.show_entries_matching_filter()
        if recipient := self.prompt_bar.take_returned_recipient():  # or its box would stand below another's pane
            self.selection.move_cursor_quietly(recipient.identity)
        self._refresh_terminal_pane()

    def refresh_from_agent_snapshot(self) -> None:
        self.refresh_on_clock_tick()

    on_mount = on_resize = on_screen_resume = on_screen_suspend = refresh_from_agent_snapshot

    def _refresh_terminal_pane(self) -> None:
        self._cockpit.apply_layout_and_show_agent()
        self.get_cached_child("message", show.SanitizedTextWidget).set_class(self._cockpit.is_typing, "one-line")
        self.terminal.sync_focus_with_terminal_pane()
        self.answerer.record_question_shown_in_pane()

    def should_postpone_frame(self) -> bool:
        """After a switch, paint the new terminal in one frame, without an empty pane before it."""
        return self.terminal.typing.expects_screen_at_once

    def show_push_notification_inline(self, words: str, *, succeeded: bool) -> bool:
        """Show a notification on the status line if a pop-up would cover a question or what the user is typing.

        Return whether it was shown.
        """
        would_hide = self.pane.shown_question.fully_visible or self._is_typing_in_terminal_or_prompt()
        if would_hide:
            self.machine_state.show_command_result(CommandOutcome(succeeded, words))
        return would_hide

    # -- the key line and the help -----------------------------------------------------------------------------------

    def explain_why_action_unavailable(self, name: str) -> str:
        machine = self.selection.selected_agent_machine_state
        is_read_only_there = machine.name and not machine.outage and not machine.fleet.is_host
        if (
            is_read_only_there
            and find_action(self.KEY_CONTEXT, name).writes
            and not (name == "end" and self.selection.marked_entries)
        ):
            return f"{machine.name}: {machine.fleet.read_only_reason}"
        return super().explain_why_action_unavailable(name) or self._availability.explain_why_action_unavailable(name)

    def should_show_key_hint(self, name: str) -> bool:
        return self._availability.should_show_key_hint(name) and super().should_show_key_hint(name)

    def list_most_useful_actions(self) -> tuple[str, ...]:
        mail = ("messages",) if self.selection.find_machine_with_unread_mail() else ()
        for_selection = self._availability.list_most_useful_actions() if self.list_has_focus() else ()
        return (*mail, *for_selection)

    def get_key_hint_label(self, action: UserAction) -> str:
        if action.name == "send" and self.prompt_bar.list_recipients_with_open_questions():
            return "queue"
        return self._availability.get_key_hint_label(action)

    def get_key_hints_to_show_first(self) -> list[tuple[Content, str]]:
        return self.answerer.build_answer_key_hints()

    def update_key_hint_line(self) -> None:
        if self.is_open and not self.is_current:
            return  # it is updated when the screen is uncovered
        typing = self.terminal.typing
        if self.is_open and self._cockpit.is_typing:
            hints = self.terminal.build_leave_hints()
        elif self.is_open and typing.is_interrupted and self.list_has_focus():
            hints = typing.build_interruption_hints(KeyContext.AGENTS, self.get_key_hints_to_show_first())
        else:
            super().update_key_hint_line()
            return
        self.get_cached_child("keys", KeyHintLine).show_hints((), hints)

    def shows_agent_states(self) -> bool:
        return True

    def get_symbol_legend(self) -> tuple[tuple[str, str], ...]:
        return (
            ("┃", "The whole question is visible: the numbers answer it."),
            ("+", "Marked."),
            ("└", "Builds on the task above."),
            ("*", "Pinned."),
        )

    # -- events ------------------------------------------------------------------------------------------------------

    def on_key(self) -> None:
        if self.selection.selected_entry_key not in {None, self.machine_state.fleet.operator}:
            self.selection.stop_auto_selecting_top_entry()

    on_mouse_scroll_down = on_key

    def on_mouse_down(self) -> None:
        self.router.reset_double_press_after_click()
        self.on_key()

    def focus_list_if_nothing_has_focus(self) -> None:
        """Textual focuses nothing in a window that starts in the background."""
        if self.focused is None and self.list_has_focus():
            self.set_focus(self.selection.lines)

    @on(FilterLine.Changed)
    def _handle_filter_change(self) -> None:
        self.refresh_on_clock_tick()
        self.selection.select_entry_named_by_filter()

    @on(LineList.Moved, "#fleet")
    def _handle_list_cursor_move(self) -> None:
        self.selection.handle_list_cursor_move()

    @on(LineList.Clicked, "#fleet")
    def _mark_clicked_entry_seen(self, event: LineList.Clicked) -> None:
        """Mark the clicked agent's finished work as seen. Selecting it by keyboard does not."""
        if self._cockpit.is_typing:
            return  # switching to its terminal has done that
        self.terminal.typing.end_interruption()
        self._seen.mark_seen(self.machine_state.find_agent_list_entry(event.key))
        self.selection.picked_key = event.key

    def _switch_to_agent_clicked_while_typing(self, key: str) -> None:
        if self._cockpit.is_typing and self.is_active and self.dashboard.was_last_input_a_click:
            self.views.go_on_typing_to(key)

    @on(PaneDivider.Dragged)
    def _move_divider(self, event: PaneDivider.Dragged) -> None:
        self._cockpit.move_divider_to(event.column)

    @on(LineList.Opened, "#fleet")
    async def _select_and_open_entry(self, event: LineList.Opened) -> None:
        self.select(event.key)
        await self.action_act("open")

    @on(AgentList.Counted)
    def _handle_section_heading_click(self, event: AgentList.Counted) -> None:
        if self._cockpit.is_typing:
            return  # the click has probably missed a line
        self.open_view_for_clicked_counter(event.section.label.split()[-1])  # a filter's term is one word

    def open_view_for_clicked_counter(self, what: str) -> None:
        """Handle a click on a count: show the inbox, the machines, the drafts or one section of the agent list."""
        if self.is_typing_into_agent_terminal:
            self.terminal.typing.interrupt()
        self.go_to("")
        if what == "messages":
            self.opening.action_messages()
        elif what == "machines":
            self.agents.action_machines()
        elif what == "unsent":
            self.action_drafts()
        else:
            self.selection.filter.toggle_filter_text(f"is:{what}")

    @on(DescendantFocus)
    def _handle_focus_change(self, event: DescendantFocus) -> None:
        """Close the prompt box when focus leaves it, and stop typing to the agent when focus leaves its pane."""
        if event.widget is self.focused and self.prompt_bar not in event.widget.ancestors:
            self.prompt_bar.forward_action_to_prompt_box("back")
        if event.widget is self.focused and self.pane not in event.widget.ancestors:
            self.terminal.focus_list()

    def _handle_prompt_box_toggle(self) -> None:
        if not self.prompt_bar.draft_being_edited and (
            self.focused is None or self.prompt_bar in self.focused.ancestors
        ):
            self.set_focus(self.selection.lines)
        self.refresh_on_clock_tick()
        self.update_status_lines()

    @on(AgentPane.Changed)
    def _clear_toasts_if_question_shown(self) -> None:
        if self.pane.shown_question.fully_visible:
            self.app.clear_notifications()

    @on(AgentPane.Changed)
    @on(TerminalView.Resized)
    def _handle_terminal_pane_change(self) -> None:
        if self.is_open:
            self.selection.handle_unreported_cursor_move()
            self._refresh_terminal_pane()
            self.update_key_hint_line()

    @on(TerminalView.Clicked)
    def _focus_terminal_on_click(self) -> None:
        if self._cockpit.is_typing:
            self.terminal.typing.release_held_keys()
        else:
            self.terminal.enter_terminal()

    @on(TerminalView.Refused)
    def _show_terminal_input_error(self, event: TerminalView.Refused) -> None:
        self.machine_state.show_error(event.why)

    @on(TerminalView.Marked)
    def _copy_selected_terminal_text(self, event: TerminalView.Marked) -> None:
        self.copy_with_notice(event.text)

    @on(TextSelected)
    def _copy_selected_conversation_text(self) -> None:
        self.copy_selection_in(self.pane.conversation)

    # -- actions: terminal and conversation --------------------------------------------------------------------------

    def action_leave(self) -> None:
        self.terminal.leave_terminal()

    def action_copy_text(self) -> None:
        """Copy text from the focused terminal or conversation. Overrides Textual's own Ctrl+C action."""
        if not self.terminal.agent:
            super().action_copy_text()
        elif self.pane.shows_conversation:
            self.copy_with_notice(self.pane.conversation.text_to_copy)
        else:
            self.copy_with_notice(self.pane.view.selected_text or self.pane.view.unwrapped_text)

    def action_typed(self, name: str) -> None:
        if self.get_text_field_key_context() is KeyContext.PROMPT:
            self.prompt_bar.forward_action_to_prompt_box(name)
        elif self.get_text_field_key_context() is KeyContext.SEARCH:
            self.pane.handle_search_key({"previous_match": "up", "next_match": "down", "back": "escape"}[name])
        else:
            super().action_typed(name)

    # -- actions: the list -------------------------------------------------------------------------------------------

    async def action_act(self, name: str, key: str = "") -> None:
        """Run the action `name`.

        The list's order is frozen while the user marks agents. An action that uses the marked agents, or jumps to
        another agent, unfreezes it.
        """
        if name in {"reply", "wall", "merge", "end", "next_waiting"}:
            self.selection.lines.set_order_frozen_while_marking(hold=False)
        if not self._availability.list_planned_targets(name):
            await super().action_act(name, key)
        elif self.check_action_allowed(name):
            self._listing.act_on_planned_tasks(name)

    def action_back(self) -> None:
        if self.terminal.typing.is_interrupted and self.list_has_focus():
            self.terminal.typing.end_interruption()
        elif self.pane.is_scrolled_away_from_end:
            self.pane.scroll_to_end()
        elif not self.list_has_focus():
            self.terminal.leave_terminal()
        else:
            self.selection.clear_filter_or_marks()

    async def key_enter(self, event: Key) -> None:
        """On Enter, submit the ticked options of a multiple-choice question.

        Other ways of opening the agent, such as a double click, do not submit them.
        """
        if self.focused is self.selection.lines and self.answerer.has_ticked_options:
            event.stop()
            await self.action_act("answer", SUBMIT_KEY)

    # -- actions: other screens --------------------------------------------------------------------------------------

    @cached_property
    def opening(self) -> OpeningActions:
        return OpeningActions(self, self.selection, self._seen, self.terminal_size, self.terminal)

    def get_action_owner(self, name: str) -> object:
        owners = (self, self._cockpit, self._listing, self._replying, self.views, self.agents)
        # `opening` is imported on first use, so it is asked last.
        return next((owner for owner in owners if hasattr(owner, f"action_{name}")), None) or self.opening

    def action_compose(self) -> AwaitMount:
        return self.selection.selected_agent_machine_state.open("new_message")

    def action_broadcast(self) -> AwaitMount:
        return self.selection.selected_agent_machine_state.open("broadcast")
