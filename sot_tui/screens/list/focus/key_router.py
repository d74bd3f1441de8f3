"""Routes each key before any screen sees it.

While the user types into a terminal, every key except the dashboard's own goes to the agent. Keys wait while a screen
or a terminal is being opened.
"""

from sot_tui.base.records import Record
from sot_tui.engine.client import KeyPress
from sot_tui.screens.answers import guards
from sot_tui.screens.base_screen import OPENING, BaseScreen
from sot_tui.screens.list.focus.interruption import InterruptedTypingGuard
from sot_tui.screens.terminals import reserved_keys
lazy from sot_tui.screens.list.focus.terminal_focus import TerminalFocusController
lazy from sot_tui.screens.list.main_layout import AgentListScreenLayout
lazy from sot_tui.screens.terminals.typing_session import TypingArea


class _LeaveTerminalKeyPress(Record):
    """The key press with which the user left an agent's terminal.

    Pressing the same key again quickly goes back into the terminal and sends that key to the agent.
    """

    key: KeyPress
    at: float
    area: TypingArea


class KeyRouter:
    """Decides where each key goes: to the focused agent terminal, to a dashboard action, to the screen, or nowhere."""

    def __init__(
        self, screen: BaseScreen[None], focus: TerminalFocusController, cockpit: AgentListScreenLayout
    ) -> None:
        self._screen = screen
        self._machine_state = screen.machine_state
        self._focus = focus
        self._typing = focus.typing
        self._guard = InterruptedTypingGuard(self._machine_state, self._typing)
        self._view = cockpit.pane.view
        self._exit: _LeaveTerminalKeyPress | None = None
        self._overdue: set[object] = set()

    def get_tasks_blocking_next_key(self) -> set[object]:
        """Return the tasks that must finish before the next key press is delivered.

        These are opening a screen, connecting to a terminal, and sending the remaining input to a terminal.
        """
        view = self._view
        is_connecting = self._typing.is_waiting_for_screen or (bool(self._focus.agent) and view.is_opening)
        is_sending_rest = view.is_sending_input and not view.is_typing
        tasks = self._get_workers_opening_a_screen()
        if is_connecting or is_sending_rest:
            tasks.add(view.id)
        return tasks

    def _get_workers_opening_a_screen(self) -> set[object]:
        app = self._screen.app
        running: set[object] = {worker for worker in app.workers if worker.group == OPENING and not worker.is_finished}
        # A worker that waits for the user's answer in a dialog needs the keys, so it must not hold them up.
        return running.difference(
            *(screen.workers_awaiting_user for screen in app.screen_stack if isinstance(screen, BaseScreen))
        )

    def reset_double_press_after_click(self) -> None:
        """Record a click, so that the keys before and after it do not count as a double press."""
        self._exit = None

    def route_key(self, key: KeyPress | str | None) -> bool:
        """Handle a key or pasted text, and return whether it is consumed."""
        machine_state = self._machine_state
        focus = self._focus
        typing = self._typing
        typed_at = self._machine_state.dashboard.typed_at
        reserved_key = None if isinstance(key, str) else machine_state.dashboard.keys.match_reserved_key(key)
        last_exit = self._exit
        self._exit = None
        typing.first_key = None
        overdue = self._overdue
        self._overdue = self._get_workers_opening_a_screen()
        if self._overdue - overdue and not (reserved_key or focus.is_typing_into_agent or key == KeyPress("escape")):
            focus.ignore_keys_until_typing_stops()  # these keys timed out waiting for their screen
            machine_state.show_error("This is taking a while, so what you typed ahead was ignored")
        if reserved_key and reserved_key == machine_state.dashboard.keys.next_need_key:
            focus.go_to_next_waiting_agent()
        elif (
            reserved_key
            and last_exit
            and reserved_key == last_exit.key
            and typed_at - last_exit.at <= reserved_keys.DOUBLE_PRESS_SECS
            and machine_state.find_agent_list_entry(typing.visit.agent)
        ):
            # The key that left the terminal was pressed again at once, so it is meant for the agent.
            typing.first_key = reserved_key
            last_exit.area.return_to()
        elif reserved_key and typing.area and typing.has_keyboard:
            if not typing.explain_held_keys():
                self._exit = _LeaveTerminalKeyPress(reserved_key, typed_at, typing.area)
            typing.area.leave()
        elif reserved_key and focus.agent and self._screen.is_active:
            focus.leave_terminal()
        elif typing.has_keyboard:
            if key is not None:
                typing.take_key(key)
        elif typed_at < typing.ignores_keys_until:
            # Each ignored key extends the pause, since the user is still typing. One of the dashboard's own keys ends
            # it.
            typing.ignores_keys_until = (
                0.0 if reserved_key else max(typing.ignores_keys_until, typed_at + guards.PAUSE_SECS)
            )
        else:
            return self._is_held_after_jump(key, is_leave_key=reserved_key is not None)
        return True

    def _is_held_after_jump(self, key: KeyPress | str | None, *, is_leave_key: bool) -> bool:
        context = self._focus.context_of_list_or_grid if self._typing.is_interrupted else None
        return context is not None and self._guard.consume_key(key, context, is_leave_key=is_leave_key)
