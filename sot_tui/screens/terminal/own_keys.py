"""The configurable keys that the dashboard keeps for itself while the user types into a terminal."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple
from sot_tui.engine.client import Key
from sot_tui.screens.terminal import key_values

if TYPE_CHECKING:
    from sot_tui.base.config import Config

AGAIN_SECS = 0.5
"""A leave key pressed again within this time returns to the terminal and is sent to the agent."""

_BRACKET = Key("]", ctrl=True)
_ALSO_BRACKET = frozenset({Key("5", ctrl=True), Key("9", ctrl=True), Key("9", ctrl=True, alt=True)})
"""The keys that newer terminals report for Ctrl+] on layouts without a `]` key."""


class OwnKeys(NamedTuple):
    """The keys that are not passed to the agent. Each field is a setting, and None if that is empty."""

    leave_key: Key | None = Key("f12")
    second_leave_key: Key | None = _BRACKET
    next_need_key: Key | None = Key("f9")

    @property
    def leaving(self) -> tuple[Key, ...]:
        """The keys that leave a terminal."""
        return tuple(key for key in (self.leave_key, self.second_leave_key) if key)

    def meant(self, key: Key | None) -> Key | None:
        """Return the reserved key that a pressed key stands for, or None if it is not reserved."""
        if key in _ALSO_BRACKET and key not in self:
            key = _BRACKET
        return key if key in self else None


def read(config: Config) -> tuple[OwnKeys, str]:
    """Return the configured keys and an error message, if any. An invalid key falls back to its default."""
    keys, error = OwnKeys()._asdict(), ""
    for name in keys:
        setting = config.of(name).strip().lower()
        spelled = re.sub(r"\b(ctrl|alt|shift) *[-+] *", r"\1+", re.sub(r"^(\^|c-|control[-+])", "ctrl+", setting))
        key = key_values.named(spelled, None) if setting else None
        if not setting or (key and (key.ctrl or key.alt or re.fullmatch(r"f\d+", key.name))):
            keys[name] = key
        else:
            error = f'{config.path}: {name} = "{setting}" is not used; write a key like "f12" or "ctrl+g"'
    if (next_need_key := keys["next_need_key"]) in OwnKeys(**keys).leaving:
        keys["next_need_key"] = None
        error = (
            f'{config.path}: {spoken(next_need_key)} leaves a terminal, so set next_need_key to another key or to ""'
        )
    return OwnKeys(**keys), error


def spoken(key: Key) -> str:
    """Return the display name of a key, such as `F12` or `^]`."""
    return re.sub(r"f(?=\d)", "F", key_values.name_of(key)).replace("ctrl+", "^")
