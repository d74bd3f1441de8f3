"""The list's actions that go to an agent: into its terminal or tmux pane, or to another view of it."""

import asyncio
import os
import shlex
from functools import partial
from time import monotonic

lazy from textual.app import App

from sot_tui.agents.sessions import tmux_jump
from sot_tui.engine.client import CommandOutcome, EnterTask
from sot_tui.fleet.status.attention import AttentionReason, find_proposal
from sot_tui.fleet.values.states import State
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.base_screen import OPENING, ActionGroup, BaseScreen, in_worker
from sot_tui.screens.conversation.values import transcript_for_agent
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.fleet.planned.proposals import Proposal
lazy from sot_tui.screens.list.focus.terminal_focus import TerminalFocusController
lazy from sot_tui.screens.list.opening import open_inbox_of_line
lazy from sot_tui.screens.list.seen import SeenWorkTracker
lazy from sot_tui.screens.list.selection import AgentSelection
lazy from sot_tui.screens.mail import editor
lazy from sot_tui.screens.planned.proposal_dialog import open_proposal
lazy from sot_tui.screens.terminals.pane import AgentPane
lazy from sot_tui.screens.terminals.remote_row import RemoteTerminalScreen

_LIST_UPDATE_SECS = 5.0
"""How long the list may take to show that a resumed agent runs."""
_POLL_SECS = 0.02


class PaneActions(ActionGroup):
    """Runs the main screen's actions on the pane.

    Remembers whether the user has jumped to a tmux pane before, because the way back is shown only the first time.
    """

    def __init__(
        self,
        screen: BaseScreen[None],
        selection: AgentSelection,
        terminal: TerminalFocusController,
        pane: AgentPane,
        seen: SeenWorkTracker,
    ) -> None:
        super().__init__(screen)
        self.selection = selection
        self.terminal = terminal
        self.pane = pane
        self._seen = seen
        self._has_jumped = False

    def action_open(self) -> None:
        """Open what the selected agent proposes, or else go to the agent."""
        line = self.selection.get_selected_entry_or_raise()
        proposal = find_proposal(self.dashboard.get_machine(line).fleet, line.agent)
        if proposal and line.why is AttentionReason.PROPOSAL:
            self._open_proposal(line, proposal)
        else:
            self.action_type()

    @in_worker(OPENING)
    async def _open_proposal(self, line: AgentListEntry, proposal: Proposal) -> None:
        await open_proposal(self._screen, line, proposal)

    def action_type(self, *, types: bool = True) -> None:
        """Go to the selected agent, wherever it runs. With `types` false, its terminal opens for reading only.

        An agent that has neither a terminal nor a session to go to opens its messages instead.
        """
        line = self.selection.get_selected_entry_or_raise()
        if line.agent.has_remote_terminal:
            self._screen.app.push_screen(RemoteTerminalScreen(self.machine_state, line.agent.address))
        elif line.agent.row and line.agent.is_resting and types:
            self._resume_and_enter(line, line.agent.row.id)
        elif line.agent.row or not types:
            self.terminal.enter_terminal(types=types)
        elif session := self.selection.selected_external_session:
            self._jump_to_tmux_pane(line, session)
        elif line.agent.is_registered:
            open_inbox_of_line(self._screen, line, self._seen)

    def action_scroll_back(self) -> None:
        self.action_type(types=False)

    def action_to_terminal(self) -> None:
        if not self._pan_terminal(1):
            self.action_scroll_back()

    def _pan_terminal(self, direction: int) -> bool:
        return self.pane.is_entered and self.pane.view.display and self.pane.view.pan(direction)

    def _resume_and_enter(self, line: AgentListEntry, row: str) -> None:
        """Show a resting task's terminal, and type in it once its agent has resumed."""
        self.terminal.enter_terminal()
        self._type_once_resumed(line, row)

    @in_worker(OPENING)  # keys wait meanwhile, so that none that is meant for the agent acts on the list
    async def _type_once_resumed(self, line: AgentListEntry, row: str) -> None:
        machine = self.dashboard.get_machine(line)
        outcome = await machine.client.run_command(EnterTask(row))
        if not outcome.succeeded:
            machine.show_command_result(outcome)
            return
        # The reply can arrive before the list shows that the agent runs.
        deadline = monotonic() + _LIST_UPDATE_SECS
        while self.selection.identity == line.identity:
            if self.selection.can_type_into_terminal() or monotonic() >= deadline:
                self.terminal.enter_terminal()
                return
            await asyncio.sleep(_POLL_SECS)

    @in_worker("jump")
    async def _jump_to_tmux_pane(self, line: AgentListEntry, session: Session) -> None:
        """Switch to the pane of an agent that runs outside the dashboard, or say how else to reach the agent."""
        if line.state is State.ENDED:
            self.machine_state.show_error(
                f"{line.caption} has ended. Press {key_label_for('history')} to resume its conversation"
            )
        elif not can_jump_to_tmux_pane(self._screen.app, session):
            if not self.pane.display and self.pane.shows_conversation:
                self.terminal.enter_terminal()
            self.machine_state.show_success(explain_how_to_attach_to_session(line.caption, session))
        else:
            outcome = await jump_to_tmux_pane(
                self._screen.app, line.caption, session, show_way_back=not self._has_jumped
            )
            if outcome.succeeded:
                self._has_jumped = True
                self._seen.mark_seen(line, explicit=False)
            else:
                self.machine_state.show_command_result(outcome)

    def go_on_typing_to(self, key: str) -> None:
        """Switch to the agent that the user has clicked while typing, wherever it runs."""
        line = self.machine_state.find_agent_list_entry(key)
        if line is None or line.identity == self.terminal.typing.visit.agent:
            self._screen.refresh_on_clock_tick()
            return
        self.terminal.switch_to_agent(key)
        session = self.selection.selected_external_session
        # In its own pane, nothing could hold the keys back from a dialog.
        if session and line.state is not State.BLOCKED and can_jump_to_tmux_pane(self._screen.app, session):
            self._jump_to_tmux_pane(line, session)
        elif line.agent.row and line.agent.is_resting:
            machine = self.dashboard.get_machine(line)
            self._screen.start_worker(partial(machine.run_and_report, EnterTask(line.agent.row.id)))

    def action_previous_terminal(self) -> None:
        self.terminal.go_to_previous_terminal()

    def action_to_list(self) -> None:
        if not self._pan_terminal(-1):
            self.terminal.focus_list()

    def action_zoom(self) -> None:
        self.terminal.toggle_full_screen()

    def action_wall(self) -> None:
        self.terminal.open_terminal_grid()

    def action_switch_view(self) -> None:
        """Switch the pane between the agent's terminal and its conversation.

        An agent running outside the dashboard has no terminal to show, so its conversation is focused instead.
        """
        is_outside = self.selection.selected_external_session is not None
        if not is_outside and self.pane.shows_result and self.pane.display:
            self.pane.leave_result()
        elif not is_outside:
            has_log = transcript_for_agent(self.machine_state.dashboard, self.selection.selected_entry) is not None
            self.pane.show_conversation_or_terminal(
                to_conversation=has_log and not (self.pane.shows_conversation and self.pane.display)
            )
        if is_outside or not self.pane.display:
            self.terminal.enter_terminal(types=False)
        self._screen.refresh_on_clock_tick()
        self._screen.update_key_hint_line()

    def action_tool_calls(self) -> None:
        self.pane.conversation.toggle_tool_calls()

    def action_search(self) -> None:
        self.pane.open_search()


def explain_how_to_attach_to_session(name: str, session: Session) -> str:
    """Return a message on where a session runs, with the command to attach to it if there is one."""
    command = session.attach
    if not command and tmux_jump.has_pane(session):
        command = shlex.join(tmux_jump.build_tmux_attach_command(session))
    where = f"{name} runs in {session.place or session.terminal or 'another terminal'}"
    return f"{where}. To attach: {command}" if command else where


def can_jump_to_tmux_pane(app: App[None], session: Session) -> bool:
    """Return whether this window can switch to a session's tmux pane. A browser has no terminal to switch."""
    return tmux_jump.has_pane(session) and not session.attach and not session.elsewhere and not app.is_web


async def jump_to_tmux_pane(app: App[None], name: str, session: Session, *, show_way_back: bool) -> CommandOutcome:
    """Switch to a session's tmux pane. Outside tmux this attaches, and returns when the user detaches.

    With `show_way_back`, tmux displays the keys that return. It freezes the pane meanwhile, so ask for that only once.
    """
    is_same_server = tmux_jump.is_in_same_tmux_server(session, os.environ)
    if os.environ.get("TMUX") and not is_same_server:  # tmux does not nest clients unless it is forced to
        return CommandOutcome(succeeded=False, message=explain_how_to_attach_to_session(name, session))
    try:
        await asyncio.to_thread(tmux_jump.select_pane, session)
        hint = []
        if show_way_back:
            hint = await asyncio.to_thread(tmux_jump.build_return_hint_arguments, session, os.environ)
        if is_same_server:
            await asyncio.to_thread(tmux_jump.switch_client, session, hint)
        elif await editor.suspend_dashboard_and_run_program(app, tmux_jump.build_tmux_attach_command(session) + hint):
            return CommandOutcome(succeeded=False, message=explain_how_to_attach_to_session(name, session))
    except tmux_jump.TmuxError as error:
        return CommandOutcome(succeeded=False, message=f"Cannot go to {name}: {error}")
    return CommandOutcome(succeeded=True)
