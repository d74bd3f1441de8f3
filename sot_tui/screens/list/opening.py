"""The list's actions that open another screen on the selected agent. Each imports its screen late."""

from collections.abc import Callable

from sot_tui.screens.base_screen import OPENING, ActionGroup, BaseScreen, in_worker
from sot_tui.screens.checks.line_text import prefers_pull_request
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.checks.dialog import CheckDialog
lazy from sot_tui.screens.dialogs.details import AgentDetailsDialog
lazy from sot_tui.screens.dialogs.name_and_note import NameAndNoteDialog
lazy from sot_tui.screens.events import EventsScreen
lazy from sot_tui.screens.history.conversations import open_history
lazy from sot_tui.screens.list.focus.terminal_focus import TerminalFocusController
lazy from sot_tui.screens.list.lifecycle import open_shell
lazy from sot_tui.screens.list.seen import SeenWorkTracker
lazy from sot_tui.screens.list.selection import AgentSelection
lazy from sot_tui.screens.locks import LocksScreen
lazy from sot_tui.screens.mail.screen import MessagesScreen
lazy from sot_tui.screens.merges.opening import open_merge_dialog
lazy from sot_tui.screens.merges.queue_dialog import MergeQueueDialog
lazy from sot_tui.screens.merges.unblocking import unblock
lazy from sot_tui.screens.prompts.queue_dialog import PromptQueueDialog
lazy from sot_tui.screens.pulls.feedback_dialog import PullRequestFeedbackDialog
lazy from sot_tui.screens.reviews.review_pass import ReviewPass
lazy from sot_tui.screens.reviews.review_request import request_or_cancel_review
lazy from sot_tui.screens.reviews.screen import ChangesScreen
lazy from sot_tui.screens.window_state import MachineState


def open_inbox_of_line(screen: BaseScreen[None], line: AgentListEntry, seen: SeenWorkTracker) -> None:
    seen.mark_seen(line, explicit=False)
    machine = screen.dashboard.get_machine(line)
    screen.app.push_screen(MessagesScreen(machine, line.agent.address, only_agent=True))


class OpeningActions(ActionGroup):
    """Opens screens for the selection. `terminal_size` is for a terminal that is started from one."""

    def __init__(
        self,
        screen: BaseScreen[None],
        selection: AgentSelection,
        seen: SeenWorkTracker,
        terminal_size: Callable[[], tuple[int, int]],
        terminal: TerminalFocusController,
    ) -> None:
        super().__init__(screen)
        self._selection = selection
        self._seen = seen
        self._terminal_size = terminal_size
        self._terminal = terminal
        self._open = screen.app.push_screen

    @property
    def _machine(self) -> MachineState:
        return self._selection.selected_agent_machine_state

    def action_messages(self) -> None:
        """Open the user's unread mail, or else the selected agent's last exchange."""
        line = self._selection.selected_entry
        self._open(MessagesScreen(self._machine, line.agent.address if line else ""))

    def action_changes(self) -> None:
        """Open the selected agent's work. From the user's own line, which has none, open the first task that waits."""
        review_pass = self._start_pass()
        line = self._selection.selected_entry
        if line is None or line.agent.is_user:
            line = review_pass.find_next("")
        if line:
            self._open_review(review_pass, line)

    def _start_pass(self) -> ReviewPass:
        def follow(line: AgentListEntry) -> None:
            self._selection.select_entry(line.identity)
            self._seen.mark_seen(line, explicit=False)

        return ReviewPass(self.machine_state, lambda: self._selection.lines.line_keys, follow, self._open_shell)

    @in_worker(OPENING)
    async def _open_shell(self, review_pass: ReviewPass, line: AgentListEntry) -> None:
        """Leave the round for a shell in a task's folder, and return to that task when the user leaves the shell."""

        def return_to_round() -> None:
            current = self.machine_state.refresh_entry(line) or review_pass.find_next("")
            if current:
                self._open_review(review_pass, current)

        await open_shell(self.machine_state.dashboard, line, self._terminal, self._terminal_size(), return_to_round)

    def _open_review(self, review_pass: ReviewPass, line: AgentListEntry) -> None:
        self._open(ChangesScreen(self.machine_state, line, review_pass))

    def action_review(self) -> None:
        machine = self._machine
        line = self._selection.get_selected_entry_or_raise()
        self._screen.start_worker(lambda: request_or_cancel_review(self._screen, machine, line))

    def action_merge(self) -> None:
        lines = self._selection.entries_to_merge or [self._selection.get_selected_entry_or_raise()]
        open_merge_dialog(self._screen.app, self.machine_state, lines)

    def action_feedback(self) -> None:
        machine = self._machine
        line = self._selection.get_selected_entry_or_raise()
        if line.is_blocked:
            self._unblock(machine, line)
            return
        dialog = PullRequestFeedbackDialog if prefers_pull_request(line, machine.now()) else CheckDialog
        self._open(dialog(machine, self._selection.identity))

    @in_worker(OPENING)
    async def _unblock(self, machine: MachineState, line: AgentListEntry) -> None:
        _, outcome = await unblock(machine, line)
        machine.show_command_result(outcome)

    def action_merge_queue(self) -> None:
        self._open(MergeQueueDialog(self.machine_state))

    def action_details(self) -> None:
        self._open(AgentDetailsDialog(self._machine, self._selection.identity))

    def action_rename(self) -> None:
        line = self._selection.get_selected_entry_or_raise()
        self._open(NameAndNoteDialog(self.machine_state, self._selection.identity, line.caption))

    def action_queue(self) -> None:
        line = self._selection.get_selected_entry_or_raise()
        self._open(PromptQueueDialog(self._machine, line))

    def action_locks(self) -> None:
        self._open(LocksScreen(self._machine))

    def action_events(self) -> None:
        self._open(EventsScreen(self._machine))

    def action_history(self) -> None:
        self._open_history(finished=False)

    def action_finished_work(self) -> None:
        self._open_history(finished=True)

    def _open_history(self, *, finished: bool) -> None:
        go_to = self._terminal.close_screens_and_select_entry
        open_history(self._screen.app, self._terminal_size(), go_to, self._machine, finished=finished)
