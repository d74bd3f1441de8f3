"""Pure functions that convert terminal escape sequences and Textual key names to `KeyPress` values for an agent.

Textual's key names lose information: it reports Alt+Enter as Enter, and Alt+F as Ctrl+Right. An agent must get the key
that was pressed, so sequences are parsed again here with xterm's tables. Unknown ones fall back to Textual's name.
So do the reports of newer protocols, once `keyboard/reports.py` has simplified them.
"""

import re
from functools import lru_cache

from textual.keys import KEY_NAME_REPLACEMENTS, key_to_character

from sot_tui.engine.client import KeyPress

_LETTERS = {
    "A": "up", "B": "down", "C": "right", "D": "left", "F": "end", "H": "home",
    "P": "f1", "Q": "f2", "R": "f3", "S": "f4",
}  # fmt: skip
_NUMBERS = {
    1: "home", 2: "insert", 3: "delete", 4: "end", 5: "pageup", 6: "pagedown", 7: "home", 8: "end",
    **{number: f"f{at}" for at, number in enumerate(
        (11, 12, 13, 14, 15, 17, 18, 19, 20, 21, 23, 24, 25, 26, 28, 29, 31, 32, 33, 34), 1
    )},
}  # fmt: skip
_CONTROLS = {
    "\r": KeyPress("enter"), "\t": KeyPress("tab"), "\x1b": KeyPress("escape"), "\x7f": KeyPress("backspace"),
    " ": KeyPress("space"),
    "\x00": KeyPress("space", ctrl=True), "\b": KeyPress("backspace", ctrl=True),
}  # fmt: skip
"""The keys for single non-text characters. Any other control character is Ctrl plus a letter."""
_NAMED = frozenset({*_LETTERS.values(), *_NUMBERS.values(), *(key.name for key in _CONTROLS.values())})
_FULL_NAMES = {short: full for full, short in KEY_NAME_REPLACEMENTS.items()}
"""Maps Textual's shortened character names back to the full Unicode names."""
_KEY = re.compile(
    r"\x1b(?:\[1;(?P<of_letter>\d+)|\[|O(?P<of_function>\d)?)(?P<letter>[ABCDFHPQRS])"  # ESC [1;5A is Ctrl+Up
    r"|\x1b\[(?P<number>\d+)(?:;(?P<of_number>\d+))?~"  # ESC [3;2~ is Shift+Delete
    r"|\x1b\[\[(?P<console>[A-E])"  # ESC [[A is F1 on the Linux console
)
"""The escape sequence of a special key. Each of the "of_" groups holds the modifiers of one form."""
_SHIFT = 1
_ALT = 2
_CTRL = 4
_SUPPORTED_MODIFIERS = _SHIFT | _ALT | _CTRL
_LOCKS = 64 | 128
"""Caps Lock and Num Lock bits, which are ignored."""


def parse_key_sequence(sequence: str, *, complete: bool = False) -> KeyPress | None:
    """Return the key for a terminal's escape sequence, or None if it is unknown.

    `complete` means that no more bytes follow, so ESC plus `[` or `O` is an Alt key, not the start of a sequence.
    """
    if len(sequence) == 1:
        return _parse_character(sequence)
    if len(sequence) == 2 and sequence[0] == "\x1b" and (complete or sequence[1] not in "[O"):
        key = _parse_character(sequence[1])
        return None if key is None else key.replace(alt=True)
    if sequence == "\x1b[Z":
        return KeyPress("tab", shift=True)
    match = _KEY.fullmatch(sequence)
    if match is None:
        return None
    parts = match.groupdict()
    modifiers = next((parts[name] for name in ("of_letter", "of_function", "of_number") if parts[name]), "1")
    if parts["letter"]:
        name = _LETTERS[parts["letter"]]
    elif parts["console"]:
        name = f"f{ord(parts['console']) - ord('A') + 1}"
    else:
        name = _NUMBERS.get(int(parts["number"]), "")
    return _apply_modifiers(KeyPress(name), int(modifiers)) if name else None


def _parse_character(char: str) -> KeyPress | None:
    if char in _CONTROLS:
        return _CONTROLS[char]
    if char < " ":
        # Ctrl plus a letter is sent as that letter's code minus 0x40.
        return KeyPress(chr(ord(char) + 0x40).lower(), ctrl=True)
    return KeyPress(char) if char.isprintable() else None


def _apply_modifiers(key: KeyPress, modifiers: int) -> KeyPress | None:
    """Add the modifiers that an escape sequence encodes, such as Ctrl or Alt, to a key.

    Return None if one of them cannot be sent to an agent.
    """
    # xterm sends the modifier bits plus one.
    bits = (max(1, modifiers) - 1) & ~_LOCKS
    if bits & ~_SUPPORTED_MODIFIERS:
        return None
    return _normalize_shift(
        KeyPress(key.name, key.ctrl or bool(bits & _CTRL), key.alt or bool(bits & _ALT), bool(bits & _SHIFT))
    )


def _normalize_shift(key: KeyPress) -> KeyPress:
    """Turn Shift plus a character key into the upper-case character."""
    if key.name in _NAMED or not key.shift:
        return key
    upper = key.name.upper()
    return key.replace(name=upper if len(upper) == 1 else key.name, shift=False)


def format_textual_key_name(key: KeyPress) -> str:
    """Return the Textual name of a key. `parse_key_name` is the inverse."""
    modifiers = (("alt", key.alt), ("ctrl", key.ctrl), ("shift", key.shift))
    return "+".join([*(name for name, is_held in modifiers if is_held), key.name])


@lru_cache(1024)
def parse_key_name(name: str, character: str | None) -> KeyPress | None:
    """Return the key for a Textual key name, or None if it cannot be sent to an agent."""
    if name.endswith("++") or name == "+":  # the key itself is the plus sign
        head = name[:-2]
        base = "+"
    else:
        head, _, base = name.rpartition("+")
    modifiers = frozenset(head.split("+")) if head else frozenset()
    if not modifiers <= {"alt", "ctrl", "shift"}:
        return None
    if base == "backspace" and character == "\b":
        return _CONTROLS["\b"]
    if not modifiers and character is not None and character.isprintable() and character != " ":
        return KeyPress(character)
    if base not in _NAMED:
        if len(base) != 1:
            base = key_to_character(_FULL_NAMES.get(base, base)) or ""
        if not base.isprintable() or not base:
            return None
    return _normalize_shift(KeyPress(base, "ctrl" in modifiers, "alt" in modifiers, "shift" in modifiers))
