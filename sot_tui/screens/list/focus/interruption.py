"""Guards the dashboard's keys after a jump, such as that to the next need, has taken the user out of a terminal.

They may answer and then go on with their sentence, without noticing that they are still in the list. So until they
show that they mean the list, only the keys that answer, enter a terminal or go back have any effect.
"""

from sot_tui.engine.client import KeyPress
from sot_tui.screens import actions
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.answers import guards
from sot_tui.screens.terminals.key_values import format_textual_key_name
lazy from sot_tui.screens.terminals.typing_session import TypingSession
lazy from sot_tui.screens.window_state import MachineState

_MOVES = frozenset({KeyPress("up"), KeyPress("down")})
"""Nobody presses these in the middle of a word, so they act and end the guard."""


class InterruptedTypingGuard:
    """Decides about each key while `TypingSession.is_interrupted`."""

    def __init__(self, machine_state: MachineState, typing: TypingSession) -> None:
        self._machine_state = machine_state
        self._typing = typing

    def consume_key(self, key: KeyPress | str | None, context: KeyContext, *, is_leave_key: bool) -> bool:
        """Return whether a key or a paste is kept from the screen, whose keys are those of `context`."""
        typing = self._typing
        typed_at = self._machine_state.dashboard.typed_at
        action = None
        if isinstance(key, KeyPress):
            action = actions.find_action_name_for_key(format_textual_key_name(key), context)
        if key in _MOVES or action == "command_palette":
            typing.end_interruption()
            return False
        if is_leave_key:
            typing.end_interruption()
            return True
        if action == "back":
            return False  # that action ends the guard, also when its hint is clicked
        # Once a word has begun, a digit or an Enter is more likely a part of the sentence than an answer.
        stray_key_at = typing.stray_key_at
        if action in {"answer", "open"} and stray_key_at is None:
            return False
        is_within_word = stray_key_at is not None and typed_at - stray_key_at < guards.PAUSE_SECS
        if action == "previous_terminal" and not is_within_word:
            return False
        typing.stray_key_at = typed_at
        back = actions.key_label_for("previous_terminal", context)
        stay = actions.key_label_for("back", context)
        advice = f"Press {stay} to use the list"
        if typing.visit.agent:
            advice = f"Pause, then press {back} to go back, or {stay} to stay"
        typing.report_held_key(f"Nothing was typed or run. {advice}")
        return True
