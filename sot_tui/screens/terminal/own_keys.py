"""The few keys that stay the dashboard's while a person types into a terminal, as the settings name them."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple
from sot_tui.engine.client import Key
from sot_tui.screens.terminal import key_values

if TYPE_CHECKING:
    from sot_tui.base.config import Config

AGAIN_SECS = 0.5
"""Seconds within which the same leave key goes back into the terminal and is typed there."""

_BRACKET = Key("]", ctrl=True)
_ALSO_BRACKET = frozenset({Key("5", ctrl=True), Key("9", ctrl=True), Key("9", ctrl=True, alt=True)})
"""What newer terminals report for Ctrl+] where `]` is no key of its own."""


class OwnKeys(NamedTuple):
    """Each field is a setting; None for an empty one."""

    leave_key: Key | None = Key("f12")
    second_leave_key: Key | None = _BRACKET
    next_need_key: Key | None = Key("f9")

    @property
    def leaving(self) -> tuple[Key, ...]:
        """Return the keys that leave a terminal."""
        return tuple(key for key in (self.leave_key, self.second_leave_key) if key)

    def meant(self, key: Key | None) -> Key | None:
        """Return which of these keys a pressed one is; None for any other."""
        if key in _ALSO_BRACKET and key not in self:
            key = _BRACKET
        return key if key in self else None


def read(config: Config) -> tuple[OwnKeys, str]:
    """Return the keys of the settings, and what is wrong with one; its default stands in for it."""
    keys, fault = OwnKeys()._asdict(), ""
    for name in keys:
        said = config.of(name).strip().lower()
        spelled = re.sub(r"\b(ctrl|alt|shift) *[-+] *", r"\1+", re.sub(r"^(\^|c-|control[-+])", "ctrl+", said))
        key = key_values.named(spelled, None) if said else None
        if not said or (key and (key.ctrl or key.alt or re.fullmatch(r"f\d+", key.name))):
            keys[name] = key
        else:
            fault = f'{config.path}: {name} = "{said}" is not used; write a key like "f12" or "ctrl+g"'
    if (both := keys["next_need_key"]) in OwnKeys(**keys).leaving:
        keys["next_need_key"] = None
        fault = f'{config.path}: {spoken(both)} leaves a terminal, so set next_need_key to another key or to ""'
    return OwnKeys(**keys), fault


def spoken(key: Key) -> str:
    """Return how a key is called on the screen."""
    return re.sub(r"f(?=\d)", "F", key_values.name_of(key)).replace("ctrl+", "^")
