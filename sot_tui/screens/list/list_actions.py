"""The actions on the list itself: filtering it, going through it, marking its entries and ordering planned tasks."""

from collections.abc import Callable
from functools import partialmethod

from sot_tui.screens.base_screen import OPENING, ActionGroup, BaseScreen
from sot_tui.screens.list import accepted
lazy from sot_tui.screens.list.availability import ActionAvailability
lazy from sot_tui.screens.list.seen import SeenWorkTracker
lazy from sot_tui.screens.list.selection import AgentSelection
lazy from sot_tui.screens.planned import task_actions


class ListActions(ActionGroup):
    """Runs the main screen's actions on the list. `go_to` selects the entry with the given identity."""

    def __init__(
        self,
        screen: BaseScreen[None],
        selection: AgentSelection,
        seen: SeenWorkTracker,
        availability: ActionAvailability,
        go_to: Callable[[str], None],
    ) -> None:
        super().__init__(screen)
        self._selection = selection
        self._seen = seen
        self._availability = availability
        self._go_to = go_to

    def action_next_waiting(self) -> None:
        self._go_to(self._selection.step_to_next_waiting_agent(shown_only=True))

    def action_filter(self) -> None:
        self._selection.filter.open()
        self._screen.refresh_on_clock_tick()

    def action_mark(self) -> None:
        self._selection.toggle_mark(lambda name: not self._screen.explain_why_action_unavailable(name))

    def action_mark_seen(self) -> None:
        self._seen.mark_seen(self._selection.get_selected_entry_or_raise())

    def action_undo(self) -> None:
        """Reopen the selected task if it was rejected. Otherwise undo the last "mark as seen"."""
        line = self._selection.selected_entry
        if line and accepted.is_rejected(line):
            self._screen.start_worker(lambda: accepted.take_back(self.machine_state, line))
            return
        identity = self._seen.undo_last_mark_seen()
        self._selection.lines.allow_immediate_reordering()
        self._go_to(identity)
        self.machine_state.show_success(f"Marked {self._selection.get_selected_entry_or_raise().caption} as not seen")

    def act_on_planned_tasks(self, name: str) -> None:
        lines = self._availability.list_planned_targets(name)
        self._selection.lines.allow_immediate_reordering()
        self._screen.run_worker(task_actions.run_action(self._screen, name, lines), group=OPENING, exit_on_error=False)

    action_move_up = partialmethod(act_on_planned_tasks, "move_up")
    action_move_down = partialmethod(act_on_planned_tasks, "move_down")
