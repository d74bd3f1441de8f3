"""Moves the focus between the list and the selected agent's terminal, for typing or for reading."""

from __future__ import annotations

import os
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING

from textual.content import Content

from sot_tui.base.light_typing import NamedTuple
from sot_tui.engine.client import EnterTask
from sot_tui.fleet.terminals import classify_terminal_program
from sot_tui.fleet.values import State
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.answers import guards
from sot_tui.screens.base_screen import BaseScreen, Dialog
from sot_tui.screens.machines.outage import format_no_waiting_agents_text
from sot_tui.screens.terminals import reserved_keys
from sot_tui.screens.widgets.status_lines import GAP, format_key_hint

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.screens.list.main_layout import AgentListScreenLayout
    from sot_tui.screens.list.seen import SeenWorkTracker
    from sot_tui.screens.list.selection import AgentSelection


class TerminalLeaveDestination(NamedTuple):
    """Where to return when the user leaves a terminal.

    If the terminal is a shell, `line` is the list entry that it was opened from. If the user came from the grid of
    terminals, `wall` lists the terminals in that grid.
    """

    line: str = ""
    wall: tuple[str, ...] = ()
    return_to_round: Callable[[], None] | None = None

    @property
    def name(self) -> str:
        if self.return_to_round:
            return "review"
        return "grid" if self.wall else "list"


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
        self._seen = seen
        self._redraw = redraw
        self.agent = ""
        """The identity of the agent whose terminal has the focus. Empty while the list has it."""
        self.origin = TerminalLeaveDestination()
        self.ignores_keys_until = 0.0
        self._was_done = False

    @property
    def is_typing_into_agent(self) -> bool:
        """Whether keys go to an agent."""
        return self._pane.view.is_typing and self._screen.is_active

    def build_leave_hints(self) -> list[tuple[Content, str]]:
        """Return the key line for typing into a terminal, where only the keys that leave it are the dashboard's."""
        keys = (
            " or ".join(map(reserved_keys.format_key, self._machine_state.dashboard.keys.leave_terminal_keys))
            or "click here:"
        )
        back = format_key_hint(keys, f"back to the {self.origin.name}")
        rest = Content.styled(f"every other key goes to the {classify_terminal_program(self._pane.view.row)}", "$faint")
        fits = back.cell_length + rest.cell_length + 4 <= self._screen.app.size.width
        hints = [(back, "screen.leave"), GAP]
        if fits:
            hints += [(rest, ""), GAP]
        return hints

    def ignore_keys_until_typing_stops(self) -> None:
        """Ignore keys until the user pauses typing.

        Used when a terminal closes while the user types into it. Otherwise the agent list would run the remaining keys
        as commands.
        """
        self.ignores_keys_until = monotonic() + guards.PAUSE_SECS

    def enter_terminal(
        self, *, types: bool = True, full_screen: bool = False, origin: TerminalLeaveDestination | None = None
    ) -> None:
        """Give the selected agent's terminal keyboard focus. If it accepts no input, the user can only read it."""
        cockpit = self._cockpit
        pane = self._pane
        view = self._pane.view
        cockpit.prompt_bar.forward_action_to_prompt_box("back")
        self._selection.stop_auto_selecting_top_entry()
        cockpit.full_screen = full_screen or cockpit.full_screen or not cockpit.list_and_pane_layout.has_typing_room
        self.agent = self._selection.identity
        self._was_done = True
        self._seen.mark_seen(self._selection.selected_entry, explicit=False)
        view.retry_connection()
        pane.close_search()
        pane.is_entered = True
        view.can_focus = pane.conversation.can_focus = True
        view.is_typing = types and self._selection.can_type_into_terminal()
        self._redraw()
        if self.agent:
            self._screen.set_focus(pane.visible_terminal_or_conversation)
        self._screen.update_status_lines()
        self.origin = origin or self.origin
        if types:
            self._report_entered_task()

    def _report_entered_task(self) -> None:
        """Tell the engine, so that it leaves the task's agent running. For a resting one, this would resume it."""
        line = self._selection.selected_entry
        if line and line.agent.row and (line.agent.task or line.agent.check) and not line.agent.is_resting:
            client = self._machine_state.dashboard.get_machine(line).client
            self._screen.start_worker(partial(client.run_command, EnterTask(line.agent.row.id)))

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
            pane.close_search()
            pane.is_entered = False
            pane.view.can_focus = pane.conversation.can_focus = pane.view.is_typing = False
            pane.view.action_last()
            self._redraw()
            self._screen.set_focus(self._selection.lines)
            self._screen.update_status_lines()

    def leave_terminal(self) -> None:
        """Move focus out of the terminal, back to the list entry, the grid or the review that the user came from."""
        origin = self.origin
        self.focus_list()
        self._selection.select_entry(origin.line)
        if origin.wall:
            self.open_terminal_grid(origin.wall)
        elif origin.return_to_round:
            origin.return_to_round()

    def close_screens_and_select_entry(self, key: str) -> None:
        """Close every screen above the list, and select an entry. Drafts and forms are kept."""
        for screen in self._screen.app.screen_stack[:0:-1]:
            if isinstance(screen, Dialog):
                screen.action_back()
            else:
                screen.dismiss()
        self._cockpit.prompt_bar.forward_action_to_prompt_box("back")
        self.focus_list()
        self._screen.set_focus(self._selection.lines)
        self._selection.select_entry(key)

    def go_to_next_waiting_agent(self) -> None:
        """Select the next agent that needs the user, closing any screens that cover the list.

        If no agent needs the user, only show a message that says so.
        """
        key = self._selection.step_to_next_waiting_agent(shown_only=False, after_this=self._screen.is_active)
        if key:
            self.close_screens_and_select_entry(key)
        else:
            self._machine_state.show_success(format_no_waiting_agents_text(self._machine_state))

    def open_terminal_grid(self, previous: tuple[str, ...] = ()) -> None:
        """Show several terminals side by side, and enter the one that the user picks."""
        from sot_tui.screens.terminals.wall import TerminalGridScreen  # noqa: PLC0415  (not in the first frame)

        def enter_picked_terminal(picked: tuple[str, list[str]] | None) -> None:
            if picked and self._machine_state.find_agent_list_entry(picked[0]):
                self._selection.select_entry(picked[0])
                self.enter_terminal(origin=TerminalLeaveDestination(wall=tuple(picked[1])))

        self.focus_list()
        self._screen.app.push_screen(
            TerminalGridScreen(self._machine_state, self._selection.identity, list(previous)), enter_picked_terminal
        )

    def sync_focus_with_terminal_pane(self) -> None:
        """Return focus to the list if the focused terminal has closed. Otherwise resize it to fit its pane."""
        if not self.agent:
            return
        screen = self._screen
        selection = self._selection
        pane = self._pane
        view = self._pane.view
        has_moved = selection.identity != self.agent
        can_keep_typing = view.is_typing and selection.can_type_into_terminal() and (view.is_live or view.is_opening)
        if has_moved or (view.is_typing and not can_keep_typing):
            if view.is_typing and not (has_moved and selection.by_user):
                self.ignore_keys_until_typing_stops()
                self._machine_state.show_success(self._explain_why_typing_ended(has_moved=has_moved))
            self.leave_terminal()
            return
        if screen.focused in {None, view, pane.conversation} - {pane.visible_terminal_or_conversation}:
            screen.set_focus(pane.visible_terminal_or_conversation)
        if view.is_typing:
            owner = f"{self._machine_state.fleet.operator or 'a dashboard'} (window {os.getpid()})"
            view.queue_resize_to_dashboard_size(
                self._cockpit.get_focused_terminal_size(self._cockpit.count_covered_rows()), owner
            )
        is_done = selection.get_selected_entry_or_raise().state is State.DONE
        if is_done and not self._was_done and screen.is_active and screen.app.app_focus:
            self._seen.mark_seen(selection.selected_entry, explicit=False)  # the user watched the turn end
        self._was_done = is_done

    def _explain_why_typing_ended(self, *, has_moved: bool) -> str:
        outage = self._selection.selected_agent_machine_state.outage
        if outage:
            return outage.format_headline_and_reason(self._machine_state.dashboard.now())
        if not has_moved and self._selection.can_type_into_terminal():
            return f"That terminal does not answer. Press {key_label_for('open')} to try again"
        return "That terminal has closed"
