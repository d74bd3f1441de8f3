"""Moves the focus between the list and the selected agent's terminal, for typing or for reading."""

from collections.abc import Callable, Sequence
from functools import partial

lazy from textual.content import Content

from sot_tui.base.records import Record
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import BaseScreen, Dialog
from sot_tui.screens.list.layout import BESIDE_FROM
from sot_tui.screens.machines.outage import format_no_waiting_agents_text
from sot_tui.screens.terminals.grid_agents import can_show_agent_as_tile
from sot_tui.screens.terminals.typing_session import TerminalVisit, TypingArea, TypingSession
lazy from sot_tui.screens.list.main_layout import AgentListScreenLayout
lazy from sot_tui.screens.list.seen import SeenWorkTracker
lazy from sot_tui.screens.list.selection import AgentSelection
lazy from sot_tui.screens.terminals.wall import AgentAndShellScreen, TerminalGridScreen


class TerminalLeaveDestination(Record):
    """Where to return when the user leaves a terminal.

    If the terminal is a shell, `line` is the list entry that it was opened from.
    """

    line: str = ""
    is_grid: bool = False
    return_to_round: Callable[[], None] | None = None

    @property
    def name(self) -> str:
        if self.return_to_round:
            return "review"
        return "grid" if self.is_grid else "list"


class TerminalFocusController:
    """Moves keyboard focus between the agent list and an agent's terminal, and tracks which terminal has it.

    The `redraw` callback repaints the pane that shows the terminal.
    """

    def __init__(
        self,
        screen: BaseScreen[None],
        selection: AgentSelection,
        cockpit: AgentListScreenLayout,
        seen: SeenWorkTracker,
        redraw: Callable[[], None],
    ) -> None:
        self._screen = screen
        self._machine_state = screen.machine_state
        self._selection = selection
        self._cockpit = cockpit
        self._pane = cockpit.pane
        self.typing = TypingSession(screen, seen)
        self.ignore_keys_until_typing_stops = self.typing.ignore_keys_until_typing_stops
        self._redraw = redraw
        self.agent = ""
        """The identity of the agent whose terminal has the focus. Empty while the list has it."""
        self.origin = TerminalLeaveDestination()
        self._selected_on_leaving = ""
        self.tiles: list[str] = []
        """The agents that the grid shows, or showed when it was last open."""
        self._grid: TerminalGridScreen | None = None

    @property
    def is_typing_into_agent(self) -> bool:
        """Whether keys are meant for a terminal, in the pane or in the grid."""
        return self.typing.has_keyboard

    def build_leave_hints(self) -> list[tuple[Content, str]]:
        """Return the key line for typing into a terminal, where only the keys that leave it are the dashboard's."""
        context = KeyContext.WALL if self.origin.is_grid else KeyContext.AGENTS
        return self.typing.build_key_hints(self.origin.name, None if self.origin.return_to_round else context)

    def enter_terminal(
        self, *, types: bool = True, full_screen: bool = False, origin: TerminalLeaveDestination | None = None
    ) -> None:
        """Give the selected agent's terminal keyboard focus. If it accepts no input, the user can only read it."""
        cockpit = self._cockpit
        cockpit.prompt_bar.forward_action_to_prompt_box("back")
        self._selection.stop_auto_selecting_top_entry()
        cockpit.full_screen = full_screen or cockpit.full_screen
        self.origin = origin or self.origin
        self.agent = self._selection.identity
        self._selection.picked_key = self.agent
        if types and self._selection.can_type_into_terminal():
            self._begin_typing(self.agent, is_switch=False)
        else:
            cockpit.is_typing = False
            self.typing.end()
            self.typing.note_entered(self._selection.selected_entry)
        self._focus_pane()

    def _begin_typing(self, agent: str, *, is_switch: bool) -> None:
        self._cockpit.is_typing = True
        visit = TerminalVisit(agent, self._cockpit.full_screen)
        area = TypingArea(
            self._screen, self._pane.view, self.leave_terminal, partial(self._reenter, visit, self.origin)
        )
        self.typing.begin(area, visit, is_switch=is_switch)

    def _reenter(self, visit: TerminalVisit, origin: TerminalLeaveDestination) -> None:
        self.close_screens_and_select_entry(visit.agent)
        self.enter_terminal(full_screen=visit.full_screen, origin=origin)

    def _focus_pane(self) -> None:
        pane = self._pane
        pane.view.retry_connection()
        pane.close_search()
        pane.is_entered = True
        pane.view.can_focus = pane.conversation.can_focus = True
        self._selection.lines.can_focus = not self._cockpit.is_typing  # a click there then switches terminals
        self._redraw()
        self.typing.send_first_key()
        if self.agent:
            self._screen.set_focus(pane.visible_terminal_or_conversation)
        self._screen.update_status_lines()

    def switch_to_agent(self, key: str) -> None:
        """Go on typing to another agent. If it is gone, the selection stays and the keys are held."""
        entry = self._machine_state.find_agent_list_entry(key)
        self.origin = TerminalLeaveDestination()
        self.agent = self._selection.move_cursor_quietly(key)
        self._begin_typing(entry.identity if entry else key, is_switch=True)
        self._focus_pane()

    def go_to_previous_terminal(self) -> None:
        """Type in the terminal before the last one or, if the user has selected another agent since, in the last."""
        is_at_last = self._selection.identity in {self.typing.visit.agent, self._selected_on_leaving}
        visit = self.typing.choose_visit_to_return_to(is_at_last=is_at_last)
        if visit:
            self.return_to_visit(visit)

    def return_to_visit(self, visit: TerminalVisit, *, is_switch: bool = True) -> None:
        """Type in a terminal again, shown as it was then."""
        if not self._screen.is_active:
            self.close_screens_and_select_entry("")
        if self._can_show_side_by_side(visit.pair):
            self._open_agent_and_shell(visit, is_switch=is_switch)
        elif visit.in_grid and visit.agent in self.tiles:
            self._open_grid(visit, types=True, is_switch=is_switch)
        elif self._selection.identity:
            self._cockpit.full_screen = visit.full_screen
            self.switch_to_agent(visit.agent)
        else:
            self.typing.report_closed_terminal()

    def enter_shell(self, shell: str, origin: TerminalLeaveDestination) -> None:
        """Type in a shell, beside the terminal that it was opened from if there is room for both."""
        pair = (origin.line, shell)
        if origin.line != shell and not origin.return_to_round and self._can_show_side_by_side(pair):
            self.close_screens_and_select_entry(origin.line)
            self._open_agent_and_shell(TerminalVisit(shell, pair=pair), is_switch=False)
        else:
            self._reenter(TerminalVisit(shell), origin)

    def _can_show_side_by_side(self, pair: Sequence[str]) -> bool:
        if not pair or self._screen.app.size.width < BESIDE_FROM:
            return False
        dashboard = self._machine_state.dashboard
        entries = map(self._machine_state.find_agent_list_entry, pair)
        return all(entry and can_show_agent_as_tile(dashboard.get_machine(entry), entry) for entry in entries)

    def _open_agent_and_shell(self, visit: TerminalVisit, *, is_switch: bool) -> None:
        self.focus_list()
        self._screen.app.push_screen(
            AgentAndShellScreen(self._machine_state, self, visit, types=True, is_switch=is_switch)
        )

    def toggle_full_screen(self) -> None:
        """Switch the terminal between the full screen and its pane."""
        full_screen = not self._cockpit.full_screen
        self._cockpit.full_screen = False
        self.enter_terminal(types=self._pane.view.is_typing or not self.agent, full_screen=full_screen)

    def focus_list(self) -> None:
        """Take the focus from the terminal, if one has it, and give it to the list."""
        if self.agent:
            pane = self._pane
            self.agent = ""
            self.origin = TerminalLeaveDestination()
            self._cockpit.full_screen = False
            self._cockpit.is_typing = False
            self._selected_on_leaving = ""
            self.typing.end()
            pane.close_search()
            pane.is_entered = False
            pane.view.can_focus = pane.conversation.can_focus = False
            self._selection.lines.can_focus = True
            pane.view.action_last()
            self._redraw()
            self._screen.set_focus(self._selection.lines)
            self._screen.update_status_lines()

    def leave_terminal(self) -> None:
        """Move focus out of the terminal, back to the list entry, the grid or the review that the user came from."""
        origin = self.origin
        self.focus_list()
        self._selection.select_entry(origin.line)
        self._selected_on_leaving = self._selection.identity
        if origin.is_grid:
            self.open_terminal_grid()
        elif origin.return_to_round:
            origin.return_to_round()

    def leave_for_entry(self, key: str) -> None:
        """Stop typing in the grid, and go to an entry of the list."""
        self.close_screens_and_select_entry(key)
        self._selected_on_leaving = key

    def close_screens_and_select_entry(self, key: str) -> None:
        """Close every screen above the list, and select an entry. Drafts and forms are kept."""
        self.typing.end()
        for screen in self._screen.app.screen_stack[:0:-1]:
            if isinstance(screen, Dialog):
                screen.action_back()
            else:
                screen.dismiss()
        self._cockpit.prompt_bar.forward_action_to_prompt_box("back")
        self.focus_list()
        self._screen.set_focus(self._selection.lines)
        self._selection.select_entry(key)

    @property
    def _active_grid(self) -> TerminalGridScreen | None:
        return self._grid if self._grid is not None and self._grid.is_active else None

    @property
    def context_of_list_or_grid(self) -> KeyContext | None:
        """The keys of the list or the grid, if one of them has the keyboard."""
        if self._active_grid:
            return KeyContext.WALL
        return KeyContext.AGENTS if self._screen.is_active and self._screen.list_has_focus() else None

    def go_to_next_waiting_agent(self) -> None:
        """Select the next agent that needs the user: in the open grid if it has a tile, or else in the list.

        If no agent needs the user, only show a message that says so.
        """
        selection = self._selection
        grid = self._active_grid
        is_at_selected = grid.selected == selection.identity if grid else self._screen.is_active
        key = selection.step_to_next_waiting_agent(shown_only=False, after_this=is_at_selected)
        if not key:
            self._machine_state.show_success(format_no_waiting_agents_text(self._machine_state))
            return
        was_typing = self.typing.has_keyboard
        if was_typing or self.typing.is_interrupted:
            self.typing.interrupt()
        if grid and grid.select_tile_of(key):
            selection.move_cursor_quietly(key)
        else:
            self.close_screens_and_select_entry(key)
        if was_typing:
            selection.by_user = False  # so a digit that was already on its way does not answer

    def open_terminal_grid(self) -> None:
        """Show several terminals side by side."""
        self._open_grid(TerminalVisit(self._selection.identity))

    def _open_grid(self, visit: TerminalVisit, *, types: bool = False, is_switch: bool = False) -> None:
        self.focus_list()
        self._selection.hide_explanation_of_marks()  # a tile would send the keys that it names to its agent
        self._grid = TerminalGridScreen(self._machine_state, self, visit, types=types, is_switch=is_switch)
        self._screen.app.push_screen(self._grid)

    def enter_from_grid(self, agent: str, *, full_screen: bool) -> None:
        """Show one of the grid's agents alone, until the user leaves it."""
        if self._machine_state.find_agent_list_entry(agent):
            self._reenter(TerminalVisit(agent, full_screen), TerminalLeaveDestination(is_grid=True))

    def sync_focus_with_terminal_pane(self) -> None:
        """Return focus to the list if the focused terminal has closed."""
        if not self.agent:
            return
        screen = self._screen
        selection = self._selection
        pane = self._pane
        if selection.identity != self.agent:
            if self._cockpit.is_typing and not selection.by_user:
                self.typing.report_closed_terminal()
            self.leave_terminal()
            return
        if self.typing.leave_if_terminal_closed():
            return
        if screen.focused in {None, pane.view, pane.conversation} - {pane.visible_terminal_or_conversation}:
            screen.set_focus(pane.visible_terminal_or_conversation)
        self.typing.mark_watched_turn_seen(selection.get_selected_entry_or_raise(), screen)
