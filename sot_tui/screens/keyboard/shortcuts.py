"""Lets the dashboard's letter keys work on any layout, or says why they cannot."""

from textual.events import Key, Paste
lazy from textual.screen import Screen

from sot_tui.screens import actions
from sot_tui.screens.base_screen import BaseScreen, has_focused_text_field
from sot_tui.screens.internals.key_parser import get_original_key_press, get_us_key_event
from sot_tui.screens.keyboard.layouts import is_latin
from sot_tui.screens.keyboard.reports import is_text_character
from sot_tui.screens.terminals.key_values import format_textual_key_name
lazy from sot_tui.engine.client import KeyPress
lazy from sot_tui.screens.window_state import MachineState


class LayoutAdapter:
    """Changes each key event into the one that its receiver understands, before the key is routed."""

    def __init__(self, machine_state: MachineState) -> None:
        self._machine_state = machine_state
        self._has_explained = False
        """Whether the user has been told about their layout since they last pressed a Latin letter."""

    def adapt_key(self, event: Key, screen: Screen[object], *, is_for_terminal: bool) -> Key | Paste | None:
        """Return the event to deliver, or None if the key must be dropped."""
        pressed = get_original_key_press(event)
        is_typing = is_for_terminal or has_focused_text_field(screen)
        if pressed is None:
            return _wrap_invisible_text(event) if is_typing else event
        if is_typing and not pressed.ctrl:
            return event
        if is_for_terminal:
            if pressed.name.isascii():
                return event
            self._explain_unknown_key(pressed)
            return None  # there is no control code for it, so the agent would get the bare letter
        is_letter = len(pressed.name) == 1 and pressed.name.isalpha()
        if is_letter and pressed.name.isascii():
            self._has_explained = False
            return event
        if not pressed.name.isascii() and _is_bound(format_textual_key_name(pressed), screen):
            return event
        us_event = get_us_key_event(event) or _translate_digit(event)
        if us_event is None and is_letter and not self._has_explained:
            self._explain_unknown_key(pressed)
        return us_event or event

    def _explain_unknown_key(self, pressed: KeyPress) -> None:
        self._has_explained = True
        modifier = "Ctrl+" if pressed.ctrl else ""
        advice = "" if is_latin(pressed.name) else ". Switch to a Latin keyboard layout"
        self._machine_state.show_error(f"“{modifier}{pressed.name}” is not a key here{advice}")


def _is_bound(key: str, screen: Screen[object]) -> bool:
    """Return whether a key runs an action. Users can bind the letters of their own layout."""
    if not isinstance(screen, BaseScreen):
        return False
    context = screen.get_text_field_key_context() or screen.active_context
    return actions.find_action_name_for_key(key, context) is not None


def _translate_digit(event: Key) -> Key | None:
    """Return the event of the ASCII digit for a digit of another script, such as Persian."""
    character = event.character or ""
    if character.isascii() or not character.isdecimal():
        return None
    digit = Key(str(int(character)), None)
    digit.time = event.time
    return digit


def _wrap_invisible_text(event: Key) -> Key | Paste:
    """Turn a character such as the Persian non-joiner or a no-break space into a paste.

    Textual's text boxes and the processes behind our terminals take only printable characters as keys.
    """
    character = event.character or ""
    if len(character) != 1 or character.isprintable() or not is_text_character(character):
        return event
    paste = Paste(character)
    paste.time = event.time
    return paste
