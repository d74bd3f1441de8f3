"""Builds Textual bindings from the action table, and formats the user's current keys for hints and messages."""

import sys

from textual.binding import Binding
from textual.events import Key

from sot_tui.keys.contexts import DIALOGS, TYPING, KeyContext
from sot_tui.keys.keymap import Keymap, get_default_keys, list_active_actions
from sot_tui.keys.names import format_key
from sot_tui.keys.table import KEYS_WITHOUT_FN, TABLE, UserAction, actions_for_context, find_action

__all__ = ["DIALOGS", "TABLE", "TYPING", "KeyContext", "UserAction", "actions_for_context", "find_action", "format_key"]

_NEVER_REFUSED = frozenset({KeyContext.EVERYWHERE, KeyContext.LISTS})
"""Contexts whose actions belong to the app or to a list widget, and are never refused."""
_keymap = Keymap()
"""The keys in effect. A process shows one dashboard, and messages that name a key are built all over it."""


def set_active_keymap(keymap: Keymap) -> None:
    """Put a keymap into effect for key presses, hints and messages."""
    global _keymap  # noqa: PLW0603  (see `_keymap`)
    _keymap = keymap


def translate_rebound_key_to_default(
    event: Key, pressed: str, context: KeyContext, *, in_text_field: bool
) -> Key | None:
    """Convert a key that the user has rebound into an event for the same action's default key.

    This is needed because screens bind only the default keys. Return `event` unchanged if `pressed` is not rebound, or
    None if the key should be ignored.
    """
    key: str | None = pressed
    if _keymap.changes:
        key = _keymap.translate_to_default_key(pressed, context, in_text_field=in_text_field)
    if key is None or key == pressed:
        return event if key else None
    textual_names = {
        standard: name
        for action in list_active_actions(context)
        for standard, name in zip(get_default_keys(action), action.keys, strict=True)
    }
    translated = Key(textual_names[key], None)
    translated.character = None  # without a character, no text field types it
    translated.time = event.time
    return translated


def to_textual_action_string(action: UserAction) -> str:
    """Return the string that makes Textual run an action, such as `act('merge')`.

    Most actions are routed through `action_act`, which first checks that they are possible.
    """
    if action.where in TYPING:
        return f"typed('{action.name}')"
    return action.name if action.where in _NEVER_REFUSED else f"act('{action.name}')"


def to_namespaced_action_string(action: UserAction) -> str:
    """Return the Textual action string, prefixed with `app.` or `screen.` so that any widget can run it."""
    return f"{'app' if action.where is KeyContext.EVERYWHERE else 'screen'}.{to_textual_action_string(action)}"


def make_key_bindings_for_context(context: KeyContext, scope: str = "") -> list[Binding]:
    return [
        Binding(keys, scope + target, action.label or action.help, show=False)
        for action in actions_for_context(context)
        for keys, target in _list_key_and_action_pairs(action)
    ]


def _list_key_and_action_pairs(action: UserAction) -> list[tuple[str, str]]:
    """Return the (keys, Textual action string) pairs to bind for an action."""
    if action.takes_key:
        return [(key, f"act('{action.name}', '{key}')") for key in action.keys]
    return [(",".join(action.keys), to_textual_action_string(action))]


def format_keys(action: UserAction) -> str:
    """Return the display names of all keys of an action; empty if it has none."""
    keys = _keymap.get_keys(action)
    if action.takes_key:  # the first key is not one of the numbered answers; the action's text explains it
        return "1-9" if keys == action.keys else " ".join(map(format_key, keys[1:]))
    return " ".join(map(format_key, keys))


def format_main_and_other_keys(action: UserAction, max_cells: int) -> tuple[str, str]:
    """Return an action's main keys and its other keys, as two strings for the help screen.

    The other keys are those that do not fit in `max_cells`, and the substitutes for keys that need Fn on a laptop.
    """
    keys = _keymap.get_keys(action)
    if action.takes_key:
        if keys == action.keys or not keys:
            return format_keys(action), ""
        return f"{format_key(keys[1])} …", f"{' '.join(map(format_key, keys[2:]))}; {format_key(keys[0])} stands for 0"
    substitutes = {KEYS_WITHOUT_FN.get(key) for key in keys}
    main = [key for key in keys if key not in substitutes]
    while len(main) > 1 and len(" ".join(map(format_key, main))) > max_cells:
        main.pop()
    return " ".join(map(format_key, main)), " ".join(format_key(key) for key in keys if key not in main)


def format_primary_key(action: UserAction) -> str:
    """Return the display name of an action's first key, for its key hint, or "" if it has no key.

    The Left key is shown as "←→".
    """
    first, *others = _keymap.get_keys(action) or ("",)
    if sys.platform == "darwin" and KEYS_WITHOUT_FN.get(first) in others:
        first = KEYS_WITHOUT_FN[first]
    if (first, others) == ("enter", ["ctrl+s"]):  # Ctrl+S sends in every text box, Enter only in some
        return f"{format_key('ctrl+s')}/{format_key(first)}"
    if first == "left":
        return "←→"
    return format_key(first) if first else ""


def format_shortest_key(name: str, context: KeyContext) -> str:
    """Return the display name of an action's shortest key, such as `y` rather than `^s`. Empty if it has none."""
    return min(map(format_key, _keymap.get_keys(find_action(context, name))), key=len, default="")


def is_rebound(name: str, context: KeyContext) -> bool:
    return (context, name) in _keymap.changes


def find_action_name_for_character(character: str, context: KeyContext) -> str | None:
    """Return the name of the action that a typed character runs in a context, or None if it runs none."""
    return find_action_name_for_key("space" if character == " " else character, context)


def find_action_name_for_key(key: str, context: KeyContext) -> str | None:
    """Return the name of the action that a key such as `ctrl+p` runs in a context, or None if it runs none."""
    return next((action.name for action in list_active_actions(context) if key in _keymap.get_keys(action)), None)


def key_label_for(name: str, context: KeyContext = KeyContext.AGENTS) -> str:
    """Return the name of the key that runs an action, for use in a message such as "Press n".

    If the action has no key, return the command palette's key followed by the action's name.
    """
    keys = _keymap.get_keys(find_action(context, name))
    return format_key(keys[0]) if keys else f'{key_label_for("command_palette", KeyContext.EVERYWHERE)} "{name}"'


def format_answer_key(default_key: str, context: KeyContext = KeyContext.AGENTS) -> str:
    """Return the display name of the key that gives an answer, after any rebinding by the user.

    `default_key` is the answer's digit, or `enter` for submitting.
    """
    if not default_key.isdecimal():
        return key_label_for("open")
    keys = _keymap.get_keys(find_action(context, "answer"))
    return format_key(keys[int(default_key)]) if int(default_key) < len(keys) else default_key
