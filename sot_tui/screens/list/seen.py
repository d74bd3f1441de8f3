"""Marks an agent's finished work as seen, and undoes that."""

from sot_tui.git.checks.results import CheckState
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.base_screen import BaseScreen


class SeenWorkTracker:
    """Marks agents' finished work as seen by the user, and remembers these marks so that they can be undone."""

    def __init__(self, screen: BaseScreen[None]) -> None:
        self._screen = screen
        self._machine_state = screen.machine_state
        self._history: list[str] = []
        self._last_message = self._machine_state.dashboard.last_outcome

    def has_unseen_work(self, line: AgentListEntry) -> bool:
        """Return whether an agent has finished work that the user has not seen."""
        machine = self._machine_state.dashboard.get_machine(line)
        return line.mark.unseen or line.agent.has_unseen_result(machine.now())

    @property
    def can_undo(self) -> bool:
        """Whether the last "seen" mark can be undone, which requires its agent to still be in the list."""
        return bool(self._history and self._machine_state.find_agent_list_entry(self._history[-1]))

    @property
    def is_showing_marked_seen_message(self) -> bool:
        """Whether the latest status message is still the one that said an agent was marked as seen."""
        return self._machine_state.dashboard.last_outcome is self._last_message

    def mark_seen(self, line: AgentListEntry | None, *, explicit: bool = True) -> None:
        """Mark an agent's finished work as seen.

        `explicit` is false for automatic marking, as when the user opens the agent's terminal. That is skipped if the
        engine is read-only, or if the agent runs on a different machine from that engine.
        """
        machine = self._machine_state.dashboard.get_machine(line)
        fleet = machine.fleet
        check = line.agent.check if line else None
        if not explicit and check and check.state is CheckState.CHECKING:
            return  # the result is still to be seen
        if (
            line
            and not machine.outage
            and self.has_unseen_work(line)
            and (explicit or (fleet.is_host and line.agent.is_local))
        ):
            self._screen.start_worker(lambda: self._mark_agent_work_seen(line, explicit=explicit))

    async def _mark_agent_work_seen(self, line: AgentListEntry, *, explicit: bool) -> None:
        machine_state = self._machine_state.dashboard.get_machine(line)
        identity = line.identity
        self._history = [*(other for other in self._history if other != identity), identity]
        if line.mark.unseen:
            machine_state.update_agent_marks(identity, unseen=False)
        if line.agent.has_unseen_result(machine_state.now()):
            outcome = await machine_state.mark_turn_seen(line.agent)
            if not outcome.succeeded:
                self._history = [other for other in self._history if other != identity]
            if not (outcome.succeeded and line.agent.is_local):  # for another machine, this is only a request
                machine_state.show_command_result(outcome)
                return
        if explicit and identity in self._history:
            machine_state.show_success(f"Marked {line.caption} as seen")
        self._last_message = machine_state.dashboard.last_outcome
        self._screen.update_key_hint_line()

    def undo_last_mark_seen(self) -> str:
        """Undo the last "seen" mark, and return the id of the agent that it was on.

        The list shows the work as unseen again, but the agent's state in the registry is not set back to `done`.
        """
        identity = self._history.pop()
        self._machine_state.update_agent_marks(identity, unseen=True)
        return identity
