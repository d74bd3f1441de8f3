"""The configurable keys that the dashboard keeps for itself while the user types into a terminal."""

import re
import sys
from typing import NamedTuple

from sot_tui.engine.client import KeyPress
from sot_tui.screens.terminals import key_values
lazy from sot_tui.base.config import Config

DOUBLE_PRESS_SECS = 0.5
"""A leave key pressed again within this time returns to the terminal and is sent to the agent."""

_BRACKET = KeyPress("]", ctrl=True)
_ALSO_BRACKET = frozenset({KeyPress("5", ctrl=True), KeyPress("9", ctrl=True), KeyPress("9", ctrl=True, alt=True)})
"""The keys that newer terminals report for Ctrl+] on layouts without a `]` key."""
_F9 = KeyPress("f9")
_BACKSLASH = KeyPress("\\", ctrl=True)


class KeysReservedForDashboard(NamedTuple):
    """The keys that control the dashboard, and are not passed on, while the user types into an agent's terminal.

    Each field holds the key from one setting, or None if that setting is empty.
    """

    leave_key: KeyPress | None = KeyPress("f12")
    second_leave_key: KeyPress | None = _BRACKET
    next_need_key: KeyPress | None = _F9

    @property
    def leave_terminal_keys(self) -> tuple[KeyPress, ...]:
        """The keys that stop typing into an agent's terminal and return to the dashboard."""
        return tuple(key for key in (self.leave_key, self.second_leave_key) if key)

    @property
    def next_waiting_agent_keys(self) -> tuple[KeyPress, ...]:
        """The keys that jump to the next agent that needs the user. Macs get a second key, as F9 needs the Fn key."""
        if sys.platform == "darwin" and self.next_need_key == _F9 and _BACKSLASH not in self:
            return (_BACKSLASH, _F9)
        return (self.next_need_key,) if self.next_need_key else ()

    def match_reserved_key(self, key: KeyPress | None) -> KeyPress | None:
        """Return the dashboard shortcut that a key press triggers, or None if the key should go to the agent.

        A shortcut may have alternative keys, so the result can differ from `key`.
        """
        if key in self.next_waiting_agent_keys:
            return self.next_need_key
        if key in _ALSO_BRACKET and key not in self:
            key = _BRACKET
        return key if key in self else None


def read_reserved_keys(config: Config) -> tuple[KeysReservedForDashboard, str]:
    """Read from the config which keys the dashboard keeps for itself while the user types to an agent.

    Return the keys and an error message, which is empty if all are valid. An invalid key falls back to its default.
    """
    keys = KeysReservedForDashboard()._asdict()
    error = ""
    for name in keys:
        setting = config.get_str(name).strip().lower()
        if not setting:
            keys[name] = None
            continue
        key = key_values.parse_key_name(_normalize_modifiers(setting), None)
        # A key without Ctrl or Alt, other than a function key, is needed for typing to the agent.
        if key and (key.ctrl or key.alt or re.fullmatch(r"f\d+", key.name)):
            keys[name] = key
        else:
            error = f'{config.path}: {name} = "{setting}" is not used; write a key like "f12" or "ctrl+g"'
    next_need_key = keys["next_need_key"]
    if next_need_key in KeysReservedForDashboard(**keys).leave_terminal_keys:
        keys["next_need_key"] = None
        error = (
            f"{config.path}: {format_key(next_need_key)} leaves a terminal, "
            'so set next_need_key to another key or to ""'
        )
    return KeysReservedForDashboard(**keys), error


def _normalize_modifiers(key_name: str) -> str:
    """Rewrite spellings such as `^g`, `c-g`, `control-g` and `ctrl - g` as `ctrl+g`."""
    key_name = re.sub(r"^(\^|c-|control[-+])", "ctrl+", key_name)
    return re.sub(r"\b(ctrl|alt|shift) *[-+] *", r"\1+", key_name)


def format_key(key: KeyPress) -> str:
    """Return the display name of a key, such as `F12` or `^]`."""
    return re.sub(r"f(?=\d)", "F", key_values.format_textual_key_name(key)).replace("ctrl+", "^")
