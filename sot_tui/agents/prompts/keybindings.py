"""Reads Claude Code's `keybindings.json`, to learn whether Enter would submit a typed prompt."""

from sot_tui.agents.channels.request_form import list_or_empty
from sot_tui.agents.sessions.session import get_nested_value, parse_json_object
lazy from sot_tui.base.disk import Disk

_SIZE_LIMIT = 1 << 20
_INPUT_BOX_CONTEXTS = ("Chat", "Global")
_ENTER_NAMES = frozenset({"enter", "return"})


def is_enter_rebound(disk: Disk, config_folder: str) -> bool:
    """Return whether the user has given Enter another job in the input box, or made it the start of a chord.

    Claude Code reloads the file when it changes, so the result must not be cached.
    """
    try:
        settings = parse_json_object(disk.read_with_size_limit(f"{config_folder}/keybindings.json", _SIZE_LIMIT))
    except OSError:
        return False
    for block in list_or_empty(settings.get("bindings")):
        bindings = get_nested_value(block, "bindings")
        if get_nested_value(block, "context") not in _INPUT_BOX_CONTEXTS or not isinstance(bindings, dict):
            continue
        for chord, action in bindings.items():
            first_key, _, later_keys = chord.strip().lower().partition(" ")
            if first_key in _ENTER_NAMES and (later_keys or action != "chat:submit"):
                return True
    return False
