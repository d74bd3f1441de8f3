"""The buttons below the terminal on a touch screen, for the keys that an on-screen keyboard lacks."""

from html import escape
from urllib.parse import quote

from sot_tui.engine.terminals.capsule.keys import encode_key
from sot_tui.engine.terminals.terminal_values import KeyPress, TerminalInputModes
from sot_tui.keys import table
from sot_tui.keys.contexts import KeyContext
from sot_tui.keys.settings import load_keymap
from sot_tui.screens.terminals import key_values, reserved_keys
lazy from sot_tui.base.config import Config

_FIXED_KEYS = {
    "Esc": KeyPress("escape"),
    "Tab": KeyPress("tab"),
    "⇧Tab": KeyPress("tab", shift=True),
    "←": KeyPress("left"),
    "↓": KeyPress("down"),
    "↑": KeyPress("up"),
    "→": KeyPress("right"),
    "Enter": KeyPress("enter"),
    **{digit: KeyPress(digit) for digit in "1230"},
}
"""The digits answer questions: the options on the screen are too close together for a finger."""


def render_key_bar(config: Config) -> str:
    """Return the on-screen key buttons as HTML.

    Three buttons use keys from the user's settings, and are omitted if unbound: leave the agent's terminal, go to the
    next agent that needs the user, and open the command palette.
    """
    reserved, _ = reserved_keys.read_reserved_keys(config)
    keymap, _ = load_keymap(config)
    palette_keys = keymap.get_keys(table.find_action(KeyContext.EVERYWHERE, "command_palette"))
    configurable = {
        "leave": next(iter(reserved.leave_terminal_keys), None),
        "next": reserved.next_need_key,
        "menu": key_values.parse_key_name(palette_keys[0], None) if palette_keys else None,
    }
    buttons = [_render_button(key, label) for label, key in _FIXED_KEYS.items()]
    buttons += [_render_button(key, reserved_keys.format_key(key), job) for job, key in configurable.items() if key]
    return "\n".join(buttons)


def _render_button(key: KeyPress, label: str, caption: str = "") -> str:
    sequence = quote(encode_key(key, TerminalInputModes()) or b"")  # HTML would turn a carriage return into a line feed
    return f'<button type="button" data-sends="{sequence}">{escape(label)}<small>{caption}</small></button>'
